//! The simulator that earlier releases exported, kept for their users. See `docs/about/compatibility.md`. Stormglass
//! itself uses [`simulator`](crate::simulator).
//!
//! The caller acts as the clients: it sends requests and receives the results from [`Cluster::next`].
//! [`scenario`] provides register clients and faults.

mod disk;
mod queue;
pub mod scenario;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::time::Duration;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::core::{Core, Envelope, Input, Now, Outputs, Token};
use crate::identity::NodeId;
use crate::store::{Stored, Syncing, Write};
use disk::Disk;
pub use queue::EventQueue;

#[doc(hidden)]
pub use crate::compat::sim_names::*;

/// The wall-clock time at which a simulation starts, since the Unix epoch.
const EPOCH: Duration = Duration::from_secs(1_700_000_000);

/// The loss, duplication and delay of all simulated links.
#[derive(Clone, Copy, Debug)]
pub struct LinkConditions {
    /// The probability that a message is lost.
    pub loss: f64,
    /// The probability that a message is duplicated. The copy may arrive much later.
    pub duplication: f64,
    /// The maximum delay of a message.
    pub delay: Duration,
}

impl Default for LinkConditions {
    fn default() -> Self {
        LinkConditions { loss: 0.02, duplication: 0.02, delay: Duration::from_millis(10) }
    }
}

/// The inputs for creating a core when a server starts.
#[derive(Debug)]
pub struct Startup<'a> {
    /// The ID of this server.
    pub id: NodeId,
    /// The contents of the server's disk.
    pub stored: &'a Stored,
    /// The seed for the core's random choices.
    pub seed: u64,
    /// Whether the server was added to a running cluster.
    pub joins: bool,
}

/// Determines which state a crash loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashKind {
    /// Loses the state in memory.
    Kill,
    /// Also loses unsynced writes.
    PowerFailure,
}

/// An event for a simulated client.
#[derive(Clone, Debug)]
pub enum ClientEvent<R> {
    /// A request has completed.
    Answered {
        /// The request number from [`Cluster::ask`].
        ask: u64,
        /// The response or connection error.
        answer: Answer<R>,
    },
    /// The timer with this number from [`Cluster::wake`] has fired.
    Woke(u64),
}

/// The result of a simulated request.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer<R> {
    /// The server responded.
    Response(R),
    /// The server was down, so the request was not sent.
    Refused,
    /// The server crashed while the request was pending.
    Closed,
}

