//! Simulated clients. Each runs one operation at a time and sometimes switches servers.

use std::time::Duration;

use rand::Rng;
use rand::seq::IndexedRandom;

use raft_kv::api::{Failure, Request, Response};
use raft_kv::core::{Input, Token};
use raft_kv::machine::{Command, SessionCommand, Value};
use raft_kv::types::NodeId;

use super::check::{ReadBound, Violation};
use super::simulation::{Event, Simulation};

pub struct Client {
    server: NodeId,
    session: u64,
    seq: u64,
    pending: Option<Operation>,
    pub attempt: u64,
}

impl Client {
    /// Creates a client that contacts `server` first.
    pub fn new(server: NodeId) -> Self {
        Client { server, session: 0, seq: 0, pending: None, attempt: 0 }
    }
}

enum Operation {
    Register,
    Append { key: String, value: i64 },
    Read { key: String, read_bound: ReadBound },
}

impl Simulation {
    pub fn ask(
        &mut self,
        client: usize,
        attempt: u64,
        to: NodeId,
        request: Request,
    ) -> Result<(), Violation> {
        if !self.is_up(to) {
            let failure = Failure::Unavailable("connection refused".to_owned());
            self.at(Duration::from_micros(200), Event::Response(client, attempt, Response::Failed(failure)));
            return Ok(());
        }
        self.last_token += 1;
        let token = Token(self.last_token);
        self.tokens.insert((to, token), (client, attempt));
        self.input(to, Input::Request { token, request })
    }

    pub fn begin(&mut self, n: usize) {
        // Appends move to new keys as lists grow. Old keys are still read occasionally.
        let newest = 3 + self.last_value / 100;
        let oldest = if self.rng.random_bool(0.2) { 0 } else { newest - 3 };
        let reads = self.rng.random_bool(0.4);
        let oldest = if reads { oldest } else { newest - 3 };
        let key = format!("k{}", self.rng.random_range(oldest..newest));
        let random_server = *self.ids().choose(&mut self.rng).expect("a server");
        let switches = self.rng.random_bool(0.2);
        let client = &mut self.clients[n];
        if switches {
            client.server = random_server;
        }
        let pending = if client.session == 0 {
            Operation::Register
        } else if reads {
            let read_bound = self.client_checker.read_bound(&key);
            Operation::Read { key, read_bound }
        } else {
            client.seq += 1;
            self.last_value += 1;
            let value = self.last_value;
            Operation::Append { key, value }
        };
        client.pending = Some(pending);
        self.attempt(n, Duration::ZERO);
    }

    fn attempt(&mut self, n: usize, pause: Duration) {
        let client = &mut self.clients[n];
        client.attempt += 1;
        let request = match client.pending.as_ref().expect("an operation") {
            Operation::Register => Request::RegisterClient,
            Operation::Read { key, .. } => Request::Get { key: key.clone() },
            Operation::Append { key, value } => Request::Command(SessionCommand {
                session: client.session,
                seq: client.seq,
                command: Command::Append { key: key.clone(), value: Value::Int(*value) },
            }),
        };
        let (attempt, server, op_timeout) = (client.attempt, client.server, self.scenario.op_timeout);
        let delay = pause + Duration::from_micros(self.rng.random_range(50..1000));
        self.at(delay, Event::Request(n, attempt, server, request));
        self.at(delay + op_timeout, Event::Timeout(n, attempt));
    }

    pub fn answered(&mut self, n: usize, attempt: u64, response: Response) -> Result<(), Violation> {
        let client = &mut self.clients[n];
        if client.attempt != attempt {
            return Ok(());
        }
        match response {
            Response::Failed(failure) => {
                self.failed(n, &failure);
                return Ok(());
            }
            Response::Registered { session } => client.session = session,
            Response::Value(value) => match client.pending.take().expect("an operation") {
                Operation::Register => panic!("a value for a registration"),
                Operation::Append { key, value } => self.client_checker.appended(&key, value),
                Operation::Read { read_bound, .. } => self.client_checker.read(&read_bound, &value)?,
            },
            other => panic!("{other:?}"),
        }
        self.finished += 1;
        self.next_operation(n);
        Ok(())
    }

    fn next_operation(&mut self, n: usize) {
        self.clients[n].pending = None;
        self.clients[n].attempt += 1;
        let pause = self.rng.random_range(Duration::ZERO..self.scenario.think_time);
        self.at(pause, Event::Begin(n));
    }

    fn failed(&mut self, n: usize, failure: &Failure) {
        let ids = self.ids();
        let random_server = *ids.choose(&mut self.rng).expect("a server");
        let client = &mut self.clients[n];
        client.server = match failure {
            Failure::NotLeader { hint: Some(leader), .. } => *leader,
            _ => random_server,
        };
        if matches!(failure, Failure::SessionExpired) {
            client.session = 0;
            self.next_operation(n);
        } else if failure.definite() || self.scenario.retry {
            let pause = self.rng.random_range(Duration::ZERO..Duration::from_millis(60));
            self.attempt(n, pause);
        } else {
            self.next_operation(n);
        }
    }
}
