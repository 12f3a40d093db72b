//! Draws the moves of a shuffle.
//!
//! A deep bug needs one pattern several times, such as a new leader that is cut off at once. Independent draws
//! seldom repeat a pattern. So each run has only a few reactions, as in swarm testing, and some *habits*: things that
//! a step does and that then get the same reaction whenever they recur. A step can get moves in five ways:
//!
//! - by a habit, most often at a commitment
//! - as a stray reaction, most often if it is rare or changes something
//! - as a nuisance, which is too small to stop the cluster
//! - as the repetition of an earlier message
//! - by the theme of the run, which most runs have in place of the first three

mod relay;
mod theme;
mod thinning;

use super::patterns::{self, Aim, Length, Pattern, Reaction};
use super::settings::{Deed, Move, Seat, Shuffle, Way};
use super::steps::{Cause, Mark, Name, Step, Steps};
use super::timers::Timers;
use super::traffic::{Sent, Traffic};
use crate::simulator::heap::Micros;
use crate::simulator::stream::Stream;
use theme::Theme;

/// A step that changes something is at least this interesting, however common it is. A first step has 1.
const LEAST_INTEREST: f64 = 0.15;
/// The factor for the steps of a server that is cut off. The others need time to go on without it.
const WHILE_CUT_OFF: f64 = 0.1;
/// The share of the runs whose first reaction is a takeover, once a server leads.
const TAKEOVERS: f64 = 0.7;
/// The share of the stray reactions that are among those of the run.
const FAMILIAR: f64 = 0.7;

/// A step that may get moves.
pub(super) struct Occasion<'a> {
    pub(super) now: Micros,
    pub(super) step: Step,
    pub(super) steps: &'a Steps,
    pub(super) traffic: &'a Traffic,
    pub(super) timers: &'a Timers,
    /// The addressee and the type of each message that the step sends.
    pub(super) outgoing: &'a [(usize, Name)],
    pub(super) is_leaderless: bool,
    /// The server that leads in the latest term.
    pub(super) leader: Option<usize>,
    /// Whether no [disturbance](Policy::is_disturbance) is in force.
    pub(super) is_calm: bool,
    /// Whether the step's server is on the smaller side of a partition.
    pub(super) is_cut_off: bool,
}

impl Occasion<'_> {
    /// Returns whether the step changes or passes on something. A timer that only sends is a heartbeat or a retry.
    fn is_work(&self) -> bool {
        self.steps.makes_progress(&self.step) || !self.outgoing.is_empty() && self.step.cause != Cause::Timer
    }
}

/// What a run tends to do.
struct Temper {
    /// The shares of the commitments, and of the other things that steps do, that have a habit.
    commitments: f64,
    marks: f64,
    /// The chances that a first step gets a stray reaction, a nuisance and a repetition.
    strays: f64,
    nuisances: f64,
    repeats: f64,
    most_credit: u64,
}

impl Temper {
    fn draw(settings: &Shuffle, stream: &mut Stream) -> Self {
        let most_credit = stream.within(1..4);
        let mut one_of = |options: &[f64]| stream.pick(options).unwrap_or(0.0);
        Temper {
            commitments: one_of(&[0.0, 0.5, 0.9]),
            marks: one_of(&[0.0, 0.1, 0.15]),
            strays: one_of(&[0.01, 0.03, 0.1, 0.15]),
            nuisances: one_of(&[0.03, 0.1, 0.15, 0.3]),
            repeats: if settings.may.contains(&Deed::Repeat) { one_of(&[0.0, 0.1, 0.1, 0.4]) } else { 0.0 },
            most_credit,
        }
    }
}

pub(super) struct Policy {
    may: Vec<Deed>,
    failover: Micros,
    servers: usize,
    /// Fixes the habits.
    seed: u64,
    stream: Stream,
    temper: Temper,
    theme: Option<Theme>,
    repeats_beside_theme: bool,
    reactions: Vec<Reaction>,
    /// Replaces the first reaction when a server leads.
    with_leader: Option<Reaction>,
    /// A reaction costs one, and a commitment earns one. A system that gets nothing done can do nothing wrong.
    credit: u64,
    last_disturbed: Micros,
}

impl Policy {
    pub(super) fn new(settings: &Shuffle, seed: u64, servers: usize, now: Micros) -> Self {
        let mut stream = Stream::new(seed, "moves");
        let may = settings.may.clone();
        let first = if stream.chance(TAKEOVERS) { patterns::takeover } else { patterns::reaction };
        let with_leader = Some(first(&may, &mut stream));
        let mut reactions = vec![patterns::reaction(&may, &mut Stream::new(seed, "without a leader"))];
        for _ in 0..stream.within(0..4) {
            reactions.push(patterns::reaction(&may, &mut stream));
        }
        Policy {
            may,
            failover: settings.failover_ms.saturating_mul(1000),
            servers,
            seed: stream.bits(),
            temper: Temper::draw(settings, &mut stream),
            stream,
            theme: settings.themes.then(|| Theme::new(settings, seed, servers)),
            repeats_beside_theme: settings.quorums,
            reactions,
            with_leader,
            credit: 1,
            last_disturbed: now,
        }
    }

