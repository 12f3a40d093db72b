//! Follows one connection, and says which of its bytes to hold.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::counts::{Ends, MAX_NAMES};
use crate::gate::{Fate, Gate};
use crate::point::Stage;
use crate::protocols::call::{Call, Due, Meaning, Piece};
use crate::protocols::{Family, Opening, Reader, Requests};
use crate::trace::{Caught, Place};
use crate::trap::{Offer, Origin};
use crate::watch::{State, Wanted, Watch};

/// The commands of Redis with which a worker waits for work begin so.
const BLOCKING: [&str; 4] = ["BL", "BRPOP", "BZ", "XREAD"];
/// Of the calls under way that a trap wants, the first to be answered is held.
const MAX_AWAITED: usize = 64;
/// A call that follows sooner belongs to a pipeline, and does not show that the caller has given up.
const SHORTEST_TIMEOUT: Duration = Duration::from_millis(50);

/// The end that has sent some bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The bytes are requests.
    Caller,
    /// The bytes are answers.
    Callee,
}

/// What happens to the bytes that a tap has seen.
pub enum Verdict {
    /// They pass, unless earlier ones of their side are held.
    Pass,
    /// Some of them wait, with all that their side sends later.
    Hold {
        /// The number of bytes that pass, such as the earlier commands of a pipeline.
        from: usize,
        /// What the others wait for.
        gate: Gate,
    },
}

/// A call that has been made.
#[derive(Clone)]
struct Made {
    call: Call,
    place: Option<Place>,
    is_exchange: bool,
}

impl Made {
    fn is_answered_in(&self, piece: &Piece) -> bool {
        matches!(self.call.due, Due::Answer(number) if piece.answers.contains(&number))
    }
}

/// The part of a [`Watch`] that belongs to one connection.
pub struct Tap {
    watch: Watch,
    ends: Ends,
    number: u64,
    reader: Reader,
    names: BTreeSet<String>,
    /// The calls whose answers a trap wants.
    awaited: Vec<(Wanted, Made)>,
    /// A step, and its call whose answer is held but not complete.
    promised: Option<(u64, Made)>,
    latest: Option<Made>,
    /// The round of the trace in which the open transaction began.
    transaction_round: Option<u64>,
    /// A connection has one held call at a time.
    gate: Option<Gate>,
    /// From then on, a further call opens that gate.
    yields_at: Option<Instant>,
}

impl Tap {
    /// Begins to follow a connection.
    pub fn new(watch: &Watch, ends: Ends, opening: Opening) -> Self {
        let mut state = watch.state();
        let number = state.connections;
        state.connections += 1;
        state.trace.note_use(&ends);
        Tap {
            watch: watch.clone(),
            ends,
            number,
            reader: Reader::new(opening),
            names: BTreeSet::new(),
            awaited: Vec::new(),
            promised: None,
            latest: None,
            transaction_round: None,
            gate: None,
            yields_at: None,
        }
    }

    /// Notes that bytes have passed unseen.
    pub fn lose_track(&mut self) {
        self.reader = Reader::new(Opening::Missed);
        self.awaited.clear();
        self.promised = None;
        self.latest = None;
    }

    /// Notes that the callee sends no more, which ends an answer without a length.
    pub fn end_answers(&mut self) {
        if let Some((step, _)) = self.promised.take()
            && let Some(armed) = self.watch.state().traps.get_mut(&step)
        {
            armed.awaits_end_until = None;
        }
    }

    /// Reads the next bytes of one side. The tap must see each byte once, and in order, also behind a held call.
    pub fn inspect(&mut self, side: Side, bytes: &[u8]) -> Verdict {
        if self.gate.take_if(|gate| gate.fate() == Some(Fate::Pass) || gate.keeps_connection()).is_some() {
            self.promised = None;
        }
        let watch = self.watch.clone();
        let state = &mut *watch.state();
        state.trace.note_use(&self.ends);
        self.awaited.retain(|(wanted, _)| state.is_waiting(wanted.step));
        let held = match side {
            _ if self.gate.is_none() && state.takes_reset(self.number, &self.ends, side == Side::Caller) => {
                Some((0, Gate::decided(Fate::Reset)))
            }
            Side::Caller => self.inspect_requests(state, bytes),
            Side::Callee => self.inspect_answers(state, bytes),
        };
        let Some((from, gate)) = held else { return Verdict::Pass };
        let yields = state.traps.values().any(|armed| armed.trap.yields && armed.gate.is(&gate));
        self.yields_at = yields.then(|| Instant::now() + SHORTEST_TIMEOUT);
        self.gate = Some(gate.clone());
        self.awaited.clear();
        Verdict::Hold { from, gate }
    }

    fn inspect_requests(&mut self, state: &mut State, bytes: &[u8]) -> Option<(usize, Gate)> {
        let Requests { calls, exchange } = self.reader.requests(bytes);
        if calls.iter().any(|call| !call.is_preparation) {
            self.yield_to_call();
        }
        let exchange = exchange.map(|call| Made { call, place: None, is_exchange: true });
        let mut held = exchange.and_then(|made| self.offer(state, &made, Origin::Exchange));
        let is_in_older_transaction = self.transaction_round.is_some_and(|round| round < state.trace.round);
        for call in calls {
            let is_first = self.names.len() < MAX_NAMES && self.names.insert(call.name.clone());
            state.counts.add(&self.ends, &call.name, is_first);
            if held.is_some() || self.gate.is_some() {
                continue;
            }
            let mut made = Made { call, place: None, is_exchange: self.reader.family().is_none() };
            made.place = state.trace.add(|| Caught { is_in_older_transaction, ..self.describe(&made) });
            held = self.offer(state, &made, Origin::Made);
            self.latest = Some(made);
        }
        held
    }

