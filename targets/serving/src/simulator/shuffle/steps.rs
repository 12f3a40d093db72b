//! Tells the steps of servers apart by their first input and their outputs, and counts each kind.

use std::collections::BTreeMap;

use super::settings::{Move, Shuffle};
use crate::simulator::heap::Micros;
use crate::simulator::stream::Digest;

/// A program that puts data into its types would otherwise have no two steps alike.
const MAX_NAMES: usize = 200;
const MAX_NAME_BYTES: usize = 60;
const MAX_KINDS: usize = 5000;
/// A step counts as recent for about this many failovers.
const MEMORY_FAILOVERS: u64 = 3;

/// A type of message or write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(u8);

/// What a step began with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The start of the server.
    Start,
    /// A message from the server with this index.
    Message(usize, Name),
    /// A client's request.
    Request,
    /// The end of an fsync.
    Fsync,
    /// A timer.
    Timer,
    /// A new or lost connection.
    Connection,
}

/// What a step did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Effect {
    /// The server began to lead.
    Leads,
    /// It ceased to lead.
    Follows,
    /// Its term changed.
    NewTerm,
    /// It committed more.
    Commits,
    /// It sent something while earlier writes were not durable yet.
    Hurries,
    /// It changed its disk.
    Writes(Name),
    /// It sent a message.
    Sends(Name),
    /// It told a client of a success.
    Answers,
    /// It gave any other response.
    Refuses,
}

/// One thing that the steps of a kind do, which a run can make a habit of answering.
#[derive(Clone, Copy)]
pub(super) struct Mark {
    /// Identifies it in every run.
    pub(super) hash: u64,
    /// Whether others may rely on it from now on: the server has begun to lead, has committed, or has kept a
    /// client waiting for this answer.
    pub(super) is_commitment: bool,
}

struct Kind {
    label: String,
    hash: u64,
    sends: Vec<Name>,
    makes_progress: bool,
    hurries: bool,
    marks: Vec<Mark>,
    /// The type of the last message that a server got after such a step.
    next_message: Option<Name>,
    tallies: Vec<Tally>,
}

/// The steps of one kind that one server has taken.
#[derive(Clone, Copy, Default)]
struct Tally {
    count: u32,
    recent: f64,
    last: Micros,
}

/// A step that has just ended.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub(super) server: usize,
    pub(super) cause: Cause,
    kind: usize,
    /// Identifies its kind in every run.
    hash: u64,
    pub(super) nth: u32,
    /// About how many such steps the server has taken lately.
    pub(super) recent: f64,
}

pub(super) struct Steps {
    names: Vec<String>,
    cause: Option<Cause>,
    effects: Vec<Effect>,
    kinds: Vec<Kind>,
    /// The index of each kind, by the hash of its cause and effects.
    known: BTreeMap<u64, usize>,
    /// The kind of each server's last step with an effect.
    latest: Vec<Option<usize>>,
    /// The written moves, by their server, the hash of their kind and their number.
    written: BTreeMap<(usize, u64, u32), Vec<Move>>,
    memory: Micros,
}

impl Steps {
    pub(super) fn new(settings: &Shuffle, servers: usize) -> Self {
        let mut written = BTreeMap::<_, Vec<Move>>::new();
        for made in &settings.moves {
            written.entry((made.when.0, Digest::of(&made.step), made.nth)).or_default().push(made.clone());
        }
        Steps {
            names: vec!["message".to_owned()],
            cause: None,
            effects: Vec::new(),
            kinds: Vec::new(),
            known: BTreeMap::new(),
            latest: vec![None; servers],
            written,
            memory: settings.failover_ms.saturating_mul(1000 * MEMORY_FAILOVERS).max(1),
        }
    }

    pub(super) fn name(&mut self, text: &str) -> Name {
        let text = &text[..text.floor_char_boundary(MAX_NAME_BYTES)];
        match self.names.iter().position(|name| name == text) {
            Some(index) => Name(index as u8),
            None if self.names.len() >= MAX_NAMES => Name::default(),
            None => {
                self.names.push(text.to_owned());
                Name(self.names.len() as u8 - 1)
            }
        }
    }

    pub(super) fn text(&self, name: Name) -> &str {
        self.names.get(usize::from(name.0)).unwrap_or(&self.names[0])
    }

    pub(super) fn note_cause(&mut self, cause: Cause) {
        self.cause.get_or_insert(cause);
    }

    pub(super) fn note_effect(&mut self, effect: Effect) {
        if let Err(place) = self.effects.binary_search(&effect) {
            self.effects.insert(place, effect);
        }
    }

    /// Counts the current step. One without a cause, such as the answer to the harness, is none.
    pub(super) fn end(&mut self, now: Micros, server: usize) -> Option<Step> {
        let known = self.cause.take().and_then(|cause| Some((cause, self.kind_of(cause)?)));
        let has_effect = !self.effects.is_empty();
        self.effects.clear();
        let (cause, kind) = known?;
        if let (Some(latest), Cause::Message(_, name)) = (self.latest[server], cause) {
            self.kinds[latest].next_message = Some(name);
        }
        if has_effect {
            self.latest[server] = Some(kind);
        }
        let Kind { tallies, hash, .. } = &mut self.kinds[kind];
        let tally = &mut tallies[server];
        // Division is rounded alike on every machine, unlike an exponential.
        let recent = tally.recent / (1.0 + now.saturating_sub(tally.last) as f64 / self.memory as f64);
        *tally = Tally { count: tally.count.saturating_add(1), recent: recent + 1.0, last: now };
        Some(Step { server, cause, kind, hash: *hash, nth: tally.count, recent })
    }

