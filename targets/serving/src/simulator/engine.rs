//! The event loop of a simulation. For each server, it does what `server::driver` does for a process.

mod control;
mod shuffling;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use clap::{Args, FromArgMatches};
use tokio::sync::oneshot;

use super::claims::{self, Claims};
use super::common::{Common, DynEngine, EXIT_PANIC, Payload};
use super::disk::{Disk, Loss, Stop};
use super::heap::{Heap, Micros};
use super::host::{Exit, capture_log};
use super::journal::{Causes, Id};
use super::links::Party;
use super::model::{Notice, Simulated};
use super::shuffle::{Cause, Deed, Name, Shuffler};
use super::stream::{Digest, Stream};
use crate::core::{Envelope, Input, Outputs, Token};
use crate::describe::split_type;
use crate::failpoints::{Failpoint, FailpointCommand, Failpoints};
use crate::identity::{Identity, Members};
use crate::server::EXIT_DISK_FAILED;
use crate::this_thread::take_crash;
use crate::wire::Encodable;
use shuffling::Hands;

const CLIENT_LATENCY: Range<Micros> = 50..400;
/// After one in this many flushes, a server is busy for a while and then takes its inputs as one batch.
const BUSY_ONE_IN: u64 = 16;
const BUSY: Range<Micros> = 50..1_000;
/// A core whose deadline never moves would otherwise stop the clock.
const MIN_TICK: Micros = 100;
/// A server that exceeds one of these limits crashes, as its process would run out of memory.
const MAX_EVENTS: usize = 1_000_000;
const MAX_OWN_MESSAGES: usize = 100_000;
/// Held links drop further messages.
const MAX_QUEUED: usize = 100_000;
const PARTITION: &str = "partition";
const DOWN: &str = "the server was down";

enum Event<C: Simulated> {
    Message {
        from: usize,
        sender: crate::NodeId,
        message: C::Message,
        entry: Id,
        name: Name,
    },
    Request {
        token: Token,
        request: C::Request,
        entry: Id,
    },
    Response {
        reply: oneshot::Sender<Payload>,
        response: Payload,
        entry: Id,
    },
    Notice(Notice),
    Fsynced,
    Tick,
    Wake,
    /// A move of a shuffle begins or ends.
    MovesChange,
}

impl<C: Simulated> Event<C> {
    fn entry(&self) -> Id {
        match self {
            Event::Message { entry, .. } | Event::Request { entry, .. } | Event::Response { entry, .. } => {
                *entry
            }
            Event::Notice(_) | Event::Fsynced | Event::Tick | Event::Wake | Event::MovesChange => 0,
        }
    }
}

struct Server<C: Simulated> {
    stream: Stream,
    client_stream: Stream,
    disk: Disk<C>,
    claims: Claims,
    /// It belongs to the disk, and is lost with it.
    identity: Option<Identity>,
    /// The number of the first process with this identity.
    first_process: u32,
    command: Option<(Vec<String>, C::Args)>,
    live: Option<Live<C>>,
}

/// What a crash loses.
struct Live<C: Simulated> {
    core: C,
    id: crate::NodeId,
    failpoints: Failpoints<Failpoint>,
    started: Micros,
    persisted: u64,
    held: VecDeque<(u64, Envelope<C::Message>, Causes)>,
    open: BTreeMap<Token, (Party, oneshot::Sender<Payload>, Id)>,
    /// The request that arrived in the current batch, whose answer has not waited for anything.
    fresh: Option<Token>,
    tick_at: Micros,
    busy_until: Micros,
    inbox: Vec<Event<C>>,
    has_hung: bool,
    /// The peers that its connection events have reported as connected.
    connected: BTreeMap<usize, crate::NodeId>,
    /// The peers that it has ever lost, each with the number of connection events that it has yet to handle.
    unheard: BTreeMap<crate::NodeId, u32>,
}

