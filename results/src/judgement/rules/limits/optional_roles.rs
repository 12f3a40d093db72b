//! Finds the faults on optional roles during which the service stopped, although nothing else explains that.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::jobs::{Jobs, NEVER};
use super::{Judged, Run, SECOND};
use crate::evidence::answers::Class;
use crate::evidence::sample::Sample;
use crate::evidence::service::{Kind, Part, Request, success_times};
use crate::evidence::stalls::Stalls;
use crate::evidence::thresholds::optional_roles::{
    GRACE, HARMFUL_RATE, HARMFUL_SHARE, MIN_FAILURES, MIN_PARTIAL_FAILURES, MISSED_FAILURES, STEADY,
    UNRELATED,
};
use crate::evidence::thresholds::shares::PROOF_OF_SHARE;
use crate::judgement::exits::Exit;
use crate::judgement::observation::ExcuseRule;
use crate::judgement::outside_events::OutsideEvent;
use crate::judgement::rules::restart_policy::is_orderly;
use crate::record::fault_classes::Effect;
use crate::record::limits::{Limit, role_list};
use crate::record::measurements::LimitStatus;
use crate::record::nemesis::events::{FaultEvent, FromValue, phase};
use crate::record::nemesis::{Attempt, Outcome};
use crate::record::parts::WorkerTestEvent;
use crate::record::stored_plan::StoredRole;
use crate::text::words::{clean, counted, duration, moment};

const MAX_NAME_BYTES: usize = 100;

/// A fault that affects only optional roles.
struct Absence<'a> {
    attempt: &'a Attempt,
    /// From when it was certainly in force, until its healing began.
    span: Range<u64>,
    /// From the start of its injection to the end of its healing. Each can take seconds in a container.
    widest_span: Range<u64>,
}

impl Absence<'_> {
    /// Returns for how long the service must stop to break the promise.
    fn least_stop(&self) -> u64 {
        GRACE.max(self.length() / 2)
    }

    fn length(&self) -> u64 {
        self.span.end - self.span.start
    }
}

/// A time of a fault in which one kind of request failed.
struct Stop {
    noun: String,
    from: u64,
    to: u64,
    calls: Vec<usize>,
    /// How many other requests succeeded meanwhile.
    served: usize,
    /// Whether it is long enough without the stalls of the harness.
    is_proven: bool,
}

/// The requests of one kind or of one operation, and what else disturbed them.
struct Service<'a> {
    noun: String,
    requests: Vec<&'a Request<'a>>,
    /// For one operation, all requests of its kind.
    peers: Option<Vec<&'a Request<'a>>>,
    successes: Vec<u64>,
    /// The other faults and the exits, each until the service had recovered from it.
    disturbances: Vec<Range<u64>>,
    /// For jobs, how long the workers may finish none although they work.
    usual_wait: Option<u64>,
}

/// Why failures that lasted until a healing prove nothing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Doubt {
    OtherFault,
    EarlierFailures,
    FewRequests,
    /// A circuit breaker took longer in another fault, and then opened.
    ShortFault,
}

