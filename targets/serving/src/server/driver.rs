//! The event loop that owns the core.
//!
//! Each iteration steps the core with all queued events and then flushes once. Under load, many requests
//! share one write, one fsync and one message per peer.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::future::Future;
use std::pin::pin;
use std::sync::mpsc::Sender;
use std::time::{SystemTime, UNIX_EPOCH};

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::clients::ReplyTo;
use super::disk::Job;
use super::peers::Link;
use super::{Addresses, Event, Hello, ServerError};
use crate::core::{Core, Envelope, Input, Now, Outputs, Token};
use crate::failpoints::{Failpoint, FailpointCommand, Failpoints};
use crate::identity::NodeId;

/// The maximum number of events per iteration.
const MAX_BATCH: usize = 2048;

pub(super) struct FailpointControl {
    pub(super) failpoints: Failpoints<Failpoint>,
    /// Whether clients may arm failpoints.
    pub(super) may_be_armed: bool,
}

impl FailpointControl {
    fn execute(&self, order: FailpointCommand) -> Result<(), String> {
        match order {
            FailpointCommand::Arm(_) if !self.may_be_armed => {
                return Err("this server was started without --failpoints".to_owned());
            }
            FailpointCommand::Arm(name) => self.failpoints.arm(name.parse()?),
            FailpointCommand::Disarm => self.failpoints.disarm(),
        }
        Ok(())
    }
}

pub(super) struct Driver<C: Core> {
    core: C,
    control: FailpointControl,
    started: Instant,
    disk: Sender<Job<C::Write>>,
    /// The last batch sent to the storage thread; `persisted` is the last durable one.
    batch: u64,
    persisted: u64,
    /// Messages that wait until the batch they depend on is durable; oldest first.
    held: VecDeque<(u64, Envelope<C::Message>)>,
    /// The handshake template. Each link fills in its recipient.
    hello: Hello,
    /// Peer addresses from the command line, the core and handshakes.
    addresses: Addresses,
    links: BTreeMap<NodeId, Link>,
    open: HashMap<Token, ReplyTo<C::Response>>,
    last_token: u64,
    /// The last token before the current iteration. Requests up to it have waited for the disk or for
    /// peers.
    last_earlier_token: u64,
}

impl<C: Core> Driver<C> {
    pub(super) fn new(
        core: C,
        disk: Sender<Job<C::Write>>,
        hello: Hello,
        addresses: Addresses,
        control: FailpointControl,
    ) -> Self {
        Driver {
            core,
            control,
            started: Instant::now(),
            disk,
            batch: 0,
            persisted: 0,
            held: VecDeque::new(),
            hello,
            addresses,
            links: BTreeMap::new(),
            open: HashMap::new(),
            last_token: 0,
            last_earlier_token: 0,
        }
    }

    /// Runs until `shutdown` is ready or the disk fails.
    pub(super) async fn run(
        mut self,
        mut inbox: mpsc::Receiver<Event<C>>,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), ServerError> {
        let mut shutdown = pin!(shutdown);
        let mut events = Vec::new();
        self.core.meet(self.hello.id, &self.hello.client_address);
        self.connect();
        loop {
            let deadline = self.started + self.core.next_deadline();
            tokio::select! {
                _ = inbox.recv_many(&mut events, MAX_BATCH) => {}
                () = sleep_until(deadline) => self.step(Input::Tick),
                () = &mut shutdown => return Ok(()),
            }
            self.last_earlier_token = self.last_token;
            for event in events.drain(..) {
                self.handle(event)?;
            }
            self.flush()?;
        }
    }

    fn step(&mut self, input: Input<C>) {
        // Clamp times before 1970 to the epoch.
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.core.step(Now { monotonic: self.started.elapsed(), wall }, input);
    }

    fn handle(&mut self, event: Event<C>) -> Result<(), ServerError> {
        match event {
            Event::Request { request, reply_to } => {
                if let Some(order) = C::order(&request) {
                    let result = self.control.execute(order);
                    reply_to.send(result.map_or_else(C::malformed, |()| C::obeyed()));
                    return Ok(());
                }
                self.last_token += 1;
                let token = Token(self.last_token);
                self.open.insert(token, reply_to);
                self.step(Input::Request { token, request });
            }
            Event::Hello(hello) => {
                self.core.meet(hello.id, &hello.client_address);
                // A joining server learns the members' addresses from their handshakes.
                self.addresses.entry(hello.id).or_insert(hello.peer_address);
                self.connect();
            }
            Event::Message { from, message } => self.step(Input::Message { from, message }),
            Event::Persisted(batch) => {
                self.persisted = batch;
                self.step(Input::Persisted { batch });
            }
            Event::DiskFailed(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Flushes the core repeatedly until it sends no more messages to itself.
    fn flush(&mut self) -> Result<(), ServerError> {
        loop {
            let outputs = self.core.flush();
            let mut own = self.dispatch(outputs)?;
            while let Some((batch, _)) = self.held.front()
                && *batch <= self.persisted
                && let Some((_, envelope)) = self.held.pop_front()
            {
                own.extend(self.send(envelope));
            }
            if own.is_empty() {
                return Ok(());
            }
            for message in own {
                self.step(Input::Message { from: self.hello.id, message });
            }
        }
    }

    /// Executes the outputs. Returns the immediate messages that the core sent to itself.
    fn dispatch(&mut self, outputs: Outputs<C>) -> Result<Vec<C::Message>, ServerError> {
        let Outputs { writes, send, send_when_durable, responses, peers_changed } = outputs;
        if peers_changed {
            self.connect();
        }
        let own = send.into_iter().filter_map(|envelope| self.send(envelope)).collect();
        if !writes.is_empty() {
            self.batch += 1;
            let job = Job { batch: self.batch, writes };
            self.disk.send(job).map_err(|_| ServerError::DiskGone)?;
        }
        self.held.extend(send_when_durable.into_iter().map(|envelope| (self.batch, envelope)));
        if !responses.is_empty() {
            self.core.before_answers();
        }
        if responses.iter().any(|(token, _)| token.0 <= self.last_earlier_token) {
            self.control.failpoints.hit(Failpoint::BeforeReply);
        }
        for (token, response) in responses {
            if let Some(reply_to) = self.open.remove(&token) {
                reply_to.send(response);
            }
        }
        Ok(own)
    }

    /// Sends a message, or returns it if it is addressed to this server.
    fn send(&self, envelope: Envelope<C::Message>) -> Option<C::Message> {
        if envelope.to == self.hello.id {
            return Some(envelope.message);
        }
        if let Some(link) = self.links.get(&envelope.to) {
            link.send(envelope.message);
        }
        None
    }

    /// Dials each known peer that has no link. A removed member keeps its link because it may be added
    /// again. The link to a replaced server closes itself.
    fn connect(&mut self) {
        for (id, address) in self.core.peers() {
            self.addresses.insert(*id, address.clone());
        }
        for (id, address) in &self.addresses {
            let linked = self.links.get(id).is_some_and(|link| link.leads_to(address));
            if *id != self.hello.id && !linked {
                let link = Link::dial(address.clone(), Hello { to: *id, ..self.hello.clone() });
                self.links.insert(*id, link);
            }
        }
    }
}
