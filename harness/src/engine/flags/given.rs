//! Tells a flag that was given with its default value from one that was left out.

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, Error, FromArgMatches};

/// Whether each flag was given that means something else when it is left out.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Given {
    pub(crate) op_timeout: bool,
    pub(crate) concurrency: bool,
    pub(crate) time_limit: bool,
    pub(crate) recovery_limit: bool,
}

impl FromArgMatches for Given {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let is_given = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
        Ok(Given {
            op_timeout: is_given("op_timeout"),
            concurrency: is_given("concurrency"),
            time_limit: is_given("time_limit"),
            recovery_limit: is_given("recovery_limit"),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        Self::from_arg_matches(matches).map(|given| *self = given)
    }
}

impl Args for Given {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
