//! Draws a case from a seed: a service with its flaw and its habits, the faults, and the flags of the run.

use std::fmt;

use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

const CORRECT_SHARE: f64 = 0.45;
const HABIT_SHARE: f64 = 0.2;
/// The shares of a part's requests that a flaw affects, in percent.
pub(super) const PERCENTS: [u32; 6] = [6, 10, 25, 50, 80, 100];
/// Every case states a limit on outages, so that the run reports its longest one.
const GENEROUS_OUTAGE: f64 = 60.0;
const STOPS_OF_DB: [&str; 2] = ["kill@db", "terminate@db"];
const STOPS_OF_API: [&str; 2] = ["kill@api", "terminate@api"];
const FAULTS: [&str; 5] = ["kill@db", "kill@api", "pause@db", "pause@api", "partition@api+db"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Symptom {
    Fails,
    Hangs,
    Slows,
    /// Answers nothing for its share of the time, again and again.
    Freezes,
    /// Refuses all requests for some seconds after its database has come back.
    RecoversLate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Node,
    /// The requests that get one of the affected connections to the database.
    Pool,
    Changes,
    Reads,
    Operation(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Beginning {
    Start,
    /// After some seconds of work, without a fault.
    Later,
    Outage,
    LongOutage,
    Restart,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Flaw {
    pub(super) symptom: Symptom,
    pub(super) part: Part,
    pub(super) percent: u32,
    pub(super) beginning: Beginning,
    /// Otherwise only the first API node has it.
    pub(super) is_everywhere: bool,
}

impl Flaw {
    pub(super) fn share(self) -> f64 {
        f64::from(self.percent) / 100.0
    }

    /// Returns whether only a restart makes the part serve all its requests again.
    pub(super) fn breaks_part(self) -> bool {
        matches!(self.symptom, Symptom::Fails | Symptom::Hangs)
    }
}

/// Awkward for a tester, and harmless for users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Habit {
    SteadyErrors,
    RateLimit,
    /// Only the API node that holds a lease takes changes.
    Standby,
    /// After an outage, each connection of the pool fails once.
    StalePool,
}

/// Times are in seconds.
#[derive(Clone, Debug)]
pub(super) struct Case {
    pub(super) seed: u64,
    pub(super) workload: &'static str,
    pub(super) apis: usize,
    clients: usize,
    pub(super) rate: u32,
    pub(super) flaw: Option<Flaw>,
    habits: Vec<Habit>,
    /// Whether a share is spread evenly over the requests. Otherwise each request draws its fate.
    pub(super) is_even: bool,
    faults: Vec<&'static str>,
    fault_interval: f64,
    pub(super) recovery_limit: f64,
    pub(super) max_outage: f64,
    pub(super) max_p99: Option<f64>,
}

fn one_of<T: Copy>(rng: &mut ChaCha8Rng, all: &[T]) -> T {
    *all.choose(rng).expect("there is a choice")
}

impl Case {
    pub(super) fn draw(seed: u64) -> Self {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let apis = one_of(rng, &[1, 2, 2, 3]);
        let mut case = Case {
            seed,
            workload: one_of(rng, &["register", "register", "counter"]),
            apis,
            clients: apis.max(one_of(rng, &[2, 3, 4])),
            rate: one_of(rng, &[15, 20, 30, 100]),
            flaw: None,
            habits: Vec::new(),
            is_even: rng.random(),
            faults: Vec::new(),
            fault_interval: one_of(rng, &[1.0, 1.5, 2.0]),
            recovery_limit: 5.0,
            max_outage: GENEROUS_OUTAGE,
            max_p99: None,
        };
        if !rng.random_bool(CORRECT_SHARE) {
            case.flaw = Some(case.draw_flaw(rng));
        }
        case.draw_habits(rng);
        case.draw_faults(rng);
        case.draw_limits(rng);
        case
    }

    pub(super) fn has(&self, habit: Habit) -> bool {
        self.habits.contains(&habit)
    }

    pub(super) fn changes(&self) -> &'static [&'static str] {
        if self.workload == "register" { &["write", "cas"] } else { &["increment"] }
    }

    fn draw_flaw(&self, rng: &mut ChaCha8Rng) -> Flaw {
        use Beginning::{Later, LongOutage, Outage, Restart, Start};
        use Symptom::{Fails, Freezes, Hangs, RecoversLate, Slows};
        let operation = Part::Operation(one_of(rng, self.changes()));
        let flaw = Flaw {
            symptom: one_of(
                rng,
                &[Fails, Fails, Fails, Fails, Hangs, Hangs, Hangs, Slows, Freezes, RecoversLate],
            ),
            part: one_of(rng, &[Part::Node, Part::Pool, Part::Changes, Part::Reads, operation]),
            percent: one_of(rng, &PERCENTS),
            // A share of errors from the start is the habit of steady errors.
            beginning: one_of(rng, &[Later, Outage, Outage, LongOutage, Restart]),
            is_everywhere: rng.random_bool(0.6),
        };
        match flaw.symptom {
            Fails | Hangs => flaw,
            Slows => Flaw { beginning: one_of(rng, &[Start, flaw.beginning]), ..flaw },
            Freezes => Flaw { part: Part::Node, percent: flaw.percent.min(80), beginning: Start, ..flaw },
            RecoversLate => Flaw { part: Part::Node, percent: 100, beginning: Outage, ..flaw },
        }
    }

    fn draw_habits(&mut self, rng: &mut ChaCha8Rng) {
        for habit in [Habit::SteadyErrors, Habit::RateLimit, Habit::Standby, Habit::StalePool] {
            // A standby would hide the flaw of the node that it stands in for.
            let fits = habit != Habit::Standby || self.apis > 1 && self.flaw.is_none();
            if rng.random_bool(HABIT_SHARE) && fits {
                self.habits.push(habit);
            }
        }
        // The limit is at least twice as long as a correct service needs.
        self.recovery_limit += if self.has(Habit::Standby) { 2.0 } else { 0.0 };
        self.recovery_limit += if self.has(Habit::StalePool) { 4.0 } else { 0.0 };
    }

    fn draw_faults(&mut self, rng: &mut ChaCha8Rng) {
        match self.flaw.map(|flaw| flaw.beginning) {
            Some(Beginning::Outage) => self.faults.push(one_of(rng, &STOPS_OF_DB)),
            Some(Beginning::Restart) => self.faults.push(one_of(rng, &STOPS_OF_API)),
            Some(Beginning::LongOutage) => {
                self.faults.push(one_of(rng, &["kill@db", "partition@api+db"]));
                self.fault_interval = 3.5;
            }
            Some(Beginning::Start | Beginning::Later) | None => {}
        }
        self.faults.extend(self.has(Habit::Standby).then_some("kill@api"));
        self.faults.extend(self.has(Habit::StalePool).then_some("kill@db"));
        let counts: &[usize] = if self.faults.is_empty() { &[0, 1, 1, 1, 2, 2, 3] } else { &[0, 0, 1] };
        for _ in 0..one_of(rng, counts) {
            self.faults.push(one_of(rng, &FAULTS));
        }
        self.faults.sort_unstable();
        self.faults.dedup();
    }

    /// A tight limit is one that the faults may break even in a service without a flaw.
    fn draw_limits(&mut self, rng: &mut ChaCha8Rng) {
        match one_of(rng, &[0, 0, 0, 0, 0, 0, 0, 1, 2, 3]) {
            1 => self.max_outage = one_of(rng, &[1.0, 2.0]),
            2 => self.max_outage = 3.0,
            3 => self.max_p99 = Some(0.5),
            _ => {}
        }
        match self.flaw.map(|flaw| flaw.symptom) {
            Some(Symptom::Slows) => self.max_p99 = Some(0.2),
            Some(Symptom::Freezes) => {
                self.max_p99 = Some(0.2);
                self.recovery_limit += 8.0;
            }
            Some(Symptom::RecoversLate) => {
                self.max_outage = one_of(rng, &[3.0, 5.0]);
                self.recovery_limit += 8.0;
            }
            Some(Symptom::Fails | Symptom::Hangs) | None => {}
        }
    }

    /// Returns the flags of `stormglass run`, with a load that is `extra` seconds longer than usual.
    pub(super) fn flags(&self, extra: u32) -> String {
        let Case { seed, workload, clients, rate, fault_interval, recovery_limit, max_outage, .. } = self;
        // Each fault needs its duration and a pause.
        let for_faults = 2.0 + 2.0 * self.faults.len() as f64 * fault_interval;
        let time_limit = for_faults.max(10.0) + f64::from(extra);
        let mut flags = format!(
            "--seed {seed} -w {workload} -c {clients} --rate {rate} --op-timeout 3s -t {time_limit}s \
             --recovery-limit {recovery_limit}s --max-outage {max_outage}s"
        );
        if let Some(p99) = self.max_p99 {
            flags += &format!(" --max-latency p99={}ms", p99 * 1000.0);
        }
        match self.faults.join(",").as_str() {
            "" => flags + " --faults none",
            faults => format!("{flags} --faults {faults} --fault-interval {fault_interval}s --max-faults 1"),
        }
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let spread = if self.is_even { "even" } else { "random" };
        write!(
            f,
            "{} APIs, {:?}, {:?}, {spread} shares, {}",
            self.apis,
            self.flaw,
            self.habits,
            self.flags(0)
        )
    }
}
