//! The whole command line: the one definition behind parsing, help, man pages and completions.
//!
//! The structs in [`args`](super::args) can be built by literals, so a new field would break their users. New flags
//! go into the `#[non_exhaustive]` structs of [`options`](super::options), which this module adds to the commands.

use std::ffi::OsString;

use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser};

use super::args::{Cli, Command};
use super::options::{
    CheckOptions, CleanOptions, ConfirmArgs, ExplainArgs, ExploreArgs, ListOptions, MergeOptions, RunOptions,
    ServeOptions, ShrinkArgs, SuiteOptions, TryArgs,
};
use crate::commands::new::NewArgs;
use crate::engine::flags::with_simulated_backend;

const EXPLAIN: &str = "explain";
const CONFIRM: &str = "confirm";
const EXPLORE: &str = "explore";
const SHRINK: &str = "shrink";
const NEW: &str = "new";
const TRY: &str = "try";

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
        let matches = CommandLine::command().try_get_matches_from(words)?;
        Ok(match matches.subcommand() {
            Some((EXPLAIN, matches)) => Invocation::Explain(ExplainArgs::from_arg_matches(matches)?),
            Some((NEW, matches)) => Invocation::New(NewArgs::from_arg_matches(matches)?),
            Some((TRY, matches)) => Invocation::Try(Box::new(TryArgs::from_arg_matches(matches)?)),
            Some((EXPLORE, matches)) => Invocation::Explore(Box::new(ExploreArgs::of(matches)?)),
            Some((SHRINK, matches)) => Invocation::Shrink(ShrinkArgs::from_arg_matches(matches)?),
            Some((CONFIRM, matches)) => Invocation::Confirm(ConfirmArgs::from_arg_matches(matches)?),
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

fn with_options(program: clap::Command) -> clap::Command {
    program.mut_subcommands(|command| match command.get_name() {
        "run" => with_simulated_backend(add::<RunOptions>(command)),
        "check" => add::<CheckOptions>(command),
        "clean" => add::<CleanOptions>(command),
        "suite" => add::<SuiteOptions>(command),
        "merge" => add::<MergeOptions>(command),
        "list" => add::<ListOptions>(command),
        "serve" => add::<ServeOptions>(command),
        _ => command,
    })
}

fn add<O: Args>(command: clap::Command) -> clap::Command {
    // Clap would replace the command's description with the struct's doc comment.
    let about = command.get_about().cloned().unwrap_or_default();
    O::augment_args(command).about(about).long_about(None)
}

fn options<O: FromArgMatches + Default>(matches: &ArgMatches, command: &str) -> Result<O, clap::Error> {
    matches.subcommand_matches(command).map_or_else(|| Ok(O::default()), O::from_arg_matches)
}

impl CommandFactory for CommandLine {
    fn command() -> clap::Command {
        let program = with_options(Cli::command());
        let program = program.subcommand(NewArgs::augment_args(clap::Command::new(NEW)).display_order(0));
        let searches = [
            with_simulated_backend(ExploreArgs::command(EXPLORE)),
            ShrinkArgs::augment_args(clap::Command::new(SHRINK)),
            ConfirmArgs::augment_args(clap::Command::new(CONFIRM)),
        ];
        let beside_check = program.find_subcommand("check").map_or(0, clap::Command::get_display_order);
        let program = program.subcommands(searches.map(|command| command.display_order(beside_check)));
        let place = program.find_subcommand("report").map(clap::Command::get_display_order);
        program.subcommand(TryArgs::augment_args(clap::Command::new(TRY)).display_order(0)).subcommand(
            ExplainArgs::augment_args(clap::Command::new(EXPLAIN)).display_order(place.unwrap_or(0)),
        )
    }

    fn command_for_update() -> clap::Command {
        Self::command()
    }
}

impl FromArgMatches for CommandLine {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut run: RunOptions = options(matches, "run")?;
        matches.subcommand_matches("run").into_iter().for_each(|matches| run.complete(matches));
        Ok(CommandLine {
            command: Cli::from_arg_matches(matches)?.command,
            run,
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
    use super::*;

    #[test]
    fn options_do_not_change_the_list_of_commands() {
        CommandLine::command().debug_assert();
        assert_eq!(with_options(Cli::command()).render_long_help(), Cli::command().render_long_help());
    }
}
