//! Shrinks a failure of real nodes. A budget has room for few runs, so the largest cuts come first, each with one
//! run, and only a cut that fails gets more.
//!
//! A large cut has three chances. One that removes faults must then fail in one of two more runs, and any other cut
//! in both. If none does, a cut that failed once is the result. A result that then never fails is dropped for the run
//! before shrinking.
//!
//! A run with many faults is first repeated whole, beside the first cuts if there are several jobs.
//!
//! A run without faults says nothing about whether a failure recurs, so one with faults comes first. No run starts
//! that would end after its deadline.

use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;
use std::time::Duration;

use machines::output::rough_time;
use results::internal::plain_count;

use super::case::KeptData;
use super::cuts::{self, CUTS, Cut, FEW_FAULTS};
use super::{Best, Shrinker, Tried, case, suspects};
use crate::drivers::failure_search::sample::Sample;
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::suite::rate::Rate;

/// The runs that measure the rate of the result, and of the scenario before shrinking.
const RUNS: u32 = 10;
const ORIGINAL_RUNS: u32 = 2;
/// At most this share of the budget is set aside for them.
const MAX_RESERVE: f64 = 0.35;
/// A cut that has failed gets this many more runs. A large cut of the faults must fail in one of them. Any other
/// must fail in all, since less load is not worth a rarer failure.
const REPEATS: u32 = 2;
/// A large cut gets this many first runs before it is given up. A small one gets one, after two of these.
const CHANCES: u32 = 3;
/// This many cuts come before the suspects, because they are shorter.
const BEFORE_SUSPECTS: usize = 3;
/// Each chance of a suspect has one run for this many jobs, because its failure is often rare.
const JOBS_PER_SUSPECT_RUN: usize = 3;
const REPEATED: &str = "the whole run on a fresh cluster";
/// A shorter load saves nothing beside the start of the servers.
const MIN_LOAD: Duration = Duration::from_secs(1);
/// Runs end this long before the budget does, which leaves time to stop them and to write the result.
const TIME_TO_END: Duration = Duration::from_millis(1500);

/// The place of a run among those that were proposed, and among those that were started.
#[derive(Clone, Copy)]
struct Place {
    proposed: usize,
    started: usize,
}

struct Candidate {
    cut: Cut,
    runs_per_chance: u32,
}

struct Real<'a> {
    shrinker: &'a Shrinker<'a>,
    best: Best,
    /// Whether a run of `best` has failed.
    has_recurred: bool,
    /// Of the cuts that failed too rarely to be accepted, the one with the fewest faults.
    rare: Option<(String, Tried)>,
    /// How often each cut was tried, by its key.
    tries: HashMap<String, u32>,
    /// The time that a run takes besides its load.
    overhead_seconds: f64,
    attempts: u64,
    /// The runs with a verdict that could show the failure. If the original has faults, they have some too.
    evidence: Rate,
    /// The last of them that did not fail.
    clean: Option<Sample>,
    trouble: Option<String>,
}

pub(super) fn shrink(shrinker: &Shrinker<'_>) -> Result<Best, String> {
    let start = shrinker.start;
    let whole = start.scenarios.first().ok_or("the run has no schedule")?;
    let mut original = cuts::until_failure(whole, &start.moment);
    if cuts::keeps_meaning(&start.wanted, whole, &original) {
        shrinker.note(&format!("without what follows the failure: {}", outline(&original)));
    } else {
        original = whole.clone();
    }
    let original = if start.kept_data == KeptData::Shared { keeping_data(&original) } else { original };
    let mut real = Real {
        shrinker,
        best: Best::new(original.clone(), start.moment.clone()),
        has_recurred: false,
        rare: None,
        tries: HashMap::new(),
        overhead_seconds: shrinker.overhead_seconds(),
        evidence: Rate::default(),
        attempts: 0,
        clean: None,
        trouble: None,
    };
    while real.improve(&original)? {}
    real.fall_back_on_rare()?;
    real.measure(&original)?;
    let needed = real.needed_budget(&original);
    if !real.has_recurred {
        return Err(real.explain_absence(&original, needed));
    }
    let is_reduced = !real.is_best(&original);
    let has_little_load = is_reduced || real.best.moment.operations == 0;
    let advice = match needed {
        _ if shrinker.interrupt.is_raised() || has_little_load && real.best.faults() <= 1 => None,
        Some(needed) if is_reduced => Some(format!(
            "the budget ended before all large cuts were tried; they need about --budget {needed}"
        )),
        Some(needed) => Some(format!(
            "not reduced, except for what followed the failure; the large cuts need about --budget {needed}"
        )),
        None => (!is_reduced).then(|| {
            "not reduced, except for what followed the failure: no smaller run failed often enough".to_owned()
        }),
    };
    Ok(Best { advice, ..real.best })
}

