//! A cluster, its network and its disks in virtual time: a seed decides everything, so whatever goes
//! wrong is replayed by its seed.
//!
//! Clients are whoever calls [`Cluster::next`]: they ask, and are told what became of it. [`scenario`] has
//! some that use registers, with faults around them.

mod disk;
pub mod scenario;

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap, VecDeque};
use std::time::Duration;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::core::{Core, Envelope, Input, Now, Outputs, Token};
use crate::identity::NodeId;
use crate::store::{Stored, Syncing, Write};
use disk::Disk;

#[doc(hidden)]
pub use crate::compat::sim::*;

/// When the world begins, since 1970.
const EPOCH: Duration = Duration::from_secs(1_700_000_000);

/// What the network does to each message.
#[derive(Clone, Copy, Debug)]
pub struct LinkConditions {
    /// Chance that a message is lost.
    pub loss: f64,
    /// Chance that it comes twice; the second may come much later.
    pub duplication: f64,
    /// Longest delay.
    pub delay: Duration,
}

impl Default for LinkConditions {
    fn default() -> Self {
        LinkConditions { loss: 0.02, duplication: 0.02, delay: Duration::from_millis(10) }
    }
}

/// What a server is made from.
#[derive(Debug)]
pub struct Startup<'a> {
    /// Who it is.
    pub id: NodeId,
    /// What is on its disk.
    pub stored: &'a Stored,
    /// For its random choices.
    pub seed: u64,
    /// Whether its disk was empty and the cluster was running already.
    pub joins: bool,
}

/// What a server loses when it dies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashKind {
    /// What it had in memory.
    Kill,
    /// Also what was written and not fsynced.
    PowerFailure,
}

/// Something that happened to a client.
#[derive(Clone, Debug)]
pub enum ClientEvent<R> {
    /// What became of a request.
    Answered {
        /// The number that [`Cluster::ask`] gave.
        ask: u64,
        /// The answer.
        answer: Answer<R>,
    },
    /// The time that a client had asked to be woken at has come.
    Woke(u64),
}

/// What became of a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer<R> {
    /// The server answered.
    Response(R),
    /// Nobody listens there: it was not sent.
    Refused,
    /// The server died with it.
    Closed,
}

/// Makes a core.
type CoreFactory<C> = Box<dyn Fn(Startup<'_>) -> C>;

/// Servers of one kind, and the network between them.
pub struct Cluster<C: Core> {
    /// Now, since the world began.
    pub now: Duration,
    /// The chances of this world, also for whoever makes its faults.
    pub rng: ChaCha8Rng,
    /// What the network does.
    pub weather: LinkConditions,
    /// Directed pairs that cannot talk.
    pub cut: BTreeSet<(NodeId, NodeId)>,
    /// When servers take for durable what they have written.
    pub syncing: Syncing,
    make: CoreFactory<C>,
    servers: BTreeMap<NodeId, Server<C>>,
    queue: BinaryHeap<Reverse<Event<C>>>,
    numbers: u64,
    /// Requests that have no answer yet, by server and token.
    open: HashMap<(NodeId, Token), u64>,
}

struct Server<C: Core> {
    core: Option<C>,
    disk: Disk,
    joins: bool,
    /// Counts lives: events for an earlier life are void.
    incarnation: u64,
    started: Duration,
    persisted: u64,
    held: VecDeque<(u64, Envelope<C::Message>)>,
    disk_free_at: Duration,
    tick_at: Duration,
    /// What came while it was paused.
    paused: Option<Vec<EventKind<C>>>,
    /// How far its wall clock is ahead, in microseconds.
    ahead_us: i64,
}

enum EventKind<C: Core> {
    Deliver { from: NodeId, to: NodeId, message: C::Message },
    Fsynced { id: NodeId, incarnation: u64, batch: u64 },
    Tick { id: NodeId, incarnation: u64 },
    Request { id: NodeId, ask: u64, request: C::Request },
    Notify(ClientEvent<C::Response>),
}

struct Event<C: Core> {
    at: Duration,
    number: u64,
    kind: EventKind<C>,
}

impl<C: Core> PartialEq for Event<C> {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl<C: Core> Eq for Event<C> {}

impl<C: Core> PartialOrd for Event<C> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<C: Core> Ord for Event<C> {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.at, self.number).cmp(&(other.at, other.number))
    }
}

