//! Lists every exit of a process with the rule that excuses it.
//!
//! A restart policy excuses an exit, never its cause.

use std::collections::BTreeMap;

use checkers::History;

use super::observation::{Excuse, ExcuseRule, Observation, ObservationKind};
use super::rules::fault_exit::explaining_fault;
use super::rules::lost_dependency::Dependencies;
use super::rules::restart_policy::{self, Ending};
use crate::evidence::claims::counted_log;
use crate::record::crash_cause::CrashCause;
use crate::record::nemesis::events::BrokenRuleEvent;
use crate::record::nemesis::{Crash, NemesisLog};
use crate::record::server_reports::last_words::LastWords;
use crate::record::stored_plan::StoredPlan;

/// An exit that the harness did not request.
pub(crate) struct Exit<'a> {
    pub(crate) crash: &'a Crash,
    pub(crate) cause: CrashCause,
    /// The end of the log, without the lines that the node's previous exit had.
    pub(crate) new_lines: &'a str,
    pub(crate) last_words: Option<LastWords>,
    /// Whether a restart policy started the process again.
    pub(crate) is_restarted: bool,
    /// Without one, the exit is a failure.
    pub(crate) excuse: Option<Excuse>,
}

impl Exit<'_> {
    pub(crate) fn observation(&self) -> Observation {
        let Crash { node, time, status, .. } = self.crash;
        let text = match &self.last_words {
            Some(words) => format!("{status}: {}", words.message),
            None => status.clone(),
        };
        Observation {
            kind: ObservationKind::Exit,
            node: Some(node.clone()),
            time: Some(*time),
            text,
            count: 1,
            excuse: self.excuse.clone(),
        }
    }
}

/// Returns one exit for each crash of the log, in the same order.
pub(crate) fn all<'a>(history: &History, log: &'a NemesisLog, plan: &StoredPlan) -> Vec<Exit<'a>> {
    let mut earlier_tails: BTreeMap<&str, &str> = BTreeMap::new();
    let mut exits = Vec::new();
    for crash in &log.crashes {
        // Each process of a client program has a log of its own.
        let earlier = earlier_tails.insert(&crash.node, &crash.log_tail).filter(|_| !crash.is_of_client());
        let new_lines = earlier.map_or(&*crash.log_tail, |earlier| added(earlier, &crash.log_tail));
        exits.push(read(history, crash, new_lines));
    }
    let endings: Vec<Ending> = exits.iter().map(|it| Ending::of(&it.cause, it.last_words.as_ref())).collect();
    let dependencies = Dependencies::new(log, plan, &endings);
    let rules = plan.log_rules.clone().unwrap_or_default();
    for (index, exit) in exits.iter_mut().enumerate() {
        exit.excuse = exit.excuse.take().or_else(|| dependencies.excuse_outside_run(index));
    }
    for (index, exit) in exits.iter_mut().enumerate().filter(|(_, it)| it.is_restarted && it.excuse.is_none())
    {
        let last_words = exit.last_words.as_ref();
        let has_lost_dependency = dependencies.excuse(index, last_words);
        let is_assertion =
            exit.crash.is_of_client() && last_words.is_some_and(|it| it.message.contains("AssertionError"));
        let is_reported = is_assertion && log.marks_of::<BrokenRuleEvent>().next().is_some();
        let as_assertion =
            is_reported.then(|| ExcuseRule::RestartPolicy.because("its assertion is judged instead"));
        exit.excuse = has_lost_dependency
            .or(as_assertion)
            .or_else(|| restart_policy::excuse(endings[index], last_words, &rules));
    }
    exits
}

/// Reads an exit, and applies the only rule that needs nothing else of the run.
fn read<'a>(history: &History, crash: &'a Crash, new_lines: &'a str) -> Exit<'a> {
    let cause = crash.cause(history);
    let circumstances = crash.circumstances(history);
    let fault = explaining_fault(&circumstances.exposures, &cause, &crash.log_tail);
    let last_words = match restart_policy::is_orderly(&cause) {
        true => None,
        false => LastWords::of(&cause, new_lines, circumstances.process.as_deref()),
    };
    let excuse = fault.map(|fault| ExcuseRule::Fault.because(&fault.reason));
    Exit { crash, cause, new_lines, last_words, is_restarted: circumstances.is_restarted, excuse }
}

/// Reads the nemesis events of a history, and gives each crash the excuse that the rules allow.
pub fn judged_log(history: &History, plan: &StoredPlan) -> NemesisLog {
    let mut log = counted_log(history, plan);
    let excuses: Vec<Option<Excuse>> = all(history, &log, plan).into_iter().map(|exit| exit.excuse).collect();
    for (crash, excuse) in log.crashes.iter_mut().zip(excuses) {
        crash.excuse = excuse.map(|excuse| excuse.reason);
    }
    log
}

/// Returns the lines of `tail` that follow those of an earlier tail of the same log.
fn added<'a>(earlier: &str, tail: &'a str) -> &'a str {
    let line_ends = tail.trim_end().rmatch_indices('\n').map(|(at, _)| at);
    let mut shared = line_ends.filter(|end| earlier.trim_end().ends_with(&tail[..*end]));
    shared.next().map_or(tail, |end| &tail[end + 1..])
}

#[cfg(test)]
mod tests;
