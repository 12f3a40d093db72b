//! Finds the entries that led to a violation.
//!
//! Almost everything earlier happened before the violating answer, in Lamport's sense, and a server handles the
//! messages of many clients in one step. So an entry must also be about the same key, element or transaction. Each
//! search is one pass over a part of the journal, and their number is bounded.
//!
//! A broken invariant names the two steps that disagree, so its cause follows their recorded links.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::lines::{self, DETAIL, EVIDENCE, PROOF, Rank, STEP, TURN, verb};
use super::topic::{Mention, Topic};
use super::{CLIENT, Entry, Journal, Kind};
use crate::explanation::{Explanation, KeyOperation, Role};

/// Further lines are left out, unless the story tells them.
const MAX_ENTRIES: usize = 40;
pub(super) const MAX_LINES: usize = 12;
const MAX_OPERATIONS: usize = 4;
/// How many entries one search may add.
const MAX_FOUND: usize = 200;
/// How far before an operation or a decision its causes are searched, in ns.
const LOOK_BACK: u64 = 1_000_000_000;
/// How many links are followed back from each side of a broken invariant.
const MAX_LINKS: usize = 6;
/// A shorter value can occur in a message by chance.
const DISTINCT_BYTES: usize = 8;
/// A log line that begins with one of these words reports that a write was lost or applied twice.
const DAMAGE: [&str; 2] = ["discarded", "repeated"];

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

/// An operation's request to the server that answered it, and that answer.
#[derive(Clone, Copy)]
struct Exchange<'a> {
    role: Role,
    request: &'a Entry,
    /// The request again, if no answer arrived.
    answer: &'a Entry,
}

struct Search<'a> {
    journal: &'a Journal,
    topic: Topic,
    /// The value that the violating answer missed, as in `r4 = 1`.
    missed: Topic,
    ranks: BTreeMap<usize, Rank>,
}

impl Cause {
    /// `clients` is the number of clients, from which a process's client follows.
    pub(crate) fn of(journal: &Journal, explanation: &Explanation, clients: u32) -> Option<Self> {
        let mut search = Search {
            journal,
            topic: Topic::of(explanation),
            missed: Topic::default(),
            ranks: BTreeMap::new(),
        };
        let has_roles = explanation.operations.iter().any(|it| it.role == Role::Contradicts);
        let operations =
            explanation.operations.iter().rev().filter(|it| !has_roles || it.role != Role::Context);
        let mut exchanges: Vec<Exchange<'_>> =
            operations.take(MAX_OPERATIONS).filter_map(|it| exchange_of(journal, it, clients)).collect();
        let with_role = |role| exchanges.iter().find(|it| it.role == role).copied();
        let (reveals, contradicts) = (with_role(Role::Reveals), with_role(Role::Contradicts));
        if let (Some(first), Some(key)) = (contradicts, &explanation.key) {
            let seen = format!("{key} = {}", first.answer.text);
            let is_read = first.request.message_type == "read";
            search.missed = search.topic.values_in(if is_read { &seen } else { &first.request.text });
        }
        let earlier = search.between(0, explanation.time.unwrap_or(u64::MAX));
        let conflict = search.conflict(earlier, explanation);
        let damage = reveals.filter(|_| conflict.is_none()).and_then(|it| search.damage(contradicts, it));
        exchanges.retain(|it| it.role != Role::Context || conflict.or(damage).is_none());
        let crash = || {
            let is_it = |it: &&Entry| it.event == Kind::Crash && explanation.node.as_ref() == Some(&it.node);
            earlier.iter().rfind(is_it).filter(|_| explanation.operations.is_empty())
        };
        let answer = reveals.map(|it| it.answer);
        let focus =
            conflict.or(damage).or(answer).or(exchanges.first().map(|it| it.answer)).or_else(crash)?;
        search.add([focus].into_iter().chain(answer), PROOF);
        for exchange in &exchanges {
            search.add([exchange.request, exchange.answer], if conflict.is_some() { STEP } else { EVIDENCE });
            if conflict.is_none() && (damage.is_none() || exchange.role == Role::Contradicts) {
                search.add_exchange(*exchange);
            }
        }
        let mut start =
            exchanges.iter().map(|it| it.request.time).min().unwrap_or(focus.time).min(focus.time);
        match (conflict, damage, contradicts, reveals) {
            (Some(conflict), ..) => start = search.add_conflict(conflict),
            (_, Some(damage), ..) => search.add_damage(damage),
            (_, _, Some(first), Some(second)) => {
                search.add_silence(first, second);
                search.add_source(first);
            }
            _ => search.add(search.causes(focus).filter(|it| it.is_message()), STEP),
        }
        search.add_turns(start, focus);
        let anchors = exchanges.iter().flat_map(|it| [position(it.request), position(it.answer)]).collect();
        let (focus, mut entries) = (position(focus), BTreeSet::new());
        let mut lines = lines::group(journal, &search.ranks, focus);
        for (number, line) in lines.iter().enumerate() {
            if number >= MAX_LINES && entries.len() + line.len() > MAX_ENTRIES {
                break;
            }
            entries.extend(line.iter().copied());
        }
        entries.extend(&anchors);
        lines.truncate(MAX_LINES);
        checkers::internal::cold::sort_by_key(&mut lines, |line| line[0]);
        Some(Cause {
            entries,
            focus,
            anchors,
            answer: answer.map(position),
            conflict: conflict.map(position),
            lines,
        })
    }
}

