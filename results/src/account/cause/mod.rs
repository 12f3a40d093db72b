//! Finds the entries that led to a violation.
//!
//! The search follows recorded links, and never reads the type of a message. Almost everything earlier happened
//! before the violating answer, in Lamport's sense, and a server handles the messages of many clients in one step. So
//! the [`Topic`] narrows what the links give. Each search is one pass over a part of the journal, and their number is
//! bounded.

mod lines;
mod story;
#[cfg(test)]
mod tests;
mod topic;
mod trail;

use std::collections::{BTreeMap, BTreeSet, HashSet};

use checkers::History;

use self::lines::{DETAIL, EVIDENCE, PROOF, Rank, STEP, TURN, likeness};
use self::topic::Topic;
use crate::account::explanation::{Explanation, KeyOperation, Role};
use crate::judgement::failure::Failure;
use crate::record::messages::{CLIENT, Entry, Journal, Kind};

/// Further lines are left out, unless the story tells them.
const MAX_ENTRIES: usize = 40;
pub(super) const MAX_LINES: usize = 12;
const MAX_OPERATIONS: usize = 4;
/// How many entries one search may add.
const MAX_FOUND: usize = 200;
/// How far before an operation or a decision its causes are searched, in ns.
const LOOK_BACK: u64 = 1_000_000_000;
/// How long a message usually waits at most for the writes of its step, in ns.
const FSYNC: u64 = 5_000_000;
/// How many links are followed back from each side of a broken invariant.
const MAX_LINKS: usize = 6;

/// The entries that led to a violation, by their positions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cause {
    pub(crate) entries: BTreeSet<usize>,
    /// The entry at which the diagram opens: the broken invariant, the lost write, the crash or the violating answer.
    pub(crate) focus: usize,
    /// The requests and answers of the operations in the evidence.
    pub(crate) anchors: BTreeSet<usize>,
    /// The answer that reveals the violation.
    pub(crate) answer: Option<usize>,
    /// The broken invariant that precedes it.
    pub(crate) conflict: Option<usize>,
    /// The entries of each line of the story, in order of time.
    pub(super) lines: Vec<Vec<usize>>,
}

/// What a run knows about its violation.
pub(crate) struct Violation<'a> {
    pub(crate) explanation: &'a Explanation,
    pub(crate) history: &'a History,
    /// The first broken invariant that the results list.
    pub(crate) invariant: Option<&'a Failure>,
    /// The number of clients, from which a process's client follows.
    pub(crate) clients: u32,
}

/// An operation's request to the server that answered it, and that answer.
#[derive(Clone, Copy)]
struct Exchange<'a> {
    role: Role,
    did_damage: bool,
    access: Option<Access>,
    request: &'a Entry,
    /// The request again, if no answer arrived.
    answer: &'a Entry,
}

/// What an operation on a register has read or written.
#[derive(Clone, Copy)]
enum Access {
    Read(i64),
    Write(i64),
}

struct Search<'a> {
    journal: &'a Journal,
    topic: Topic,
    /// The value that the violating answer missed, as in `r4 = 1`.
    missed: Topic,
    ranks: BTreeMap<usize, Rank>,
}

