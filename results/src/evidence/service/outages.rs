//! Finds the times in which clients asked a part, and it served none of their requests.
//!
//! An outage has two bounds. It certainly lasted from a request that had to wait until the last such request. It
//! may have lasted until the next success, and across the pauses of the clients.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use super::pauses::Pauses;
use super::{Part, Place, Request, ServiceRecord};
use crate::evidence::thresholds::outages::{
    BY_CHANCE, CHANCE, IDLE_INTERVALS, IDLE_ON_ENDPOINTS, MAX_IDLE, MIN_IDLE, MIN_TO_BRIDGE, NEGLIGIBLE_PART,
    SHORT_PART, TIMES_USUAL, USUAL_SCALE,
};
use crate::evidence::thresholds::{NOTICEABLE, SECOND};
use crate::record::limits::Limit;
use crate::record::nemesis::events::phase;

/// Times are in ns.
pub(crate) struct Outage<'a> {
    pub(crate) from: u64,
    /// It lasted at least until then.
    pub(crate) to: u64,
    /// When the next success at its node probably ended it, if the clients kept asking, or else `to`.
    pub(crate) until: u64,
    /// Its length if it also lasted through the pauses of the clients.
    pub(crate) at_most: u64,
    /// The part often fails at other times too, so these few failures in a row prove no length.
    pub(crate) may_be_chance: bool,
    /// The requests that failed or had to wait, in order.
    pub(crate) requests: Vec<&'a Request<'a>>,
    /// The successes of the part around it.
    pub(crate) before: Option<&'a Request<'a>>,
    pub(crate) after: Option<&'a Request<'a>>,
}

/// The part of a request that lies between two successes.
#[derive(Clone, Copy)]
struct Wait<'a> {
    request: &'a Request<'a>,
    from: u64,
    to: u64,
}

/// The time between two successes of a part.
struct Gap<'a, 'w> {
    before: Option<&'a Request<'a>>,
    after: Option<&'a Request<'a>>,
    waits: &'w [Wait<'a>],
}

