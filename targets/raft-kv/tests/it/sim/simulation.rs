//! Simulates a cluster, its network and its clients in virtual time from one seed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use raft_kv::api::{Failure, Request, Response, RoleName};
use raft_kv::bugs::Bugs;
use raft_kv::core::{Config, Envelope, Input, Message, Raft, Token};
use raft_kv::types::{Entry, Members, NodeId, Payload};
use serving::sim::EventQueue;

use super::check::{ClientChecker, Invariant, ServerChecker, Violation, violation};
use super::clients::Client;
use super::disk::{BadDisk, Disk};

/// The parameters of a simulation.
#[derive(Debug, Clone, Copy)]
pub struct Scenario {
    pub servers: usize,
    pub clients: usize,
    pub bugs: Bugs,
    /// The probability that a message is lost.
    pub loss: f64,
    pub duplication: f64,
    /// The maximum delay of a message.
    pub delay: Duration,
    pub snapshot_threshold: u64,
    /// The maximum pause between a client's operations.
    pub think_time: Duration,
    pub op_timeout: Duration,
    /// Whether a client repeats a command that was not answered, in its session.
    pub retry: bool,
    /// Whether only what clients can see counts as a violation.
    pub client_visible_only: bool,
    /// Whether chaos includes membership changes and lost disks.
    pub changing_members: bool,
    /// Whether a server keeps its ID after losing its disk, which is unsafe.
    pub reuses_identity: bool,
}

impl Scenario {
    pub fn new(servers: usize) -> Self {
        Scenario {
            servers,
            clients: 4,
            bugs: Bugs::default(),
            loss: 0.02,
            duplication: 0.02,
            delay: Duration::from_millis(15),
            snapshot_threshold: 40,
            think_time: Duration::from_millis(40),
            op_timeout: Duration::from_millis(700),
            retry: true,
            client_visible_only: false,
            changing_members: false,
            reuses_identity: false,
        }
    }
}

pub struct Server {
    pub disk: Disk,
    pub raft: Option<Raft>,
    /// The initial membership.
    pub founders: Members,
    /// Whether the disk is lost, so that the server never runs again.
    pub gone: bool,
    /// Incremented by each crash. Events for earlier incarnations are ignored.
    incarnation: u64,
    persisted: u64,
    held: VecDeque<(u64, Envelope)>,
    disk_free_at: Duration,
    tick_at: Duration,
}

impl Server {
    /// Creates a server with an empty disk.
    pub fn new(founders: Members) -> Self {
        Server {
            disk: Disk::default(),
            raft: None,
            founders,
            gone: false,
            incarnation: 0,
            persisted: 0,
            held: VecDeque::new(),
            disk_free_at: Duration::ZERO,
            tick_at: Duration::MAX,
        }
    }
}

pub enum Event {
    Deliver(NodeId, NodeId, Message),
    Fsynced(NodeId, u64, u64),
    Tick(NodeId, u64),
    Request(usize, u64, NodeId, Request),
    Response(usize, u64, Response),
    Timeout(usize, u64),
    Begin(usize),
}

pub struct Simulation {
    pub scenario: Scenario,
    pub rng: ChaCha8Rng,
    pub now: Duration,
    pub servers: BTreeMap<NodeId, Server>,
    pub clients: Vec<Client>,
    queue: EventQueue<Event>,
    /// The cut links, as `(from, to)` pairs.
    pub cut: BTreeSet<(NodeId, NodeId)>,
    pub tokens: BTreeMap<(NodeId, Token), (usize, u64)>,
    pub last_token: u64,
    pub last_value: i64,
    server_checker: ServerChecker,
    pub client_checker: ClientChecker,
    /// The number of successful client operations.
    pub finished: u64,
    /// Membership changes applied, counted at every server.
    pub changes: usize,
    pub lost_disks: u32,
    /// The number of snapshots installed on followers.
    pub installs: usize,
}

impl Simulation {
    pub fn new(scenario: Scenario, seed: u64) -> Self {
        let ids = (1..=scenario.servers).map(|n| format!("n{n}").parse().expect("a name"));
        let ids: Vec<NodeId> = ids.collect();
        let founders: Members = ids.iter().map(|id| (*id, String::new())).collect();
        let mut sim = Simulation {
            scenario,
            rng: ChaCha8Rng::seed_from_u64(seed),
            now: Duration::ZERO,
            servers: ids.iter().map(|id| (*id, Server::new(founders.clone()))).collect(),
            clients: (0..scenario.clients).map(|n| Client::new(ids[n % ids.len()])).collect(),
            queue: EventQueue::default(),
            cut: BTreeSet::new(),
            tokens: BTreeMap::new(),
            last_token: 0,
            last_value: 0,
            server_checker: ServerChecker::default(),
            client_checker: ClientChecker::default(),
            finished: 0,
            changes: 0,
            lost_disks: 0,
            installs: 0,
        };
        for id in ids {
            sim.start(id);
        }
        for n in 0..scenario.clients {
            sim.at(Duration::from_millis(1), Event::Begin(n));
        }
        sim
    }

