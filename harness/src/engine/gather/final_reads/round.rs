//! Remembers which client sent which final read to which node, and sends those reads again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use checkers::{Event, EventType, Name, Value};
use workloads::{Context, Generator, Next, Op, Thread};

use super::arrivals::{Arrivals, digest};

/// The operations by which the checkers of final reads observe a node.
const READS: [&str; 3] = ["read", "final-read", "outcome"];
/// A client gives up its round after this many consecutive failures.
const MAX_FAILURES: u32 = 5;
/// The pause after a failure, in nanoseconds.
const RETRY_PAUSE: u64 = 100_000_000;

type Request = (Name, Value);

/// The reads of one client at one node.
#[derive(Default)]
struct Reader {
    /// A digest of the answer to each read, if it has one in this round.
    answers: BTreeMap<Request, Option<u64>>,
    arrivals: BTreeMap<Request, Arrivals>,
    /// Whether it has yet to read in this round.
    is_due: bool,
}

impl Reader {
    fn note(&mut self, request: Request, completion: &Event) {
        let answer = self.answers.entry(request.clone()).or_default();
        if completion.event_type == EventType::Ok {
            *answer = Some(digest(&completion.value));
            self.arrivals.entry(request.clone()).or_default().note(&request.1, &completion.value);
        }
    }
}

/// The readers of a run, by the index of their node and by client thread.
#[derive(Default)]
pub(super) struct Readers(BTreeMap<(usize, u32), Reader>);

impl Readers {
    /// Passes the workload's final phase through, and notes its reads.
    pub(super) fn observe(&mut self, phase: Box<dyn Generator>, nodes: usize) -> impl Generator + use<'_> {
        Observed { phase, readers: self, nodes: nodes.max(1), open: BTreeMap::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Gives all reads to each node that got none, because it has no client or the workload left it out.
    pub(super) fn add_other_nodes(&mut self, nodes: usize, clients: u32) {
        let asked: BTreeSet<usize> = self.0.keys().map(|(node, _)| *node).collect();
        for node in (0..nodes).filter(|node| !asked.contains(node)) {
            let requests = self.0.values().flat_map(|reader| reader.answers.keys());
            let answers = requests.map(|request| (request.clone(), None)).collect();
            self.0.insert(
                (node, node as u32 % clients.max(1)),
                Reader { answers, is_due: true, ..Reader::default() },
            );
        }
    }

    pub(super) fn answers(&self) -> Vec<Option<u64>> {
        self.0.values().flat_map(|reader| reader.answers.values().copied()).collect()
    }

    /// Makes all reads due again, and returns their former [`answers`](Self::answers).
    pub(super) fn begin_round(&mut self) -> Vec<Option<u64>> {
        let before = self.answers();
        for reader in self.0.values_mut() {
            reader.answers.values_mut().for_each(|answer| *answer = None);
            reader.arrivals.values_mut().for_each(Arrivals::begin_round);
            reader.is_due = true;
        }
        before
    }

    /// Returns the reads that are due, for one node per client.
    pub(super) fn next_turn(&mut self) -> Option<Turn<'_>> {
        let mut clients = BTreeMap::new();
        for (&(node, thread), reader) in self.0.iter_mut().filter(|(_, reader)| reader.is_due) {
            clients.entry(thread).or_insert_with(move || {
                reader.is_due = false;
                let left = reader.answers.keys().cloned().collect();
                Client { node, left, reader, failures: 0, not_before: 0 }
            });
        }
        (!clients.is_empty()).then_some(Turn(clients))
    }

    /// Returns whether some read of this round made [progress](Arrivals::is_progress).
    pub(super) fn has_progress(&self, reach: impl Fn() -> u64) -> bool {
        self.0.values().flat_map(|reader| reader.arrivals.values()).any(|it| it.is_progress(&reach))
    }

    /// Returns whether equal reads got equal answers.
    pub(super) fn agree(&self) -> bool {
        let mut first = BTreeMap::new();
        let mut all =
            self.0.values().flat_map(|reader| &reader.answers).filter(|(_, answer)| answer.is_some());
        all.all(|(request, answer)| *first.entry(request).or_insert(answer) == answer)
    }

    /// Returns the nodes at which some read has no answer for any client.
    pub(super) fn silent_nodes(&self) -> BTreeSet<usize> {
        let mut is_answered: BTreeMap<(usize, &Request), bool> = BTreeMap::new();
        for ((node, _), reader) in &self.0 {
            for (request, answer) in &reader.answers {
                *is_answered.entry((*node, request)).or_default() |= answer.is_some();
            }
        }
        is_answered.into_iter().filter(|(_, is_answered)| !is_answered).map(|((node, _), _)| node).collect()
    }
}

struct Observed<'a> {
    phase: Box<dyn Generator>,
    readers: &'a mut Readers,
    nodes: usize,
    /// The read that each thread is waiting for.
    open: BTreeMap<u32, Request>,
}

impl Generator for Observed<'_> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        self.phase.next(ctx)
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.phase.update(thread, event);
        let Thread::Client(thread) = thread else { return };
        if event.is_invoke() && READS.contains(&event.f.as_str()) {
            self.open.insert(thread, (event.f.clone(), event.value.clone()));
        } else if let Some(request) = self.open.remove(&thread) {
            self.readers.0.entry((thread as usize % self.nodes, thread)).or_default().note(request, event);
        }
    }
}

struct Client<'a> {
    node: usize,
    reader: &'a mut Reader,
    left: VecDeque<Request>,
    failures: u32,
    not_before: u64,
}

/// The reads of some clients, by thread.
pub(super) struct Turn<'a>(BTreeMap<u32, Client<'a>>);

impl Turn<'_> {
    /// Returns each thread with the node that it must read from.
    pub(super) fn homes(&self) -> impl Iterator<Item = (u32, usize)> {
        self.0.iter().map(|(thread, client)| (*thread, client.node))
    }
}

impl Generator for Turn<'_> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        if self.0.is_empty() {
            return Next::Done;
        }
        let mut wake_at: Option<u64> = None;
        for &thread in ctx.free {
            let Thread::Client(number) = thread else { continue };
            let Some(client) = self.0.get(&number) else { continue };
            match client.left.front() {
                Some((f, value)) if client.not_before <= ctx.time => {
                    return Next::Invoke(thread, Op { f: f.clone(), value: value.clone() });
                }
                _ => wake_at = Some(wake_at.unwrap_or(u64::MAX).min(client.not_before)),
            }
        }
        Next::Pending(wake_at)
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        let Thread::Client(thread) = thread else { return };
        let Some(client) = self.0.get_mut(&thread).filter(|_| !event.is_invoke()) else { return };
        if event.event_type == EventType::Ok
            && let Some(request) = client.left.pop_front()
        {
            client.reader.note(request, event);
            client.failures = 0;
        } else {
            (client.failures, client.not_before) = (client.failures + 1, event.time + RETRY_PAUSE);
        }
        if client.left.is_empty() || client.failures == MAX_FAILURES {
            self.0.remove(&thread);
        }
    }
}
