//! Performs the runs of a hunt, and enters each in its results.

mod next;

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use machines::backend::attached::Allowance;
use machines::exit::Exit;
use machines::interrupt::Interrupt;
use machines::output::rough_time;
use results::internal::{CutOffRun, FailureKind, FollowUp, Hunt, Measured, Purpose as TestedFor, WarnedRun};
use results::text::visible;

use super::appeal::Appeal;
use super::attendant::{FirstRun, MayWait, RunAttendant};
use super::classics::Classic;
use super::deadline::Deadline;
use super::draw::Drawn;
use super::findings::{self, MAX_FINDINGS};
use super::lanes::{Lanes, RUNS_PER_JOB};
use super::machine::Machine;
use super::points::first_recording;
use super::second_look::{Look, SecondLook};
use super::usage::Usage;
use super::{Hunter, Stop};
use crate::drivers::failure_search::explore::REPEAT_ONE_IN;
use crate::drivers::failure_search::moment::Moment;
use crate::drivers::failure_search::pool::{self, Search};
use crate::drivers::failure_search::repeat;
use crate::drivers::failure_search::sample::{Sample, Sampler};
use crate::drivers::failure_search::shrink::case::{KeptData, copy_without_data};
use crate::drivers::failure_search::sighting::Sighting;

/// A simulated run depends on the results up to this many runs before it.
const WINDOW: usize = 16;
/// The runs that measure the system come before all others.
const MEASURING_RUNS: u64 = 2;
/// By this run, a stepped program's process has usually been reused, which shows its global variables.
const FIRST_REUSE: u64 = 10;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A run that is cut off is kept if it had no success for this many seconds.
const MIN_OUTAGE: f64 = 5.0;
const MAX_CUT_OFF_RUNS: usize = 100;
/// The folder of the first run with an excused assertion.
const EXCUSED: &str = "excused-assertion";

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    Throughput,
    Failover,
    Search,
}

pub(super) struct Ended {
    sample: Sample,
    seconds: f64,
    look: Look,
    /// Whether the end of the search has shortened it, so that only its failures count.
    is_cut_off: bool,
    /// Whether it then took so long to heal, recover and end that it was stopped.
    is_overdue: bool,
}

struct Searcher<'h, 'a> {
    hunter: &'h mut Hunter<'a>,
    /// The runs to perform before any is drawn. The last comes first.
    queue: Vec<(Purpose, Drawn)>,
    draws: bool,
    classics: Vec<Classic>,
    appeal: Appeal,
    /// Whether the last drawn run was the turn of one with handovers.
    had_handovers: bool,
    /// Whether the last run that began was of the first pass through the points.
    had_first_pass: bool,
    under_way: usize,
    usage: Usage,
    last_start: Instant,
    lanes: Lanes,
    /// Whether a run of the usual plan may begin.
    has_job: bool,
    /// Whether the machine has had idle time lately.
    is_calm: bool,
    has_announced_overrun: bool,
    machine: &'h Machine,
    first_run: &'h FirstRun,
    deadline: &'h Deadline<'h>,
    result: Result<(), Stop>,
}

/// Measures the system. Fails if it does not start.
pub(super) fn measure(hunter: &mut Hunter<'_>) -> Result<(), Stop> {
    let seeds = [hunter.next_seed(), hunter.next_seed()];
    let drawer = hunter.drawer();
    let failover = drawer.quick_failover(seeds[1]).map(|drawn| (Purpose::Failover, drawn));
    let recording = || first_recording(seeds[1], &drawer).map(|drawn| (Purpose::Search, drawn));
    let mut queue = Vec::from_iter(failover.or_else(recording));
    queue.push((Purpose::Throughput, drawer.healthy(seeds[0])));
    perform(hunter, queue, false)
}

/// Draws and performs runs until only the time for shrinking is left.
pub(super) fn search(hunter: &mut Hunter<'_>) -> Result<(), Stop> {
    if !hunter.is_measured() && hunter.drawer().measures_before_trials() {
        let seed = hunter.next_seed();
        let drawer = hunter.drawer();
        let own = hunter.own_code.as_mut().filter(|_| drawer.menu.aims_at_own_code);
        let own = own.and_then(|plan| plan.first(seed, &drawer));
        let first = match own {
            Some(drawn) => drawn,
            None if hunter.menu.has_only_scenarios() => {
                hunter.scenario_runs.next(seed, &drawer, &hunter.hunt)
            }
            None => drawer.first_with_trials(seed),
        };
        return perform(hunter, vec![(Purpose::Throughput, first)], true);
    }
    let is_first = hunter.hunt.drawn <= MEASURING_RUNS + hunter.hunt.drawn_for_points;
    let drawer = hunter.drawer();
    // The first trial of a hunt waits for a slow failover itself.
    let slow = drawer.slow_failover(hunter.hunt.seed).filter(|_| is_first && !drawer.has_trials());
    perform(hunter, Vec::from_iter(slow.map(|drawn| (Purpose::Failover, drawn))), true)
}

