//! One node of a stepped program: turns the simulator's inputs into events, and the program's effects into outputs.

mod words;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::panic::resume_unwind;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::value::RawValue;
use serde_json::{Value as Json, json};

use super::effect::{self, Effect, Kind};
use super::session::Session;
use super::{Call, Reply};
use crate::core::{Core, Envelope, Input, Now, Outputs, Token};
use crate::identity::{Identity, Members, NodeId};
use crate::internal::CollectTree;
use crate::server::NodeArgs;
use crate::simple::Status;
use crate::simulator::{Abort, Fact, FactWords, Notice, Observation, Simulated};
use crate::this_thread::is_recording;

/// Facts name their subject by a static string, so each new one is kept for ever.
const MAX_SUBJECTS: usize = 1000;
/// The end of a log goes into one event of the history.
const MAX_LOG_LINE_BYTES: usize = 16 << 10;
/// How many responses a node remembers, to notice one that it contradicts.
const MAX_OUTCOMES: usize = 10_000;

/// What all nodes of a run share.
pub(super) struct Run {
    pub(super) session: Arc<Session>,
    pub(super) options: String,
    pub(super) servers: usize,
}

/// The options of a node.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    place: NodeArgs,
    #[arg(skip)]
    pub(super) run: Option<Arc<Run>>,
}

/// A change to a disk, whose values are JSON text.
#[derive(Clone, Debug)]
pub enum Write {
    Put(String, String),
    Delete(String),
    /// The program has asked for an fsync.
    Fsync,
    /// The simulator fsyncs the writes of a step, which survive together or not at all.
    Commit,
}

struct Timer {
    length: Duration,
    due: Duration,
}

/// The [`Core`] of every stepped program.
pub struct Node {
    run: Arc<Run>,
    id: NodeId,
    members: Members,
    now: Now,
    /// The events since the last flush, separated by commas.
    events: String,
    event_count: usize,
    line: String,
    answer: String,
    timers: BTreeMap<String, Timer>,
    batch: u64,
    persisted: u64,
    /// The responses, and the ids of the fsyncs, that wait until a batch is durable.
    held: VecDeque<(u64, Token, Reply)>,
    fsyncs: VecDeque<(u64, u64)>,
    has_failed_fsync: bool,
    /// Whether the program has learned of a failed fsync, to which a crash is the right answer.
    may_crash: bool,
    membership_requests: BTreeSet<Token>,
    outputs: Outputs<Node>,
    status: Status,
    state: Vec<(String, String)>,
    /// The facts that wait until their step is durable, and those whose step has told others without waiting.
    facts: Vec<Fact>,
    escaped_facts: Vec<Fact>,
    deeds: FactWords,
    /// Whether each of the latest requests took effect, by its first definite response.
    outcomes: BTreeMap<u64, bool>,
    warning: Option<String>,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.run.session.stop(self.id.as_str());
    }
}

fn subject(name: &str) -> &'static str {
    static KNOWN: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    known.get(name).copied().unwrap_or_else(|| {
        if known.len() >= MAX_SUBJECTS {
            resume_unwind(Box::new(Abort::Run(format!(
                "the program has over {MAX_SUBJECTS} subjects in `agree`; put numbers into its `id`"
            ))));
        }
        let name = name.to_owned().leak();
        known.insert(name);
        name
    })
}

fn log_lines(text: &str) -> impl Iterator<Item = String> {
    text.lines().map(|line| {
        let (kept, rest) = line.split_at(line.floor_char_boundary(MAX_LOG_LINE_BYTES));
        if rest.is_empty() { kept.to_owned() } else { format!("{kept}… ({} more bytes)", rest.len()) }
    })
}

impl Node {
    fn add(&mut self, event: std::fmt::Arguments<'_>) {
        if !self.events.is_empty() {
            self.events.push(',');
        }
        self.event_count += 1;
        // Writing to a `String` cannot fail.
        let _ = self.events.write_fmt(event);
    }

