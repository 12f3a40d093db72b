//! Decides whether a run gets a steady client, and with which pace and connections.

use std::time::Duration;

use results::internal::Limit;
use results::internal::thresholds::steady::{FURTHER_CONNECTIONS, MAX_RATE, MIN_SPREAD};
use workloads::Capability;
use workloads::generator::per_second;

use super::Plan;

/// The operations of these workloads depend on the earlier ones of their client.
const WITH_SESSIONS: [Capability; 5] =
    [Capability::Queue, Capability::Watch, Capability::Logs, Capability::Jobs, Capability::Election];

/// Times are in ns.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SteadyPlan {
    /// The thread of its first connection. Those of the load come before it.
    pub(crate) first_thread: u32,
    /// It begins when so many clients of the load have connected, so that it takes no connection that they need.
    pub(crate) awaited_clients: u32,
    /// It asks the nodes of so many of the first clients in turn. Connection `k` is in the lane `k % lanes`.
    pub(crate) lanes: u32,
    pub(crate) connections: u32,
    pub(crate) pace: u64,
    /// The time between further connections while nothing answers. They then last until the limit or a timeout.
    pub(crate) spread: u64,
}

pub(super) fn is_needed_for(limits: &[Limit]) -> bool {
    limits.iter().any(|limit| matches!(limit, Limit::MaxOutage { .. } | Limit::MaxLatency { .. }))
}

impl Plan {
    /// A server may take no further connection, and the timeouts there must not be held against it.
    pub(crate) fn may_connect_further(&self) -> bool {
        self.concurrency > 1 && self.fail_on_timeout.is_none()
    }

    /// Returns `None` unless the run limits outages or latency, and its requests may overlap.
    pub(crate) fn steady_client(&self) -> Option<SteadyPlan> {
        let needs_sessions = self.custom.is_some()
            || self.scenarios.is_some()
            || self.workload.takes_turns()
            || self.workload.requires().iter().any(|it| WITH_SESSIONS.contains(it));
        let may_connect = self.may_connect_further();
        if !self.gathers_evidence || !is_needed_for(&self.limits) || needs_sessions || !may_connect {
            return None;
        }
        let outage = self.limits.iter().find_map(|limit| match limit {
            Limit::MaxOutage { ms } => Duration::try_from_secs_f64(ms / 1e3).ok(),
            _ => None,
        });
        let span = outage.unwrap_or(self.op_timeout).min(self.op_timeout);
        let rate = if self.rate > 0.0 { MAX_RATE.min(self.rate / 2.0) } else { MAX_RATE };
        let nodes = (self.serving_nodes() as u32).clamp(1, self.first_clients);
        let is_shared = self.backend.kind().capabilities().is_shared();
        let lanes = if is_shared { nodes.min(FURTHER_CONNECTIONS / 2) } else { nodes };
        // Connections to servers of our own are cheap, unless each starts a program.
        let further = if is_shared || self.has_client_program() {
            FURTHER_CONNECTIONS
        } else {
            2 * FURTHER_CONNECTIONS
        };
        Some(SteadyPlan {
            first_thread: self.concurrency,
            awaited_clients: self.first_clients,
            lanes,
            connections: further + if is_shared { 0 } else { 2 * lanes },
            pace: u64::try_from(per_second(rate).as_nanos()).unwrap_or(u64::MAX),
            spread: MIN_SPREAD.max((span / further).as_nanos() as u64),
        })
    }
}