fn perform(hunter: &mut Hunter<'_>, queue: Vec<(Purpose, Drawn)>, draws: bool) -> Result<(), Stop> {
    let jobs = match hunter.own_code {
        Some(_) => (RUNS_PER_JOB * hunter.job_limits.start()).max(*hunter.job_limits.end()),
        None => *hunter.job_limits.end(),
    };
    let first_run = FirstRun::new();
    let order = hunter.base.order(WINDOW);
    let deadline = Deadline::of(hunter);
    let is_cancelled = || deadline.is_reached();
    let (scratch, stop_at) =
        (hunter.dir.join(super::store::SCRATCH), hunter.args.first.clone().unwrap_or_default());
    let stop = Interrupt::default();
    let sampler =
        Sampler { stop_at: &stop_at, scratch: &scratch, interrupt: &stop, is_cancelled: &is_cancelled };
    let second_look = SecondLook::new(hunter);
    // The hunt then ends at an earlier run, and must not wait for another hang.
    let has_defect = AtomicBool::new(false);
    let work = |(purpose, drawn): &(Purpose, Drawn)| {
        let scenario = &drawn.scenario;
        let may_wait = match purpose {
            _ if !drawn.is_promised => MayWait::No,
            Purpose::Throughput => MayWait::OnceServed,
            Purpose::Failover | Purpose::Search => MayWait::Yes,
        };
        let mut attendant = RunAttendant::new(&second_look, &deadline, scenario, may_wait);
        attendant.first_run = (draws && *purpose == Purpose::Throughput).then_some(&first_run);
        if is_cancelled() || has_defect.load(Relaxed) {
            return None;
        }
        let began = Instant::now();
        let mut sample = sampler.take_partial(scenario, &mut attendant)?;
        has_defect.fetch_or(sample.trace.defect.is_some(), Relaxed);
        let seconds = began.elapsed().as_secs_f64();
        // A simulated finding is stored by a whole run, and Ctrl-C also reaches the servers.
        let is_lost = scenario.repeats_exactly() && is_cancelled() || attendant.has_given_up();
        let is_overdue = attendant.is_overdue;
        if is_lost && !sample.has_verdict() && !is_overdue {
            return None;
        }
        let is_cut_off = attendant.has_cut_short() && !sample.tested.counts_for(TestedFor::Verdict);
        if is_cut_off {
            sample.failures.retain(|failure| failure.stands_in_cut_off_run());
        }
        let look = match drawn.is_promised && !cannot_start(*purpose, &sample) {
            true => second_look.take(&sampler, scenario, &sample, &mut attendant.share),
            false => FollowUp::Needless.into(),
        };
        Some(Ended { sample, seconds, look, is_cut_off, is_overdue })
    };
    let classics = hunter.drawer().classics();
    let mut searcher = Searcher {
        hunter,
        queue,
        draws,
        classics,
        appeal: Appeal::default(),
        had_handovers: false,
        had_first_pass: false,
        under_way: 0,
        usage: Usage::start(),
        last_start: Instant::now(),
        lanes: Lanes::default(),
        has_job: true,
        is_calm: false,
        has_announced_overrun: false,
        machine: &second_look.machine,
        first_run: &first_run,
        deadline: &deadline,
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

    fn has_room(&mut self, under_way: usize) -> bool {
        self.announce_overrun();
        self.look_at_machine(under_way)
    }

    fn next(&mut self) -> Option<Self::Job> {
        self.next_run()
    }

    fn take(&mut self, (purpose, drawn): Self::Job, ended: Option<Ended>) -> ControlFlow<()> {
        self.lanes.end(drawn.scenario.seed());
        if let Some(plan) = &mut self.hunter.own_code {
            plan.note(&drawn, ended.as_ref().map(|ended| &ended.sample), &mut self.hunter.hunt);
            if let Some(ended) = &ended {
                plan.note_failures(&drawn, &ended.sample, &ended.look.follow_up, &mut self.hunter.hunt);
            }
        }
        let lacked_failover = self.hunter.hunt.measured.is_none_or(|it| it.failover_seconds.is_none());
        // A run whose load ended early has still tried its points, if it was checked.
        let sample = ended
            .as_ref()
            .filter(|ended| !ended.is_cut_off || ended.sample.tested.counts_for(TestedFor::Search))
            .map(|ended| &ended.sample)
            .filter(|_| drawn.is_promised && self.hunter.menu.tests_files());
        self.hunter.points.note(&drawn.scenario, sample, &mut self.hunter.hunt);
        match ended {
            Some(ended) => {
                self.note_remarks(&drawn, &ended.sample);
                self.note_room(&drawn, &ended.sample);
                let has_failure = !ended.sample.failures.is_empty();
                if ended.is_overdue || ended.is_cut_off && !has_failure {
                    self.note_cut_off(&drawn, &ended);
                }
                if has_failure || !ended.is_cut_off {
                    self.result = self.enter(purpose, &drawn, &ended);
                }
            }
            // Simulated runs wait in a queue, so most of those that the end cancels have not begun.
            None => self.hunter.hunt.cut_off += u64::from(!drawn.scenario.repeats_exactly()),
        }
        let hunt = &self.hunter.hunt;
        if purpose == Purpose::Failover
            && lacked_failover
            && hunt.measured.is_some_and(|it| it.failover_seconds.is_some())
        {
            // The runs that began beside a slow failover had to guess its time, so their faults were too short.
            let begun = self.next_classic().min(self.classics.len());
            let again = self.classics[..begun].iter().filter(|it| it.failovers().is_some());
            self.classics.splice(begun..begun, Vec::from_iter(again.cloned()));
        }
        let is_over = self.result.is_err() || self.hunter.has_first || self.hunter.interrupt.is_raised();
        self.deadline.update(self.hunter, is_over);
        if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

impl Searcher<'_, '_> {
    /// Ends the hunt if a stepped program hangs, exits, breaks the protocol or does not repeat.
    fn check_program(&self, drawn: &Drawn, sample: &Sample) -> Result<(), Stop> {
        let Hunter { hunt, menu, interrupt, .. } = &*self.hunter;
        let is_new =
            |failure: &Sighting| hunt.findings.iter().all(|known| known.failure() != failure.fingerprint);
        let is_due = hunt.runs.is_multiple_of(REPEAT_ONE_IN)
            || hunt.runs == FIRST_REUSE
            || hunt.findings.len() < MAX_FINDINGS && sample.failures.iter().any(is_new);
        let problem = sample.trace.defect.clone().or_else(|| {
            let is_due = is_due && sample.has_verdict() && menu.plan().target.about().is_stepped;
            is_due.then(|| repeat::in_new_process(&drawn.scenario, sample, interrupt))?
        });
        problem.map_or(Ok(()), |problem| {
            Err((Exit::HarnessFailure, format!("{problem}\nrun again: {}", drawn.scenario.command())))
        })
    }

    fn enter(&mut self, purpose: Purpose, drawn: &Drawn, ended: &Ended) -> Result<(), Stop> {
        self.check_program(drawn, &ended.sample)?;
        let (sample, hunt) = (&ended.sample, &mut self.hunter.hunt);
        if cannot_start(purpose, sample) {
            return Err(self.hunter.refuse_to_start(drawn, sample));
        }
        if sample.exit_code == results::compose::exit_code::BAD_INPUT
            && drawn.scenario.args.containers.is_shared()
        {
            hunt.problems.push(format!("the hunt stopped, because a run was refused: {}", sample.reason));
            self.hunter.has_first = true;
            return Ok(());
        }
        note_speed(hunt, purpose, drawn, ended);
        count(hunt, drawn, sample);
        if self.draws && purpose == Purpose::Throughput {
            self.hunter.say_speed();
        }
        let is_repeat = findings::enter(self.hunter, drawn, sample, &ended.look.follow_up)?;
        if let Some((scenario, again)) = ended.look.further.as_deref() {
            let further = Drawn { scenario: scenario.clone(), classes: drawn.classes.clone(), ..*drawn };
            count(&mut self.hunter.hunt, &further, again);
            findings::enter(self.hunter, &further, again, &FollowUp::Needless)?;
        }
        self.note_client_mistake(sample);
        if drawn.scenario.args.containers.is_shared() && !ended.is_cut_off && is_unwell(sample) {
            self.hunter.display.say(&format!(
                "stopping, because the containers have not recovered: {}",
                visible(&sample.reason)
            ));
            self.hunter.has_first = true;
        }
        // The events of a simulation stand for its time, which must not depend on the machine.
        let cost = if drawn.scenario.repeats_exactly() { sample.trace.events as f64 } else { ended.seconds };
        self.appeal.note(drawn.workload(), &drawn.classes, cost, is_repeat);
        self.hunter.show(purpose != Purpose::Search)
    }

    fn announce_overrun(&mut self) {
        let Some(overrun) = self.deadline.overrun().filter(|_| !self.has_announced_overrun) else { return };
        self.has_announced_overrun = true;
        self.hunter.display.say(&format!(
            "{:6.1}s  a run has not recovered; waiting for it can outlast the budget by {} or more",
            self.hunter.spent().as_secs_f64(),
            rough_time(overrun.as_secs().max(1))
        ));
    }

    /// Ends the hunt at a malformed answer of a client program that no fault precedes. Every run would repeat it.
    fn note_client_mistake(&mut self, sample: &Sample) {
        let is_mistake = |sighting: &&Sighting| {
            let Moment { at_ms, began_ms, .. } = &sighting.moment;
            sighting.kind == FailureKind::CorruptAnswer && began_ms.iter().all(|(_, began)| began > at_ms)
        };
        let Some(mistake) = sample.failures.iter().find(is_mistake) else { return };
        let hunter = &mut *self.hunter;
        let is_new = hunter.hunt.findings.iter().any(|it| it.failure() == mistake.fingerprint && it.fails());
        if is_new && hunter.menu.plan().has_client_program() {
            hunter.display.say("stopping, because the client makes a mistake without any fault");
            hunter.has_first = true;
            hunter.has_client_mistake = true;
        }
    }

    /// Ends the hunt when a user's server has no room for more runs.
    fn note_room(&mut self, drawn: &Drawn, sample: &Sample) {
        let hunt = &mut self.hunter.hunt;
        for damage in &sample.damage {
            damage.clone().add_to(&mut hunt.damage);
        }
        let may_overfill = drawn.scenario.args.containers.allow.contains(&Allowance::Overfill);
        if sample.lacks_room || !sample.damage.is_empty() && !may_overfill {
            hunt.problems.push("the hunt stopped, because a server has too little room".to_owned());
            self.hunter.has_first = true;
        }
    }

    /// Notes what a run has excused, and what its scenarios and claims have tested, also if it was cut off.
    fn note_remarks(&mut self, drawn: &Drawn, sample: &Sample) {
        let Hunter { hunt, dir, menu, .. } = &mut *self.hunter;
        if menu.plan().target.about().is_stepped && sample.tested.counts_for(TestedFor::Search) {
            hunt.calls_agree = hunt.calls_agree.max(Some(sample.trace.has_facts));
        }
        if let Some(coverage) = &sample.scenarios {
            hunt.scenarios.get_or_insert_default().add(coverage);
        }
        if sample.was_late() && sample.has_verdict() {
            hunt.note_late_run(drawn.workload(), drawn.scenario.seed());
        }
        let Some(text) = sample.excused_assertion.clone().filter(|_| hunt.excused_assertion.is_none()) else {
            return;
        };
        let keep = |(files, _): &(PathBuf, _)| {
            copy_without_data(files, &dir.join(EXCUSED), KeptData::Withheld).is_ok()
        };
        let folder = sample.files.as_ref().is_some_and(keep).then(|| EXCUSED.to_owned());
        hunt.excused_assertion = Some(WarnedRun { text, rerun: drawn.scenario.command(), folder });
    }

    /// Names a run that did not end in time, and keeps it if the system was in an outage.
    fn note_cut_off(&mut self, drawn: &Drawn, Ended { sample, is_overdue, .. }: &Ended) {
        let Hunter { hunt, dir, .. } = &mut *self.hunter;
        hunt.cut_off += 1;
        if hunt.cut_off_runs.len() >= MAX_CUT_OFF_RUNS && !is_overdue {
            return;
        }
        let seed = drawn.scenario.seed();
        let outage_seconds = Some(sample.activity.final_outage_seconds).filter(|it| *it >= MIN_OUTAGE);
        let folder = CutOffRun::folder_of(seed);
        let files = sample.files.as_ref().filter(|_| outage_seconds.is_some() || *is_overdue);
        let is_kept = files.is_some_and(|(files, _)| {
            copy_without_data(files, &dir.join(&folder), KeptData::Withheld).is_ok()
        });
        hunt.cut_off_runs.push(CutOffRun {
            workload: drawn.workload().to_owned(),
            seed,
            rerun: drawn.scenario.command(),
            outage_seconds,
            exceeds_recovery_limit: *is_overdue,
            folder: is_kept.then_some(folder),
        });
    }
}

/// Estimates the seconds that a run takes besides its load.
fn overhead_of(start_seconds: f64) -> f64 {
    1.5 * start_seconds + 1.0
}

/// Returns whether a run has left its servers in a state in which they must get no further fault.
fn is_unwell(sample: &Sample) -> bool {
    use FailureKind::{NoRestart, NotRecovered, ServerCrash, SeveralPrimaries};
    let is_lasting = |kind| matches!(kind, NotRecovered | NoRestart | ServerCrash | SeveralPrimaries);
    !sample.has_verdict() || sample.failures.iter().any(|failure| is_lasting(failure.kind))
}

/// Returns whether the first run shows that the target or the machine is not ready for a hunt.
fn cannot_start(purpose: Purpose, sample: &Sample) -> bool {
    purpose == Purpose::Throughput && !sample.tested.has_reached_system()
}

/// A system that has served this share of a rate was not at its limit. Clients that start take the rest.
const KEPT_UP: f64 = 0.6;

fn note_speed(hunt: &mut Hunt, purpose: Purpose, drawn: &Drawn, Ended { sample, seconds, .. }: &Ended) {
    let activity = &sample.activity;
    let known = hunt.measured.unwrap_or_default();
    let is_clean = sample.failures.is_empty() && sample.tested.counts_for(TestedFor::Proof);
    if drawn.scenario.args.rate == 0.0 && activity.attempts.is_empty() && is_clean {
        hunt.speeds.insert(drawn.workload().to_owned(), activity.operations_per_second);
    }
    match purpose {
        Purpose::Throughput => {
            // The time of a simulation must not depend on the machine.
            let overhead =
                if drawn.scenario.repeats_exactly() { 0.0 } else { seconds - activity.load_seconds };
            // After faults, a run may have waited for missing data.
            let has_faults = !activity.attempts.is_empty();
            let overhead =
                if has_faults { overhead.min(overhead_of(activity.start_seconds)) } else { overhead };
            let isolates =
                drawn.scenario.steps().first().is_some_and(|step| step.fault.depends_on_primaries());
            let rate = drawn.scenario.args.rate;
            hunt.measured = Some(Measured {
                could_be_faster: has_faults && rate > 0.0 && activity.operations_per_second >= KEPT_UP * rate,
                failover_seconds: known.failover_seconds.or(activity.failover_seconds.filter(|_| isolates)),
                overhead_seconds: overhead.max(0.0),
                start_seconds: activity.start_seconds,
                operations_per_second: activity.operations_per_second,
                latency_seconds: activity.latency_seconds,
                ..known
            });
        }
        Purpose::Failover => {
            let failover_seconds = known.failover_seconds.or(activity.failover_seconds);
            hunt.measured = Some(Measured { failover_seconds, ..known })
        }
        Purpose::Search => {}
    }
}

/// Enters a run in the table, unless it has tested nothing.
fn count(hunt: &mut Hunt, drawn: &Drawn, sample: &Sample) {
    hunt.runs += 1;
    for (message, is_reached) in &sample.assertions {
        *hunt.assertions.entry(message.clone()).or_default() |= is_reached;
    }
    for (class, attempts) in sample.activity.attempts.iter().filter(|_| drawn.is_promised) {
        hunt.attempts.entry(class.clone()).or_default().add(attempts);
    }
    if sample.failures.is_empty() {
        hunt.operations.entry(drawn.workload().to_owned()).or_default().add(&sample.tested.operations);
    }
    // Other runs make up for the pairs that this one had no time for.
    let has_some_pairs = sample.has_verdict()
        && sample.scenarios.as_ref().is_some_and(|it| it.trials > 0 && it.untried_pairs() > 0);
    if !sample.tested.counts_for(TestedFor::Search) && !has_some_pairs {
        hunt.aborted += u64::from(!sample.has_verdict());
        hunt.first_untested
            .get_or_insert_with(|| format!("{} ({})", sample.why_untested(), drawn.scenario.command()));
        return;
    }
    hunt.tested += 1;
    hunt.longest_outage_seconds = hunt.longest_outage_seconds.max(sample.activity.longest_outage_seconds);
    hunt.undrawn_values.retain(|value| !drawn.scenario.args.opt.contains(value));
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

#[cfg(test)]
mod tests;
