//! Runs one step: waits for its trigger, then injects, holds and heals its fault.

use std::sync::PoisonError;
use std::time::Duration;

use results::nemesis::events::{Action, EventOutcome, FaultEvent};
use results::nemesis::{CONFIRMED_AFTER, NO_EFFECT};
use serde_json::{Value as Json, json};
use tokio::sync::watch;
use tokio::time::Instant;

use super::events::{describe, narrow_to_affected};
use super::outcome::{Healing, Injection};
use super::{FaultRunner, drills, selection, triggers};
use crate::nemesis::any::AnyFault;
use crate::nemesis::mechanism::Mechanism;
use crate::nemesis::schedule::AnyStep;
use crate::nemesis::simulated;

/// The pause before a skipped injection is retried.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

impl FaultRunner {
    /// Injects a fault, holds it for its duration and heals it. Returns whether it took effect.
    pub(super) async fn run_step(
        &self,
        step: AnyStep,
        waited: Duration,
        mut stop: watch::Receiver<bool>,
    ) -> bool {
        // Waiting for a trigger does not move the end, so a step never overlaps the next one of its
        // class.
        let mut end = Instant::now() + Duration::from_millis(step.for_ms);
        let mut seen_at = None;
        if let Some(trigger) = &step.after {
            let triggered = async {
                triggers::wait_for(&self.cluster, trigger).await;
                seen_at = Some(Instant::now());
                if step.delay_ms > 0 {
                    tokio::time::sleep(Duration::from_millis(step.delay_ms)).await;
                }
            };
            let seen = tokio::select! {
                biased;
                seen = tokio::time::timeout_at(end, triggered) => seen.is_ok(),
                _ = stop.wait_for(|stop| *stop) => false,
            };
            if !seen {
                let reason = format!("the trigger `{trigger}` did not occur during this step");
                self.report_install(&step, &step.fault, Injection::Skipped(reason), None);
                return false;
            }
        }
        // A drill or a command acts long before its effect is confirmed.
        self.show_change(
            &step,
            Some(if matches!(step.fault, AnyFault::Rolling(_)) { "in progress" } else { "starting" }),
        );
        let half = end - Duration::from_millis(step.for_ms / 2);
        let (fault, mut injection, began) = self.inject_with_retries(half, &step, &stop).await;
        if let (Some(seen_at), Injection::Installed(Json::Object(evidence))) = (seen_at, &mut injection) {
            let took_ms = seen_at.elapsed().as_secs_f64() * 1000.0;
            evidence.insert("in_force_ms_after_trigger".to_owned(), json!(took_ms));
        }
        if let (false, Injection::Installed(Json::Object(evidence))) = (waited.is_zero(), &mut injection) {
            evidence.insert("waited_for_system_ms".to_owned(), json!(waited.as_millis() as u64));
        }
        if let (Some(began), Injection::Installed(Json::Object(evidence))) = (began, &mut injection) {
            // These three disturb the system from their start. The others are certain only once confirmed.
            let acts_at_once =
                matches!(fault, AnyFault::Command(_) | AnyFault::Drill(_) | AnyFault::Rolling(_));
            let name = if acts_at_once { "seen_after_ms" } else { CONFIRMED_AFTER };
            evidence.insert(name.to_owned(), json!(self.recorder.now().saturating_sub(began) / 1_000_000));
        }
        if step.after.is_none() {
            // A slow injection must not use up the time in which clients are exposed to the fault.
            end = end.max(Instant::now() + Duration::from_millis(step.for_ms / 2));
        }
        let is_installed = matches!(injection, Injection::Installed(_));
        let mut again = 0;
        let is_skipped = injection.is_skipped();
        if !is_skipped {
            let label = format!("{} {}", fault.class(), fault.kind());
            self.active_faults.lock().unwrap_or_else(PoisonError::into_inner).insert(step.id, label);
        }
        self.show_change(&step, None);
        self.report_install(&step, &fault, injection, began);
        if is_skipped {
            return false;
        }
        tokio::select! {
            biased;
            () = self.hold_any(end, &step, &fault, &mut again) => {}
            _ = stop.wait_for(|stop| *stop) => {}
        }
        self.show_change(&step, Some("healing"));
        let healing_began = self.recorder.now();
        let mut healing = self.heal_any(step.id, &fault).await;
        if again > 0 {
            healing.evidence["killed_again"] = json!(again);
        }
        self.active_faults.lock().unwrap_or_else(PoisonError::into_inner).remove(&step.id);
        self.show_change(&step, None);
        let took_effect = is_installed && healing.evidence[NO_EFFECT].is_null();
        let (outcome, evidence) = healing.into_record();
        let event = FaultEvent { began: Some(healing_began), ..describe(step.id, Action::Heal, &fault) };
        self.note(fault.class(), &event, outcome, evidence);
        took_effect
    }