    fn kind_of(&mut self, cause: Cause) -> Option<usize> {
        let input = match cause {
            Cause::Start => "start",
            Cause::Message(_, name) => self.text(name),
            Cause::Request => "request",
            Cause::Fsync => "fsync",
            Cause::Timer => "timer",
            Cause::Connection => "connection",
        };
        let key = Digest::of((input, &self.effects));
        if let Some(kind) = self.known.get(&key) {
            return Some(*kind);
        }
        if self.known.len() >= MAX_KINDS {
            return None;
        }
        let label = self.describe(input);
        let hash = Digest::of(&label);
        let kind = self.kinds.iter().position(|kind| kind.hash == hash).unwrap_or(self.kinds.len());
        if kind == self.kinds.len() {
            let sent = |effect: &Effect| if let Effect::Sends(name) = effect { Some(*name) } else { None };
            let sends = self.effects.iter().filter_map(sent).collect();
            let tallies = vec![Tally::default(); self.latest.len()];
            let is_progress = |effect: &Effect| match effect {
                Effect::Sends(_) => cause == Cause::Fsync,
                Effect::Answers | Effect::Refuses => cause != Cause::Request,
                _ => true,
            };
            let makes_progress = self.effects.iter().any(is_progress);
            let mark = |effect: &Effect| Mark {
                hash: Digest::of(self.words(*effect)),
                is_commitment: match effect {
                    Effect::Leads | Effect::Commits => true,
                    Effect::Answers => cause != Cause::Request,
                    _ => false,
                },
            };
            let start = (cause == Cause::Start).then_some(Mark { hash: 0, is_commitment: false });
            let marks = self.effects.iter().map(mark).chain(start).collect();
            let hurries = self.effects.contains(&Effect::Hurries);
            self.kinds.push(Kind {
                label,
                hash,
                sends,
                makes_progress,
                hurries,
                marks,
                next_message: None,
                tallies,
            });
        }
        self.known.insert(key, kind);
        Some(kind)
    }

    /// Stored moves have these words, so they must never change.
    fn words(&self, effect: Effect) -> String {
        match effect {
            Effect::Leads => "lead".to_owned(),
            Effect::Follows => "follow".to_owned(),
            Effect::NewTerm => "change term".to_owned(),
            Effect::Commits => "commit".to_owned(),
            Effect::Hurries => "before an fsync".to_owned(),
            Effect::Writes(name) => format!("write {}", self.text(name)),
            Effect::Sends(name) => format!("send {}", self.text(name)),
            Effect::Answers => "answer".to_owned(),
            Effect::Refuses => "refuse".to_owned(),
        }
    }

    fn describe(&self, input: &str) -> String {
        // The order of the names depends on the run.
        let mut effects = Vec::<String>::new();
        for text in self.effects.iter().map(|effect| self.words(*effect)) {
            effects.insert(effects.partition_point(|other| *other < text), text);
        }
        if effects.is_empty() { input.to_owned() } else { format!("{input}: {}", effects.join(", ")) }
    }

    pub(super) fn written_moves(&mut self, step: &Step) -> Vec<Move> {
        self.written.remove(&(step.server, step.hash, step.nth)).unwrap_or_default()
    }

    pub(super) fn label(&self, step: &Step) -> &str {
        &self.kinds[step.kind].label
    }

    /// Returns whether the step does more than a heartbeat or a refusal does.
    pub(super) fn makes_progress(&self, step: &Step) -> bool {
        self.kinds[step.kind].makes_progress
    }

    /// Returns whether the step makes a [commitment](Mark::is_commitment).
    pub(super) fn commits(&self, step: &Step) -> bool {
        self.marks(step).iter().any(|mark| mark.is_commitment)
    }

    /// Returns how many steps of this kind all servers have taken, including this one.
    pub(super) fn total(&self, step: &Step) -> u32 {
        self.kinds[step.kind].tallies.iter().fold(0, |sum, tally| sum.saturating_add(tally.count))
    }

    /// Returns whether the step sends something while earlier writes are not durable yet.
    pub(super) fn hurries(&self, step: &Step) -> bool {
        self.kinds[step.kind].hurries
    }

    pub(super) fn marks(&self, step: &Step) -> &[Mark] {
        &self.kinds[step.kind].marks
    }

    /// Returns the types of the messages that the step sends.
    pub(super) fn sends(&self, step: &Step) -> &[Name] {
        &self.kinds[step.kind].sends
    }

    /// Returns the type of message that the server probably waits for after the step.
    pub(super) fn awaited(&self, step: &Step) -> Option<Name> {
        self.kinds[step.kind].next_message
    }
}
