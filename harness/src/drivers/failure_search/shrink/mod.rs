//! Reduces a failing scenario to a small one with the same anomaly, by delta debugging (Zeller and Hildebrandt,
//! 2002).
//!
//! A cut shifts the timing of everything after it, so one clean run does not show that the cut part was needed.
//! A simulated cut is therefore also tried with other seeds, and a real one several times.
//!
//! | module | contents |
//! |---|---|
//! | `cuts` | the smaller scenarios to try |
//! | `case` | the files of the result |
//! | `story` | the result in a few sentences |

pub(crate) mod case;
mod cuts;
mod story;

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::{Duration, Instant};

use machines::interrupt::Interrupt;

use super::pool;
use super::sample::{self, Sample, Violation};
use super::scenario::Scenario;
use crate::drivers::suite::rate::Rate;
use cuts::{CUTS, Cut};

/// The runs that measure the rate of the result.
const REAL_RUNS: u32 = 10;
const SIMULATED_RUNS: u32 = 200;
/// A rare simulated failure gets more runs, until it has recurred this often.
const ENOUGH_FAILURES: u32 = 5;
/// The same for the scenario before shrinking, once the budget is spent.
const FEW_FAILURES: u32 = 2;
const MAX_SIMULATED_RUNS: u32 = 5000;
/// A real cut is rejected when this is the probability that its clean runs were luck.
const LUCK: f64 = 0.05;
const MAX_REAL_TRIES: u32 = 30;
/// Below this rate, only large cuts are worth their real runs.
const RARE: f64 = 0.2;
/// The work for a simulated cut, in operations. It grows whenever no cut succeeds.
const EFFORTS: [f64; 5] = [4e3, 16e3, 64e3, 256e3, 1024e3];
/// The share of a simulation's budget that is left for measuring the rate.
const RESERVE: f64 = 0.15;

pub(crate) struct Shrinker<'a> {
    pub(crate) anomaly: &'a str,
    pub(crate) jobs: usize,
    pub(crate) budget: Duration,
    /// The directory of the result.
    pub(crate) out: &'a Path,
    pub(crate) interrupt: &'a Interrupt,
    pub(crate) say: &'a dyn Fn(&str),
    pub(crate) began: Instant,
}

/// A scenario that has shown the anomaly.
pub(crate) struct Best {
    pub(crate) scenario: Scenario,
    pub(crate) violation: Violation,
    pub(crate) rate: Rate,
    /// Whether `rate` comes from runs of its own, and not from those that accepted the scenario.
    pub(crate) is_measured: bool,
    /// The scenario before shrinking and its rate, once shrinking has ended.
    pub(crate) original: Option<(Scenario, Rate)>,
    /// The real time for one run.
    seconds: f64,
}

/// The runs of one scenario.
#[derive(Default)]
struct Tried {
    rate: Rate,
    /// The failing run with the fewest operations.
    failure: Option<(Scenario, Sample)>,
    seconds: f64,
    /// Why the last run without a verdict has none.
    trouble: Option<String>,
}

