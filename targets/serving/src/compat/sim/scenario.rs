//! Runs clients and faults against a simulated cluster and records the history.
//!
//! Clients write unique numbers to registers. The history is returned as `history.jsonl` text, so this
//! crate does not depend on the checkers.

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
pub use crate::compat::scenario_names::*;

const OP_TIMEOUT: Duration = Duration::from_millis(1500);

/// The pause after a client has tried every server without success.
const ROUND_PAUSE: Duration = Duration::from_millis(20);

/// The number of values per register. Clients then move to a new register to keep checking fast.
const VALUES_PER_KEY: i64 = 60;

/// A fault that the simulation injects at random times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Splits the cluster into two halves.
    Partition,
    /// Splits the cluster into two halves that can both reach one server.
    Bridge,
    /// Replaces the current partition with a new one, without healing in between.
    Rolling,
    /// Kills one server.
    Kill,
    /// Crashes all servers and discards their unsynced writes.
    PowerFailure,
    /// Pauses one server.
    Pause,
    /// Skews the wall clock of one server.
    Clock,
    /// Adds or removes a member.
    Membership,
}

/// The parameters of a simulation.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The number of initial members, named `n1`, `n2`, …
    pub servers: usize,
    /// The number of clients. Each tries its home server first.
    pub clients: usize,
    /// The faults to choose from.
    pub faults: &'static [Fault],
    /// The duration of the fault phase.
    pub time: Duration,
    /// On average, one in this many changes is a compare-and-set. 0 disables them.
    pub cas_one_in: u32,
    /// Whether writes are fsynced before they are reported as durable.
    pub syncing: Syncing,
}

/// An operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Reads the current value.
    Read,
    /// Writes the given value.
    Write(i64),
    /// Writes the second value if the register holds the first.
    CompareAndSet(i64, i64),
}

/// A membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Removes this member.
    Remove(NodeId),
    /// Adds this server, which is already running.
    Add(NodeId),
}

/// The meaning of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The request succeeded.
    Done,
    /// A read returned this value.
    Found(Option<i64>),
    /// The request definitely had no effect.
    Failed,
    /// The request had no effect, and the client should try the next server.
    Elsewhere,
    /// The request may have taken effect or may still do so.
    Unknown,
}

/// Translates between simulated clients and the API of a server.
pub struct ClientAdapter<C: Core> {
    /// Builds the request for an operation on the named register.
    pub request: fn(String, Action) -> C::Request,
    /// Builds the request for a membership change, if the server supports them.
    pub change: Option<fn(Change) -> C::Request>,
    /// Classifies a response.
    pub outcome: fn(C::Response) -> Outcome,
    /// The outcome of a request to a server that is down.
    pub refused: Outcome,
}

/// A simulated cluster with its clients and their history.
pub struct Simulation<C: Core> {
    /// The servers and the network.
    pub cluster: Cluster<C>,
    /// The number of completed membership changes.
    pub changes: usize,
    /// The number of successful client operations.
    pub done: usize,
    scenario: Scenario,
    adapter: ClientAdapter<C>,
    clients: Vec<Client>,
    next_process: usize,
    history: String,
    events: usize,
    last_value: i64,
    last_operation: u64,
    /// The callback for each pending request or timer number.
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
    /// The number of servers tried before the current one.
    tried: usize,
    is_in_flight: bool,
}

/// The action to take when a request completes or a timer fires.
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
    /// Creates a simulation. `make` creates each core from its startup data and the initial members,
    /// which are empty for a joining server.
    pub fn new(
        scenario: Scenario,
        adapter: ClientAdapter<C>,
        seed: u64,
        make: impl Fn(Startup<'_>, Members) -> C + 'static,
    ) -> Self {
        // These names always parse.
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

    /// Injects faults, heals them and lets the servers converge. Returns the history as `history.jsonl`
    /// text.
    pub fn run(&mut self) -> &str {
        self.advance(ms(500));
        while self.cluster.now < self.scenario.time {
            self.inject_fault();
            let pause = self.cluster.rng.random_range(50..700);
            self.advance(ms(pause));
        }
        self.heal();
        self.advance(ms(4000));
        // Stop the clients so that the servers can converge.
        self.is_over = true;
        self.advance(ms(20_000));
        &self.history
    }

    /// Returns the names of all registers that were used.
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

    /// Retries the operation on the next server.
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
        // Writing to a `String` cannot fail.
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

    /// Splits the servers into two halves. A bridge server stays connected to both.
    fn partition(&mut self, has_bridge: bool) {
        let mut ids = self.cluster.ids();
        ids.shuffle(&mut self.cluster.rng);
        let bridge = if has_bridge { ids.pop() } else { None };
        ids.truncate(self.scenario.servers / 2);
        self.cluster.isolate(&ids);
        self.cluster.cut.retain(|(from, to)| Some(*from) != bridge && Some(*to) != bridge);
    }

    /// Alternately adds and removes a member, one change at a time.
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
            // Retry on random servers until the change succeeds.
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
