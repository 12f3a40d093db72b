//! The fault `shuffle`, which decides about single messages, fsyncs and crashes.
//!
//! A schedule of faults knows only the time, but a race needs a fault just after one step of one server. A shuffle
//! sees every step, and can answer it with a [`Move`]. It knows no protocol: it tells steps apart by what the server
//! received, wrote and sent, and prefers those that are rare or commit the server to something.
//!
//! | module | contents |
//! |---|---|
//! | `settings` | **start here**: [`Shuffle`] and [`Move`], as a schedule stores them |
//! | `steps`, `standing` | tells the kinds of step apart, and counts them |
//! | `policy`, `patterns` | which steps get moves, and of which kinds |
//! | `timers` | the timers of the servers, which give moves their lengths |
//! | `usual` | the delays of all messages, fsyncs and requests |
//! | `traffic` | the earlier messages that a move can repeat |
//!
//! The simulator and the router carry out the moves. Drawn moves and the same moves in a schedule give the same
//! run, which is how a case shrinks.

mod patterns;
mod policy;
mod settings;
mod standing;
mod steps;
mod timers;
mod traffic;
mod usual;

use super::heap::Micros;
use super::model::Observation;
use policy::{Occasion, Policy};
pub use settings::{Deed, Move, Seat, Shuffle, Way};
use standing::Standings;
use steps::Steps;
pub use steps::{Cause, Effect, Name};
use timers::Timers;
pub use traffic::REMEMBERED;
use traffic::Traffic;
use usual::Usual;

/// A run makes no further moves.
const MAX_MOVES: usize = 20_000;

/// A network that can be shuffled.
pub trait Shuffling {
    /// Begins a shuffle. Returns `false` if one is in force already.
    fn begin(&self, settings: &Shuffle) -> bool;

    /// Ends it with all its moves.
    fn end(&self) -> Tally;
}

/// The evidence that a shuffle has had an effect.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    /// The number of steps that the servers took.
    pub steps: u64,
    /// The number of moves.
    pub moves: u64,
    /// The number of messages and fsyncs that got a usual delay or loss.
    pub delayed: u64,
}

/// What a shuffle has done.
#[derive(Clone, Debug, Default)]
pub struct Shuffled {
    /// Each move with its time.
    pub moves: Vec<(u64, Move)>,
    /// Its numbers.
    pub tally: Tally,
}

/// A move that is in force.
struct Active {
    made: Move,
    only: Option<Name>,
    until: Micros,
    /// The hash of the message that a [single](Move::single) move has caught.
    caught: Option<u64>,
}

/// The state of one shuffle. Its owner carries the messages, and asks it what to do with each.
pub struct Shuffler {
    servers: usize,
    policy: Option<Policy>,
    steps: Steps,
    standings: Standings,
    traffic: Traffic,
    timers: Timers,
    /// The addressee and the type of each message of the current step.
    outgoing: Vec<(usize, Name)>,
    /// Whether a timer began the last step.
    is_timer_step: bool,
    usual: Usual,
    active: Vec<Active>,
    /// Whether a waiting request follows the last step.
    admits_request: bool,
    done: Shuffled,
}

impl Shuffler {
    /// Begins a shuffle in the run with this `seed`.
    pub fn new(settings: &Shuffle, seed: u64, servers: usize, now: u64) -> Self {
        Shuffler {
            servers,
            policy: settings.draws.then(|| Policy::new(settings, seed, servers, now)),
            steps: Steps::new(settings, servers),
            standings: Standings::new(servers),
            traffic: Traffic::default(),
            timers: Timers::new(settings.failover_ms, servers),
            outgoing: Vec::new(),
            is_timer_step: false,
            usual: Usual::new(settings, seed, servers),
            active: Vec::new(),
            admits_request: false,
            done: Shuffled::default(),
        }
    }

    /// Returns the short form of a type of message or write.
    pub fn name(&mut self, text: &str) -> Name {
        self.steps.name(text)
    }

    /// Notes an input of the current step. The first one gives the step its name.
    pub fn note_cause(&mut self, cause: Cause) {
        self.steps.note_cause(cause);
    }

    /// Notes an output of the current step.
    pub fn note_effect(&mut self, effect: Effect) {
        self.steps.note_effect(effect);
    }

    /// Notes the addressee of a message that the current step sends to another server.
    pub fn note_addressee(&mut self, to: usize, name: Name) {
        self.outgoing.push((to, name));
    }

    /// Notes a timer that has not fired yet.
    pub(super) fn note_timer(&mut self, server: usize, length: Micros, due: Micros) {
        self.timers.note(server, length, due);
    }

    /// Notes a server's state after the current step.
    pub(super) fn observe(&mut self, server: usize, observation: Observation, leads: bool) {
        for change in self.standings.observe(server, observation, leads).into_iter().flatten() {
            self.steps.note_effect(change);
        }
    }

