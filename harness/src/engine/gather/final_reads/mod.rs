//! Runs the final phase, and repeats its reads while a node lags or does not answer.
//!
//! The workload's own checkers say whether a node lags, so every workload with such a checker is served, also
//! from a file. A `settle` event begins each further round, and the checkers judge only the last one.
//! If data is still missing then, a `final-wait` event tells the check whether that proves a loss.
//!
//! | module | waits until |
//! |---|---|
//! | `lag`, `round`, `arrivals` | no node lags or is silent |
//! | `fresh` | a new element of a set has passed through the service |
//! | `queue`, `deliveries` | the missing elements of a queue have arrived, and a new one |
//! | `jobs`, `workers` | every job has ended, and every worker has taken a new one |
//! | `repeated` | each key has had an answer to its final read |

mod arrivals;
mod deliveries;
mod fresh;
mod jobs;
mod lag;
mod queue;
mod repeated;
mod round;
mod workers;

use std::time::Duration;

use checkers::internal::{Facts, Stake, Standing, UndoneBy};
use checkers::{Budget, Checker};
use results::headline::anomaly;
use results::internal::{DeliverySeen, FinalWaitEvent, Sought, Undelivered};
use results::nemesis::NemesisLog;
use results::nemesis::events::{SettleEvent, StrictString};
use tokio::runtime::Handle;
use workloads::{Capability, Generator};

use super::first_delivery::BeforeLoad;
use super::job_reports::JobReports;
use super::{HealedRun, parts, waits};
use crate::engine::check::key_groups::for_each_group;
use crate::engine::load::{Load, LoadError};
use crate::faults::runner::record_event;
use fresh::FreshElements;
use repeated::Repeated;
use round::Readers;

/// The time limit for the workload's final phase, and for each repetition of its reads.
const ROUND_LIMIT: Duration = Duration::from_secs(30);
/// The time between two looks at a system that is catching up.
const PAUSE: Duration = Duration::from_millis(250);
/// Shorter waits are not reported.
const ANNOUNCE_AFTER: Duration = Duration::from_secs(1);

/// The last phase of a run.
pub(in crate::engine) struct FinalPhase<'a> {
    pub(in crate::engine) run: HealedRun<'a>,
    pub(in crate::engine) fault_runtime: &'a Handle,
    pub(in crate::engine) jobs: Option<&'a JobReports>,
    /// The name of each node, and whether a fault damaged its files. Such a node need not answer. Those that serve
    /// clients come first.
    pub(in crate::engine) nodes: Vec<(&'a str, bool)>,
    /// When all faults were healed.
    pub(in crate::engine) healed_at: u64,
    pub(in crate::engine) is_recovered: bool,
    /// Whether the final operations are reads of all the keys that were written.
    pub(in crate::engine) reads_every_key: bool,
    /// `None` unless the system delivers later.
    pub(in crate::engine) first_delivery: Option<BeforeLoad>,
    /// Whether the servers existed before the run. One that no client uses may be down.
    pub(in crate::engine) is_shared: bool,
    /// Whether each shard has a copy of the workload, which only its primary reads.
    pub(in crate::engine) is_spread: bool,
}

