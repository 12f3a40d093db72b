//! The arguments of `list` and `manual`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

/// List the available targets, workloads, faults, checkers and more
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  stormglass list targets
  stormglass list targets galera
  stormglass list bugs raft.leader-reads-locally
  stormglass list workloads my-store/target.toml
  stormglass list faults --json")]
pub(crate) struct ListArgs {
    /// What to list [default: everything]
    #[arg(value_enum)]
    pub(crate) what: Option<Listing>,
    /// Print the list as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Show the details of this entry; with `targets` or `workloads`, also those of a file
    pub(crate) name: Option<String>,
}

/// The topics of `stormglass list`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Listing {
    /// Systems under test, and the packages that they lack here
    Targets,
    /// Workloads, with their options
    Workloads,
    /// Faults and their parameters
    Faults,
    /// Seeded bugs
    Bugs,
    /// Models for `check --model`
    Models,
    /// Checkers for `check --checker`
    Checkers,
    /// Anomalies that the checkers report
    Anomalies,
    /// Consistency models for `check --consistency`
    Consistency,
    /// History formats for `check --format`
    Formats,
}

/// Generate shell completions or man pages
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  stormglass manual completions bash > /etc/bash_completion.d/stormglass
  stormglass manual pages /usr/local/share/man/man1")]
pub struct ManualArgs {
    /// The documentation to generate.
    #[command(subcommand)]
    pub part: Manual,
}

/// A subcommand of `stormglass manual`.
#[derive(Debug, Subcommand)]
pub enum Manual {
    /// Print the completion script for a shell
    Completions {
        /// Shell to generate completions for
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command
    Pages {
        /// Directory in which to write the pages
        dir: PathBuf,
    },
}
