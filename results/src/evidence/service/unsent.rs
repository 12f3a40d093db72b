//! Finds the requests that were due while a frozen server kept every client waiting.
//!
//! A client that waits sends nothing else, so a few slow requests stand for all that users would have sent. The steady
//! client shows how those would have fared. Where it does not, a freeze shows by answers that come together. Requests
//! that are slow each by itself also keep the clients busy, but that queue is ours, and they do not end together.

use std::collections::BTreeMap;

use checkers::internal::cold;

use super::steady::Samples;
use super::{Request, ServiceRecord};
use crate::evidence::thresholds::freezes::{LOOSELY_TOGETHER, TOGETHER, WITNESSES_AMONG_OTHERS};
use crate::evidence::thresholds::{NOTICEABLE, SECOND};
use crate::record::topology::ShardsEvent;

/// Bounds the memory if the server was frozen nearly all the time.
const MAX_UNSENT: usize = 1 << 20;

/// The waits that count as freezes.
#[derive(Clone, Copy)]
pub(crate) enum Freezes {
    /// Those of several clients.
    Certain,
    /// Also those of a node's only client, which cannot tell a freeze from a slow request.
    Possible,
    /// Also those of only some clients of the user's service, as when one of the servers behind a balancer is frozen.
    /// An application with a pool would have used its other connections.
    OfSomeClients,
}

/// A request that no client was free to send. Times are in ns.
#[derive(Clone, Copy)]
pub(crate) struct Unsent {
    pub(super) due: u64,
    pub(super) answered: u64,
    /// The index of a request that waited in its place.
    pub(super) witness: usize,
}

/// A time in which every client of the service, or of one node, waited.
#[derive(Clone, Copy)]
struct Wait {
    from: u64,
    to: u64,
    /// When the server answered again, if the clients were answered together.
    thawed: Option<u64>,
    witness: usize,
    /// Whether all clients waited for one shard.
    is_of_shard: bool,
}

/// `sent` are the requests of the load, in order.
pub(super) fn of(record: &ServiceRecord<'_>, sent: &[Request<'_>], which: Freezes) -> Vec<Unsent> {
    let rate = record.plan.rate.filter(|rate| *rate > 0.0);
    // At full speed, every client always waits, so their answers show no freeze.
    if rate.is_none() && !record.has_steady_client {
        return Vec::new();
    }
    let clients = record.clients;
    let span = sent.first().zip(sent.last()).map_or(0, |(first, last)| last.from - first.from);
    let mut of_all = waits(record, sent, which, clients, |_| true);
    let frozen: u64 =
        of_all.iter().filter(|wait| wait.thawed.is_some()).map(|wait| wait.to - wait.from).sum();
    // A workload or too few clients can keep the load below its rate.
    let usual_interval = span.saturating_sub(frozen) / sent.len().max(1) as u64;
    let interval = usual_interval.max(rate.map_or(0, |rate| (SECOND as f64 / rate) as u64)).max(1);
    let shards =
        ShardsEvent::at(record.log, u64::MAX).map_or(1, |it| it.layout.primaries.len().max(1) as u64);
    let mut unsent = Vec::new();
    let mut add = |wait: &Wait, samples: &Samples<'_>, interval: u64, counted: &[Wait]| {
        let Wait { from, to, thawed, witness, is_of_shard } = *wait;
        // The other shards would have answered their requests, and have answered most of the steady client's.
        let interval = interval.saturating_mul(if is_of_shard { shards } else { 1 });
        let samples = (!is_of_shard || thawed.is_none()).then_some(samples);
        let answered = |due: u64| {
            let latency = samples.and_then(|it| it.latency_at(due, from..to, sent[witness].latency()));
            // Behind a balancer, the next sample may reach another server, and not the frozen one.
            let with_sample = thawed.filter(|_| samples.is_some_and(|it| it.is_held(due, to)));
            latency.map(|latency| due + latency).max(with_sample).or(thawed)
        };
        let is_counted = |due: &u64| {
            let wider = counted.get(counted.partition_point(|it| it.to <= *due)).filter(|it| it.from <= *due);
            wider.is_some_and(|it| it.thawed.is_some())
                || samples.is_some_and(|it| it.has_sent_in(due - interval..*due))
        };
        let times =
            (from.saturating_add(interval)..to).step_by(interval as usize).take(MAX_UNSENT - unsent.len());
        let left = times.filter(|due| !is_counted(due));
        unsent.extend(left.filter_map(|due| Some(Unsent { due, answered: answered(due)?, witness })));
    };
    // Our other clients take over the requests of a frozen node, but its users cannot. A database's client may.
    let nodes = record.plan.roles.first().filter(|role| role.is_own).map_or(0, |role| role.nodes.len());
    // The samples of each node say how it fares. Together, those of a quick one would cover for a frozen one.
    if nodes > 1 && record.has_steady_client {
        of_all.clear();
    }
    let samples = Samples::among(sent.iter());
    of_all.iter().for_each(|wait| add(wait, &samples, interval, &[]));
    for node in (0..nodes).filter(|_| nodes > 1) {
        let its_clients = (node..clients).step_by(nodes).count();
        let is_at_node = |request: &Request<'_>| request.client as usize % nodes == node;
        let samples = Samples::among(sent.iter().filter(|request| is_at_node(request)));
        for wait in waits(record, sent, which, its_clients, is_at_node) {
            add(&wait, &samples, interval.saturating_mul(nodes as u64), &of_all);
        }
    }
    if matches!(which, Freezes::OfSomeClients) && nodes > 0 {
        add_for_some_clients(sent, &mut unsent, interval.saturating_mul(clients.max(1) as u64), clients);
    }
    if nodes > 1 {
        even_out(sent, &mut unsent, nodes, clients);
    }
    unsent
}

