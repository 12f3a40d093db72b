//! Finds the faults on optional roles during which the service stopped, although nothing else explains that.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::requests::{Kind, Request, success_times};
use super::stalls::Stalls;
use super::{Judged, Run, SECOND};
use crate::judgement::observation::ExcuseRule;
use crate::judgement::outside_events::OutsideEvent;
use crate::record::fault_classes::Effect;
use crate::record::limits::{Limit, role_list};
use crate::record::measurements::LimitStatus;
use crate::record::nemesis::events::{FaultEvent, FromValue, phase};
use crate::record::nemesis::{Attempt, Outcome};
use crate::record::stored_plan::StoredRole;
use crate::text::words::{counted, duration, moment};

const MIN_FAILURES: usize = 2;
/// A service may need this long to notice that a role is gone, such as to open a circuit breaker.
const GRACE: u64 = SECOND;
/// A system has recovered from another fault once it has served for this long after the healing.
const STEADY: u64 = SECOND;
/// Failures that began this long before a fault are not due to it.
const UNRELATED: u64 = SECOND / 2;

/// A fault that affects only optional roles.
struct Absence<'a> {
    attempt: &'a Attempt,
    /// From when it was certainly in force, until its healing began.
    span: Range<u64>,
}

/// The time until a healing in which one kind of request failed.
struct Stop {
    kind: Kind,
    from: u64,
    to: u64,
    calls: Vec<usize>,
    /// Whether it is long enough without the stalls of the harness.
    is_proven: bool,
}

/// The requests of one kind, and what else disturbed them.
struct Service<'a> {
    kind: Kind,
    requests: Vec<&'a Request<'a>>,
    successes: Vec<u64>,
    /// The other faults and the exits, each until the service had recovered from it.
    disturbances: Vec<Range<u64>>,
}

pub(super) fn judge(run: &Run<'_>, names: &[String]) -> Vec<Judged> {
    let optional = Vec::from_iter(run.plan.roles.iter().filter(|role| names.contains(&role.name)));
    let (absences, others) = sort_faults(run, &optional);
    let services = Kind::ALL.map(|kind| Service::of(run, kind, &others));
    let stops = absences.iter().flat_map(|absence| {
        services.iter().filter_map(|service| service.stop(run, absence, &absences)).collect::<Vec<_>>()
    });
    if let Some(stop) = stops.max_by_key(|stop| (stop.is_proven, stop.to - stop.from)) {
        return vec![describe(run, &stop, &optional, &absences)];
    }
    let is_tested = |name: &String| {
        let Some(role) = optional.iter().find(|role| role.name == *name) else { return false };
        let mut removals = absences.iter().filter(|absence| removes(run, absence.attempt, role));
        removals.any(|absence| {
            let answers = Vec::from_iter(services.iter().filter_map(|it| it.has_served_in(&absence.span)));
            !answers.is_empty() && !answers.contains(&false)
        })
    };
    let (tested, untested): (Vec<String>, Vec<String>) = names.iter().cloned().partition(is_tested);
    let mut all = Vec::new();
    if !tested.is_empty() {
        let text = format!("served without {}", role_list(&tested));
        all.push(Judged::new(Limit::ServesWithout { roles: tested }, LimitStatus::Kept, text));
    }
    if let Some(first) = untested.first() {
        let roles = role_list(&untested);
        let warning = format!(
            "no fault tested whether the service works without {roles}; run with `--faults kill@{first}.all` alone"
        );
        let limit = Limit::ServesWithout { roles: untested };
        let judged = Judged::new(limit, LimitStatus::Untested, format!("not tested without {roles}"));
        all.push(judged.saying(warning, Vec::new()));
    }
    all
}

