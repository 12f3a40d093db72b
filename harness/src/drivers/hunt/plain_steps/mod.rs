//! The commands of Docker or kubectl that cause the fault of a finding, between a write and a read.
//!
//! They never name the user's own containers. With Compose, they start a second instance of the project. With
//! Kubernetes, they need a namespace that the reader names.

mod access;
mod place;

use std::path::Path;

use results::internal::{CaughtCall, Container, escaped, fenced};
use results::nemesis::{Attempt, NemesisLog, Outcome};
use results::text::visible_lines;

use super::Hunter;
use crate::drivers::failure_search::shrink::case::CaseRun;
use access::Access;
use place::Place;

/// The anomalies that a write before the fault and a read after it can show.
const MISSED_WRITES: [&str; 5] = ["lost", "lost-write", "stale-read", "stale", "non-monotonic-read"];
/// The time for replicas to connect, and later to agree. Sentinels look for changes every 10 s.
const SETTLING_SECONDS: u64 = 20;
const MAX_FAULT_SECONDS: u64 = 600;
/// Nothing says when a container that has no health check is ready.
const RETRY: &str =
    r#"retry() { for try in $(seq 90); do "$@" 2>/dev/null && return; sleep 1; done; "$@"; }"#;

/// A fault that plain commands can cause.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PlainFault {
    Kill,
    Crash,
    Terminate,
    Pause,
    Replace,
    Isolate,
}

impl PlainFault {
    fn of(attempt: &Attempt, nodes: usize) -> Option<Self> {
        let cuts_off_all = |node: &String| {
            let refused = attempt.value["grudge"][node.as_str()].as_list();
            refused.is_some_and(|others| others.len() + 1 >= nodes)
        };
        Some(match (attempt.class.as_str(), attempt.nodes.as_slice()) {
            (_, []) => return None,
            // No plain command stops a caller at one call. A callee usually loses its data at any moment.
            (_, nodes) if CaughtCall::of(attempt).is_some_and(|call| !nodes.contains(&call.callee)) => {
                return None;
            }
            ("kill", _) => PlainFault::Kill,
            ("crash", _) => PlainFault::Crash,
            ("terminate", _) => PlainFault::Terminate,
            ("pause", _) => PlainFault::Pause,
            ("replace", _) => PlainFault::Replace,
            ("partition", [node]) if cuts_off_all(node) => PlainFault::Isolate,
            _ => return None,
        })
    }
}

/// Returns the text of the section, and writes the file that it needs into `folder`.
pub(super) fn write(
    hunter: &Hunter<'_>,
    case_run: &CaseRun,
    log: &NemesisLog,
    folder: &Path,
) -> std::io::Result<Option<String>> {
    // An earlier version of the case may have had steps.
    let _ = std::fs::remove_file(folder.join(place::OVERRIDE_FILE));
    let Some(deployment) = results::internal::deployment_of(log) else { return Ok(None) };
    let explanation = &case_run.account.explanation;
    let mut related = explanation
        .faults
        .iter()
        .filter_map(|fault| log.attempts.iter().find(|it| it.position == fault.position));
    let Some(attempt) = related.find(|it| it.outcome == Outcome::Installed) else { return Ok(None) };
    let Some(fault) = PlainFault::of(attempt, deployment.containers.len()) else { return Ok(None) };
    let hit = Vec::from_iter(nodes_at_start(attempt, log).filter_map(|node| deployment.container(node)));
    let place = match Place::of(hunter, &deployment, &hit) {
        Ok(place) => place,
        Err(reason) => {
            return Ok(Some(escaped(&format!(
                "There are no steps with Docker alone that surely leave your own instance untouched, because {reason}."
            ))));
        }
    };
    let seconds = attempt
        .heal
        .as_ref()
        .map_or(0, |heal| heal.time.saturating_sub(attempt.time))
        .div_ceil(1_000_000_000);
    let Some([inject, heal]) = place.fault(fault, &hit) else { return Ok(None) };
    let misses_write = explanation.anomaly.as_deref().is_some_and(|name| MISSED_WRITES.contains(&name));
    let access = misses_write.then(|| Access::of(hunter, &place, &deployment, &hit, fault, log)).flatten();
    let is_replicated = hit.iter().any(|container| deployment.has_peer_of(container));
    let script =
        Script { place: &place, access: access.as_ref(), fault, inject, heal, seconds, is_replicated };
    let mut closing = match &access {
        Some(access) => format!(
            "{} A loss that needs a write just before the fault, or a second fault, may take several attempts.",
            access.reading
        ),
        None => "Run the commands one by one, and send your own requests before and after the fault, such as from \
                 inside a container.".to_owned(),
    };
    if fault == PlainFault::Isolate {
        closing.push_str(" Unlike in the run, the disconnected container also loses its name in DNS.");
    }
    place.write_files(folder)?;
    let block = fenced("sh", &visible_lines(&script.lines().join("\n")));
    Ok(Some(format!("{}\n\n{block}\n{closing}", place.opening())))
}