/// Adds the requests of the clients that were answered together while the others went on. Each had one due in every
/// `interval`.
fn add_for_some_clients(sent: &[Request<'_>], unsent: &mut Vec<Unsent>, interval: u64, clients: usize) {
    let is_held = |it: &Request<'_>| !it.is_steady && it.has_latency() && it.latency() >= NOTICEABLE;
    let mut held = Vec::from_iter((0..sent.len()).filter(|it| is_held(&sent[*it])));
    cold::sort_by_key(&mut held, |it| sent[*it].to);
    let mut counted = Vec::from_iter(unsent.iter().map(|it| it.due));
    counted.sort_unstable();
    let are_together = |first: &usize, next: &usize| {
        sent[*next].to - sent[*first].to <= sent[*first].latency().min(sent[*next].latency()) / TOGETHER
    };
    let witnesses = (clients / 2).clamp(2, WITNESSES_AMONG_OTHERS);
    for &witness in held.chunk_by(are_together).filter(|group| group.len() >= witnesses).flatten() {
        let Request { from, to, .. } = sent[witness];
        let is_counted = counted.get(counted.partition_point(|due| *due < from)).is_some_and(|due| *due < to);
        let room = if is_counted { 0 } else { MAX_UNSENT.saturating_sub(unsent.len()) };
        let times = (from.saturating_add(interval)..to).step_by(interval as usize).take(room);
        unsent.extend(times.map(|due| Unsent { due, answered: to, witness }));
    }
}

/// The clients of a slow node send few requests, but users send it as many as the others. Those would fare alike.
fn even_out(sent: &[Request<'_>], unsent: &mut Vec<Unsent>, nodes: usize, clients: usize) {
    let mut by_node = vec![Vec::new(); nodes];
    let as_due =
        sent.iter().enumerate().map(|(witness, it)| Unsent { due: it.from, answered: it.to, witness });
    for request in as_due.chain(unsent.iter().copied()) {
        by_node[sent[request.witness].client as usize % nodes].push(request);
    }
    let per_client = |node: usize| by_node[node].len() / (node..clients).step_by(nodes).count().max(1);
    let Some(busiest) = (0..nodes).max_by_key(|node| per_client(*node)) else { return };
    for node in (0..nodes).filter(|node| 2 * per_client(*node) < per_client(busiest)) {
        let own = &by_node[node];
        let missing = by_node[busiest].len().saturating_sub(own.len());
        let copies = (0..missing).filter_map(|number| own.get(number * own.len() / missing));
        let counts = |it: &&Unsent| sent[it.witness].is_served() && sent[it.witness].has_latency();
        unsent.extend(copies.filter(counts));
    }
}

/// Returns the times in which all of these clients waited.
fn waits(
    record: &ServiceRecord<'_>,
    sent: &[Request<'_>],
    which: Freezes,
    clients: usize,
    is_theirs: impl Fn(&Request<'_>) -> bool,
) -> Vec<Wait> {
    let witnesses = match which {
        Freezes::Possible if clients == 1 => 1,
        _ => (clients / 2).max(2),
    };
    let longest_wait = record.plan.op_timeout_ms.map_or(u64::MAX, |ms| ms.saturating_mul(1_000_000));
    // An error is an answer too, unless it is a timeout. A client program's comes a little early.
    let is_answered = |it: &&Request<'_>| it.is_served() || it.latency() < longest_wait / 10 * 7;
    let answered = record.requests().iter().filter(|it| is_theirs(it)).filter(is_answered);
    let mut answers = Vec::from_iter(answered.map(|request| request.to));
    answers.sort_unstable();
    let mut waiting: Vec<usize> = Vec::new();
    let mut waits: Vec<Wait> = Vec::new();
    let mut first_requests = BTreeMap::new();
    for (index, request) in sent.iter().enumerate().filter(|(_, it)| is_theirs(it) && !it.is_steady) {
        waiting.retain(|other| sent[*other].to > request.from);
        waiting.push(index);
        // In a run of 0.6.0, a request on a further connection shows by itself how those after it would fare.
        if let Some(last) = waits.last_mut().filter(|it| it.to > request.from) {
            last.to = request.from;
        }
        first_requests.entry(request.client).or_insert(index);
        // A client that makes its first connection may only wait for a front to accept it.
        let is_connecting = |it: &usize| first_requests[&sent[*it].client] == *it;
        if waiting.len() < clients.max(1) || waiting.iter().any(is_connecting) {
            continue;
        }
        let to = waiting.iter().map(|it| sent[*it].to).min().unwrap_or(request.to);
        let next_answer = answers.get(answers.partition_point(|time| *time < to)).copied();
        let answered = next_answer.unwrap_or(to).min(request.from.saturating_add(longest_wait)).max(to);
        let wait = answered - request.from;
        let stagger = request.from - sent[waiting[0]].from;
        let part = if stagger <= wait / TOGETHER { LOOSELY_TOGETHER } else { TOGETHER };
        let tolerance = (stagger / 2).max(wait / part).min(wait);
        let mut held = waiting.clone();
        held.retain(|it| {
            let Request { is_timed, is_blocking, to, .. } = sent[*it];
            is_timed && !is_blocking && to <= answered.saturating_add(tolerance)
        });
        let is_paced = record.plan.rate.is_some_and(|rate| rate > 0.0);
        let thawed = (is_paced && held.len().min(clients) >= witnesses).then_some(answered);
        let candidates = if thawed.is_some() { &held } else { &waiting };
        let witness = candidates.iter().copied().max_by_key(|it| sent[*it].latency()).unwrap_or(index);
        let is_of_shard =
            request.shard.is_some() && waiting.iter().all(|it| sent[*it].shard == request.shard);
        waits.push(Wait { from: request.from, to, thawed, witness, is_of_shard });
    }
    waits
}