fn position(entry: &Entry) -> usize {
    entry.id as usize
}

fn mention(topic: &Topic, entry: &Entry) -> Mention {
    topic.mention(&entry.message_type, &entry.text)
}

/// Returns whether an entry is a decision, or a message between servers that is no heartbeat.
fn is_step(entry: &Entry) -> bool {
    entry.event == Kind::Log
        || entry.is_message() && entry.client().is_none() && !entry.message_type.contains("Heartbeat")
}

fn rank_of(entry: &Entry) -> Rank {
    if entry.event == Kind::Log || !entry.lost.is_empty() || entry.copy { TURN } else { STEP }
}

fn leads(entry: &Entry) -> bool {
    let role = entry.state.get("role").and_then(Option::as_deref);
    role.is_some_and(|role| role.starts_with("leader") || role.starts_with("primary"))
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

    /// Chooses the first conflict that concerns the violation, if possible on its server, or else the first of all.
    fn conflict(&self, earlier: &'a [Entry], explanation: &Explanation) -> Option<&'a Entry> {
        let node = explanation.node.as_deref();
        let conflicts = earlier.iter().filter(|it| it.event == Kind::Conflict);
        let is_violation = |it: &&Entry| Some(it.time) == explanation.time && Some(it.node.as_str()) == node;
        if let Some(conflict) = conflicts.clone().find(is_violation) {
            return Some(conflict);
        }
        conflicts.min_by_key(|it| {
            if self.topic.is_in(&it.text) { u8::from(Some(it.node.as_str()) != node) } else { 2 }
        })
    }

    /// Finds the step that lost the contradicting write, or else the first that damaged the key.
    fn damage(&self, write: Option<Exchange<'a>>, reveals: Exchange<'a>) -> Option<&'a Entry> {
        let values = write.map(|it| self.topic.values_in(&it.request.text)).filter(|it| !it.is_empty());
        // A write that won a conflict is named too, but only in a later clause.
        let concerns = |text: &str| {
            let object = text.split([',', ';']).next().unwrap_or_default();
            self.topic.is_empty() || values.as_ref().unwrap_or(&self.topic).is_in(object)
        };
        let entries = self.between(write.map_or(0, |it| it.request.time), reveals.answer.time);
        entries.iter().find(|it| it.event == Kind::Log && DAMAGE.contains(&verb(it)) && concerns(&it.text))
    }

    /// Adds the steps about `topic` before `end`, and returns them. Of very many, the first and the last are kept.
    fn add_about(&mut self, topic: &Topic, from: u64, end: &'a Entry) -> Vec<&'a Entry> {
        let entries = self.between(from.saturating_sub(LOOK_BACK), end.time).iter();
        let mut found: Vec<&Entry> =
            entries.filter(|it| is_step(it) && mention(topic, it) == Mention::This).collect();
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
        let subject = Topic::subject_in(&conflict.text);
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
            self.add_links(side, EVIDENCE, distant);
            self.add_origin(side, distant);
        }
        found.first().map_or(fact.time, |it| it.time.min(fact.time))
    }

    /// Adds the messages that a server was handling at `end`, and the chain that led to the last of them.
    fn add_links(&mut self, end: &'a Entry, nearest: Rank, distant: Rank) {
        let mut current = end;
        let mut messages = 0;
        for _ in 0..MAX_LINKS {
            let inputs: Vec<&Entry> = self.causes(current).filter(|it| it.event != Kind::Fact).collect();
            let from_server = inputs.iter().rfind(|it| it.is_message() && it.client().is_none());
            let Some(&last) = from_server.or(inputs.last()) else { return };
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
        let Some(claim) = side.claim.as_ref().filter(|it| it.value.len() >= DISTINCT_BYTES) else { return };
        let carries = |it: &&Entry| {
            let is_near = it.node == side.node || it.to == side.node && it.lost.is_empty();
            it.is_message() && is_near && it.text.contains(&claim.value)
        };
        let mut carriers = self.between(0, side.time).iter().filter(carries).peekable();
        let Some(&first) = carriers.peek() else { return };
        self.add(carriers.take_while(|it| it.time == first.time), rank);
        self.add(self.causes(first).filter(|it| it.is_message()).last(), rank);
    }

    /// Adds the writes that a harmful step names, with the requests that began them, and the message that caused it.
    fn add_damage(&mut self, damage: &'a Entry) {
        let values = self.topic.values_in(&damage.text);
        let topic = if values.is_empty() { Topic::subject_in(&damage.text) } else { values };
        for entry in
            self.add_about(&topic, damage.time, damage).into_iter().filter(|it| it.event == Kind::Log)
        {
            let requests =
                self.causes(entry).filter(|it| it.client().is_some() && self.topic.is_in(&it.text));
            self.add(requests.last(), STEP);
        }
        self.add(
            self.causes(damage).filter(|it| is_step(it) && mention(&self.topic, it) != Mention::Other).last(),
            TURN,
        );
    }

    /// Adds what the servers did for one operation.
    fn add_exchange(&mut self, Exchange { role, request, answer }: Exchange<'a>) {
        let (mut own, mut foreign) = (HashSet::from([request.id]), HashSet::new());
        let mut found = Vec::new();
        for entry in &self.journal.entries[position(request) + 1..position(answer).max(position(request) + 1)]
        {
            let mention = mention(&self.topic, entry);
            if mention == Mention::Other
                || found.len() >= MAX_FOUND
                || entry.message_type.contains("Heartbeat")
            {
                continue;
            }
            let is_foreign = entry.client().is_some()
                || entry.after.iter().any(|it| *it < request.id || foreign.contains(it));
            // A repetition after a timeout has no cause.
            let is_retry = mention == Mention::This && entry.node == request.to && !is_foreign;
            if entry.client().is_none() && (is_retry || entry.after.iter().any(|it| own.contains(it))) {
                own.insert(entry.id);
                let is_aside = role == Role::Contradicts && self.is_of_another_write(entry);
                found.extend((is_step(entry) && !is_aside).then_some((entry, mention)));
            } else if is_foreign && (mention == Mention::This || entry.event == Kind::Fsync) {
                foreign.insert(entry.id);
            }
        }
        let is_named = found.iter().any(|(_, mention)| *mention == Mention::This);
        let mut subject = Topic::default();
        for (entry, mention) in found {
            if mention == Mention::This {
                self.add([entry], rank_of(entry));
            } else if !is_named || answer.after.contains(&entry.id) {
                self.add([entry], if entry.event == Kind::Log { STEP } else { DETAIL });
            }
            if entry.event == Kind::Log && mention == Mention::This && subject.is_empty() {
                subject = Topic::subject_in(&entry.text);
            }
        }
        // The server may have answered several requests with one round of messages.
        let same_step = self.between(answer.time, answer.time).iter().filter(|it| it.event == Kind::Log);
        let decisions: Vec<&Entry> =
            same_step.filter(|it| it.node == answer.node && self.topic.is_in(&it.text)).collect();
        self.add(decisions, TURN);
        self.add_latest(&subject, request, None, TURN);
        if role == Role::Reveals {
            self.add_latest(&self.topic.clone(), request, Some(&request.to), STEP);
        }
    }

    /// Adds the last step of each kind about `topic` before a request, such as a move or an invalidation.
    fn add_latest(&mut self, topic: &Topic, request: &'a Entry, server: Option<&String>, rank: Rank) {
        let entries = &self.journal.entries;
        let mut seen: HashSet<&str> =
            self.ranks.range(position(request)..).map(|(at, _)| verb(&entries[*at])).collect();
        for entry in self.between(request.time.saturating_sub(LOOK_BACK), request.time).iter().rev() {
            let is_near = server.is_none_or(|it| [&entry.node, &entry.to].contains(&it));
            if is_near
                && is_step(entry)
                && !self.is_of_another_write(entry)
                && seen.len() < 2 * MAX_LINES
                && mention(topic, entry) == Mention::This
                && seen.insert(verb(entry))
            {
                let is_missed = !entry.lost.is_empty() && Some(&entry.to) == server;
                self.add([entry], if is_missed { TURN } else { rank + u8::from(entry.is_message()) });
            }
        }
    }

    /// Returns whether a dropped message has another value than the missed one, so that its loss explains nothing.
    fn is_of_another_write(&self, entry: &Entry) -> bool {
        !entry.lost.is_empty() && mention(&self.missed, entry) == Mention::Other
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
        let source = earlier.rfind(is_source).filter(|_| first.request.message_type == "read");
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
        self.add(direct.min_by_key(|it| mention(&self.topic, it) != Mention::This), TURN);
    }

    /// Adds the crashes and new leaders between `start` and the focus, and how the involved leaders began.
    fn add_turns(&mut self, start: u64, focus: &'a Entry) {
        let entries = &self.journal.entries;
        let mut involved: BTreeMap<&str, usize> = BTreeMap::new();
        for (at, _) in self.ranks.iter().filter(|(_, rank)| **rank <= TURN) {
            involved.entry(&entries[*at].node).or_insert(*at);
        }
        for (node, at) in involved.iter().filter(|(node, _)| !node.starts_with(CLIENT)).take(MAX_LINES) {
            let role = entries[..*at]
                .iter()
                .rfind(|it| !it.state.is_empty() && it.node == *node && it.state.contains_key("role"));
            self.add(role.filter(|it| leads(it) && *at <= position(focus)), TURN);
        }
        let between = self.between(start, focus.time).iter();
        let leaders = between.clone().filter(|it| leads(it));
        self.add(leaders.clone().take(1).chain(leaders.rev().take(2)), TURN);
        let is_turn =
            |it: &&Entry| matches!(it.event, Kind::Crash | Kind::Start | Kind::Pause | Kind::Resume);
        for turn in between.rev().filter(is_turn).take(MAX_LINES) {
            self.add([turn], if involved.contains_key(turn.node.as_str()) { TURN } else { DETAIL });
        }
    }
}

fn exchange_of<'a>(journal: &'a Journal, operation: &KeyOperation, clients: u32) -> Option<Exchange<'a>> {
    let (from, to) = (operation.from?, operation.to.unwrap_or(u64::MAX));
    let client = format!("{CLIENT}{}", operation.process % clients.max(1));
    let during = journal.entries[journal.position_at(from)..].iter().take_while(|entry| entry.time <= to);
    // A request at the moment of the completion begins the next operation.
    let own = during.filter(|it| {
        (it.node == client && (it.time < to || from == to)) || (it.to == client && it.lost.is_empty())
    });
    let own: Vec<&Entry> = own
        .skip_while(|it| it.node != client)
        .take(if operation.to.is_some() { MAX_FOUND } else { 1 })
        .collect();
    let answer = *own.last()?;
    let request = own.iter().rfind(|it| it.to == answer.node && it.node == client).unwrap_or(&answer);
    Some(Exchange { role: operation.role, request, answer })
}