pub(super) fn judge(run: &Run<'_>, names: &[String]) -> Vec<Judged> {
    let optional = Vec::from_iter(run.plan.roles.iter().filter(|role| names.contains(&role.name)));
    let (absences, others) = sort_faults(run, &optional);
    let is_optional = |node: &&str| optional.iter().any(|role| role.nodes.iter().any(|it| it == node));
    // If the workers are optional, the promise is only that jobs are accepted.
    let jobs = Jobs::of(run).filter(|jobs| !jobs.workers.iter().any(is_optional));
    let mut services = Service::all(run, &others);
    services.extend(jobs.as_ref().map(|jobs| Service::of_jobs(run, jobs, &others)));
    let stops_in = |absence: &Absence<'_>| {
        let stop = |it: &Service<'_>| {
            it.stop(run, absence, &absences)
                .or_else(|| it.partial_stop(run, absence))
                .or_else(|| it.relapse(run, absence))
        };
        Vec::from_iter(services.iter().filter_map(stop))
    };
    let survived = absences.iter().filter(|absence| stops_in(absence).is_empty());
    let opens_after = survived.filter_map(|absence| time_to_open(&services, absence)).max().unwrap_or(0);
    let stops = absences.iter().filter(|absence| absence.length() > opens_after).flat_map(stops_in);
    if let Some(stop) = stops.max_by_key(|stop| (stop.is_proven, stop.served == 0, stop.to - stop.from)) {
        return vec![describe(run, &stop, &optional, &absences)];
    }
    if let Some(judged) = undecided(run, &services, &optional, &absences, opens_after) {
        return vec![judged];
    }
    let removals = |name: &String| {
        let Some(role) = optional.iter().find(|role| role.name == *name) else { return Vec::new() };
        Vec::from_iter(absences.iter().filter(|absence| removes(run, absence.attempt, role)))
    };
    let is_tested = |name: &String| {
        let removals = removals(name);
        // A fault in which a rare operation was not sent does not cover for one in which it failed.
        let has_only_failed = |service: &Service<'_>| {
            removals.iter().filter_map(|absence| service.has_served_in(&absence.span)).max() == Some(false)
        };
        !services.iter().any(has_only_failed)
            && removals.iter().any(|absence| {
                let answers =
                    Vec::from_iter(services.iter().filter_map(|it| it.has_served_in(&absence.span)));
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
        let has_other_faults = run.log.attempts.iter().any(|it| !affects_only(run, it, &optional));
        let remedy = if removals(first).is_empty() || has_other_faults {
            format!("run with `--faults kill@{first}.all` alone")
        } else {
            "its faults met too few requests, or other errors; raise --fault-interval or --rate".to_owned()
        };
        let warning = format!("no fault tested whether the service works without {roles}; {remedy}");
        let limit = Limit::ServesWithout { roles: untested };
        let judged = Judged::new(limit, LimitStatus::Untested, format!("not tested without {roles}"));
        all.push(judged.saying(warning, Vec::new()));
    }
    all
}

/// Returns for how long requests failed at the start of a fault, if the service then worked until the healing.
fn time_to_open(services: &[Service<'_>], absence: &Absence<'_>) -> Option<u64> {
    let Range { start, end } = absence.span;
    let of_service = |service: &Service<'_>| {
        let asked = invoked_in(&service.requests, start..end);
        let first_success = asked.iter().position(|request| request.is_served())?;
        let opened = asked[first_success].from;
        let has_stayed_open = service.last_success_before(end)? >= opened + STEADY;
        (first_success >= MIN_FAILURES && has_stayed_open).then_some(opened - start)
    };
    services.iter().filter_map(of_service).max()
}

