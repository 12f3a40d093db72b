//! An API node with the flaw and the habits of its case. It behaves like the one in `ci/truth/service`.
//!
//! The requests of the independent client arise inside the node, and take the same way as all others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serving::simple::{Caller, Response};

use super::case::{Beginning, Flaw, Habit, Part, Symptom};
use super::log::{PACE, Probe, Spell, Surroundings};
use super::messages::{Answer, Ask};

const LATER: Duration = Duration::from_secs(2);
const SLOW: Duration = Duration::from_millis(500);
const LATE_RECOVERY: Duration = Duration::from_secs(5);
const FREEZE_PERIOD: f64 = 4.0;
const LONG_OUTAGE: Duration = Duration::from_millis(1500);
const DATABASE_TIMEOUT: Duration = Duration::from_secs(1);
/// The independent client gives up after this long.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
const POOL_SIZE: u32 = 50;
const STEADY_SHARE: f64 = 0.05;
/// The rate limit is this share of a node's part of `--rate`.
const ALLOWED_SHARE: f64 = 0.7;
const BURST: f64 = 2.0;
/// Its multiples spread evenly over 0 to 1, so that even a few requests have the drawn share.
const GOLDEN_RATIO: f64 = 0.618_033_988_7;

pub(super) enum Asker {
    Client { caller: Caller, value: String },
    Probe(Probe),
}

/// A request that the node has accepted.
struct Work {
    asker: Asker,
    f: String,
    connection: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Series {
    SteadyErrors,
    Flaw,
}

pub(super) struct Api {
    node: usize,
    rng: ChaCha8Rng,
    flaw: Option<Flaw>,
    has_flaw_begun: bool,
    is_restarted: bool,
    /// The clients and the probes count apart, so that both meet the drawn share.
    counts: BTreeMap<(Series, bool), u32>,
    works_since: Option<Duration>,
    /// `None` until the first tick.
    next_turn: Option<u32>,
    tokens: (f64, Duration),
    /// The connections that have not been used since the database started again.
    stale: BTreeSet<u32>,
    database: Option<u32>,
    has_served: bool,
    disconnected_at: Option<Duration>,
    refuses_until: Duration,
    delayed: Vec<(Duration, Work)>,
    /// What the database has not answered, with the time at which it was asked.
    open: BTreeMap<u64, (Duration, Asker)>,
    pub(super) asks: Vec<Ask>,
    pub(super) responses: Vec<(Caller, Response)>,
}

fn refusal(status: u16) -> Response {
    Response::Failed(format!("HTTP {status}"))
}

impl Api {
    pub(super) fn start(node: usize, is_restarted: bool, seed: u64, world: &mut Surroundings) -> Self {
        let flaw = world.case.flaw.filter(|flaw| flaw.is_everywhere || node == 0);
        Api {
            node,
            rng: ChaCha8Rng::seed_from_u64(seed),
            flaw,
            has_flaw_begun: flaw.is_some_and(|flaw| flaw.beginning == Beginning::Start),
            is_restarted,
            counts: BTreeMap::new(),
            works_since: None,
            next_turn: None,
            tokens: (BURST, Duration::ZERO),
            stale: BTreeSet::new(),
            database: world.database,
            has_served: false,
            disconnected_at: None,
            refuses_until: Duration::ZERO,
            delayed: Vec::new(),
            open: BTreeMap::new(),
            asks: Vec::new(),
            responses: Vec::new(),
        }
    }

    /// A server does not know the time while it starts, so the first thing that it does completes the start.
    fn wake(&mut self, world: &mut Surroundings) {
        if self.next_turn.is_some() {
            return;
        }
        self.next_turn = Some(world.now.div_duration_f64(PACE).ceil() as u32);
        for spell in world.log.spells.iter_mut().filter(|spell| spell.node == self.node) {
            spell.to.get_or_insert(world.now);
        }
        if self.is_restarted {
            self.notice(Beginning::Restart, world);
        }
    }

    fn notice(&mut self, event: Beginning, world: &mut Surroundings) {
        let Some(flaw) = self.flaw.filter(|flaw| flaw.beginning == event && !self.has_flaw_begun) else {
            return;
        };
        self.has_flaw_begun = true;
        if flaw.breaks_part() {
            world.log.spells.push(Spell { node: self.node, from: world.now, to: None });
        }
    }

    pub(super) fn tick(&mut self, world: &mut Surroundings) {
        self.wake(world);
        let now = world.now;
        while let Some(turn) = self.next_turn.filter(|turn| PACE * *turn <= now) {
            self.next_turn = Some(turn + 1);
            let changes = world.case.changes();
            let round = turn as usize / world.case.apis;
            if turn as usize % world.case.apis == self.node {
                self.take(Asker::Probe(Probe { turn, is_change: false }), "read", world);
                self.take(
                    Asker::Probe(Probe { turn, is_change: true }),
                    changes[round % changes.len()],
                    world,
                );
            }
        }
        for (_, work) in Vec::from_iter(self.delayed.extract_if(.., |(due, _)| *due <= now)) {
            self.use_database(work, world);
        }
        let is_lost =
            |asked_at: Duration| asked_at + DATABASE_TIMEOUT <= now || world.database != self.database;
        for (_, (_, asker)) in Vec::from_iter(self.open.extract_if(.., |_, (asked_at, _)| is_lost(*asked_at)))
        {
            self.lose_database(world);
            self.respond(asker, Response::Unknown("HTTP 500".to_owned()), world);
        }
    }

