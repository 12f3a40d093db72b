//! Runs the final phase, and repeats its reads while a node lags or does not answer.
//!
//! The workload's own checkers say whether a node lags, so every workload with such a checker is served, also
//! from a file. A `settle` event begins each further round, and the checkers judge only the last one.
//! If data is still missing then, a `final-wait` event tells the check whether that proves a loss.

mod arrivals;
mod deliveries;
mod fresh;
mod jobs;
mod queue;
mod repeated;
mod round;
mod workers;

use std::cell::LazyCell;
use std::sync::Arc;
use std::time::Duration;

use checkers::internal::{Facts, Stake, Standing, UndoneBy};
use checkers::{Budget, Checker};
use machines::interrupt::Interrupt;
use machines::nodes::Cluster;
use results::headline::anomaly;
use results::internal::{Awaited, FinalWaitEvent};
use results::nemesis::NemesisLog;
use results::nemesis::events::{SettleEvent, StrictString};
use targets::clients::external::Programs;
use tokio::runtime::Handle;
use workloads::{Capability, Generator};

use super::first_delivery::BeforeLoad;
use super::jobs::JobReports;
use super::load::{Load, LoadError};
use super::parts;
use super::progress::Progress;
use super::rate::Rate;
use crate::engine::check::key_groups::for_each_group;
use crate::engine::patience::Patience;
use crate::engine::plan::Plan;
use crate::faults::FaultRunner;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;
use fresh::FreshElements;
use repeated::Repeated;
use round::Readers;

/// The time limit for the workload's final phase, and for each repetition of its reads.
const ROUND_LIMIT: Duration = Duration::from_secs(30);
/// The pause between rounds doubles from the first to the second, because each round adds to the history.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(4);
/// Nodes that agree have no other node to catch up with, unless the reads miss it. If they show no
/// progress, they get only `--recovery-limit` divided by this.
const AGREEMENT_DIVISOR: u32 = 4;
/// Shorter waits are not reported.
const ANNOUNCE_AFTER: Duration = Duration::from_secs(1);

/// The last phase of a run.
pub(super) struct FinalPhase<'a> {
    pub(super) plan: &'a Plan,
    pub(super) cluster: &'a Cluster,
    pub(super) recorder: &'a Recorder,
    pub(super) progress: &'a Progress,
    pub(super) interrupt: &'a Interrupt,
    pub(super) patience: &'a Patience,
    pub(super) rate: Rate,
    pub(super) runner: &'a Arc<FaultRunner>,
    pub(super) fault_runtime: &'a Handle,
    pub(super) programs: &'a Programs,
    pub(super) jobs: Option<&'a JobReports>,
    /// The name of each node, and whether a fault damaged its files. Such a node need not answer. Those that serve
    /// clients come first.
    pub(super) nodes: Vec<(&'a str, bool)>,
    /// When all faults were healed.
    pub(super) healed_at: u64,
    pub(super) is_recovered: bool,
    /// Whether the final operations are reads of all the keys that were written.
    pub(super) reads_every_key: bool,
    /// `None` unless the system delivers later.
    pub(super) first_delivery: Option<BeforeLoad>,
    /// Whether the servers existed before the run. One that no client uses may be down.
    pub(super) is_shared: bool,
    /// Whether each shard has a copy of the workload, which only its primary reads.
    pub(super) is_spread: bool,
}

