//! The replicas of the reference store, and how each behavior departs from a correct store.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use checkers::internal::JobEvent;
use checkers::{Value, to_value};

use super::behavior::Behavior;
use super::lock::LEASE;
use super::request::{Request, is_read};
use super::state::{Change, Decision, State};
use super::workers::{MESSAGE_HOLD, REPORTS, Workers};
use crate::action::map;
use crate::client::{Op, Outcome};

/// The request that asks a node whether it is the primary.
pub const IS_PRIMARY: &str = "is-primary";
/// The request with which the successor of a blocked primary reports that it no longer hears it.
pub const LOST_PRIMARY: &str = "lost-primary";
/// The time from that report until the successor takes changes.
pub const ELECTION: Duration = Duration::from_millis(300);

/// One in this many changes is affected. It is a prime, because workloads send their requests in small cycles.
const ONE_IN: u64 = 7;
/// The number of changes or answers before a node falls behind, or the store stops.
const HEALTHY_FOR: u64 = 20;
/// It exceeds every default of `settle`, but not that of `--recovery-limit`.
const LAG: Duration = Duration::from_secs(12);
/// How long a deposed primary keeps its role.
pub const OVERLAP: Duration = Duration::from_secs(1);
const LATEST_REQUEST_SECONDS: u64 = 8;
const LEASES_KEPT: u32 = 5;
const REVISIONS_KEPT: usize = 3;
/// The number of changes after which a request is applied again.
const REPEAT_AFTER: u64 = 3;
/// The time between the steps of a request without isolation. Requests then overlap at 100 a second.
const STEP: Duration = Duration::from_millis(15);
const TERM: Duration = Duration::from_millis(100);
/// The register of a counter without a name.
const SUM: &str = "sum";
/// No workload reaches this number.
const INVENTED: i64 = 1 << 40;

/// What a client receives.
#[derive(Clone, Debug)]
pub struct Answer {
    /// `None` if the store never answers.
    pub outcome: Option<Outcome>,
    /// How long the store takes.
    pub delay: Duration,
}

impl Answer {
    const NONE: Answer = Answer { outcome: None, delay: Duration::ZERO };

    fn ok(value: Value) -> Self {
        Answer { outcome: Some(Outcome::Ok(value)), ..Answer::NONE }
    }

    fn fail(reason: &str) -> Self {
        Answer { outcome: Some(Outcome::Fail(reason.into())), ..Answer::NONE }
    }
}

/// A request that the store has kept.
#[derive(Debug)]
struct Kept {
    node: usize,
    client: u32,
    op: Op,
}

#[derive(Debug)]
enum Later {
    Request(Kept),
    Change { replica: usize, change: Change },
}

/// The state of all nodes. The same requests always get the same answers.
#[derive(Debug)]
pub struct Store {
    behavior: Behavior,
    /// One state for each node. Unless a behavior sets a node apart, it uses the state of the `primary`.
    replicas: Vec<State>,
    /// The node that lags, is empty, is stale or is deposed.
    odd: usize,
    primary: usize,
    /// When the odd node learns that it was deposed. It is the primary until this is set.
    resigns_at: Option<Duration>,
    /// Whether a change waits at the deposed primary.
    has_waiting_change: bool,
    /// What happens at each time, in order.
    later: BTreeMap<Duration, Vec<Later>>,
    /// The requests to apply again, each after the number of changes at which that happens.
    repeats: VecDeque<(u64, Kept)>,
    requests: u64,
    changes: u64,
    deliveries: u64,
    workers: Workers,
    /// Whether `add` and `read` mean a counter rather than a set.
    adds_amounts: bool,
}

impl Store {
    /// Creates an empty store. A behavior that concerns one node applies to the one with the index `odd`.
    pub fn new(behavior: Behavior, nodes: usize, odd: usize) -> Self {
        let nodes = nodes.max(1);
        Store {
            behavior: if nodes == 1 && behavior.needs_replicas() { Behavior::Correct } else { behavior },
            replicas: (0..nodes).map(|_| State::default()).collect(),
            odd: odd % nodes,
            primary: (odd + 1) % nodes,
            resigns_at: None,
            has_waiting_change: false,
            later: BTreeMap::new(),
            repeats: VecDeque::new(),
            requests: 0,
            changes: 0,
            deliveries: 0,
            workers: Workers::on_nodes(nodes),
            adds_amounts: false,
        }
    }

    /// Tells the store its built-in workload, because the requests of some sets and counters look alike.
    #[must_use]
    pub fn serving(self, workload: &str) -> Self {
        Store { adds_amounts: matches!(workload, "g-counter" | "pn-counter"), ..self }
    }