fn describe(run: &Run<'_>, stop: &Stop, optional: &[&StoredRole], absences: &[Absence<'_>]) -> Judged {
    // If several were away, the history does not say which one the service needs.
    let active = absences.iter().filter(|it| it.span.start < stop.to && stop.from < it.span.end);
    let is_hit = |role: &&&StoredRole| active.clone().any(|absence| touches(run, absence.attempt, role));
    let roles = Vec::from_iter(optional.iter().filter(is_hit).map(|role| role.name.clone()));
    let names = role_list(&roles);
    let length = duration(stop.to - stop.from);
    let sentence = format!(
        "the service must work without {names}, but no {} succeeded from {} until that fault was healed: {} failed \
         over {length}",
        stop.kind.noun(),
        moment(stop.from),
        counted(stop.calls.len() as u64, "request"),
    );
    let status = if stop.is_proven { LimitStatus::Broken } else { LimitStatus::Stalled };
    let ends = stop.calls.first().into_iter().chain(stop.calls.last()).copied().collect();
    let judged =
        Judged::new(Limit::ServesWithout { roles }, status, format!("down for {length} without {names}"));
    judged.over(stop.from, stop.to).saying(sentence, ends)
}

/// Returns the faults on optional roles, and the times of all other faults and exits.
fn sort_faults<'a>(run: &Run<'a>, optional: &[&StoredRole]) -> (Vec<Absence<'a>>, Vec<Range<u64>>) {
    let load_end = run.log.start_of(phase::HEAL).unwrap_or(u64::MAX);
    let last_event = run.history.events().next_back().map_or(0, |event| event.time);
    let (mut absences, mut others) = (Vec::new(), Vec::new());
    for attempt in &run.log.attempts {
        let heal = attempt.heal.as_ref();
        if !affects_only(run, attempt, optional) {
            let end = match heal.filter(|heal| heal.healed) {
                Some(heal) => heal.time,
                None if attempt.outcome == Outcome::Skipped => attempt.time,
                None => u64::MAX,
            };
            others.push(attempt.time..end);
        } else if attempt.outcome == Outcome::Installed {
            let event = heal.and_then(|heal| run.history.get(heal.position));
            let began = event.and_then(|event| FaultEvent::read(&event.value.to_value()).began);
            let end = began.or(heal.map(|heal| heal.time)).unwrap_or(last_event).min(load_end);
            let start = attempt.in_force_from(run.history);
            absences.push(Absence { attempt, span: start..end.max(start) });
        }
    }
    for exit in run.exits {
        // A part that exits because it lacks an optional role has broken the promise.
        let is_consequence = exit.excuse.as_ref().is_some_and(|it| it.rule == ExcuseRule::LostDependency);
        if !is_consequence && !optional.iter().any(|role| role.nodes.contains(&exit.crash.node)) {
            others.push(exit.crash.time..exit.crash.time);
        }
    }
    for event in OutsideEvent::all(run.history, run.log, run.plan) {
        if !optional.iter().any(|role| role.nodes.contains(&event.observed.node)) {
            others.push(event.observed.after..event.to.unwrap_or(u64::MAX));
        }
    }
    (absences, others)
}

/// Returns the ends of each link that a partition has cut at some time.
fn cut_links(run: &Run<'_>, attempt: &Attempt) -> BTreeSet<[String; 2]> {
    let mut links = BTreeSet::new();
    for shape in run.log.in_shapes(attempt) {
        for (receiver, senders) in BTreeMap::<String, Vec<String>>::read(&shape.value["grudge"]) {
            links.extend(senders.into_iter().map(|sender| [sender, receiver.clone()]));
        }
    }
    links
}

fn affects_only(run: &Run<'_>, attempt: &Attempt, roles: &[&StoredRole]) -> bool {
    let is_optional =
        |name: &str| roles.iter().any(|it| it.name == name || it.nodes.iter().any(|n| n == name));
    let links = cut_links(run, attempt);
    if !links.is_empty() {
        return links.iter().all(|ends| ends.iter().any(|end| is_optional(end)));
    }
    match attempt.place().and_then(|place| place.split_once('+')) {
        Some((one, other)) => is_optional(one) || is_optional(other),
        None => !attempt.nodes.is_empty() && attempt.nodes.iter().all(|node| is_optional(node)),
    }
}

