//! Keeps asking on further connections while nothing is served and the clients wait.
//!
//! A request can hang for longer than the outage that it has met. So its thread goes on early as a new process, as it
//! would after the timeout. The history still gets the real answer to the request that was left behind.

use std::time::Duration;

use checkers::{Event, EventType};
use results::internal::Limit;
use targets::clients::backoff::is_refusal;
use workloads::Capability;

use crate::engine::plan::Plan;
use crate::engine::plan::connections::MAX_LEFT_BEHIND;

const MIN_PACE: Duration = Duration::from_millis(100);
const MAX_SILENCE: Duration = Duration::from_secs(1);
/// The generators of these workloads need every answer.
const FOLLOWED: [Capability; 4] = [Capability::Queue, Capability::Watch, Capability::Logs, Capability::Jobs];

/// Times are in ns.
pub(in crate::engine) struct FurtherRequests {
    /// They begin after this long without service.
    silence: u64,
    pace: u64,
    /// The open invocation of each thread.
    open: Vec<Option<Event>>,
    /// So many of the first threads take part.
    pub(super) clients: usize,
    nodes: usize,
    served_at: u64,
    asked_at: u64,
    left_behind: u32,
}

impl FurtherRequests {
    /// Returns `None` unless the run limits outages, and its requests may overlap.
    pub(in crate::engine) fn of(plan: &Plan) -> Option<Self> {
        let limit = plan.limits.iter().find_map(|limit| match limit {
            Limit::MaxOutage { ms } => Duration::try_from_secs_f64(ms / 1e3).ok(),
            _ => None,
        })?;
        let needs_answers = plan.custom.is_some()
            || plan.scenarios.is_some()
            || plan.workload.takes_turns()
            || plan.workload.requires().iter().any(|it| FOLLOWED.contains(it));
        let may_overlap = plan.concurrency > 1 && !plan.has_client_program() && !needs_answers;
        (may_overlap && plan.gathers_evidence).then(|| FurtherRequests {
            silence: (limit / 2).min(MAX_SILENCE).as_nanos() as u64,
            pace: (limit.min(plan.op_timeout) / MAX_LEFT_BEHIND).max(MIN_PACE).as_nanos() as u64,
            open: vec![None; plan.concurrency as usize],
            clients: plan.first_clients as usize,
            nodes: plan.serving_nodes().max(1),
            served_at: 0,
            asked_at: 0,
            left_behind: 0,
        })
    }

    /// Takes the events that the generator gets.
    pub(super) fn note(&mut self, thread: u32, event: &Event) {
        self.open[thread as usize] = event.is_invoke().then(|| event.clone());
        if !event.is_invoke() && !is_refusal(event) {
            self.served_at = event.time;
        }
    }

    pub(super) fn note_late_answer(&mut self, completion: &Event) {
        self.left_behind -= 1;
        if !is_refusal(completion) {
            self.served_at = completion.time;
        }
    }

    /// Returns when the next thread goes on, and which: the longest waiting one of a node whose clients all wait.
    pub(super) fn next(&self) -> Option<(u64, u32)> {
        let at_node = |node: usize| {
            let threads = || self.open[..self.clients].iter().zip(0..).skip(node).step_by(self.nodes);
            let latest = threads().try_fold(0, |latest, (open, _)| Some(open.as_ref()?.time.max(latest)))?;
            let (oldest, thread) =
                threads().filter_map(|(open, thread)| Some((open.as_ref()?.time, thread))).min()?;
            let has_begun = self.asked_at > self.served_at;
            let silent_at = if has_begun { 0 } else { self.served_at.max(oldest) + self.silence };
            Some((silent_at.max(latest + self.pace), thread))
        };
        let (due, thread) = (0..self.nodes).filter_map(at_node).min()?;
        (self.left_behind < MAX_LEFT_BEHIND).then_some((due.max(self.asked_at + self.pace), thread))
    }

    /// Returns a thread that is due, with the completion that its generator gets in place of the real one.
    pub(super) fn take_due(&mut self, now: u64) -> Option<(u32, Event)> {
        let (_, thread) = self.next().filter(|(due, _)| *due <= now)?;
        let invocation = self.open[thread as usize].take()?;
        self.asked_at = now;
        self.left_behind += 1;
        Some((thread, Event { time: now, event_type: EventType::Info, ..invocation }))
    }
}
