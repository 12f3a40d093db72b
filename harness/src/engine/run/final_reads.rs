//! Runs the final phase, and repeats its reads while a node lags or does not answer.
//!
//! The workload's own checkers say whether a node lags, so every workload with such a checker is served, also
//! from a file. A `settle` event begins each further round, and the checkers judge only the last one.

mod round;

use std::time::Duration;

use checkers::internal::{Facts, Stake, Standing};
use checkers::{Budget, Checker};
use machines::interrupt::Interrupt;
use results::headline::anomaly;
use results::nemesis::events::{SettleEvent, StrictString};
use workloads::Generator;

use super::load::{Load, LoadError};
use super::progress::Progress;
use super::rate::Rate;
use crate::engine::plan::Plan;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;
use round::Readers;

/// The time limit for the workload's final phase, and for each repetition of its reads.
const ROUND_LIMIT: Duration = Duration::from_secs(30);
/// The pause between rounds doubles from the first to the second, because each round adds to the history.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(4);
/// Nodes that agree have no other node to catch up with, unless the reads miss it. If their answers do not
/// change, they get only `--recovery-limit` divided by this.
const AGREEMENT_DIVISOR: u32 = 4;
/// Shorter waits are not reported.
const ANNOUNCE_AFTER: Duration = Duration::from_secs(1);

/// The last phase of a run.
pub(super) struct FinalPhase<'a> {
    pub(super) plan: &'a Plan,
    pub(super) recorder: &'a Recorder,
    pub(super) progress: &'a Progress,
    pub(super) interrupt: &'a Interrupt,
    pub(super) rate: Rate,
    /// The name of each node, and whether a fault damaged its files. Such a node need not answer.
    pub(super) nodes: Vec<(&'a str, bool)>,
    pub(super) is_recovered: bool,
    /// Whether the servers existed before the run. One that no client uses may be down.
    pub(super) is_shared: bool,
}

impl FinalPhase<'_> {
    pub(super) async fn run(&self, load: &mut Load, operations: Box<dyn Generator>) -> Result<(), LoadError> {
        let mut checkers = self.plan.workload.checkers();
        checkers.retain(|checker| Facts::of(checker.as_ref()).stake().is_some());
        if checkers.is_empty() {
            return self.perform(load, operations).await;
        }
        let mut readers = Readers::default();
        self.perform(load, readers.observe(operations, self.nodes.len())).await?;
        if readers.is_empty() {
            return Ok(());
        }
        if !self.is_shared {
            readers.add_other_nodes(self.nodes.len(), self.plan.concurrency);
            self.read(load, &mut readers).await?;
        }
        self.repeat(load, &mut readers, &checkers).await?;
        if self.is_recovered && !self.interrupt.is_raised() {
            self.report_silent(&readers);
        }
        Ok(())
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

    /// Repeats the reads until another round can change nothing, or `--recovery-limit` has passed.
    async fn repeat(
        &self,
        load: &mut Load,
        readers: &mut Readers,
        checkers: &[Box<dyn Checker>],
    ) -> Result<(), LoadError> {
        let (began, limit) = (self.recorder.now(), self.plan.recovery_limit);
        let waited = || Duration::from_nanos(self.recorder.now() - began);
        // The times at which the latest round began, and the first one with the same answers.
        let (mut read_at, mut changed_at) = (Duration::ZERO, Duration::ZERO);
        let (mut pause, mut is_announced) = (FIRST_PAUSE, false);
        while read_at < limit && !self.interrupt.is_raised() {
            let is_silent = self.is_recovered && !self.silent(readers, false).is_empty();
            let agree = readers.agree();
            let lag = if is_silent { None } else { self.lag(checkers) };
            let end = match lag {
                None if is_silent => limit,
                // Only a read that begins after another node showed an unacknowledged change must have it.
                None if !agree && read_at.is_zero() => limit,
                None => break,
                Some(_) if !agree => limit,
                Some(Stake::Name) => break,
                Some(_) => limit.min(changed_at.saturating_add(limit / AGREEMENT_DIVISOR)),
            };
            if read_at >= end {
                break;
            }
            if !is_announced && waited() >= ANNOUNCE_AFTER {
                is_announced = true;
                let why =
                    if is_silent { "a node does not answer" } else { "a node may still be catching up" };
                self.progress.println(&format!("repeating the final reads, because {why}"));
            }
            // A sleep of no time would stop a virtual clock.
            let sleep = pause.min(end.saturating_sub(waited())).max(Duration::from_millis(1));
            tokio::select! {
                biased;
                () = self.interrupt.raised() => break,
                () = tokio::time::sleep(sleep) => {}
            }
            record_event(self.recorder, &SettleEvent { seconds: sleep.as_secs_f64(), missing: None });
            (read_at, pause) = (waited(), MAX_PAUSE.min(pause * 2));
            let before = readers.begin_round();
            self.read(load, readers).await?;
            if readers.answers() != before {
                changed_at = read_at;
            }
        }
        Ok(())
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