impl<C: Core<Write = Write>> Cluster<C> {
    /// A world without servers, in which `make` makes them.
    pub fn new(seed: u64, make: impl Fn(Startup<'_>) -> C + 'static) -> Self {
        Cluster {
            now: Duration::ZERO,
            rng: ChaCha8Rng::seed_from_u64(seed),
            weather: LinkConditions::default(),
            cut: BTreeSet::new(),
            syncing: Syncing::Always,
            make: Box::new(make),
            servers: BTreeMap::new(),
            queue: BinaryHeap::new(),
            numbers: 0,
            open: HashMap::new(),
        }
    }

    /// Starts a server with an empty disk: as a founder, or to join those that run.
    pub fn add(&mut self, id: NodeId, joins: bool) {
        let server = Server {
            core: None,
            disk: Disk::default(),
            joins,
            incarnation: 0,
            started: self.now,
            persisted: 0,
            held: VecDeque::new(),
            disk_free_at: Duration::ZERO,
            tick_at: Duration::MAX,
            paused: None,
            ahead_us: 0,
        };
        self.servers.insert(id, server);
        self.start(id);
    }

    /// Takes a server away with its disk.
    pub fn remove(&mut self, id: NodeId) {
        self.kill(id, CrashKind::PowerFailure);
        self.servers.remove(&id);
    }

    /// Everybody who has a disk.
    pub fn ids(&self) -> Vec<NodeId> {
        self.servers.keys().copied().collect()
    }

    /// The core of a server, if it runs.
    pub fn core(&self, id: NodeId) -> Option<&C> {
        self.servers.get(&id)?.core.as_ref()
    }

    /// Starts a server that has a disk and does not run.
    pub fn start(&mut self, id: NodeId) {
        let seed = self.rng.random();
        let now = self.now;
        let Some(server) = self.servers.get_mut(&id).filter(|server| server.core.is_none()) else { return };
        let joins = server.joins;
        server.core = Some((self.make)(Startup { id, stored: server.disk.open(), seed, joins }));
        server.started = now;
        server.tick_at = Duration::MAX;
        self.flush(id);
        self.schedule_tick(id);
    }

    /// Lets a server die, if it runs.
    pub fn kill(&mut self, id: NodeId, crash: CrashKind) {
        let now = self.now;
        let Some(server) = self.servers.get_mut(&id) else { return };
        if server.core.take().is_none() && crash == CrashKind::Kill {
            return;
        }
        server.incarnation += 1;
        server.persisted = 0;
        server.held.clear();
        server.paused = None;
        server.disk.crash(crash, &mut self.rng);
        server.disk_free_at = now;
        // Its clients see the connection close.
        let mut open: Vec<_> =
            self.open.extract_if(|(server, _), _| *server == id).map(|(_, ask)| ask).collect();
        open.sort_unstable();
        for ask in open {
            self.at(
                Duration::from_micros(300),
                EventKind::Notify(ClientEvent::Answered { ask, answer: Answer::Closed }),
            );
        }
    }

    /// Stops a server where it is, as SIGSTOP does.
    pub fn pause(&mut self, id: NodeId) {
        if let Some(server) = self.servers.get_mut(&id).filter(|server| server.core.is_some()) {
            server.paused.get_or_insert_default();
        }
    }

    /// Lets a paused server go on.
    pub fn resume(&mut self, id: NodeId) {
        let missed = self.servers.get_mut(&id).and_then(|server| server.paused.take());
        for kind in missed.into_iter().flatten() {
            self.at(Duration::ZERO, kind);
        }
    }

    /// Sets a server's wall clock so far ahead of the true time, or behind it.
    pub fn skew(&mut self, id: NodeId, ahead_us: i64) {
        if let Some(server) = self.servers.get_mut(&id) {
            server.ahead_us = ahead_us;
        }
    }

    /// Cuts all links between `side` and the others.
    pub fn isolate(&mut self, side: &[NodeId]) {
        for a in self.ids() {
            for b in self.ids() {
                if side.contains(&a) != side.contains(&b) {
                    self.cut.insert((a, b));
                }
            }
        }
    }

    /// Sends a client's request, and gives the number that the answer will bear.
    pub fn ask(&mut self, id: NodeId, request: C::Request) -> u64 {
        let delay = Duration::from_micros(self.rng.random_range(50..1000));
        let ask = self.numbers + 1;
        self.at(delay, EventKind::Request { id, ask, request });
        ask
    }

    /// Tells a client when this much time has passed, by the number that it gives.
    pub fn wake(&mut self, after: Duration) -> u64 {
        let number = self.numbers + 1;
        self.at(after, EventKind::Notify(ClientEvent::Woke(number)));
        number
    }

    /// Lets time pass until something happens to a client, or at most until `until`.
    pub fn next(&mut self, until: Duration) -> Option<ClientEvent<C::Response>> {
        while let Some(Reverse(next)) = self.queue.peek()
            && next.at <= until
            && let Some(Reverse(event)) = self.queue.pop()
        {
            self.now = event.at;
            if let Some(client_event) = self.handle(event.kind) {
                return Some(client_event);
            }
        }
        self.now = self.now.max(until);
        None
    }

    fn at(&mut self, delay: Duration, kind: EventKind<C>) {
        self.numbers += 1;
        self.queue.push(Reverse(Event { at: self.now + delay, number: self.numbers, kind }));
    }

    fn handle(&mut self, kind: EventKind<C>) -> Option<ClientEvent<C::Response>> {
        let id = match &kind {
            EventKind::Deliver { to: id, .. }
            | EventKind::Fsynced { id, .. }
            | EventKind::Tick { id, .. }
            | EventKind::Request { id, .. } => *id,
            EventKind::Notify(_) => match kind {
                EventKind::Notify(client_event) => return Some(client_event),
                _ => return None,
            },
        };
        if let Some(paused) = self.servers.get_mut(&id).and_then(|server| server.paused.as_mut()) {
            paused.push(kind);
            return None;
        }
        match kind {
            EventKind::Deliver { from, to, message } => {
                if !self.cut.contains(&(from, to)) {
                    self.input(to, Input::Message { from, message });
                }
            }
            EventKind::Fsynced { id, incarnation, batch } => {
                let syncing = self.syncing;
                if let Some(server) =
                    self.servers.get_mut(&id).filter(|server| server.incarnation == incarnation)
                {
                    server.disk.fsync(batch, syncing);
                    server.persisted = batch;
                    self.input(id, Input::Persisted { batch });
                }
            }
            EventKind::Tick { id, incarnation } => {
                let now = self.now;
                let due =
                    |server: &&mut Server<C>| server.incarnation == incarnation && server.tick_at <= now;
                if let Some(server) = self.servers.get_mut(&id).filter(due) {
                    server.tick_at = Duration::MAX;
                    self.input(id, Input::Tick);
                }
            }
            EventKind::Request { id, ask, request } => {
                if self.core(id).is_none() {
                    return Some(ClientEvent::Answered { ask, answer: Answer::Refused });
                }
                let token = Token(ask);
                self.open.insert((id, token), ask);
                self.input(id, Input::Request { token, request });
            }
            EventKind::Notify(_) => {}
        }
        None
    }

    fn input(&mut self, id: NodeId, input: Input<C>) {
        // Sometimes one flush serves many steps, as under load.
        let is_lazy = !matches!(input, Input::Tick | Input::Persisted { .. }) && self.rng.random_bool(0.1);
        let now = self.now;
        let Some(server) = self.servers.get_mut(&id) else { return };
        let at = server.clocks(now);
        let Some(core) = &mut server.core else { return };
        core.step(at, input);
        if !is_lazy {
            self.flush(id);
        }
        self.schedule_tick(id);
    }

    fn flush(&mut self, id: NodeId) {
        loop {
            let Some(server) = self.servers.get_mut(&id) else { return };
            let Some(core) = &mut server.core else { return };
            let Outputs { writes, send, send_when_durable, responses, peers_changed: _ } = core.flush();
            if !writes.is_empty() {
                let batch = server.disk.write(writes);
                let latency = Duration::from_micros(self.rng.random_range(100..4000));
                server.disk_free_at = server.disk_free_at.max(self.now) + latency;
                let (delay, incarnation) = (server.disk_free_at - self.now, server.incarnation);
                self.at(delay, EventKind::Fsynced { id, incarnation, batch });
            }
            let Some(server) = self.servers.get_mut(&id) else { return };
            let last = server.disk.last_batch();
            server.held.extend(send_when_durable.into_iter().map(|envelope| (last, envelope)));
            let mut leaving = send;
            while let Some((batch, _)) = server.held.front()
                && *batch <= server.persisted
                && let Some((_, envelope)) = server.held.pop_front()
            {
                leaving.push(envelope);
            }
            let (own, others): (Vec<_>, Vec<_>) = leaving.into_iter().partition(|e| e.to == id);
            others.into_iter().for_each(|envelope| self.send(id, envelope));
            for (token, response) in responses {
                if let Some(ask) = self.open.remove(&(id, token)) {
                    let delay = Duration::from_micros(self.rng.random_range(50..1000));
                    let answer = Answer::Response(response);
                    self.at(delay, EventKind::Notify(ClientEvent::Answered { ask, answer }));
                }
            }
            if own.is_empty() {
                return;
            }
            let now = self.now;
            let Some(server) = self.servers.get_mut(&id) else { return };
            let at = server.clocks(now);
            let Some(core) = &mut server.core else { return };
            for envelope in own {
                core.step(at, Input::Message { from: id, message: envelope.message });
            }
        }
    }

    fn schedule_tick(&mut self, id: NodeId) {
        let now = self.now;
        let Some(server) = self.servers.get_mut(&id) else { return };
        let Some(core) = &server.core else { return };
        let due = server.started.saturating_add(core.next_deadline()).max(now);
        if due < server.tick_at {
            server.tick_at = due;
            let incarnation = server.incarnation;
            self.at(due - now, EventKind::Tick { id, incarnation });
        }
    }

    fn send(&mut self, from: NodeId, envelope: Envelope<C::Message>) {
        let Envelope { to, message } = envelope;
        let LinkConditions { loss, duplication, delay } = self.weather;
        if self.cut.contains(&(from, to)) || self.rng.random_bool(loss) {
            return;
        }
        if self.rng.random_bool(duplication) {
            let late = self.rng.random_range(Duration::ZERO..20 * delay);
            self.at(late, EventKind::Deliver { from, to, message: message.clone() });
        }
        let least = Duration::from_micros(100);
        let delay = self.rng.random_range(least..delay.max(2 * least));
        self.at(delay, EventKind::Deliver { from, to, message });
    }
}

impl<C: Core> Server<C> {
    fn clocks(&self, now: Duration) -> Now {
        let wall = EPOCH + now;
        let ahead = Duration::from_micros(self.ahead_us.unsigned_abs());
        let wall = if self.ahead_us < 0 { wall.saturating_sub(ahead) } else { wall + ahead };
        Now { monotonic: now - self.started, wall }
    }
}
