//! Parses the arguments of one run, without the other commands.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Command, FromArgMatches, ValueEnum};

use super::args::RunArgs;
use super::options::RunOptions;
use crate::compat::backend::BackendKind as Released;
use crate::engine::backend::BackendKind;

const RUN: &str = "run";

/// Returns the definition of `stormglass run`.
pub(super) fn command() -> Command {
    with_simulated_backend(RunOptions::augment_args(RunArgs::augment_args(Command::new(RUN))))
}

/// Parses the arguments that follow `stormglass run`.
pub(crate) fn parse<'a>(
    words: impl IntoIterator<Item = &'a str>,
) -> Result<(RunArgs, RunOptions), clap::Error> {
    let program = Command::new("stormglass").version(env!("CARGO_PKG_VERSION")).propagate_version(true);
    let matches =
        program.subcommand(command()).try_get_matches_from(["stormglass", RUN].into_iter().chain(words))?;
    let matches = matches.subcommand_matches(RUN).expect("the subcommand is `run`");
    let mut options = RunOptions::from_arg_matches(matches)?;
    options.complete(matches);
    Ok((RunArgs::from_arg_matches(matches)?, options))
}

/// The released type of `--backend` is exhaustive, so `simulated` parses as `local` and [`RunOptions::complete`] tells them apart.
pub(crate) fn with_simulated_backend(command: Command) -> Command {
    let names = BackendKind::value_variants().iter().filter_map(ValueEnum::to_possible_value);
    let parser = PossibleValuesParser::new(names)
        .map(|name| Released::from_str(&name, false).unwrap_or(Released::Local));
    command.mut_args(|arg| if arg.get_id() == "backend" { arg.value_parser(parser.clone()) } else { arg })
}
