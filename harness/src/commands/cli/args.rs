//! The commands and their arguments. The doc comments here are the help text.

mod histories;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use machines::agent::HostClockUse;
use machines::backend::ssh::SshHost;

pub use crate::drivers::flags::{Keep, MergeArgs, ServeArgs, SuiteArgs, shard};
pub use crate::engine::flags::{Concurrency, LoginArgs, RunArgs, duration};
pub use histories::{CheckArgs, ConvertArgs, ListArgs, Listing, OutputFormat, ReportArgs};

#[doc(hidden)]
pub use crate::compat::commands::args::*;

/// Inject faults into a distributed system and check its consistency guarantees
#[derive(Debug, Parser)]
#[command(
    name = "stormglass",
    version,
    propagate_version = true,
    max_term_width = 100,
    after_help = "Examples:
  stormglass run raft-kv
  stormglass run raft-kv --bug raft.leader-reads-locally -f partition:primaries
  stormglass check runs/latest

Exit codes:
    0  valid: no violation found
    1  invalid: a guarantee was violated
    2  unknown: the check or its coverage was inconclusive
    3  no violation found, but the system did not recover
  130  interrupted
  254  bad arguments or input
  255  the harness failed, or the system did not start"
)]
pub struct Cli {
    /// The command to execute.
    #[command(subcommand)]
    pub command: Command,
}

/// A subcommand of `stormglass`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Start a system, inject faults under load, and check the history
    #[command(after_help = "Examples:
  stormglass run raft-kv
  stormglass run raft-kv --bug raft.leader-reads-locally -f partition:primaries
  stormglass run redis --faults kill,disk:lose-unsynced --workload set
  stormglass run etcd --nodes 3 --workload append --profile brutal
  stormglass run redis --endpoint db1:6379
  stormglass run raft-kv --schedule runs/latest/schedule.json --seed 7")]
    Run(Box<RunArgs>),
    /// Run the cases of a suite file and compare with the expected results
    #[command(after_help = "Examples:
  stormglass suite ci/suites/smoke.toml --jobs 2
  stormglass suite night.toml --shard 2/4 --budget 50m --retry-harness 1
  stormglass suite night.toml --campaign 2027-01-31 --seed campaign --shard 2/4 --resume
  stormglass suite night.toml --only \"redis/*\" --repeat 10 --keep always")]
    Suite(SuiteArgs),
    /// Combine the results of a suite's shards
    #[command(after_help = "Examples:
  stormglass merge shard-*/suite-night --out runs/night")]
    Merge(MergeArgs),
    /// Check a stored run or a history file
    #[command(after_help = "Examples:
  stormglass check runs/latest
  stormglass check history.edn --model cas-register --report page.html
  stormglass check store/test/latest --workload list-append -c serializable
  stormglass check history.csv --model register --counterexample small.jsonl")]
    Check(CheckArgs),
    /// Convert a history to another format
    #[command(after_help = "Examples:
  stormglass convert runs/latest --to edn --out history.edn
  stormglass convert runs/latest --to edn --key r6 --out r6.edn")]
    Convert(ConvertArgs),
    /// List the available targets, workloads, faults, checkers and more
    #[command(after_help = "Examples:
  stormglass list faults
  stormglass list anomalies
  stormglass list bugs --json")]
    List(ListArgs),
    /// Regenerate the HTML report of a stored run
    #[command(after_help = "Examples:
  stormglass report runs/latest")]
    Report(ReportArgs),
    /// Serve a web page for browsing stored and live runs
    #[command(after_help = "Examples:
  stormglass serve
  export STORMGLASS_TOKEN=$(openssl rand -hex 16)
  stormglass serve runs --listen 0.0.0.0:7878")]
    Serve(ServeArgs),
    /// Show which faults work on this machine and how to enable the rest
    #[command(after_help = "Examples:
  stormglass doctor
  stormglass doctor --node root@db1")]
    Doctor(DoctorArgs),
    /// Remove what aborted runs left in Docker, on hosts, or in Redis or etcd
    #[command(after_help = "Examples:
  stormglass clean --dry-run
  stormglass clean --endpoint redis://db1:6379")]
    Clean(CleanArgs),
    /// Generate shell completions or man pages
    #[command(after_help = "Examples:
  stormglass manual completions bash > /etc/bash_completion.d/stormglass
  stormglass manual pages /usr/local/share/man/man1")]
    Manual(ManualArgs),
    /// Run a built-in system under test as a server
    #[command(hide = true)]
    Node(NodeArgs),
    /// Manage one node for a remote run, or clean up after such an agent
    #[command(hide = true)]
    Agent(AgentArgs),
    /// Benchmark the harness itself
    #[command(hide = true)]
    Bench(BenchArgs),
}

/// The arguments of `stormglass manual`.
#[derive(Debug, Args)]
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