    pub(super) fn take(&mut self, asker: Asker, f: &str, world: &mut Surroundings) {
        self.wake(world);
        let now = world.now;
        let is_probe = matches!(asker, Asker::Probe(_));
        if !is_probe && now >= *self.works_since.get_or_insert(now) + LATER {
            self.notice(Beginning::Later, world);
        }
        if world.case.has(Habit::SteadyErrors)
            && self.is_in_share(Series::SteadyErrors, is_probe, STEADY_SHARE, world)
        {
            return self.respond(asker, refusal(503), world);
        }
        // A rate limit belongs to one user.
        if world.case.has(Habit::RateLimit) && !is_probe && !self.takes_token(world) {
            return self.respond(asker, refusal(429), world);
        }
        let work = Work { asker, f: f.to_owned(), connection: self.rng.random_range(0..POOL_SIZE) };
        match self.striking_flaw(&work, world).map(|flaw| (flaw.symptom, flaw.share())) {
            Some((Symptom::Fails, _)) => self.respond(work.asker, refusal(503), world),
            Some((Symptom::Hangs, _)) => {
                if let Asker::Probe(probe) = work.asker {
                    world.log.answers.insert(probe, (now + PROBE_TIMEOUT, false));
                }
            }
            Some((Symptom::Slows, _)) => self.delayed.push((now + SLOW, work)),
            // All nodes freeze together, because they share the clock.
            Some((Symptom::Freezes, share)) if now.as_secs_f64() % FREEZE_PERIOD < share * FREEZE_PERIOD => {
                let rest = share * FREEZE_PERIOD - now.as_secs_f64() % FREEZE_PERIOD;
                self.delayed.push((now + Duration::from_secs_f64(rest), work));
            }
            Some((Symptom::Freezes | Symptom::RecoversLate, _)) | None => self.use_database(work, world),
        }
    }

    fn striking_flaw(&mut self, work: &Work, world: &Surroundings) -> Option<Flaw> {
        let flaw = self.flaw.filter(|_| self.has_flaw_begun)?;
        let is_of_part = match flaw.part {
            _ if flaw.symptom == Symptom::Freezes => return Some(flaw),
            Part::Pool => return (100 * work.connection < flaw.percent * POOL_SIZE).then_some(flaw),
            Part::Node => true,
            Part::Changes => work.f != "read",
            Part::Reads => work.f == "read",
            Part::Operation(f) => work.f == f,
        };
        let is_probe = matches!(work.asker, Asker::Probe(_));
        (is_of_part && self.is_in_share(Series::Flaw, is_probe, flaw.share(), world)).then_some(flaw)
    }

    fn is_in_share(&mut self, series: Series, is_probe: bool, share: f64, world: &Surroundings) -> bool {
        let count = self.counts.entry((series, is_probe)).or_default();
        *count += 1;
        let position =
            if world.case.is_even { f64::from(*count) * GOLDEN_RATIO % 1.0 } else { self.rng.random() };
        position < share
    }

    fn takes_token(&mut self, world: &Surroundings) -> bool {
        let rate = ALLOWED_SHARE * f64::from(world.case.rate) / world.case.apis as f64;
        let (tokens, filled_at) = self.tokens;
        let tokens = BURST.min(tokens + rate * (world.now - filled_at).as_secs_f64());
        let has_token = tokens >= 1.0;
        self.tokens = (tokens - f64::from(u8::from(has_token)), world.now);
        has_token
    }

    fn use_database(&mut self, Work { asker, f, connection }: Work, world: &mut Surroundings) {
        if world.now < self.refuses_until {
            return self.respond(asker, refusal(503), world);
        }
        if world.database.is_none() {
            self.lose_database(world);
            return self.respond(asker, refusal(503), world);
        }
        let has_restarted = std::mem::replace(&mut self.database, world.database) != world.database;
        if has_restarted && self.has_served && world.case.has(Habit::StalePool) {
            self.stale = (0..POOL_SIZE).step_by(3).collect();
        }
        if self.stale.remove(&connection) {
            return self.respond(asker, Response::Unknown("HTTP 500".to_owned()), world);
        }
        // An answer can outlive the process that asked, so a ticket must not repeat after a restart.
        let ticket = self.rng.random();
        let is_change = f != "read";
        let operation = match &asker {
            Asker::Client { caller, value } => Some((caller.id.client, f, value.clone())),
            Asker::Probe(_) => None,
        };
        self.asks.push(Ask { ticket, is_change, operation });
        self.open.insert(ticket, (world.now, asker));
    }

    fn lose_database(&mut self, world: &mut Surroundings) {
        match self.disconnected_at {
            _ if !self.has_served => {}
            None => {
                self.disconnected_at = Some(world.now);
                self.notice(Beginning::Outage, world);
            }
            Some(since) if world.now > since + LONG_OUTAGE => self.notice(Beginning::LongOutage, world),
            Some(_) => {}
        }
    }

    pub(super) fn pass_on(&mut self, Answer { ticket, response }: Answer, world: &mut Surroundings) {
        let Some((_, asker)) = self.open.remove(&ticket) else { return };
        let recovers_late = self.flaw.is_some_and(|flaw| flaw.symptom == Symptom::RecoversLate);
        if self.disconnected_at.take().is_some() && recovers_late {
            self.refuses_until = world.now + LATE_RECOVERY;
        }
        self.has_served = true;
        self.respond(asker, response, world);
    }

    fn respond(&mut self, asker: Asker, response: Response, world: &mut Surroundings) {
        match asker {
            Asker::Client { caller, .. } => self.responses.push((caller, response)),
            Asker::Probe(probe) => {
                _ = world.log.answers.insert(probe, (world.now, response == Response::Done))
            }
        }
    }
}
