//! Repeats the bursts of new connections at the end of a run, until they are served as before the faults.

use std::time::Duration;

use results::internal::{Awaited, Sought};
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

/// Records an address at which the bursts keep failing, and returns whether none does.
pub(super) async fn are_served(
    run: HealedRun<'_>,
    bursts: &mut Bursts,
    requests: &mut dyn Generator,
    load: &mut Load,
) -> Result<bool, LoadError> {
    let began = run.recorder.now();
    bursts.reopen();
    let deadline = after(run, run.plan.recovery_limit);
    run.gather(&mut LastBursts { run, bursts: &mut *bursts, requests, deadline }, load).await?;
    let failure = bursts.next_turn().and_then(|turn| bursts.failure(turn));
    let Some(failure) = failure.filter(|_| !run.interrupt.is_raised()) else { return Ok(true) };
    waits::record(run.recorder, Some(run.since(began).as_secs_f64()), Sought::Address(failure));
    Ok(false)
}