    /// Returns whether a move can cause a failover.
    pub(super) fn is_disturbance(&self, made: &Move) -> bool {
        made.is_broad(self.servers) && made.for_us > self.failover / 2
    }

    pub(super) fn draw(&mut self, occasion: &Occasion<'_>) -> Vec<Move> {
        if let Some(first) = self.with_leader.take_if(|_| self.theme.is_none() || !occasion.is_leaderless) {
            self.reactions[0] = first;
        }
        let mut moves = self.theme.as_mut().map(|theme| theme.draw(occasion)).unwrap_or_default();
        let is_theme_alone = self.theme.as_ref().is_some_and(|theme| theme.is_alone(occasion));
        let rarity = 1.0 / (1.0 + occasion.step.recent);
        if !is_theme_alone {
            moves.extend(self.disturbances(occasion, rarity));
        }
        if (!is_theme_alone || self.repeats_beside_theme) && self.stream.chance(self.temper.repeats * rarity)
        {
            moves.extend(self.repetition(occasion));
        }
        moves
    }

    /// Returns the reaction and the nuisance that a step gets, if any.
    fn disturbances(&mut self, occasion: &Occasion<'_>, rarity: f64) -> Vec<Move> {
        let makes_progress = occasion.steps.makes_progress(&occasion.step);
        let interest = if makes_progress { rarity.max(LEAST_INTEREST) } else { rarity * rarity };
        let reaction = self.reaction(occasion, rarity, interest);
        if reaction.is_some() {
            self.credit = self.credit.saturating_sub(1);
        }
        if reaction.is_some() || !occasion.is_calm {
            self.last_disturbed = occasion.now;
        }
        let mut chosen = Vec::from_iter(reaction.into_iter().flatten().flatten());
        if self.stream.chance(self.temper.nuisances * interest) {
            chosen.extend(patterns::nuisance(&self.may, &mut self.stream));
        }
        chosen.into_iter().filter_map(|it| self.complete(it, occasion)).collect()
    }

    fn reaction(&mut self, occasion: &Occasion<'_>, rarity: f64, interest: f64) -> Option<Reaction> {
        let marks = occasion.steps.marks(&occasion.step);
        if occasion.steps.commits(&occasion.step) {
            self.credit = self.temper.most_credit.min(self.credit + 1);
        }
        let is_bored = occasion.is_calm && occasion.now.saturating_sub(self.last_disturbed) > self.failover;
        if self.credit == 0 && !is_bored {
            return None;
        }
        let interest = if occasion.is_cut_off { interest * WHILE_CUT_OFF } else { interest };
        if let Some(habit) = marks.iter().find_map(|mark| self.habit(*mark, interest)) {
            return Some(habit);
        }
        if !self.stream.chance(if is_bored { rarity } else { self.temper.strays * interest }) {
            return None;
        }
        let familiar = self.stream.pick(&self.reactions).filter(|_| self.stream.chance(FAMILIAR));
        Some(familiar.unwrap_or_else(|| patterns::reaction(&self.may, &mut self.stream)))
    }

    /// Returns the reaction to one thing that a step does, if the run has a habit for it and follows it now.
    fn habit(&mut self, mark: Mark, interest: f64) -> Option<Reaction> {
        // This stream gives the same numbers at each recurrence.
        let mut habit = Stream::new(self.seed, mark.hash);
        if !habit.chance(if mark.is_commitment { self.temper.commitments } else { self.temper.marks }) {
            return None;
        }
        let urge = if mark.is_commitment { 1.0 } else { (2.0 * interest).min(1.0) };
        if !self.stream.chance(urge * habit.pick(&[0.25, 0.5, 0.9])?) {
            return None;
        }
        let has_first_reaction = habit.chance(if mark.is_commitment { 0.7 } else { 0.3 });
        Some(if has_first_reaction { self.reactions[0] } else { patterns::reaction(&self.may, &mut habit) })
    }