/// The arguments of `stormglass doctor`.
#[derive(Debug, Args)]
pub struct DoctorArgs {
    /// Print the findings as JSON
    #[arg(long)]
    pub json: bool,
    /// Examine this SSH host (`user@host`) instead of the local machine (repeatable)
    #[arg(long = "node", value_name = "HOST", help_heading = "SSH")]
    pub hosts: Vec<SshHost>,
    /// The SSH settings for `hosts`.
    #[command(flatten)]
    pub login: LoginArgs,
    /// Report which faults this machine supports as an SSH host
    #[arg(long, hide = true)]
    pub as_node: bool,
}

/// The arguments of `stormglass clean`.
#[derive(Debug, Args)]
pub struct CleanArgs {
    /// Remove the resources of this run, even if it is still running
    #[arg(long, value_name = "ID")]
    pub run: Option<String>,
    /// Remove the resources of all runs, even those that are still running
    #[arg(long, conflicts_with = "run")]
    pub all: bool,
    /// Also remove the images that Stormglass built
    #[arg(long)]
    pub images: bool,
    /// Show what would be removed without removing it
    #[arg(long)]
    pub dry_run: bool,
}

/// The arguments of `stormglass node`.
#[derive(Debug, Args)]
pub struct NodeArgs {
    /// The server to run.
    #[command(subcommand)]
    pub server: Server,
}

/// The servers built into this binary.
#[derive(Debug, Subcommand)]
pub enum Server {
    /// The Raft key-value store
    RaftKv(raft_kv::server::Args),
    /// The quorum store
    QuorumKv(quorum_kv::server::Args),
    /// The primary-backup store
    PrimaryBackup(primary_backup::server::Args),
}

/// The arguments of `stormglass agent`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct AgentArgs {
    /// A maintenance command to execute instead of starting an agent.
    #[command(subcommand)]
    pub command: Option<AgentCommand>,
    /// The settings of the agent to start.
    #[command(flatten)]
    pub life: Option<AgentStartArgs>,
}

/// The arguments that start an agent.
#[derive(Debug, Args)]
pub struct AgentStartArgs {
    /// Directory of the node, created at startup and removed on exit
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Name of the node
    #[arg(long, value_name = "NAME")]
    pub name: String,
    /// Clean up and exit if the controller is silent for this long
    #[arg(long, default_value = "5s", value_parser = duration, value_name = "TIME")]
    pub lease: Duration,
    /// Connection that faults must not cut, in the format of SSH_CONNECTION
    #[arg(long, value_name = "ADDRESSES")]
    pub spare: Option<String>,
    /// Allow clock faults to change the system clock
    #[arg(long, value_enum, value_name = "WHEN")]
    pub host_clock: Option<HostClockUse>,
}

/// A subcommand of `stormglass agent`.
#[derive(Debug, Subcommand)]
pub enum AgentCommand {
    /// Stop the agent that uses a directory and remove everything it created
    Clean {
        /// Directory of the agent
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
    },
    /// Restore the system clock from the values that an agent recorded
    #[command(hide = true)]
    MendClock {
        /// ID of the boot during which the values were recorded
        #[arg(long)]
        boot: String,
        /// Correct wall-clock time minus the time since boot, in nanoseconds
        #[arg(long, allow_negative_numbers = true)]
        ahead_ns: i64,
    },
}

/// The arguments of `stormglass bench`.
#[derive(Debug, Args)]
pub struct BenchArgs {
    /// The benchmark to run.
    #[command(subcommand)]
    pub what: Bench,
}

/// A subcommand of `stormglass bench`.
#[derive(Debug, Subcommand)]
pub enum Bench {
    /// Measure the generator, workers and recorder with a no-op client
    Noop {
        /// Duration of the benchmark
        #[arg(long, default_value = "5s", value_parser = duration)]
        time_limit: Duration,
        /// Number of clients.
        #[arg(long, default_value_t = 100)]
        concurrency: u32,
    },
    /// Like `noop`, but with a TCP echo server on the loopback interface
    Echo {
        /// Duration of the benchmark
        #[arg(long, default_value = "5s", value_parser = duration)]
        time_limit: Duration,
        /// Number of clients.
        #[arg(long, default_value_t = 100)]
        concurrency: u32,
    },
    /// Measure the overhead of the network and the accuracy of delay and loss
    Network {
        /// Print the results as JSON
        #[arg(long)]
        json: bool,
    },
    /// Measure the cost of reading the time in a process with a controlled clock
    Clock {
        /// Act as the measured process
        #[arg(long, hide = true)]
        caller: bool,
    },
    /// Compare the FUSE disk with its backing directory
    #[command(hide = true)]
    Disk,
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn command_definition_is_consistent() {
        Cli::command().debug_assert();
    }

    /// An agent records this command to undo a fault in the host's clock.
    #[test]
    fn parses_the_command_that_restores_a_clock() {
        let words = ["stormglass", "agent", "mend-clock", "--boot", "b", "--ahead-ns", "-17"];
        match Cli::try_parse_from(words).expect("a valid command").command {
            Command::Agent(AgentArgs {
                command: Some(AgentCommand::MendClock { boot, ahead_ns }), ..
            }) => {
                assert_eq!((boot.as_str(), ahead_ns), ("b", -17));
            }
            other => panic!("{other:?}"),
        }
    }
}
