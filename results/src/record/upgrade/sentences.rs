//! Reads facts from the sentences of versions 0.1 to 0.3, which stored only those.
//!
//! The phrases here are part of that format, and must not follow changes to the product's wording.

use checkers::stats::Stats;

use crate::record::early_end::EarlyEnd;
use crate::record::start_failure::NotStarted;

/// Extracts the cause of a harness failure from the `reason` of version 0.1, which did not always store
/// it separately.
pub(crate) fn harness_failure(reason: &str) -> &str {
    let reason = reason.rsplit_once(" The harness failed later: ").map_or(reason, |(_, cause)| cause);
    let reason = reason.trim_start_matches("The harness failed: ");
    reason.split_once(" Up to there a checker found a violation: ").map_or(reason, |(cause, _)| cause)
}

pub(crate) fn early_end(cause: &str) -> EarlyEnd {
    match in_deployment(cause) {
        Some(failure) => EarlyEnd::NotStarted(failure),
        None if cause.starts_with("the generator program") => EarlyEnd::GeneratorProgram,
        None if cause.starts_with("the workload ended early") => EarlyEnd::Workload,
        None if cause.starts_with("in seed ") || cause.starts_with("the program ") => {
            EarlyEnd::SimulatedProgram
        }
        None => EarlyEnd::Harness,
    }
}

pub(crate) fn in_deployment(cause: &str) -> Option<NotStarted> {
    let (_, error) = cause.strip_prefix("deploying ")?.split_once(" failed: ")?;
    if error.starts_with("the servers did not ") || error.starts_with("the cluster ") {
        return Some(NotStarted::Cluster { reason: error.to_owned() });
    }
    not_started(error)
}

/// Reads the error of one attempt to start a server.
pub(crate) fn not_started(error: &str) -> Option<NotStarted> {
    let (node, error) = error.strip_prefix("node ")?.split_once(": ")?;
    let node = node.to_owned();
    if error.starts_with("cannot start `") && !error.contains("` with a clock fault") {
        return Some(NotStarted::Program { node, reason: error.to_owned() });
    }
    let (what, log) = error.strip_prefix("the server ")?.split_once("; the end of its log ")?;
    let (address, what) = match what.strip_prefix("at ").and_then(|rest| rest.split_once(' ')) {
        Some((address, what)) => (Some(address.to_owned()), what),
        None => (None, what),
    };
    let log_tail = log.split_once('\n').map_or("", |(_, tail)| tail).to_owned();
    Some(NotStarted::Server { node, address, reason: what.to_owned(), log_tail })
}

/// Parts of the errors that these versions took for contention.
const CONTENTION: [&str; 11] = [
    "insufficient funds",
    "expected value",
    "different value",
    "different version",
    "conflict",
    "concurrent",
    "deadlock",
    "could not serialize",
    "the lock was lost",
    "newer fencing token",
    "no client is the leader",
];

pub(crate) fn is_contention(error: &str) -> bool {
    error.starts_with("held") || CONTENTION.iter().any(|part| error.contains(part))
}

/// Counts the operations other than `acquire` that failed by contention.
pub(crate) fn conflicts(operations: &Stats) -> usize {
    let groups = operations.errors.iter().filter(|it| it.f != "acquire" && is_contention(&it.error));
    groups.map(|group| group.count).fold(0, usize::saturating_add)
}

/// Returns whether the request never left a client program.
pub(crate) fn is_of_client(error: &str) -> bool {
    ["the client is still starting", "a fault killed the client program"].contains(&error)
}

/// Takes the reason of the result `run`.
pub(crate) fn ended_at_proof(reason: &str) -> bool {
    reason.starts_with("the run ended when ")
}

/// Returns the most frequent error of the clients, if the `reason` of a run has it.
pub(crate) fn main_error(reason: &str) -> Option<&str> {
    reason.split_once("Operations failed with: ").map(|(_, error)| error.strip_suffix('.').unwrap_or(error))
}

/// Takes the reason of a checker.
pub(crate) fn ran_out_of_time(reason: &str) -> bool {
    reason.contains("the check reached its time limit")
}

/// Version 0.2 recorded only a text, which ends with "had taken as SUBJECT KEY".
pub(crate) fn subject_in_old_text(text: &str) -> Option<&str> {
    let (_, fact) = text.strip_prefix("the servers broke an invariant")?.split_once(" had taken as ")?;
    Some(fact.rsplit_once(' ').map_or(fact, |(subject, _)| subject))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::crash_cause::CrashCause;
    use crate::record::start_failure::StartFailure;

    #[test]
    fn blames_the_system_only_for_its_own_failures() {
        for (error, reason) in [
            (
                "node n2: the server at ::1 exited while starting (exit code 1); the end of its log /a:\nb\n\nc",
                "A server did not start. The server on n2 (::1) exited while starting (exit code 1). Its log \
                 ends with \"b | c\".",
            ),
            (
                "node n1: the server did not answer within 2 s (refused); the end of its log /a:.",
                "A server did not start. The server on n1 did not answer within 2 s (refused). Its log is empty.",
            ),
            (
                "node n1: cannot start `db`: denied",
                "A server did not start. Node n1 cannot start `db`: denied.",
            ),
            ("the cluster had no primary", "The cluster did not become ready. The cluster had no primary."),
            ("node n1: cannot start `db` with a clock fault: denied", ""),
            ("node n1: the agent is gone", ""),
        ] {
            let cause = format!("deploying db failed: {error}");
            assert_eq!(
                in_deployment(&cause).map(|it| StartFailure::describing(&it).reason()).unwrap_or_default(),
                reason
            );
            for stored in [reason, &format!("The harness failed: {cause}")] {
                assert_eq!(StartFailure::is_reason(stored), !reason.is_empty(), "{stored}");
            }
            for end in 0..cause.len() {
                in_deployment(&cause[..end]);
            }
        }
    }

    #[test]
    fn the_cause_of_an_old_status_displays_as_that_status() {
        for status in [
            "exit code 1",
            "killed by SIGSEGV",
            "exit code 101, panicked: a, b",
            "exit code 74, storage failure: cannot write",
            "protocol error: it wrote a line that is not JSON (at 1): `{; `; use a library",
        ] {
            let (process, cause) = CrashCause::of_old_status(status);
            assert_eq!((process, cause.to_string().as_str()), (None, status));
        }
        let of_agent = CrashCause::of_old_status("process `agent`: exit code 2");
        assert_eq!(of_agent, (Some("agent".to_owned()), CrashCause::Exit { code: 2 }));
    }
}
