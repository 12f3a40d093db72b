//! Lists the servers that exited without a fault that explains it, each with the cause that its log gives.

use std::collections::BTreeSet;

use checkers::{CheckResult, History};
use nix::sys::signal::Signal;
use results::internal::{CrashCause, Failure, FailureKind, stable};
use results::nemesis::events::phase;
use results::nemesis::{Crash, NemesisLog};
use serde_json::{Value as Json, json};
use serving::internal::LogLine;

use super::ServerOutput;
use super::logs::{self, LogError};

/// A crash with all that is known about it.
struct Explained<'a> {
    crash: &'a Crash,
    cause: CrashCause,
    /// The last error that the server logged since its previous crash.
    logged: Option<LogError>,
}

/// Returns `unknown` if a server crashed unexpectedly. A crash violates no consistency guarantee, but
/// such a run is not `valid`. Crashes explained by an active fault, such as a full disk, are ignored.
pub(super) fn check(history: &History, log: &NemesisLog, output: &ServerOutput) -> Option<CheckResult> {
    let crashes: Vec<_> = log.crashes.iter().filter(|crash| crash.excuse.is_none()).collect();
    let first = crashes.first()?;
    let others = match crashes.len() {
        1 => String::new(),
        n => format!(", followed by {} more", n - 1),
    };
    let reason = match first.cause(history) {
        CrashCause::Mistake(mistake) => format!("{} {mistake}", first.node),
        _ => format!("the server on {} crashed unexpectedly ({}){others}", first.node, first.status),
    };
    let nodes: BTreeSet<&str> = crashes.iter().map(|crash| crash.node.as_str()).collect();
    let failures: Vec<Failure> =
        nodes.into_iter().flat_map(|node| of_node(history, log, node, output)).collect();
    let crashes: Vec<Json> = crashes
        .iter()
        .map(|crash| json!({"node": crash.node, "status": crash.status, "log_tail": crash.log_tail}))
        .collect();
    Some(Failure::attach(&failures, CheckResult::unknown("exit status", reason).with("crashes", crashes)))
}

/// Returns the fingerprints of the errors in a node's log that belong to its crashes.
pub(super) fn logged_causes(
    history: &History,
    log: &NemesisLog,
    node: &str,
    output: &ServerOutput,
) -> BTreeSet<String> {
    let mut causes = BTreeSet::new();
    for Explained { crash, cause, logged } in explain(history, log, node, output) {
        if was_stopped(&cause) {
            continue;
        }
        // An error from earlier in the log is only a guess at the cause, so it stays a failure of its own.
        if is_within_trace(&crash.log_tail)
            || !logs::find(crash.log_tail.as_bytes(), &output.rules).is_empty()
        {
            causes.extend(logged.map(|error| error.fingerprint));
        }
        // Several threads may panic when a fault allows the server to crash.
        let own_lines =
            if crash.excuse.is_some() { Some(&*crash.log_tail) } else { last_step(crash, &cause) };
        let errors = logs::find(own_lines.unwrap_or_default().as_bytes(), &output.rules);
        causes.extend(errors.into_iter().map(|error| error.fingerprint));
    }
    causes
}

/// Returns whether the server ended in order or by a signal from outside, which no error in its log has caused.
fn was_stopped(cause: &CrashCause) -> bool {
    let signals = [Signal::SIGKILL, Signal::SIGTERM, Signal::SIGINT];
    *cause == CrashCause::Exit { code: 0 }
        || signals.iter().any(|it| *cause == CrashCause::signal(it.as_str()))
}

/// Returns whether the end of a log lies within a stack trace, whose frames are indented.
fn is_within_trace(tail: &str) -> bool {
    let frames = tail.lines().filter(|line| line.starts_with([' ', '\t'])).count();
    4 * frames >= tail.lines().count()
}

/// Returns the lines of the log that state the reason of a simulated crash.
fn stated_reason<'a>(crash: &'a Crash, cause: &CrashCause) -> Option<&'a str> {
    let at = crash.log_tail.rfind(cause.reason()?.lines().next()?)?;
    Some(&crash.log_tail[crash.log_tail[..at].rfind('\n').map_or(0, |end| end + 1)..])
}

/// Returns all that a simulated server logged at the time of its crash.
fn last_step<'a>(crash: &'a Crash, cause: &CrashCause) -> Option<&'a str> {
    let time = LogLine::read(stated_reason(crash, cause)?)?.time;
    Some(&crash.log_tail[crash.log_tail.find(time)?..])
}

