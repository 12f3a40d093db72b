//! The entries of the ledger with hindsight: when each part of a system was served, failed or was not asked.
//!
//! | module | contents |
//! |---|---|
//! | `outages`, `pauses` | **start here**: the outages of a part, each with two bounds. Limits, the summary and the metrics read them |
//! | `failures` | the share of the requests that failed |
//! | `guesses` | the errors that look like an application's usual refusals |
//! | `standbys` | the refusals of a node in whose place another served |
//! | `places` | the shards and the new connections, which no other part can stand in for |
//! | `reader` | the reads at a reader endpoint, as a service of their own |
//! | `entrances` | when the given addresses took no new connection, if no client tried |
//! | `latency`, `unsent` | the percentiles of the latencies, with the requests that were due while every client waited |
//! | `steady` | how those would have fared, by the requests of the steady client |

pub(crate) mod entrances;
pub(crate) mod failures;
mod guesses;
pub(crate) mod latency;
pub(crate) mod outages;
mod pauses;
mod places;
mod reader;
mod standbys;
mod steady;
pub(crate) mod unsent;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;

use checkers::internal::cold;
use checkers::{EventRef, EventType, Extra, History, Name};

use super::answers::{self, Class};
use super::ledger::entries::{Entries, Entry};
use super::measure::{ProgressMeasure, ProgressRules};
use super::thresholds::{DELAYED, NOTICEABLE};
use super::wording;
use crate::record::clients::clients_in_use;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::recovery_wait::ClientsSeen;
use crate::record::stored_plan::StoredPlan;
use crate::record::topology::{ConnectionsEvent, ShardsEvent};

/// A system can serve one kind of request and refuse the other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Kind {
    Change,
    Read,
    /// Clients that hang in reads send no changes, and the reverse. Locks and elections have only this kind.
    /// So has a refusal, which shows that the system answers, but not that it can change anything.
    #[default]
    Any,
}

impl Kind {
    pub(crate) const ALL: [Kind; 3] = [Kind::Change, Kind::Read, Kind::Any];

    pub(crate) fn noun(self) -> &'static str {
        match self {
            Kind::Change => "change",
            Kind::Read => "read",
            Kind::Any => "operation",
        }
    }
}

/// A set of requests that can fail by itself. The default is the whole service.
#[derive(Clone, Copy, Default)]
pub(crate) struct Part<'h> {
    pub(crate) kind: Kind,
    pub(crate) f: Option<&'h str>,
    pub(crate) node: Option<&'h str>,
    pub(crate) place: Option<Place<'h>>,
}

/// What some of an application's requests cannot do without.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place<'h> {
    /// A key group, or a key.
    Shard(&'h str),
    /// Stands for a hidden shard, whose single keys get too few requests.
    FailingKeys,
    NewConnections,
    NewConnectionsTo(&'h str),
}

impl Part<'_> {
    pub(crate) fn of_kind(kind: Kind) -> Self {
        Part { kind, ..Part::default() }
    }

    pub(crate) fn is_place(&self) -> bool {
        self.place.is_some()
    }

    pub(crate) fn contains(&self, request: &Request<'_>) -> bool {
        request.kind.is_some_and(|kind| kind == self.kind || self.kind == Kind::Any)
            && self.f.is_none_or(|f| request.f.as_str() == f)
            && self.place.is_none_or(|place| match place {
                Place::Shard(shard) => request.shard == Some(shard),
                Place::FailingKeys => request.has_failing_key,
                Place::NewConnections => request.is_on_new_connection,
                Place::NewConnectionsTo(shard) => {
                    request.is_on_new_connection && request.shard == Some(shard)
                }
            })
            && self.node.map_or(!request.is_sent_elsewhere, |node| request.node() == Some(node))
    }
}