impl FinalPhase<'_> {
    pub(in crate::engine) async fn run(
        &self,
        load: &mut Load,
        operations: Box<dyn Generator>,
    ) -> Result<(), LoadError> {
        let mut checkers = self.run.plan.workload.checkers();
        if let Some(history) = self.is_spread.then(|| self.run.recorder.history()).flatten() {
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
        if self.run.interrupt.is_raised() {
            return Ok(());
        }
        let down = self.down().await;
        if wait.is_some() || !down.is_empty() {
            let settling =
                checkers.iter().filter(|it| Facts::of(it.as_ref()).undone_by == UndoneBy::Anything);
            let settling_checkers = settling.map(|it| it.name().to_owned()).collect();
            record_event(
                self.run.recorder,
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
        if checkers.is_empty() && self.run.plan.workload.requires().contains(&Capability::Logs) {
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
        self.perform(load, readers.observe(operations, self.run.plan.serving_nodes())).await?;
        if readers.is_empty() {
            return Ok(None);
        }
        if !self.is_shared && !self.is_spread {
            readers.add_other_nodes(self.run.plan.serving_nodes(), load.clients());
            self.read(load, &mut readers).await?;
        }
        let mut wait = self.await_lagging_nodes(load, &mut readers, checkers, fresh.as_mut()).await?;
        if let Some((wait, fresh)) = wait.as_mut().zip(fresh) {
            fresh.describe(self, wait);
        }
        if self.is_recovered && !self.run.interrupt.is_raised() {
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
        let began = self.run.recorder.now();
        let bound = ROUND_LIMIT.saturating_add(self.run.plan.longest_final_wait());
        load.run(&mut self.run.rate.apply(polls, began, bound), None, self.run.interrupt).await?;
        let waited = Duration::from_nanos(self.run.recorder.now() - began);
        let wait = FinalWaitEvent {
            seconds: waited.as_secs_f64(),
            still_progressing: true,
            ..FinalWaitEvent::default()
        };
        Ok((waited >= bound).then_some(wait))
    }

    /// Returns the nodes on which a process is not running, keeps failing or is stuck. The system must do without those with damaged files.
    async fn down(&self) -> Vec<String> {
        let mut failing = self.run.runner.restarts.failing();
        failing.extend(parts::stuck_workers(self.run.runner));
        let mut down = Vec::new();
        for &(node, _) in self.nodes.iter().filter(|(_, is_damaged)| !is_damaged && !self.is_shared) {
            let is_stopped = self.run.cluster.server_state(node).await.is_ok_and(|state| !state.running);
            if is_stopped || failing.iter().any(|it| it == node) {
                down.push(node.to_owned());
            }
        }
        down
    }

    async fn perform(&self, load: &mut Load, operations: impl Generator) -> Result<(), LoadError> {
        load.run(
            &mut self.run.rate.apply(operations, self.run.recorder.now(), ROUND_LIMIT),
            None,
            self.run.interrupt,
        )
        .await
    }

    /// Lets each reader that has not done so in this round send its reads.
    async fn read(&self, load: &mut Load, readers: &mut Readers) -> Result<(), LoadError> {
        while let Some(turn) = readers.next_turn().filter(|_| !self.run.interrupt.is_raised()) {
            turn.homes().try_for_each(|(thread, node)| load.move_client(thread, node))?;
            self.perform(load, turn).await?;
        }
        Ok(())
    }

    /// Completes the description of a wait that has given up, and records what has not arrived. The first `recovery`
    /// event only showed that clients get answers.
    fn note_delivery(
        &self,
        seen: DeliverySeen,
        wait: &mut FinalWaitEvent,
        sought: fn(Undelivered) -> Sought,
    ) {
        if let Some(undelivered) = seen.conclude(wait) {
            waits::record(self.run.recorder, Some(wait.seconds), sought(undelivered));
        }
    }

    /// Returns what is at stake if the history so far shows a node that may be catching up.
    fn lag(&self, checkers: &[Box<dyn Checker>]) -> Option<Stake> {
        // Without the history, waiting is what cannot accuse a correct system.
        let Some(history) = self.run.recorder.history() else { return Some(Stake::Verdict) };
        let interrupt = self.run.interrupt;
        let stop = move || interrupt.is_raised().then(|| "the run was interrupted".to_owned());
        let budget = Budget { threads: 1, stop: Some(&stop), ..Budget::default() };
        let lags = |checker: &dyn Checker| {
            let evidence = self.run.plan.initial.check(checker, &history, &budget).evidence;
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
            self.run.progress.warn(self.run.recorder, &warning);
        }
        let silent = self.silent(readers, false);
        if !silent.is_empty() {
            let (nodes, limit) = (silent.join(" and "), self.run.plan.recovery_limit.as_secs_f64());
            let missing = format!("{nodes} gave no final read within {limit:.1} s (--recovery-limit)");
            record_event(
                self.run.recorder,
                &SettleEvent { seconds: 0.0, missing: Some(StrictString(missing)) },
            );
        }
    }
}