/// Adds to the arguments of a server what a command line cannot say.
pub(super) type Completion<C> = Box<dyn Fn(&mut <C as Simulated>::Args) + Send>;

pub(super) struct Engine<C: Simulated> {
    common: Common,
    /// Each event has its server and the number of that server's process.
    heap: Heap<(usize, u32, Event<C>)>,
    /// The events that a held link or a move keeps waiting, in order and in the same form.
    queued: Vec<(usize, u32, Event<C>)>,
    hands: Hands<C>,
    servers: Vec<Server<C>>,
    complete: Completion<C>,
    last_token: u64,
    /// Dropping these would tell their clients that the connection has closed.
    swallowed: Vec<oneshot::Sender<Payload>>,
}

impl From<Stop> for Exit {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Failpoint => Exit::Failpoint,
            Stop::Error(action) => {
                Exit::Failed(EXIT_DISK_FAILED, format!("storage failure: cannot {action}"))
            }
        }
    }
}

fn encoded(message: &impl Encodable) -> Vec<u8> {
    let mut bytes = Vec::new();
    message.put(&mut bytes);
    bytes
}

fn unless_crashed() -> Result<(), Exit> {
    if take_crash() { Err(Exit::Failpoint) } else { Ok(()) }
}

impl<C: Simulated> Engine<C> {
    pub(super) fn new(seed: u64, count: usize, complete: Completion<C>) -> Self {
        let stream = |name: &str, server: usize| Stream::new(seed, (name, server));
        let server = |number| Server {
            stream: stream("server", number),
            client_stream: stream("clients", number),
            disk: Disk::new(stream("disk", number)),
            claims: Claims::default(),
            identity: None,
            first_process: 0,
            command: None,
            live: None,
        };
        let servers = (0..count).map(server).collect();
        Engine {
            common: Common::new(seed, count),
            heap: Heap::new(),
            queued: Vec::new(),
            hands: Hands::new(),
            servers,
            complete,
            last_token: 0,
            swallowed: Vec::new(),
        }
    }

    fn push(&mut self, at: Micros, server: usize, event: Event<C>) {
        self.heap.push(at, (server, self.common.hosts[server].process.number, event));
    }

    /// Runs code of a server, and ends its process if that fails or panics.
    fn run(&mut self, server: usize, work: impl FnOnce(&mut Self) -> Result<(), Exit>) {
        if self.common.tracer.trace.defect.is_some() {
            return;
        }
        let keeps_logs = self.common.keeps_logs;
        let guarded = || catch_unwind(AssertUnwindSafe(|| work(self)));
        let result = if keeps_logs { capture_log(guarded) } else { guarded() };
        self.common.collect_log(server);
        let exit = match result {
            Ok(Ok(())) => return self.crash_after_step(),
            Ok(Err(exit)) => exit,
            Err(panic) => match self.common.exit_after(panic) {
                Some(exit) => exit,
                None => return,
            },
        };
        if let Exit::Failed(_, reason) = &exit {
            self.common.hosts[server].write_log(self.common.now, &format!("ERROR stopped: {reason}"));
        }
        self.end(server, exit, Loss::Nothing);
        self.common.crashed.push(server);
        self.crash_after_step();
    }

    fn end(&mut self, server: usize, exit: Exit, loss: Loss) -> usize {
        self.common.end(server, exit, loss);
        if let Some(live) = self.servers[server].live.take() {
            self.common.open -= live.open.len();
            live.inbox.iter().for_each(|event| self.common.journal.settle(event.entry(), Err(DOWN)));
        }
        if loss == Loss::Everything {
            self.servers[server].identity = None;
            self.servers[server].first_process = self.common.hosts[server].process.number + 1;
        }
        self.announce_connections();
        self.servers[server].disk.crash(loss)
    }

