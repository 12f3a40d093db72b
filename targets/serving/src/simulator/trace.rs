//! What a simulation records about itself.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasherDefault, Hash, Hasher};

use super::disagreement::{Disagreement, Statement};
use super::heap::Micros;
use super::host::Host;
use super::model::{Fact, Observation};
use super::shuffle::Shuffled;
use super::stream::Digest;

/// The first value of every fact is kept until the run ends, so a longer one is cut.
const MAX_VALUE_BYTES: usize = 1000;
/// The changes of leadership go into one event of the history.
const MAX_LEADER_CHANGES: usize = 5000;

/// The record of a simulation.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Trace {
    /// A hash of the time, kind and place of every event, and of the state that it led to.
    pub hash: u64,
    /// The number of events.
    pub events: u64,
    /// The number of messages between servers.
    pub messages: u64,
    /// The hashes of the abstract states that the cluster reached.
    pub states: BTreeSet<u64>,
    /// The first [`Fact`] on which servers disagreed, as a sentence.
    pub disagreement: Option<String>,
    /// The subject of that fact.
    #[doc(hidden)]
    pub disputed: &'static str,
    /// The first disagreement on each subject, in order of time.
    #[doc(hidden)]
    pub disagreements: Vec<Disagreement>,
    /// Whether any server has stated a fact.
    #[doc(hidden)]
    pub has_facts: bool,
    /// Each change of leadership, or none if there were too many.
    #[doc(hidden)]
    pub leaders: Vec<Leadership>,
    /// The first mistake of a server that no client could see.
    #[doc(hidden)]
    pub warning: Option<String>,
    /// Why the simulation could not continue, such as a program that hangs.
    #[doc(hidden)]
    pub defect: Option<String>,
    /// What each shuffle has done.
    #[doc(hidden)]
    pub shuffles: Vec<Shuffled>,
}

/// A server began or ceased to lead.
#[derive(Clone, Copy, Debug)]
pub struct Leadership {
    /// The time in microseconds.
    pub time: u64,
    /// The index of the server.
    pub server: usize,
    /// The term in which it leads from then on, if it does.
    pub term: Option<u64>,
}

pub(super) struct Tracer {
    pub(super) trace: Trace,
    digest: Digest,
    seen: Vec<Observation>,
    /// The term in which each server leads.
    led_terms: Vec<Option<u64>>,
    /// The hash of the value of each fact, and its first statement.
    facts: HashMap<(&'static str, u64), (u64, Statement), BuildHasherDefault<Digest>>,
}

impl Tracer {
    pub(super) fn new(servers: usize) -> Self {
        let (trace, digest, facts) = Default::default();
        Tracer {
            trace,
            digest,
            seen: vec![Observation::default(); servers],
            led_terms: vec![None; servers],
            facts,
        }
    }

    pub(super) fn event(&mut self, at: Micros, server: usize, kind: u64) {
        self.trace.events += 1;
        self.digest.write_u64(at << 16 ^ (server as u64) << 8 ^ kind);
    }

    /// Notes a server's state. Returns whether it differs in more than the length of the log.
    pub(super) fn observe(&mut self, server: usize, now: Observation) -> bool {
        now.hash(&mut self.digest);
        let before = std::mem::replace(&mut self.seen[server], now);
        (before.role, before.term, before.last_term) != (now.role, now.term, now.last_term)
    }

    /// Notes the term in which a server leads, if it does. This is no part of the hash.
    pub(super) fn lead(&mut self, time: Micros, server: usize, term: Option<u64>) {
        let has_changed = std::mem::replace(&mut self.led_terms[server], term) != term;
        if has_changed && self.trace.leaders.len() <= MAX_LEADER_CHANGES {
            self.trace.leaders.push(Leadership { time, server, term });
        }
    }

    /// Records the state of the cluster. It leaves out names and absolute numbers, with which almost every
    /// state would be new.
    pub(super) fn sample(&mut self, hosts: &[Host], in_flight: usize) {
        let most = |field: fn(&Observation) -> u64| self.seen.iter().map(field).max().unwrap_or(0);
        let (term, last, committed) = (most(|it| it.term), most(|it| it.last), most(|it| it.committed));
        let server = |(seen, host): (&Observation, &Host)| {
            let terms = ((term - seen.term).min(2), seen.term.saturating_sub(seen.last_term).min(2));
            let log = (seen.last < last, seen.last.cmp(&committed) as i8);
            Digest::of((host.process.is_running(), host.process.is_paused, seen.role, terms, log))
        };
        let servers = self.seen.iter().zip(hosts).map(server).fold(0, u64::wrapping_add);
        let traffic = (in_flight / hosts.len().max(1)).min(2);
        self.trace.states.insert(Digest::of((servers, traffic, self.trace.disagreement.is_some())));
    }

    /// Notes a fact, and returns how it contradicts an earlier one. `state` is called only if it is needed.
    pub(super) fn fact(&mut self, fact: Fact, state: &dyn Fn() -> Statement) -> Option<Disagreement> {
        let Fact { subject, key, value } = fact;
        let (known, first) = self.facts.entry((subject, key)).or_insert_with(|| (value, bounded(state())));
        if *known == value {
            return None;
        }
        let mut found = Disagreement { subject, key, first: first.clone(), second: bounded(state()) };
        // The difference may be in a part that was cut or never described.
        if let (Some(old), Some(new)) = (&mut found.first.value, &mut found.second.value)
            && old == new
        {
            *old = format!("{old} (hash {known:x})");
            *new = format!("{new} (hash {value:x})");
        }
        let trace = &mut self.trace;
        if trace.disagreements.is_empty() {
            trace.disputed = subject;
            trace.disagreement =
                Some(format!("at {:.3} s, {}", found.second.time as f64 / 1e6, found.sentence()));
        }
        if trace.disagreements.iter().all(|earlier| earlier.subject != subject) {
            trace.disagreements.push(found.clone());
        }
        Some(found)
    }

    pub(super) fn finish(&mut self) -> Trace {
        // With only the first changes, the last of those leaders would seem to lead until the end.
        if self.trace.leaders.len() > MAX_LEADER_CHANGES {
            self.trace.leaders.clear();
        }
        Trace {
            hash: self.digest.finish(),
            has_facts: !self.facts.is_empty(),
            ..std::mem::take(&mut self.trace)
        }
    }
}

fn bounded(mut statement: Statement) -> Statement {
    for text in [&mut statement.value, &mut statement.deed].into_iter().flatten() {
        if text.len() > MAX_VALUE_BYTES {
            *text = format!("{}…", &text[..text.floor_char_boundary(MAX_VALUE_BYTES)]);
        }
    }
    statement
}
