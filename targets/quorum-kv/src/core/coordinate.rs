//! Coordinates client requests across the replicas.
//!
//! A read queries all replicas and takes the newest version once a quorum has responded. With blocking
//! read repair, it writes that version back before responding, so no later read returns an older one. A
//! write picks a stamp, which may require a query first, and completes when a quorum has persisted it.
//! With majority quorums and logical stamps, each key is an atomic register (Attiya, Bar-Noy and Dolev,
//! "Sharing Memory Robustly in Message-Passing Systems", 1995; for multiple writers, Lynch and
//! Shvartsman, 1997).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serving::internal::listed;
use serving::{NodeId, Token};
use tracing::info;

use super::layout::is_quorum;
use super::replica::KeySelector;
use super::{Call, Data, Node, OpId, words};
use crate::api::{Failure, Request, Response};
use crate::bugs::Bug;
use crate::config::{ReadRepair, Stamps};
use crate::version::{Stamp, Version, VersionVector, Versions};

/// After this time, requests are resent to silent replicas and also sent to fallback nodes.
const RETRY_INTERVAL: Duration = Duration::from_millis(150);

/// Values are limited because each is sent repeatedly in a single message.
const MAX_VALUE_BYTES: usize = 1 << 20;

/// The ID for background writes whose replies are ignored.
const BACKGROUND_OP: OpId = 0;

/// The operations in progress.
#[derive(Debug)]
pub(super) struct Operations {
    last_id: OpId,
    open: BTreeMap<OpId, Operation>,
}

impl Operations {
    pub(super) fn new(rng: &mut ChaCha8Rng) -> Self {
        // Start at a random ID so that replies from before a restart do not match new operations.
        Operations { last_id: rng.random::<u64>() >> 1, open: BTreeMap::new() }
    }

    pub(super) fn next_id(&mut self) -> OpId {
        self.last_id += 1;
        self.last_id
    }
}

#[derive(Debug)]
struct Operation {
    token: Token,
    goal: Goal,
    /// The quorum size that the client requested, if any.
    quorum: Option<usize>,
    wanted: KeySelector,
    phase: Phase,
    deadline: Duration,
    retry_at: Duration,
}

#[derive(Debug, Clone)]
enum Goal {
    Read,
    Scan,
    /// Reads the membership. A majority of each replica set must be in the same epoch.
    Members,
    Write {
        value: Option<String>,
        seen: Option<VersionVector>,
    },
    CompareAndSet {
        from: String,
        to: String,
    },
}

#[derive(Debug)]
enum Phase {
    /// Queries the replicas. Holds the responses so far.
    Querying(BTreeMap<NodeId, Data>),
    /// Writes `data` to the replicas. Those in `acked` have persisted it.
    Writing { data: Data, acked: BTreeSet<NodeId> },
}