impl Cause {
    pub(crate) fn of(journal: &Journal, violation: &Violation<'_>) -> Option<Self> {
        let explanation = violation.explanation;
        let mut exchanges = violation.exchanges(journal);
        let with_role = |role| exchanges.iter().find(|it| it.role == role).copied();
        let reveals = with_role(Role::Reveals);
        let contradicts = with_role(Role::Contradicts);
        let topic = Topic::of(explanation, violation.history);
        let missed = match contradicts.and_then(|it| it.access) {
            Some(Access::Read(value) | Access::Write(value)) => topic.with_values(vec![value.to_string()]),
            None => Topic::default(),
        };
        let mut search = Search { journal, topic, missed, ranks: BTreeMap::new() };

        let conflict = search.conflict(violation);
        let damage = reveals.filter(|_| conflict.is_none()).and_then(|it| search.damage(contradicts, it));
        exchanges.retain(|it| it.role != Role::Context || conflict.or(damage).is_none());
        let answer = reveals.map(|it| it.answer);
        let any_answer = answer.or(exchanges.first().map(|it| it.answer));
        // The servers' own account of the damage is more exact than what the history suggests.
        let culprit = exchanges.iter().find(|it| it.did_damage && conflict.or(damage).is_none());
        let focus = conflict
            .or(damage)
            .or(culprit.map(|it| it.answer))
            .or(any_answer)
            .or_else(|| search.crash(explanation))?;

        search.add([focus].into_iter().chain(answer), PROOF);
        for exchange in &exchanges {
            search.add([exchange.request, exchange.answer], if conflict.is_some() { STEP } else { EVIDENCE });
            if conflict.is_some() || damage.is_some() && exchange.role != Role::Contradicts {
                continue;
            }
            if culprit.is_some() {
                if exchange.did_damage {
                    search.add_trail(*exchange, answer.map_or(u64::MAX, |it| it.time));
                }
                continue;
            }
            search.add_exchange(*exchange);
            // An element is a bare number, which an entry without a link can have by chance.
            if exchange.role == Role::Reveals && explanation.element.is_none() {
                search.add_latest(exchange.request);
            }
        }
        let mut start = exchanges.iter().map(|it| it.request.time).fold(focus.time, u64::min);
        match (conflict, damage, contradicts, reveals) {
            (Some(conflict), ..) => start = search.add_conflict(conflict),
            (_, Some(damage), ..) => search.add_damage(damage),
            _ if culprit.is_some() => {}
            (_, _, Some(first), Some(second)) => {
                search.add_silence(first, second);
                search.add_source(first);
            }
            _ => search.add(search.causes(focus).filter(|it| it.is_message()), STEP),
        }
        search.add_turns(start, culprit.and(answer).unwrap_or(focus));

        let anchors = exchanges.iter().flat_map(|it| [position(it.request), position(it.answer)]).collect();
        let mut cause = Cause {
            focus: position(focus),
            anchors,
            answer: answer.map(position),
            conflict: conflict.map(position),
            ..Cause::default()
        };
        cause.keep(lines::group(journal, &search.ranks, cause.focus));
        Some(cause)
    }

    /// Keeps the first of the lines, which are in order of importance.
    fn keep(&mut self, mut lines: Vec<Vec<usize>>) {
        for (number, line) in lines.iter().enumerate() {
            if number >= MAX_LINES && self.entries.len() + line.len() > MAX_ENTRIES {
                break;
            }
            self.entries.extend(line);
        }
        self.entries.extend(&self.anchors);
        lines.truncate(MAX_LINES);
        checkers::internal::cold::sort_by_key(&mut lines, |line| line[0]);
        self.lines = lines;
    }
}

fn position(entry: &Entry) -> usize {
    entry.id as usize
}

/// Returns whether an entry is a decision, or a message between servers.
fn is_step(entry: &Entry) -> bool {
    entry.event == Kind::Log || entry.is_message() && entry.client().is_none()
}

fn rank_of(entry: &Entry) -> Rank {
    if entry.event == Kind::Log || !entry.lost.is_empty() || entry.copy { TURN } else { STEP }
}

fn is_same_message(one: &Entry, other: &Entry) -> bool {
    one.is_message()
        && (&one.node, &one.message_type, &one.text) == (&other.node, &other.message_type, &other.text)
}

impl<'a> Search<'a> {
    fn add(&mut self, entries: impl IntoIterator<Item = &'a Entry>, rank: Rank) {
        for entry in entries.into_iter().take(MAX_FOUND) {
            let known = self.ranks.entry(position(entry)).or_insert(rank);
            *known = rank.min(*known);
        }
    }