/// A completed operation. Times are in ns.
#[derive(Clone, Copy)]
pub(crate) struct Request<'h> {
    /// The position of the invocation.
    pub(crate) call: usize,
    pub(crate) client: u32,
    pub(crate) f: &'h Name,
    pub(crate) node: Option<&'h Name>,
    pub(crate) shard: Option<&'h str>,
    pub(crate) has_failing_key: bool,
    /// Whether its client keeps connecting anew.
    pub(crate) is_on_new_connection: bool,
    /// Whether it is the first of its process, which had no connection yet.
    pub(crate) is_first: bool,
    pub(crate) fields: Option<&'h Extra>,
    /// It has none if its success does not show that the service works.
    pub(crate) kind: Option<Kind>,
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) class: Class,
    /// Whether the client waited only for the service, and not for its own start or for other clients.
    pub(crate) is_timed: bool,
    pub(crate) is_blocking: bool,
    /// Whether a standby refused it. It then counts only for that node.
    pub(crate) is_sent_elsewhere: bool,
    pub(crate) is_steady: bool,
    /// Whether its client could go on without its answer, as the steady client does, and those of version 0.6.0 did.
    pub(crate) is_left_behind: bool,
    /// Whether its latency includes a new connection, or the start of a client program.
    pub(crate) includes_start: bool,
}

impl<'h> Request<'h> {
    /// Returns whether the system gave an answer of its own rules.
    pub(crate) fn is_served(&self) -> bool {
        self.class.is_served()
    }

    pub(crate) fn node(&self) -> Option<&'h str> {
        self.node.map(Name::as_str)
    }

    /// Returns whether it is of the other's kind. A refusal has none of its own, but was meant as a change.
    fn is_like(&self, other: &Request<'_>) -> bool {
        self.kind == other.kind || other.class == Class::Refused && self.kind == Some(Kind::Change)
    }

    /// Returns whether its latency is that of the service.
    pub(crate) fn has_latency(&self) -> bool {
        self.is_timed && !self.is_blocking && !self.includes_start
    }

    pub(crate) fn latency(&self) -> u64 {
        self.to - self.from
    }

    /// Returns `None` if it was served.
    pub(crate) fn error(&self) -> Option<Cow<'h, str>> {
        (!self.is_served()).then(|| wording::text(self.fields))
    }

    /// Returns the protocol's code for its error, if the client has recorded one.
    pub(crate) fn code(&self) -> Option<&'h str> {
        self.fields.and_then(model::answer::code)
    }
}

pub(crate) struct ServiceRecord<'h> {
    pub(crate) log: &'h NemesisLog,
    pub(crate) plan: &'h StoredPlan,
    /// The number of clients that took part.
    clients: usize,
    /// In the order of their invocations. A run without a limit or a problem needs none.
    all: Vec<Request<'h>>,
    /// The failures that are probably refusals, and are not among `all`.
    guessed: Vec<Request<'h>>,
    /// From the load until the final reads. These ask single nodes, also dead ones, so they count only if all fail.
    judged: Range<u64>,
    /// Whether all final reads failed.
    ends_unserved: bool,
    has_steady_client: bool,
}

impl<'h> ServiceRecord<'h> {
    pub(crate) fn of(history: &'h History, log: &'h NemesisLog, plan: &'h StoredPlan) -> Self {
        let load = log.start_of(phase::LOAD).unwrap_or(u64::MAX);
        let judged = load..log.start_of(phase::FINAL_READS).unwrap_or(u64::MAX);
        let clients = clients_in_use(log, plan);
        let mut record = ServiceRecord {
            log,
            plan,
            clients,
            all: Vec::new(),
            guessed: Vec::new(),
            judged,
            ends_unserved: false,
            has_steady_client: false,
        };
        let rules = ProgressRules::of(history, log);
        if plan.limits.is_empty() && !has_problem(history, rules.measure) {
            return record;
        }
        record.all = requests(history, log, plan, &rules);
        record.has_steady_client = record.all.iter().any(|request| request.is_steady);
        record.guessed = guesses::take(&mut record.all, log, &rules);
        // The client of a database finds the primary by itself.
        if plan.roles.first().is_some_and(|role| role.is_own && role.nodes.len() > 1) {
            standbys::mark_refusals(&mut record.all);
        }
        let final_reads =
            &record.all[record.all.partition_point(|request| request.from < record.judged.end)..];
        if !final_reads.is_empty() && !final_reads.iter().any(Request::is_served) {
            record.judged.end = u64::MAX;
            record.ends_unserved = true;
        } else if let Some(time) = ClientsSeen::of(log).and_then(|seen| seen.provoked_since()) {
            record.judged.end = time;
        }
        record
    }

