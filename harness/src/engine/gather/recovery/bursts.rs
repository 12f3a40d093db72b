//! Repeats the bursts of new connections at the end of a run, until they are served as before the faults.

use std::time::Duration;

use results::internal::{Awaited, ConnectionDoubt, Sought};
use workloads::Generator;

use crate::engine::gather::{Claim, Extension, HealedRun, Inquiry, waits};
use crate::engine::load::bursts::{Bursts, Turn};
use crate::engine::load::{Load, LoadError};

struct LastBursts<'a> {
    run: HealedRun<'a>,
    bursts: &'a mut Bursts,
    /// The load goes on between the bursts, because a pause could repair the system.
    requests: &'a mut dyn Generator,
    /// In the time of the history.
    deadline: u64,
}

impl Inquiry for LastBursts<'_> {
    type Need = Turn;

    const EXTENSIONS: &'static [Extension] = &[Extension::SlowSystem, Extension::IdleMachine];

    fn claim(&mut self) -> Claim<Turn> {
        let Some(turn) = self.bursts.next_turn() else { return Claim::Settled };
        if self.run.recorder.now() < self.deadline || !self.bursts.has_repeated(turn) {
            Claim::Open(turn)
        } else if self.bursts.failure(turn).is_some() {
            Claim::Broken(Awaited::Recovery)
        } else {
            Claim::Settled
        }
    }

    async fn serve(&mut self, turn: Turn, load: &mut Load) -> Result<(), LoadError> {
        let HealedRun { recorder, rate, interrupt, .. } = self.run;
        let end = after(self.run, turn.step.rest);
        let mut requests = rate.apply(&mut *self.requests, recorder.now(), turn.step.rest);
        load.run(&mut requests, Some(end), interrupt).await?;
        let rest = async {
            // The workload may have no more operations.
            tokio::time::sleep(Duration::from_nanos(end.saturating_sub(recorder.now()))).await;
            self.bursts.send(turn).await;
        };
        let run = self.run;
        run.unless_interrupted(rest).await;
        Ok(())
    }

    fn extend(&mut self, more: Duration, _: Extension) {
        self.deadline = after(self.run, more);
    }
}

fn after(run: HealedRun<'_>, time: Duration) -> u64 {
    run.recorder.now().saturating_add(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX))
}

/// How the last bursts have ended.
pub(super) enum Ending {
    /// They left this open.
    Served(Option<ConnectionDoubt>),
    /// They kept failing. That is recorded.
    Failed,
}

pub(super) async fn repeat(
    run: HealedRun<'_>,
    bursts: &mut Bursts,
    requests: &mut dyn Generator,
    load: &mut Load,
) -> Result<Ending, LoadError> {
    let began = run.recorder.now();
    bursts.reopen();
    let deadline = after(run, run.plan.recovery_limit);
    run.gather(&mut LastBursts { run, bursts: &mut *bursts, requests, deadline }, load).await?;
    let turn = bursts.next_turn().filter(|_| !run.interrupt.is_raised());
    let doubt = match turn.and_then(|turn| Some((turn, bursts.failure(turn)?))) {
        Some((turn, _)) if bursts.is_overloaded(turn) => Some(ConnectionDoubt::Overloaded),
        Some((_, failure)) => {
            waits::record(run.recorder, Some(run.since(began).as_secs_f64()), Sought::Address(failure));
            return Ok(Ending::Failed);
        }
        None if bursts.are_limited() => Some(ConnectionDoubt::Limited),
        None if !bursts.have_room() => Some(ConnectionDoubt::Cramped),
        None => None,
    };
    Ok(Ending::Served(doubt))
}