impl Node {
    /// Starts coordinating a client request.
    pub(super) fn begin(&mut self, token: Token, request: Request) {
        if !self.is_member() {
            return self.fail(token, Failure::Unavailable("this node is not a member".to_owned()));
        }
        let quorum = match &request {
            Request::Read { quorum, .. } | Request::Write { quorum, .. } => *quorum,
            _ => None,
        };
        if quorum.is_some_and(|size| !(1..=self.config.copies).contains(&size)) {
            let reason =
                format!("the quorum must be between 1 and the replication factor, {}", self.config.copies);
            return self.fail(token, Failure::Refused(reason));
        }
        let (wanted, goal) = match request {
            Request::Read { key, .. } => (KeySelector::Key(key), Goal::Read),
            Request::Scan { prefix } => (KeySelector::Prefix(prefix), Goal::Scan),
            Request::Members => (KeySelector::Nothing, Goal::Members),
            Request::Write { value: Some(value), .. } | Request::CompareAndSet { to: value, .. }
                if value.len() > MAX_VALUE_BYTES =>
            {
                let reason = format!("a value may have at most {MAX_VALUE_BYTES} bytes");
                return self.fail(token, Failure::Refused(reason));
            }
            Request::Write { key, value, seen, .. } => (KeySelector::Key(key), Goal::Write { value, seen }),
            // BUG quorum.cas-by-read-then-write: attempts the operation instead of rejecting it.
            Request::CompareAndSet { key, from, to } if self.config.bugs.has(Bug::CasByReadThenWrite) => {
                (KeySelector::Key(key), Goal::CompareAndSet { from, to })
            }
            Request::CompareAndSet { .. } => {
                let reason = "compare-and-set requires consensus and is not supported";
                return self.fail(token, Failure::Refused(reason.to_owned()));
            }
            _ => return self.fail(token, Failure::Malformed("not a key-value request".to_owned())),
        };
        let id = self.operations.next_id();
        let now = self.now.monotonic;
        let operation = Operation {
            token,
            goal,
            quorum,
            wanted,
            phase: Phase::Querying(BTreeMap::new()),
            deadline: now + self.config.request_timeout,
            retry_at: now + RETRY_INTERVAL.min(self.config.request_timeout),
        };
        if let Goal::Write { value, seen } = &operation.goal
            && let KeySelector::Key(key) = &operation.wanted
            && !self.queries_before_writing()
        {
            let (key, value, seen) = (key.clone(), value.clone(), seen.clone());
            self.operations.open.insert(id, operation);
            let known = self.replica.get(&key).cloned().unwrap_or_default();
            let data = self.stamped(key, value, seen, known);
            return self.begin_write(id, data, BTreeSet::new());
        }
        self.operations.open.insert(id, operation);
        self.send_requests(id, false);
    }

    fn queries_before_writing(&self) -> bool {
        // BUG quorum.stamps-from-wall-clock: skips the query phase.
        self.config.stamps == Stamps::Logical && !self.config.bugs.has(Bug::StampsFromWallClock)
    }

    /// Returns the sizes of the operation's write and read quorums.
    fn quorum_sizes(&self, operation: &Operation) -> (usize, usize) {
        let (mut writes, mut reads) = (self.config.writes, self.config.reads);
        match (&operation.goal, operation.quorum) {
            (Goal::Read, Some(wanted)) => reads = wanted,
            (Goal::Write { .. }, Some(wanted)) => writes = wanted,
            _ => {}
        }
        // BUG quorum.one-replica-short: both quorums are too small by one.
        if self.config.bugs.has(Bug::OneReplicaShort) {
            return (writes.saturating_sub(1).max(1), reads.saturating_sub(1).max(1));
        }
        (writes, reads)
    }

    /// Returns whether fallback nodes count toward quorums.
    fn fallbacks_count(&self) -> bool {
        // BUG quorum.hints-count: they count even toward strict quorums.
        self.config.is_sloppy || self.config.bugs.has(Bug::HintsCount)
    }

    /// Creates a version that supersedes `known`, or the client's causal context if there is one.
    fn stamped(
        &mut self,
        key: String,
        value: Option<String>,
        seen: Option<VersionVector>,
        known: Versions,
    ) -> Data {
        // BUG quorum.ties-by-arrival: two writes may have the same stamp.
        let nonce = if self.config.bugs.has(Bug::TiesByArrival) { 0 } else { self.rng.random() };
        let mut versions = known;
        let stamp = match self.config.stamps {
            Stamps::Logical if self.queries_before_writing() => {
                Stamp::Last { time: versions.time() + 1, nonce }
            }
            Stamps::Logical | Stamps::WallClock => {
                Stamp::Last { time: self.now.wall.as_micros() as u64, nonce }
            }
            Stamps::Causal => {
                let all = versions.seen();
                let count = all.get(&self.config.id).copied().unwrap_or_default() + 1;
                Stamp::Causal { by: self.config.id, count, seen: seen.unwrap_or(all) }
            }
        };
        let new = Versions::one(Version { stamp, value });
        if self.config.stamps != Stamps::Causal {
            return Data::from([(key, new)]);
        }
        // A version vector entry covers all earlier writes of a coordinator, so a recipient also needs
        // those writes or their successors. The coordinator therefore sends the key's whole state, and
        // keeps it even if it is not a replica.
        versions.merge(&new);
        let data = Data::from([(key, versions)]);
        self.replica.merge(data.clone(), &mut self.out);
        data
    }