    /// Performs a request of the set-up correctly and on all nodes. A check must notice more than missing tables.
    pub(super) fn prepare(&mut self, request: &Request<'_>) -> Answer {
        match self.decide(request) {
            Ok((answer, changes)) => {
                (0..self.replicas.len()).for_each(|replica| self.apply(replica, &changes));
                Answer::ok(answer)
            }
            Err(reason) => Answer::fail(reason),
        }
    }

    /// Performs a request.
    pub fn perform(&mut self, request: &Request<'_>) -> Answer {
        if request.op.f == IS_PRIMARY {
            return Answer::ok(Value::Bool(self.claims_role(request)));
        }
        if request.op.f == LOST_PRIMARY {
            self.resigns_at.get_or_insert(request.now + ELECTION + OVERLAP);
            return Answer::NONE;
        }
        if !self.adds_amounts {
            return self.respond(request);
        }
        let Op { f, value } = request.op;
        let op = Op::new(if *f == "add" { "increment" } else { f.as_str() }, Value::pair(SUM, value.clone()));
        let mut answer = self.respond(&Request { op: &op, ..*request });
        if let Some(Outcome::Ok(value)) = &mut answer.outcome {
            *value = value.as_pair().and_then(|(_, sum)| sum.as_int()).unwrap_or(0).into();
        }
        answer
    }

    fn respond(&mut self, request: &Request<'_>) -> Answer {
        self.catch_up(request.now);
        // The harness asks for these, so they do not count as requests and no behavior affects them.
        if request.op.f == REPORTS {
            let known = request.op.value.as_int().and_then(|known| usize::try_from(known).ok()).unwrap_or(0);
            let new = self.workers.reports(request.now).iter().skip(known);
            return Answer::ok(new.map(|(_, report)| to_value(report)).collect());
        }
        self.requests += 1;
        let is_change = !is_read(request.op);
        let is_blocked = self.behavior == Behavior::BlockedPrimary && self.has_waiting_change;
        if let Some(left) = self.overlap_left(request).filter(|_| is_change || is_blocked) {
            self.has_waiting_change = true;
            return Answer { delay: left, ..Answer::fail("no longer the primary") };
        }
        if is_change && self.resigns_at.is_some_and(|time| request.now + OVERLAP < time) {
            return Answer::fail("no node is the primary");
        }
        match request.op.f.as_str() {
            _ if self.behavior == Behavior::StopsAnswering && self.requests > HEALTHY_FOR => Answer::NONE,
            "open" => self.prepare(request),
            "echo" if self.behavior == Behavior::InventsValues && self.requests.is_multiple_of(ONE_IN) => {
                Answer::ok(INVENTED.into())
            }
            "echo" => Answer::ok(request.op.value.clone()),
            "leader" => Answer::ok(self.leader(request)),
            "effects" => Answer::ok(self.workers.effects(request.now).map(Value::Int).collect()),
            "pending" => Answer::ok(self.workers.pending(request.now).map(Value::Int).collect()),
            _ => match self.decide(request) {
                Ok((answer, changes)) if changes.is_empty() => Answer::ok(self.present(request.op, answer)),
                Ok((answer, changes)) => self.change(request, answer, changes),
                Err(reason) => Answer::fail(reason),
            },
        }
    }

    /// Returns for how long the node of a request remains a deposed primary, if it is one.
    fn overlap_left(&self, request: &Request<'_>) -> Option<Duration> {
        let left = self.resigns_at?.checked_sub(request.now)?;
        (request.node == self.odd && !left.is_zero()).then_some(left)
    }

    fn claims_role(&self, request: &Request<'_>) -> bool {
        let is_before_failover = self.behavior == Behavior::DeposedPrimary && self.resigns_at.is_none();
        let primary = if is_before_failover { self.odd } else { self.primary };
        request.node == primary || self.overlap_left(request).is_some()
    }

    /// Returns the state from which a request is answered.
    fn replica_of(&self, request: &Request<'_>) -> usize {
        match self.behavior {
            Behavior::NeverReplicates => request.node % self.replicas.len(),
            Behavior::DeposedPrimary | Behavior::BlockedPrimary if self.overlap_left(request).is_none() => {
                self.primary
            }
            other if other.needs_replicas() && request.node == self.odd && is_read(request.op) => self.odd,
            _ => self.primary,
        }
    }

