//! An exit without an excuse is a failure. It violates no consistency guarantee, but the run is not `valid`.

mod children;

use std::collections::BTreeSet;

use checkers::CheckResult;
use serde_json::{Value as Json, json};

use super::recovery;
use super::restart_policy::is_orderly;
use crate::judgement::exits::Exit;
use crate::judgement::failure::Failure;
use crate::judgement::kind::FailureKind;
use crate::judgement::observation::ExcuseRule;
use crate::record::crash_cause::CrashCause;
use crate::record::nemesis::events::phase;
use crate::record::nemesis::{Crash, NemesisLog};
use crate::record::server_reports::logs::{self, LogError};
use crate::record::server_reports::simulated_line::SimulatedLine;
use crate::record::server_reports::{ServerReports, child_crashes};
use crate::text::shorten;
use crate::text::stable::stable;

pub(crate) const NAME: &str = "servers";
/// So much of the last words of a process identifies them among the errors of its log.
const MESSAGE_START: usize = 60;
const MAX_MESSAGE_CHARS: usize = 400;

/// An exit with the error that its log gives as the cause.
struct Explained<'a> {
    exit: &'a Exit<'a>,
    logged: Option<LogError>,
}

/// Returns `unknown` if an exit has no excuse.
pub(crate) fn check(exits: &[Exit<'_>], log: &NemesisLog, reports: &ServerReports) -> Option<CheckResult> {
    let crashes: Vec<&Exit<'_>> = exits.iter().filter(|exit| exit.excuse.is_none()).collect();
    let of_children = children::crashes(exits, log, reports);
    let Some(first) = crashes.first() else {
        let reason = of_children.first()?.sentence.clone();
        return Some(Failure::attach(&of_children, CheckResult::unknown("exit status", reason)));
    };
    let others = match crashes.len() {
        1 => String::new(),
        n => format!(", followed by {} more", n - 1),
    };
    let Crash { node, status, .. } = first.crash;
    let reason = match &first.cause {
        CrashCause::Mistake(mistake) => format!("{node} {mistake}"),
        _ => format!("{} crashed unexpectedly ({status}){others}", first.crash.who()),
    };
    let nodes: BTreeSet<&str> = crashes.iter().map(|exit| exit.crash.node.as_str()).collect();
    let failures: Vec<Failure> =
        nodes.into_iter().flat_map(|node| of_node(&crashes, log, node, reports)).chain(of_children).collect();
    let details = |exit: &&Exit<'_>| {
        let Crash { node, status, log_tail, .. } = exit.crash;
        json!({"node": node, "status": status, "log_tail": log_tail})
    };
    let crashes: Vec<Json> = crashes.iter().map(details).collect();
    Some(Failure::attach(&failures, CheckResult::unknown("exit status", reason).with("crashes", crashes)))
}

