//! Sorts the operations of a run into those that the system served and those that it did not.
//!
//! The status is not enough: a `cas` that finds another value fails although it was served, and an
//! operation that succeeds after seconds was not served meanwhile.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashSet};

use checkers::{EventRef, EventType, History, Name};

use crate::judgement::rules::progress::{ProgressMeasure, ProgressRules};
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::upgrade::contention::{is_client_down, is_contention};

/// An answer that takes this long counts as delayed, in ns.
pub(crate) const DELAYED: u64 = 1_000_000_000;

#[derive(Clone, Copy)]
pub(crate) struct Request<'h> {
    pub(crate) f: &'h Name,
    pub(crate) node: Option<&'h Name>,
    pub(crate) is_write: bool,
}

pub(crate) struct Success<'h> {
    pub(crate) request: Request<'h>,
    pub(crate) time: u64,
}

/// An operation that failed or was delayed.
pub(crate) struct Problem<'h> {
    pub(crate) request: Request<'h>,
    /// The position of the invocation.
    pub(crate) call: usize,
    pub(crate) from: u64,
    pub(crate) to: u64,
    /// `None` if the operation was only delayed.
    pub(crate) error: Option<Cow<'h, str>>,
}

impl Problem<'_> {
    /// Returns the time that represents the operation. Its start can precede an outage, and its end can
    /// follow it.
    pub(crate) fn middle(&self) -> u64 {
        self.from.midpoint(self.to)
    }

    /// Returns whether the error has the operating system's words for a port on which nothing listens.
    pub(crate) fn is_refused(&self) -> bool {
        self.error.as_deref().is_some_and(is_refused_connection)
    }
}

pub(crate) struct Answers<'h> {
    /// Sorted by time. Empty if there are no problems.
    pub(crate) successes: Vec<Success<'h>>,
    /// Sorted by [`Problem::middle`].
    pub(crate) problems: Vec<Problem<'h>>,
    /// Whether reads and writes can be told apart, which is not so for locks and elections.
    pub(crate) has_reads: bool,
}

pub(crate) fn error<'h>(completion: &EventRef<'h>) -> Cow<'h, str> {
    match completion.error() {
        // The answer to a step of a scenario.
        Some(error)
            if let (Some(request), Some(body)) = (error["request"].as_str(), error["body"].as_str()) =>
        {
            format!("{request} gave {} {body}", error["status"]).into()
        }
        Some(error) => error.as_str().map_or_else(|| error.to_string().into(), Cow::Borrowed),
        None => "no error message".into(),
    }
}

pub(crate) fn is_refused_connection(error: &str) -> bool {
    let error = error.to_lowercase();
    error.contains("connection refused") || error.contains("econnrefused")
}

/// Returns whether the error has the form of an error reply of Redis, etcd or PostgreSQL.
pub(crate) fn is_from_server(error: &str) -> bool {
    let code = error.split(' ').next().unwrap_or_default();
    let is_code = code.len() >= 3 && code.bytes().all(|byte| byte.is_ascii_uppercase());
    is_code && !["CAS", "HTTP", "TLS"].contains(&code)
        || error.contains("etcdserver: ")
        || error.contains("SQLSTATE")
}

pub(crate) fn is_served(completion: &EventRef<'_>) -> bool {
    completion.event_type == EventType::Ok || is_contention(completion)
}

/// Returns whether a successful `f` may have waited for other clients.
pub(crate) fn may_wait(f: &str) -> bool {
    matches!(f, "acquire" | "watch" | "dequeue" | "leader")
}

/// When the harness paused, resumed or killed the program of each process.
pub(crate) struct ClientSignals(BTreeSet<(Option<i64>, u64)>);

impl ClientSignals {
    pub(crate) fn of(log: &NemesisLog) -> Self {
        let signals = log.marks.iter().filter(|mark| mark.f == "client");
        ClientSignals(signals.map(|mark| (mark.value["process"].as_int(), mark.time)).collect())
    }

    /// Returns whether the client got a signal between this invocation and `to`.
    pub(crate) fn hit(&self, call: &EventRef<'_>, to: u64) -> bool {
        let process = call.process.number().map(i64::from);
        self.0.range((process, call.time)..=(process, to)).next().is_some()
    }
}