    /// Starts the write phase. The replicas in `acked` already have `data`.
    fn begin_write(&mut self, id: OpId, data: Data, acked: BTreeSet<NodeId>) {
        let Some(operation) = self.operations.open.get_mut(&id) else { return };
        operation.phase = Phase::Writing { data, acked };
        operation.retry_at = operation.deadline.min(self.now.monotonic + RETRY_INTERVAL);
        self.send_requests(id, false);
        self.advance(id);
    }

    /// Sends the current phase's request to each replica that has not responded. Also uses fallback
    /// nodes on a retry or if a replica is down.
    fn send_requests(&mut self, id: OpId, is_retry: bool) {
        let Some(operation) = self.operations.open.get(&id) else { return };
        let replicas: BTreeSet<NodeId> = self.layout.sets(&operation.wanted).into_iter().flatten().collect();
        let has_answered = |replica: &NodeId| match &operation.phase {
            Phase::Querying(found) => found.contains_key(replica),
            Phase::Writing { acked, .. } => acked.contains(replica),
        };
        let silent: Vec<NodeId> = replicas.iter().copied().filter(|id| !has_answered(id)).collect();
        let mut calls: Vec<(NodeId, Call)> = Vec::new();
        let mut fallbacks = match &operation.wanted {
            KeySelector::Key(key) => self.layout.fallbacks(key),
            KeySelector::Prefix(_) | KeySelector::Nothing => Vec::new(),
        };
        fallbacks.retain(|id| !replicas.contains(id) && !self.detector.is_down(*id));
        fallbacks.reverse();
        for replica in silent {
            calls.push((replica, self.request_for(id, operation, replica, None)));
            let is_query = matches!(operation.phase, Phase::Querying(_));
            if (is_retry || self.detector.is_down(replica))
                && (!is_query || self.fallbacks_count())
                && let Some(fallback) = fallbacks.pop()
            {
                calls.push((fallback, self.request_for(id, operation, replica, Some(replica))));
            }
        }
        for (to, call) in calls {
            match (&call, self.config.stamps) {
                // Persist the counter before sending it, so that it is never reused.
                (Call::Store { .. }, Stamps::Causal) => self.call_when_durable(to, call),
                _ => self.call(to, call),
            }
        }
    }

    /// Builds the request for `replica`, or for its fallback if `owner` is set.
    fn request_for(&self, op: OpId, operation: &Operation, replica: NodeId, owner: Option<NodeId>) -> Call {
        match &operation.phase {
            Phase::Querying(_) => Call::Fetch { op, wanted: operation.wanted.clone(), owner },
            Phase::Writing { data, .. } => Call::Store { op, data: self.share_of(replica, data), owner },
        }
    }

    /// Returns the part of `data` that `node` replicates.
    fn share_of(&self, node: NodeId, data: &Data) -> Data {
        let belongs = |key: &str| self.layout.replicas(key).contains(&node);
        data.iter().filter(|(key, _)| belongs(key)).map(|(key, v)| (key.clone(), v.clone())).collect()
    }

    pub(super) fn on_fetched(&mut self, op: OpId, from: NodeId, owner: Option<NodeId>, data: Data) {
        let replica = owner.unwrap_or(from);
        if let Some(Operation { phase: Phase::Querying(found), .. }) = self.operations.open.get_mut(&op) {
            // A replica and its fallback may both respond.
            let known = found.entry(replica).or_default();
            for (key, versions) in data {
                known.entry(key).or_default().merge(&versions);
            }
            self.log_fallback(op, from, owner);
            self.advance(op);
        }
    }