    fn boot(&mut self, number: usize, words: &[String]) -> Result<(), Exit> {
        let bad = |reason: String| Exit::Failed(255, reason);
        let server = &mut self.servers[number];
        if server.command.as_ref().is_none_or(|(known, _)| known != words) {
            let matches = C::Args::augment_args(clap::Command::new("node")).try_get_matches_from(words);
            let args = matches.and_then(|mut matches| C::Args::from_arg_matches_mut(&mut matches));
            let mut args = args.map_err(|error| bad(error.to_string()))?;
            (self.complete)(&mut args);
            server.command = Some((words.to_vec(), args));
        }
        let Some((_, args)) = &server.command else { return Ok(()) };
        let (disk, surviving_batch) = server.disk.open()?;
        server.claims.close(surviving_batch, &mut self.common);
        let node = C::node(args);
        let identity = match server.identity.take() {
            Some(identity) => Ok(identity),
            None if node.join => {
                let id = node.id.with_suffix(server.stream.bits() as u32);
                id.map(|id| Identity { id, founders: Members::new() })
            }
            None => node.initial_identity(),
        };
        let identity = server.identity.insert(identity.map_err(|error| bad(error.to_string()))?);
        let live = server.live.insert(Live {
            core: C::recover(args, identity, disk, server.stream.bits()).map_err(bad)?,
            id: identity.id,
            failpoints: Failpoints::default(),
            started: self.common.now,
            persisted: 0,
            held: VecDeque::new(),
            open: BTreeMap::new(),
            fresh: None,
            tick_at: Micros::MAX,
            busy_until: 0,
            inbox: Vec::new(),
            has_hung: false,
            connected: BTreeMap::new(),
            unheard: BTreeMap::new(),
        });
        live.core.notice(self.common.clocks(number, live.started), Notice::Started);
        self.common.note_cause(Cause::Start);
        self.flush(number)
    }

    fn deliver(&mut self, server: usize, process: u32, event: Event<C>) {
        let Common { now, hosts, links, in_flight, open, journal, shuffler, .. } = &mut self.common;
        if shuffler.as_ref().is_some_and(|it| event.is_held_by(it, server)) && self.queued.len() < MAX_QUEUED
        {
            return self.queued.push((server, process, event));
        }
        let outlives = matches!(event, Event::Message { .. })
            && process >= self.servers[server].first_process
            && shuffler.as_ref().is_some_and(Shuffler::outlives_receivers);
        let process = if outlives { hosts[server].process.number } else { process };
        let event = match event {
            Event::MovesChange => return self.follow_moves(),
            Event::Response { reply, response, entry } => {
                *open -= 1;
                let fate = reply.send(response).map(|()| *now).map_err(|_| "the client had stopped waiting");
                return journal.settle(entry, fate);
            }
            Event::Message { from, ref message, entry, .. } => {
                *in_flight -= 1;
                let (counts_bytes, link) = (links.counts_bytes, links.link(from, server));
                if link.is_cut {
                    journal.settle(entry, Err(PARTITION));
                    return link.drop_message();
                }
                if link.fault.hold.is_total {
                    link.affected += 1;
                    if self.queued.len() < MAX_QUEUED {
                        *in_flight += 1;
                        self.queued.push((server, process, event));
                    }
                    return;
                }
                let (sender, receiver) = (&hosts[from].process, &hosts[server].process);
                if sender.is_running() && receiver.is_running() && receiver.number == process {
                    link.bytes += if counts_bytes { encoded(message).len() as u64 } else { 0 };
                    let was_connected = std::mem::replace(&mut link.is_connected, true);
                    links.connections += u64::from(!was_connected);
                }
                event
            }
            event => event,
        };
        let (now, host) = (*now, &hosts[server]);
        let Some(live) = self.servers[server].live.as_mut().filter(|_| host.process.number == process) else {
            return journal.settle(event.entry(), Err(DOWN));
        };
        if matches!(event, Event::Tick) && live.tick_at != now {
            return;
        }
        let until = host.throttled_until(now).unwrap_or(live.busy_until);
        let paused_until = shuffler.as_ref().and_then(|it| it.end_of(&[Deed::Pause], server));
        // The connection events of one moment then cost one step.
        let gathers = shuffler.is_some() && matches!(event, Event::Notice(_));
        let until = until.max(paused_until.unwrap_or(0)).max(if gathers { now + 1 } else { 0 });
        if host.process.is_paused || now < until {
            let must_wake =
                !host.process.is_paused && (live.inbox.is_empty() || matches!(event, Event::Wake));
            live.inbox.push(event);
            if must_wake {
                self.push(until, server, Event::Wake);
            }
            return;
        }
        let waiting = std::mem::take(&mut live.inbox);
        journal.begin_step();
        self.run(server, |engine| {
            for event in waiting {
                engine.step(server, event)?;
                if engine.common.has_sessions {
                    engine.flush(server)?;
                }
            }
            engine.step(server, event)?;
            engine.flush(server)
        });
    }