    fn complete(&mut self, pattern: Pattern, occasion: &Occasion<'_>) -> Option<Move> {
        let Pattern { does, aim, way, length, has_one_type, is_alone } = pattern;
        let (nodes, peers) = self.sides(aim, &occasion.step);
        let peers = if does.is_on_links() { peers } else { Vec::new() };
        if nodes.is_empty() || does.is_on_links() && peers.is_empty() {
            return None;
        }
        let only = if has_one_type { Some(self.message_type(way, occasion)?) } else { None };
        let for_us = match length {
            Length::Instant => 1,
            Length::Short => (self.failover / 2) >> self.stream.within(0..5),
            Length::VeryLong => self.failover.saturating_mul(self.stream.within(10..80)) / 10,
            Length::Long if is_alone => self.failover.saturating_mul(self.stream.within(15..40)) / 10,
            Length::Long => self.failover.saturating_mul(self.stream.within(10..35)) / 10,
        };
        Some(Move {
            peers,
            way,
            only: only.map(|name| occasion.steps.text(name).to_owned()),
            alone: is_alone && !occasion.is_calm,
            for_us,
            ..at(occasion, does, nodes)
        })
    }

    /// Returns the nodes of a move, and its peers.
    fn sides(&mut self, aim: Aim, step: &Step) -> (Vec<Seat>, Vec<Seat>) {
        let own = step.server;
        let others = self.stream.shuffled((0..self.servers).filter(|server| *server != own));
        let rank = |server: usize| others.iter().position(|other| *other == server).map_or(0, |at| at + 1);
        let anyone = self.stream.within(0..self.servers as u64) as usize;
        let is_node = |server: usize| match (aim, step.cause) {
            (Aim::Itself | Aim::OnePeer | Aim::MostPeers, _) => server == own,
            (Aim::Sender, Cause::Message(sender, _)) => server == sender,
            (Aim::Sender, _) => rank(server) == 1,
            (Aim::Anyone, _) => server == anyone,
            (Aim::Others, _) => server != own,
            (Aim::All, _) => true,
            (Aim::Minority, _) => server == own || rank(server) < (self.servers - 1) / 2,
            (Aim::Majority, _) => rank(server) > self.servers / 2,
        };
        let is_peer = |server: usize| match aim {
            Aim::OnePeer => rank(server) == 1,
            Aim::MostPeers => rank(server) > 1,
            _ => !is_node(server),
        };
        let seats = |is_chosen: &dyn Fn(usize) -> bool| {
            (0..self.servers).filter(|it| is_chosen(*it)).map(Seat).collect()
        };
        (seats(&is_node), seats(&is_peer))
    }

    /// Prefers a type that the step sends, or whose arrival it waits for.
    fn message_type(&mut self, way: Way, occasion: &Occasion<'_>) -> Option<Name> {
        let Occasion { step, steps, traffic, .. } = occasion;
        let sent = self.stream.pick(steps.sends(step)).filter(|_| way != Way::In);
        let likely = sent.or(steps.awaited(step)).filter(|_| self.stream.chance(0.7));
        let anyone = self.stream.within(0..self.servers as u64) as usize;
        likely.or_else(|| self.stream.pick(&types(traffic.to(anyone))))
    }

    /// An old message does most harm when the server waits for a new one of its type.
    fn repetition(&mut self, occasion: &Occasion<'_>) -> Option<Move> {
        let Occasion { step, steps, traffic, .. } = occasion;
        let awaited = steps.awaited(step).filter(|_| self.stream.chance(0.5));
        let name = awaited.or_else(|| self.stream.pick(&types(traffic.to(step.server))))?;
        let all = Vec::from_iter(traffic.to(step.server).filter(|sent| sent.name == name));
        // Every age is as likely as twice that age.
        let newest = all.len().min(1 << self.stream.within(0..7));
        let sent = self.stream.pick(&all[..newest])?;
        Some(repeat(occasion, sent))
    }
}

fn allowed(deeds: &[Deed], may: &[Deed]) -> Vec<Deed> {
    deeds.iter().copied().filter(|deed| may.contains(deed)).collect()
}

fn repeat(occasion: &Occasion<'_>, sent: Sent) -> Move {
    Move {
        peers: vec![Seat(sent.from)],
        way: Way::In,
        only: Some(occasion.steps.text(sent.name).to_owned()),
        number: Some(sent.number),
        ..at(occasion, Deed::Repeat, vec![Seat(occasion.step.server)])
    }
}

fn types(messages: impl Iterator<Item = Sent>) -> Vec<Name> {
    let mut names = Vec::new();
    for sent in messages {
        if !names.contains(&sent.name) {
            names.push(sent.name);
        }
    }
    names
}

fn at(Occasion { step, steps, .. }: &Occasion<'_>, does: Deed, nodes: Vec<Seat>) -> Move {
    Move {
        when: Seat(step.server),
        step: steps.label(step).to_owned(),
        nth: step.nth,
        does,
        nodes,
        peers: Vec::new(),
        way: Way::Both,
        only: None,
        number: None,
        single: false,
        alone: false,
        for_us: 0,
    }
}