    fn decide(&self, request: &Request<'_>) -> Decision {
        let state = &self.replicas[self.replica_of(request)];
        let kept = if self.behavior == Behavior::LongHolds { LEASE * LEASES_KEPT } else { LEASE };
        let ignores_holders = self.behavior == Behavior::GrantsTwice && self.requests.is_multiple_of(ONE_IN);
        // Without isolation, the later reads of a transaction see the writes that are under way.
        let is_later = Cell::new(false);
        let read = |name: &str| {
            let is_dirty = is_later.replace(true) && self.behavior == Behavior::NoIsolation;
            is_dirty.then(|| self.unapplied(name)).flatten().unwrap_or_else(|| state.register(&name.into()))
        };
        state
            .decide_on_lock(request, kept, ignores_holders)
            .or_else(|| state.decide_on_batch(request))
            .unwrap_or_else(|| state.decide(request.op, &read))
    }

    fn unapplied(&self, register: &str) -> Option<Value> {
        self.later.values().flatten().rev().find_map(|later| match later {
            Later::Change { change: Change::Put(key, value), .. } if *key == register => Some(value.clone()),
            _ => None,
        })
    }

    /// Does with the changes of a request whatever the behavior demands.
    fn change(&mut self, request: &Request<'_>, answer: Value, mut changes: Vec<Change>) -> Answer {
        self.changes += 1;
        let (now, replica, count) = (request.now, self.replica_of(request), self.changes);
        let kept = || Kept { node: request.node, client: request.client, op: request.op.clone() };
        let (is_affected, mut answer) = (count.is_multiple_of(ONE_IN), Answer::ok(answer));
        match (self.behavior, &changes[..]) {
            (Behavior::ForgetsWrites, _) => changes.clear(),
            (Behavior::LaggingReplica | Behavior::StaleNode, _) if count <= HEALTHY_FOR => {
                self.apply(self.odd, &changes);
            }
            (Behavior::DeposedPrimary, _) if count <= HEALTHY_FOR => {
                self.apply(self.odd, &changes);
                self.resigns_at = (count == HEALTHY_FOR).then_some(now + OVERLAP);
            }
            (Behavior::BlockedPrimary, _) if self.resigns_at.is_none() => self.apply(self.odd, &changes),
            (Behavior::LaggingReplica, _) => {
                changes.iter().for_each(|change| self.defer(now + LAG, self.odd, change.clone()));
            }
            (Behavior::NoIsolation, _) => {
                for change in changes.drain(..) {
                    // The delays vary, so that the writes of two requests can land in opposite orders.
                    answer.delay += STEP * (1 + count as u32 % 3);
                    self.defer(now + answer.delay, replica, change);
                }
            }
            _ if !is_affected => {}
            (Behavior::LosesWrites, _) | (Behavior::RepeatsAndDeletes, [Change::Dequeue(_)]) => {
                changes.clear()
            }
            (Behavior::RepeatsAndDeletes, _) => changes.retain(|it| !matches!(it, Change::Commit(..))),
            (Behavior::SkipsMessages, [Change::Commit(key, offset), ..]) => {
                changes.push(Change::Commit(key.clone(), offset.saturating_add(1)));
            }
            (Behavior::LateRequests, _) => {
                let delay = Duration::from_secs(1 + count / ONE_IN % LATEST_REQUEST_SECONDS);
                self.later.entry(now + delay).or_default().push(Later::Request(kept()));
                return Answer::NONE;
            }
            (Behavior::HoldsMessages, [Change::Dequeue(element)]) => {
                self.defer(now + MESSAGE_HOLD, replica, Change::Enqueue(element.clone()));
                answer = Answer::fail("the connection broke before the message arrived");
            }
            (Behavior::AppliesTwice, _) => self.repeats.push_back((count + REPEAT_AFTER, kept())),
            (Behavior::AppliesRefused, _) => answer = Answer::fail("aborted"),
            (Behavior::InventsValues, [.., last]) => changes.extend(invented(last, count)),
            (Behavior::NeverFinishes, [Change::Decide(txn, _)]) => {
                (changes, answer) = (vec![Change::Decide(txn.clone(), "prepared")], Answer::NONE);
            }
            _ => {}
        }
        self.apply(replica, &changes);
        if let Some((_, again)) = self.repeats.pop_front_if(|(due, _)| *due <= count) {
            self.execute(now, &again);
        }
        self.deliver_jobs(now);
        answer
    }

    /// Hands the stored jobs to the workers. A replica that only copies the primary delivers none.
    fn deliver_jobs(&mut self, now: Duration) {
        for (replica, state) in self.replicas.iter_mut().enumerate() {
            let delivers = replica == self.primary || self.behavior == Behavior::NeverReplicates;
            for job in state.jobs.drain(..).filter(|_| delivers) {
                self.deliveries += 1;
                let is_affected = self.deliveries.is_multiple_of(ONE_IN);
                self.workers.deliver(now, job, if is_affected { self.behavior } else { Behavior::Correct });
            }
        }
    }