    fn step(&mut self, number: usize, event: Event<C>) -> Result<(), Exit> {
        let Server { live: Some(live), command: Some((_, args)), disk, .. } = &mut self.servers[number]
        else {
            return Ok(());
        };
        self.common.journal.receive(self.common.now, event.entry());
        let clocks = self.common.clocks(number, live.started);
        let (kind, input) = match event {
            Event::Notice(notice) => {
                self.common.note_cause(Cause::Connection);
                if let Notice::Connected(peer) | Notice::Disconnected(peer) = notice
                    && let Some(unheard) = live.unheard.get_mut(&peer)
                {
                    *unheard = unheard.saturating_sub(1);
                    live.held.retain(|(_, envelope, _)| envelope.to != peer || !self.common.has_sessions);
                }
                live.core.notice(clocks, notice);
                return Ok(());
            }
            Event::Message { from, sender, message, name, .. } => {
                self.common.note_cause(Cause::Message(from, name));
                (1, Input::Message { from: sender, message })
            }
            Event::Request { token, request, .. } => match C::order(&request) {
                Some(order) => {
                    let armed = match order {
                        FailpointCommand::Arm(name) => name.parse().map(|point| live.failpoints.arm(point)),
                        FailpointCommand::Disarm => {
                            live.failpoints.disarm();
                            Ok(())
                        }
                    };
                    self.respond(number, token, armed.map_or_else(C::malformed, |()| C::obeyed()));
                    return Ok(());
                }
                None => {
                    if live.open.get(&token).is_some_and(|(party, ..)| *party != Party::Harness) {
                        self.common.note_cause(Cause::Request);
                    }
                    live.fresh.get_or_insert(token);
                    (2, Input::Request { token, request })
                }
            },
            Event::Fsynced if disk.fault.fsync_hangs => {
                live.has_hung = true;
                return Ok(());
            }
            Event::Fsynced => {
                let Some(batch) = disk.end(&live.core, args, &live.failpoints)? else { return Ok(()) };
                live.persisted = batch;
                if disk.has_failed {
                    live.core.notice(clocks, Notice::FsyncFailed);
                }
                self.common.journal.fsync(self.common.now, number, batch);
                self.common.note_cause(Cause::Fsync);
                (3, Input::Persisted { batch })
            }
            Event::Tick => {
                live.tick_at = Micros::MAX;
                self.common.note_cause(Cause::Timer);
                (4, Input::Tick)
            }
            Event::Wake | Event::MovesChange | Event::Response { .. } => return Ok(()),
        };
        self.common.tracer.event(self.common.now, number, kind);
        live.core.step(clocks, input);
        unless_crashed()
    }

