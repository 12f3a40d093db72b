//! Performs the runs of a hunt, and enters each in its results.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use results::compose::exit_code;
use results::internal::{Finding, Hunt, Measured, Weight};

use super::draw::{Classic, Drawn, classics};
use super::measure::SHORT_FAULT;
use super::{Hunter, Stop, folder};
use crate::drivers::failure_search::failure::{Failure, NOT_RECOVERED};
use crate::drivers::failure_search::pool::{self, Search};
use crate::drivers::failure_search::sample::{Sample, Sampler};

/// A simulated run depends on the results up to this many runs before it.
const WINDOW: usize = 16;
/// The runs that measure the system come before all others.
const MEASURING_RUNS: u64 = 2;
/// A run with fewer successes has tested nothing.
const MIN_OPERATIONS: usize = 20;
/// A real run with less load is not worth its start, in seconds.
const MIN_LOAD: f64 = 2.0;
/// Bounds the folders of a system whose messages never repeat.
const MAX_FINDINGS: usize = 100;
/// A workload with a class of faults that always fails is still drawn this often.
const MIN_APPEAL: f64 = 0.05;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    Throughput,
    Failover,
    Search,
}

pub(super) struct Ended {
    sample: Sample,
    seconds: f64,
    /// Whether the system did not recover, but did when the run was repeated alone.
    is_only_under_load: bool,
}

struct Searcher<'h, 'a> {
    hunter: &'h mut Hunter<'a>,
    /// The runs to perform before any is drawn. The last comes first.
    queue: Vec<(Purpose, Drawn)>,
    draws: bool,
    classics: Vec<Classic>,
    /// The runs, and those that repeated a finding, by workload and class of faults.
    repeats: BTreeMap<String, (u32, u32)>,
    /// When the search must end, in ms since it began.
    end_ms: &'h AtomicU64,
    result: Result<(), Stop>,
}

/// Measures the system. Fails if it does not start.
pub(super) fn measure(hunter: &mut Hunter<'_>) -> Result<(), Stop> {
    let seeds = [hunter.next_seed(), hunter.next_seed()];
    let drawer = hunter.drawer();
    let mut queue =
        Vec::from_iter(drawer.failover(seeds[1], SHORT_FAULT).map(|drawn| (Purpose::Failover, drawn)));
    queue.push((Purpose::Throughput, drawer.healthy(seeds[0])));
    perform(hunter, queue, false)
}

/// Draws and performs runs until only the time for shrinking is left.
pub(super) fn search(hunter: &mut Hunter<'_>) -> Result<(), Stop> {
    let is_first = hunter.hunt.drawn <= MEASURING_RUNS;
    let slow = hunter.drawer().slow_failover(hunter.hunt.seed).filter(|_| is_first);
    perform(hunter, Vec::from_iter(slow.map(|drawn| (Purpose::Failover, drawn))), true)
}

fn perform(hunter: &mut Hunter<'_>, queue: Vec<(Purpose, Drawn)>, draws: bool) -> Result<(), Stop> {
    let (began, jobs, order) = (hunter.began, hunter.jobs(), hunter.base.order(WINDOW));
    let end_ms = AtomicU64::new(hunter.search_end().as_millis() as u64);
    let is_cancelled = || began.elapsed() >= Duration::from_millis(end_ms.load(Relaxed));
    let (scratch, stop_at) =
        (hunter.dir.join(super::store::SCRATCH), hunter.args.first.clone().unwrap_or_default());
    let sampler = Sampler {
        stop_at: &stop_at,
        scratch: &scratch,
        interrupt: hunter.interrupt,
        is_cancelled: &is_cancelled,
    };
    let (machine, confirmed) = (RwLock::new(()), Mutex::new(BTreeSet::new()));
    let work = |(_, drawn): &(Purpose, Drawn)| {
        let shared = machine.read().ok().filter(|_| !is_cancelled());
        let began = Instant::now();
        let sample = shared.and_then(|_shared| sampler.take(&drawn.scenario))?;
        let seconds = began.elapsed().as_secs_f64();
        let mut is_only_under_load = false;
        // Runs that share few cores can starve each other.
        if let Some(fingerprint) = sample.shown(NOT_RECOVERED).map(Failure::fingerprint)
            && jobs > 1
            && !drawn.scenario.repeats_exactly()
        {
            let known = || confirmed.lock().unwrap_or_else(PoisonError::into_inner);
            let is_new = || !known().contains(&fingerprint);
            if let Some(_alone) = is_new().then(|| machine.write()).filter(|_| is_new()) {
                let again = sampler.take(&drawn.scenario).filter(Sample::has_verdict);
                is_only_under_load = again.is_some_and(|again| again.exit_code != exit_code::NOT_RECOVERED);
                known().extend((!is_only_under_load).then_some(fingerprint.clone()));
            }
        }
        Some(Ended { sample, seconds, is_only_under_load })
    };
    let classics = classics(hunter.menu);
    let mut searcher = Searcher {
        hunter,
        queue,
        draws,
        classics,
        repeats: BTreeMap::new(),
        end_ms: &end_ms,
        result: Ok(()),
    };
    pool::run(&mut searcher, jobs, order, work);
    searcher.result
}