fn end_of(waits: &[Wait<'_>]) -> u64 {
    waits.iter().map(|wait| wait.to).max().unwrap_or(0)
}

impl<'a> ServiceRecord<'a> {
    /// Returns the outages of a part, in order.
    pub(crate) fn outages(&'a self, part: Part<'a>) -> Vec<Outage<'a>> {
        let requests = self.of_part(part);
        let scale = self.scale();
        let idle = self.idle_after(&requests);
        let short = SECOND.min(scale / SHORT_PART);
        let pauses = LazyCell::new(|| Pauses::of(self, part, short));
        let nodes =
            LazyCell::new(|| requests.iter().filter_map(|it| it.node()).collect::<BTreeSet<_>>().len());
        let usual = usual_latency(&requests);
        // One operation may be slow by its nature.
        let own_time = if part.f.is_some() { usual } else { 0 };
        // A run that states a limit also reports a short freeze.
        let noticed =
            if self.stated_outage().is_some() { (2 * NOTICEABLE).max(TIMES_USUAL * usual) } else { SECOND };
        let slow = noticed.min(SECOND).min(scale / 2) + own_time;
        let stray_share = share_of_stray_failures(&requests);
        let has_standby = self.has_steady_client && self.requests().iter().any(|it| it.is_sent_elsewhere);
        let mut outages = Vec::new();
        between_successes(&requests, slow, usual, |Gap { before, after, waits }| {
            let waits = self.without_overtaken(waits, before);
            let reach = after.map_or(end_of(waits), |after| after.to);
            if waits.first().is_none_or(|first| reach - first.from < NOTICEABLE.min(scale / NEGLIGIBLE_PART))
            {
                return;
            }
            let waits =
                if part.node.is_some() || part.is_place() { waits } else { self.without_stragglers(waits) };
            let is_spared = match part.f {
                _ if part.is_place() => false,
                _ if self.has_working_peer(waits) => true,
                Some(_) => self.has_unasked_node(waits) || self.fails_like_others(waits),
                None => self.spares_a_node(&requests, waits, *nodes),
            };
            let Some(first) = waits.first().filter(|_| !is_spared) else { return };
            let observed = |waits: &[Wait<'_>]| self.observed_until(waits, idle.min(scale / 2));
            let until = |waits: &[Wait<'_>]| {
                let to = observed(waits);
                let is_next = |it: &&Request<'_>| {
                    to == end_of(waits) && it.from <= to + MIN_IDLE && !pauses.may_have_served(to, it.from)
                };
                after.filter(is_next).map_or(to, |after| after.to)
            };
            // Clients can turn away from a hidden shard, and its outage ends only with a success.
            let asked_again =
                after.filter(|_| part.place == Some(Place::FailingKeys)).map_or(0, |it| it.from);
            let whole = until(waits).max(asked_again) - first.from;
            // The run pauses before its final reads, but an outage that they still meet has not ended.
            if after.is_none() && self.ends_unserved && part.f.is_none() {
                let (to, requests) = (end_of(waits), waits.iter().map(|wait| wait.request).collect());
                let at_most = to - first.from;
                return outages.push(Outage {
                    from: first.from,
                    to,
                    until: to,
                    at_most,
                    may_be_chance: false,
                    requests,
                    before,
                    after,
                });
            }
            for busy in split(waits, idle, &pauses) {
                // A rare operation can fail in two faults, and not be sent between them.
                let at_most = if part.f.is_some() { until(busy) - busy[0].from } else { whole };
                let bridged = if busy.len() < MIN_TO_BRIDGE { idle.min(scale / SHORT_PART) } else { idle };
                outages.extend(split(busy, bridged, &pauses).into_iter().map(|waits| {
                    let proving = if has_standby { at_active_nodes(waits, before, after) } else { waits };
                    let proven_until = pauses.proven_until(proving.iter().map(|it| it.request));
                    Outage {
                        from: proving[0].from,
                        to: observed(waits).min(proven_until).max(proving[0].from),
                        until: until(waits).min(pauses.next_success(observed(waits))),
                        at_most,
                        may_be_chance: may_be_chance(waits, stray_share, short),
                        requests: waits.iter().map(|wait| wait.request).collect(),
                        before,
                        after,
                    }
                }));
            }
        });
        outages
    }

    /// Returns when an outage probably ended. The steady client asks so often that both bounds are about as close.
    pub(crate) fn probable_end(&self, outage: &Outage<'_>) -> u64 {
        let load_end = self.log.start_of(phase::HEAL).unwrap_or(u64::MAX);
        match self.has_steady_client {
            // Nobody asks while the last requests of the load end.
            true if (outage.to..=outage.until).contains(&load_end) => outage.to,
            true => outage.to.midpoint(outage.until),
            false => outage.until,
        }
    }

    /// Returns the length of outage that matters to the user.
    fn scale(&self) -> u64 {
        self.stated_outage().map_or(USUAL_SCALE, |limit| limit.min(4 * MAX_IDLE))
    }

    fn stated_outage(&self) -> Option<u64> {
        self.plan.limits.iter().find_map(|limit| match limit {
            Limit::MaxOutage { ms } => Some((ms * 1e6).round() as u64),
            _ => None,
        })
    }

    /// The harness sends nothing at the end of the load, or while it waits for a backlog. A few slow requests then
    /// say nothing about what the idle clients would get. So they count only until no request was sent for `pause`.
    fn observed_until(&self, waits: &[Wait<'_>], pause: u64) -> u64 {
        let end = end_of(waits);
        if self.has_most_clients(waits) {
            return end;
        }
        let all = self.requests();
        let mut last_sent = waits.last().map_or(end, |wait| wait.from);
        for request in &all[all.partition_point(|request| request.from <= last_sent)..] {
            if request.from - last_sent > pause {
                break;
            }
            if request.from > end {
                return end;
            }
            last_sent = request.from;
        }
        last_sent
    }

    fn has_most_clients(&self, waits: &[Wait<'_>]) -> bool {
        let blocking = waits.iter().filter(|wait| !wait.request.is_left_behind);
        let clients: BTreeSet<u32> = blocking.map(|wait| wait.request.client).collect();
        2 * clients.len() > self.clients
    }

    /// Returns the time without a request after which nothing is known about a part.
    fn idle_after(&self, requests: &[&Request<'_>]) -> u64 {
        if !self.plan.endpoints.is_empty() {
            return IDLE_ON_ENDPOINTS;
        }
        let span = requests.first().zip(requests.last()).map_or(0, |(first, last)| last.from - first.from);
        let usual = span / requests.len().max(1) as u64;
        usual.saturating_mul(IDLE_INTERVALS).clamp(MIN_IDLE, MAX_IDLE)
    }

    /// A request that a later one has overtaken shows nothing about the time after that success. Without a steady
    /// client, it may be the only sign of an outage then.
    fn without_overtaken<'w>(&self, waits: &'w [Wait<'a>], success: Option<&Request<'_>>) -> &'w [Wait<'a>] {
        let Some(success) = success.filter(|_| self.has_steady_client) else { return waits };
        &waits[waits.partition_point(|wait| wait.request.from < success.from)..]
    }

    /// After healing, the clients that have not been served get the operations first. If they are few, the others
    /// may get none, although they would be served.
    fn without_stragglers<'w>(&self, waits: &'w [Wait<'a>]) -> &'w [Wait<'a>] {
        let recovery = self.log.start_of(phase::RECOVERY).unwrap_or(u64::MAX);
        let (earlier, later) = waits.split_at(waits.partition_point(|wait| wait.request.from < recovery));
        if self.has_most_clients(later) { waits } else { earlier }
    }

    /// Returns whether a few requests waited at some nodes, while another node was only not asked. That node must
    /// have served beside them, which a replica that takes over has not.
    fn spares_a_node(&self, requests: &[&Request<'_>], waits: &[Wait<'_>], nodes: usize) -> bool {
        let few = BY_CHANCE.max(2 * self.clients);
        let Some((stuck, first)) = nodes_of(waits).zip(waits.first()) else { return false };
        if waits.len() > few || 2 * stuck.len() > nodes {
            return false;
        }
        let is_stuck = |request: &Request<'_>| request.node().is_none_or(|node| stuck.contains(node));
        let begun = requests.partition_point(|request| request.from < first.from);
        let recent = &requests[begun.saturating_sub(few)..begun];
        let stuck_since = recent.iter().find(|it| is_stuck(it)).map_or(u64::MAX, |request| request.from);
        let stuck_since = stuck_since.min(first.request.from);
        let mut beside_them = recent.iter().filter(|it| it.from >= stuck_since && it.to <= first.from);
        beside_them.any(|request| request.is_served() && !is_stuck(request))
    }

    /// Returns whether these requests of one operation were only unlucky, because the operations that worked
    /// meanwhile often failed too. An outage of them all shows in a wider part.
    fn fails_like_others(&self, waits: &[Wait<'_>]) -> bool {
        let Some(first) = waits.first() else { return false };
        let all = self.requests();
        let until = |time: u64| all.partition_point(|request| request.from < time);
        let meanwhile = &all[until(first.from)..until(end_of(waits).max(first.from))];
        let is_success = |it: &Request<'_>| it.is_served() && it.f != first.request.f;
        let Some((from, to)) =
            meanwhile.iter().position(is_success).zip(meanwhile.iter().rposition(is_success))
        else {
            return false;
        };
        let working: BTreeSet<_> =
            meanwhile.iter().filter(|it| is_success(it)).map(|it| it.f.as_str()).collect();
        let others = || {
            meanwhile[from..=to].iter().filter(|it| working.contains(it.f.as_str()) && !it.is_sent_elsewhere)
        };
        let share = others().filter(|it| !it.is_served()).count() as f64 / others().count() as f64;
        share.powf(waits.len() as f64) > CHANCE
    }

    /// Returns whether one of the user's nodes served other requests meanwhile, and had served the last of this kind.
    /// The steady client asks the nodes in turn, so it was only for a short time that this one got none of them.
    fn has_working_peer(&self, waits: &[Wait<'_>]) -> bool {
        let is_own = self.plan.roles.first().is_some_and(|role| role.is_own);
        let Some((stuck, first)) = nodes_of(waits).zip(waits.first()) else { return false };
        if !self.has_steady_client || !is_own || waits.len() > BY_CHANCE {
            return false;
        }
        let (earlier, later) =
            self.requests().split_at(self.requests().partition_point(|it| it.from < first.from));
        let had_served = |node: &str| {
            let mut of_node = earlier.iter().rev().filter(|it| it.node() == Some(node)).take(BY_CHANCE);
            of_node.find(|it| it.is_like(first.request)).is_some_and(Request::is_served)
        };
        let end = end_of(waits);
        let meanwhile =
            later.iter().take_while(|it| it.from < end).filter(|it| it.is_served() && it.to < end);
        let peers = BTreeSet::from_iter(meanwhile.filter_map(Request::node));
        peers.difference(&stuck).any(|node| had_served(node))
    }

    /// Returns whether a node that got none of these requests served others of their kind meanwhile.
    fn has_unasked_node(&self, waits: &[Wait<'_>]) -> bool {
        let Some((stuck, first)) = nodes_of(waits).zip(waits.first()) else { return false };
        let all = self.requests();
        let later = &all[all.partition_point(|request| request.from < first.from)..];
        let end = end_of(waits);
        let mut meanwhile = later.iter().take_while(|request| request.from < end);
        meanwhile.any(|it| {
            let is_elsewhere = it.node().is_some_and(|node| !stuck.contains(node));
            it.is_served() && it.to < end && it.is_like(first.request) && is_elsewhere
        })
    }
}

/// A standby refuses at all times. So only the node that served before an outage shows its start, and only the one
/// that serves after it shows its end.
fn at_active_nodes<'w, 'a>(
    waits: &'w [Wait<'a>],
    before: Option<&Request<'_>>,
    after: Option<&Request<'_>>,
) -> &'w [Wait<'a>] {
    let is_at = |wait: &Wait<'_>, success: Option<&Request<'_>>| {
        success.is_none_or(|it| it.node() == wait.request.node())
    };
    let first = waits.iter().position(|wait| is_at(wait, before)).unwrap_or(0);
    let last = waits.iter().rposition(|wait| is_at(wait, after)).unwrap_or(waits.len() - 1);
    &waits[first..=last.max(first)]
}

fn nodes_of<'a>(waits: &[Wait<'a>]) -> Option<BTreeSet<&'a str>> {
    waits.iter().map(|wait| wait.request.node()).collect()
}

/// Returns how often a failure follows a success. A whole outage adds only one to this, however long it is. One is
/// left out, so that an outage does not explain itself.
fn share_of_stray_failures(requests: &[&Request<'_>]) -> f64 {
    let successes = requests.iter().filter(|it| it.is_served()).count();
    let lapses = requests.windows(2).filter(|pair| pair[0].is_served() && !pair[1].is_served()).count();
    lapses.saturating_sub(1) as f64 / successes.max(1) as f64
}

/// A request that waited has seen the outage itself, which no chance explains.
fn may_be_chance(waits: &[Wait<'_>], stray_share: f64, short: u64) -> bool {
    let are_quick = || waits.iter().all(|wait| wait.to - wait.from < short);
    waits.len() <= BY_CHANCE && are_quick() && stray_share.powf(waits.len() as f64) > CHANCE
}

/// Returns the median latency of the successes.
pub(crate) fn usual_latency(requests: &[&Request<'_>]) -> u64 {
    let mut latencies = Vec::from_iter(requests.iter().filter(|it| it.is_served()).map(|it| it.latency()));
    let middle = latencies.len() / 2;
    if latencies.is_empty() { 0 } else { *latencies.select_nth_unstable(middle).1 }
}

/// Calls `visit` with the requests that waited before each success, and after the last one. They are in order.
/// A successful request has waited if it was `slow`, or if it ends an outage and took much longer than `usual`.
fn between_successes<'a>(
    requests: &[&'a Request<'a>],
    slow: u64,
    usual: u64,
    mut visit: impl FnMut(Gap<'a, '_>),
) {
    let has_waited = |it: &&Request<'_>| !it.is_served() || it.is_timed && it.latency() >= slow;
    let mut upcoming = requests.iter().copied().filter(has_waited).peekable();
    let mut successes = Vec::from_iter(requests.iter().copied().filter(|request| request.is_served()));
    checkers::internal::cold::sort_by_key(&mut successes, |request| request.to);
    let mut waits: Vec<Wait<'a>> = Vec::new();
    let mut before: Option<&Request<'_>> = None;
    for after in successes.into_iter().map(Some).chain([None]) {
        let previous = before.map_or(0, |request| request.to);
        let next = after.map_or(u64::MAX, |request| request.to);
        waits.retain(|wait| wait.request.to > previous);
        while let Some(request) = upcoming.next_if(|request| request.from < next) {
            waits.push(Wait { request, from: 0, to: 0 });
        }
        let is_missing = !waits.is_empty() && waits.iter().all(|wait| wait.request.to < next);
        let last = after.filter(|it| is_missing && it.is_timed && it.latency() > TIMES_USUAL * usual);
        if let Some(request) = last {
            let at = waits.partition_point(|wait| wait.request.from <= request.from);
            waits.insert(at, Wait { request, from: 0, to: 0 });
        }
        for wait in &mut waits {
            wait.from = wait.request.from.max(previous);
            wait.to = wait.request.to.min(next);
        }
        visit(Gap { before, after, waits: &waits });
        before = after;
    }
}

/// Divides the waits wherever none is under way for longer than `gap`, or the part may have worked.
fn split<'w, 'a>(waits: &'w [Wait<'a>], gap: u64, pauses: &Pauses) -> Vec<&'w [Wait<'a>]> {
    let mut end = 0;
    let is_joined = |earlier: &Wait<'_>, later: &Wait<'_>| {
        end = earlier.to.max(end);
        // A request that fails late may have met an outage of the whole service that has ended meanwhile.
        let is_of_other_outage =
            !earlier.request.is_served() && pauses.lies_between_outages(earlier.from, later.from);
        later.from <= end.saturating_add(gap)
            && !pauses.may_have_served(end, later.from)
            && !is_of_other_outage
    };
    waits.chunk_by(is_joined).collect()
}
