//! Performs the runs of a hunt, and enters each in its results.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use machines::exit::Exit;
use machines::interrupt::Interrupt;
use results::compose::exit_code;
use results::internal::{Finding, Hunt, Measured, Weight};

use super::appeal::Appeal;
use super::draw::{Classic, Drawn, classics, outlasts_failover};
use super::{Hunter, Stop, folder};
use crate::drivers::failure_search::explore::REPEAT_ONE_IN;
use crate::drivers::failure_search::failure::{BROKEN_INVARIANT, Failure, NOT_RECOVERED};
use crate::drivers::failure_search::pool::{self, Search};
use crate::drivers::failure_search::repeat;
use crate::drivers::failure_search::sample::{Sample, Sampler};
use crate::engine::lookup::is_stepped;

/// A simulated run depends on the results up to this many runs before it.
const WINDOW: usize = 16;
/// The runs that measure the system come before all others.
const MEASURING_RUNS: u64 = 2;
/// By this run, a stepped program's process has usually been reused, which shows its global variables.
const FIRST_REUSE: u64 = 10;
/// A run with fewer successes has tested nothing.
const MIN_OPERATIONS: usize = 20;
/// A real run with less load is not worth its start, in seconds.
const MIN_LOAD: f64 = 2.0;
/// A machine that was less busy than this has starved no run.
const STARVING_SHARE: f64 = 0.5;
/// The recovery limit of a run that is repeated alone. Many systems reconnect or elect only after 30 s.
const PATIENT_RECOVERY: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Bounds the folders of a system whose messages never repeat.
const MAX_FINDINGS: usize = 100;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    Throughput,
    Failover,
    Search,
}

/// What happened when a run that did not recover was repeated alone.
enum Alone {
    NotNeeded,
    CutShort,
    Repeated(Box<Sample>),
}

pub(super) struct Ended {
    sample: Sample,
    seconds: f64,
    alone: Alone,
}

struct Searcher<'h, 'a> {
    hunter: &'h mut Hunter<'a>,
    /// The runs to perform before any is drawn. The last comes first.
    queue: Vec<(Purpose, Drawn)>,
    draws: bool,
    classics: Vec<Classic>,
    appeal: Appeal,
    /// When the search must end, in ms since it began.
    end_ms: &'h AtomicU64,
    result: Result<(), Stop>,
}

/// Measures the system. Fails if it does not start.
pub(super) fn measure(hunter: &mut Hunter<'_>) -> Result<(), Stop> {
    let seeds = [hunter.next_seed(), hunter.next_seed()];
    let drawer = hunter.drawer();
    let mut queue = Vec::from_iter(drawer.quick_failover(seeds[1]).map(|drawn| (Purpose::Failover, drawn)));
    queue.push((Purpose::Throughput, drawer.healthy(seeds[0])));
    let (runs, before) = (queue.len().min(hunter.jobs()), cpu_ticks());
    perform(hunter, queue, false)?;
    if let Some((measured, busy)) = hunter.hunt.measured.as_mut().zip(busy_share_since(before)) {
        measured.cores_per_run = busy * pool::cores() as f64 / runs as f64;
    }
    Ok(())
}

/// Returns the idle and the total time of the machine. The time of the runs alone would be low on a busy machine,
/// and add runs just where they starve.
fn cpu_ticks() -> Option<(f64, f64)> {
    let stat = std::fs::read_to_string("/proc/stat").ok()?;
    let ticks: Vec<f64> =
        stat.lines().next()?.split_whitespace().filter_map(|word| word.parse().ok()).collect();
    Some((*ticks.get(3)?, ticks.iter().take(8).sum()))
}

