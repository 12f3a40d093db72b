//! A cluster with clients and faults, of which a history comes.
//!
//! Clients use registers whose values are numbers, none of which is written twice. What they saw is
//! written down as lines of a `history.jsonl`, so that nobody here needs to know who judges it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use rand::Rng;
use rand::seq::{IndexedRandom, SliceRandom};

use super::{Answer, ClientEvent, Cluster, CrashKind, Startup};
use crate::core::Core;
use crate::identity::{Members, NodeId};
use crate::store::{Syncing, Write};

#[doc(hidden)]
pub use crate::compat::scenario::*;

/// How long a client waits for what it wants.
const OP_TIMEOUT: Duration = Duration::from_millis(1500);

/// How long a client waits that has asked everybody in vain.
const ROUND_PAUSE: Duration = Duration::from_millis(20);

/// How many values a register is given; then clients go on to the next, so that checking stays fast.
const VALUES_PER_KEY: i64 = 60;

/// What happens to a world, now and then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Two halves that do not hear each other.
    Partition,
    /// Two halves that meet in one server.
    Bridge,
    /// Two halves, and then two others, without a moment of peace.
    Rolling,
    /// One server dies.
    Kill,
    /// All servers die, and lose what was not fsynced.
    PowerFailure,
    /// One server stands still.
    Pause,
    /// The wall clock of one server is wrong.
    Clock,
    /// A member leaves, or another comes.
    Membership,
}

/// What a world is like.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// How many servers found the cluster: `n1`, `n2`, …
    pub servers: usize,
    /// How many clients there are; each is at home at one server.
    pub clients: usize,
    /// What happens.
    pub faults: &'static [Fault],
    /// For how long.
    pub time: Duration,
    /// One in so many changes is a compare-and-set. 0: none.
    pub cas_one_in: u32,
    /// When servers take for durable what they have written.
    pub syncing: Syncing,
}

/// What a client does to a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Asks what is there.
    Read,
    /// Puts this there.
    Write(i64),
    /// Puts the second there if the first is.
    CompareAndSet(i64, i64),
}

/// A change of members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// This one leaves.
    Remove(NodeId),
    /// This one, who runs already, comes.
    Add(NodeId),
}

/// What an answer says of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It is done.
    Done,
    /// The register has this value, or none.
    Found(Option<i64>),
    /// It did not happen and never will.
    Failed,
    /// So it is, but another server may do it: the client asks the next.
    Elsewhere,
    /// It may have happened, or may yet.
    Unknown,
}

/// How clients speak to a kind of server.
pub struct ClientAdapter<C: Core> {
    /// What is asked for to act on the register of this name.
    pub request: fn(String, Action) -> C::Request,
    /// What is asked for to change members, where they can change.
    pub change: Option<fn(Change) -> C::Request>,
    /// What an answer means.
    pub outcome: fn(C::Response) -> Outcome,
    /// What it means that a server does not run.
    pub refused: Outcome,
}

/// A cluster, its clients, and what they have seen.
pub struct Simulation<C: Core> {
    /// The cluster.
    pub cluster: Cluster<C>,
    /// Changes of members that are done.
    pub changes: usize,
    /// Operations that are done.
    pub done: usize,
    scenario: Scenario,
    adapter: ClientAdapter<C>,
    clients: Vec<Client>,
    next_process: usize,
    history: String,
    events: usize,
    last_value: i64,
    last_operation: u64,
    /// Whom a number of the cluster concerns, and why.
    callbacks: BTreeMap<u64, Callback>,
    is_changing: bool,
    added_servers: u32,
    is_over: bool,
}

struct Client {
    process: usize,
    home: usize,
    pending: Option<Operation>,
}

struct Operation {
    number: u64,
    key: String,
    action: Action,
    /// How many servers were asked before the one that is asked now.
    tried: usize,
    is_in_flight: bool,
}

/// Why a client is called, or whoever changes the members.
#[derive(Clone, Copy, Debug)]
enum Callback {
    Begin { client: usize },
    Ask { client: usize, operation: u64 },
    Answer { client: usize, operation: u64 },
    Timeout { client: usize, operation: u64 },
    Changed(Change),
}

fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

impl<C: Core<Write = Write>> Simulation<C> {
    /// A world at its beginning. `make` makes servers, each from what it is born with and from the
    /// founders of its cluster: none, if it joins.
    pub fn new(
        scenario: Scenario,
        adapter: ClientAdapter<C>,
        seed: u64,
        make: impl Fn(Startup<'_>, Members) -> C + 'static,
    ) -> Self {
        // Any name of this form is one.
        let ids: Vec<NodeId> = (1..=scenario.servers).filter_map(|n| format!("n{n}").parse().ok()).collect();
        let founders: Members = ids.iter().map(|id| (*id, id.to_string())).collect();
        let mut cluster = Cluster::new(seed, move |startup: Startup<'_>| {
            let founders = if startup.joins { Members::new() } else { founders.clone() };
            make(startup, founders)
        });
        cluster.syncing = scenario.syncing;
        ids.iter().for_each(|id| cluster.add(*id, false));
        let mut sim = Simulation {
            cluster,
            changes: 0,
            done: 0,
            clients: (0..scenario.clients).map(|n| Client { process: n, home: n, pending: None }).collect(),
            next_process: scenario.clients,
            scenario,
            adapter,
            history: String::new(),
            events: 0,
            last_value: 0,
            last_operation: 0,
            callbacks: BTreeMap::new(),
            is_changing: false,
            added_servers: 0,
            is_over: false,
        };
        (0..sim.clients.len()).for_each(|client| sim.begin_soon(client));
        sim
    }