fn touches(run: &Run<'_>, attempt: &Attempt, role: &StoredRole) -> bool {
    let links = cut_links(run, attempt);
    let is_named = attempt.place().is_some_and(|place| place.split('+').any(|name| name == role.name));
    is_named || links.iter().flatten().chain(&attempt.nodes).any(|node| role.nodes.contains(node))
}

/// Returns whether the fault takes every node of the role from the clients' side of the service.
fn removes(run: &Run<'_>, attempt: &Attempt, role: &StoredRole) -> bool {
    let users = run.plan.roles.iter().enumerate().filter(|(index, other)| *index == 0 || other.is_own);
    let users =
        Vec::from_iter(users.flat_map(|(_, other)| &other.nodes).filter(|it| !role.nodes.contains(it)));
    let links = cut_links(run, attempt);
    role.nodes.iter().all(|node| {
        let is_down = Effect::of(&attempt.class) != Effect::Other && attempt.nodes.contains(node);
        is_down || links.iter().any(|ends| ends.contains(node) && ends.iter().any(|end| users.contains(&end)))
    })
}

impl<'a> Service<'a> {
    fn of(run: &'a Run<'a>, kind: Kind, others: &[Range<u64>]) -> Self {
        let requests = run.requests.of_kind(kind);
        let successes = success_times(&requests);
        let recovered = |healed: u64| {
            let later = &requests[requests.partition_point(|request| request.from < healed)..];
            let steady = later.iter().find(|request| request.is_served)?.to.saturating_add(STEADY);
            successes.get(successes.partition_point(|time| *time < steady)).copied()
        };
        let disturbances = others.iter().map(|it| it.start..recovered(it.end).unwrap_or(u64::MAX)).collect();
        Service { kind, requests, successes, disturbances }
    }

    fn invoked_in(&self, span: Range<u64>) -> &[&'a Request<'a>] {
        let from = self.requests.partition_point(|request| request.from < span.start);
        let to = self.requests.partition_point(|request| request.from < span.end);
        &self.requests[from..to.max(from)]
    }

    /// Returns `None` if it was not asked, or only at the very end.
    fn has_served_in(&self, span: &Range<u64>) -> Option<bool> {
        let asked = self.invoked_in(span.clone());
        let has_served = asked.iter().any(|request| request.is_served && request.to < span.end);
        let was_in_time = asked.first()?.from < span.start.midpoint(span.end);
        (has_served || was_in_time).then_some(has_served)
    }

    fn stop(&self, run: &Run<'_>, absence: &Absence<'_>, all: &[Absence<'_>]) -> Option<Stop> {
        let Range { start, end: healing } = absence.span;
        let served = self.successes[..self.successes.partition_point(|time| *time < healing)].last();
        let served = served.copied().unwrap_or(0);
        let disturbed = self.disturbances.iter().filter(|it| it.end > served).map(|it| it.start).min();
        let end = disturbed.unwrap_or(u64::MAX).min(healing);
        let unserved = Vec::from_iter(self.invoked_in(served..end).iter().filter(|it| !it.is_served));
        let first_failure = unserved.iter().map(|request| request.to).min()?;
        let is_in_absence = |it: &Absence<'_>| (it.attempt.time..it.span.end).contains(&first_failure);
        if first_failure.saturating_add(UNRELATED) < absence.attempt.time && !all.iter().any(is_in_absence) {
            return None;
        }
        let failures = Vec::from_iter(unserved.into_iter().filter(|request| request.to > start));
        let from = failures.first()?.from.max(start);
        let to = failures.iter().map(|request| request.to).max()?.min(end).max(from);
        let least = GRACE.max((healing - start) / 2);
        (failures.len() >= MIN_FAILURES && to - from >= least).then(|| Stop {
            kind: self.kind,
            from,
            to,
            calls: failures.iter().map(|request| request.call).collect(),
            is_proven: Stalls::of(run.log, GRACE).remainder(from, to) >= least,
        })
    }
}