impl Search for Searcher<'_, '_> {
    type Job = (Purpose, Drawn);
    type Result = Option<Ended>;

    fn next(&mut self) -> Option<Self::Job> {
        let hunter = &mut *self.hunter;
        let left = hunter.search_end().saturating_sub(hunter.began.elapsed()).as_secs_f64();
        if hunter.interrupt.is_raised() || left == 0.0 {
            return None;
        }
        if let Some(job) = self.queue.pop() {
            return Some(job);
        }
        let overhead = hunter.hunt.measured.unwrap_or_default().overhead_seconds;
        let room = if hunter.base.repeats_exactly() { f64::MAX } else { left - overhead };
        if !self.draws || room < MIN_LOAD || hunter.args.runs.is_some_and(|runs| hunter.hunt.drawn >= runs) {
            return None;
        }
        // Shards take the classic runs in turns.
        let (first, step) = hunter.turns();
        let classic =
            self.classics.get((first + hunter.hunt.drawn.saturating_sub(MEASURING_RUNS) * step) as usize);
        let seed = hunter.next_seed();
        let mut drawer = hunter.drawer();
        drawer.longest = drawer.longest.min(room);
        // A finding that recurs would hide the others.
        let appeal = |pair: &str| {
            let (runs, repeats) = self.repeats.get(pair).copied().unwrap_or_default();
            (1.0 - f64::from(repeats) / f64::from(runs + 1)).max(MIN_APPEAL)
        };
        Some((Purpose::Search, drawer.draw(seed, classic, &appeal)))
    }

