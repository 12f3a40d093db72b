//! The whole command line of release 0.2.

use std::ffi::OsString;

use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser};

use super::args::{Cli, Command};
use super::options::{
    CheckOptions, CleanOptions, ConfirmArgs, ExplainArgs, ExploreArgs, ListOptions, MergeOptions, RunOptions,
    ServeOptions, ShrinkArgs, SuiteOptions, TryArgs,
};
use crate::commands::cli::{self, NewArgs};

/// Any command line. [`Command`] is exhaustive, so later commands are variants of this type.
#[derive(Debug)]
#[non_exhaustive]
pub enum Invocation {
    /// One of the commands in [`Command`].
    Command(Box<CommandLine>),
    /// `stormglass explain`.
    Explain(ExplainArgs),
    /// `stormglass new`.
    New(NewArgs),
    /// `stormglass try`.
    Try(Box<TryArgs>),
    /// `stormglass explore`.
    Explore(Box<ExploreArgs>),
    /// `stormglass shrink`.
    Shrink(ShrinkArgs),
    /// `stormglass confirm`.
    Confirm(ConfirmArgs),
}

impl Invocation {
    /// Parses the arguments, which start with the name of the program.
    ///
    /// # Errors
    /// Fails on invalid arguments, and on a request for help or the version.
    pub fn try_parse_from(
        words: impl IntoIterator<Item = impl Into<OsString> + Clone>,
    ) -> Result<Self, clap::Error> {
        let matches = cli::matches(words.into_iter().map(Into::into).collect())?;
        Ok(match matches.subcommand() {
            Some(("explain", matches)) => Invocation::Explain(ExplainArgs::from_arg_matches(matches)?),
            Some(("new", matches)) => Invocation::New(NewArgs::from_arg_matches(matches)?),
            Some(("try", matches)) => Invocation::Try(Box::new(TryArgs::from_arg_matches(matches)?)),
            Some(("explore", matches)) => {
                Invocation::Explore(Box::new(ExploreArgs::from_arg_matches(matches)?))
            }
            Some(("shrink", matches)) => Invocation::Shrink(ShrinkArgs::from_arg_matches(matches)?),
            Some(("confirm", matches)) => Invocation::Confirm(ConfirmArgs::from_arg_matches(matches)?),
            _ => Invocation::Command(Box::new(CommandLine::from_arg_matches(&matches)?)),
        })
    }
}

/// A parsed command line. The options of the commands that were not chosen have their defaults.
#[derive(Debug)]
#[non_exhaustive]
pub struct CommandLine {
    /// The command with its arguments.
    pub command: Command,
    /// Additional flags of `run`.
    pub run: RunOptions,
    /// Additional flags of `check`.
    pub check: CheckOptions,
    /// Additional flags of `clean`.
    pub clean: CleanOptions,
    /// Additional flags of `suite`.
    pub suite: SuiteOptions,
    /// Additional flags of `merge`.
    pub merge: MergeOptions,
    /// Additional flags of `serve`.
    pub serve: ServeOptions,
    /// Additional arguments of `list`.
    pub list: ListOptions,
}

fn options<O: FromArgMatches + Default>(matches: &ArgMatches, command: &str) -> Result<O, clap::Error> {
    matches.subcommand_matches(command).map_or_else(|| Ok(O::default()), O::from_arg_matches)
}

impl CommandFactory for CommandLine {
    fn command() -> clap::Command {
        cli::definition()
    }

    fn command_for_update() -> clap::Command {
        Self::command()
    }
}

impl FromArgMatches for CommandLine {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(CommandLine {
            command: Cli::from_arg_matches(matches)?.command,
            run: options(matches, "run")?,
            check: options(matches, "check")?,
            clean: options(matches, "clean")?,
            suite: options(matches, "suite")?,
            merge: options(matches, "merge")?,
            list: options(matches, "list")?,
            serve: options(matches, "serve")?,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Parser for CommandLine {}

#[cfg(test)]
mod tests {
    use clap::Args;

    use super::*;
    use crate::compat::backend::BackendKind;

    #[test]
    fn released_structs_can_be_added_to_other_commands() {
        Cli::command().debug_assert();
        let mut all = Cli::command().subcommand(ExploreArgs::augment_args(clap::Command::new("explore")));
        for (name, add) in [
            ("run", RunOptions::augment_args as fn(_) -> _),
            ("check", CheckOptions::augment_args),
            ("clean", CleanOptions::augment_args),
            ("suite", SuiteOptions::augment_args),
            ("merge", MergeOptions::augment_args),
            ("list", ListOptions::augment_args),
            ("serve", ServeOptions::augment_args),
        ] {
            all = all.mut_subcommand(name, add);
        }
        all.debug_assert();
        for flag in ["--fresh", "--backend=simulated"] {
            assert!(Cli::try_parse_from(["stormglass", "run", "t", flag]).is_err(), "{flag}");
        }
    }

    #[test]
    fn released_structs_get_the_values_of_the_program() {
        let parse =
            |line: &str| Invocation::try_parse_from(format!("stormglass {line}").split(' ')).expect(line);
        for line in ["suite s", "merge d", "check h", "list bugs b", "serve", "clean", "explore t --first"] {
            parse(line);
        }
        let Invocation::Command(line) =
            parse("run t -n 3 --bug a --bug b --backend simulated --retries 2 --when recovery")
        else {
            panic!("not a command of release 0.1");
        };
        let Command::Run(args) = &line.command else { panic!("{line:?}") };
        assert_eq!((args.nodes, args.bug.len(), args.backend), (Some(3), 2, Some(BackendKind::Local)));
        assert_eq!(args.when, Some(crate::compat::nemesis::Trigger::Recovery));
        assert!(line.run.is_simulated && line.run.resilience.retries == Some(2), "{line:?}");
    }
}
