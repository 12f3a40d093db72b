//! Injects and heals the faults of a test, and waits until the system has recovered from them.

use std::sync::Arc;
use std::time::Duration;

use machines::nodes::cluster::futures_all;
use results::internal::{NETWORK_CALL, RecoveryWait, Sought};
use serde_json::{Value as Json, json};

use super::{Refusal, Session, refuse};
use crate::engine::run::failure::ExecuteError;
use crate::faults::runner::journal::Mark;
use crate::faults::runner::variations::Variation;
use crate::faults::runner::{Demanded, Problem, StepState};
use crate::faults::{FaultClass, Step};

/// Each injection and healing takes time in proportion to this.
const MAX_ACTIVE: usize = 100;

#[derive(Clone)]
pub(super) struct TestFault {
    pub(super) id: u64,
    /// As the test wrote it.
    pub(super) text: String,
    pub(super) step: Demanded,
    pub(super) planned: Step,
    pub(super) injected_at: Mark,
    pub(super) healed_at: Option<Mark>,
    /// Set if it is that of `each_call`, which names a point that is not reached, and does not complain.
    pub(super) of_trial: Option<OfTrial>,
    /// Whether the test has asked for its end, and so learns how that went.
    is_settled: bool,
    /// When an error left its block, if it was still in force then.
    pub(super) aborted_at: Option<u64>,
}

/// How the fault of a trial differs from the entry that it builds on.
#[derive(Clone, Copy)]
pub(super) struct OfTrial {
    pub(super) variation: Option<Variation>,
    /// It heals itself this long after it has struck.
    pub(super) bound: Option<Duration>,
    /// Describes it in the list of calls.
    pub(super) effect: Option<&'static str>,
}

/// Why a fault may have tested nothing.
pub(super) enum Miss {
    /// The test could not have done better.
    Doubt(String),
    /// The test may have noticed the fault, but seems to mean another one.
    Warning(String),
    /// Nothing could notice it. A test that is about just that, as one that proves a cache hit is, must say so.
    Unnoticed(String),
    Failure(String),
}

impl TestFault {
    /// Returns whether a selector has picked its nodes.
    pub(super) fn is_aimed(&self) -> bool {
        self.planned.fault.selector().is_some()
    }

    pub(super) fn uncertainty(&self) -> Option<String> {
        let call: results::internal::CaughtCall =
            serde_json::from_value(self.step.state().evidence?.get_mut(NETWORK_CALL)?.take()).ok()?;
        call.is_uncertain.then(|| {
            format!(
                "a fault struck a call to {} that it may not have finished; Stormglass cannot tell under TLS, in an \
                 unknown protocol or in an endless answer",
                call.callee
            )
        })
    }

    fn complaint(&self, state: &StepState) -> Option<String> {
        let text = &self.text;
        Some(match state.problem.as_ref().filter(|_| self.of_trial.is_none())? {
            Problem::NoEffect(reason) => format!("the fault `{text}` did not take effect: {reason}"),
            Problem::MetNoTraffic => format!(
                "the fault `{text}` affected no connection; send a request while it is active, to an address that \
                 Stormglass has given"
            ),
            Problem::NotHealed(reason) => format!("the fault `{text}` was not healed: {reason}"),
        })
    }
}