fn busy_share_since(before: Option<(f64, f64)>) -> Option<f64> {
    let ((idle, all), (idle_now, all_now)) = before.zip(cpu_ticks())?;
    Some(1.0 - (idle_now - idle) / (all_now - all).max(1.0))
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
    let user = hunter.interrupt;
    let is_cancelled = || user.is_raised() || began.elapsed() >= Duration::from_millis(end_ms.load(Relaxed));
    let (scratch, stop_at) =
        (hunter.dir.join(super::store::SCRATCH), hunter.args.first.clone().unwrap_or_default());
    let stop = Interrupt::default();
    let sampler =
        Sampler { stop_at: &stop_at, scratch: &scratch, interrupt: &stop, is_cancelled: &is_cancelled };
    let (machine, confirmed) = (RwLock::new(()), Mutex::new(BTreeSet::new()));
    let least_recovery =
        if hunter.args.given.contains("recovery_limit") { Duration::ZERO } else { PATIENT_RECOVERY };
    let least_timeout = hunter.base.args.op_timeout;
    // The hunt then ends at an earlier run, and must not wait for another hang.
    let has_defect = AtomicBool::new(false);
    let work = |(_, drawn): &(Purpose, Drawn)| {
        let shared = machine.read().ok().filter(|_| !is_cancelled() && !has_defect.load(Relaxed));
        let (began, ticks) = (Instant::now(), (!drawn.scenario.repeats_exactly()).then(cpu_ticks).flatten());
        let sample = shared.and_then(|_shared| sampler.take(&drawn.scenario))?;
        has_defect.fetch_or(sample.trace.defect.is_some(), Relaxed);
        let seconds = began.elapsed().as_secs_f64();
        let mut alone = Alone::NotNeeded;
        // Runs that share few cores can starve each other.
        if let Some(fingerprint) = sample.shown(NOT_RECOVERED).map(Failure::fingerprint)
            && jobs > 1
            && !drawn.scenario.repeats_exactly()
            && busy_share_since(ticks).is_none_or(|busy| busy > STARVING_SHARE)
        {
            let known = || confirmed.lock().unwrap_or_else(PoisonError::into_inner);
            let is_new = || !known().contains(&fingerprint);
            if let Some(_alone) = is_new().then(|| machine.write()).filter(|_| is_new()) {
                let mut patient = drawn.scenario.clone();
                patient.args.recovery_limit = patient.args.recovery_limit.max(least_recovery);
                // Many clients that give up early and reconnect can keep a server busy for ever.
                patient.args.op_timeout = patient.args.op_timeout.max(least_timeout);
                let again = sampler.take(&patient).filter(Sample::has_verdict);
                known().extend(
                    again.as_ref().and_then(|again| again.shown(NOT_RECOVERED)).map(|_| fingerprint.clone()),
                );
                alone = again.map_or(Alone::CutShort, |again| Alone::Repeated(Box::new(again)));
            }
        }
        Some(Ended { sample, seconds, alone })
    };
    let classics = classics(hunter.menu);
    let mut searcher = Searcher {
        hunter,
        queue,
        draws,
        classics,
        appeal: Appeal::default(),
        end_ms: &end_ms,
        result: Ok(()),
    };
    std::thread::scope(|scope| {
        // A simulated run ends only by an interrupt. Dropping the sender also ends this thread after a panic.
        let (_alive, ended) = std::sync::mpsc::channel::<()>();
        let (stop, is_cancelled) = (&stop, &is_cancelled);
        scope.spawn(move || {
            while !is_cancelled() && ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {}
            stop.raise();
        });
        pool::run(&mut searcher, jobs, order, work);
    });
    searcher.result
}

impl Search for Searcher<'_, '_> {
    type Job = (Purpose, Drawn);
    type Result = Option<Ended>;

    fn next(&mut self) -> Option<Self::Job> {
        let classic = self.classics.get(self.next_classic());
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
        let seed = hunter.next_seed();
        let mut drawer = hunter.drawer();
        drawer.longest = drawer.longest.min(room);
        let at_points = classic.is_none().then(|| hunter.points.draw(seed, &drawer, &hunter.hunt)).flatten();
        Some((Purpose::Search, at_points.unwrap_or_else(|| drawer.draw(seed, classic, &self.appeal))))
    }

