//! The additional flags of `run`. A new flag is a new field here.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::resilience::Resilience;
use super::values::{FieldValues, field_values};
use crate::engine::backend::BackendKind;

/// Additional flags of `stormglass run`.
#[derive(Debug, Clone, Default, Args)]
#[non_exhaustive]
pub struct RunOptions {
    /// Run this program in place of the target's client, such as 'python3 lock.py' (see
    /// docs/own/clients.md)
    #[arg(long, value_name = "COMMAND", help_heading = "Workload")]
    pub client: Option<String>,
    /// Continue past --time-limit, by at most 60s, until N operations have completed
    #[arg(long, value_name = "N", help_heading = "Workload")]
    pub(crate) min_operations: Option<u64>,
    /// Read `endpoint` and options from a TOML file; `--endpoint` and `--opt` take precedence
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    pub opt_file: Option<PathBuf>,
    /// Set up a new cluster, and neither use nor store the copy that the target's `keep` asks for
    #[arg(long, help_heading = "Cluster")]
    pub fresh: bool,
    /// Timeout for a client's connection, including TLS and login [default: a quarter of --op-timeout, or
    /// half with --endpoint, and at least 500ms]
    #[arg(long, value_parser = super::args::duration, value_name = "TIME", help_heading = "Workload")]
    pub connect_timeout: Option<Duration>,
    /// Read `[fault.NAME]` tables from a TOML file, for `--faults command:NAME` (repeatable)
    #[arg(long, value_name = "FILE", help_heading = "Faults")]
    pub fault_file: Vec<PathBuf>,
    /// With --endpoint, connect the clients directly instead of through the proxy that injects faults
    #[arg(long, help_heading = "Faults")]
    pub no_proxy: bool,
    /// State of the system before the first operation, as JSON: `0`, `[1,2]`, or `KEY=VALUE` once per
    /// key [default: empty]
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true, help_heading = "Checking")]
    pub initial: Vec<String>,
    /// The behavior of the clients.
    #[command(flatten)]
    pub resilience: Resilience,
    /// Run to the end even after a violation is proven
    #[arg(long, help_heading = "Checking")]
    pub keep_going: bool,
    /// End early only at this anomaly (repeatable)
    #[arg(long, value_name = "ANOMALY", hide = true)]
    pub(crate) stop_at: Vec<String>,
    /// Whether `--backend` is `simulated`.
    #[arg(skip)]
    pub(crate) is_simulated: bool,
    /// Takes the place of a file for `--schedule`.
    #[arg(skip)]
    pub(crate) replayed: Option<crate::faults::Schedule>,
    /// Write Prometheus metrics to FILE every second, for node_exporter's textfile collector
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    pub metrics_file: Option<PathBuf>,
    /// Write a JUnit report to FILE, with one test that passes if the exit code is 0
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    pub junit: Option<PathBuf>,
}

impl RunOptions {
    /// Returns the values that "run again" must repeat.
    pub(super) fn values(&self) -> FieldValues {
        field_values!(self, RunOptions { client, min_operations, opt_file, fresh, connect_timeout, fault_file, no_proxy, initial, keep_going } skip { metrics_file, junit, stop_at, is_simulated, replayed, resilience })
    }

    /// Reads what the types of [`RunArgs`](super::args::RunArgs) cannot hold.
    pub(crate) fn complete(&mut self, matches: &clap::ArgMatches) {
        let mut backend = matches.get_raw("backend").into_iter().flatten();
        self.is_simulated = backend.any(|name| name == BackendKind::Simulated.name());
    }
}
