//! Finds the intervals in which clients sent some kind of request and none of them was served.
//!
//! The search runs once per [`Scope`], from the whole system down to one operation name. A narrower
//! outage is listed only if the wider ones do not explain its failures. Time without requests is never
//! an outage, so a low rate causes none.

use std::collections::{BTreeMap, BTreeSet};

use checkers::Name;
use serde::Serialize;

use super::errors::{self, ErrorCount};
use super::{WallClock, events};
use crate::judgement::answers::{Answers, DELAYED, Problem, Request, Success};
use crate::judgement::disturbances::Disturbances;
use crate::judgement::observation::{Excuse, ExcuseRule};
use crate::judgement::outside_events::OutsideEvent;
use crate::judgement::rules::outages;
use crate::record::addresses::Addresses;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::active::active_faults;
use crate::record::run_results::RunResults;
use crate::text::words::distinct;

const MS: u64 = 1_000_000;
/// An outage needs one of these pairs of a number of problems and a length.
const THRESHOLDS: [(usize, u64); 3] = [(3, 100 * MS), (2, 500 * MS), (1, DELAYED)];
/// The number of failures that an outage of a single operation name needs.
const MIN_OF_ONE_NAME: usize = 5;
/// Clients notice the start and the end of an outage at slightly different times.
const MARGIN: u64 = 500 * MS;
/// Clients have moved elsewhere if they send nothing in a scope for this long while
/// [`SERVED_ELSEWHERE`] other operations succeed. Nothing is known about that time.
const UNOBSERVED: u64 = 2000 * MS;
const SERVED_ELSEWHERE: usize = 50;
/// Bounds the number of passes over the history.
const MAX_NODES_OR_NAMES: usize = 100;
const MAX_EVENTS: usize = 10;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Outage {
    pub(crate) from: u64,
    pub(crate) to: u64,
    started_at: Option<String>,
    ended_at: Option<String>,
    pub(crate) seconds: f64,
    /// Whether the outage lasted until the end of the run.
    ongoing: bool,
    /// `all`, `writes`, `reads` or the name of an operation.
    operations: String,
    /// The only affected server, by address if it has one.
    server: Option<String>,
    failed: usize,
    delayed: usize,
    /// The number of other operations that were served meanwhile.
    served: usize,
    pub(crate) errors: Vec<ErrorCount>,
    pub(crate) faults: Vec<String>,
    /// What happened to the servers meanwhile, without a fault of the run.
    pub(crate) server_events: Vec<String>,
    /// Without one, the system did not recover.
    pub(crate) excuse: Option<Excuse>,
}

impl Outage {
    pub(super) fn judge(
        &mut self,
        disturbances: &Disturbances,
        events: &[OutsideEvent],
        results: &RunResults,
    ) {
        let is_lasting = self.ongoing && results.stayed_down();
        self.excuse =
            outages::excuse(self.from, self.to.saturating_add(MARGIN), is_lasting, disturbances, events);
    }

    pub(super) fn name_events(&mut self, all: &[OutsideEvent], addresses: &Addresses) {
        let related = all.iter().filter(|event| event.overlaps(self.from, self.to.saturating_add(MARGIN)));
        self.server_events = distinct(related.map(|event| events::text(&event.observed, addresses)));
        self.server_events.truncate(MAX_EVENTS);
    }

    /// Returns whether it is excused, although no fault explains it.
    pub(super) fn is_without_fault(&self) -> bool {
        self.excuse.as_ref().is_some_and(|excuse| excuse.rule == ExcuseRule::Recovered)
    }

    /// Returns a phrase such as `writes on db1:6379`.
    pub(crate) fn affected(&self) -> String {
        let operations = if self.operations == "all" { "all operations" } else { &self.operations };
        self.server.as_ref().map_or(operations.to_owned(), |server| format!("{operations} on {server}"))
    }

    pub(crate) fn length(&self) -> String {
        format!("{:.1} s{}", self.seconds, if self.ongoing { ", until the end" } else { "" })
    }

    /// Returns the most telling error. It has its count if most operations failed with others.
    pub(crate) fn main_error(&self) -> Option<String> {
        let ErrorCount { error, count, .. } = self.errors.first()?;
        Some(if 2 * count < self.failed { format!("{count}× {error}") } else { error.clone() })
    }