    /// Returns the servers that still have a disk.
    pub fn present(&self) -> impl Iterator<Item = (&NodeId, &Server)> {
        self.servers.iter().filter(|(_, server)| !server.gone)
    }

    pub fn ids(&self) -> Vec<NodeId> {
        self.present().map(|(id, _)| *id).collect()
    }

    pub fn is_up(&self, id: NodeId) -> bool {
        self.servers[&id].raft.is_some()
    }

    /// Returns the servers that consider themselves leader, highest term first.
    pub fn leaders(&self) -> Vec<(u64, NodeId)> {
        let rafts = self.servers.iter().filter_map(|(id, s)| Some((id, s.raft.as_ref()?)));
        let leading = rafts.filter(|(_, raft)| raft.role_name() == RoleName::Leader);
        let mut leaders: Vec<_> = leading.map(|(id, raft)| (raft.term(), *id)).collect();
        leaders.sort_unstable_by(|a, b| b.cmp(a));
        leaders
    }

    pub fn start(&mut self, id: NodeId) {
        let mut config = Config::new(id);
        config.snapshot_threshold = self.scenario.snapshot_threshold;
        config.snapshot_chunk = 100;
        config.bugs = self.scenario.bugs;
        let seed = self.rng.random();
        let server = self.servers.get_mut(&id).expect("a server");
        let durable = server.disk.open();
        let raft = Raft::new(config, server.founders.clone(), durable, seed, self.now);
        server.raft = Some(raft.expect("its own snapshot"));
        server.tick_at = Duration::MAX;
        self.schedule_tick(id);
    }

    /// Kills a server. With `power_cut`, it also loses unsynced writes.
    pub fn kill(&mut self, id: NodeId, power_cut: bool) {
        let now = self.now;
        let server = self.servers.get_mut(&id).expect("a server");
        if server.raft.take().is_none() && !power_cut {
            return;
        }
        server.incarnation += 1;
        server.persisted = 0;
        server.held.clear();
        server.disk.crash(power_cut, &mut self.rng);
        server.disk_free_at = now;
        // Its clients see the connection close.
        let open: Vec<_> = self.tokens.keys().filter(|(server, _)| *server == id).copied().collect();
        for key in open {
            if let Some((client, attempt)) = self.tokens.remove(&key) {
                let failure = Failure::Indefinite("connection closed".to_owned());
                let answer = Event::Response(client, attempt, Response::Failed(failure));
                self.at(Duration::from_micros(300), answer);
            }
        }
    }