impl FinalPhase<'_> {
    pub(super) async fn run(&self, load: &mut Load, operations: Box<dyn Generator>) -> Result<(), LoadError> {
        let mut checkers = self.plan.workload.checkers();
        if let Some(history) = self.is_spread.then(|| self.recorder.history()).flatten() {
            checkers = for_each_group(checkers, &NemesisLog::of(&history));
        }
        checkers.retain(|checker| Facts::of(checker.as_ref()).stake().is_some());
        let of_reads = self.read_until_settled(load, operations, &checkers).await?;
        let of_work = match self.jobs {
            Some(reports) => self.await_jobs(load, reports, &checkers).await?,
            // Redis delivers nothing later, so the drain of each queue has seen all.
            None if self.is_spread => None,
            None => self.await_deliveries(load).await?,
        };
        let mut wait = of_work.or(of_reads);
        if let Some(wait) = &mut wait {
            wait.lacks_delivery |= self.first_delivery.is_some_and(|before| !before.has_delivered);
        }
        if self.interrupt.is_raised() {
            return Ok(());
        }
        let down = self.down().await;
        if wait.is_some() || !down.is_empty() {
            let settling =
                checkers.iter().filter(|it| Facts::of(it.as_ref()).undone_by == UndoneBy::Anything);
            let settling_checkers = settling.map(|it| it.name().to_owned()).collect();
            record_event(
                self.recorder,
                &FinalWaitEvent { down, settling_checkers, ..wait.unwrap_or_default() },
            );
        }
        Ok(())
    }

    async fn read_until_settled(
        &self,
        load: &mut Load,
        operations: Box<dyn Generator>,
        checkers: &[Box<dyn Checker>],
    ) -> Result<Option<FinalWaitEvent>, LoadError> {
        if checkers.is_empty() && self.plan.workload.requires().contains(&Capability::Logs) {
            return self.poll_logs(load, operations).await;
        }
        if checkers.is_empty() {
            let has_all_data = self.is_recovered && self.nodes.iter().all(|(_, is_damaged)| !is_damaged);
            let operations = if self.reads_every_key && has_all_data {
                Box::new(Repeated::new(operations))
            } else {
                operations
            };
            self.perform(load, operations).await?;
            return Ok(None);
        }
        let mut fresh = FreshElements::of(self);
        if let Some(fresh) = &mut fresh {
            fresh.send_if_due(self, load).await?;
        }
        let mut readers = Readers::default();
        self.perform(load, readers.observe(operations, self.plan.serving_nodes())).await?;
        if readers.is_empty() {
            return Ok(None);
        }
        if !self.is_shared && !self.is_spread {
            readers.add_other_nodes(self.plan.serving_nodes(), load.clients());
            self.read(load, &mut readers).await?;
        }
        let mut wait = self.repeat(load, &mut readers, checkers, &mut fresh).await?;
        if let Some((wait, fresh)) = wait.as_mut().zip(fresh) {
            fresh.judge(self, wait);
        }
        if self.is_recovered && !self.interrupt.is_raised() {
            self.report_silent(&readers);
        }
        Ok(wait)
    }

    /// The final polls of a log go on by themselves while missing messages arrive, so they need only a bound.
    async fn poll_logs(
        &self,
        load: &mut Load,
        polls: Box<dyn Generator>,
    ) -> Result<Option<FinalWaitEvent>, LoadError> {
        let began = self.recorder.now();
        let bound = ROUND_LIMIT.saturating_add(self.plan.longest_final_wait());
        load.run(&mut self.rate.apply(polls, began, bound), None, self.interrupt).await?;
        let waited = Duration::from_nanos(self.recorder.now() - began);
        let wait = FinalWaitEvent {
            seconds: waited.as_secs_f64(),
            still_progressing: true,
            ..FinalWaitEvent::default()
        };
        Ok((waited >= bound).then_some(wait))
    }

    /// Returns the nodes on which a process is not running, keeps failing or is stuck. The system must do without those with damaged files.
    async fn down(&self) -> Vec<String> {
        let mut failing = self.runner.restarts.failing();
        failing.extend(parts::stuck_workers(self.runner));
        let mut down = Vec::new();
        for &(node, _) in self.nodes.iter().filter(|(_, is_damaged)| !is_damaged && !self.is_shared) {
            let is_stopped = self.cluster.server_state(node).await.is_ok_and(|state| !state.running);
            if is_stopped || failing.iter().any(|it| it == node) {
                down.push(node.to_owned());
            }
        }
        down
    }

    async fn perform(&self, load: &mut Load, operations: impl Generator) -> Result<(), LoadError> {
        load.run(&mut self.rate.apply(operations, self.recorder.now(), ROUND_LIMIT), None, self.interrupt)
            .await
    }

    /// Lets each reader that has not done so in this round send its reads.
    async fn read(&self, load: &mut Load, readers: &mut Readers) -> Result<(), LoadError> {
        while let Some(turn) = readers.next_turn().filter(|_| !self.interrupt.is_raised()) {
            turn.homes().try_for_each(|(thread, node)| load.move_client(thread, node))?;
            self.perform(load, turn).await?;
        }
        Ok(())
    }

    /// Repeats the reads until another round can change nothing. Returns the wait if it gave up before that.
    async fn repeat(
        &self,
        load: &mut Load,
        readers: &mut Readers,
        checkers: &[Box<dyn Checker>],
        fresh: &mut Option<FreshElements>,
    ) -> Result<Option<FinalWaitEvent>, LoadError> {
        let began = self.recorder.now();
        let waited = || Duration::from_nanos(self.recorder.now() - began);
        let reach = LazyCell::new(|| self.recorder.history().map_or(u64::MAX, |it| arrivals::reach(&it)));
        // The reads of a service do not show its workers, of which one may still be starting.
        let divisor = if parts::has_several_parts(self.plan) { 1 } else { AGREEMENT_DIVISOR };
        let agreement_limit =
            (self.plan.recovery_limit / divisor).saturating_add(self.plan.redelivers_within);
        // The times at which the latest round began, the latest with other answers, and the latest with progress.
        let mut read_at = Duration::ZERO;
        let mut changed_at = Duration::ZERO;
        let mut progress_at = Duration::ZERO;
        let mut pause = FIRST_PAUSE;
        let mut is_announced = false;
        let mut longer_end = None;
        while !self.interrupt.is_raised() {
            let is_silent = self.is_recovered && !self.silent(readers, false).is_empty();
            let agree = readers.agree();
            let lag = if is_silent { None } else { self.lag(checkers) };
            let limit = progress_at.saturating_add(self.plan.quiet_limit());
            let quiet_end = match lag {
                None if is_silent => limit,
                // Only a read that begins after another node showed an unacknowledged change must have it.
                None if !agree && read_at.is_zero() => limit,
                None => break,
                Some(_) if !agree => limit,
                Some(Stake::Name) => break,
                Some(_) if !progress_at.is_zero() => limit,
                Some(_) => limit.min(changed_at.saturating_add(agreement_limit)),
            };
            let mut end = quiet_end.min(self.plan.longest_final_wait());
            let has_stopped = self.is_recovered && fresh.as_ref().is_some_and(|it| !it.has_arrived(self));
            if (is_silent || has_stopped) && read_at >= end && longer_end.is_none() {
                let awaited = if is_silent { Awaited::FinalReads } else { Awaited::Delivery };
                let more = load.longer_wait(self.patience, awaited, self.interrupt).await;
                longer_end = more.map(|more| waited().saturating_add(more));
            }
            end = end.max(longer_end.unwrap_or_default());
            if read_at >= end {
                return Ok(Some(FinalWaitEvent {
                    seconds: read_at.as_secs_f64(),
                    quiet_seconds: read_at.saturating_sub(progress_at).as_secs_f64(),
                    still_progressing: read_at < quiet_end,
                    ..FinalWaitEvent::default()
                }));
            }
            if !is_announced && waited() >= ANNOUNCE_AFTER {
                is_announced = true;
                let why =
                    if is_silent { "a node does not answer" } else { "the system may still be catching up" };
                self.progress.println(&format!("repeating the final reads, because {why}"));
            }
            // A sleep of no time would stop a virtual clock.
            let sleep = pause.min(end.saturating_sub(waited())).max(Duration::from_millis(1));
            tokio::select! {
                biased;
                () = self.interrupt.raised() => break,
                () = tokio::time::sleep(sleep) => {}
            }
            if let Some(fresh) = fresh {
                fresh.send_if_due(self, load).await?;
            }
            record_event(self.recorder, &SettleEvent { seconds: sleep.as_secs_f64(), missing: None });
            (read_at, pause) = (waited(), MAX_PAUSE.min(pause * 2));
            let before = readers.begin_round();
            self.read(load, readers).await?;
            if readers.answers() != before {
                changed_at = read_at;
            }
            if readers.has_progress(|| *reach) {
                progress_at = read_at;
            }
        }
        Ok(None)
    }

    /// Returns what is at stake if the history so far shows a node that may be catching up.
    fn lag(&self, checkers: &[Box<dyn Checker>]) -> Option<Stake> {
        // Without the history, waiting is what cannot accuse a correct system.
        let Some(history) = self.recorder.history() else { return Some(Stake::Verdict) };
        let interrupt = self.interrupt;
        let stop = move || interrupt.is_raised().then(|| "the run was interrupted".to_owned());
        let budget = Budget { threads: 1, stop: Some(&stop), ..Budget::default() };
        let lags = |checker: &dyn Checker| {
            let evidence = self.plan.initial.check(checker, &history, &budget).evidence;
            evidence.iter().any(|it| Standing::of(anomaly(it)).may_be_lag)
        };
        checkers.iter().filter(|it| lags(it.as_ref())).filter_map(|it| Facts::of(it.as_ref()).stake()).max()
    }

    /// Returns the nodes with or without damaged files that left a read of the latest round unanswered.
    fn silent(&self, readers: &Readers, is_damaged: bool) -> Vec<&str> {
        let nodes = readers.silent_nodes().into_iter().filter_map(|node| self.nodes.get(node));
        nodes.filter(|node| node.1 == is_damaged).map(|node| node.0).collect()
    }

    fn report_silent(&self, readers: &Readers) {
        for node in self.silent(readers, true) {
            let warning =
                format!("{node}, whose files a fault damaged, gave no final read; its data was not checked");
            self.progress.warn(self.recorder, &warning);
        }
        let silent = self.silent(readers, false);
        if !silent.is_empty() {
            let (nodes, limit) = (silent.join(" and "), self.plan.recovery_limit.as_secs_f64());
            let missing = format!("{nodes} gave no final read within {limit:.1} s (--recovery-limit)");
            record_event(self.recorder, &SettleEvent { seconds: 0.0, missing: Some(StrictString(missing)) });
        }
    }
}
