//! Lets a shuffle decide about the messages between nodes. The router sees no steps, so each message that a node
//! writes counts as one.

use std::collections::VecDeque;

use serving::internal::shuffle::{Cause, Deed, Effect, REMEMBERED, Shuffle, Shuffler, Tally};
use serving::simulator::Digest;

use super::{Exchange, Message, Party, REACTION_US, Record};

/// The arrival of a message that a move holds.
const HELD: u64 = u64::MAX - 1;
/// A larger message is not kept for a repetition.
const MAX_KEPT_BYTES: usize = 100_000;

pub(super) struct Shuffled {
    shuffler: Shuffler,
    /// The messages that a move can repeat, the newest first.
    sent: VecDeque<Option<Message>>,
    /// When each node last got a message, and as what that counts.
    inputs: Vec<Option<(u64, Cause)>>,
}

impl Shuffled {
    pub(super) fn next_end(&self) -> Option<u64> {
        self.shuffler.next_end()
    }
}

impl Exchange {
    pub(in crate::systems::maelstrom) fn begin_shuffle(&mut self, settings: &Shuffle) -> bool {
        if self.shuffled.is_some() {
            return false;
        }
        let shuffler = Shuffler::new(settings, self.settings.seed, self.nodes.len(), self.now());
        self.shuffled =
            Some(Shuffled { shuffler, sent: VecDeque::new(), inputs: vec![None; self.nodes.len()] });
        true
    }

    pub(in crate::systems::maelstrom) fn end_shuffle(&mut self) -> Tally {
        let Some(shuffled) = self.shuffled.take() else { return Tally::default() };
        let first = self.before_all_due(self.now());
        let is_late = |_: &(u64, u64), it: &mut Message| {
            matches!((it.record.from, it.record.to), (Party::Node(_), Party::Node(_)))
        };
        for ((_, id), message) in Vec::from_iter(self.travelling.extract_if(..(u64::MAX, 0), is_late)) {
            self.travelling.insert((first, id), message);
        }
        shuffled.shuffler.finish().tally
    }

    /// Notes a message that has reached a node.
    pub(super) fn show_input(&mut self, record: &Record, now: u64) {
        let (Some(Shuffled { shuffler, inputs, .. }), Party::Node(node)) = (&mut self.shuffled, record.to)
        else {
            return;
        };
        let cause = match record.from {
            Party::Node(sender) => Cause::Message(sender, shuffler.name(&record.message_type)),
            Party::Client(..) | Party::Service(_) => Cause::Request,
        };
        inputs[node] = Some((now, cause));
    }

    /// Notes a message that a node has written, and begins the moves that this step gets.
    pub(super) fn show_output(&mut self, record: &Record) {
        let (Some(Shuffled { shuffler, inputs, sent }), Party::Node(node)) =
            (&mut self.shuffled, record.from)
        else {
            return;
        };
        let input = inputs[node].filter(|(at, _)| record.sent < at + REACTION_US);
        shuffler.note_cause(input.map_or(Cause::Timer, |(_, cause)| cause));
        let effect = match record.to {
            Party::Client(..) if record.message_type == "error" => Effect::Refuses,
            Party::Client(..) => Effect::Answers,
            Party::Node(_) | Party::Service(_) => Effect::Sends(shuffler.name(&record.message_type)),
        };
        shuffler.note_effect(effect);
        if let (Party::Node(to), Effect::Sends(name)) = (record.to, effect) {
            shuffler.note_addressee(to, name);
        }
        let moves = shuffler.end_step(record.sent, node);
        let repeats = moves.iter().filter(|made| made.does == Deed::Repeat);
        let copies = Vec::from_iter(repeats.filter_map(|made| sent.get(shuffler.repeated(made)?)?.clone()));
        for mut copy in copies {
            self.last_id += 1;
            copy.record.id = self.last_id;
            copy.record.is_copy = true;
            self.keep(record.sent, copy);
        }
    }

    /// Returns when a message arrives that would have arrived `at` a time, or why it is lost.
    pub(super) fn shuffle(&mut self, message: &Message, at: u64) -> Result<u64, &'static str> {
        let (Party::Node(from), Party::Node(to)) = (message.record.from, message.record.to) else {
            return Ok(at);
        };
        let may_repeat =
            self.shuffled.is_some() && message.body.len() <= MAX_KEPT_BYTES && !self.is_forwarded(message);
        let Some(Shuffled { shuffler, sent, .. }) = &mut self.shuffled else { return Ok(at) };
        sent.truncate(REMEMBERED - 1);
        sent.push_front(may_repeat.then(|| message.clone()));
        let name = shuffler.name(&message.record.message_type);
        let stalled_until = shuffler.stall(from, to, name, &|| Digest::of(&message.body));
        shuffler.route(from, to, name, at.max(stalled_until.min(HELD - 1)))
    }

    /// Returns a message that has reached the end of its link, unless a move holds it there.
    pub(super) fn unless_held(&mut self, message: Message) -> Option<Message> {
        if self.shuffled.as_mut().is_none_or(|shuffled| !holds(&mut shuffled.shuffler, &message.record)) {
            return Some(message);
        }
        self.keep(HELD, message);
        None
    }

    /// Returns an arrival at which released messages are not overtaken by those that are due already.
    fn before_all_due(&self, now: u64) -> u64 {
        self.travelling.first_key_value().map_or(now, |((at, _), _)| now.min(*at))
    }

    /// Ends the moves whose time is over, and releases what no other holds.
    pub(super) fn follow_moves(&mut self, now: u64) {
        let Some(Shuffled { shuffler, .. }) = &mut self.shuffled else { return };
        shuffler.expire(now);
        let held = self.travelling.range((HELD, 0)..(u64::MAX, 0));
        let free = Vec::from_iter(held.filter(|(_, it)| !holds(shuffler, &it.record)).map(|(key, _)| *key));
        let first = self.before_all_due(now);
        for (at, id) in free {
            let message = self.travelling.remove(&(at, id));
            self.travelling.extend(message.map(|message| ((first, id), message)));
        }
    }
}

fn holds(shuffler: &mut Shuffler, record: &Record) -> bool {
    let (Party::Node(from), Party::Node(to)) = (record.from, record.to) else { return false };
    let name = shuffler.name(&record.message_type);
    shuffler.holds(from, to, name)
}
