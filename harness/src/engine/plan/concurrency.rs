//! The number of clients of a run.

use results::internal::Limit;
use workloads::{Capability, Workload};

use crate::engine::backend::Capabilities;
use crate::engine::flags::{Concurrency, RunArgs};
use crate::engine::lookup::PlanError;

/// More clients than this would measure the machine, not the system.
const MAX_CONCURRENCY: u32 = 10_000;
/// Two clients seldom fill a pool or a queue of connections, where many flaws are.
const MOST_BY_DEFAULT: u32 = 10;
/// A client of these workloads has a subscription or a term, and its checker would miss it if it left.
const WITH_SESSIONS: [Capability; 3] = [Capability::Watch, Capability::Logs, Capability::Election];

/// Returns the number that `--concurrency` or its default stands for.
pub(super) fn stated(concurrency: Concurrency, serving_nodes: usize) -> Result<u32, PlanError> {
    let count = match concurrency {
        Concurrency::Clients(count) => u64::from(count),
        Concurrency::PerNode(count) => u64::from(count) * serving_nodes as u64,
    };
    u32::try_from(count).ok().filter(|count| *count <= MAX_CONCURRENCY).ok_or_else(|| {
        PlanError::Bad(format!("--concurrency: {count} clients exceed the maximum of {MAX_CONCURRENCY}"))
    })
}

/// Returns up to how many clients the load may grow from the `stated` ones.
pub(super) fn most(
    stated: u32,
    args: &RunArgs,
    backend: Capabilities,
    workload: &dyn Workload,
    limits: &[Limit],
) -> u32 {
    let is_chosen = args.has_concurrency() || args.has_schedule() || args.is_driven;
    // A simulation must repeat the runs of its seeds, and a Maelstrom program expects two clients for each node.
    let is_ours = backend.has_sockets() && !backend.is_shared();
    let has_sessions = workload.requires().iter().any(|it| WITH_SESSIONS.contains(it));
    // Further clients wait for each other, and the last ones are found by their timeouts.
    let judges_waiting = args.fail_on_timeout.is_some()
        || limits.iter().any(|limit| matches!(limit, Limit::MaxLatency { .. }));
    let may_grow = is_ours && !is_chosen && !has_sessions && !judges_waiting;
    if may_grow { stated.max(MOST_BY_DEFAULT) } else { stated }
}
