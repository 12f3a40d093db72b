//! Refuses client options that a run cannot honor.

use checkers::internal::{Clients, Facts};
use targets::TargetOptions;
use targets::adapter::Adapter;
use workloads::{Capability, Workload};

use crate::engine::flags::Resilience;
use crate::engine::lookup::PlanError;

/// Returns a warning if a violation may be the fault of the clients.
pub(super) fn validate(
    resilience: &Resilience,
    target: &dyn Adapter,
    options: &TargetOptions,
    workload: &dyn Workload,
    has_programs: bool,
) -> Result<Option<String>, PlanError> {
    let bad = |message: &str| Err(PlanError::Bad(message.to_owned()));
    let has_state =
        || workload.operations().iter().any(|it| ["acquire", "watch", "poll"].contains(&it.name()));
    let clients = || workload.checkers().into_iter().map(|checker| Facts::of(checker.as_ref()).clients);
    let needs_home =
        || workload.requires().contains(&Capability::ReplicaReads) || clients().any(|it| it != Clients::Free);
    let harm_of_retries =
        || clients().find_map(|it| if let Clients::OnceAtEveryNode(harm) = it { Some(harm) } else { None });
    if !resilience.is_used() {
        Ok(None)
    } else if has_programs {
        bad("the options under `Clients` apply to built-in clients; a client program retries by itself")
    } else if has_state() {
        bad(
            "the options under `Clients` need operations that stand alone; locks, watches and polls depend on their connection",
        )
    } else if resilience.hedge.is_some() && needs_home() {
        bad("this workload judges each client's own node, and a hedged read goes to another; remove --hedge")
    } else if let Some(harm) = resilience.retries.and_then(|_| harm_of_retries()) {
        bad(&format!("{harm}; remove --retries"))
    } else if resilience.backoff.is_some() && resilience.retries.is_none() {
        bad("--backoff is the pause before a retry; add --retries N")
    } else if resilience.idempotency_keys && !target.guarantees().deduplicates(options) {
        bad(
            "--idempotency-keys: this system would ignore the keys; pbft and `paxos-kv --opt mode=log` use them",
        )
    } else {
        let warning = "without --idempotency-keys, a retry can apply a write twice, and the checkers count that as a violation";
        Ok((resilience.retries.is_some() && !resilience.idempotency_keys).then(|| warning.to_owned()))
    }
}