    /// Returns a phrase such as `12 failed, 40 others served`.
    pub(crate) fn counts(&self) -> String {
        let served = if self.served == 1 { "other served" } else { "others served" };
        let counts = [(self.failed, "failed"), (self.delayed, "delayed"), (self.served, served)];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        counts.map(|(count, what)| format!("{count} {what}")).collect::<Vec<_>>().join(", ")
    }
}

/// A set of requests. `None` matches any.
#[derive(Clone, Copy, Default)]
struct Scope<'h> {
    node: Option<&'h str>,
    is_write: Option<bool>,
    f: Option<&'h str>,
}

impl<'h> Scope<'h> {
    /// Returns the scopes that may have outages, the widest first.
    fn all(answers: &Answers<'h>) -> Vec<Self> {
        let requests = || answers.problems.iter().map(|problem| problem.request);
        let nodes: BTreeSet<_> = requests().filter_map(|it| it.node.map(Name::as_str)).collect();
        let names: BTreeSet<_> = requests().map(|it| it.f.as_str()).filter(|f| *f != "release").collect();
        let nodes = [None].into_iter().chain(nodes.into_iter().take(MAX_NODES_OR_NAMES).map(Some));
        let by_node = nodes.flat_map(|node| {
            [None, Some(true), Some(false)].map(|is_write| Scope { node, is_write, f: None })
        });
        let by_name =
            names.into_iter().take(MAX_NODES_OR_NAMES).map(|f| Scope { f: Some(f), ..Scope::default() });
        by_node.chain(by_name).collect()
    }

    fn contains(&self, request: &Request<'_>) -> bool {
        self.is_write.is_none_or(|is_write| is_write == request.is_write)
            && self.node.is_none_or(|node| request.node.is_some_and(|other| other.as_str() == node))
            && self.f.is_none_or(|f| request.f.as_str() == f)
    }
}

/// Consecutive problems in a scope, with the successes in that scope that surround them.
struct Streak<'a, 'h> {
    scope: Scope<'h>,
    problems: &'a [&'a Problem<'h>],
    before: Option<&'a Success<'h>>,
    after: Option<&'a Success<'h>>,
}