    /// Returns what the workers have reported by `now`, with the time of each report.
    pub(super) fn reports(&mut self, now: Duration) -> &[(Duration, JobEvent)] {
        self.catch_up(now);
        self.workers.reports(now)
    }

    fn apply(&mut self, replica: usize, changes: &[Change]) {
        changes.iter().for_each(|change| self.replicas[replica].apply(change.clone()));
    }

    fn defer(&mut self, until: Duration, replica: usize, change: Change) {
        self.later.entry(until).or_default().push(Later::Change { replica, change });
    }

    /// Performs a request whose answer reaches no client.
    fn execute(&mut self, now: Duration, Kept { node, client, op }: &Kept) {
        if let Ok((_, changes)) = self.decide(&Request { now, node: *node, client: *client, op }) {
            self.apply(self.primary, &changes);
        }
    }

    fn catch_up(&mut self, now: Duration) {
        while let Some(due) = self.later.first_entry().filter(|due| *due.key() <= now) {
            let (time, all) = due.remove_entry();
            for later in all {
                match later {
                    Later::Request(kept) => self.execute(time, &kept),
                    Later::Change { replica, change } => self.replicas[replica].apply(change),
                }
            }
            self.deliver_jobs(time);
        }
    }

    fn leader(&self, request: &Request<'_>) -> Value {
        let term = 1 + (request.now.as_millis() / TERM.as_millis()) as usize;
        let leader = match self.behavior {
            Behavior::NeverReplicates => request.node,
            Behavior::GrantsTwice if self.requests.is_multiple_of(ONE_IN) => self.replicas.len(),
            _ => term % self.replicas.len(),
        };
        let name = |node: usize| Value::from(format!("n{}", node + 1));
        map([("leader", name(leader)), ("node", name(request.node)), ("term", term.into())])
    }

    /// Changes the order or the extent of the list that a read returns.
    fn present(&self, op: &Op, answer: Value) -> Value {
        let (f, mut items) = (op.f.as_str(), answer.as_list().unwrap_or_default().to_vec());
        let is_rows = op.value == "rows";
        match self.behavior {
            Behavior::ReordersLog if f == "txn" => return items.iter().map(with_swapped_list).collect(),
            Behavior::ReordersLog if is_rows || f == "poll" || f == "watch" => return swapped(&items),
            Behavior::AnyOrder if is_rows || f == "outcome" || (f == "read" && op.value.is_nil()) => {
                if is_rows {
                    let row = |(at, value): (usize, Value)| map([("sts", at.into()), ("val", value)]);
                    items = items.into_iter().enumerate().map(row).collect();
                }
                let by = self.requests as usize % items.len().max(1);
                items.reverse();
                items.rotate_left(by);
                return items.into();
            }
            Behavior::RepeatsAndDeletes if f == "watch" && items.len() > REVISIONS_KEPT => {
                let events = items.split_off(items.len() - REVISIONS_KEPT);
                let first = events[0].as_pair().map(|(revision, _)| revision.clone());
                return map([("compacted", first.into()), ("events", events.into())]);
            }
            _ => {}
        }
        answer
    }
}

/// Returns a change like this one, with a value that no client has sent.
fn invented(change: &Change, count: u64) -> Option<Change> {
    let number = INVENTED + count as i64 * 1_000;
    let value = Value::Int(number);
    Some(match change {
        Change::Put(key, _) => Change::Put(key.clone(), value),
        Change::Add(_) => Change::Add(value),
        Change::Enqueue(_) | Change::Dequeue(_) => Change::Enqueue(value),
        Change::Submit(_) => Change::Submit(number),
        Change::Append(log, _) => Change::Append(log.clone(), value),
        Change::Decide(_, outcome) => Change::Decide(value, outcome),
        Change::Commit(..) | Change::Lock(..) => return None,
    })
}

/// Swaps the last two entries.
fn swapped(entries: &[Value]) -> Value {
    let mut entries = entries.to_vec();
    if let [.., one, other] = &mut entries[..] {
        std::mem::swap(one, other);
    }
    entries.into()
}

fn with_swapped_list(step: &Value) -> Value {
    match step.as_triple() {
        Some((f, key, Value::List(elements))) => Value::list([f.clone(), key.clone(), swapped(elements)]),
        _ => step.clone(),
    }
}