    /// Sends the events to the program, and applies its effects.
    fn exchange(&mut self) {
        let (mut answer, Now { monotonic, wall }) = (std::mem::take(&mut self.answer), self.now);
        self.line.clear();
        let (id, now, wall, events) =
            (self.id, monotonic.as_micros() as u64, wall.as_micros() as u64, &self.events);
        let _ = writeln!(self.line, r#"{{"node":"{id}","now":{now},"wall":{wall},"events":[{events}]}}"#);
        self.events.clear();
        if self.facts.is_empty() && self.escaped_facts.is_empty() {
            self.deeds.clear();
        }
        let earlier_facts = self.facts.len();
        let earlier_sends = self.outputs.send.len();
        let earlier_responses = self.outputs.responses.len();
        let session = Arc::clone(&self.run.session);
        let exchanged = session.exchange(&self.line, &mut answer, self.may_crash).and_then(|errors| {
            log_lines(&errors).for_each(|line| tracing::info!("{line}"));
            let applied =
                effect::parse(&answer).and_then(|all| all.iter().try_for_each(|effect| self.apply(effect)));
            applied.map_err(|problem| session.reject(&self.line, &problem))
        });
        if let Err(defect) = exchanged {
            resume_unwind(Box::new(Abort::Run(defect)));
        }
        self.answer = answer;
        let has_output = self.outputs.responses.len() > earlier_responses
            || self.outputs.send[earlier_sends..].iter().any(|envelope| envelope.to != self.id);
        // Effects do not name their event. Among several, the output may belong to another one than the claim.
        let is_one_event = std::mem::take(&mut self.event_count) == 1;
        if session.program.has_explicit_fsync && has_output && is_one_event {
            self.escaped_facts.extend(self.facts.drain(earlier_facts..));
        }
    }

    fn apply(&mut self, effect: &Effect<'_>) -> Result<(), String> {
        let Effect { kind, to, name, text, id, after, .. } = effect;
        let is_explicit = self.run.session.program.has_explicit_fsync;
        let reason = |default: &str| if text.is_empty() { default.to_owned() } else { text.to_string() };
        match kind {
            Kind::Send => {
                let is_node = |id: &NodeId| {
                    id.name()
                        .strip_prefix('n')
                        .and_then(|it| it.parse().ok())
                        .is_some_and(|it| (1..=self.run.servers).contains(&it))
                };
                let to = to.parse().ok().filter(is_node).ok_or_else(|| {
                    format!("sent a message to `{to:.40}`; the nodes are n1 to n{}", self.run.servers)
                })?;
                let queue =
                    if is_explicit { &mut self.outputs.send } else { &mut self.outputs.send_when_durable };
                queue.push(Envelope { to, message: effect.value().to_owned() });
            }
            Kind::Ok if self.membership_requests.remove(&Token(*id)) => {
                let ids: Vec<NodeId> = serde_json::from_str(effect.value())
                    .map_err(|_| format!("answered a request about the members with `{:.200}`, and not with a list of node names", effect.value()))?;
                self.respond(
                    *id,
                    Reply::Members(ids.into_iter().map(|id| (id, String::new())).collect_map()),
                );
            }
            Kind::Ok => self.respond(*id, Reply::Ok(effect.value.map(|value| value.get().to_owned()))),
            Kind::Fail if effect.contention => self.respond(*id, Reply::Contention(reason("contention"))),
            Kind::Fail => self.respond(*id, Reply::Fail(reason("the request failed"))),
            Kind::Info => self.respond(*id, Reply::Info(reason("the outcome is unknown"))),
            Kind::Redirect => {
                self.respond(*id, Reply::Redirect(reason("this node does not serve the request")))
            }
            Kind::Timer => {
                let length = Duration::from_micros(*after);
                let due = self.now.monotonic.saturating_add(length);
                self.timers.insert(name.to_string(), Timer { length, due });
            }
            Kind::Cancel => _ = self.timers.remove(&**name),
            Kind::Put => self.outputs.writes.push(Write::Put(name.to_string(), effect.value().to_owned())),
            Kind::Delete => self.outputs.writes.push(Write::Delete(name.to_string())),
            Kind::Fsync => {
                self.outputs.writes.push(Write::Fsync);
                self.fsyncs.push_back((self.batch + 1, *id));
            }
            Kind::Status => self.status = Status::new(effect.leader, effect.term, effect.applied),
            Kind::State => {
                let fields: BTreeMap<String, &RawValue> = serde_json::from_str(effect.value())
                    .map_err(|_| "reported a state that is not an object")?;
                let plain = |value: &RawValue| {
                    serde_json::from_str(value.get()).unwrap_or_else(|_| value.get().to_owned())
                };
                self.state = fields.into_iter().map(|(name, value)| (name, plain(value))).collect();
            }
            Kind::Agree => {
                let fact = Fact { subject: subject(name), key: *id, value: effect.digest() };
                self.facts.push(fact);
                self.deeds.insert(fact, words::readable(effect.value()), text.to_string());
            }
            Kind::Log => log_lines(text).for_each(|line| tracing::info!("{line}")),
            Kind::Crash => {
                log_lines(text).skip(1).for_each(|line| tracing::error!("{line}"));
                let reason = format!("{:.500}", text.lines().next().unwrap_or("crashed"));
                resume_unwind(Box::new(if self.may_crash {
                    Abort::Storage(reason)
                } else {
                    Abort::Server(reason)
                }));
            }
        }
        Ok(())
    }

    fn respond(&mut self, id: u64, reply: Reply) {
        if !matches!(reply, Reply::Info(_)) {
            self.note_outcome(id, &reply);
        }
        self.outputs.responses.push((Token(id), reply));
    }

    /// The client gets only the first response, so no checker can see a second one.
    fn note_outcome(&mut self, id: u64, reply: &Reply) {
        let took_effect = !matches!(reply, Reply::Fail(_) | Reply::Contention(_) | Reply::Redirect(_));
        if *self.outcomes.entry(id).or_insert(took_effect) != took_effect {
            let order = if took_effect { "a failure and then `ok`" } else { "`ok` and then a failure" };
            let warning = format!(
                "{} answered request {id} with {order}. The client got only the first answer; \
                 answer each request once, and use `info` if the outcome is unknown",
                self.id
            );
            tracing::warn!("{warning}");
            self.warning = Some(warning);
        }
        if self.outcomes.len() > MAX_OUTCOMES {
            self.outcomes.pop_first();
        }
    }
}

impl Core for Node {
    type Request = Call;
    type Response = Reply;
    type Message = String;
    type Write = Write;