/// Returns all crashes of a node.
fn explain<'a>(
    history: &History,
    log: &'a NemesisLog,
    node: &str,
    output: &ServerOutput,
) -> Vec<Explained<'a>> {
    let mut all: Vec<Explained<'_>> = Vec::new();
    for crash in log.crashes.iter().filter(|crash| crash.node == node) {
        let cause = crash.cause(history);
        let tail =
            all.last().map_or(&*crash.log_tail, |before| added(&before.crash.log_tail, &crash.log_tail));
        let stated = stated_reason(crash, &cause);
        let tail = stated.unwrap_or(tail);
        let in_tail = logs::find(tail.as_bytes(), &output.rules).pop();
        // A very long stack trace pushes its message out of the tail.
        let is_cut = stated.is_none() && tail.len() == crash.log_tail.len();
        let in_log = || output.errors.get(node)?.last().filter(|_| is_cut).cloned();
        let logged = in_tail.or_else(in_log).or_else(|| logs::last_complaint(tail));
        all.push(Explained { crash, cause, logged });
    }
    all
}

/// Returns the lines of `tail` that follow those of an earlier tail of the same log.
fn added<'a>(earlier: &str, tail: &'a str) -> &'a str {
    let line_ends = tail.trim_end().rmatch_indices('\n').map(|(at, _)| at);
    let mut shared = line_ends.filter(|end| earlier.trim_end().ends_with(&tail[..*end]));
    shared.next().map_or(tail, |end| &tail[end + 1..])
}

/// Returns one failure for each cause.
fn of_node(history: &History, log: &NemesisLog, node: &str, output: &ServerOutput) -> Vec<Failure> {
    let mut crashes = explain(history, log, node, output);
    crashes.retain(|it| it.crash.excuse.is_none());
    let Some(last) = crashes.last() else { return Vec::new() };
    let start_of = |name: &str| log.phases.iter().find(|it| it.name == name).map(|it| it.time);
    // The run starts every server again when it heals the faults.
    let stays_down = crashes.len() > 1 && start_of(phase::HEAL).is_some_and(|heal| last.crash.time >= heal);
    let lasting = describe(FailureKind::NoRestart, last).fingerprint;

    let mut failures: Vec<Failure> = Vec::new();
    for crash in &crashes {
        let as_lasting = describe(FailureKind::NoRestart, crash);
        let kind = match start_of(phase::LOAD) {
            None => FailureKind::FailedStart,
            Some(_) if stays_down && as_lasting.fingerprint == lasting => FailureKind::NoRestart,
            Some(_) => FailureKind::ServerCrash,
        };
        let mut failure = describe(kind, crash);
        // Version 0.3 named a server that stayed down after its first crash.
        if stays_down && failures.is_empty() && failure.fingerprint != as_lasting.fingerprint {
            failure.aliases.push(as_lasting.fingerprint);
            failure.aliases.extend(as_lasting.aliases);
        }
        if failures.iter().all(|known| known.fingerprint != failure.fingerprint) {
            failures.push(failure);
        }
    }
    failures
}

fn describe(kind: FailureKind, explained: &Explained<'_>) -> Failure {
    let Crash { node, log_tail, time, .. } = explained.crash;
    let failure = match &explained.cause {
        CrashCause::Mistake(mistake) => {
            // Users' files have the fingerprints of version 0.3, which end before these characters.
            let what = mistake.what.split([':', ';', '(']).next().unwrap_or_default();
            let kind = if kind == FailureKind::NoRestart { FailureKind::ServerCrash } else { kind };
            Failure::new(kind, &stable(what.trim_end()), format!("the program on {node} {mistake}"))
        }
        _ => Failure { excerpt: log_tail.clone(), ..describe_exit(kind, explained) },
    };
    Failure { nodes: vec![node.clone()], time: Some(*time), ..failure }
}

fn describe_exit(kind: FailureKind, Explained { crash, cause, logged }: &Explained<'_>) -> Failure {
    let Crash { node, status, .. } = crash;
    // Only the status of a real crash names the process.
    let how = cause.reason().map_or_else(|| status.clone(), |_| cause.ending());
    let reason = cause.reason().unwrap_or_default();
    let detail = |cause: &str| match kind {
        _ if cause.is_empty() => how.clone(),
        FailureKind::ServerCrash => format!("{how}, {cause}"),
        _ => cause.to_owned(),
    };
    let what = match kind {
        FailureKind::FailedStart => "did not start",
        FailureKind::NoRestart => "cannot start again",
        _ => "crashed",
    };
    let sentence = format!("the server on {node} {what} ({status}).");
    let Some(logged) = logged else { return Failure::new(kind, &detail(&stable(reason)), sentence) };
    let sentence = format!("{sentence} Its log says: {}", logged.line);
    let mut failure = Failure::new(kind, &detail(&logged.fingerprint), sentence);
    failure.add_alias(kind.name(), &detail(&logged.alias));
    failure
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_crash_is_not_explained_by_the_lines_of_an_earlier_one() {
        assert_eq!(added("a\npanic: one\n", "a\npanic: one\nerror: two\n"), "error: two\n");
        assert_eq!(added("a\nb\npanic: one", "b\npanic: one\nc\npanic: one"), "c\npanic: one");
        assert_eq!(added("a\nb", "c\nd"), "c\nd");
    }
}