    fn yield_to_call(&mut self) {
        let is_due = self.yields_at.take_if(|time| Instant::now() >= *time).is_some();
        if let Some(gate) = self.gate.take_if(|gate| is_due && gate.fate().is_none()) {
            gate.decide(Fate::Pass);
            self.promised = None;
        }
    }

    fn describe(&self, Made { call, is_exchange, .. }: &Made) -> Caught {
        Caught {
            ends: self.ends.clone(),
            call: call.name.clone(),
            is_preparation: call.is_preparation,
            is_read: call.is_read,
            is_empty_commit: call.is_empty_commit,
            script_name: call.script_name.clone(),
            is_one_way: call.due == Due::Nothing,
            has_error_answer: call.error.is_some(),
            is_http: self.reader.family() == Some(Family::Http),
            is_uncertain: *is_exchange,
            ..Caught::default()
        }
    }

    /// Holds the request, or notes that a trap wants its answer.
    fn offer(&mut self, state: &mut State, made: &Made, origin: Origin) -> Option<(usize, Gate)> {
        if self.gate.is_some() {
            return None;
        }
        let wanted = state.offer(&Offer {
            ends: &self.ends,
            call: &made.call,
            family: self.reader.family(),
            origin,
        })?;
        if wanted.stage == Stage::Before {
            return Some((made.call.start, self.catch(state, wanted.step, made)?));
        }
        if self.awaited.len() < MAX_AWAITED {
            self.awaited.push((wanted, made.clone()));
        }
        None
    }

    fn catch(&self, state: &mut State, step: u64, made: &Made) -> Option<Gate> {
        let gate = state.catch(step, self.describe(made))?;
        gate.offer_error(made.call.error);
        if let Some(listed) = state.trace.at(made.place) {
            listed.held_for = Some(step);
        }
        Some(gate)
    }

    fn inspect_answers(&mut self, state: &mut State, bytes: &[u8]) -> Option<(usize, Gate)> {
        let pieces = self.reader.answers(bytes);
        let round = self.transaction_round.unwrap_or(state.trace.round);
        self.transaction_round = self.reader.is_in_transaction().then_some(round);
        let mut held = self.catch_next_bytes(state, bytes.len());
        for piece in &pieces {
            self.follow_latest(state, piece);
            held = held.or_else(|| self.catch_answer(state, piece));
            if let Some((step, _)) = self.promised.as_ref().filter(|(_, made)| made.is_answered_in(piece))
                && let Some(armed) = state.traps.get_mut(step)
                && armed.awaits_end_until.is_some()
            {
                armed.awaits_end_until = end_limit(piece);
            }
        }
        held
    }

    /// Also takes the answer with which a connection changes its protocol.
    fn catch_next_bytes(&self, state: &mut State, length: usize) -> Option<(usize, Gate)> {
        let is_unreadable = self.reader.family().is_none();
        let (wanted, made) =
            self.awaited.iter().find(|(_, made)| made.call.due == Due::NextBytes || is_unreadable)?;
        let from = if wanted.stage == Stage::During { length / 2 } else { 0 };
        let made = Made { is_exchange: made.is_exchange || is_unreadable, ..made.clone() };
        Some((from, self.catch(state, wanted.step, &made)?))
    }

    fn follow_latest(&mut self, state: &mut State, piece: &Piece) {
        let Some(latest) = self.latest.take_if(|made| made.is_answered_in(piece)) else { return };
        if let Some(listed) = state.trace.at(latest.place) {
            listed.was_sent_back = piece.meaning == Meaning::Again;
        }
        let is_blocking = BLOCKING.iter().any(|it| latest.call.name.starts_with(it));
        if is_blocking && self.reader.family() == Some(Family::Redis) && self.awaited.is_empty() {
            self.offer(state, &latest, Origin::Waiting);
        }
    }

    fn catch_answer(&mut self, state: &mut State, piece: &Piece) -> Option<(usize, Gate)> {
        let at = self.awaited.iter().position(|(_, made)| made.is_answered_in(piece))?;
        let from = match (self.awaited[at].0.stage, piece.meaning) {
            (Stage::During, Meaning::Promise(_)) => return None,
            (Stage::During, _) => {
                piece.bytes.end - piece.bytes.len().div_ceil(2).min(self.reader.longest_tail())
            }
            _ => piece.bytes.start,
        };
        let (Wanted { step, .. }, made) = self.awaited.remove(at);
        if piece.meaning == Meaning::Again {
            state.traps.get_mut(&step)?.expect_again(&made.call.name);
            return None;
        }
        let gate = self.catch(state, step, &made)?;
        state.traps.get_mut(&step)?.awaits_end_until = end_limit(piece);
        self.promised = Some((step, made));
        Some((from, gate))
    }
}

fn end_limit(piece: &Piece) -> Option<Instant> {
    let Meaning::Promise(patience) = piece.meaning else { return None };
    Some(Instant::now() + patience)
}