    /// Returns the record in which every guessed refusal is a failure, if there is one.
    pub(crate) fn without_guesses(&self) -> Option<Self> {
        self.guessed.first()?;
        let mut all = [&self.all[..], &self.guessed[..]].concat();
        cold::sort_by_key(&mut all, |request| request.from);
        Some(ServiceRecord { all, guessed: Vec::new(), judged: self.judged.clone(), ..*self })
    }

    /// Returns a guessed refusal that ended at this time or later, or else the first.
    pub(crate) fn guess_after(&self, time: u64) -> Option<&Request<'h>> {
        self.guessed.iter().find(|request| request.to >= time).or(self.guessed.first())
    }

    /// Returns the requests from the load until the final reads.
    pub(crate) fn requests(&self) -> &[Request<'h>] {
        let first = self.all.partition_point(|request| request.from < self.judged.start);
        let end = self.all.partition_point(|request| request.from < self.judged.end);
        &self.all[first..end.max(first)]
    }

    pub(crate) fn of_part(&self, part: Part<'_>) -> Vec<&Request<'h>> {
        self.requests().iter().filter(|request| part.contains(request)).collect()
    }

    /// Returns the requests of all phases that were not served.
    pub(crate) fn failures(&self) -> impl Iterator<Item = &Request<'h>> {
        self.all.iter().filter(|request| !request.is_served())
    }

    /// Returns the nodes that take requests from the clients.
    pub(crate) fn serving_nodes(&self) -> &'h [String] {
        self.plan.roles.first().map_or(&self.plan.nodes, |role| &role.nodes)
    }
}