    /// Lets it live: faults, then healing, then silence. Returns what clients saw, as a `history.jsonl`.
    pub fn run(&mut self) -> &str {
        self.advance(ms(500));
        while self.cluster.now < self.scenario.time {
            self.inject_fault();
            let pause = self.cluster.rng.random_range(50..700);
            self.advance(ms(pause));
        }
        self.heal();
        self.advance(ms(4000));
        // Servers can only agree when nobody writes.
        self.is_over = true;
        self.advance(ms(20_000));
        &self.history
    }

    /// The names of all registers that were used.
    pub fn keys(&self) -> impl Iterator<Item = String> {
        (0..=self.last_value / VALUES_PER_KEY).map(key)
    }

    fn advance(&mut self, time: Duration) {
        let until = self.cluster.now + time;
        while let Some(client_event) = self.cluster.next(until) {
            let (ClientEvent::Woke(number) | ClientEvent::Answered { ask: number, .. }) = &client_event;
            let Some(callback) = self.callbacks.remove(number) else { continue };
            let answer = match client_event {
                ClientEvent::Answered { answer, .. } => self.classify(answer),
                ClientEvent::Woke(_) => Outcome::Unknown,
            };
            self.callback(callback, answer);
        }
    }

    fn classify(&self, answer: Answer<C::Response>) -> Outcome {
        match answer {
            Answer::Response(response) => (self.adapter.outcome)(response),
            Answer::Refused => self.adapter.refused,
            Answer::Closed => Outcome::Unknown,
        }
    }

    fn callback(&mut self, callback: Callback, answer: Outcome) {
        match callback {
            Callback::Begin { client } if !self.is_over => self.begin(client),
            Callback::Begin { .. } => {}
            Callback::Changed(change) => self.changed(change, answer),
            Callback::Ask { client, operation }
            | Callback::Answer { client, operation }
            | Callback::Timeout { client, operation } => {
                let pending =
                    self.clients[client].pending.as_ref().filter(|pending| pending.number == operation);
                let Some(pending) = pending else { return };
                match callback {
                    Callback::Ask { .. } => self.ask(client),
                    Callback::Answer { .. } if answer == Outcome::Elsewhere => self.try_next_server(client),
                    Callback::Answer { .. } => self.end(client, answer),
                    _ if pending.is_in_flight => self.end(client, Outcome::Unknown),
                    _ => self.end(client, Outcome::Failed),
                }
            }
        }
    }

    fn wake(&mut self, after: Duration, callback: Callback) {
        let number = self.cluster.wake(after);
        self.callbacks.insert(number, callback);
    }

    fn begin_soon(&mut self, client: usize) {
        let pause = self.cluster.rng.random_range(1..40);
        self.wake(ms(pause), Callback::Begin { client });
    }

    fn begin(&mut self, client: usize) {
        let key = key(self.last_value / VALUES_PER_KEY);
        let cas_one_in = self.scenario.cas_one_in;
        let action = if self.cluster.rng.random_bool(0.5) {
            Action::Read
        } else {
            let newest = self.last_value;
            self.last_value += 1;
            match cas_one_in > 0 && self.cluster.rng.random_range(0..cas_one_in) == 0 {
                true => Action::CompareAndSet(newest, self.last_value),
                false => Action::Write(self.last_value),
            }
        };
        self.last_operation += 1;
        let number = self.last_operation;
        self.clients[client].pending = Some(Operation { number, key, action, tried: 0, is_in_flight: false });
        self.record(client, "invoke", None);
        self.wake(OP_TIMEOUT, Callback::Timeout { client, operation: number });
        self.ask(client);
    }

    fn ask(&mut self, client: usize) {
        let ids = self.cluster.ids();
        let Client { home, pending: Some(pending), .. } = &mut self.clients[client] else { return };
        pending.is_in_flight = true;
        let request = (self.adapter.request)(pending.key.clone(), pending.action);
        let operation = pending.number;
        let number = self.cluster.ask(ids[(*home + pending.tried) % ids.len()], request);
        self.callbacks.insert(number, Callback::Answer { client, operation });
    }

    /// Asks the next server.
    fn try_next_server(&mut self, client: usize) {
        let servers = self.cluster.ids().len();
        let Some(pending) = &mut self.clients[client].pending else { return };
        pending.tried += 1;
        pending.is_in_flight = false;
        if !pending.tried.is_multiple_of(servers) {
            return self.ask(client);
        }
        let operation = pending.number;
        self.wake(ROUND_PAUSE, Callback::Ask { client, operation });
    }

