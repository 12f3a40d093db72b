//! Parses the command line and runs the command.

use std::io::Write;
use std::process::ExitCode;

use machines::exit::Exit;
use machines::output::{self, runner_commands};

use super::{
    agent, bench, check, clean, confirm, convert, doctor, drive, explain, explore, hunt, list, maelstrom,
    manual, merge, new, node, report, run, serve, shrink, suite, trial,
};
use crate::commands::cli::{self, Command};

/// Runs the command of this process, and returns its exit code.
pub fn main() -> ExitCode {
    let exit = perform();
    if output::has_lost_result() && exit != ExitCode::from(Exit::Interrupted) {
        return Exit::HarnessFailure.into();
    }
    exit
}

fn perform() -> ExitCode {
    if let Some(exit) = node::serve_target(std::env::args_os()) {
        return exit.into();
    }
    output::escape_panics();
    let command = match cli::parse(maelstrom::command_line()) {
        Ok(command) => command,
        Err(error) => {
            // Clap returns help and version as errors, but prints them to standard output.
            let exit = if error.use_stderr() { Exit::BadInput } else { Exit::Valid };
            let words: Vec<_> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
            let masked = crate::engine::secrets::message_without_secrets(&error.to_string(), &words);
            let shown = runner_commands::escape(&masked);
            if !error.use_stderr() {
                output::note_printed(error.print());
            } else if shown == error.to_string() {
                let _ = error.print();
            } else {
                let _ = std::io::stderr().write_all(shown.as_bytes());
            }
            return exit.into();
        }
    };
    // An agent starts itself again with its own arguments.
    if !matches!(command, Command::Agent(_) | Command::Sidecar(_) | Command::Node(_)) {
        crate::engine::secrets::hide_own_arguments();
    }
    match command {
        Command::Run(args) => run::command(&args),
        Command::Suite(args) => suite::command(&args),
        Command::Merge(args) => merge::command(&args),
        Command::Explain(args) => explain::explain(&args).into(),
        Command::Report(args) => report::command(&args).into(),
        Command::Serve(args) => serve::command(&args),
        Command::Hunt(args) => hunt::command(&args),
        Command::Explore(args) => explore::command(&args),
        Command::Shrink(args) => shrink::shrink(&args).into(),
        Command::Confirm(args) => confirm::confirm(&args).into(),
        Command::New(args) => new::new(&args).into(),
        Command::Try(args) => trial::try_client(&args).into(),
        Command::Maelstrom(args) => maelstrom::command(&args),
        Command::Check(args) => check::command(&args),
        Command::Convert(args) => convert::convert(&args).into(),
        Command::List(args) => list::command(&args).into(),
        Command::Doctor(args) => doctor::doctor(&args).into(),
        Command::Clean(args) => clean::command(&args).into(),
        Command::Manual(args) => manual::manual(&args).into(),
        Command::Drive(args) => drive::command(&args).into(),
        Command::Node(args) => node::node(args).into(),
        Command::Agent(args) => agent::agent(&args).into(),
        Command::Sidecar(args) => machines::agent::sidecar::run(&args).into(),
        Command::Bench(args) => bench::bench(&args).into(),
    }
}