    fn step(&mut self, now: Now, input: Input<Self>) {
        self.now = now;
        match input {
            Input::Tick => {}
            Input::Message { from, message } => {
                self.add(format_args!(r#"{{"event":"message","from":"{from}","value":{message}}}"#))
            }
            Input::Request { token, request: Call::Status } => {
                self.held.push_front((0, token, Reply::Status(self.id, self.status)))
            }
            Input::Request { token: Token(id), request: Call::Operation(sender, operation) } => {
                let (client, number) = (sender.client, sender.number);
                self.add(format_args!(r#"{{"event":"request","id":{id},"client":{client},"number":{number},"value":{operation}}}"#));
            }
            Input::Request { token, request: Call::Membership(change) } => {
                self.membership_requests.insert(token);
                self.add(format_args!(
                    r#"{{"event":"request","id":{0},"client":4294967295,"number":{0},"value":{change}}}"#,
                    token.0
                ));
            }
            Input::Persisted { batch } => {
                let is_ok = !std::mem::take(&mut self.has_failed_fsync);
                self.persisted = batch;
                while let Some((_, id)) = self.fsyncs.pop_front_if(|(awaited, _)| *awaited <= batch) {
                    self.may_crash |= !is_ok;
                    self.add(format_args!(r#"{{"event":"fsynced","id":{id},"ok":{is_ok}}}"#));
                }
            }
        }
    }

    fn flush(&mut self) -> Outputs<Self> {
        if !self.events.is_empty() {
            self.exchange();
        }
        // An earlier event can cancel a timer, so each gets a line of its own. A timer of no length waits for a tick.
        let now = self.now.monotonic;
        let mut due: Vec<_> = self
            .timers
            .iter()
            .filter(|(_, it)| it.due <= now)
            .map(|(name, it)| (it.due, name.clone()))
            .collect();
        while let Some(first) = (0..due.len()).min_by_key(|it| due[*it].0) {
            let (at, name) = due.remove(first);
            if self.timers.get(&name).is_some_and(|timer| timer.due == at) {
                self.timers.remove(&name);
                self.add(format_args!(r#"{{"event":"timer","name":{}}}"#, Json::from(name)));
                self.exchange();
            }
        }
        let (mut outputs, is_explicit) =
            (std::mem::take(&mut self.outputs), self.run.session.program.has_explicit_fsync);
        if !outputs.writes.is_empty() {
            self.batch += 1;
            outputs.writes.extend((!is_explicit).then_some(Write::Commit));
        }
        let awaited = if is_explicit { 0 } else { self.batch };
        self.held.extend(outputs.responses.drain(..).map(|(token, reply)| (awaited, token, reply)));
        while let Some((_, token, reply)) = self.held.pop_front_if(|(batch, ..)| *batch <= self.persisted) {
            outputs.responses.push((token, reply));
        }
        outputs
    }

    fn next_deadline(&self) -> Duration {
        self.timers.values().map(|timer| timer.due).min().unwrap_or(Duration::MAX)
    }

    fn peers(&self) -> &Members {
        &self.members
    }

    fn malformed(reason: String) -> Reply {
        Reply::Fail(reason)
    }
}

impl Simulated for Node {
    type Args = Args;
    type Disk = BTreeMap<String, String>;

    const TAKES_NOTICES: bool = true;
    const ALWAYS_DESCRIBES_FACTS: bool = true;

    fn node(args: &Args) -> &NodeArgs {
        &args.place
    }

    fn recover(args: &Args, identity: &Identity, disk: &Self::Disk, seed: u64) -> Result<Self, String> {
        let run = args.run.clone().ok_or("no program was chosen")?;
        let program = &run.session.program;
        let names: Vec<String> = (1..=run.servers).map(|number| format!("n{number}")).collect();
        let members: Vec<&String> =
            names.iter().filter(|name| identity.founders.keys().any(|id| id.as_str() == *name)).collect();
        let role = |at: usize| program.roles.get(at).or(program.roles.last());
        let roles: Json = names
            .iter()
            .enumerate()
            .filter_map(|(at, name)| Some((name.as_str(), role(at)?.as_str())))
            .collect();
        let stored: Vec<String> = disk.iter().map(|(key, value)| format!("{}:{value}", json!(key))).collect();
        // JavaScript's numbers have 53 bits.
        let events = format!(
            r#"{{"event":"start","members":{},"roles":{roles},"options":{},"seed":{},"record":{},"disk":{{{}}}}}"#,
            json!(members),
            run.options,
            seed >> 11,
            is_recording(),
            stored.join(",")
        );
        let (
            now,
            line,
            answer,
            timers,
            held,
            fsyncs,
            membership_requests,
            outputs,
            status,
            state,
            facts,
            deeds,
        ) = Default::default();
        let (id, members) = (identity.id, identity.founders.clone());
        Ok(Node {
            run,
            id,
            members,
            now,
            events,
            event_count: 1,
            line,
            answer,
            timers,
            batch: 0,
            persisted: 0,
            held,
            fsyncs,
            has_failed_fsync: false,
            may_crash: false,
            membership_requests,
            outputs,
            status,
            state,
            facts,
            escaped_facts: Vec::new(),
            deeds,
            outcomes: BTreeMap::new(),
            warning: None,
        })
    }

    fn notice(&mut self, now: Now, notice: Notice) {
        self.now = now;
        match notice {
            Notice::Started => {}
            Notice::FsyncFailed => self.has_failed_fsync = true,
            Notice::Connected(peer) => self.add(format_args!(r#"{{"event":"connected","peer":"{peer}"}}"#)),
            Notice::Disconnected(peer) => {
                self.add(format_args!(r#"{{"event":"disconnected","peer":"{peer}"}}"#))
            }
        }
    }

    fn apply(disk: &mut Self::Disk, write: Write) {
        match write {
            Write::Put(key, value) => _ = disk.insert(key, value),
            Write::Delete(key) => _ = disk.remove(&key),
            Write::Fsync | Write::Commit => {}
        }
    }

    fn syncs(_: &Args, writes: &[Write]) -> bool {
        writes.iter().any(|write| matches!(write, Write::Fsync | Write::Commit))
    }

    fn is_atomic(writes: &[Write]) -> bool {
        matches!(writes.last(), Some(Write::Commit))
    }

    fn ignores_failed_fsync(args: &Args) -> bool {
        args.run.as_ref().is_some_and(|run| run.session.program.has_explicit_fsync)
    }

    fn observe(&self) -> Observation {
        let Status { leads, term, applied, .. } = self.status;
        Observation { role: leads.into(), term, last_term: term, last: applied, committed: applied }
    }

    fn visit_timers(&self, visit: &mut dyn FnMut(Duration, Duration)) {
        self.timers.values().for_each(|timer| visit(timer.length, timer.due));
    }

    fn take_facts(&mut self) -> Vec<Fact> {
        std::mem::take(&mut self.escaped_facts)
    }

    fn take_provisional_facts(&mut self) -> Vec<Fact> {
        std::mem::take(&mut self.facts)
    }

    fn leads(&self) -> bool {
        self.status.leads
    }

    fn split_message(&self, message: &String) -> (String, String) {
        words::split(message)
    }

    fn message_type<'a>(&self, message: &'a String) -> std::borrow::Cow<'a, str> {
        words::message_type(message).into()
    }

    fn write_type(write: &Write) -> String {
        // The numbers in a name tell entries or keys apart, and not kinds of write.
        let letters = |name: &str| name.replace(|c: char| !c.is_alphabetic(), "");
        match write {
            Write::Put(name, _) => letters(name),
            Write::Delete(name) => format!("no {}", letters(name)),
            Write::Fsync | Write::Commit => "fsync".to_owned(),
        }
    }

    fn split_request(call: &Call) -> (String, String) {
        match call {
            Call::Status => ("status".to_owned(), String::new()),
            Call::Operation(_, request) | Call::Membership(request) => words::split(request),
        }
    }

    fn is_success(reply: &Reply) -> bool {
        matches!(reply, Reply::Ok(_))
    }

    fn describe_response(reply: &Reply) -> String {
        match reply {
            Reply::Ok(Some(value)) => format!("ok {value}"),
            Reply::Fail(reason) | Reply::Contention(reason) => format!("failed ({reason})"),
            Reply::Redirect(reason) => format!("refused ({reason})"),
            Reply::Info(reason) => format!("unknown ({reason})"),
            Reply::Ok(None) | Reply::Status(..) | Reply::Members(_) => "ok".to_owned(),
        }
    }

    fn describe_fact(&self, fact: &Fact) -> String {
        self.deeds.deed(fact)
    }

    fn describe_value(&self, fact: &Fact) -> Option<String> {
        self.deeds.value(fact)
    }

    fn take_warning(&mut self) -> Option<String> {
        self.warning.take()
    }

    fn state(&self) -> Vec<(String, String)> {
        let mut state = crate::simple::describe_status(self.status);
        state.retain(|(name, _)| self.state.iter().all(|(own, _)| own != name));
        state.extend(self.state.iter().cloned());
        state
    }
}
