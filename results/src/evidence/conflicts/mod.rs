//! Finds out whether the clients met the conflict that their guarantee is about.
//!
//! A run follows its load with this, to provoke a conflict that has not happened. The judgement follows the history.
//!
//! | module | contents |
//! |---|---|
//! | `access` | which requests conflict if they overlap |
//! | `locks` | when an acquire has met a held lock |

mod access;
mod locks;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use checkers::{Event, EventType, History, Name, Process};
use model::key_group::content;

use super::wording;
use crate::record::conflict::Conflict;
use crate::record::server_reports::connection_errors::names_lost_connection;
use crate::record::stored_plan::StoredPlan;
use crate::record::upgrade::contention::{is_client_down, is_contention};
pub use access::Access;
use locks::Locks;

/// A history without any of these has no conflict to miss.
const OPERATIONS: [&str; 11] = [
    "acquire",
    "leader",
    "txn",
    "transfer",
    "insert",
    "add",
    "generate",
    "cas",
    "increment",
    "dequeue",
    "send",
];

/// What an answer says about the time in which the system worked on the request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Succeeded,
    /// The system says that another client was in the way.
    Contended,
    /// The system refused it in other words.
    Refused,
    /// It may not have reached the system, or its client may have spent the time on its own start.
    Unproven,
}

/// A request that has no answer yet.
struct Open {
    access: Access,
    /// Whether the system has answered a conflicting request meanwhile, and whether one has had an effect.
    has_rival: bool,
    has_successful_rival: bool,
}

/// Takes the events of the clients in the order of the history.
pub struct Conflicts {
    wanted: Option<Conflict>,
    has_happened: bool,
    /// `None` in an imported history.
    clients: Option<u32>,
    /// Whether the participants of an election are nodes. Otherwise they are clients.
    compares_nodes: bool,
    started: BTreeSet<Process>,
    open: BTreeMap<Process, Open>,
    locks: Locks,
    /// The first client that named the leader of each term, and its node.
    terms: BTreeMap<i64, (u32, Option<Name>)>,
}

impl Conflicts {
    /// Starts without events.
    pub fn new(plan: &StoredPlan) -> Self {
        let permits = plan.workload_option("permits").and_then(|count| count.parse::<usize>().ok());
        let serving = plan.roles.first().map_or(&plan.nodes, |role| &role.nodes);
        Conflicts {
            wanted: None,
            has_happened: false,
            clients: plan.concurrency,
            compares_nodes: serving.len() > 1 && plan.endpoints.is_empty(),
            started: BTreeSet::new(),
            open: BTreeMap::new(),
            locks: Locks::new(permits.unwrap_or(1).max(1)),
            terms: BTreeMap::new(),
        }
    }

    /// Returns the conflict that a whole history lacks.
    pub(crate) fn missing_in(history: &History, plan: &StoredPlan) -> Option<Conflict> {
        if history.completions_only() || OPERATIONS.iter().all(|f| history.f_number(f).is_none()) {
            return None;
        }
        let mut conflicts = Conflicts::new(plan);
        for event in history.events().filter(|event| !event.process.is_nemesis()) {
            // The answers to reads can be large.
            if *event.f == *"read" {
                conflicts.started.extend((!event.is_invoke()).then_some(event.process));
            } else {
                conflicts.note(&event.to_event());
            }
            if conflicts.has_happened {
                break;
            }
        }
        conflicts.missing()
    }

    /// Returns the conflict that the operations so far are about, if it has not happened.
    pub fn missing(&self) -> Option<Conflict> {
        self.wanted.filter(|_| !self.has_happened)
    }

    /// Returns the start and the length of the lease, in ns, of each lock that a client holds.
    pub fn leases_of(&self, process: Process) -> impl Iterator<Item = (u64, Option<u64>)> {
        self.locks.leases_of(process)
    }

    /// Takes the next event of a client.
    pub fn note(&mut self, event: &Event) {
        if self.has_happened {
            return;
        }
        if event.is_invoke() {
            return self.invoke(event);
        }
        let is_first = self.started.insert(event.process) && self.clients.is_some();
        self.has_happened = match self.wanted {
            Some(Conflict::Lock) => self.locks.complete(event, ending(event, is_first)),
            Some(Conflict::Election) => self.has_second_view(event),
            _ => self.has_raced(event, is_first),
        };
    }

    fn invoke(&mut self, event: &Event) {
        if matches!(event.f.as_str(), "acquire" | "renew" | "release") {
            self.wanted = Some(Conflict::Lock);
            self.locks.invoke(event);
        } else if let Some(access) = Access::of(event.f.as_str(), &event.value) {
            self.wanted = self.wanted.or(access.conflict);
            self.open.insert(event.process, Open { access, has_rival: false, has_successful_rival: false });
        }
    }

    /// Returns whether this request and an earlier one were under way together, and one of them had an effect.
    fn has_raced(&mut self, completion: &Event, is_first: bool) -> bool {
        let Some(own) = self.open.remove(&completion.process) else { return false };
        let ending = ending(completion, is_first);
        if ending == Ending::Unproven {
            return false;
        }
        let found_nothing = completion.f == *"dequeue" && content(&completion.value).is_nil();
        let has_effect = ending == Ending::Succeeded && !found_nothing;
        for other in self.open.values_mut().filter(|other| other.access.conflicts_with(&own.access)) {
            other.has_rival = true;
            other.has_successful_rival |= has_effect;
        }
        own.has_successful_rival || own.has_rival && has_effect
    }

    /// Returns whether another participant has named a leader for the term of this answer.
    fn has_second_view(&mut self, completion: &Event) -> bool {
        if completion.event_type != EventType::Ok {
            return false;
        }
        let view = content(&completion.value);
        // An imported answer can list the views of all nodes.
        if let Some(views) = view.as_list() {
            return views.len() > 1;
        }
        let has_leader = view.get("leader").is_some_and(|leader| !leader.is_nil());
        let Some(term) = view["term"].as_int().filter(|_| has_leader) else { return false };
        let process = completion.process.number().unwrap_or(0);
        let client = process % self.clients.unwrap_or(u32::MAX).max(1);
        let (first_client, first_node) = self.terms.entry(term).or_insert((client, completion.node.clone()));
        *first_node != completion.node || !self.compares_nodes && *first_client != client
    }
}

/// `is_first` says whether the time of the request includes the start of its client.
fn ending(completion: &Event, is_first: bool) -> Ending {
    let fields = completion.extra.as_deref();
    let was_not_sent = || is_client_down(fields) || names_lost_connection(&wording::text(fields));
    match completion.event_type {
        _ if is_contention(completion.event_type, fields) => Ending::Contended,
        _ if is_first => Ending::Unproven,
        EventType::Ok => Ending::Succeeded,
        EventType::Fail if !was_not_sent() => Ending::Refused,
        _ => Ending::Unproven,
    }
}