/// Makes the crashes of a small scenario keep the files that they leave. Many copies would take too long.
fn keeping_data(scenario: &Scenario) -> Scenario {
    let mut steps = scenario.steps().to_vec();
    let is_small = steps.len() <= FEW_FAULTS;
    steps.iter_mut().for_each(|step| step.keep_data = is_small && step.fault.brings_down());
    scenario.with_steps(steps)
}

fn faults_of(tried: &Tried) -> Option<usize> {
    tried.failure.as_ref().map(|(scenario, _)| scenario.steps().len())
}

fn outline(scenario: &Scenario) -> String {
    format!(
        "{} in {:.1} s",
        plain_count(scenario.steps().len(), "fault"),
        scenario.args.time_limit.as_secs_f64()
    )
}

impl Real<'_> {
    fn is_best(&self, scenario: &Scenario) -> bool {
        self.best.scenario.words() == scenario.words() && self.best.scenario.steps() == scenario.steps()
    }

    /// Returns the time that this many runs take side by side.
    fn cost(&self, scenario: &Scenario, runs: u32) -> f64 {
        let rounds = runs.div_ceil(self.shrinker.jobs as u32);
        (self.overhead_seconds + scenario.args.time_limit.as_secs_f64()) * f64::from(rounds)
    }

    fn measuring_cost(&self, original: &Scenario) -> f64 {
        self.cost(&self.best.scenario, RUNS) + self.cost(original, ORIGINAL_RUNS)
    }

    /// Identifies a cut. All that remove every fault share their chances, or each new best would repeat them.
    fn key(&self, cut: &Cut) -> String {
        if self.lacks_all_faults(&cut.scenario) { String::new() } else { cut.key() }
    }

    fn lacks_all_faults(&self, scenario: &Scenario) -> bool {
        scenario.steps().is_empty() && !self.best.scenario.steps().is_empty()
    }

    fn tries_of(&self, cut: &Cut) -> u32 {
        self.tries.get(&self.key(cut)).copied().unwrap_or(0)
    }

    /// Returns the distinct cuts, the most promising first.
    fn candidates(&self) -> Vec<Candidate> {
        let Best { scenario, moment, .. } = &self.best;
        let mut cuts = cuts::few_faults(scenario, moment);
        let place = cuts.len().min(BEFORE_SUSPECTS);
        // A trigger needs FUSE, which a failure that recurs anyway can do without.
        if !self.has_recurred || self.best.rate.failures < self.best.rate.runs || scenario.steps().len() > 1 {
            cuts.extend(cuts::at_file_operations(scenario, moment));
        }
        cuts.extend(CUTS.iter().flat_map(|cuts| cuts(scenario, moment)));
        let mut all = Vec::from_iter(cuts.into_iter().map(|cut| Candidate { cut, runs_per_chance: 1 }));
        let runs_per_chance = self.shrinker.jobs.div_ceil(JOBS_PER_SUSPECT_RUN) as u32;
        let suspects = suspects::cuts(scenario, moment, self.shrinker.crash_loops).into_iter();
        all.splice(place..place, suspects.map(|cut| Candidate { cut, runs_per_chance }));
        if self.shrinker.start.kept_data == KeptData::Shared {
            all.iter_mut().for_each(|it| it.cut.scenario = keeping_data(&it.cut.scenario));
        }
        let mut seen = HashSet::new();
        all.retain(|Candidate { cut, .. }| {
            let is_too_early = self.evidence.runs == 0 && self.lacks_all_faults(&cut.scenario);
            let is_long_enough = cut.scenario.args.time_limit >= MIN_LOAD.min(scenario.args.time_limit);
            // Less load does not simplify a failure that precedes it, and would make the fixed case `unknown`.
            let is_simpler = moment.operations > 0 || cut.scenario.steps().len() < scenario.steps().len();
            !is_too_early
                && is_long_enough
                && is_simpler
                && cuts::keeps_meaning(&self.shrinker.start.wanted, scenario, &cut.scenario)
                && seen.insert(self.key(cut))
                && cut.scenario.plan().is_ok()
        });
        all
    }

    /// Returns a cut for each run that it has left. All first chances come before the second ones.
    fn runs_left<'c>(&self, candidates: &'c [Candidate]) -> Vec<&'c Cut> {
        let mut runs = Vec::new();
        for Candidate { cut, runs_per_chance } in candidates {
            let first_chance = if cut.is_large { 0 } else { CHANCES - 1 };
            let chances = (self.tries_of(cut)..).map(|run| first_chance + run / runs_per_chance);
            runs.extend(chances.take_while(|chance| *chance < CHANCES).map(|chance| (chance, cut)));
        }
        runs.sort_by_key(|(chance, _)| *chance);
        runs.into_iter().map(|(_, cut)| cut).collect()
    }

    /// Performs the runs that can end in time with new seeds, shows each, and passes it on.
    fn attempt(
        &mut self,
        until: Duration,
        runs: &[(&str, &Scenario)],
        take: &mut dyn FnMut(Place, Scenario, Sample) -> ControlFlow<()>,
    ) {
        let (shrinker, first) = (self.shrinker, self.attempts);
        self.attempts += runs.len() as u64;
        let overhead = Cell::new(self.overhead_seconds);
        let can_end = |run: &Scenario| {
            (shrinker.began.elapsed() + run.args.time_limit).as_secs_f64() + overhead.get()
                <= until.as_secs_f64()
        };
        let fitting = runs.iter().enumerate().filter(|(_, (_, run))| can_end(run));
        let seeded = fitting.enumerate().map(|(started, (proposed, (_, run)))| {
            let seed = shrinker.start.drawn.seed().wrapping_add(first + proposed as u64);
            (Place { proposed, started }, run.with_seed(seed))
        });
        shrinker.perform(until, seeded, |at, scenario, mut sample, seconds| {
            let has_failed = shrinker.moment(&sample).is_some();
            let outcome = match sample.failures.first() {
                _ if has_failed => "failed".to_owned(),
                _ if !sample.has_verdict() => format!("no verdict: {}", sample.reason),
                Some(other) => format!("another failure, {}", other.name),
                None => "clean".to_owned(),
            };
            shrinker.note(&format!("  {} ({}): {outcome}", runs[at.proposed].0, outline(&scenario)));
            if !sample.has_verdict() {
                self.trouble = Some(sample.reason);
                return take(at, scenario, Sample { exit_code: sample.exit_code, ..Sample::default() });
            }
            self.overhead_seconds =
                self.overhead_seconds.midpoint((seconds - sample.activity.load_seconds).max(0.0));
            overhead.set(self.overhead_seconds);
            let is_evidence = has_failed || !self.lacks_all_faults(&scenario);
            if is_evidence {
                self.evidence.add(has_failed);
            }
            if is_evidence && !has_failed {
                self.clean = Some(Sample { files: sample.files.take(), ..Sample::default() });
            }
            take(at, scenario, sample)
        });
    }

    /// Tries cuts until one fails, and repeats that one. Returns whether to go on.
    fn improve(&mut self, original: &Scenario) -> Result<bool, String> {
        let shrinker = self.shrinker;
        let candidates = self.candidates();
        let cuts = self.runs_left(&candidates);
        let reserve = self.measuring_cost(original).min(shrinker.budget.as_secs_f64() * MAX_RESERVE);
        let until = shrinker.budget.saturating_sub(Duration::from_secs_f64(reserve));
        if cuts.is_empty() || shrinker.interrupt.is_raised() || shrinker.began.elapsed() >= until {
            return Ok(false);
        }
        let (mut tried, mut ended) = (Tried::default(), Vec::new());
        // The failure may rest on what earlier trials have done to their cluster, and then no cut shows it.
        let repeats_whole = self.attempts == 0 && original.steps().len() > FEW_FAULTS;
        let mut whole = Tried::default();
        let mut runs = Vec::from_iter(repeats_whole.then_some((REPEATED, original)));
        runs.extend(cuts.iter().map(|cut| (cut.name.as_str(), &cut.scenario)));
        self.attempt(until, &runs, &mut |at, scenario, sample| {
            let Some(place) = at.proposed.checked_sub(usize::from(repeats_whole)) else {
                shrinker.count(&mut whole, scenario, sample);
                return ControlFlow::Continue(());
            };
            ended.push(cuts[place]);
            if shrinker.moment(&sample).is_none() {
                return ControlFlow::Continue(());
            }
            shrinker.count(&mut tried, scenario, sample);
            ControlFlow::Break(())
        });
        for cut in &ended {
            *self.tries.entry(self.key(cut)).or_default() += 1;
        }
        self.best.rate.runs += whole.rate.runs;
        if let Some(repeated) = shrinker.accept(REPEATED, whole)? {
            self.best = repeated;
            self.has_recurred = true;
        }
        let Some(cut) = ended.last().filter(|_| tried.failure.is_some()) else {
            return Ok(!ended.is_empty());
        };
        let removes_faults = cut.scenario.steps().len() < self.best.scenario.steps().len();
        let needed = if cut.is_large && removes_faults { 2 } else { 1 + REPEATS };
        self.attempt(until, &[("again", &cut.scenario); REPEATS as usize], &mut |_, scenario, sample| {
            shrinker.count(&mut tried, scenario, sample);
            let Rate { failures, runs, .. } = tried.rate;
            let is_decided = failures >= needed || runs - failures > 1 + REPEATS - needed;
            if is_decided { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        if tried.rate.failures >= needed {
            self.accept(&cut.name, tried)?;
        } else if self.rare.as_ref().is_none_or(|(_, known)| faults_of(&tried) < faults_of(known)) {
            self.rare = Some((cut.name.clone(), tried));
        }
        Ok(true)
    }

    fn accept(&mut self, name: &str, tried: Tried) -> Result<(), String> {
        if let Some(better) = self.shrinker.accept(&format!("accepted {name}"), tried)? {
            self.best = better;
            self.has_recurred = true;
        }
        Ok(())
    }

    /// A smaller run that failed once is better than one that has never failed again.
    fn fall_back_on_rare(&mut self) -> Result<(), String> {
        match self.rare.take().filter(|_| !self.has_recurred) {
            Some((name, tried)) => self.accept(&name, tried),
            None => Ok(()),
        }
    }

    /// Measures the rates with new runs, because those that accepted the last cut are a biased sample.
    fn measure(&mut self, original: &Scenario) -> Result<(), String> {
        let (shrinker, best, is_reduced) =
            (self.shrinker, self.best.scenario.clone(), !self.is_best(original));
        let mut runs = vec![("the result", &best); RUNS as usize];
        if is_reduced {
            // In turns, so that both get a rate if the time is short.
            (0..ORIGINAL_RUNS as usize)
                .for_each(|turn| runs.insert(2 * turn + 1, ("before shrinking", original)));
        }
        let [mut result, mut before] = <[Tried; 2]>::default();
        // Failing runs end sooner, so a run counts only once all before it have ended.
        let (mut ended, mut next) = (HashMap::new(), 0);
        self.attempt(shrinker.budget.saturating_sub(TIME_TO_END), &runs, &mut |at, scenario, sample| {
            ended.insert(at.started, (runs[at.proposed].1, scenario, sample));
            while let Some((proposed, scenario, sample)) = ended.remove(&next) {
                shrinker.count(
                    if std::ptr::eq(proposed, original) { &mut before } else { &mut result },
                    scenario,
                    sample,
                );
                next += 1;
            }
            ControlFlow::Continue(())
        });
        // The runs that accepted the cuts may have been luck.
        let is_lost = result.rate.runs >= RUNS / 2 && result.rate.failures == 0 && before.failure.is_some();
        if is_lost {
            (result, self.has_recurred) = (std::mem::take(&mut before), false);
        }
        let (rate, is_reduced) = (result.rate, is_reduced && !is_lost);
        if !self.has_recurred
            && let Some(best) = shrinker.accept("the schedule of the run", result)?
        {
            (self.best, self.has_recurred) = (best, true);
        }
        if rate.runs > 0 {
            (self.best.rate, self.best.is_measured) = (rate, true);
        }
        let before = if is_reduced { before.rate } else { rate };
        self.best.original = Some((original.clone(), before));
        Ok(())
    }

    /// Returns a budget for one more run of each large cut that is left, or `None` if none is.
    fn needed_budget(&self, original: &Scenario) -> Option<String> {
        let candidates = self.candidates();
        let left = candidates
            .iter()
            .map(|it| &it.cut)
            .filter(|cut| cut.is_large && self.tries_of(cut) < CHANCES - 1);
        let seconds: f64 = left.map(|cut| self.cost(&cut.scenario, 1) / self.shrinker.jobs as f64).sum();
        let total = self.shrinker.began.elapsed().as_secs_f64() + seconds + self.measuring_cost(original);
        (seconds > 0.0).then(|| format!("{}m", (total / 60.0).ceil()))
    }

    /// Keeps a run that did not fail, since its logs can show why.
    fn explain_absence(&self, original: &Scenario, needed: Option<String>) -> String {
        let Shrinker { start, out, .. } = self.shrinker;
        let budget = needed.map_or("a higher --budget".to_owned(), |needed| format!("--budget {needed}"));
        let Rate { failures, runs, .. } = self.evidence;
        match &self.trouble {
            Some(reason) if runs == 0 => return format!("cannot repeat the run: {reason}"),
            None if runs == 0 => {
                let cost = rough_time(self.cost(original, 1).ceil() as u64);
                return format!(
                    "not tried: one run takes about {cost}, and none could end in time; use {budget}"
                );
            }
            _ => {}
        }
        let whole_runs = self.best.rate.runs;
        // The case itself has passed, so it fails more rarely than a hunt's other runs suggest.
        if let Some(assumed) = self.shrinker.assumed_rate.filter(|_| whole_runs > 0) {
            case::replace_estimate(
                out,
                Rate::estimate(1.0 / f64::from(assumed.runs.saturating_add(whole_runs))),
            );
        }
        let files = self.clean.as_ref().and_then(|sample| sample.files.as_ref());
        let kept = files
            .and_then(|(files, _)| self.shrinker.files_to_keep(files).ok())
            .and_then(|files| case::keep_clean_run(out, &files))
            .map(|path| format!("; {path} is a run that did not fail"));
        let name = start.wanted.split(':').next().unwrap_or_default();
        let runs = plain_count(runs as usize, if whole_runs == 0 { "smaller run" } else { "run" });
        let seen = match failures {
            0 => format!("{name} did not recur in {runs}"),
            _ => format!("{name} recurred in only {failures} of {runs}"),
        };
        let untried = if whole_runs == 0 { ", and the whole run was not tried" } else { "" };
        format!(
            "{seen}{untried}; use {budget}, or shrink a run that fails more often{}",
            kept.unwrap_or_default()
        )
    }
}