    fn flush(&mut self, number: usize) -> Result<(), Exit> {
        let now = self.common.now;
        for _ in 0..MAX_OWN_MESSAGES {
            let Some(live) = &mut self.servers[number].live else { return Ok(()) };
            let outputs = live.core.flush();
            unless_crashed()?;
            self.common.collect_log(number);
            self.show_step(number, &outputs);
            let Outputs { writes, send, send_when_durable, responses, .. } = outputs;
            let Server { live: Some(live), disk, claims, stream, .. } = &mut self.servers[number] else {
                return Ok(());
            };
            let journal = &mut self.common.journal;
            if journal.is_on {
                journal.state(
                    now,
                    number,
                    live.core.state(),
                    live.core.leads().then(|| live.core.observe().term),
                );
            }
            if !writes.is_empty() {
                disk.queue(writes);
                journal.write(number, disk.last_batch);
            }
            let causes = journal.causes();
            claims.hold(&mut live.core, number, disk.last_batch, &self.common);
            let fsync = disk.begin(&live.core, &live.failpoints)?;
            for envelope in send_when_durable {
                live.held.push_back((disk.last_batch, envelope, causes.clone()));
            }
            if !responses.is_empty() {
                live.core.before_answers();
            }
            if responses.iter().any(|(token, _)| live.fresh.is_none_or(|fresh| *token < fresh)) {
                live.failpoints.hit(Failpoint::BeforeReply);
            }
            let answers = unless_crashed();
            if stream.within(0..BUSY_ONE_IN) == 0 {
                live.busy_until = now + stream.within(BUSY);
            }
            let (id, mut own) = (live.id, Vec::new());
            if let Some(time) = fsync {
                let delay = self.common.shuffler.as_mut().map_or(0, |it| it.fsync_delay(number));
                self.push(now.saturating_add(time).saturating_add(delay), number, Event::Fsynced);
            }
            let mut pass_on = |engine: &mut Self, envelope: Envelope<C::Message>, causes: &Causes| {
                if envelope.to == id {
                    own.push((envelope.message, causes.clone()));
                } else {
                    engine.send(number, id, envelope, causes);
                }
            };
            send.into_iter().for_each(|envelope| pass_on(self, envelope, &causes));
            while let Some((envelope, causes)) = self.next_durable(number) {
                pass_on(self, envelope, &causes);
            }
            answers?;
            responses.into_iter().for_each(|(token, response)| self.respond(number, token, response));
            if self.heap.len() > MAX_EVENTS {
                break;
            }
            if own.is_empty() {
                self.after_flush(number);
                return Ok(());
            }
            for (message, causes) in own {
                self.common.journal.follow(&causes);
                let name = self.type_of(number, &message);
                self.step(number, Event::Message { from: number, sender: id, message, entry: 0, name })?;
            }
        }
        Err(Exit::Failed(EXIT_PANIC, "the server sends messages without end".to_owned()))
    }

    /// Returns the next message whose writes are durable.
    fn next_durable(&mut self, number: usize) -> Option<(Envelope<C::Message>, Causes)> {
        let Live { held, persisted, .. } = self.servers[number].live.as_mut()?;
        held.pop_front_if(|(batch, ..)| batch <= persisted).map(|(_, envelope, causes)| (envelope, causes))
    }

    fn after_flush(&mut self, number: usize) {
        let Server { live: Some(live), claims, disk, .. } = &mut self.servers[number] else { return };
        live.fresh = None;
        claims.count_through(disk.durable_batch, &mut self.common);
        claims::count_final(&mut live.core, number, &mut self.common);
        if let Some(warning) = live.core.take_warning() {
            let seconds = self.common.now as f64 / 1e6;
            self.common.tracer.trace.warning.get_or_insert_with(|| format!("at {seconds:.3} s, {warning}"));
        }
        let Common { now, tracer, hosts, in_flight, .. } = &mut self.common;
        let observation = live.core.observe();
        tracer.lead(*now, number, live.core.leads().then_some(observation.term));
        if tracer.observe(number, observation) {
            tracer.sample(hosts, *in_flight);
        }
        let deadline = live.core.next_deadline();
        let deadline = deadline
            .as_secs()
            .saturating_mul(1_000_000)
            .saturating_add(deadline.subsec_nanos().div_ceil(1000).into());
        let due = live.started.saturating_add(deadline).max(*now + MIN_TICK);
        if due < live.tick_at {
            live.tick_at = due;
            self.push(due, number, Event::Tick);
        }
    }

