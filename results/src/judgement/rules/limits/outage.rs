//! Measures the longest time in which clients asked for changes, or for reads, and no node served one.
//!
//! The result is a lower bound. It begins with a request that had to wait and not before the last success, and ends
//! with the last such request or the next success.

use std::collections::BTreeSet;

use checkers::Name;

use super::pauses::Pauses;
use super::requests::{Kind, Request, success_times};
use super::stalls::Stalls;
use super::{Judged, Run, SECOND, beside, nanoseconds};
use crate::record::limits::{Limit, stated};
use crate::record::measurements::LimitStatus;
use crate::record::nemesis::events::phase;
use crate::text::words::{clean, counted, moment};

/// Fewer requests than this prove nothing about the time between them, unless it is short beside the limit.
const MIN_TO_BRIDGE: usize = 5;
const SHORT_PART_OF_LIMIT: u64 = 4;
/// Clients are idle after this many of their usual intervals without a request.
const IDLE_INTERVALS: u64 = 5;
const MIN_IDLE: u64 = SECOND;
const MAX_IDLE: u64 = 3 * SECOND;
/// A client pauses for up to 4 s when a server with other users refuses it.
const IDLE_ON_ENDPOINTS: u64 = 5 * SECOND;
/// At a low rate, this many requests in a row can go to a dead node by chance.
const BY_CHANCE: usize = 20;
const MAX_NODE_BYTES: usize = 100;

/// The part of a request that lies between two successes.
#[derive(Clone, Copy)]
struct Wait<'a> {
    request: &'a Request<'a>,
    from: u64,
    to: u64,
}

#[derive(Clone, Copy)]
struct Outage {
    kind: Kind,
    from: u64,
    to: u64,
    requests: usize,
    first_call: usize,
    last_call: usize,
}

