//! Looks up nodes, times and neighbouring operations in the history.

use std::cell::OnceCell;

use checkers::evidence::QuotedOperation;
use checkers::{EventType, History, OpStatus, Operation};

use crate::account::contrast::Contrast;
use crate::account::wall_clock::WallClock;
use crate::record::addresses::Addresses;
use crate::record::deployment::{Deployment, deployment_of};
use crate::record::evidence::granted_by;
use crate::record::evidence::quoted;
use crate::record::lanes::Clients;
use crate::record::nemesis::NemesisLog;
use crate::record::run_results::RunResults;
use crate::record::stored_plan::StoredPlan;
use crate::text::words::{clean, moment};

/// Everything that a run recorded. The history is empty if it is not at hand.
pub(super) struct Record<'a> {
    pub(super) results: &'a RunResults,
    pub(super) plan: StoredPlan,
    pub(super) history: &'a History,
    pub(super) log: &'a NemesisLog,
    pub(super) deployment: Option<Deployment>,
    addresses: Addresses,
    timed: bool,
    clients: OnceCell<Clients>,
    /// The invocation positions of the successful reads.
    reads: OnceCell<Vec<usize>>,
}

impl<'a> Record<'a> {
    pub(super) fn new(results: &'a RunResults, history: &'a History, log: &'a NemesisLog) -> Self {
        let timed = match (history.events().next(), history.events().next_back()) {
            (Some(first), Some(last)) => first.time < last.time,
            _ => results.evidence().flat_map(|(_, evidence)| quoted(evidence)).any(|it| it.call_time > 0),
        };
        Record {
            results,
            plan: results.plan(),
            history,
            log,
            deployment: deployment_of(log),
            addresses: Addresses::of(log),
            timed,
            clients: OnceCell::new(),
            reads: OnceCell::new(),
        }
    }

    pub(super) fn clients(&self) -> Clients {
        *self.clients.get_or_init(|| Clients::of(self.results, self.history))
    }

    pub(super) fn client(&self, operation: &QuotedOperation) -> u32 {
        self.clients().number(operation.process)
    }

    pub(super) fn contrast(&self, checker: &str, index: usize) -> Option<Contrast> {
        let mut it =
            Contrast::of(self.history, self.clients(), (checker, self.results.checker(checker)?), index)?;
        let labels = it.labels.iter_mut().map(|(_, text)| text);
        labels.chain(&mut it.sentence).for_each(|text| *text = clean(&self.addresses.replace(text), 600));
        Some(it)
    }

    pub(super) fn is_run(&self) -> bool {
        !self.plan.target.is_empty() || !self.log.phases.is_empty()
    }

    pub(super) fn nodes(&self) -> usize {
        self.plan.nodes.len()
    }

    /// Discards a time if the history has no real ones.
    pub(super) fn time(&self, ns: Option<u64>) -> Option<u64> {
        ns.filter(|_| self.timed)
    }

    /// Formats the time of an event, or else its position.
    pub(super) fn when(&self, position: usize, ns: u64) -> String {
        if self.timed { moment(ns) } else { format!("event {position}") }
    }

    /// Formats a time as the logs of the servers have it. Those that the run has started are shown on its own clock.
    pub(super) fn in_logs(&self, ns: u64) -> String {
        let clock = WallClock::of(self.log);
        if self.plan.endpoints.is_empty() || clock.0.is_none() { moment(ns) } else { clock.time_of_day(ns) }
    }

    /// Formats when an operation completed, or else when it began.
    pub(super) fn ended(&self, it: &QuotedOperation) -> String {
        self.when(it.ret.unwrap_or(it.call), it.ret_time.unwrap_or(it.call_time))
    }

    /// Returns the node that answered. An operation with an unknown outcome has none.
    pub(super) fn node_name(&self, operation: &QuotedOperation) -> Option<&'a str> {
        if !self.plan.records_answering_node() {
            return None;
        }
        Some(self.history.get(operation.ret?)?.node?.as_str())
    }

    pub(super) fn node(&self, operation: &QuotedOperation) -> Option<String> {
        self.node_name(operation).map(|node| self.shown(node))
    }

    /// Returns a phrase such as ` from n4`, or nothing if the node is unknown.
    pub(super) fn via(&self, preposition: &str, operation: &QuotedOperation) -> String {
        let nodes = self.node(operation).or_else(|| Some(self.shown(&granted_by(operation)?)));
        nodes.map(|node| format!(" {preposition} {node}")).unwrap_or_default()
    }

    /// Prepares a short text with node names for display.
    pub(super) fn shown(&self, text: &str) -> String {
        clean(&self.addresses.replace(text), 120)
    }

    /// Returns the completions of the successful reads with the same request as `last` that began between
    /// `position` and `last`.
    pub(super) fn reads_between(&self, position: usize, last: &QuotedOperation) -> Vec<usize> {
        let request = self.history.get(last.call).map(|it| it.value);
        let reads = self.reads.get_or_init(|| {
            let is_read =
                |it: &Operation<'_>| it.invocation.f.as_str() == "read" && it.status() == OpStatus::Ok;
            self.history.operations().filter(is_read).map(|it| it.call).collect()
        });
        let later = reads[reads.partition_point(|call| *call <= position)..].iter().copied();
        later
            .take_while(|call| *call < last.call)
            .filter(|call| Some(self.history.event(*call).value) == request)
            .filter_map(|call| self.history.partner(call))
            .collect()
    }

    /// Returns the completion time of the first read after `position` with the same request as `last`,
    /// unless that is `last` itself.
    pub(super) fn next_read(&self, position: usize, last: &QuotedOperation) -> Option<u64> {
        let time = self.history.event(*self.reads_between(position, last).first()?).time;
        self.time(Some(time)).filter(|time| Some(*time) < last.ret_time)
    }

    /// Returns since when the reads after `position` have all had the result of `last`, if that is earlier.
    pub(super) fn same_result_since(&self, position: usize, last: &QuotedOperation) -> Option<u64> {
        let result = self.history.get(last.ret?)?.value;
        let earlier = self.reads_between(position, last).into_iter().rev().map(|at| self.history.event(at));
        let time = earlier.take_while(|it| it.value == result).map(|it| it.time).min();
        self.time(time).filter(|time| Some(*time) < last.ret_time)
    }

    /// Returns the last successful release of the lock by another client than `holder` that began
    /// between its grant and the next one. Later releases belong to the new holders.
    pub(super) fn foreign_release(
        &self,
        holder: &QuotedOperation,
        second: &QuotedOperation,
    ) -> Option<QuotedOperation> {
        let lock = |at| self.history.get(at)?.value.as_pair().map(|(key, _)| key);
        let end = second.ret?.min(self.history.len());
        let taken = (holder.ret?..end).find(|at| {
            let event = self.history.event(*at);
            event.event_type == EventType::Ok
                && event.f.as_str() == "acquire"
                && event.process.number() != Some(holder.process)
                && self.history.partner(*at).is_some_and(|call| lock(call) == lock(second.call))
        });
        let call = (holder.ret?..taken.unwrap_or(end)).rfind(|at| {
            let event = self.history.event(*at);
            event.is_invoke()
                && event.f.as_str() == "release"
                && event.process.number() != Some(holder.process)
                && lock(*at) == lock(second.call)
                && self
                    .history
                    .partner(*at)
                    .is_some_and(|ret| self.history.event(ret).event_type == EventType::Ok)
        })?;
        Some(QuotedOperation::at(self.history, call, lock(call).is_some()))
    }
}
