//! A server's own supervisor, like a restart policy, excuses the exit of a child but not its cause.

use super::NAME;
use crate::judgement::exits::Exit;
use crate::judgement::failure::Failure;
use crate::judgement::kind::FailureKind;
use crate::judgement::rules::distinct_failures;
use crate::judgement::rules::restart_policy::is_orderly;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::server_reports::logs::LogError;
use crate::record::server_reports::{ServerReports, child_crashes};

pub(super) fn crashes(exits: &[Exit<'_>], log: &NemesisLog, reports: &ServerReports) -> Vec<Failure> {
    let mut failures = Vec::new();
    for (node, logged) in reports.logs.iter().filter(|_| log.start_of(phase::LOAD).is_some()) {
        // A log has no times, so a disk fault at any time may be the cause.
        if log.attempts.iter().any(|it| it.class == "disk" && it.nodes.contains(node)) {
            continue;
        }
        for error in &logged.errors {
            let signal = child_crashes::signal(&error.line);
            failures.extend(signal.map(|signal| failure(node, &format!("got SIG{signal}"), error)));
        }
        // Otherwise the report may be that of the server itself.
        if exits.iter().all(|exit| exit.crash.node != *node || is_orderly(&exit.cause)) {
            let of_error = |error: &LogError| failure(node, &format!("had {}", error.fingerprint), error);
            failures.extend(logged.fatal.iter().map(of_error));
        }
    }
    // A run is often passed on without its logs. An exit of a server has a time.
    let lacks_log =
        |it: &Failure| it.time.is_none() && it.nodes.iter().any(|node| !reports.logs.contains_key(node));
    let earlier = reports.earlier.0.iter().filter(|(name, _)| name == NAME);
    failures.extend(earlier.flat_map(|(_, result)| Failure::attached(result)).filter(lacks_log));
    distinct_failures(failures)
}

fn failure(node: &str, what: &str, error: &LogError) -> Failure {
    let sentence = format!("a child process of the server on {node} crashed. Its log says: {}", error.line);
    let failure = Failure::new(FailureKind::ServerCrash, &format!("a child process {what}"), sentence);
    Failure { nodes: vec![node.to_owned()], excerpt: error.excerpt.clone(), ..failure }
}