/// Returns the nodes of a fault as they are in a new instance, where no failover has happened yet.
fn nodes_at_start<'a>(attempt: &'a Attempt, log: &'a NemesisLog) -> impl Iterator<Item = &'a str> {
    let then = log.primaries.iter().rfind(|sample| sample.time <= attempt.time);
    let was_primary =
        move |node: &str| then.is_some_and(|sample| sample.claims.iter().any(|(it, _)| it == node));
    let first = first_primary(log).filter(|_| attempt.nodes.len() == 1);
    attempt.nodes.iter().map(move |node| first.filter(|_| was_primary(node)).unwrap_or(node))
}

/// Returns the node that was the only primary before the faults.
fn first_primary(log: &NemesisLog) -> Option<&str> {
    match log.primaries.iter().find(|sample| !sample.claims.is_empty())?.claims.as_slice() {
        [(node, _)] => Some(node),
        _ => None,
    }
}

fn has_client(container: &Container) -> bool {
    container.server.as_ref().is_some_and(|server| !server.client.is_empty())
}

struct Script<'a> {
    place: &'a Place,
    access: Option<&'a Access>,
    fault: PlainFault,
    inject: Vec<String>,
    heal: Vec<String>,
    /// How long the fault lasted in the run.
    seconds: u64,
    is_replicated: bool,
}

impl Script<'_> {
    fn lines(self) -> Vec<String> {
        let Script { place, access, fault, inject, heal, seconds, is_replicated } = self;
        let settle = is_replicated.then(|| format!("sleep {SETTLING_SECONDS}"));
        let mut lines = place.definitions();
        lines.extend(access.iter().flat_map(|access| [access.definition.clone(), RETRY.to_owned()]));
        lines.push(String::new());
        lines.extend(place.start());
        lines.extend(access.and_then(|access| access.await_server.clone()));
        lines.extend(settle.clone());
        let write_and_read =
            access.into_iter().flat_map(|access| [access.write.clone(), access.read.clone()]);
        // A partition loses what the node acknowledges while it is cut off.
        if fault == PlainFault::Isolate {
            lines.extend(inject.into_iter().chain(write_and_read));
        } else {
            lines.extend(write_and_read.chain(inject));
        }
        let wait = match fault {
            PlainFault::Crash | PlainFault::Replace => None,
            // The others need time to notice, and only then can they go on without it.
            PlainFault::Isolate | PlainFault::Pause if is_replicated => Some(seconds + SETTLING_SECONDS),
            _ => Some(seconds),
        };
        lines.extend(wait.map(|seconds| format!("sleep {}", seconds.clamp(1, MAX_FAULT_SECONDS))));
        lines.extend(heal);
        lines.extend(settle);
        lines.extend(access.and_then(|access| access.await_server.clone()));
        lines.extend(access.map(|access| access.read.clone()));
        lines.extend(place.end());
        lines
    }
}
