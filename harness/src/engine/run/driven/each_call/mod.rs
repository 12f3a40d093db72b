//! Repeats a test, and lets one call of its marked block fail each time.
//!
//! | module | purpose |
//! |---|---|
//! | `kinds` | the ways in which a call can fail |
//! | `points` | the points that the calls of a block give |
//! | `agenda` | which fault strikes at which point next |
//! | `sweep` | the order of the trials with and without a fault, and what they have shown |
//! | `backoff` | the pauses in which damage may end by itself |
//! | `sentences` | what the test is told |

mod agenda;
mod backoff;
mod kinds;
mod points;
mod sentences;
mod sweep;

use std::time::Duration;

use calls::{Caught, Nature};
use serde_json::{Value as Json, json};

use super::faults::OfTrial;
use super::{Refusal, Session, refuse};
use crate::engine::test_link::protocol::{ReportedFailure, Spelling};
use crate::faults::call_links::is_of_client;
use crate::faults::runner::journal::Mark;
use agenda::Strike;
use kinds::{Attempt, Chosen, Selection};
use points::Setting;
use sweep::{Ending, Sweep, Trial};

/// Narrows every block to one point.
const VARIABLE: &str = "STORMGLASS_CALL";
/// A trial hangs if it takes longer than this, and as many times the first one.
const HANG_MARGIN: Duration = Duration::from_secs(10);
const HANG_FACTOR: u32 = 10;

pub(super) struct EachCall {
    pub(super) sweep: Sweep,
    /// That of the current trial.
    block: Option<Block>,
    /// When that trial began, on the run's clock.
    began: u64,
    /// That of a trial without a lasting fault.
    limit: Option<Duration>,
}

#[derive(Clone)]
struct Block {
    entered_at: Mark,
    fault: Option<u64>,
    left: Option<Left>,
}

#[derive(Clone)]
struct Left {
    at: Mark,
    strike: Option<Strike>,
    error: Option<String>,
}

impl EachCall {
    /// Returns after how long the current trial hangs.
    fn limit(&self) -> Duration {
        self.limit.unwrap_or_default() + self.sweep.patience()
    }
}

fn chosen_point() -> Result<Option<Chosen>, Refusal> {
    let text = std::env::var(VARIABLE).ok().filter(|text| !text.is_empty());
    text.map(|text| Chosen::parse(&text)).transpose().or_else(|error| refuse(format!("{VARIABLE}: {error}")))
}

/// Describes what followed the call that this fault has held. If the journal had no room for it, anything may have.
fn sequel(calls: &[Caught], fault: u64) -> Strike {
    let Some(at) = calls.iter().position(|call| call.held_for == Some(fault)) else {
        return Strike { has_later_calls: true, ..Strike::default() };
    };
    let ends = &calls[at].ends;
    let later = &calls[at + 1..];
    let on_link = later.iter().filter(|call| call.ends == *ends);
    Strike {
        callee: ends.callee.clone(),
        has_error_answer: calls[at].has_error_answer,
        has_later_calls: later.iter().any(|call| call.ends.caller == ends.caller),
        handshakes: on_link.take_while(|call| call.is_preparation).count() as u64,
        ..Strike::default()
    }
}

/// Refuses a first block whose trials could show nothing.
fn check_first_block(calls: &[Caught]) -> Result<(), Refusal> {
    if calls.iter().any(|it| it.is_in_older_transaction && !it.is_preparation && is_of_client(&it.ends)) {
        return refuse(
            "the block began inside a transaction, so a lost connection would also undo the test's set-up; commit \
             before the block, or in Django use `TransactionTestCase` or `django_db(transaction=True)`",
        );
    }
    if calls.iter().all(|call| call.is_preparation) {
        return refuse(
            "the block made no call, apart from handshakes and heartbeats; let its code use an address that \
             Stormglass has given, and wait for its end inside the block",
        );
    }
    Ok(())
}

