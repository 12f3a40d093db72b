//! What a simulation records about itself.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasherDefault, Hash, Hasher};

use super::heap::Micros;
use super::host::Host;
use super::model::{Fact, Observation};
use super::stream::Digest;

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
    /// Why the simulation could not continue, such as a program that hangs.
    #[doc(hidden)]
    pub defect: Option<String>,
}

pub(super) struct Tracer {
    pub(super) trace: Trace,
    digest: Digest,
    seen: Vec<Observation>,
    /// The value of each fact, and the first server that stated it.
    facts: HashMap<(&'static str, u64), (u64, usize), BuildHasherDefault<Digest>>,
}

impl Tracer {
    pub(super) fn new(servers: usize) -> Self {
        let (trace, digest, facts) = Default::default();
        Tracer { trace, digest, seen: vec![Observation::default(); servers], facts }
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

    /// Notes a fact. Returns whether it contradicts an earlier one.
    pub(super) fn fact(&mut self, at: Micros, server: usize, Fact { subject, key, value }: Fact) -> bool {
        let (known, first) = *self.facts.entry((subject, key)).or_insert((value, server));
        if known != value && self.trace.disagreement.is_none() {
            let (server, first) = (server + 1, first + 1);
            self.trace.disputed = subject;
            // A hash tells a reader nothing. The subject keeps its words, because findings are known by them.
            let fact = subject
                .strip_suffix(" with the hash")
                .map_or_else(|| format!("{subject} {key}"), |it| it.replace("on the ", "on a "));
            self.disagree(at, &format!("n{server} contradicted what n{first} had taken as {fact}"));
        }
        known != value
    }

    pub(super) fn disagree(&mut self, at: Micros, sentence: &str) {
        self.trace.disagreement = Some(format!("at {:.3} s, {sentence}", at as f64 / 1e6));
    }

    pub(super) fn finish(&mut self) -> Trace {
        Trace { hash: self.digest.finish(), ..std::mem::take(&mut self.trace) }
    }
}
