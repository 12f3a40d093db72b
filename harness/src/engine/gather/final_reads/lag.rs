//! Repeats the final reads until another round can change nothing.

use std::cell::OnceCell;
use std::time::Duration;

use checkers::Checker;
use checkers::internal::Stake;
use results::internal::thresholds::delivery::AGREEMENT_DIVISOR;
use results::internal::{Awaited, FinalWaitEvent};
use results::nemesis::events::SettleEvent;

use super::fresh::FreshElements;
use super::round::Readers;
use super::{ANNOUNCE_AFTER, FinalPhase, PAUSE, arrivals};
use crate::engine::gather::{Claim, Extension, Inquiry, parts};
use crate::engine::load::{Load, LoadError};
use crate::faults::runner::record_event;

/// The pause between rounds doubles up to this, because each round adds to the history.
const MAX_PAUSE: Duration = Duration::from_secs(4);

/// Durations count from `began`.
struct Rounds<'a> {
    phase: &'a FinalPhase<'a>,
    readers: &'a mut Readers,
    checkers: &'a [Box<dyn Checker>],
    fresh: Option<&'a mut FreshElements>,
    began: u64,
    /// When the latest round began, the latest with other answers, and the latest with progress.
    read_at: Duration,
    changed_at: Duration,
    progress_at: Duration,
    extended_to: Duration,
    pause: Duration,
    /// How far all requests together can move a number.
    reach: OnceCell<u64>,
    is_announced: bool,
    given_up: Option<FinalWaitEvent>,
}

/// Another round of reads.
struct Round {
    latest_start: Duration,
    is_for_silent_node: bool,
}

impl Rounds<'_> {
    /// Returns for how long the reads go on without further progress, unless they have shown all that they can.
    fn quiet_end(&self, is_silent: bool) -> Option<Duration> {
        let plan = self.phase.run.plan;
        // The reads of a service do not show its workers, of which one may still be starting.
        let divisor = if parts::has_several_parts(plan) { 1 } else { AGREEMENT_DIVISOR };
        let agreement_limit = (plan.recovery_limit / divisor).saturating_add(plan.redelivers_within);
        let limit = self.progress_at.saturating_add(plan.quiet_limit());
        if is_silent {
            return Some(limit);
        }
        let agree = self.readers.agree();
        match self.phase.lag(self.checkers) {
            // Only a read that begins after another node showed an unacknowledged change must have it.
            None => (!agree && self.read_at.is_zero()).then_some(limit),
            Some(_) if !agree => Some(limit),
            Some(Stake::Name) => None,
            Some(_) if !self.progress_at.is_zero() => Some(limit),
            Some(_) => Some(limit.min(self.changed_at.saturating_add(agreement_limit))),
        }
    }

    fn waited(&self) -> Duration {
        self.phase.run.since(self.began)
    }
}

impl Inquiry for Rounds<'_> {
    type Need = Round;

    const EXTENSIONS: &'static [Extension] = &[Extension::SlowSystem, Extension::IdleMachineAndTimeout];

    fn claim(&mut self) -> Claim<Round> {
        let phase = self.phase;
        let is_silent = phase.is_recovered && !phase.silent(self.readers, false).is_empty();
        let Some(quiet_end) = self.quiet_end(is_silent) else { return Claim::Settled };
        let end = quiet_end.min(phase.run.plan.longest_final_wait()).max(self.extended_to);
        if self.read_at < end {
            return Claim::Open(Round { latest_start: end, is_for_silent_node: is_silent });
        }
        self.given_up = Some(FinalWaitEvent {
            seconds: self.read_at.as_secs_f64(),
            quiet_seconds: self.read_at.saturating_sub(self.progress_at).as_secs_f64(),
            still_progressing: self.read_at < quiet_end,
            ..FinalWaitEvent::default()
        });
        if is_silent {
            Claim::Broken(Awaited::FinalReads)
        } else if phase.is_recovered && self.fresh.as_ref().is_some_and(|it| !it.has_arrived(phase)) {
            Claim::Broken(Awaited::Delivery)
        } else {
            Claim::Settled
        }
    }

    async fn serve(&mut self, round: Round, load: &mut Load) -> Result<(), LoadError> {
        let run = self.phase.run;
        if !self.is_announced && self.waited() >= ANNOUNCE_AFTER {
            self.is_announced = true;
            let why = if round.is_for_silent_node {
                "a node does not answer"
            } else {
                "the system may still be catching up"
            };
            run.progress.println(&format!("repeating the final reads, because {why}"));
        }
        // A sleep of no time would stop a virtual clock.
        let sleep =
            self.pause.min(round.latest_start.saturating_sub(self.waited())).max(Duration::from_millis(1));
        if run.unless_interrupted(tokio::time::sleep(sleep)).await.is_none() {
            return Ok(());
        }
        if let Some(fresh) = &mut self.fresh {
            fresh.send_if_due(self.phase, load).await?;
        }
        record_event(run.recorder, &SettleEvent { seconds: sleep.as_secs_f64(), missing: None });
        self.read_at = self.waited();
        self.pause = MAX_PAUSE.min(self.pause * 2);
        let before = self.readers.begin_round();
        self.phase.read(load, self.readers).await?;
        if self.readers.answers() != before {
            self.changed_at = self.read_at;
        }
        let reach = || run.recorder.history().map_or(u64::MAX, |it| arrivals::reach(&it));
        if self.readers.has_progress(|| *self.reach.get_or_init(reach)) {
            self.progress_at = self.read_at;
        }
        Ok(())
    }

    fn extend(&mut self, more: Duration, _: Extension) {
        self.extended_to = self.waited().saturating_add(more);
        self.given_up = None;
    }
}

impl FinalPhase<'_> {
    /// Returns the wait if it has given up.
    pub(super) async fn await_lagging_nodes(
        &self,
        load: &mut Load,
        readers: &mut Readers,
        checkers: &[Box<dyn Checker>],
        fresh: Option<&mut FreshElements>,
    ) -> Result<Option<FinalWaitEvent>, LoadError> {
        let mut rounds = Rounds {
            phase: self,
            readers,
            checkers,
            fresh,
            began: self.run.recorder.now(),
            read_at: Duration::ZERO,
            changed_at: Duration::ZERO,
            progress_at: Duration::ZERO,
            extended_to: Duration::ZERO,
            pause: PAUSE,
            reach: OnceCell::new(),
            is_announced: false,
            given_up: None,
        };
        self.run.gather(&mut rounds, load).await?;
        Ok(rounds.given_up)
    }
}