    fn show_change(&self, AnyStep { id, fault, .. }: &AnyStep, change: Option<&str>) {
        let mut changing = self.changing_faults.lock().unwrap_or_else(PoisonError::into_inner);
        match change {
            Some(change) => changing.insert(*id, format!("{} {} ({change})", fault.class(), fault.kind())),
            None => changing.remove(id),
        };
    }

    /// Injects the fault, retrying until `deadline` while it is skipped. The cause is often temporary,
    /// such as an election or servers that another fault keeps down. Also returns the time at which the
    /// injection began.
    async fn inject_with_retries(
        &self,
        deadline: Instant,
        step: &AnyStep,
        stop: &watch::Receiver<bool>,
    ) -> (AnyFault, Injection, Option<u64>) {
        loop {
            let (mut fault, mut began) = (step.fault.clone(), None);
            let injection = self.inject_any(step, &mut fault, &mut began, deadline, stop).await;
            if !matches!(injection, Injection::Skipped(_)) || *stop.borrow() || Instant::now() >= deadline {
                return (fault, injection, began);
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Resolves the nodes of `fault` and injects it.
    async fn inject_any(
        &self,
        step: &AnyStep,
        fault: &mut AnyFault,
        began: &mut Option<u64>,
        deadline: Instant,
        stop: &watch::Receiver<bool>,
    ) -> Injection {
        if let Some(reason) = simulated::refusal(fault).filter(|_| serving::simulator::is_active()) {
            return Injection::Refused(reason.to_owned());
        }
        if let AnyFault::Command(named) | AnyFault::Drill(named) = fault {
            // A second fault could take down what is left of the user's cluster.
            if self.commands.has_unhealed() {
                return Injection::Refused("an earlier command fault was not healed".to_owned());
            }
            if let (Some(aim), None) = (named.aim, &named.nodes)
                && named.nodes.insert(selection::select(&self.cluster, aim).await).is_empty()
            {
                return Injection::Skipped(format!("no node matches `{aim}`"));
            }
        }
        // A fault for a client may wait for an operation to interrupt.
        let now = self.recorder.now();
        *began = (!matches!(fault, AnyFault::PauseClient(_) | AnyFault::KillClient(_))).then_some(now);
        match fault {
            AnyFault::Basic(fault) => {
                *fault = selection::resolve(&self.cluster, step.id, fault.clone()).await;
                // An armed failpoint does nothing until the server reaches it.
                *began = (!matches!(fault.mechanism(), Mechanism::Failpoint(_))).then(|| self.recorder.now());
                self.inject(step, fault, deadline, stop).await
            }
            AnyFault::Command(fault) => self.begin_command(step.id, fault, began.insert(now), stop).await,
            AnyFault::Drill(drill) => drills::perform(&self.cluster, drill).await,
            AnyFault::Rolling(fault) => self.restart_in_turn(step, fault, stop).await,
            AnyFault::Process(fault) => self.begin_process_fault(step, fault).await,
            AnyFault::PauseClient(fault) => self.clients.pause(step.id, fault).await,
            AnyFault::KillClient(fault) => self.clients.kill(fault).await,
        }
    }

    async fn hold_any(&self, end: Instant, step: &AnyStep, fault: &AnyFault, again: &mut u64) {
        match fault {
            AnyFault::Basic(fault) => self.hold_until(end, step, fault, again).await,
            // The duration is compared with leases and timeouts, so a slow injection must not shorten it.
            AnyFault::Command(_) | AnyFault::PauseClient(_) | AnyFault::Process(_) => {
                tokio::time::sleep(Duration::from_millis(step.for_ms)).await
            }
            AnyFault::Drill(_) | AnyFault::KillClient(_) => tokio::time::sleep_until(end).await,
            AnyFault::Rolling(_) => {}
        }
    }

    async fn heal_any(&self, id: u64, fault: &AnyFault) -> Healing {
        match fault {
            AnyFault::Basic(fault) => self.heal(id, fault).await,
            AnyFault::Command(fault) => self.end_command(id, fault).await,
            AnyFault::Process(fault) => self.end_process_fault(id, fault).await,
            AnyFault::PauseClient(_) => self.clients.resume(id).await,
            AnyFault::Drill(_) | AnyFault::Rolling(_) | AnyFault::KillClient(_) => {
                Healing::done(json!({"nothing_to_undo": true}))
            }
        }
    }

    pub(super) fn report_install(
        &self,
        step: &AnyStep,
        fault: &AnyFault,
        injection: Injection,
        began: Option<u64>,
    ) {
        let (outcome, evidence) = injection.into_record();
        let mut event = FaultEvent { began, ..describe(step.id, Action::Install, fault) };
        if outcome == EventOutcome::Installed && matches!(fault, AnyFault::Basic(_) | AnyFault::Process(_)) {
            narrow_to_affected(&mut event, &evidence);
        }
        self.note(fault.class(), &event, outcome, evidence);
    }
}
