//! Says where to look for the cause of a violation.

use std::path::Path;

use checkers::Evidence;
use checkers::internal::{AnomalyFacts, System};
use checkers::registry::anomaly_name;

use super::blame::{Threat, is_loss};
use super::deployment::Incident;
use super::faults::{Faults, injected};
use super::record::Record;
use super::{Explanation, Role};
use crate::account::log_step::LogStep;
use crate::judgement::headline::roles::{Roles, Shape};
use crate::judgement::outside_events::OutsideEvent;
use crate::judgement::rules::interference::evicts_locks;
use crate::record::evidence::{anomaly, quoted};
use crate::record::limits::{Limit, NEEDS_OPTIONAL_ROLE};
use crate::record::nemesis::{Attempt, Outcome};
use crate::record::server_events::Change;
use crate::text::words::{clean, distinct, list, moment, sentence};

/// Returns what to check, for the parts that the tested system has.
fn advice(
    record: &Record<'_>,
    evidence: &Evidence,
    shape: Shape<'_>,
    faults: &Faults<'_>,
    has_release: bool,
    interval: Option<(u64, u64)>,
) -> &'static str {
    let roles = &record.plan.roles;
    // Servers that the run has not started can restart unseen.
    let sees_restarts = record.is_run() && record.plan.endpoints.is_empty();
    let precedes_faults =
        sees_restarts && interval.is_some_and(|(_, to)| injected(record).all(|it| it.time > to));
    // A disk loses nothing while every server keeps running.
    let separates = |(fault, _): &(&Attempt, _)| Threat::of(fault) == Some(Threat::Separation);
    let only_separates = !faults.0.is_empty() && faults.0.iter().all(separates);
    let spares_disks = (only_separates || precedes_faults) && record.log.crashes.is_empty();
    // Maelstrom's protocol gives a program no disk.
    let uses_disk = !record.plan.diskless && !record.plan.is_maelstrom();
    let system = System {
        has_replicas: match roles.is_empty() {
            // One address can lead to several replicas.
            true => record.plan.nodes.len() != 1 || !record.plan.endpoints.is_empty(),
            false => roles.iter().any(|role| !role.is_own && role.nodes.len() > 1),
        },
        has_disk: uses_disk && !(spares_disks && is_loss(evidence)),
        has_leaders: record.log.leaders().iter().any(|sample| !sample.claims.is_empty()),
    };
    let has = |f: &str| quoted(evidence).iter().any(|it| it.f == f);
    let is_duplicate_id = has("generate") && anomaly_name(anomaly(evidence)) == "duplicated";
    let in_service =
        |name: &str| roles.iter().any(|role| role.is_own) && anomaly_name(anomaly(evidence)) == name;
    match (shape, AnomalyFacts::of(anomaly(evidence))) {
        _ if in_service("lost") => {
            "that each part removes or acknowledges work only after it has finished it"
        }
        _ if in_service("duplicated") && !is_duplicate_id => {
            "that work which is repeated after a crash or a retry has its effect only once"
        }
        (Shape::TwoHolders, _) if has_release || has("release") => {
            "that a release verifies the owner of the lock"
        }
        (Shape::NotInQueue(_), _) => {
            "that an element is stored safely before it is acknowledged, and kept until a consumer has finished it"
        }
        _ if is_duplicate_id && system.has_replicas => {
            "whether two nodes, or one node after a restart, can issue the same id"
        }
        _ if is_duplicate_id => "whether concurrent requests, or a restart, can lead to the same id",
        (_, Some(facts)) => facts.advice(system),
        _ if has("txn") => "that the transactions run at the isolation level that was tested",
        _ if system.has_replicas => {
            "which node answered each of these operations, and what it knew at that time"
        }
        _ => "what the server knew when it answered each of these operations",
    }
}

/// Returns what to check if the faults in the interval are all of a kind that has one usual bug.
fn advice_on_faults(record: &Record<'_>, evidence: &Evidence, (from, to): (u64, u64)) -> Option<String> {
    let faults: Vec<&Attempt> =
        Faults::around(record, from, to, to).0.into_iter().map(|(it, _)| it).collect();
    let changed = distinct(faults.iter().flat_map(|it| it.changed_options()));
    if !changed.is_empty() && faults.iter().all(|it| it.class == "rolling") {
        let change = clean(&list(&changed), 200);
        return Some(format!("that a server reads all its old data after the change to {change}"));
    }
    let breaks_connections = |it: &&Attempt| {
        it.class == "network"
            && it.kind.as_deref().is_some_and(|kind| model::names::CONNECTION_FAULTS.contains(&kind))
    };
    let is_doubled = matches!(anomaly_name(anomaly(evidence)), "above-upper-bound" | "duplicated");
    (is_doubled && !faults.is_empty() && faults.iter().all(breaks_connections))
        .then(|| "whether a client library sends a request again after its connection broke".to_owned())
}

