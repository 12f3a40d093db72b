//! Parses the command line and runs the command.

use std::io::Write;
use std::process::ExitCode;

use machines::exit::Exit;

use super::{
    agent, bench, check, clean, confirm, convert, doctor, explain, explore, list, manual, merge, new, node,
    report, run, serve, shrink, suite, trial,
};
use crate::commands::cli::Invocation;
use crate::commands::cli::args::Command;

/// Runs the command of this process, and returns its exit code.
pub fn main() -> ExitCode {
    if let Some(exit) = node::serve_target(std::env::args_os()) {
        return exit.into();
    }
    let cli = match Invocation::try_parse_from(std::env::args_os()) {
        Ok(Invocation::Command(cli)) => *cli,
        Ok(Invocation::Explain(args)) => return explain::explain(&args).into(),
        Ok(Invocation::New(args)) => return new::new(&args).into(),
        Ok(Invocation::Try(args)) => return trial::try_client(&args).into(),
        Ok(Invocation::Explore(args)) => return explore::explore(&args),
        Ok(Invocation::Shrink(args)) => return shrink::shrink(&args).into(),
        Ok(Invocation::Confirm(args)) => return confirm::confirm(&args).into(),
        Err(error) => {
            // Clap returns help and version as errors, but prints them to standard output.
            let exit = if error.use_stderr() { Exit::BadInput } else { Exit::Valid };
            let words: Vec<_> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
            let masked = crate::engine::secrets::message_without_secrets(&error.to_string(), &words);
            let _ = match error.use_stderr() && masked != error.to_string() {
                true => std::io::stderr().write_all(masked.as_bytes()),
                false => error.print(),
            };
            return exit.into();
        }
    };
    match cli.command {
        Command::Run(args) => run::run_with(&args, &cli.run),
        Command::Suite(args) => suite::suite_with(&args, &cli.suite),
        Command::Merge(args) => merge::merge_with(&args, &cli.merge),
        Command::Check(args) => check::check_with(&args, &cli.check),
        Command::Convert(args) => convert::convert(&args).into(),
        Command::List(args) => list::list_with(&args, &cli.list).into(),
        Command::Report(args) => report::report(&args).into(),
        Command::Serve(args) => serve::serve_with(&args, &cli.serve),
        Command::Doctor(args) => doctor::doctor(&args).into(),
        Command::Clean(args) => clean::clean_with(&args, &cli.clean).into(),
        Command::Manual(args) => manual::manual(&args).into(),
        Command::Node(args) => node::node(args).into(),
        Command::Agent(args) => agent::agent(&args).into(),
        Command::Bench(args) => bench::bench(&args).into(),
    }
}