/// Reports a fault in which the service may have stopped, unless it has worked during a like one.
fn undecided(
    run: &Run<'_>,
    services: &[Service<'_>],
    optional: &[&StoredRole],
    absences: &[Absence<'_>],
    opens_after: u64,
) -> Option<Judged> {
    let is_like = |other: &Attempt, attempt: &Attempt| {
        let is_as_hard = |role: &&StoredRole| {
            touches(run, other, role) >= touches(run, attempt, role)
                && removes(run, other, role) >= removes(run, attempt, role)
        };
        other.class == attempt.class && optional.iter().all(is_as_hard)
    };
    let mut open = Vec::new();
    for service in services {
        let doubts = Vec::from_iter(absences.iter().map(|it| (it, service.doubt(it, absences))));
        let has_worked = |like: &Absence<'_>| {
            doubts.iter().any(|(other, doubt)| {
                doubt.is_none()
                    && service.has_served_in(&other.span) == Some(true)
                    && is_like(other.attempt, like.attempt)
            })
        };
        for &(absence, doubt) in &doubts {
            let doubt =
                doubt.map(|doubt| if absence.length() <= opens_after { Doubt::ShortFault } else { doubt });
            open.extend(doubt.filter(|_| !has_worked(absence)).map(|doubt| (doubt, absence, service)));
        }
    }
    let (doubt, absence, service) = open.into_iter().min_by_key(|(doubt, ..)| *doubt)?;
    let hit = optional.iter().filter(|role| touches(run, absence.attempt, role));
    let roles = Vec::from_iter(hit.map(|role| role.name.clone()));
    let names = role_list(&roles);
    let why = match doubt {
        Doubt::OtherFault => format!(
            "another fault or an exit may explain that; run with `--faults {}@{}.all` alone",
            if absence.attempt.class == "pause" { "pause" } else { "kill" },
            role_list(&roles[..roles.len().min(1)])
        ),
        Doubt::EarlierFailures => "the failures began before that fault; find their cause first".to_owned(),
        Doubt::ShortFault => format!(
            "it took {} to do without the role in another fault; run with `--faults {}={}s@{}.all`",
            duration(opens_after),
            clean(&absence.attempt.class, MAX_NAME_BYTES),
            2 * opens_after.div_ceil(SECOND),
            role_list(&roles[..roles.len().min(1)])
        ),
        Doubt::FewRequests => {
            "too few were sent to prove that it needs the role; raise --rate or --fault-interval".to_owned()
        }
    };
    let sentence = format!(
        "the service must work without {names}, and its last {} before the healing at {} did not succeed, but {why}",
        service.noun,
        moment(absence.span.end),
    );
    let text = format!("possibly down without {names}");
    Some(
        Judged::new(Limit::ServesWithout { roles }, LimitStatus::Unproven, text).saying(sentence, Vec::new()),
    )
}

fn describe(run: &Run<'_>, stop: &Stop, optional: &[&StoredRole], absences: &[Absence<'_>]) -> Judged {
    // If several were away, the history does not say which one the service needs.
    let active = absences.iter().filter(|it| it.span.start < stop.to && stop.from < it.span.end);
    let is_hit = |role: &&&StoredRole| active.clone().any(|absence| touches(run, absence.attempt, role));
    let roles = Vec::from_iter(optional.iter().filter(is_hit).map(|role| role.name.clone()));
    let names = role_list(&roles);
    let length = duration(stop.to - stop.from);
    let Stop { noun, served, .. } = stop;
    let time = match active.clone().any(|absence| absence.span.end < stop.to + GRACE) {
        true => format!("from {} until that fault was healed", moment(stop.from)),
        false => format!("from {} to {}", moment(stop.from), moment(stop.to)),
    };
    let failed = counted(stop.calls.len() as u64, "request");
    let (state, what) = match served {
        0 => ("down", format!("no {noun} succeeded {time}: {failed} failed or waited over {length}")),
        _ => ("partly down", format!("{time}, {failed} failed and {served} of the same kind succeeded")),
    };
    let sentence = format!("the service must work without {names}, but {what}");
    let status = if stop.is_proven { LimitStatus::Broken } else { LimitStatus::Stalled };
    let ends = stop.calls.first().into_iter().chain(stop.calls.last()).copied().collect();
    let judged =
        Judged::new(Limit::ServesWithout { roles }, status, format!("{state} for {length} without {names}"));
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
            let widest_span = attempt.time..heal.map_or(end, |heal| heal.time);
            absences.push(Absence { attempt, span: start..end.max(start), widest_span });
        }
    }
    for exit in run.exits {
        if can_explain(run, exit, &absences)
            && !optional.iter().any(|role| role.nodes.contains(&exit.crash.node))
        {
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

/// Returns whether an exit is a cause of failures, and not the way in which the service breaks its promise.
fn can_explain(run: &Run<'_>, exit: &Exit<'_>, absences: &[Absence<'_>]) -> bool {
    if exit.crash.is_of_client()
        || exit.excuse.as_ref().is_some_and(|it| it.rule == ExcuseRule::LostDependency)
    {
        return false;
    }
    let is_serving = run.serving_nodes().contains(&exit.crash.node);
    let is_own = run.plan.roles.iter().any(|role| role.is_own && role.nodes.contains(&exit.crash.node));
    let is_in_absence = absences.iter().any(|it| (it.attempt.time..it.span.end).contains(&exit.crash.time));
    let is_recycled_worker = is_own && !is_serving && exit.is_restarted && is_orderly(&exit.cause);
    let is_consequence = is_in_absence && (is_serving || is_own);
    !is_consequence && !is_recycled_worker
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

/// Returns whether the fault takes every node of the role from every node that serves the clients.
fn removes(run: &Run<'_>, attempt: &Attempt, role: &StoredRole) -> bool {
    let links = cut_links(run, attempt);
    role.nodes.iter().all(|node| {
        let is_down = Effect::of(&attempt.class) != Effect::Other && attempt.nodes.contains(node);
        let is_cut_from = |user: &String| links.iter().any(|ends| ends.contains(node) && ends.contains(user));
        is_down || run.serving_nodes().iter().all(is_cut_from)
    })
}

fn invoked_in<'r, 'a>(requests: &'r [&'a Request<'a>], span: Range<u64>) -> &'r [&'a Request<'a>] {
    let from = requests.partition_point(|request| request.from < span.start);
    let to = requests.partition_point(|request| request.from < span.end);
    &requests[from..to.max(from)]
}

fn sample(requests: &[&Request<'_>]) -> Sample {
    let good = requests.iter().filter(|request| request.is_served()).count();
    let bad = requests.iter().filter(|request| request.class == Class::Failed).count();
    Sample { good: good as f64, bad: bad as f64 }
}

/// Returns when a request had failed. One that is served only after the healing has failed once it was slow.
fn failed_at(request: &Request<'_>, healing: u64) -> Option<u64> {
    if !request.is_served() {
        return Some(request.to);
    }
    let slow_at = request.from.saturating_add(GRACE);
    (request.is_timed && request.to >= healing && request.to > slow_at).then_some(slow_at)
}

impl<'a> Service<'a> {
    /// One operation must not cover for another that always fails, so each is a service too.
    fn all(run: &'a Run<'a>, others: &[Range<u64>]) -> Vec<Self> {
        let of_kind = |kind: Kind| {
            Service::of(kind.noun().to_owned(), run.service.of_part(Part::of_kind(kind)), others)
        };
        let mut all = Vec::from(Kind::ALL.map(of_kind));
        let mut operations: BTreeMap<&str, Vec<&Request<'_>>> = BTreeMap::new();
        for request in run.service.of_part(Part::of_kind(Kind::Any)) {
            operations.entry(request.f.as_str()).or_default().push(request);
        }
        for (f, requests) in operations {
            // A failure has the kind that was asked for, and a success may not, such as an empty `dequeue`.
            let failure = requests.iter().find(|request| !request.is_served());
            let Some(kind) = failure.or(requests.first()).and_then(|request| request.kind) else { continue };
            let service = Service::of(format!("`{}`", clean(f, MAX_NAME_BYTES)), requests, others);
            // An operation that never works does not fail because of a role.
            if !service.successes.is_empty() {
                all.push(Service { peers: Some(run.service.of_part(Part::of_kind(kind))), ..service });
            }
        }
        all
    }

    fn of_jobs(run: &Run<'_>, jobs: &'a Jobs<'a>, others: &[Range<u64>]) -> Self {
        let mut others = others.to_vec();
        let tests = WorkerTestEvent::finished(run.log).filter(|(_, _, test)| !test.stopped.is_empty());
        others.extend(tests.map(|(start, end, _)| start.time..end.time));
        let service = Service::of("job".to_owned(), jobs.requests.iter().collect(), &others);
        Service { usual_wait: Some(jobs.usual_wait), ..service }
    }

    fn of(noun: String, requests: Vec<&'a Request<'a>>, others: &[Range<u64>]) -> Self {
        let successes = success_times(&requests);
        let recovered = |healed: u64| {
            let later = &requests[requests.partition_point(|request| request.from < healed)..];
            let steady = later.iter().find(|it| it.is_served() && it.to != NEVER)?.to.saturating_add(STEADY);
            successes.get(successes.partition_point(|time| *time < steady)).copied()
        };
        let disturbances = others.iter().map(|it| it.start..recovered(it.end).unwrap_or(u64::MAX)).collect();
        Service { noun, requests, peers: None, successes, disturbances, usual_wait: None }
    }

    /// Returns `None` if it was not asked, only late and without a failure, or only beyond a rate limit.
    fn has_served_in(&self, span: &Range<u64>) -> Option<bool> {
        let asked = invoked_in(&self.requests, span.clone());
        let has_served = asked.iter().any(|request| request.is_served() && request.to < span.end);
        let mut admitted = asked.iter().filter(|request| request.class != Class::Throttled).peekable();
        let was_in_time = admitted.peek()?.from < span.start.midpoint(span.end);
        let has_failed = admitted.any(|request| !request.is_served());
        (has_served || was_in_time || has_failed).then_some(has_served)
    }

    fn last_success_before(&self, time: u64) -> Option<u64> {
        self.successes[..self.successes.partition_point(|success| *success < time)].last().copied()
    }

    /// Returns the start of the first disturbance that was not over at the success at `served`.
    fn disturbed_after(&self, served: u64) -> u64 {
        self.disturbances.iter().filter(|it| it.end > served).map(|it| it.start).min().unwrap_or(u64::MAX)
    }

    /// Returns whether these failures began too early to be due to any fault on an optional role.
    fn began_earlier(&self, unserved: &[&Request<'_>], absence: &Absence<'_>, all: &[Absence<'_>]) -> bool {
        let failures = unserved.iter().filter_map(|request| failed_at(request, absence.span.end));
        let Some(first) = failures.min() else { return false };
        let first = first.saturating_add(self.usual_wait.unwrap_or(0));
        let is_in_absence = |it: &Absence<'_>| (it.attempt.time..it.span.end).contains(&first);
        first.saturating_add(UNRELATED) < absence.attempt.time && !all.iter().any(is_in_absence)
    }

    /// Returns the requests of this time that had failed or still waited at the healing.
    fn unserved(&self, sent: Range<u64>, healing: u64) -> Vec<&'a Request<'a>> {
        let asked = invoked_in(&self.requests, sent).iter().copied();
        asked.filter(|request| failed_at(request, healing).is_some()).collect()
    }

    /// Returns whether nothing succeeded in a fault, and the failures lasted long enough while it may have been in force.
    fn has_failed_around(&self, absence: &Absence<'_>) -> bool {
        let served = self.last_success_before(absence.span.end).unwrap_or(0);
        if served >= absence.span.start {
            return false;
        }
        let Range { start, end } = absence.widest_span;
        let asked = invoked_in(&self.requests, served.max(start)..end);
        let mut failures = asked.iter().take_while(|it| !it.is_served()).map(|it| it.to.min(end));
        let Some(first) = failures.next() else { return false };
        failures.any(|time| time.saturating_sub(first) >= absence.least_stop())
    }

    /// Returns `None` unless requests failed, and none succeeded for long enough to break the promise.
    fn doubt(&self, absence: &Absence<'_>, all: &[Absence<'_>]) -> Option<Doubt> {
        let Range { start, end: healing } = absence.span;
        // What never works does not fail because of a role.
        self.last_success_before(NEVER)?;
        let served = self.last_success_before(healing).unwrap_or(0);
        let due = healing.saturating_sub(self.usual_wait.unwrap_or(0));
        let unserved = self.unserved(served..due, healing);
        let has_failed = unserved.iter().any(|request| request.to > start);
        let may_have_stopped = has_failed && healing - served.max(start) >= absence.least_stop();
        if !may_have_stopped && !self.has_failed_around(absence) {
            None
        } else if self.disturbed_after(served) < healing {
            Some(Doubt::OtherFault)
        } else if self.began_earlier(&unserved, absence, all) {
            Some(Doubt::EarlierFailures)
        } else {
            Some(Doubt::FewRequests)
        }
    }

    fn stop(&self, run: &Run<'_>, absence: &Absence<'_>, all: &[Absence<'_>]) -> Option<Stop> {
        let Range { start, end: healing } = absence.span;
        // Only a job that was finished before the fault shows how long jobs take.
        if self.usual_wait.is_some() {
            self.last_success_before(absence.attempt.time)?;
        }
        let served = self.last_success_before(healing).unwrap_or(0);
        let end = self.disturbed_after(served).min(healing);
        let unserved = self.unserved(served..end, healing);
        if self.began_earlier(&unserved, absence, all) {
            return None;
        }
        // A rare operation may fail only until a circuit breaker opens, and not be sent again.
        let counted_from = match &self.peers {
            Some(peers) => invoked_in(peers, start..end).iter().find(|request| request.is_served())?.to,
            None => start,
        };
        let failures = Vec::from_iter(unserved.into_iter().filter(|request| request.to > counted_from));
        let from = failures.first()?.from.saturating_add(self.usual_wait.unwrap_or(0)).max(counted_from);
        let to = failures.iter().map(|request| request.to).max()?.min(end).max(from);
        let least = absence.least_stop();
        (failures.len() >= MIN_FAILURES && to - from >= least).then(|| Stop {
            noun: self.noun.clone(),
            from,
            to,
            calls: failures.iter().map(|request| request.call).collect(),
            served: 0,
            is_proven: Stalls::of(run.log, GRACE).remainder(from, to) >= least,
        })
    }

    /// Finds that the service stops again within a fault, after its circuit breaker had opened.
    fn relapse(&self, run: &Run<'_>, absence: &Absence<'_>) -> Option<Stop> {
        let Range { start, end } = absence.span;
        // Only the probes of a circuit breaker may have met a rare operation.
        if self.peers.is_some()
            || self.usual_wait.is_some()
            || self.disturbed_after(absence.attempt.time) < end
        {
            return None;
        }
        let late = invoked_in(&self.requests, start.saturating_add(GRACE)..end);
        let span = |failures: &[&Request<'_>]| failures[0].from..failures[failures.len() - 1].from;
        let streaks = late.split(|request| request.class != Class::Failed);
        let opened = late.iter().find(|request| request.is_served())?.from;
        let long = streaks.filter(|it| it.len() as f64 >= MIN_PARTIAL_FAILURES && span(it).start > opened);
        let failures = long.max_by_key(|it| span(it).end - span(it).start)?;
        let Range { start: from, end: to } = span(failures);
        (to - from >= GRACE).then(|| Stop {
            noun: self.noun.clone(),
            from,
            to,
            calls: failures.iter().map(|request| request.call).collect(),
            served: 0,
            is_proven: Stalls::of(run.log, GRACE).remainder(from, to) >= GRACE,
        })
    }

    /// Finds a share of the requests that keeps failing among successes, such as those that miss a cache.
    fn partial_stop(&self, run: &Run<'_>, absence: &Absence<'_>) -> Option<Stop> {
        let began = absence.attempt.time;
        let to = absence.span.end;
        let late = invoked_in(&self.requests, absence.span.start.saturating_add(GRACE)..to);
        let late = &late[late.iter().position(|request| request.is_served())?..];
        let from = late[0].from;
        let is_disturbed = self.disturbed_after(began) < to;
        if is_disturbed || self.usual_wait.is_some() || to - from < GRACE / 2 {
            return None;
        }
        let during = sample(late);
        let usual = sample(invoked_in(&self.requests, 0..run.log.attempts.first()?.time));
        let just_before = sample(invoked_in(&self.requests, began.saturating_sub(STEADY)..began));
        let is_new = during.exceeds(usual)
            && during.exceeds(just_before)
            && during.evidence_against(usual) >= PROOF_OF_SHARE;
        let (first, last) = late.split_at(late.len() / 2);
        let streak = late.iter().rev().take_while(|request| request.class != Class::Failed).count();
        let probes = HARMFUL_RATE * run.serving_nodes().len() as f64 * (to - from) as f64 / SECOND as f64;
        let is_harmful = |half: Sample| half.share() >= HARMFUL_SHARE || half.bad >= probes / 2.0;
        let lasts = is_harmful(sample(first))
            && is_harmful(sample(last))
            && streak as f64 * during.share() < MISSED_FAILURES;
        // The circuit breakers of several workers open one after the other.
        let at_first = sample(invoked_in(&self.requests, absence.span.start..from));
        let is_steady = during.bad >= MIN_PARTIAL_FAILURES && 2.0 * sample(last).share() > at_first.share();
        (is_new && lasts && is_steady).then(|| Stop {
            noun: self.noun.clone(),
            from,
            to,
            calls: late.iter().filter(|it| it.class == Class::Failed).map(|it| it.call).collect(),
            served: during.good as usize,
            is_proven: Stalls::of(run.log, GRACE).remainder(from, to) >= GRACE / 2,
        })
    }
}