impl Session<'_> {
    pub(super) fn has_active_fault(&self) -> bool {
        self.active_faults() > 0
    }

    /// Returns the oldest fault that has not ended, as it was written.
    pub(super) fn active_fault(&self) -> Option<String> {
        let state = self.state.borrow();
        state.faults.iter().find(|fault| !fault.step.has_ended()).map(|fault| fault.text.clone())
    }

    fn active_faults(&self) -> usize {
        self.state.borrow().faults.iter().filter(|fault| !fault.step.has_ended()).count()
    }

    pub(super) async fn inject(&self, entry: &str, when: Option<&str>) -> Result<Json, Refusal> {
        let (id, begun) = self.begin_fault(entry, when, None).await?;
        Ok(json!({"fault": id, "nodes": begun.nodes, "evidence": begun.evidence}))
    }

    pub(super) async fn inject_for_trial(
        &self,
        entry: &str,
        when: &str,
        of_trial: OfTrial,
    ) -> Result<u64, Refusal> {
        let (id, _) = self.begin_fault(entry, Some(when), Some(of_trial)).await?;
        for fault in self.state.borrow_mut().faults.iter_mut().filter(|fault| fault.id == id) {
            fault.of_trial = Some(of_trial);
        }
        Ok(id)
    }

    async fn begin_fault(
        &self,
        entry: &str,
        when: Option<&str>,
        of_trial: Option<OfTrial>,
    ) -> Result<(u64, StepState), Refusal> {
        let injected_at = self.runner.mark_journal().await;
        let most = if self.plan.takes_turns { 1 } else { MAX_ACTIVE };
        if self.active_faults() >= most {
            return refuse(format!("the limit of active faults is {most} here; heal one first"));
        }
        let trigger = when.map(str::parse).transpose().or_else(|error| refuse(format!("`when`: {error}")))?;
        let number = self.state.borrow().faults.len() as u64;
        let id = self.state.borrow().next_fault;
        let mut step = Step { id, ..self.plan.step_for_test(self.driven, entry, trigger, number)? };
        if let Some(bound) = of_trial.and_then(|it| it.bound) {
            step.full_length = true;
            step.for_ms = bound.as_millis() as u64;
        }
        if let Some(variation) = of_trial.and_then(|it| it.variation) {
            self.runner.vary(id, variation);
        }
        let class = step.fault.class();
        let fault = TestFault {
            id,
            text: when.map_or_else(|| entry.to_owned(), |when| format!("{entry} {when}")),
            planned: step.clone(),
            injected_at,
            healed_at: None,
            // A trial whose fault cannot be set must complain.
            of_trial: None,
            step: self.runner.demand(step, self.fault_runtime),
            is_settled: false,
            aborted_at: None,
        };
        {
            let mut state = self.state.borrow_mut();
            state.next_fault += 1;
            state.is_disturbed = true;
            state.faults.push(fault.clone());
        }
        let begun = fault.step.begun().await;
        if let Some(complaint) = fault.complaint(&begun) {
            fault.step.heal().await;
            self.state.borrow_mut().faults.retain(|other| other.id != id);
            return refuse(complaint);
        }
        self.driven.link.notes().classes.insert(class.name());
        Ok((id, begun))
    }

    /// Notes the end of the faults that have just been healed, and judges those that leave no traces.
    async fn note_healing(&self) {
        let now = self.runner.mark_journal().await;
        let mut healed = Vec::new();
        for fault in &mut self.state.borrow_mut().faults {
            if fault.healed_at.is_none() && fault.step.has_ended() {
                fault.healed_at = Some(now);
                healed.push(fault.clone());
            }
        }
        let misses = Vec::from_iter(
            healed.iter().filter(|it| !it.leaves_traces()).flat_map(|fault| self.misses(fault)),
        );
        self.state.borrow_mut().misses.extend(misses);
    }

    /// Returns one fault, or else all, unless the test knows that they have ended. Another request may still wait
    /// for their end.
    fn settle(&self, id: Option<u64>) -> Vec<TestFault> {
        let mut taken = Vec::new();
        for fault in &mut self.state.borrow_mut().faults {
            let is_over = fault.is_settled && fault.step.has_ended();
            if id.is_none_or(|id| id == fault.id) && !is_over {
                fault.is_settled = true;
                taken.push(fault.clone());
            }
        }
        taken
    }

    /// A fault with a length first lasts that long.
    pub(super) async fn heal(&self, id: Option<u64>) -> Result<Json, Refusal> {
        let heal = async |fault: TestFault| {
            let has_begun = fault.planned.after.is_none() || fault.step.state().evidence.is_some();
            if fault.planned.full_length && has_begun && fault.of_trial.is_none() {
                fault.step.ended().await;
            }
            let state = fault.step.heal().await;
            // Only its restart policy heals a crash, and another fault may keep the process from starting.
            if fault.planned.fault.class() == FaultClass::Crash
                && !self.has_active_fault()
                && let Some(reason) = self.runner.restarts.await_stable(&[], self.plan.recovery_limit).await
            {
                return Some(format!("the fault `{}` was not healed: {reason}", fault.text));
            }
            fault.complaint(&state)
        };
        let complaints = futures_all(self.settle(id).into_iter().map(heal)).await;
        self.note_healing().await;
        complaints.into_iter().flatten().next().map_or_else(|| Ok(self.effect_of(id)), refuse)
    }

    fn effect_of(&self, id: Option<u64>) -> Json {
        let state = self.state.borrow().faults.iter().find(|it| Some(it.id) == id).map(|it| it.step.state());
        state.map_or(json!({}), |state| json!({"nodes": state.nodes, "evidence": state.evidence}))
    }

    /// Heals at once. A complaint would hide the error of the test, so it waits for the test's end: the test may have
    /// expected that error.
    pub(super) async fn abort(&self, id: Option<u64>) -> Result<Json, Refusal> {
        self.state.borrow_mut().is_abandoned |= id.is_none();
        let mut steps = Vec::new();
        for fault in &mut self.state.borrow_mut().faults {
            if id.is_none_or(|id| id == fault.id) && !fault.step.has_ended() {
                fault.aborted_at = Some(self.recorder.now());
                steps.push(fault.step.clone());
            }
        }
        futures_all(steps.iter().map(Demanded::heal)).await;
        self.note_healing().await;
        Ok(self.effect_of(id))
    }

    /// Heals every fault at once. Keeps what is wrong with them, as far as the test does not know it yet.
    pub(super) async fn end_faults(&self) {
        let unsettled = self.settle(None);
        futures_all(unsettled.iter().map(|fault| fault.step.heal())).await;
        self.note_healing().await;
        let complaints = unsettled.iter().filter_map(|fault| fault.complaint(&fault.step.state()));
        let mut misses = Vec::from_iter(complaints.map(Miss::Failure));
        for fault in &self.state.borrow().faults {
            misses.extend(fault.uncertainty().map(Miss::Doubt));
            if fault.leaves_traces() {
                misses.extend(self.misses(fault));
            }
        }
        self.state.borrow_mut().misses.extend(misses);
    }

    pub(super) async fn recover(&self) -> Result<Json, Refusal> {
        self.state.borrow_mut().is_abandoned = false;
        self.heal(None).await?;
        if let Some(reason) = self.await_health(&[]).await {
            return refuse(format!("the system did not recover: {reason}"));
        }
        self.expected_crashes.end_grace();
        Ok(json!({}))
    }

    /// Also starts the servers that have crashed, which `recover` must not hide from a test.
    pub(in crate::engine::run) async fn restore(&self) -> Result<RecoveryWait, ExecuteError> {
        let began = self.recorder.now();
        let states = futures_all(self.plan.nodes.iter().map(|node| self.cluster.server_state(node))).await;
        let has_exit = states.iter().flatten().any(|state| state.end.is_some());
        let is_disturbed = has_exit || self.state.borrow().is_disturbed;
        let problem = if is_disturbed { self.heal_all().await? } else { None };
        self.state.borrow_mut().is_disturbed = problem.is_some();
        let seconds = Some(self.recorder.now().saturating_sub(began) as f64 / 1e9);
        Ok(RecoveryWait { seconds, awaited: Sought::Nodes(problem) })
    }

    /// Returns why the system has not recovered. It is not to blame for a fault that the harness failed to heal.
    async fn heal_all(&self) -> Result<Option<String>, ExecuteError> {
        let runner = Arc::clone(self.runner);
        let unhealed = self.fault_runtime.spawn(async move { runner.heal_all().await }).await?;
        if !unhealed.ours.is_empty() {
            return Err(ExecuteError::Unhealed(unhealed.ours.join("; ")));
        }
        Ok(match unhealed.servers.first() {
            Some(problem) => Some(problem.clone()),
            None => self.await_health(&unhealed.lost).await,
        })
    }

    /// Waits until every server is ready and stays up, and a failover has ended. Otherwise says what is missing.
    async fn await_health(&self, lost: &[String]) -> Option<String> {
        let limit = self.plan.recovery_limit;
        if let Some(unready) = self.cluster.unready_member(limit).await {
            return Some(unready);
        }
        if let Some(unstable) = self.runner.restarts.await_stable(lost, limit).await {
            return Some(unstable);
        }
        if let Err(unsettled) = self.settled.wait(lost, limit, self.progress).await {
            return Some(unsettled.reason);
        }
        let named = self.state.borrow().named_ports.clone();
        for ((node, port), entrance) in named.iter().filter(|((node, _), _)| !lost.contains(node)) {
            if !self.opens(entrance).await {
                return Some(format!("{node} accepts no connection on port {port}"));
            }
        }
        self.proxy?.probe(&[]).await;
        None
    }
}