impl Session<'_> {
    fn with_each_call<T>(&self, act: impl FnOnce(&mut EachCall) -> T) -> Result<T, Refusal> {
        self.state.borrow_mut().each_call.as_mut().map(act).map_or_else(|| refuse("no block has begun"), Ok)
    }

    pub(super) async fn enter_block(
        &self,
        faults: Option<&str>,
        spelling: Spelling,
    ) -> Result<Json, Refusal> {
        if self.state.borrow().test.is_none() {
            return refuse("only a test can try each call; move the block into one");
        }
        let selection =
            faults.map(Selection::parse).transpose().or_else(|error| refuse(error.to_string()))?;
        let healing_limit = self.plan.recovery_limit.max(self.plan.slow_limit);
        let sweep = Sweep::new(selection.unwrap_or_default(), chosen_point()?, spelling, healing_limit);
        let first = EachCall { sweep, block: None, began: self.recorder.now(), limit: None };
        if self.state.borrow_mut().each_call.get_or_insert(first).block.is_some() {
            return refuse("a test can try the calls of only one block; split the test");
        }
        let mut fault = None;
        if let Some(attempt) = self.with_each_call(|it| it.sweep.attempt().cloned())? {
            fault = Some(self.inject_attempt(&attempt).await?);
        }
        let entered_at = self.runner.mark_journal().await;
        self.with_each_call(|it| it.block = Some(Block { entered_at, fault, left: None }))?;
        Ok(json!({"faults": faults.unwrap_or(kinds::Kind::Reset.name())}))
    }

    async fn inject_attempt(&self, attempt: &Attempt) -> Result<u64, Refusal> {
        let of_trial =
            OfTrial { variation: attempt.variation(), bound: attempt.bound, effect: attempt.kind.effect() };
        self.inject_for_trial(attempt.entry(), &attempt.point.to_string(), of_trial).await
    }

    /// Ends the fault of the block.
    async fn end_block(&self, block: &Block, error: Option<String>) -> Left {
        let fault = self.state.borrow().faults.iter().find(|fault| Some(fault.id) == block.fault).cloned();
        let was_waited_out = fault.as_ref().is_some_and(|fault| fault.step.has_ended());
        let mut struck = None;
        if let Some(fault) = fault {
            let state = fault.step.heal().await;
            struck = state.evidence.map(|_| (fault.id, state.further_resets > 0));
        }
        let at = self.runner.mark_journal().await;
        let strike = struck.map(|(id, has_second_reset)| Strike {
            was_waited_out,
            has_second_reset,
            has_error: error.is_some(),
            ..sequel(self.runner.journal().since(block.entered_at), id)
        });
        Left { at, strike, error }
    }

    pub(super) async fn leave_block(&self, error: Option<String>) -> Result<Json, Refusal> {
        let Some(block) = self.with_each_call(|it| it.block.clone())? else {
            return refuse("no block has begun");
        };
        // A call without an answer may still be on its way to the proxy.
        tokio::time::sleep(Duration::from_millis(2)).await;
        let left = self.end_block(&block, error).await;
        let is_struck = left.strike.is_some();
        let omitted = left.at.omitted.saturating_sub(block.entered_at.omitted);
        self.with_each_call(|it| it.block.as_mut().map(|block| block.left = Some(left)))?;
        if !is_struck {
            self.learn_points(block.entered_at, omitted)?;
        }
        Ok(json!({"struck": is_struck}))
    }

    fn learn_points(&self, entered_at: Mark, omitted: u64) -> Result<(), Refusal> {
        let calls = self.runner.journal().since(entered_at).to_vec();
        if self.with_each_call(|it| it.limit.is_none())? {
            check_first_block(&calls)?;
        }
        let are_apart = !self.plan.target.existing_servers().given().is_empty();
        let links = self.runner.call_links();
        self.with_each_call(|it| {
            let agenda = &it.sweep.agenda;
            let setting =
                Setting { links, are_apart, is_bare: agenda.selection.is_bare, known: &agenda.known.points };
            let found = points::of(&calls, omitted, &setting);
            it.sweep.learn(found);
        })
    }

    fn note_later_writes(&self, left_at: Mark) -> Result<(), Refusal> {
        let journal = self.runner.journal();
        let writes = journal
            .since(left_at)
            .iter()
            .filter(|call| call.nature() == Nature::Write && !call.is_empty_commit);
        self.with_each_call(|it| it.sweep.later_writes.extend(writes.map(|call| call.call.clone())))
    }

    pub(super) async fn end_trial(
        &self,
        failure: Option<ReportedFailure>,
        has_hung: bool,
    ) -> Result<Json, Refusal> {
        let left = match self.with_each_call(|it| it.block.take())? {
            Some(Block { left: Some(left), .. }) => Some(left),
            Some(block) => Some(self.end_block(&block, None).await),
            None => None,
        };
        let first_limit = HANG_MARGIN.max(self.plan.op_timeout) + HANG_FACTOR * self.age_of_test();
        self.with_each_call(|it| _ = it.limit.get_or_insert(first_limit))?;
        let has_error = left.as_ref().is_none_or(|left| left.error.is_some());
        let was_refused = has_error && !has_hung && failure.as_ref().is_some_and(|it| !it.is_crash);
        let ending = match failure {
            _ if has_hung => Ending::Hung(self.with_each_call(|it| it.limit())?),
            Some(failure) => {
                Ending::Failed { message: failure.message, line: failure.line, is_crash: failure.is_crash }
            }
            None => Ending::Passed,
        };
        let calls = self.call_list().await;
        if let Some(left) = left.as_ref().filter(|left| left.strike.is_none()) {
            self.note_later_writes(left.at)?;
        }
        let (strike, error) = left.map(|left| (left.strike, left.error)).unwrap_or_default();
        let now = self.recorder.now();
        let began = self.with_each_call(|it| std::mem::replace(&mut it.began, now))?;
        let trial = Trial { strike, span: (began, now), ending, error, was_refused, calls };
        if !self.with_each_call(|it| it.sweep.advance(trial))? {
            return self.with_each_call(|it| json!({"again": false, "failed": it.sweep.shown_trial()}));
        }
        self.end_faults().await;
        if self.state.borrow().faults.iter().any(|fault| fault.of_trial.is_none()) {
            self.recover().await?;
        }
        tokio::time::sleep(self.with_each_call(|it| it.sweep.pause())?).await;
        self.state.borrow_mut().faults.clear();
        self.runner.clear_journal().await;
        self.with_each_call(|it| json!({"again": true, "limit": it.limit().as_secs_f64()}))
    }
}
