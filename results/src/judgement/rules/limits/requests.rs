//! Selects the operations that say something about the service, from the load until the final reads.
//!
//! The final reads ask single nodes, also dead ones, and so say nothing about the whole.

use std::collections::HashSet;

use checkers::internal::cold;
use checkers::{EventRef, EventType, History, Name};

use super::refusals::Refusals;
use crate::judgement::answers::{self, ClientSignals, DELAYED, is_served, may_wait};
use crate::judgement::rules::progress::{ProgressMeasure, ProgressRules};
use crate::judgement::rules::timeouts::BLOCKING;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::stored_plan::StoredPlan;
use crate::record::upgrade::contention::is_contention;

/// A system can serve one kind of request and refuse the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Change,
    Read,
    /// Clients that hang in reads send no changes, and the reverse. Locks and elections have only this kind.
    /// So has contention, which shows that the system answers, but not that it can change anything.
    Any,
}

impl Kind {
    pub(super) const ALL: [Kind; 3] = [Kind::Change, Kind::Read, Kind::Any];

    pub(super) fn noun(self) -> &'static str {
        match self {
            Kind::Change => "change",
            Kind::Read => "read",
            Kind::Any => "operation",
        }
    }
}

/// A completed operation. Times are in ns.
pub(super) struct Request<'h> {
    /// The position of the invocation.
    pub(super) call: usize,
    pub(super) client: u32,
    pub(super) f: &'h str,
    pub(super) node: Option<&'h Name>,
    /// It has none if its success does not show that the service works.
    pub(super) kind: Option<Kind>,
    pub(super) from: u64,
    pub(super) to: u64,
    /// Contention is service.
    pub(super) is_served: bool,
    /// Whether the client waited only for the service, and not for its own start or for other clients.
    pub(super) is_timed: bool,
    pub(super) is_blocking: bool,
    /// Whether it is the first success of its process, which had to connect.
    pub(super) is_first_success: bool,
}

/// In the order of their invocations.
pub(super) struct Requests<'h>(pub(super) Vec<Request<'h>>);

impl<'h> Requests<'h> {
    /// Returns `None` if the load never began.
    pub(super) fn of(history: &'h History, log: &NemesisLog, plan: &StoredPlan) -> Option<Self> {
        let judged = log.start_of(phase::LOAD)?..log.start_of(phase::FINAL_READS).unwrap_or(u64::MAX);
        let rules = ProgressRules::of(history, log);
        let signals = ClientSignals::of(log);
        let refusals = Refusals::of(history, log, &rules);
        // These leave out the failures of a client that was down, and the refusals of an application.
        let problems = answers::problems(history, log, &rules, |end| refusals.contains(end));
        let failures: HashSet<usize> = problems.iter().map(|problem| problem.call).collect();
        let refused: HashSet<&str> = history.events().filter(is_contention).map(|it| it.f.as_str()).collect();
        let clients = plan.concurrency.unwrap_or(u32::MAX).max(1);
        let mut connected = HashSet::new();
        let mut all = Vec::new();
        for (position, call, end) in answers::completed(history, rules.measure) {
            let Some(process) = call.process.number() else { continue };
            let f = call.f.as_str();
            let to = end.time.max(call.time);
            let is_served = is_served(&end);
            let is_first_success = is_served && connected.insert(process);
            // A client that never reports a held lock waits for it, until its timeout.
            let may_have_waited = BLOCKING.contains(&f) && !refused.contains(f) && to - call.time >= DELAYED;
            let is_failure = !is_served && failures.contains(&position) && !may_have_waited;
            if !judged.contains(&call.time) || !(is_served || is_failure) {
                continue;
            }
            let may_include_start = is_first_success && !plan.built_in_clients;
            all.push(Request {
                call: position,
                client: process % clients,
                f,
                node: end.node.filter(|_| plan.records_answering_node()),
                kind: kind(&rules, &call, &end),
                from: call.time,
                to,
                is_served,
                is_timed: is_failure || !(may_include_start || may_wait(f) || signals.hit(&call, to)),
                is_blocking: BLOCKING.contains(&f),
                is_first_success,
            });
        }
        cold::sort_by_key(&mut all, |request| request.from);
        Some(Requests(all))
    }

    pub(super) fn of_kind(&self, kind: Kind) -> Vec<&Request<'h>> {
        self.0
            .iter()
            .filter(|request| request.kind.is_some_and(|own| own == kind || kind == Kind::Any))
            .collect()
    }
}

fn kind(rules: &ProgressRules, call: &EventRef<'_>, end: &EventRef<'_>) -> Option<Kind> {
    let f = call.f.as_str();
    if rules.measure != ProgressMeasure::Changes {
        // A client that has lost its lock can release it without a server.
        return (f != "release").then_some(Kind::Any);
    }
    if is_contention(end) {
        return Some(Kind::Any);
    }
    let is_change = match end.event_type {
        // A server that refuses every change can still say that its queue is empty.
        EventType::Ok => rules.is_progress(f, || end.value.to_value()),
        _ => rules.is_attempt(f, || call.value.to_value()),
    };
    Some(if is_change { Kind::Change } else { Kind::Read })
}

/// Returns when these requests were served, in order.
pub(super) fn success_times(requests: &[&Request<'_>]) -> Vec<u64> {
    let mut times = Vec::from_iter(requests.iter().filter(|it| it.is_served).map(|it| it.to));
    times.sort_unstable();
    times
}
