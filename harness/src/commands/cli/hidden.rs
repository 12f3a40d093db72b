//! The arguments of the commands that the help leaves out: `node`, `agent` and `bench`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use machines::agent::HostClockUse;

use crate::engine::flags::duration;

/// Run a built-in system under test as a server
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

/// Manage one node for a remote run, or clean up after such an agent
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

/// Benchmark the harness itself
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

/// Start a system for a test library, and take its requests on standard input
#[derive(Debug, Args)]
#[command(after_help = "See harness/testing/PROTOCOL.md.")]
pub(crate) struct DriveArgs {
    #[command(flatten)]
    pub(crate) run: crate::engine::flags::RunArgs,
    /// Keep the run and its report even if nothing has failed
    #[arg(long, help_heading = "Output")]
    pub(crate) keep: bool,
    /// Also fail a test whose fault has no place; `false` passes one whose fault nothing could notice
    #[arg(long, value_name = "BOOL", help_heading = "Tests", overrides_with = "strict")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) strict: Option<bool>,
    /// Allow a logged error that has this text (repeatable)
    #[arg(long, value_name = "TEXT", help_heading = "Tests", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) log_ignore: Vec<String>,
}