type CoreFactory<C> = Box<dyn Fn(Startup<'_>) -> C>;

/// Simulated servers and the network between them.
pub struct Cluster<C: Core> {
    /// The virtual time since the start of the simulation.
    pub now: Duration,
    /// The source of all randomness, including the choice of faults.
    pub rng: ChaCha8Rng,
    /// The conditions that apply to every link.
    pub weather: LinkConditions,
    /// The cut links, as `(from, to)` pairs.
    pub cut: BTreeSet<(NodeId, NodeId)>,
    /// Whether writes are fsynced before they are reported as durable.
    pub syncing: Syncing,
    make: CoreFactory<C>,
    servers: BTreeMap<NodeId, Server<C>>,
    queue: EventQueue<Event<C>>,
    /// The pending requests by server and token.
    open: HashMap<(NodeId, Token), u64>,
}

struct Server<C: Core> {
    core: Option<C>,
    disk: Disk,
    joins: bool,
    /// Incremented by each crash. Events for earlier incarnations are ignored.
    incarnation: u64,
    started: Duration,
    persisted: u64,
    held: VecDeque<(u64, Envelope<C::Message>)>,
    disk_free_at: Duration,
    tick_at: Duration,
    /// `Some` while the server is paused, with the events deferred so far.
    paused: Option<Vec<Event<C>>>,
    /// The wall-clock offset in microseconds.
    ahead_us: i64,
}

enum Event<C: Core> {
    Deliver { from: NodeId, to: NodeId, message: C::Message },
    Fsynced { id: NodeId, incarnation: u64, batch: u64 },
    Tick { id: NodeId, incarnation: u64 },
    Request { id: NodeId, ask: u64, request: C::Request },
    Notify(ClientEvent<C::Response>),
}

impl<C: Core<Write = Write>> Cluster<C> {
    /// Creates an empty cluster. `make` creates a core whenever a server starts.
    pub fn new(seed: u64, make: impl Fn(Startup<'_>) -> C + 'static) -> Self {
        Cluster {
            now: Duration::ZERO,
            rng: ChaCha8Rng::seed_from_u64(seed),
            weather: LinkConditions::default(),
            cut: BTreeSet::new(),
            syncing: Syncing::Always,
            make: Box::new(make),
            servers: BTreeMap::new(),
            queue: EventQueue::default(),
            open: HashMap::new(),
        }
    }

    /// Adds and starts a server with an empty disk, as an initial member unless `joins` is set.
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

    /// Removes a server and its disk.
    pub fn remove(&mut self, id: NodeId) {
        self.kill(id, CrashKind::PowerFailure);
        self.servers.remove(&id);
    }

    /// Returns the IDs of all servers, running or not.
    pub fn ids(&self) -> Vec<NodeId> {
        self.servers.keys().copied().collect()
    }

    /// Returns the core of a running server.
    pub fn core(&self, id: NodeId) -> Option<&C> {
        self.servers.get(&id)?.core.as_ref()
    }

    /// Starts a stopped server.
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

    /// Crashes a server.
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
                Event::Notify(ClientEvent::Answered { ask, answer: Answer::Closed }),
            );
        }
    }

    /// Pauses a server, as SIGSTOP does.
    pub fn pause(&mut self, id: NodeId) {
        if let Some(server) = self.servers.get_mut(&id).filter(|server| server.core.is_some()) {
            server.paused.get_or_insert_default();
        }
    }

    /// Resumes a paused server.
    pub fn resume(&mut self, id: NodeId) {
        let missed = self.servers.get_mut(&id).and_then(|server| server.paused.take());
        for event in missed.into_iter().flatten() {
            self.at(Duration::ZERO, event);
        }
    }

    /// Sets the offset of a server's wall clock in microseconds.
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

    /// Sends a client request and returns the number that identifies its result.
    pub fn ask(&mut self, id: NodeId, request: C::Request) -> u64 {
        let delay = Duration::from_micros(self.rng.random_range(50..1000));
        let ask = self.queue.next_number();
        self.at(delay, Event::Request { id, ask, request });
        ask
    }

    /// Starts a client timer and returns its number.
    pub fn wake(&mut self, after: Duration) -> u64 {
        let number = self.queue.next_number();
        self.at(after, Event::Notify(ClientEvent::Woke(number)));
        number
    }

    /// Advances virtual time to the next client event, but not beyond `until`.
    pub fn next(&mut self, until: Duration) -> Option<ClientEvent<C::Response>> {
        while let Some((at, event)) = self.queue.pop_due(until) {
            self.now = at;
            if let Some(client_event) = self.handle(event) {
                return Some(client_event);
            }
        }
        self.now = self.now.max(until);
        None
    }

    fn at(&mut self, delay: Duration, event: Event<C>) {
        self.queue.push(self.now + delay, event);
    }

    fn handle(&mut self, event: Event<C>) -> Option<ClientEvent<C::Response>> {
        let id = match &event {
            Event::Deliver { to: id, .. }
            | Event::Fsynced { id, .. }
            | Event::Tick { id, .. }
            | Event::Request { id, .. } => *id,
            Event::Notify(_) => match event {
                Event::Notify(client_event) => return Some(client_event),
                _ => return None,
            },
        };
        if let Some(paused) = self.servers.get_mut(&id).and_then(|server| server.paused.as_mut()) {
            paused.push(event);
            return None;
        }
        match event {
            Event::Deliver { from, to, message } => {
                if !self.cut.contains(&(from, to)) {
                    self.input(to, Input::Message { from, message });
                }
            }
            Event::Fsynced { id, incarnation, batch } => {
                let syncing = self.syncing;
                if let Some(server) =
                    self.servers.get_mut(&id).filter(|server| server.incarnation == incarnation)
                {
                    server.disk.fsync(batch, syncing);
                    server.persisted = batch;
                    self.input(id, Input::Persisted { batch });
                }
            }
            Event::Tick { id, incarnation } => {
                let now = self.now;
                let due =
                    |server: &&mut Server<C>| server.incarnation == incarnation && server.tick_at <= now;
                if let Some(server) = self.servers.get_mut(&id).filter(due) {
                    server.tick_at = Duration::MAX;
                    self.input(id, Input::Tick);
                }
            }
            Event::Request { id, ask, request } => {
                if self.core(id).is_none() {
                    return Some(ClientEvent::Answered { ask, answer: Answer::Refused });
                }
                let token = Token(ask);
                self.open.insert((id, token), ask);
                self.input(id, Input::Request { token, request });
            }
            Event::Notify(_) => {}
        }
        None
    }

    fn input(&mut self, id: NodeId, input: Input<C>) {
        // Sometimes batch several steps into one flush, as a real server does under load.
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
                self.at(delay, Event::Fsynced { id, incarnation, batch });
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
                    self.at(delay, Event::Notify(ClientEvent::Answered { ask, answer }));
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
            self.at(due - now, Event::Tick { id, incarnation });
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
            self.at(late, Event::Deliver { from, to, message: message.clone() });
        }
        let least = Duration::from_micros(100);
        let delay = self.rng.random_range(least..delay.max(2 * least));
        self.at(delay, Event::Deliver { from, to, message });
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