/// Returns the nodes of a service whose logs may show the cause. Clients see only the role that serves them, so these
/// are the nodes that failed meanwhile, or else those that run the user's code.
fn suspects(record: &Record<'_>, from: u64, to: u64) -> Vec<String> {
    let overlaps = |it: &&Attempt| it.time <= to && it.heal.as_ref().is_none_or(|heal| heal.time >= from);
    let faults = record.log.attempts.iter().filter(|it| it.outcome == Outcome::Installed).filter(overlaps);
    let crashes = record.log.crashes.iter().filter(|crash| (from..=to).contains(&crash.time));
    let mut nodes = distinct(faults.flat_map(|it| it.nodes.clone()).chain(crashes.map(|it| it.node.clone())));
    nodes.retain(|node| record.plan.nodes.contains(node));
    if nodes.is_empty() {
        nodes.extend(record.plan.roles.iter().filter(|role| role.is_own).flat_map(|role| role.nodes.clone()));
    }
    nodes
}

/// Returns the running servers that had a drill or an event of their own in the interval. Clients that wait for one
/// server may be connected to any.
fn troubled(record: &Record<'_>, from: u64, to: u64) -> Vec<String> {
    if record.plan.endpoints.is_empty() {
        return Vec::new();
    }
    let mut events = OutsideEvent::all(record.history, record.log, &record.plan);
    events.retain(|it| it.overlaps(from, to) && !matches!(it.observed.change, Change::ChangedRole { .. }));
    let nodes = suspects(record, from, to).into_iter().chain(events.into_iter().map(|it| it.observed.node));
    distinct(nodes.map(|node| record.shown(&node)))
}

/// Returns the nodes that answer the clients, and the workers if the clients submit jobs.
fn callers(record: &Record<'_>) -> Vec<String> {
    let roles = &record.plan.roles;
    let workers = roles.iter().skip(1).filter(|role| role.is_own && record.plan.workload == "jobs");
    roles.first().into_iter().chain(workers).flat_map(|role| role.nodes.clone()).collect()
}

impl Explanation {
    /// Sets the next step for a violation, which the system caused within `interval`.
    pub(super) fn advise_on(
        &mut self,
        record: &Record<'_>,
        evidence: &Evidence,
        roles: Roles<'_>,
        faults: &Faults<'_>,
        interval: Option<(u64, u64)>,
    ) {
        // The only operation that an explanation adds to the evidence is a release by another client.
        let has_release =
            self.operations.iter().any(|it| quoted(evidence).iter().all(|own| own.call != it.call));
        if evicts_locks(record.log, &record.plan) && !Limit::is_anomaly(anomaly(evidence)) {
            self.notes.push(
                "This Redis is a cache, and evicted keys during the run. It evicts locks too.".to_owned(),
            );
            return self.advise("Keep the locks on a server with `maxmemory-policy noeviction`");
        }
        let on_faults = interval.and_then(|interval| advice_on_faults(record, evidence, interval));
        let incident = Incident::of(record, evidence, faults.first());
        self.notes.extend(incident.as_ref().and_then(Incident::settings));
        let on_cause = on_faults.or_else(|| incident?.advice());
        let on_anomaly = advice(record, evidence, roles.shape, faults, has_release, interval);
        let check = format!("check {}", on_cause.as_deref().unwrap_or(on_anomaly));
        let Some((from, to)) = interval.filter(|_| record.is_run()) else { return self.advise(&check) };
        let involved =
            self.operations.iter().rev().filter(|it| roles.contradicts.is_none() || it.role != Role::Context);
        let troubled =
            if Limit::is_anomaly(anomaly(evidence)) { troubled(record, from, to) } else { Vec::new() };
        let nodes = match record.plan.roles.is_empty() {
            true if !troubled.is_empty() => troubled,
            true => distinct(involved.filter_map(|it| it.node.clone())),
            // The fault is on the optional role, but the mistake is in the code that calls it.
            false if anomaly(evidence) == NEEDS_OPTIONAL_ROLE => callers(record),
            false => suspects(record, from, to),
        };
        let part = match to.saturating_sub(from) {
            0..100_000_000 => format!(" around {}", record.in_logs(to)),
            _ => format!(" from {} to {}", record.in_logs(from), record.in_logs(to)),
        };
        self.advise_reading(LogStep { nodes, part, then: Some(check) });
    }

    pub(super) fn advise(&mut self, step: &str) {
        self.next_step = Some(sentence(step));
        self.log_step = None;
    }

    pub(super) fn advise_reading(&mut self, step: LogStep) {
        self.next_step = Some(step.text());
        self.log_step = Some(step);
    }

    pub(super) fn reading(mut self, step: LogStep) -> Self {
        self.advise_reading(step);
        self
    }

    /// Points to the message diagram instead of the logs.
    pub(crate) fn prefer_diagram(&mut self) {
        if let Some(then) = self.log_step.as_ref().and_then(|step| step.then.as_ref()) {
            self.advise(&format!("Follow the cause in the report's message diagram, and {then}"));
        }
    }

    /// Leaves out the logs if they are empty in the run directory `dir`.
    pub(crate) fn avoid_empty_logs(&mut self, dir: &Path) {
        let Some(step) = self.log_step.take_if(|step| step.has_empty_logs(dir)) else { return };
        let around = self.time.map(|time| format!(" around {}", moment(time))).unwrap_or_default();
        let silent = format!(
            "The server logged nothing. Look at the faults and the errors{around}, and turn on its logging"
        );
        self.advise(&step.then.unwrap_or(silent));
    }
}