/// Returns the fingerprints of the errors in a node's log that belong to its exits.
pub(super) fn logged_causes(exits: &[Exit<'_>], node: &str, reports: &ServerReports) -> BTreeSet<String> {
    let errors = reports.logs.get(node).into_iter().flat_map(|log| &log.errors);
    let of_children = errors.filter(|error| child_crashes::signal(&error.line).is_some());
    let mut causes = BTreeSet::from_iter(of_children.map(|error| error.fingerprint.clone()));
    for exit in exits.iter().filter(|exit| exit.crash.node == node && !is_orderly(&exit.cause)) {
        let Exit { crash, cause, .. } = exit;
        let is_by_fault = exit.excuse.as_ref().is_some_and(|excuse| excuse.rule == ExcuseRule::Fault);
        if exit.is_restarted && !is_by_fault {
            // The server goes on, so `--fail-on-log-errors` must see a fatal error like one that it survives.
            let is_wanted = reports.rules.fail && exit.excuse.is_none();
            causes.extend(fatal_error(exit, reports).filter(|_| !is_wanted).map(|error| error.fingerprint));
            continue;
        }
        // An error from earlier in the log is only a guess at the cause, so it stays a failure of its own.
        if is_within_trace(&crash.log_tail)
            || !logs::find(crash.log_tail.as_bytes(), &reports.rules).is_empty()
        {
            causes.extend(likely_error(exit, reports).map(|error| error.fingerprint));
        }
        // Several threads may panic when a fault allows the server to crash.
        let own_lines = if is_by_fault { Some(&*crash.log_tail) } else { last_step(crash, cause) };
        let errors = logs::find(own_lines.unwrap_or_default().as_bytes(), &reports.rules);
        causes.extend(errors.into_iter().map(|error| error.fingerprint));
    }
    causes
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
    let time = SimulatedLine::read(stated_reason(crash, cause)?)?.time;
    Some(&crash.log_tail[crash.log_tail.find(time)?..])
}

/// Returns the last error that the server logged since its previous exit.
fn likely_error(exit: &Exit<'_>, reports: &ServerReports) -> Option<LogError> {
    let stated = stated_reason(exit.crash, &exit.cause);
    let tail = stated.unwrap_or(exit.new_lines);
    let in_tail = logs::find(tail.as_bytes(), &reports.rules).pop();
    // A very long stack trace pushes its message out of the tail.
    let is_cut = stated.is_none() && tail.len() == exit.crash.log_tail.len();
    let in_log = || reports.logs.get(&exit.crash.node)?.errors.last().filter(|_| is_cut).cloned();
    in_tail.or_else(in_log).or_else(|| logs::last_complaint(tail))
}

/// Returns the last words of a process as an error of its log, whose fingerprint also has their place in the source.
fn fatal_error(exit: &Exit<'_>, reports: &ServerReports) -> Option<LogError> {
    let words = exit.last_words.as_ref()?;
    let Some(message) = words.whole_message() else {
        // The end of the run may have cut off the last report, so the most frequent one is a better guess.
        let errors = reports.logs.get(&exit.crash.node)?.errors.iter().rev();
        return errors.filter(|it| words.may_begin_with(&it.line)).max_by_key(|it| it.count).cloned();
    };
    let message = logs::without_recovery(message);
    let start: String = message.chars().take(MESSAGE_START).collect();
    let errors = logs::find(exit.new_lines.as_bytes(), &reports.rules);
    let same = errors.into_iter().rfind(|error| error.line.contains(&start));
    Some(same.unwrap_or_else(|| LogError::of_line(&shorten(message, MAX_MESSAGE_CHARS))))
}

/// Returns one failure for each cause.
fn of_node(exits: &[&Exit<'_>], log: &NemesisLog, node: &str, reports: &ServerReports) -> Vec<Failure> {
    let explain = |exit| {
        let fatal =
            Some(exit).filter(|it: &&Exit<'_>| it.is_restarted).and_then(|it| fatal_error(it, reports));
        Explained { exit, logged: fatal.or_else(|| likely_error(exit, reports)) }
    };
    let crashes: Vec<Explained<'_>> =
        exits.iter().copied().filter(|exit| exit.crash.node == node).map(explain).collect();
    let Some(last) = crashes.last() else { return Vec::new() };
    // The run starts every server again when it heals the faults. A restart policy also does so later.
    let is_after_healing = log.start_of(phase::HEAL).is_some_and(|heal| last.exit.crash.time >= heal);
    let came_back = last.exit.is_restarted && recovery::recorded(log).recovered != Some(false);
    let stays_down = crashes.len() > 1 && !last.exit.crash.is_of_client() && is_after_healing && !came_back;
    let lasting = describe(FailureKind::NoRestart, last).fingerprint;

    let mut failures: Vec<Failure> = Vec::new();
    for crash in &crashes {
        let as_lasting = describe(FailureKind::NoRestart, crash);
        let kind = match log.start_of(phase::LOAD) {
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
    let Crash { node, log_tail, time, .. } = explained.exit.crash;
    let failure = match &explained.exit.cause {
        CrashCause::Mistake(mistake) => {
            // Users' files have the fingerprints of version 0.3, which end before these characters.
            let what = mistake.what.split([':', ';', '(']).next().unwrap_or_default();
            let kind = if kind == FailureKind::NoRestart { FailureKind::ServerCrash } else { kind };
            Failure::new(kind, &stable(what.trim_end()), format!("the program on {node} {mistake}"))
        }
        _ => Failure { excerpt: log_tail.clone(), ..describe_exit(kind, explained) },
    };
    let nodes = if explained.exit.crash.is_of_client() { Vec::new() } else { vec![node.clone()] };
    Failure { nodes, time: Some(*time), ..failure }
}

fn describe_exit(kind: FailureKind, Explained { exit, logged }: &Explained<'_>) -> Failure {
    let Exit { crash, cause, .. } = exit;
    let Crash { status, .. } = crash;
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
    let sentence = format!("{} {what} ({status}).", crash.who());
    let Some(logged) = logged else { return Failure::new(kind, &detail(&stable(reason)), sentence) };
    let sentence = format!("{sentence} Its log says: {}", logged.line);
    let mut failure = Failure::new(kind, &detail(&logged.fingerprint), sentence);
    failure.add_alias(kind.name(), &detail(&logged.alias));
    // A panic that the server survived is the same defect once it is fatal and the policy hides that.
    if exit.is_restarted {
        failure.add_alias(FailureKind::LogError.name(), &logged.fingerprint);
        failure.add_alias(FailureKind::LogError.name(), &logged.alias);
    }
    failure
}