    fn take(&mut self, (purpose, drawn): Self::Job, ended: Option<Ended>) -> ControlFlow<()> {
        let sample = ended.as_ref().map(|ended| &ended.sample).filter(|_| drawn.is_promised);
        self.hunter.points.note(&drawn.scenario, sample, &mut self.hunter.hunt);
        match ended {
            Some(ended) => self.result = self.enter(purpose, &drawn, &ended),
            // Simulated runs wait in a queue, so most of those that the end cancels have not begun.
            None => self.hunter.hunt.cut_off += u64::from(!drawn.scenario.repeats_exactly()),
        }
        let hunt = &self.hunter.hunt;
        if purpose == Purpose::Failover && hunt.measured.is_some_and(|it| it.failover_seconds.is_some()) {
            // The runs that began beside a slow failover had to guess its time, so their faults were too short.
            let begun = self.next_classic().min(self.classics.len());
            let menu = self.hunter.menu;
            let again = self.classics[..begun].iter().filter(|it| outlasts_failover(menu, &it.faults));
            self.classics.splice(begun..begun, Vec::from_iter(again.cloned()));
        }
        let is_over = self.result.is_err() || self.hunter.has_first || self.hunter.interrupt.is_raised();
        self.end_ms.store(if is_over { 0 } else { self.hunter.search_end().as_millis() as u64 }, Relaxed);
        if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

impl Searcher<'_, '_> {
    /// Shards take the classic runs in turns.
    fn next_classic(&self) -> usize {
        let (first, step) = self.hunter.turns();
        (first + self.hunter.hunt.drawn.saturating_sub(MEASURING_RUNS) * step) as usize
    }

    /// Ends the hunt if a stepped program hangs, exits, breaks the protocol or does not repeat.
    fn check_program(&self, drawn: &Drawn, sample: &Sample) -> Result<(), Stop> {
        let Hunter { hunt, menu, interrupt, .. } = &*self.hunter;
        let is_new =
            |failure: &Failure| hunt.findings.iter().all(|known| known.fingerprint != failure.fingerprint());
        let is_due = hunt.runs.is_multiple_of(REPEAT_ONE_IN)
            || hunt.runs == FIRST_REUSE
            || hunt.findings.len() < MAX_FINDINGS && sample.failures.iter().any(is_new);
        let problem = sample.trace.defect.clone().or_else(|| {
            let is_due = is_due && sample.has_verdict() && is_stepped(menu.plan().target.as_ref());
            is_due.then(|| repeat::in_new_process(&drawn.scenario, sample, interrupt))?
        });
        problem.map_or(Ok(()), |problem| {
            Err((Exit::HarnessFailure, format!("{problem}\nrun again: {}", drawn.scenario.command())))
        })
    }

    fn enter(&mut self, purpose: Purpose, drawn: &Drawn, ended: &Ended) -> Result<(), Stop> {
        self.check_program(drawn, &ended.sample)?;
        let (sample, hunt) = (&ended.sample, &mut self.hunter.hunt);
        if purpose == Purpose::Throughput
            && (!sample.has_verdict() || sample.ok_count == 0 && sample.failures.is_empty())
        {
            return Err(self.hunter.refuse_to_start(drawn, sample));
        }
        note_speed(hunt, purpose, drawn, ended);
        count(hunt, drawn, sample);
        let (again, may_have_starved) = match &ended.alone {
            Alone::NotNeeded => (None, false),
            Alone::Repeated(again) if again.shown(NOT_RECOVERED).is_some() => (None, false),
            Alone::Repeated(again) => (Some(&**again), true),
            Alone::CutShort => {
                let problem =
                    "a run did not recover, and the hunt ended before it was repeated alone; raise --budget";
                hunt.problems = vec![problem.to_owned()];
                (None, true)
            }
        };
        let mut is_repeat = false;
        for sample in [sample].into_iter().chain(again) {
            for failure in sample.failures.iter().chain(&self.hidden_anomaly(sample)) {
                let weight = match drawn.is_promised {
                    false => Weight::Unpromised,
                    true if may_have_starved && failure.name == NOT_RECOVERED => Weight::OnlyUnderLoad,
                    true => Weight::Counts,
                };
                // A broken invariant is only the first sign of what clients may see later.
                is_repeat |=
                    self.note_failure(drawn, sample, failure, weight)? && failure.name != BROKEN_INVARIANT;
            }
        }
        // The events of a simulation stand for its time, which must not depend on the machine.
        let cost = if drawn.scenario.repeats_exactly() { sample.trace.events as f64 } else { ended.seconds };
        self.appeal.note(drawn.workload(), &drawn.classes, cost, is_repeat);
        self.hunter.show(purpose != Purpose::Search)
    }

    /// Returns another anomaly of a run whose strongest one is known, so that accepting one does not accept all.
    fn hidden_anomaly(&self, sample: &Sample) -> Option<Failure> {
        let is_known =
            |failure: &Failure| self.hunter.entry_for(&failure.fingerprint()).is_some_and(|it| !it.expired);
        let strongest =
            sample.failures.first().filter(|failure| failure.is_anomaly() && is_known(failure))?;
        let mut others = sample.reported.iter().map(|(name, sentence)| strongest.renamed(name, sentence));
        others.find(|other| !is_known(other))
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
        let known = hunter.entry_for(&fingerprint).cloned();
        let is_named = |name: &String| {
            sample
                .shown(name)
                .is_some_and(|it| it.name == failure.name || it.is_anomaly() && failure.is_anomaly())
        };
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
        } else if findings.iter().filter(|finding| !counts || finding.fails()).count() >= MAX_FINDINGS {
            return Ok(true);
        }
        let mut finding = Finding {
            fingerprint,
            anomalies: if failure.is_anomaly() { sample.anomalies.clone() } else { Vec::new() },
            sentence: String::from_utf8_lossy(&folder::masked(hunter, failure.sentence.clone().into_bytes()))
                .into_owned(),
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
    let row = hunt.cells.entry(drawn.workload().to_owned()).or_default();
    for (variety, cell) in &sample.activity.cells {
        let total = row.entry(variety.clone()).or_default();
        total.add(*cell);
        total.failed += u64::from(!sample.failures.is_empty());
        if variety != Hunt::ANY && !hunt.varieties.contains(variety) {
            hunt.varieties.push(variety.clone());
        }
    }
}