    fn between(&self, from: u64, to: u64) -> &'a [Entry] {
        let end = self.journal.entries.partition_point(|entry| entry.time <= to);
        &self.journal.entries[self.journal.position_at(from).min(end)..end]
    }

    fn causes(&self, entry: &'a Entry) -> impl Iterator<Item = &'a Entry> + use<'a> {
        let entries = &self.journal.entries;
        entry.after.iter().take(MAX_FOUND).map(|at| &entries[*at as usize])
    }

    /// Returns the lines that a server logged at `time`.
    fn decisions(&self, node: &'a str, time: u64) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.between(time, time).iter().filter(move |it| it.event == Kind::Log && it.node == node)
    }

    /// Returns the lines that the sender and the recipient of a message logged with it.
    fn decisions_around(&self, message: &'a Entry) -> Vec<&'a Entry> {
        let is_of_its_step =
            |it: &&Entry| it.event == Kind::Log && it.node == message.node && it.after == message.after;
        let sent =
            self.between(message.time.saturating_sub(FSYNC), message.time).iter().filter(is_of_its_step);
        let handled = message.arrived.into_iter().flat_map(|time| self.decisions(&message.to, time));
        sent.chain(handled).filter(|it| !self.topic.is_foreign(&it.text)).collect()
    }

    /// Returns the broken invariant that the explanation names.
    fn conflict(&self, violation: &Violation<'_>) -> Option<&'a Entry> {
        let explanation = violation.explanation;
        let conflicts = |from, to| self.between(from, to).iter().filter(|it| it.event == Kind::Conflict);
        let named =
            violation.invariant.filter(|it| explanation.invariant.is_some() || it.time == explanation.time);
        let listed = named.and_then(|failure| {
            let time = failure.time?;
            conflicts(time, time).find(|it| failure.nodes.last() == Some(&it.node))
        });
        // A file from another source can have conflicts that no result lists.
        let earlier = conflicts(0, explanation.time.unwrap_or(u64::MAX));
        listed.or_else(|| earlier.min_by_key(|it| !self.topic.is_in(&it.text)))
    }

    /// Returns the end of the server that the explanation is about.
    fn crash(&self, explanation: &Explanation) -> Option<&'a Entry> {
        let node = explanation.node.as_ref().filter(|_| explanation.operations.is_empty())?;
        let earlier = self.between(0, explanation.time.unwrap_or(u64::MAX));
        earlier.iter().rfind(|it| it.event == Kind::Crash && it.node == *node)
    }

    /// Finds the step that lost the contradicting write, or else the first that damaged the key.
    fn damage(&self, write: Option<Exchange<'a>>, reveals: Exchange<'a>) -> Option<&'a Entry> {
        let concerns = |text: &str| match write.and_then(|it| it.access) {
            _ if self.topic.is_empty() => true,
            // A write that won a conflict is named too, but after the one that lost.
            Some(Access::Write(value)) => self.topic.values_in(text).next() == Some(&value.to_string()),
            _ => self.topic.is_in(text),
        };
        let entries = self.between(write.map_or(0, |it| it.request.time), reveals.answer.time);
        entries.iter().find(|it| it.undoes && concerns(&it.text))
    }

    /// Adds the steps about `topic` before `end`, and returns them. Of very many, the first and the last are kept.
    fn add_about(&mut self, topic: &Topic, from: u64, end: &'a Entry) -> Vec<&'a Entry> {
        let entries = self.between(from.saturating_sub(LOOK_BACK), end.time).iter();
        let mut found: Vec<&Entry> = entries.filter(|it| is_step(it) && topic.is_in(&it.text)).collect();
        if found.len() > MAX_FOUND {
            found.drain(MAX_FOUND / 2..found.len() - MAX_FOUND / 2);
        }
        for entry in &found {
            self.add([*entry], rank_of(entry));
        }
        found
    }

    /// Adds the history of what two servers disagree on. Returns when the first of them decided.
    fn add_conflict(&mut self, conflict: &'a Entry) -> u64 {
        let fact = self.causes(conflict).find(|it| it.event == Kind::Fact).unwrap_or(conflict);
        self.add([fact], PROOF);
        let subject = Topic::of_fact(fact);
        let found = self.add_about(&subject, fact.time, conflict);
        let opening = found.iter().find(|it| it.is_message()).map(|it| &it.message_type);
        for entry in &found {
            let is_party = [&fact.node, &conflict.node].contains(&&entry.node);
            if entry.event == Kind::Log && [fact, conflict].iter().any(|it| it.text.contains(&entry.text)) {
                // The fact and the conflict say it already.
                self.ranks.remove(&position(entry));
            } else if entry.event == Kind::Log && !is_party {
                self.ranks.insert(position(entry), STEP);
            } else if Some(&entry.message_type) == opening {
                self.add([*entry], TURN);
            }
        }
        // Where the servers describe their decisions, those say more than distant links.
        let distant = if found.is_empty() { TURN } else { STEP };
        for side in [fact, conflict] {
            self.add_links(side, &subject, EVIDENCE, distant);
            self.add_origin(side, distant);
        }
        found.first().map_or(fact.time, |it| it.time.min(fact.time))
    }

    /// Adds the messages that a server was handling at `end`, and the chain that led to the last of them.
    fn add_links(&mut self, end: &'a Entry, subject: &Topic, nearest: Rank, distant: Rank) {
        let mut current = end;
        let mut messages = 0;
        for _ in 0..MAX_LINKS {
            let inputs: Vec<&Entry> = self.causes(current).filter(|it| it.event != Kind::Fact).collect();
            let from_server = inputs.iter().rfind(|it| it.is_message() && it.client().is_none());
            let about = inputs.iter().rfind(|it| it.is_message() && subject.is_in(&it.text));
            let Some(&last) = about.or(from_server).or(inputs.last()) else { return };
            let rank = match messages {
                0 => nearest,
                1 => distant,
                _ => distant + 1,
            };
            // One step can take several inputs, and the journal does not say which of them mattered.
            let beside = if messages == 0 { distant } else { DETAIL };
            self.add(inputs.iter().copied().filter(|it| it.is_message()), beside);
            if last.is_message() {
                self.add([last], rank);
                messages += 1;
            }
            current = last;
        }
    }

    /// Adds the message that first took a claimed value to or from its server, and what caused that message.
    /// A server can hold a value for a long time before it claims it, and no link spans that time.
    fn add_origin(&mut self, side: &'a Entry, rank: Rank) {
        let Some(origin) = side.origin.map(|at| &self.journal.entries[at as usize]) else { return };
        let broadcast =
            self.between(origin.time, origin.time).iter().filter(|it| is_same_message(it, origin));
        self.add(broadcast.filter(|it| it.node == side.node || it.to == side.node), rank);
        self.add(self.causes(origin).filter(|it| it.is_message()).last(), rank);
    }

    /// Adds the message that caused a harmful step, and the writes that the step names with their requests.
    fn add_damage(&mut self, damage: &'a Entry) {
        let writes = self.topic.with_values(self.topic.values_in(&damage.text).map(str::to_owned).collect());
        for entry in self.add_about(&writes, damage.time, damage) {
            let requests =
                self.causes(entry).filter(|it| it.client().is_some() && self.topic.is_in(&it.text));
            self.add(requests.last().filter(|_| entry.event == Kind::Log), STEP);
        }
        let inputs = self.causes(damage).filter(|it| is_step(it) && !self.topic.is_foreign(&it.text));
        let Some(input) = inputs.last() else { return };
        self.add([input], TURN);
        if writes.is_empty() {
            // The first delivery of a repeated message shows what was applied twice.
            let earlier = self.between(input.time.saturating_sub(LOOK_BACK), damage.time).iter();
            let first = earlier.filter(|it| it.lost.is_empty()).find(|it| is_same_message(it, input));
            let first = first.unwrap_or(input);
            self.add([first], TURN);
            self.add(self.decisions_around(first), TURN);
            self.add_links(first, &writes, STEP, STEP);
        }
    }

    /// Adds what the servers did for one operation.
    fn add_exchange(&mut self, Exchange { role, request, answer, .. }: Exchange<'a>) {
        let mut own = HashSet::from([request.id]);
        let mut foreign = HashSet::new();
        let mut found = Vec::new();
        let during = self.journal.entries.get(position(request) + 1..position(answer)).unwrap_or_default();
        for entry in during {
            if found.len() >= MAX_FOUND {
                break;
            }
            let is_about = self.topic.is_in(&entry.text);
            if entry.is_heartbeat && !is_about {
                continue;
            }
            let is_foreign = entry.client().is_some()
                || entry.after.iter().any(|it| *it < request.id || foreign.contains(it));
            // A repetition after a timeout has no cause.
            let is_retry = is_about && entry.node == request.to && !is_foreign;
            let follows = is_retry || entry.after.iter().any(|it| own.contains(it));
            if follows && entry.client().is_none() && !self.topic.is_foreign(&entry.text) {
                own.insert(entry.id);
                let is_aside = role == Role::Contradicts && self.is_of_another_write(entry);
                found.extend((is_step(entry) && !is_aside).then_some((entry, is_about)));
            } else if is_foreign && (is_about || entry.event == Kind::Fsync) {
                foreign.insert(entry.id);
            }
        }
        let is_named = found.iter().any(|(_, is_about)| *is_about);
        for (entry, is_about) in found {
            if is_about {
                self.add([entry], rank_of(entry));
            } else if !is_named || answer.after.contains(&entry.id) {
                self.add([entry], if entry.event == Kind::Log { STEP } else { DETAIL });
            }
        }
        // The server may have answered several requests with one round of messages.
        let decisions: Vec<&Entry> =
            self.decisions(&answer.node, answer.time).filter(|it| self.topic.is_in(&it.text)).collect();
        self.add(decisions, TURN);
    }

    /// Adds the last step of each kind about the key on the server of a request, such as a move or an invalidation.
    fn add_latest(&mut self, request: &'a Entry) {
        let entries = &self.journal.entries;
        let later = self.ranks.range(position(request)..);
        let mut seen: HashSet<_> = later.map(|(at, _)| likeness(entries, &entries[*at])).collect();
        for entry in self.between(request.time.saturating_sub(LOOK_BACK), request.time).iter().rev() {
            if [&entry.node, &entry.to].contains(&&request.to)
                && is_step(entry)
                && seen.len() < 2 * MAX_LINES
                && self.topic.is_in(&entry.text)
                && !self.is_of_another_write(entry)
                && seen.insert(likeness(entries, entry))
            {
                let is_missed = !entry.lost.is_empty() && entry.to == request.to;
                self.add([entry], if is_missed { TURN } else { STEP + u8::from(entry.is_message()) });
                if entry.is_message() && entry.to == request.to {
                    self.add(self.decisions_around(entry), STEP);
                }
            }
        }
    }

    /// Returns whether a dropped message has another value than the missed one, so that its loss explains nothing.
    fn is_of_another_write(&self, entry: &Entry) -> bool {
        !entry.lost.is_empty() && self.missed.has_other_value(&entry.text)
    }

    /// Adds how the missed value reached the server that returned it to an earlier read.
    fn add_source(&mut self, first: Exchange<'a>) {
        let mut earlier =
            self.between(first.request.time.saturating_sub(LOOK_BACK), first.answer.time).iter();
        let is_source = |it: &&Entry| {
            [&it.node, &it.to].contains(&&first.answer.node)
                && it.lost.is_empty()
                && self.missed.is_in(&it.text)
        };
        let source = earlier.rfind(is_source).filter(|_| matches!(first.access, Some(Access::Read(_))));
        self.add(source, EVIDENCE);
    }

    /// Adds a dropped message that shows why the second server did not learn of the first operation.
    fn add_silence(&mut self, first: Exchange<'a>, second: Exchange<'a>) {
        let is_missed =
            |it: &&Entry| !it.lost.is_empty() && it.client().is_none() && it.to == second.request.to;
        if self.ranks.keys().map(|at| &self.journal.entries[*at]).any(|it| is_missed(&it)) {
            return;
        }
        let missed = self.between(first.request.time, second.answer.time).iter().filter(is_missed);
        let direct = missed.filter(|it| it.node == first.request.to);
        self.add(direct.min_by_key(|it| !self.topic.is_in(&it.text)), TURN);
    }

    /// Adds the crashes and new leaders between `start` and the focus, and how the involved leaders began.
    fn add_turns(&mut self, start: u64, focus: &'a Entry) {
        let entries = &self.journal.entries;
        let mut involved: BTreeMap<&str, usize> = BTreeMap::new();
        for (at, _) in self.ranks.iter().filter(|(_, rank)| **rank <= TURN) {
            involved.entry(&entries[*at].node).or_insert(*at);
        }
        for (node, at) in involved.iter().filter(|(node, _)| !node.starts_with(CLIENT)).take(MAX_LINES) {
            let change = entries[..*at].iter().rfind(|it| it.leads.is_some() && it.node == *node);
            self.add(change.filter(|it| it.leads == Some(true) && *at <= position(focus)), TURN);
        }
        let between = self.between(start, focus.time).iter();
        let leaders = between.clone().filter(|it| it.leads == Some(true));
        self.add(leaders.clone().take(1).chain(leaders.rev().take(2)), TURN);
        let is_turn =
            |it: &&Entry| matches!(it.event, Kind::Crash | Kind::Start | Kind::Pause | Kind::Resume);
        for turn in between.rev().filter(is_turn).take(MAX_LINES) {
            self.add([turn], if involved.contains_key(turn.node.as_str()) { TURN } else { DETAIL });
        }
    }
}

