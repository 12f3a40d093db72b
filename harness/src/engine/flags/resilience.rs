//! The flags that make clients behave as those of an application.

use std::time::Duration;

use clap::Args;

use super::quantities::duration;

/// Retries, hedging and load shedding for the clients of `stormglass run`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
#[non_exhaustive]
pub struct Resilience {
    /// Try an operation again up to N times after an error or a timeout; the attempts share --op-timeout
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=2000), help_heading = "Clients")]
    pub retries: Option<u32>,
    /// Longest pause before the first retry; the pause is random, and its limit doubles each time [default: 20ms]
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = "Clients")]
    pub backoff: Option<Duration>,
    /// Send all attempts of an operation under one key, so that the system executes it once
    #[arg(long, help_heading = "Clients")]
    pub idempotency_keys: bool,
    /// Also ask the next node if a read has no answer after TIME; with --idempotency-keys, also for writes
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = "Clients")]
    pub hedge: Option<Duration>,
    /// After 5 failures in a row at a node, fail at once and try it only every 500ms
    #[arg(long, help_heading = "Clients")]
    pub circuit_breaker: bool,
    /// Fail an attempt at once if N others are under way at its node
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), help_heading = "Clients")]
    pub bulkhead: Option<u32>,
}

impl Resilience {
    pub(crate) fn is_used(&self) -> bool {
        *self != Resilience::default()
    }
}