impl Outage {
    fn of(kind: Kind, waits: &[Wait<'_>]) -> Option<Self> {
        let first = waits.first()?;
        let last = waits.iter().max_by_key(|wait| wait.to)?;
        Some(Outage {
            kind,
            from: first.from,
            to: last.to,
            requests: waits.len(),
            first_call: first.request.call,
            last_call: last.request.call,
        })
    }

    fn length(&self) -> u64 {
        self.to - self.from
    }
}

/// The worst outages so far.
#[derive(Default)]
struct Worst {
    longest: Option<Outage>,
    /// The longest one that exceeds the limit even without the stalls of the harness.
    proven: Option<Outage>,
    /// The longest time between two failures without a success, although clients may have been idle.
    suspected: u64,
}

pub(super) fn judge(run: &Run<'_>, ms: f64) -> Judged {
    let limit = nanoseconds(ms);
    let mut worst = Worst::default();
    for kind in Kind::ALL {
        search(run, kind, limit, &mut worst);
    }
    let judged = |status, length| {
        let text = format!("longest outage {} (limit {})", beside(length, limit), stated(ms));
        Judged::new(Limit::MaxOutage { ms }, status, text)
    };
    let (status, outage) = match (worst.proven, worst.longest) {
        (Some(outage), _) => (LimitStatus::Broken, outage),
        (None, Some(outage)) if outage.length() > limit => (LimitStatus::Stalled, outage),
        _ if worst.suspected > limit => {
            return unproven(worst.suspected, ms, "too few were sent to prove one outage; raise --rate");
        }
        (None, Some(outage)) => (LimitStatus::Kept, outage),
        (None, None) => {
            let text = format!("no outage (limit {})", stated(ms));
            return Judged::new(Limit::MaxOutage { ms }, LimitStatus::Kept, text);
        }
    };
    let judged = judged(status, outage.length()).over(outage.from, outage.to);
    if status == LimitStatus::Kept {
        return judged;
    }
    if let Some(node) = node_without_client(run) {
        let nodes = run.serving_nodes().len();
        let node = clean(node, MAX_NODE_BYTES);
        let doubt = format!("{node} had no client and may have served; raise --concurrency to {nodes}");
        return unproven(outage.length(), ms, &doubt);
    }
    judged.saying(describe(&outage, ms), vec![outage.first_call, outage.last_call])
}

fn unproven(length: u64, ms: f64, doubt: &str) -> Judged {
    let length = beside(length, nanoseconds(ms));
    let text = format!("possible outage of {length} (limit {})", stated(ms));
    let sentence = format!("operations failed over {length} without a success, but {doubt}");
    Judged::new(Limit::MaxOutage { ms }, LimitStatus::Unproven, text).saying(sentence, Vec::new())
}

/// A client may keep to one node. With enough clients, a node without requests is one that they avoid, as a replica.
fn node_without_client<'r>(run: &'r Run<'_>) -> Option<&'r String> {
    let serving = run.serving_nodes();
    let asked: BTreeSet<&str> = run.requests.0.iter().filter_map(|it| it.node.map(Name::as_str)).collect();
    if asked.is_empty() || run.plan.concurrency? as usize >= serving.len() {
        return None;
    }
    serving.iter().find(|node| !asked.contains(node.as_str()))
}

fn describe(outage: &Outage, ms: f64) -> String {
    format!(
        "no {} succeeded for {}, from {} to {}, although clients sent {}. The limit is {}",
        outage.kind.noun(),
        beside(outage.length(), nanoseconds(ms)),
        moment(outage.from),
        moment(outage.to),
        counted(outage.requests as u64, "request"),
        stated(ms)
    )
}

fn search(run: &Run<'_>, kind: Kind, limit: u64, worst: &mut Worst) {
    let requests = run.requests.of_kind(kind);
    let idle = idle_after(run, &requests);
    let stalls = Stalls::of(run.log, limit);
    let pauses = Pauses::of(run, kind, SECOND.min(limit / SHORT_PART_OF_LIMIT));
    let nodes: BTreeSet<&str> = requests.iter().filter_map(|it| it.node.map(Name::as_str)).collect();
    let observed = |waits: &[Wait<'_>]| {
        let outage = Outage::of(kind, waits)?;
        Some(Outage { to: observed_until(run, waits, outage.to, idle.min(limit / 2)), ..outage })
    };
    // A quick success after a pause of the clients does not show that the outage lasted until then.
    between_successes(&requests, SECOND.min(limit / 2), |waits| {
        let Some(whole) = Outage::of(kind, waits) else { return };
        if worst.longest.is_some_and(|longest| whole.length() <= longest.length().min(limit)) {
            return;
        }
        let waits = without_stragglers(run, waits);
        if spares_a_node(run, &requests, waits, nodes.len()) {
            return;
        }
        worst.suspected = worst.suspected.max(observed(waits).map_or(0, |it| it.length()));
        for busy in split(waits, idle, &pauses) {
            let bridged =
                if busy.len() < MIN_TO_BRIDGE { idle.min(limit / SHORT_PART_OF_LIMIT) } else { idle };
            for outage in split(busy, bridged, &pauses).into_iter().filter_map(observed) {
                let is_longer = |known: Option<Outage>| known.is_none_or(|it| outage.length() > it.length());
                if is_longer(worst.longest) {
                    worst.longest = Some(outage);
                }
                if is_longer(worst.proven) && stalls.remainder(outage.from, outage.to) > limit {
                    worst.proven = Some(outage);
                }
            }
        }
    });
}

/// Calls `visit` with the requests that waited before each success, and after the last one. They are in order.
/// A successful request has waited if it took longer than `slow`.
fn between_successes<'a>(requests: &[&'a Request<'a>], slow: u64, mut visit: impl FnMut(&[Wait<'a>])) {
    let has_waited = |it: &&Request<'_>| !it.is_served || it.is_timed && it.to - it.from > slow;
    let mut upcoming = requests.iter().copied().filter(has_waited).peekable();
    let mut waits: Vec<Wait<'a>> = Vec::new();
    let mut previous = 0;
    for next in success_times(requests).into_iter().chain([u64::MAX]) {
        waits.retain(|wait| wait.request.to > previous);
        while let Some(request) = upcoming.next_if(|request| request.from < next) {
            waits.push(Wait { request, from: 0, to: 0 });
        }
        for wait in &mut waits {
            wait.from = wait.request.from.max(previous);
            wait.to = wait.request.to.min(next);
        }
        visit(&waits);
        previous = next;
    }
}