impl Shrinker<'_> {
    /// Shrinks the first of `starts` that fails. The best scenario so far is always in the output directory.
    pub(crate) fn run(&self, starts: &[Scenario]) -> Result<Best, String> {
        let mut best = self.reproduce(starts)?;
        let (original, is_exact) = (best.scenario.clone(), best.scenario.repeats_exactly());
        let first_rate = best.rate;
        for effort in if is_exact { &EFFORTS[..] } else { &EFFORTS[..1] } {
            let mut rejected = HashSet::new();
            while self.improve(&mut best, *effort, &mut rejected)? {}
        }
        // The runs that accepted the last cut are a biased sample, so the rate is measured afresh.
        let runs = if is_exact { MAX_SIMULATED_RUNS } else { REAL_RUNS };
        let others = best.scenario.with_seed(best.scenario.seed().wrapping_add(1_000_000));
        let is_enough = |rate: Rate| {
            rate.runs >= SIMULATED_RUNS && rate.failures >= ENOUGH_FAILURES
                || rate.runs >= REAL_RUNS && self.began.elapsed() >= self.budget
        };
        let measured = self.try_until(&others, runs, &is_enough).rate;
        if measured.runs > 0 {
            (best.rate, best.is_measured) = (measured, true);
        }
        // Cuts leave no slack, so a mere change of timing can hide the small failure but not the original one.
        let rate = if is_exact {
            let is_enough = |rate: Rate| {
                rate.failures
                    >= if self.began.elapsed() < self.budget { ENOUGH_FAILURES } else { FEW_FAILURES }
            };
            self.try_until(&original.with_seed(others.seed()), SIMULATED_RUNS, &is_enough).rate
        } else {
            // The real runs that reproduced the failure were not selected for failing.
            first_rate
        };
        // After an interruption, only the run that reproduced the failure is known, and it was selected.
        best.original = Some((original, if rate.runs > 0 { rate } else { Rate { failures: 0, runs: 1 } }));
        case::write(self.out, self.anomaly, &best)?;
        Ok(best)
    }

    fn reproduce(&self, starts: &[Scenario]) -> Result<Best, String> {
        let (mut runs, mut trouble) = (0, None);
        for (start, is_last) in starts.iter().zip((1..=starts.len()).map(|count| count == starts.len())) {
            let (most, enough) = match start.repeats_exactly() {
                true if is_last => (SIMULATED_RUNS, 1),
                true => (1, 1),
                false => (MAX_REAL_TRIES, 3),
            };
            let is_late = || self.began.elapsed() >= self.budget / 2;
            let tried = self.try_until(start, most, &|rate| rate.failures >= enough || is_late());
            (runs, trouble) = (runs + tried.rate.runs, tried.trouble.clone().or(trouble));
            if let Some(best) = self.accept("the schedule of the run", tried)? {
                return Ok(best);
            }
        }
        Err(match trouble {
            Some(reason) if runs == 0 => format!("cannot repeat the run: {reason}"),
            _ => format!(
                "{} did not recur in {runs} runs; raise --budget, or shrink a run that fails more often",
                self.anomaly
            ),
        })
    }

    /// Tries every kind of cut, each until it no longer succeeds. Returns whether any did.
    fn improve(&self, best: &mut Best, effort: f64, rejected: &mut HashSet<String>) -> Result<bool, String> {
        let mut has_improved = false;
        for cuts in CUTS {
            'again: loop {
                for Cut { name, scenario, is_large } in cuts(&best.scenario, &best.violation) {
                    let is_exact = scenario.repeats_exactly();
                    if !self.has_time(best) {
                        return Ok(false);
                    }
                    let key = format!("{:?} {:?}", scenario.words(), scenario.steps());
                    if !is_exact && !is_large && best.rate.share() < RARE
                        || scenario.plan().is_err()
                        || !rejected.insert(key)
                    {
                        continue;
                    }
                    let tried = if is_exact {
                        self.try_until(&scenario, tries(&scenario, effort), &|rate| {
                            rate.failures > 0 || !self.has_time(best)
                        })
                    } else {
                        // Two failures keep a lucky run from leading to a scenario that hardly ever fails.
                        let clean = best.rate.clean_runs_for(LUCK).min(MAX_REAL_TRIES);
                        let is_decided =
                            |rate: Rate| rate.failures >= 2 || rate.runs >= clean * (rate.failures + 1);
                        let tried = self.try_until(&scenario, 2 * clean, &|rate| {
                            is_decided(rate) || !self.has_time(best)
                        });
                        if tried.rate.failures >= 2 { tried } else { Tried::default() }
                    };
                    if let Some(better) = self.accept(&name, tried)? {
                        (*best, has_improved) = (better, true);
                        continue 'again;
                    }
                }
                break;
            }
        }
        if !has_improved && best.scenario.repeats_exactly() {
            let tried =
                self.try_until(&best.scenario, tries(&best.scenario, effort), &|_| !self.has_time(best));
            if tried
                .failure
                .as_ref()
                .is_some_and(|(_, sample)| operations(sample) < best.violation.operations)
            {
                (*best, has_improved) =
                    (self.accept("another seed", tried)?.ok_or("the failure is gone")?, true);
            }
        }
        Ok(has_improved)
    }

    fn has_time(&self, best: &Best) -> bool {
        let reserve = match best.scenario.repeats_exactly() {
            true => self.budget.as_secs_f64() * RESERVE,
            false => best.seconds * f64::from(REAL_RUNS.div_ceil(self.jobs as u32) + 2),
        };
        !self.interrupt.is_raised()
            && self.began.elapsed().as_secs_f64() + reserve < self.budget.as_secs_f64()
    }

    /// Runs a scenario with its own seed and the following ones, until `is_decided` or `most` runs are done.
    fn try_until(&self, scenario: &Scenario, most: u32, is_decided: &dyn Fn(Rate) -> bool) -> Tried {
        let (mut tried, anomalies) = (Tried::default(), [self.anomaly.to_owned()]);
        let (out, interrupt) = (self.out, self.interrupt);
        let seeds = (0..most).map(|n| scenario.with_seed(scenario.seed().wrapping_add(n.into())));
        let work = |scenario: &Scenario| {
            let began = Instant::now();
            (sample::take(scenario, &anomalies, out, interrupt), began.elapsed().as_secs_f64())
        };
        pool::each(
            seeds.take_while(|_| !interrupt.is_raised()),
            self.jobs,
            work,
            |scenario, (sample, seconds)| {
                tried.seconds = tried.seconds.max(seconds);
                if !sample.has_verdict() {
                    tried.trouble = Some(sample.reason);
                } else {
                    tried.rate.add(sample.shows(self.anomaly));
                    let is_smaller = tried
                        .failure
                        .as_ref()
                        .is_none_or(|(_, known)| operations(&sample) < operations(known));
                    if sample.shows(self.anomaly) && is_smaller {
                        tried.failure = Some((scenario, sample));
                    }
                }
                if is_decided(tried.rate) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            },
        );
        tried
    }

    fn accept(
        &self,
        name: &str,
        Tried { rate, failure, seconds, .. }: Tried,
    ) -> Result<Option<Best>, String> {
        let Some((scenario, sample)) = failure else { return Ok(None) };
        let violation = sample.violation.clone().unwrap_or_default();
        let best = Best { scenario, violation, rate, is_measured: false, original: None, seconds };
        case::write(self.out, self.anomaly, &best)?;
        if let Some((files, _)) = &sample.files {
            case::keep_run(self.out, files)?;
        }
        (self.say)(&format!("{:6.1}s  {name}: {}", self.began.elapsed().as_secs_f64(), best.size()));
        Ok(Some(best))
    }
}

impl Best {
    pub(crate) fn size(&self) -> String {
        let (faults, operations) = (self.scenario.steps().len(), self.violation.operations);
        format!("{}, {}", story::count(faults, "fault"), story::count(operations, "operation"))
    }
}

fn operations(sample: &Sample) -> usize {
    sample.violation.as_ref().map_or(usize::MAX, |violation| violation.operations)
}

/// Returns how many simulated runs of a scenario are worth this many operations.
fn tries(scenario: &Scenario, effort: f64) -> u32 {
    // The start costs as much as 100 operations, and the heartbeats of a second as much as 30.
    let cost = 100.0 + (scenario.args.rate + 30.0) * scenario.args.time_limit.as_secs_f64();
    (effort / cost).max(2.0) as u32
}