/// Returns each invocation with its position and completion, except operations that say nothing about the servers.
pub(crate) fn completed(
    history: &History,
    measure: ProgressMeasure,
) -> impl Iterator<Item = (usize, EventRef<'_>, EventRef<'_>)> {
    let pairs = history.operations().filter_map(|it| Some((it.call, it.invocation, it.completion_event()?)));
    pairs.filter(move |(_, call, _)| match call.f.as_str() {
        "crash" => false,
        // The resource that a lock protects may be outside the system.
        "write" => measure != ProgressMeasure::Grants,
        _ => true,
    })
}

impl<'h> Answers<'h> {
    pub(crate) fn of(history: &'h History, log: &NemesisLog) -> Self {
        let rules = ProgressRules::of(history, log);
        let measure = rules.measure;
        let first_fault = log.attempts.first().map_or(u64::MAX, |attempt| attempt.time);
        let mut refusals = HashSet::new();
        let problems = problems(history, log, &rules, |end| {
            let words = error(end).replace(|c: char| c.is_ascii_digit(), "");
            refusals.contains(&words) || end.time < first_fault && refusals.insert(words)
        });
        let has_reads = measure == ProgressMeasure::Changes;
        let mut successes = Vec::new();
        if !problems.is_empty() {
            // A client that has lost its lock can release it without a server.
            let served =
                completed(history, measure).filter(|(_, call, end)| is_served(end) && *call.f != *"release");
            successes.extend(served.map(|(_, _, end)| {
                let is_write = !has_reads
                    || end.event_type == EventType::Ok
                        && rules.is_progress(end.f.as_str(), || end.value.to_value());
                Success { request: Request { f: end.f, node: end.node, is_write }, time: end.time }
            }));
            successes.sort_by_key(|success| success.time);
        }
        Answers { successes, problems, has_reads }
    }
}

/// An application refuses changes without any fault too, such as for insufficient funds. `is_refusal` says whether
/// the `fail` of a user's own change is such an answer.
pub(crate) fn problems<'h>(
    history: &'h History,
    log: &NemesisLog,
    rules: &ProgressRules,
    mut is_refusal: impl FnMut(&EventRef<'h>) -> bool,
) -> Vec<Problem<'h>> {
    let measure = rules.measure;
    let mut has_succeeded = HashSet::new();
    if rules.declared.custom {
        let successes = history.events().filter(|it| it.event_type == EventType::Ok);
        has_succeeded.extend(successes.map(|it| it.f.as_str()));
    }
    let final_reads =
        log.phases.iter().find(|it| it.name == phase::FINAL_READS).map_or(u64::MAX, |it| it.time);
    // The first operations include the start of a client program.
    let first_answer =
        history.events().find(|it| !it.process.is_nemesis() && is_served(it)).map_or(0, |it| it.time);
    let signals = ClientSignals::of(log);
    let (mut problems, mut conditional) = (Vec::new(), Vec::new());
    for (position, call, end) in completed(history, measure) {
        let (f, from, to) = (call.f.as_str(), call.time, end.time.max(call.time));
        let may_take_long = !(first_answer..final_reads).contains(&from) || may_wait(f);
        let is_served = is_served(&end);
        if is_served && (to - from < DELAYED || may_take_long) {
            continue;
        }
        // The server is not to blame if the client was starting, paused or killed.
        if is_client_down(&end) || signals.hit(&call, to) {
            continue;
        }
        let is_write = measure != ProgressMeasure::Changes || rules.is_attempt(f, || call.value.to_value());
        let request = Request { f: call.f, node: end.node, is_write };
        let problem = Problem { request, call: position, from, to, error: (!is_served).then(|| error(&end)) };
        if end.event_type == EventType::Fail
            && (matches!(f, "cas" | "renew" | "release")
                || has_succeeded.contains(f) && is_write && is_refusal(&end))
        {
            conditional.push(problem);
        } else {
            problems.push(problem);
        }
    }
    // Client programs report an unmet condition in their own words. Such a failure is a problem only if
    // the words are a server's, or if other operations failed with them too.
    let known: HashSet<&str> = problems.iter().filter_map(|problem| problem.error.as_deref()).collect();
    conditional
        .retain(|it| it.error.as_deref().is_none_or(|text| is_from_server(text) || known.contains(text)));
    problems.extend(conditional);
    problems.sort_by_key(Problem::middle);
    problems
}