    /// Ends the current step before its messages leave. Returns the moves that begin now.
    pub fn end_step(&mut self, now: u64, server: usize) -> Vec<Move> {
        let Some(step) = self.steps.end(now, server) else {
            self.outgoing.clear();
            self.is_timer_step = false;
            return Vec::new();
        };
        self.is_timer_step = step.cause == Cause::Timer;
        self.done.tally.steps += 1;
        if step.cause == Cause::Start && !self.outlives_receivers() {
            self.traffic.forget(server);
        }
        let is_inviting = self.steps.makes_progress(&step) && self.standings.may_serve(server);
        self.admits_request = is_inviting && self.usual.admits_request(server);
        let mut moves = self.steps.written_moves(&step);
        if let Some(policy) = &mut self.policy {
            let mut active = self.active.iter().map(|active| &active.made);
            let is_calm = !active.clone().any(|made| policy.is_disturbance(made));
            let is_cut_off = active.any(|made| made.cuts_off(server, self.servers));
            let occasion = Occasion {
                now,
                step,
                steps: &self.steps,
                traffic: &self.traffic,
                timers: &self.timers,
                outgoing: &self.outgoing,
                is_leaderless: self.standings.is_leaderless(),
                leader: self.standings.leader(),
                is_calm,
                is_cut_off,
            };
            moves.extend(policy.draw(&occasion));
        }
        self.outgoing.clear();
        moves.truncate(MAX_MOVES - self.done.moves.len());
        moves.iter().for_each(|made| self.begin(now, made));
        moves
    }

    fn begin(&mut self, now: Micros, made: &Move) {
        self.done.tally.moves += 1;
        self.done.moves.push((now, made.clone()));
        if made.alone {
            self.active.retain(|other| !other.made.is_broad(self.servers));
        }
        if made.does != Deed::Repeat {
            let only = made.only.as_deref().map(|text| self.steps.name(text));
            let until = now.saturating_add(made.for_us);
            self.active.push(Active { made: made.clone(), only, until, caught: None });
        }
    }

    /// Ends the moves whose time is over.
    pub fn expire(&mut self, now: u64) {
        self.active.retain(|active| active.until > now);
    }

    /// Returns when the next move ends.
    pub fn next_end(&self) -> Option<u64> {
        self.active.iter().map(|active| active.until).min()
    }

    /// Notes a message that would arrive `at` a time. Returns when it does, or why it is lost.
    ///
    /// # Errors
    /// Fails if a move drops the message.
    pub fn route(&mut self, from: usize, to: usize, name: Name, at: u64) -> Result<u64, &'static str> {
        self.traffic.note(from, to, name);
        let arrival = self.usual.arrival(from, to, at);
        self.done.tally.delayed += u64::from(arrival != Some(at));
        if self.cuts(from, to) {
            return Err("partition");
        }
        arrival.filter(|_| !self.acts_on_link(&[Deed::Lose], from, to, Some(name))).ok_or("loss")
    }

    /// Returns until when a message waits because a [single](Move::single) move has caught it, or else 0. A retry has
    /// the same `content`, or is sent by a timer.
    pub fn stall(&mut self, from: usize, to: usize, name: Name, content: &dyn Fn() -> u64) -> u64 {
        let mut end = 0;
        for Active { made, only, until, caught } in &mut self.active {
            if !made.single || *only != Some(name) || !made.has_link(from, to) {
                continue;
            }
            let content = content();
            if *caught.get_or_insert(content) == content || self.is_timer_step {
                end = end.max(*until);
            }
        }
        end
    }

    /// Returns how many messages have been routed since the one that a move repeats, if it is among the last
    /// [`REMEMBERED`].
    pub fn repeated(&mut self, made: &Move) -> Option<usize> {
        let name = self.steps.name(made.only.as_deref()?);
        self.traffic.age(made.peers.first()?.0, made.nodes.first()?.0, name, made.number?)
    }

    /// Returns whether a message must wait at the end of its link.
    pub fn holds(&self, from: usize, to: usize, name: Name) -> bool {
        self.acts_on_link(&[Deed::Hold, Deed::Reorder], from, to, Some(name))
    }

    /// Returns whether a message can reach a later process than the one to which it was sent. Links that reorder have
    /// no connections with which it would end.
    pub(super) fn outlives_receivers(&self) -> bool {
        self.usual.reorders
    }

    /// Returns whether a link is cut.
    pub fn cuts(&self, from: usize, to: usize) -> bool {
        self.acts_on_link(&[Deed::Cut], from, to, None)
    }

    fn acts_on_link(&self, deeds: &[Deed], from: usize, to: usize, name: Option<Name>) -> bool {
        self.active.iter().any(|Active { made, only, .. }| {
            let has_type = only.is_none() || *only == name;
            deeds.contains(&made.does) && !made.single && has_type && made.has_link(from, to)
        })
    }

    /// Returns when the last move that does one of these things to a server ends.
    pub(super) fn end_of(&self, deeds: &[Deed], server: usize) -> Option<Micros> {
        let acts =
            |active: &&Active| deeds.contains(&active.made.does) && active.made.nodes.contains(&Seat(server));
        self.active.iter().filter(acts).map(|active| active.until).max()
    }

    /// Returns the time to add to an fsync.
    pub(super) fn fsync_delay(&mut self, server: usize) -> Micros {
        let delay = self.usual.fsync_delay(server);
        self.done.tally.delayed += u64::from(delay > 0);
        delay
    }

    /// Returns the time to add to a client's request.
    pub(super) fn request_delay(&mut self, server: usize) -> Micros {
        self.usual.request_delay(server)
    }

    /// Returns whether a waiting request follows the last step.
    pub(super) fn admits_request(&mut self) -> bool {
        std::mem::take(&mut self.admits_request)
    }

    /// Ends the shuffle.
    pub fn finish(self) -> Shuffled {
        self.done
    }
}

#[cfg(test)]
mod tests;