impl<'h> Streak<'_, 'h> {
    /// Returns the interval of these problems if they are enough for an outage.
    fn interval(&self, problems: &[&Problem<'_>]) -> Option<(u64, u64)> {
        let from = problems.iter().map(|it| it.from).min()?.max(self.before.map_or(0, |it| it.time));
        let to = problems.iter().map(|it| it.to).max()?.min(self.after.map_or(u64::MAX, |it| it.time));
        let is_enough =
            THRESHOLDS.iter().any(|(count, length)| problems.len() >= *count && to - from >= *length);
        (is_enough && (self.scope.f.is_none() || problems.len() >= MIN_OF_ONE_NAME)).then_some((from, to))
    }

    /// Returns whether a narrower scope describes the problems better. When all clients wait for one dead
    /// shard, nothing succeeds, but the other shards are available.
    fn is_too_wide(&self) -> bool {
        let Scope { node, is_write, f } = self.scope;
        let node_of = |request: &Request<'h>| request.node.map(Name::as_str);
        let has_nodes = self.problems[0].request.node.is_some();
        let is_one_name = self.is_uniform(|it| it.f) && self.spares_neighbors(|it| it.f);
        f.is_none()
            && (node.is_none() && has_nodes && (self.is_uniform(node_of) || self.spares_neighbors(node_of))
                || is_write.is_none() && !self.has_reads_and_writes()
                || is_one_name && self.problems.iter().all(|it| it.to - it.from < MARGIN))
    }

    /// One failed read at the start does not show that reads were unavailable a minute later.
    fn has_reads_and_writes(&self) -> bool {
        let length = |is_write: bool| {
            let problems = || self.problems.iter().filter(|it| it.request.is_write == is_write);
            Some(problems().map(|it| it.to).max()? - problems().map(|it| it.from).min()?)
        };
        length(true).zip(length(false)).is_some_and(|(a, b)| a.max(b) / 4 <= a.min(b).max(DELAYED))
    }

    fn is_uniform<T: PartialEq>(&self, property: impl Fn(&Request<'h>) -> T) -> bool {
        self.problems.windows(2).all(|pair| property(&pair[0].request) == property(&pair[1].request))
    }

    /// Returns whether no problem shares the property with the surrounding successes.
    fn spares_neighbors<T: PartialEq>(&self, property: impl Fn(&Request<'h>) -> T) -> bool {
        let neighbors: Vec<T> =
            self.before.iter().chain(&self.after).map(|it| property(&it.request)).collect();
        !neighbors.is_empty() && self.problems.iter().all(|it| !neighbors.contains(&property(&it.request)))
    }
}

fn served_between(answers: &Answers<'_>, from: u64, to: u64) -> usize {
    let all = &answers.successes;
    all.partition_point(|it| it.time < to).saturating_sub(all.partition_point(|it| it.time <= from))
}

/// Returns all outages, in no particular order.
pub(super) fn find(
    answers: &Answers<'_>,
    log: &NemesisLog,
    addresses: &Addresses,
    clock: WallClock,
) -> Vec<Outage> {
    let mut outages = Vec::new();
    // For each finished scope, the end of each outage by its start.
    let mut listed: Vec<(Scope<'_>, BTreeMap<u64, u64>)> = Vec::new();
    for scope in Scope::all(answers) {
        let problems: Vec<_> = answers.problems.iter().filter(|it| scope.contains(&it.request)).collect();
        let successes: Vec<_> = answers.successes.iter().filter(|it| scope.contains(&it.request)).collect();
        let times: Vec<u64> = successes.iter().map(|it| it.time).collect();
        let next_success = |problem: &Problem<'_>| times.partition_point(|time| *time <= problem.middle());
        let is_explained = |problem: &Problem<'_>| {
            listed.iter().filter(|(wider, _)| wider.contains(&problem.request)).any(|(_, intervals)| {
                let latest = intervals.range(..=problem.to.saturating_add(MARGIN)).next_back();
                latest.is_some_and(|(_, to)| problem.from <= to.saturating_add(MARGIN))
            })
        };
        let mut intervals = BTreeMap::new();
        for problems in
            problems.chunk_by(|a, b| next_success(a) == next_success(b) && is_observed(answers, a.to, b.from))
        {
            let next = next_success(problems[0]);
            let (before, after) = (successes[..next].last().copied(), successes.get(next).copied());
            let streak = Streak { scope, problems, before, after };
            let Some(interval) = streak.interval(problems).filter(|_| !streak.is_too_wide()) else {
                continue;
            };
            let unexplained: Vec<_> = problems.iter().copied().filter(|it| !is_explained(it)).collect();
            if streak.interval(&unexplained).is_some() {
                intervals.insert(interval.0, interval.1);
                outages.push(describe(&streak, interval, answers, log, addresses, clock));
            }
        }
        listed.push((scope, intervals));
    }
    outages
}

fn is_observed(answers: &Answers<'_>, from: u64, to: u64) -> bool {
    to.saturating_sub(from) < UNOBSERVED || served_between(answers, from, to) < SERVED_ELSEWHERE
}

fn describe(
    streak: &Streak<'_, '_>,
    (from, last_problem): (u64, u64),
    answers: &Answers<'_>,
    log: &NemesisLog,
    addresses: &Addresses,
    clock: WallClock,
) -> Outage {
    let Streak { scope, problems, after, .. } = streak;
    // The next success marks the end only if clients kept trying.
    let to = after.map(|it| it.time).filter(|time| time - last_problem <= DELAYED).unwrap_or(last_problem);
    let failed = problems.iter().filter(|problem| problem.error.is_some()).count();
    let operations = match scope.is_write.filter(|_| answers.has_reads) {
        Some(true) => "writes",
        Some(false) => "reads",
        None => scope.f.unwrap_or("all"),
    };
    let served = served_between(answers, from, to);
    let served_later = served_between(answers, to, u64::MAX);
    // After a failover, the old primary serves nothing again, but the outage is over.
    let has_moved = scope.node.is_some() && (served_later >= SERVED_ELSEWHERE || served_later > served);
    Outage {
        from,
        to,
        started_at: clock.timestamp(from),
        ended_at: clock.timestamp(to),
        seconds: ((to - from) / MS) as f64 / 1e3,
        ongoing: after.is_none() && !has_moved,
        operations: operations.to_owned(),
        server: scope.node.map(|node| addresses.replace(node)),
        failed,
        delayed: problems.len() - failed,
        served,
        errors: errors::count(problems.iter().copied(), addresses),
        faults: active_faults(log, from, to, MARGIN).iter().map(|label| addresses.replace(label)).collect(),
        server_events: Vec::new(),
        excuse: None,
    }
}