    pub(super) fn on_stored(&mut self, op: OpId, from: NodeId, owner: Option<NodeId>) {
        let counted = match owner {
            Some(owner) if self.fallbacks_count() => owner,
            Some(_) => return,
            None => from,
        };
        match self.operations.open.get_mut(&op) {
            Some(Operation { phase: Phase::Writing { acked, .. }, .. }) => {
                acked.insert(counted);
                self.log_fallback(op, from, owner);
                self.advance(op);
            }
            Some(_) => {}
            None => self.on_hints_delivered(op),
        }
    }

    fn log_fallback(&self, op: OpId, from: NodeId, owner: Option<NodeId>) {
        let Some(owner) = owner else { return };
        let Some(Operation { wanted, phase, .. }) = self.operations.open.get(&op) else { return };
        let (key, quorum) =
            (words::keys(wanted), if matches!(phase, Phase::Querying(_)) { "read" } else { "write" });
        info!(
            "counted {from} in place of {owner} for the {quorum} quorum of {key}, whose replicas are {}",
            listed(&self.layout.replicas(key), NodeId::to_string)
        );
    }

    /// Completes the current phase if a quorum has responded.
    fn advance(&mut self, id: OpId) {
        let Some(operation) = self.operations.open.get(&id) else { return };
        let sets = self.layout.sets(&operation.wanted);
        let (writes, mut reads) = self.quorum_sizes(operation);
        if matches!(operation.goal, Goal::Members) {
            reads = self.config.majority();
        }
        match &operation.phase {
            Phase::Writing { acked, .. } => {
                if is_quorum(&sets, writes, |id| acked.contains(id)) {
                    self.finish(id);
                }
            }
            Phase::Querying(found) => {
                if is_quorum(&sets, reads, |id| found.contains_key(id)) {
                    let found = found.clone();
                    self.decide(id, &found);
                }
            }
        }
    }

    /// Merges the query responses and starts the next phase.
    fn decide(&mut self, id: OpId, found: &BTreeMap<NodeId, Data>) {
        let Some(operation) = self.operations.open.get(&id) else { return };
        let mut newest = Data::new();
        for (key, versions) in found.values().flatten() {
            newest.entry(key.clone()).or_default().merge(versions);
        }
        let versions_of = |key: &String| newest.get(key).cloned().unwrap_or_default();
        match (operation.goal.clone(), operation.wanted.clone()) {
            (Goal::Write { value, seen }, KeySelector::Key(key)) => {
                let known = versions_of(&key);
                let data = self.stamped(key, value, seen, known);
                self.begin_write(id, data, BTreeSet::new());
            }
            (Goal::CompareAndSet { from, to }, KeySelector::Key(key)) => {
                let known = versions_of(&key);
                if !known.values().eq([from.as_str()]) {
                    return self.abort(id, Failure::mismatch());
                }
                let data = self.stamped(key, Some(to), None, known);
                self.begin_write(id, data, BTreeSet::new());
            }
            _ => self.write_back(id, found, newest),
        }
    }

    /// Repairs outdated replicas and completes the read.
    fn write_back(&mut self, id: OpId, found: &BTreeMap<NodeId, Data>, newest: Data) {
        let is_up_to_date = |node: NodeId, data: &Data| {
            let covers =
                |key: &String, versions: &Versions| data.get(key).is_some_and(|known| known.covers(versions));
            newest
                .iter()
                .all(|(key, versions)| covers(key, versions) || !self.layout.replicas(key).contains(&node))
        };
        let up_to_date: BTreeSet<NodeId> =
            found.iter().filter(|(node, data)| is_up_to_date(**node, data)).map(|(node, _)| *node).collect();
        // BUG quorum.no-write-back: disables read repair.
        let repair = match self.config.read_repair {
            _ if self.config.bugs.has(Bug::NoWriteBack) => ReadRepair::Off,
            repair => repair,
        };
        let Some(operation) = self.operations.open.get(&id) else { return };
        let sets = self.layout.sets(&operation.wanted);
        let is_safe = is_quorum(&sets, self.quorum_sizes(operation).0, |id| up_to_date.contains(id));
        if repair == ReadRepair::Blocking && !is_safe {
            return self.begin_write(id, newest, up_to_date);
        }
        if repair != ReadRepair::Off {
            for replica in found.keys().filter(|id| !up_to_date.contains(id)) {
                let data = self.share_of(*replica, &newest);
                self.call(*replica, Call::Store { op: BACKGROUND_OP, data, owner: None });
            }
        }
        if let Some(operation) = self.operations.open.get_mut(&id) {
            operation.phase = Phase::Writing { data: newest, acked: BTreeSet::new() };
        }
        self.finish(id);
    }