    /// Makes every fsync of this server fail until it restarts.
    pub fn fail_fsyncs(&mut self, id: NodeId) {
        self.servers.get_mut(&id).expect("a server").disk.is_bad = true;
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

    /// Advances virtual time.
    pub fn run(&mut self, time: Duration) -> Result<(), Violation> {
        let end = self.now + time;
        while let Some((at, event)) = self.queue.pop_due(end) {
            self.now = at;
            self.handle(event)?;
        }
        self.now = end;
        Ok(())
    }

    /// Heals all faults, then checks that clients make progress and see all acknowledged writes.
    pub fn settle(&mut self) -> Result<(), Violation> {
        self.cut.clear();
        self.scenario.loss = 0.0;
        for id in self.ids() {
            self.servers.get_mut(&id).expect("a server").disk.is_bad = false;
            if !self.is_up(id) {
                self.start(id);
            }
        }
        // Allow time for recovery, then measure progress.
        self.run(Duration::from_secs(3))?;
        if self.scenario.changing_members {
            self.repair_members()?;
        }
        let before = self.finished;
        self.run(Duration::from_secs(2))?;
        let done = self.finished - before;
        if done < 4 * self.clients.len() as u64 {
            return self.internal_violation(Invariant::Liveness, format!("only {done} operations completed"));
        }
        self.compare_machines()
    }

    /// Checks that servers with the same applied index have the same state.
    fn compare_machines(&self) -> Result<(), Violation> {
        let mut by_index = BTreeMap::new();
        for (id, raft) in self.servers.iter().filter_map(|(id, s)| Some((id, s.raft.as_ref()?))) {
            let (first, machine) = by_index.entry(raft.applied()).or_insert((id, raft.machine()));
            if *machine != raft.machine() {
                let message = format!("{first} and {id} differ at {}", raft.applied());
                return self.internal_violation(Invariant::StateMachineSafety, message);
            }
        }
        Ok(())
    }

    fn internal_violation(&self, invariant: Invariant, message: String) -> Result<(), Violation> {
        if self.scenario.client_visible_only && !invariant.is_visible() {
            return Ok(());
        }
        violation(invariant, message)
    }

    pub fn at(&mut self, delay: Duration, event: Event) {
        self.queue.push(self.now + delay, event);
    }

    fn handle(&mut self, event: Event) -> Result<(), Violation> {
        match event {
            Event::Deliver(from, to, message) => {
                if !self.cut.contains(&(from, to)) {
                    self.input(to, Input::Message { from, message })?;
                }
            }
            Event::Fsynced(id, incarnation, batch) => {
                let server = self.servers.get_mut(&id).expect("a server");
                if server.incarnation == incarnation {
                    match server.disk.fsync(batch, self.scenario.bugs) {
                        Ok(()) => {
                            server.persisted = batch;
                            self.input(id, Input::Persisted { batch })?;
                        }
                        // A real server exits after a failed fsync.
                        Err(BadDisk) => self.kill(id, false),
                    }
                }
            }
            Event::Tick(id, incarnation) => {
                let server = self.servers.get_mut(&id).expect("a server");
                if server.incarnation == incarnation && server.tick_at <= self.now {
                    server.tick_at = Duration::MAX;
                    self.input(id, Input::Tick)?;
                }
            }
            Event::Request(client, attempt, to, request) => self.ask(client, attempt, to, request)?,
            Event::Response(client, attempt, response) => self.answered(client, attempt, response)?,
            Event::Timeout(client, attempt) => {
                if self.clients[client].attempt == attempt {
                    let failure = Failure::Indefinite("no answer".to_owned());
                    self.answered(client, attempt, Response::Failed(failure))?;
                }
            }
            Event::Begin(client) => self.begin(client),
        }
        Ok(())
    }

    pub fn input(&mut self, id: NodeId, input: Input) -> Result<(), Violation> {
        let now = self.now;
        let lazy = !matches!(input, Input::Tick) && self.rng.random_bool(0.1);
        let server = self.servers.get_mut(&id).expect("a server");
        let Some(raft) = &mut server.raft else {
            return Ok(());
        };
        raft.step(now, input);
        if !lazy {
            self.flush(id)?;
        }
        self.schedule_tick(id);
        Ok(())
    }

    fn flush(&mut self, id: NodeId) -> Result<(), Violation> {
        let client_visible_only = self.scenario.client_visible_only;
        loop {
            let server = self.servers.get_mut(&id).expect("a server");
            let Some(raft) = &mut server.raft else {
                return Ok(());
            };
            let out = raft.flush();
            if !client_visible_only {
                let server_checker = &mut self.server_checker;
                server_checker.writes(id, &server.disk.written, &out.persist)?;
                server_checker.leads(id, raft)?;
                server_checker.applies(id, &out.applied)?;
            }
            // The first entry only records the initial members.
            let is_change = |e: &&Entry| matches!(e.payload, Payload::Members(_)) && e.index > 1;
            self.changes += out.applied.iter().filter(is_change).count();
            let is_install =
                |e: &&raft_kv::core::Event| matches!(e, raft_kv::core::Event::SnapshotInstalled { .. });
            self.installs += out.events.iter().filter(is_install).count();
            if !out.persist.is_empty() {
                server.disk.write(out.batch, out.persist);
                let latency = Duration::from_micros(self.rng.random_range(100..4000));
                server.disk_free_at = server.disk_free_at.max(self.now) + latency;
                let delay = server.disk_free_at - self.now;
                let fsynced = Event::Fsynced(id, server.incarnation, out.batch);
                self.at(delay, fsynced);
            }
            for envelope in out.send {
                self.send(id, envelope);
            }
            for (token, response) in out.responses {
                if let Some((client, attempt)) = self.tokens.remove(&(id, token)) {
                    let delay = Duration::from_micros(self.rng.random_range(50..1000));
                    self.at(delay, Event::Response(client, attempt, response));
                }
            }
            let server = self.servers.get_mut(&id).expect("a server");
            let held = out.send_when_durable.into_iter().map(|e| (out.batch, e));
            server.held.extend(held);
            let mut ready = Vec::new();
            while server.held.front().is_some_and(|(b, _)| *b <= server.persisted) {
                ready.extend(server.held.pop_front());
            }
            let mut own = Vec::new();
            for (_, envelope) in ready {
                if envelope.to == id {
                    own.push(envelope.message);
                } else {
                    self.send(id, envelope);
                }
            }
            if own.is_empty() {
                return Ok(());
            }
            let now = self.now;
            let server = self.servers.get_mut(&id).expect("a server");
            if let Some(raft) = &mut server.raft {
                for message in own {
                    raft.step(now, Input::Message { from: id, message });
                }
            }
        }
    }

    fn schedule_tick(&mut self, id: NodeId) {
        let now = self.now;
        let server = self.servers.get_mut(&id).expect("a server");
        let Some(raft) = &server.raft else {
            return;
        };
        let due = raft.next_deadline().max(now);
        if due < server.tick_at {
            server.tick_at = due;
            let tick = Event::Tick(id, server.incarnation);
            self.at(due - now, tick);
        }
    }

    fn send(&mut self, from: NodeId, envelope: Envelope) {
        let Envelope { to, message } = envelope;
        if self.cut.contains(&(from, to)) || self.rng.random_bool(self.scenario.loss) {
            return;
        }
        if self.rng.random_bool(self.scenario.duplication) {
            let late = self.rng.random_range(Duration::ZERO..20 * self.scenario.delay);
            self.at(late, Event::Deliver(from, to, message.clone()));
        }
        let least = Duration::from_micros(100);
        let delay = self.rng.random_range(least..self.scenario.delay.max(2 * least));
        self.at(delay, Event::Deliver(from, to, message));
    }
}