    fn take(&mut self, (purpose, drawn): Self::Job, ended: Option<Ended>) -> ControlFlow<()> {
        if let Some(ended) = ended {
            self.result = self.enter(purpose, &drawn, &ended);
        }
        let is_over = self.result.is_err() || self.hunter.has_first || self.hunter.interrupt.is_raised();
        self.end_ms.store(if is_over { 0 } else { self.hunter.search_end().as_millis() as u64 }, Relaxed);
        if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

impl Searcher<'_, '_> {
    fn enter(&mut self, purpose: Purpose, drawn: &Drawn, ended: &Ended) -> Result<(), Stop> {
        let (sample, hunt) = (&ended.sample, &mut self.hunter.hunt);
        if purpose == Purpose::Throughput
            && (!sample.has_verdict() || sample.ok_count == 0 && sample.failures.is_empty())
        {
            return Err(self.hunter.refuse_to_start(drawn, sample));
        }
        note_speed(hunt, purpose, drawn, ended);
        count(hunt, drawn, sample);
        let mut is_repeat = false;
        for failure in &sample.failures {
            let weight = match drawn.is_promised {
                false => Weight::Unpromised,
                true if ended.is_only_under_load && failure.name == NOT_RECOVERED => Weight::OnlyUnderLoad,
                true => Weight::Counts,
            };
            is_repeat |= self.note_failure(drawn, sample, failure, weight)?;
        }
        for pair in &drawn.pairs {
            let (runs, repeats) = self.repeats.entry(pair.clone()).or_default();
            (*runs, *repeats) = (*runs + 1, *repeats + u32::from(is_repeat));
        }
        self.hunter.show(purpose != Purpose::Search)
    }

    /// Returns whether the hunt knew the failure.
    fn note_failure(
        &mut self,
        drawn: &Drawn,
        sample: &Sample,
        failure: &Failure,
        weight: Weight,
    ) -> Result<bool, Stop> {
        let (hunter, fingerprint) = (&mut *self.hunter, failure.fingerprint());
        let known = hunter.known.iter().find(|known| super::file::accepts(known, &fingerprint)).cloned();
        let is_named = |name: &String| sample.shown(name).is_some_and(|it| it.fingerprint() == fingerprint);
        let counts = weight == Weight::Counts && known.as_ref().is_none_or(|known| known.expired);
        hunter.has_first |= counts
            && hunter.args.first.as_ref().is_some_and(|names| names.is_empty() || names.iter().any(is_named));
        let findings = &mut hunter.hunt.findings;
        if let Some(at) = findings.iter().position(|finding| finding.fingerprint == fingerprint) {
            if findings[at].weight <= weight {
                findings[at].count += u64::from(findings[at].weight == weight);
                return Ok(true);
            }
            // The same failure now counts against the system.
            findings.remove(at);
        } else if findings.iter().filter(|finding| finding.weight <= weight).count() >= MAX_FINDINGS {
            return Ok(true);
        }
        let mut finding = Finding {
            fingerprint,
            anomalies: if failure.is_anomaly() { sample.anomalies.clone() } else { Vec::new() },
            sentence: failure.sentence.clone(),
            weight,
            known,
            count: 1,
            seconds: hunter.spent().as_secs_f64(),
            rerun: drawn.scenario.command(),
            ..Finding::default()
        };
        // The finding counts even if its files cannot be written.
        let kept = folder::create(hunter, &mut finding, &drawn.scenario, sample);
        let remark = finding.remark().map(|remark| format!(" ({remark})")).unwrap_or_default();
        hunter.display.say(&format!("{:6.1}s  found {}{remark}", finding.seconds, finding.fingerprint));
        if let Err(error) = kept {
            hunter.display.say(&format!("warning: cannot keep the files of this finding: {error}"));
        }
        hunter.hunt.findings.push(finding);
        hunter.show(true).map(|()| false)
    }
}

fn note_speed(hunt: &mut Hunt, purpose: Purpose, drawn: &Drawn, Ended { sample, seconds, .. }: &Ended) {
    let activity = &sample.activity;
    let known = hunt.measured.unwrap_or_default();
    match purpose {
        Purpose::Throughput => {
            // The time of a simulation must not depend on the machine.
            let overhead =
                if drawn.scenario.repeats_exactly() { 0.0 } else { seconds - activity.load_seconds };
            hunt.measured = Some(Measured {
                overhead_seconds: overhead.max(0.0),
                operations_per_second: activity.operations_per_second,
                latency_seconds: activity.latency_seconds,
                ..known
            });
        }
        Purpose::Failover => {
            hunt.measured = Some(Measured { failover_seconds: activity.failover_seconds, ..known })
        }
        Purpose::Search => {}
    }
}

/// Enters a run in the table, unless it has tested nothing.
fn count(hunt: &mut Hunt, drawn: &Drawn, sample: &Sample) {
    hunt.runs += 1;
    for (message, is_reached) in &sample.assertions.reached {
        *hunt.assertions.entry(message.clone()).or_default() |= is_reached;
    }
    // A short run is often `unknown` because one of its faults had no effect. The table has those that did.
    let is_tested = sample.has_verdict()
        && (sample.exit_code == exit_code::VALID
            || !sample.failures.is_empty()
            || sample.is_judged && sample.ok_count >= MIN_OPERATIONS);
    if !is_tested {
        hunt.aborted += u64::from(!sample.has_verdict());
        hunt.first_untested
            .get_or_insert_with(|| format!("{} ({})", sample.reason, drawn.scenario.command()));
        return;
    }
    hunt.tested += 1;
    let row = hunt.cells.entry(drawn.scenario.args.workload.clone().unwrap_or_default()).or_default();
    for (variety, cell) in &sample.activity.cells {
        let total = row.entry(variety.clone()).or_default();
        total.add(*cell);
        total.failed += u64::from(!sample.failures.is_empty());
        if variety != Hunt::ANY && !hunt.varieties.contains(variety) {
            hunt.varieties.push(variety.clone());
        }
    }
}
