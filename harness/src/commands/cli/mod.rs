//! The command line: the one definition behind parsing, help, man pages and completions.
//!
//! Each command has one struct, whose doc comments are its help text. A new flag is a new field. If a release
//! has exported the struct and it is not `#[non_exhaustive]`, first give `compat/cli` its released form.
//!
//! | module | commands |
//! |---|---|
//! | `engine::flags`, `drivers::flags` | `run`; `suite`, `merge` and `hunt` |
//! | `stored_runs` | `explain`, `report` and `serve` |
//! | `search` | `explore`, `shrink` and `confirm` |
//! | `own_system` | `new` and `try` |
//! | `maelstrom` | `maelstrom` |
//! | `histories` | `check` and `convert` |
//! | `lookup`, `maintenance` | `list` and `manual`; `doctor` and `clean` |
//! | `hidden` | `node`, `agent` and `bench` |
//! | `help` | the list of all commands by task, and the short pages of `-h` |
//!
//! # How to add
//!
//! - **Command.** In `harness/src/commands/cli/`, its struct, a variant of `Command` in `mod.rs`, and its group in
//!   `help.rs`. If its `-h` exceeds a screen, also a page in `help/short_pages.rs` beside that. Then
//!   `harness/src/commands/NAME.rs` and `harness/src/commands/dispatch.rs`.
//! - **Flag of `check`.** `histories.rs` and `harness/src/commands/check/{flags,choice}.rs`.
//! - **Flag of `explore`, `shrink` or `confirm`.** `search.rs` and the command's file.

mod help;
mod hidden;
mod histories;
mod lookup;
mod maelstrom;
mod maintenance;
mod other_tools;
mod own_system;
mod search;
mod stored_runs;

use std::ffi::OsString;

use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser};
use machines::agent::sidecar_args::SidecarArgs;

use crate::drivers::flags::hunt::HuntArgs;
use crate::drivers::flags::{MergeArgs, SuiteArgs};
use crate::engine::flags::RunArgs;
pub(crate) use hidden::DriveArgs;
pub use hidden::{AgentArgs, AgentCommand, AgentStartArgs, Bench, BenchArgs, NodeArgs, Server};
pub(crate) use histories::CheckArgs;
pub use histories::{ConvertArgs, OutputFormat};
pub(crate) use lookup::ListArgs;
pub use lookup::{Listing, Manual, ManualArgs};
pub(crate) use maelstrom::{MaelstromArgs, MaelstromCommand, TestArgs};
pub(crate) use maintenance::CleanArgs;
pub use maintenance::DoctorArgs;
pub(crate) use own_system::{Language, Pipeline, SimulatedLanguage};
pub use own_system::{NewArgs, TryArgs};
pub(crate) use search::ExploreArgs;
pub use search::{ConfirmArgs, ShrinkArgs};
pub use stored_runs::{ExplainArgs, ReportArgs};
pub(crate) use stored_runs::{ReportFlags, ServeArgs};

/// Inject faults into a distributed system and check its consistency guarantees
#[derive(Debug, Parser)]
#[command(
    name = "stormglass",
    version,
    propagate_version = true,
    max_term_width = 100,
    after_help = "Examples:
  stormglass run raft-kv
  stormglass run raft-kv --bug raft.leader-reads-locally -f partition@primaries
  stormglass check runs/latest
  stormglass help suite

Exit codes:
    0  valid: no violation found
    1  invalid: a guarantee was violated
    2  unknown: the check or its coverage was inconclusive
    3  no violation found, but the system did not recover
  130  interrupted
  254  bad arguments or input
  255  the harness failed, or the system did not start"
)]
pub(crate) enum Command {
    Run(Box<RunArgs>),
    Suite(Box<SuiteArgs>),
    Merge(MergeArgs),
    Explain(ExplainArgs),
    Report(ReportFlags),
    Serve(ServeArgs),
    #[command(mut_args = HuntArgs::adapt)]
    Hunt(Box<HuntArgs>),
    #[command(mut_args = search::adapt_to_explore)]
    Explore(Box<ExploreArgs>),
    Shrink(ShrinkArgs),
    Confirm(ConfirmArgs),
    New(NewArgs),
    Try(TryArgs),
    Maelstrom(MaelstromArgs),
    Check(Box<CheckArgs>),
    Convert(ConvertArgs),
    List(ListArgs),
    Doctor(DoctorArgs),
    Clean(CleanArgs),
    Manual(ManualArgs),
    #[command(hide = true)]
    Drive(Box<DriveArgs>),
    #[command(hide = true)]
    Node(NodeArgs),
    #[command(hide = true)]
    Agent(AgentArgs),
    #[command(hide = true)]
    Sidecar(SidecarArgs),
    #[command(hide = true)]
    Bench(BenchArgs),
}

/// Returns the definition of all commands and flags.
pub(crate) fn definition() -> clap::Command {
    help::with_tasks(Command::command())
}

/// Parses the words of a command line, which start with the name of the program. A request for help or the
/// version is an error.
pub(crate) fn parse(words: impl IntoIterator<Item = impl Into<OsString>>) -> Result<Command, clap::Error> {
    let mut matches = matches(words.into_iter().map(Into::into).collect())?;
    match matches.subcommand_matches("hunt") {
        Some(hunt) => Ok(Command::Hunt(Box::new(HuntArgs::of(hunt)?))),
        None => Command::from_arg_matches_mut(&mut matches),
    }
}

/// Like [`parse`], but leaves the values in clap's form.
pub(crate) fn matches(words: Vec<OsString>) -> Result<ArgMatches, clap::Error> {
    let mut program = definition();
    if words.iter().any(|word| word == "-h") {
        program = help::with_short_pages(program);
    }
    let matches = program.try_get_matches_from_mut(&words);
    let matches = matches.map_err(|error| other_tools::with_our_flag(error, &program, &words))?;
    matches.subcommand_matches("explore").map(search::require_simulation).transpose()?;
    Ok(matches)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::backend::BackendKind;

    #[test]
    fn definition_is_consistent_and_describes_each_command_in_its_own_words() {
        definition().debug_assert();
        let program = definition();
        let about = |command: &clap::Command| command.get_about().expect("a description").to_string();
        let all: std::collections::BTreeSet<String> = program.get_subcommands().map(about).collect();
        assert_eq!(all.len(), program.get_subcommands().count());
        assert!(all.iter().all(|about| !about.contains('`')), "{all:?}");
    }

    /// An agent records this command to undo a fault in the host's clock.
    #[test]
    fn parses_the_command_that_restores_a_clock() {
        let words = ["stormglass", "agent", "mend-clock", "--boot", "b", "--ahead-ns", "-17"];
        match parse(words).expect("a valid command") {
            Command::Agent(AgentArgs {
                command: Some(AgentCommand::MendClock { boot, ahead_ns }), ..
            }) => {
                assert_eq!((boot.as_str(), ahead_ns), ("b", -17));
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn explore_only_simulates() {
        let explore = |flags: &str| parse(format!("stormglass explore t {flags}").split_whitespace());
        for flags in ["", "--backend simulated"] {
            assert!(
                matches!(explore(flags), Ok(Command::Explore(args)) if args.run.backend == Some(BackendKind::Simulated)),
                "{flags}"
            );
        }
        for flags in ["--backend local", "--endpoint db1:6379"] {
            assert!(explore(flags).unwrap_err().to_string().contains("only simulates"), "{flags}");
        }
    }
}