/// Returns the end of an outage whose last wait ends at `end`.
///
/// The harness sends nothing at the end of the load, or while it waits for a backlog. A few slow requests then say
/// nothing about what the idle clients would get. So they count only until no request was sent for `pause`.
fn observed_until(run: &Run<'_>, waits: &[Wait<'_>], end: u64, pause: u64) -> u64 {
    if has_most_clients(run, waits) {
        return end;
    }
    let all = &run.requests.0;
    let mut last_sent = waits.last().map_or(end, |wait| wait.from);
    for request in &all[all.partition_point(|request| request.from <= last_sent)..] {
        if request.from > end || request.from - last_sent > pause {
            break;
        }
        last_sent = request.from;
    }
    last_sent
}

fn has_most_clients(run: &Run<'_>, waits: &[Wait<'_>]) -> bool {
    let clients: BTreeSet<u32> = waits.iter().map(|wait| wait.request.client).collect();
    2 * clients.len() > run.plan.concurrency.unwrap_or(0) as usize
}

/// Returns the time without a request after which nothing is known about the service.
fn idle_after(run: &Run<'_>, requests: &[&Request<'_>]) -> u64 {
    if !run.plan.endpoints.is_empty() {
        return IDLE_ON_ENDPOINTS;
    }
    let span = requests.first().zip(requests.last()).map_or(0, |(first, last)| last.from - first.from);
    let usual = span / requests.len().max(1) as u64;
    usual.saturating_mul(IDLE_INTERVALS).clamp(MIN_IDLE, MAX_IDLE)
}

/// Divides the waits wherever none is under way for longer than `gap`, or the service may have worked.
fn split<'w, 'a>(waits: &'w [Wait<'a>], gap: u64, pauses: &Pauses) -> Vec<&'w [Wait<'a>]> {
    let mut end = 0;
    let is_joined = |earlier: &Wait<'_>, later: &Wait<'_>| {
        end = earlier.to.max(end);
        later.from <= end.saturating_add(gap) && !pauses.may_have_served(end, later.from)
    };
    waits.chunk_by(is_joined).collect()
}

/// After healing, the clients that have not been served get the operations first. If they are few, the others may
/// get none, although they would be served.
fn without_stragglers<'w, 'a>(run: &Run<'_>, waits: &'w [Wait<'a>]) -> &'w [Wait<'a>] {
    let recovery = run.log.start_of(phase::RECOVERY).unwrap_or(u64::MAX);
    let (earlier, later) = waits.split_at(waits.partition_point(|wait| wait.request.from < recovery));
    if has_most_clients(run, later) { waits } else { earlier }
}

/// Returns whether a few requests waited at some nodes, while another node was only not asked. That node must have
/// served beside them, which a replica that takes over has not.
fn spares_a_node(run: &Run<'_>, requests: &[&Request<'_>], waits: &[Wait<'_>], nodes: usize) -> bool {
    let few = BY_CHANCE.max(2 * run.plan.concurrency.unwrap_or(0) as usize);
    let stuck: Option<BTreeSet<&str>> = waits.iter().map(|it| it.request.node.map(Name::as_str)).collect();
    let Some((stuck, first)) = stuck.zip(waits.first()) else { return false };
    if waits.len() > few || 2 * stuck.len() > nodes {
        return false;
    }
    let is_stuck = |request: &Request<'_>| request.node.is_none_or(|node| stuck.contains(node.as_str()));
    let begun = requests.partition_point(|request| request.from < first.from);
    let recent = &requests[begun.saturating_sub(few)..begun];
    let stuck_since =
        recent.iter().find(|request| is_stuck(request)).map_or(u64::MAX, |request| request.from);
    let stuck_since = stuck_since.min(first.request.from);
    let mut beside_them =
        recent.iter().filter(|request| request.from >= stuck_since && request.to <= first.from);
    beside_them.any(|request| request.is_served && !is_stuck(request))
}