/// Returns when these requests were served, in order.
pub(crate) fn success_times(requests: &[&Request<'_>]) -> Vec<u64> {
    let mut times = Vec::from_iter(requests.iter().filter(|it| it.is_served()).map(|it| it.to));
    times.sort_unstable();
    times
}

fn is_about_servers(f: &str, measure: ProgressMeasure) -> bool {
    // The resource that a lock protects may be outside the system.
    f != "crash" && (f != "write" || measure != ProgressMeasure::Grants)
}

fn has_problem(history: &History, measure: ProgressMeasure) -> bool {
    let mut pairs = history.operations().filter_map(|it| Some((it.invocation, it.completion_event()?)));
    pairs.any(|(call, end)| {
        let is_late = end.time.saturating_sub(call.time) >= NOTICEABLE;
        is_about_servers(call.f.as_str(), measure) && (!answers::is_served(&end) || is_late)
    })
}

fn requests<'h>(
    history: &'h History,
    log: &NemesisLog,
    plan: &StoredPlan,
    rules: &ProgressRules,
) -> Vec<Request<'h>> {
    let signals = ClientSignals::of(log);
    let shards = ShardsEvent::at(log, u64::MAX);
    let renewing = ConnectionsEvent::of(log).renewing;
    let is_refusal = |end: &EventRef<'_>| end.event_type == EventType::Fail && answers::is_served(end);
    let refused: HashSet<&str> = history.events().filter(is_refusal).map(|it| it.f.as_str()).collect();
    let is_answer = |it: &EventRef<'_>| !it.process.is_nemesis() && answers::is_served(it);
    let working: HashSet<&str> = history.events().filter(is_answer).map(|it| it.f.as_str()).collect();
    let first_answer = history.events().find(is_answer).map_or(0, |it| it.time);
    let clients = plan.concurrency.unwrap_or(u32::MAX).max(1);
    let mut entries = Entries::default();
    let mut connected = HashSet::new();
    let exits_of_clients =
        Vec::from_iter(log.crashes.iter().filter(|it| it.is_of_client()).map(|it| it.time));
    let mut started = HashSet::new();
    let mut begun = HashSet::new();
    let mut all = Vec::with_capacity(history.len() / 2);
    for end in history.events() {
        let entry =
            entries.enter(rules, &end.into()).filter(|_| is_about_servers(end.f.as_str(), rules.measure));
        let Some(Entry { call: position, process, is_change, class: Some(class), .. }) = entry else {
            continue;
        };
        let call = history.event(position);
        let f = call.f.as_str();
        let to = end.time.max(call.time);
        let is_served = class.is_served();
        let was_signalled = signals.hit(&call, to);
        // The server is not to blame if the client was paused or killed.
        if was_signalled && !is_served {
            continue;
        }
        let is_first_success = is_served && connected.insert(process);
        let restarts = exits_of_clients.partition_point(|time| *time < to);
        let may_start_program = !plan.built_in_clients && started.insert((process, restarts));
        // An `info` begins a new process, so every slow one would be left out.
        let includes_start = is_first_success || may_start_program && end.event_type != EventType::Info;
        // A server may have no worker for a further connection, although it serves those that it has.
        let is_steady = model::steady::is_steady(process);
        let includes_start = includes_start || is_steady && !connected.contains(&process);
        // Only the plan of a run with limits says whether its clients are programs.
        let may_include_start = match plan.limits.is_empty() {
            true => call.time < first_answer,
            false => may_start_program,
        };
        let is_blocking = rules.is_blocking(f);
        // Such an operation has never reached the system.
        let is_mistyped = !working.contains(f) && model::answer::mistake(&wording::text(end.extra)).is_some();
        // A client that never reports a held lock waits for it, until its timeout.
        let may_have_waited = is_blocking && !refused.contains(f) && to - call.time >= DELAYED;
        let is_free = may_include_start || is_blocking || f == "dequeue" || was_signalled;
        all.push(Request {
            call: position,
            client: process % clients,
            f: call.f,
            node: end.node.filter(|_| plan.records_answering_node()),
            shard: shards.as_ref().and_then(|it| Some(it.part_of(call.value.as_pair()?.0.as_str()?))),
            is_on_new_connection: !is_steady && renewing.contains(&(process % clients)),
            is_first: begun.insert(process),
            fields: end.extra,
            kind: kind(rules, &end, class, is_change)
                .filter(|_| is_served || !may_have_waited && !is_mistyped),
            from: call.time,
            to,
            class,
            is_timed: if is_served { !is_free } else { !includes_start },
            is_blocking,
            is_sent_elsewhere: false,
            is_steady,
            is_left_behind: is_steady,
            has_failing_key: false,
            includes_start,
        });
    }
    cold::sort_by_key(&mut all, |request| (request.from, request.call));
    if shards.is_some_and(|it| it.marking.is_none() || it.layout.primaries.is_empty()) {
        places::mark_failing_keys(&mut all);
    }
    let mut next_sent = BTreeMap::new();
    for request in all.iter_mut().rev().filter(|request| !request.is_steady) {
        request.is_left_behind =
            next_sent.insert(request.client, request.from).is_some_and(|next| next < request.to);
    }
    all
}

fn kind(rules: &ProgressRules, end: &EventRef<'_>, class: Class, is_change: bool) -> Option<Kind> {
    let f = end.f.as_str();
    if rules.measure != ProgressMeasure::Changes {
        // A client can release a lock without a server, and one that takes no change can still say that it is lost.
        let is_lost = f == "renew" && class == Class::Refused;
        return (f != "release" && !is_lost).then_some(Kind::Any);
    }
    let is_change = match class {
        Class::Refused => return Some(Kind::Any),
        // A server that refuses every change can still say that its queue is empty.
        Class::Served => rules.is_progress(f, || end.value.to_value()),
        Class::Unmarked | Class::Throttled | Class::Failed => is_change,
    };
    Some(if is_change { Kind::Change } else { Kind::Read })
}

/// When the harness paused, resumed or killed the program of each process.
struct ClientSignals(BTreeSet<(Option<i64>, u64)>);

impl ClientSignals {
    fn of(log: &NemesisLog) -> Self {
        let signals = log.marks.iter().filter(|mark| mark.f == "client");
        ClientSignals(signals.map(|mark| (mark.value["process"].as_int(), mark.time)).collect())
    }

    /// Returns whether the client got a signal between this invocation and `to`.
    fn hit(&self, call: &EventRef<'_>, to: u64) -> bool {
        let process = call.process.number().map(i64::from);
        self.0.range((process, call.time)..=(process, to)).next().is_some()
    }
}