impl Violation<'_> {
    /// Returns the exchanges of the operations in the evidence, the last first.
    fn exchanges<'a>(&self, journal: &'a Journal) -> Vec<Exchange<'a>> {
        let operations = &self.explanation.operations;
        let has_roles = operations.iter().any(|it| it.role == Role::Contradicts);
        let chosen = operations.iter().rev().filter(|it| !has_roles || it.role != Role::Context);
        chosen.take(MAX_OPERATIONS).filter_map(|it| self.exchange(journal, it)).collect()
    }

    fn exchange<'a>(&self, journal: &'a Journal, operation: &KeyOperation) -> Option<Exchange<'a>> {
        let from = operation.from?;
        // An operation of unknown outcome has no end, but its client may have tried several servers.
        let gave_up = || {
            self.history.get(operation.call).filter(|_| operation.did_damage)?;
            Some(self.history.get(self.history.partner(operation.call)?)?.time)
        };
        let to = operation.to.or_else(gave_up).unwrap_or(u64::MAX);
        let client = format!("{CLIENT}{}", operation.process % self.clients.max(1));
        let during = journal.entries[journal.position_at(from)..].iter().take_while(|entry| entry.time <= to);
        // A request at the moment of the completion begins the next operation.
        let own = during.filter(|it| {
            (it.node == client && (it.time < to || from == to)) || (it.to == client && it.lost.is_empty())
        });
        let own: Vec<&Entry> =
            own.skip_while(|it| it.node != client).take(if to < u64::MAX { MAX_FOUND } else { 1 }).collect();
        let answer = *own.last()?;
        let request = own.iter().rfind(|it| it.to == answer.node && it.node == client).unwrap_or(&answer);
        let access = self.access(operation.call);
        Some(Exchange { role: operation.role, did_damage: operation.did_damage, access, request, answer })
    }

    fn access(&self, call: usize) -> Option<Access> {
        let invocation = self.history.get(call)?;
        match invocation.f.as_str() {
            "write" => invocation.value.as_pair()?.1.as_int().map(Access::Write),
            "read" => {
                self.history.get(self.history.partner(call)?)?.value.as_pair()?.1.as_int().map(Access::Read)
            }
            _ => None,
        }
    }
}