    fn finish(&mut self, id: OpId) {
        let Some(operation) = self.operations.open.remove(&id) else { return };
        let data = match operation.phase {
            Phase::Writing { data, .. } => data,
            Phase::Querying(_) => Data::new(),
        };
        let values = |versions: &Versions| versions.values().map(str::to_owned).collect::<Vec<_>>();
        let views = self.layout.views();
        let response = match operation.goal {
            Goal::Members if views.is_settled() => Response::Members(views.now.members.clone()),
            Goal::Members => {
                Response::Failed(Failure::Unavailable("a membership change is in progress".to_owned()))
            }
            Goal::Write { .. } | Goal::CompareAndSet { .. } => Response::Written,
            Goal::Read => {
                let versions = data.into_values().next().unwrap_or_default();
                Response::Found { values: values(&versions), seen: versions.seen() }
            }
            Goal::Scan => {
                let live = data.iter().filter(|(_, versions)| !versions.is_deleted());
                Response::Scanned(live.map(|(key, versions)| (key.clone(), values(versions))).collect())
            }
        };
        self.respond(operation.token, response);
    }

    fn abort(&mut self, id: OpId, failure: Failure) {
        if let Some(operation) = self.operations.open.remove(&id) {
            self.fail(operation.token, failure);
        }
    }

    /// Retries slow operations and fails those that have timed out.
    pub(super) fn retry_operations(&mut self) {
        let now = self.now.monotonic;
        let due = self.operations.open.iter().filter(|(_, operation)| operation.retry_at <= now);
        let due: Vec<OpId> = due.map(|(id, _)| *id).collect();
        for id in due {
            let Some(operation) = self.operations.open.get_mut(&id) else { continue };
            operation.retry_at = operation.deadline.min(now + RETRY_INTERVAL);
            if now < operation.deadline {
                self.send_requests(id, true);
                continue;
            }
            let (answers, may_take_effect) = match (&operation.phase, &operation.goal) {
                (Phase::Querying(found), _) => (found.len(), false),
                // Read repair writes no new value, so a failed read is definite.
                (Phase::Writing { acked, .. }, Goal::Read | Goal::Scan | Goal::Members) => {
                    (acked.len(), false)
                }
                (Phase::Writing { acked, .. }, _) => (acked.len(), true),
            };
            let reason = format!("only {answers} replicas answered in time");
            info!("gave up on {}: {reason}", words::keys(&operation.wanted));
            // BUG quorum.timeout-is-failure: reports an unknown outcome as a definite failure.
            let failure = match may_take_effect && !self.config.bugs.has(Bug::TimeoutIsFailure) {
                true => Failure::Indefinite(reason),
                false => Failure::Unavailable(reason),
            };
            self.abort(id, failure);
        }
    }

    /// Restarts all phases after a membership change. Responses from the old epoch no longer count.
    pub(super) fn restart_operations(&mut self) {
        let ids: Vec<OpId> = self.operations.open.keys().copied().collect();
        for id in ids {
            match self.operations.open.get_mut(&id).map(|operation| &mut operation.phase) {
                Some(Phase::Querying(found)) => found.clear(),
                Some(Phase::Writing { acked, .. }) => acked.clear(),
                None => {}
            }
            self.send_requests(id, false);
        }
    }
}