    fn end(&mut self, client: usize, outcome: Outcome) {
        match outcome {
            Outcome::Done => self.record(client, "ok", None),
            Outcome::Found(value) => self.record(client, "ok", value),
            Outcome::Failed | Outcome::Elsewhere => self.record(client, "fail", None),
            Outcome::Unknown => {
                self.record(client, "info", None);
                self.clients[client].process = self.next_process;
                self.next_process += 1;
            }
        }
        self.done += usize::from(matches!(outcome, Outcome::Done | Outcome::Found(_)));
        self.clients[client].pending = None;
        self.begin_soon(client);
    }

    fn record(&mut self, client: usize, event: &str, found: Option<i64>) {
        let Client { process, pending: Some(pending), .. } = &self.clients[client] else { return };
        let (f, value) = match pending.action {
            Action::Read => ("read", found.map_or("null".to_owned(), |value| value.to_string())),
            Action::Write(value) => ("write", value.to_string()),
            Action::CompareAndSet(from, to) => ("cas", format!("[{from},{to}]")),
        };
        let (index, time, key) = (self.events, self.cluster.now.as_nanos(), &pending.key);
        // Nothing can go wrong with a string.
        let _ = writeln!(
            self.history,
            r#"{{"index":{index},"time":{time},"process":{process},"type":"{event}","f":"{f}","value":["{key}",{value}]}}"#,
        );
        self.events += 1;
    }

    fn inject_fault(&mut self) {
        let ids = self.cluster.ids();
        let Some(fault) = self.scenario.faults.choose(&mut self.cluster.rng).copied() else { return };
        let Some(id) = ids.choose(&mut self.cluster.rng).copied() else { return };
        let heals = self.cluster.rng.random_bool(0.4);
        match fault {
            Fault::Partition | Fault::Bridge if heals => self.cluster.cut.clear(),
            Fault::Partition | Fault::Bridge => self.partition(fault == Fault::Bridge),
            Fault::Rolling => {
                self.cluster.cut.clear();
                self.partition(false);
            }
            Fault::Kill | Fault::PowerFailure if heals => ids.iter().for_each(|id| self.cluster.start(*id)),
            Fault::Kill => self.cluster.kill(id, CrashKind::Kill),
            Fault::PowerFailure => ids.iter().for_each(|id| self.cluster.kill(*id, CrashKind::PowerFailure)),
            Fault::Pause if heals => ids.iter().for_each(|id| self.cluster.resume(*id)),
            Fault::Pause => self.cluster.pause(id),
            Fault::Clock => {
                let ahead = self.cluster.rng.random_range(-3_000_000..3_000_000);
                self.cluster.skew(id, ahead);
            }
            Fault::Membership => self.change_members(),
        }
    }

    /// Parts the servers in two; with a bridge, one of them hears both sides.
    fn partition(&mut self, has_bridge: bool) {
        let mut ids = self.cluster.ids();
        ids.shuffle(&mut self.cluster.rng);
        let bridge = if has_bridge { ids.pop() } else { None };
        ids.truncate(self.scenario.servers / 2);
        self.cluster.isolate(&ids);
        self.cluster.cut.retain(|(from, to)| Some(*from) != bridge && Some(*to) != bridge);
    }

    /// One change after the other: a member leaves, and another comes in its place.
    fn change_members(&mut self) {
        let ids = self.cluster.ids();
        if self.is_changing || self.adapter.change.is_none() {
            return;
        }
        if ids.len() > self.scenario.servers {
            return self.request_change(Change::Remove(ids[0]));
        }
        self.added_servers += 1;
        if let Ok(id) = format!("x{}", self.added_servers).parse() {
            self.cluster.add(id, true);
            self.request_change(Change::Add(id));
        }
    }

    fn request_change(&mut self, change: Change) {
        let ids = self.cluster.ids();
        let Some(id) = ids.choose(&mut self.cluster.rng).copied() else { return };
        let Some(request) = self.adapter.change else { return };
        let number = self.cluster.ask(id, request(change));
        self.callbacks.insert(number, Callback::Changed(change));
        self.is_changing = true;
    }

    fn changed(&mut self, change: Change, answer: Outcome) {
        if answer != Outcome::Done {
            // Until it is done, whoever is asked.
            return self.request_change(change);
        }
        self.is_changing = false;
        self.changes += 1;
        if let Change::Remove(id) = change {
            self.cluster.remove(id);
        }
    }

    fn heal(&mut self) {
        self.cluster.cut.clear();
        self.cluster.weather.loss = 0.0;
        for id in self.cluster.ids() {
            self.cluster.resume(id);
            self.cluster.start(id);
            self.cluster.skew(id, 0);
        }
    }
}

fn key(number: i64) -> String {
    format!("r{number}")
}