    fn send(&mut self, from: usize, sender: crate::NodeId, envelope: Envelope<C::Message>, after: &[Id]) {
        let Envelope { to, message } = envelope;
        let is_behind = |live: &Live<C>| live.unheard.get(&to).is_some_and(|unheard| *unheard > 0);
        let has_lost_session =
            self.common.has_sessions && self.servers[from].live.as_ref().is_some_and(is_behind);
        let has_id = |server: &Server<C>| server.identity.as_ref().is_some_and(|identity| identity.id == to);
        let Some(to) = self.servers.iter().position(has_id) else { return };
        let name = self.type_of(from, &message);
        let Common { now, tracer, links, journal, in_flight, shuffler, hosts, .. } = &mut self.common;
        tracer.trace.messages += 1;
        let live = &self.servers[from].live;
        let text = || live.as_ref().map(|live| live.core.split_message(&message)).unwrap_or_default();
        let entry = journal.send(*now, (Party::Server(from), Party::Server(to)), after, &text);
        if has_lost_session {
            return journal.settle(entry, Err(PARTITION));
        }
        let link = links.link(from, to);
        let [Some(at), duplicate] = link.send(*now, || encoded(&message).len()) else {
            return journal.settle(entry, Err(if link.is_cut { PARTITION } else { "loss" }));
        };
        let routed = shuffler.as_mut().map_or(Ok(at), |shuffler| {
            let copy = Event::Message { from, sender, message: message.clone(), entry, name };
            self.hands.remember((to, hosts[to].process.number, copy));
            let stalled_until = shuffler.stall(from, to, name, &|| Digest::of(encoded(&message)));
            shuffler.route(from, to, name, at.max(stalled_until))
        });
        let at = match routed {
            Ok(at) => at,
            Err(reason) => return journal.settle(entry, Err(reason)),
        };
        *in_flight += 1 + usize::from(duplicate.is_some());
        if let Some(at) = duplicate {
            let entry = journal.copy(entry);
            self.push(at, to, Event::Message { from, sender, message: message.clone(), entry, name });
        }
        self.push(at, to, Event::Message { from, sender, message, entry, name });
    }

    /// Only a shuffle needs the type of a message.
    fn type_of(&mut self, sender: usize, message: &C::Message) -> Name {
        match (&mut self.common.shuffler, &self.servers[sender].live) {
            (Some(shuffler), Some(live)) => shuffler.name(&live.core.message_type(message)),
            _ => Name::default(),
        }
    }

    fn respond(&mut self, number: usize, token: Token, response: C::Response) {
        let Server { live: Some(live), client_stream, .. } = &mut self.servers[number] else { return };
        let Some((client, reply, request)) = live.open.remove(&token) else { return };
        let Common { now, journal, links, open, .. } = &mut self.common;
        let (at, mut after) = (*now + client_stream.within(CLIENT_LATENCY), journal.causes());
        after.extend((request != 0 && !after.contains(&request)).then_some(request));
        let text = || split_type(&C::describe_response(&response));
        let entry = journal.send(*now, (Party::Server(number), client), &after, &text);
        if links.is_cut(Party::Server(number), client) {
            *open -= 1;
            journal.settle(entry, Err(PARTITION));
            return self.swallow(reply);
        }
        self.push(at, number, Event::Response { reply, response: Box::new(response), entry });
    }

    fn swallow(&mut self, reply: oneshot::Sender<Payload>) {
        self.swallowed.retain(|reply| !reply.is_closed());
        self.swallowed.push(reply);
    }
}
