//! Runs one step: waits for its trigger, then injects, holds and heals its fault.

use std::sync::PoisonError;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use futures_util::future::OptionFuture;
use machines::nodes::links::ESCAPED;
use results::internal::{CONFIRMED_AFTER, PLACE};
use results::nemesis::NO_EFFECT;
use results::nemesis::events::{Action, EventOutcome, FaultEvent, WarningEvent};
use serde_json::{Value as Json, json};
use tokio::sync::watch;
use tokio::time::Instant;

use super::events::{describe, narrow_to_affected, record_event};
use super::outcome::{Injection, StepEnd};
use super::watchers::Problem;
use super::{FaultRunner, disk_evidence, selection, triggers};
use crate::faults::fault::Fault;
use crate::faults::mechanism::Mechanism;
use crate::faults::schedule::Step;
use crate::faults::{Trigger, simulated};

/// The pause before a skipped injection is retried.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// How much longer a step waits for a job, because a worker may still be starting or reconnecting after a fault.
/// A step whose length the user gave waits as long for any trigger, since that length may be short.
const LONGER_WAIT: Duration = Duration::from_secs(10);
/// Stands for no limit, in a step that its caller ends.
const ENDLESS: Duration = Duration::from_secs(365 * 86_400);
/// A service works if a change has succeeded that was sent at most this long ago.
const LATELY: Duration = Duration::from_secs(1);

impl FaultRunner {
    /// Performs a step, with the load held back if it asks for that.
    pub(super) async fn run_step(
        &self,
        step: Step,
        waited: Duration,
        stop: watch::Receiver<bool>,
    ) -> StepEnd {
        if step.withholds_writes
            && let Some(withholding) = self.withhold_writes().await
        {
            let mut fault = Box::pin(self.run_fault(step, waited, stop));
            return tokio::select! {
                biased;
                end = &mut fault => end,
                () = self.hand_over(withholding) => fault.await,
            };
        }
        let Some(_idle) = self.load.get().filter(|_| step.idle_ms > 0).map(|load| load.hold_back()) else {
            return self.run_fault(step, waited, stop).await;
        };
        let margin = Duration::from_millis(step.idle_ms);
        let mut stopped = stop.clone();
        let _ = tokio::time::timeout(margin, stopped.wait_for(|stop| *stop)).await;
        let end = self.run_fault(step, waited, stop).await;
        let _ = tokio::time::timeout(margin, stopped.wait_for(|stop| *stop)).await;
        end
    }

    /// Waits for `limit` if requests fail or hang. A circuit breaker that opens meanwhile may close again, so it gets
    /// at least as long again as it has needed since the fault `began`.
    async fn await_service(&self, began: Instant, limit: Duration) {
        let Some(load) = self.load.get() else { return };
        let is_served = || {
            let lately = self.recorder.now().saturating_sub(LATELY.as_nanos() as u64);
            load.has_served_since(lately) && !load.has_failing_operation()
        };
        if is_served() {
            return;
        }
        let served = async {
            while !is_served() {
                tokio::time::sleep(LATELY / 10).await;
            }
        };
        let end = Instant::now() + limit;
        if tokio::time::timeout_at(end, served).await.is_ok() {
            tokio::time::sleep_until(end.max(Instant::now() + began.elapsed())).await;
        }
    }

    /// Injects a fault, holds it for its duration and heals it.
    async fn run_fault(&self, mut step: Step, waited: Duration, mut stop: watch::Receiver<bool>) -> StepEnd {
        let turn =
            OptionFuture::from(self.turns.as_ref().map(|turns| turns.take(&self.cluster, &mut stop))).await;
        if let Some(Err(obstacle)) = &turn {
            self.report_install(&step, &step.fault, Injection::Skipped(obstacle.clone()), None);
            return StepEnd::WithoutEffect;
        }
        // Waiting for most triggers does not move the end, so that the next step of the class begins on time.
        let mut end = Instant::now() + Duration::from_millis(step.for_ms);
        let (mut seen_at, mut caught) = (None, None);
        let mut held_job = None;
        let mut held_call = None;
        let is_inside_request = step.is_inside_request();
        if is_inside_request {
            match self.catch_request(&mut step, &mut stop).await {
                Ok(call) => held_call = call,
                // A repetition that finds nothing left to try is no skipped fault.
                Err(_) if step.optional => return StepEnd::OutOfPoints,
                Err(skipped) => {
                    self.report_install(&step, &step.fault, skipped, None);
                    return StepEnd::OutOfPoints;
                }
            }
            end = Instant::now() + Duration::from_millis(step.for_ms);
        } else if step.after == Some(Trigger::Write) {
            held_call = self.catch_write(&mut step, &stop).await;
            end = Instant::now() + Duration::from_millis(step.for_ms);
        } else if let Some(point) = step.file_point().cloned() {
            match self.catch(&mut step, &point, &stop).await {
                Ok(server) => caught = Some(server),
                Err(reason) => {
                    self.report_install(&step, &step.fault, Injection::Skipped(reason), None);
                    return StepEnd::WithoutEffect;
                }
            }
            // The pacer makes the next step wait for this one.
            end = Instant::now() + Duration::from_millis(step.for_ms);
        } else if let Some(point) = step.call_point().cloned() {
            match self.catch_call(&mut step, &point, &stop).await {
                Ok(call) => held_call = Some(call),
                Err(skipped) => {
                    self.report_install(&step, &step.fault, skipped, None);
                    return StepEnd::WithoutEffect;
                }
            }
            end = Instant::now() + Duration::from_millis(step.for_ms);
        } else if let Some(trigger) = &step.after {
            let triggered = async {
                triggers::wait_for(&self.cluster, &*self.link_faults.links, trigger).await;
                if let Trigger::Job(point) = trigger {
                    held_job = self.jobs.catch(*point, step.fault.nodes().unwrap_or_default()).await;
                }
                if *trigger == Trigger::Lock {
                    let holder = triggers::holder(&self.parts).await;
                    triggers::aim_at_client(&mut step.fault, holder, &self.cluster);
                }
                seen_at = Some(Instant::now());
                if step.delay_ms > 0 {
                    tokio::time::sleep(Duration::from_millis(step.delay_ms)).await;
                }
            };
            let awaits_job = matches!(trigger, Trigger::Job(_));
            let limit = if awaits_job || step.full_length { end + LONGER_WAIT } else { end };
            let seen = tokio::select! {
                biased;
                seen = tokio::time::timeout_at(limit, triggered) => seen.is_ok(),
                _ = stop.wait_for(|stop| *stop) => false,
            };
            if !seen {
                let reason = format!("the trigger `{trigger}` did not occur during this step");
                self.report_install(&step, &step.fault, Injection::Skipped(reason), None);
                return StepEnd::Skipped;
            }
            if awaits_job || *trigger == Trigger::Lock {
                end = Instant::now() + Duration::from_millis(step.for_ms);
            }
        }
        // A drill or a command acts long before its effect is confirmed.
        self.show_change(
            &step,
            Some(if matches!(step.fault, Fault::Rolling(_)) { "in progress" } else { "starting" }),
        );
        let replaced = self.primaries_to_replace(&step).await;
        let half = end - Duration::from_millis(step.for_ms / 2);
        let now = self.recorder.now();
        let at_call =
            OptionFuture::from(held_call.as_ref().map(|call| self.inject_at_call(&step, call))).await;
        let (fault, mut injection, began) = match at_call.flatten() {
            Some(injection) => (step.fault.clone(), injection, Some(now)),
            None => self.inject_with_retries(half, &step, &stop).await,
        };
        if let Some(call) = held_call {
            self.release_call(&step, &fault, call, &mut injection).await;
        }
        if let Some(caught) = caught {
            self.release(&step, caught, &mut injection).await;
        }
        if let (Some(held), Injection::Installed(Json::Object(evidence))) = (held_job, &mut injection) {
            evidence.insert("inside_job".to_owned(), json!(held.job));
        }
        if let (Some(seen_at), Injection::Installed(Json::Object(evidence))) = (seen_at, &mut injection) {
            let took_ms = seen_at.elapsed().as_secs_f64() * 1000.0;
            evidence.insert("in_force_ms_after_trigger".to_owned(), json!(took_ms));
        }
        if let (false, Injection::Installed(Json::Object(evidence))) = (waited.is_zero(), &mut injection) {
            evidence.insert("waited_for_system_ms".to_owned(), json!(waited.as_millis() as u64));
        }
        if let (Some(began), Injection::Installed(Json::Object(evidence))) = (began, &mut injection) {
            // These three disturb the system from their start. The others are certain only once confirmed.
            let acts_at_once = matches!(fault, Fault::Command(_) | Fault::Drill(_) | Fault::Rolling(_));
            let name = if acts_at_once { "seen_after_ms" } else { CONFIRMED_AFTER };
            evidence.insert(name.to_owned(), json!(self.recorder.now().saturating_sub(began) / 1_000_000));
        }
        // A late call has its own length.
        let is_open_ended = self.watchers.has(step.id) && !(step.acts_on_one_call() && fault.has_delay());
        if is_open_ended {
            end = Instant::now() + ENDLESS;
        } else if step.full_length {
            end = Instant::now() + Duration::from_millis(step.for_ms);
        } else if step.after.is_none() {
            // A slow injection must not use up the time in which clients are exposed to the fault.
            end = end.max(Instant::now() + Duration::from_millis(step.for_ms / 2));
        }
        let is_installed = matches!(injection, Injection::Installed(_));
        self.requests.is_struck.fetch_or(is_inside_request && is_installed, SeqCst);
        let mut again = 0;
        let early_end = injection.early_end();
        if early_end.is_none() {
            self.include_outside_client(&step, &fault);
            let label = format!("{} {}", fault.class(), fault.kind());
            self.active_faults.lock().unwrap_or_else(PoisonError::into_inner).insert(step.id, label);
        }
        self.show_change(&step, None);
        self.report_install(&step, &fault, injection, began);
        if let Some(end) = early_end {
            return end;
        }
        if step.keep_data {
            self.keep_data(step.id).await;
        }
        let held = async {
            if let Some(within_ms) = step.effect_within_ms {
                self.await_effect(step.id, within_ms, &replaced).await;
                end = Instant::now() + Duration::from_millis(step.for_ms);
            }
            self.hold(end, &step, &fault, &mut again).await;
            if step.until_served_ms > 0 {
                self.await_service(
                    end - Duration::from_millis(step.for_ms),
                    Duration::from_millis(step.until_served_ms),
                )
                .await;
            }
            if is_open_ended {
                tokio::time::sleep_until(end).await;
            }
        };
        tokio::select! {
            biased;
            () = held => {}
            _ = stop.wait_for(|stop| *stop) => {}
        }
        self.show_change(&step, Some("healing"));
        let healing_began = self.recorder.now();
        let mut healing = match step.acts_on_one_call() {
            true => self.heal_call(step.id).await,
            false => self.heal(step.id, &fault).await,
        };
        self.heal_files(&step, &fault, &mut healing).await;
        if let Some(connections) = self.own_connections.as_ref().filter(|_| self.outside_client.is_some()) {
            let has_met_test = connections.end_extension(step.id, &mut healing).await;
            // The probes that have verified a long delay can pass later, so only a delayed frame shows traffic.
            let frames = healing.evidence["counted_while_bad"]["frames"].as_object();
            let has_only_passed = frames.is_some_and(|frames| frames.keys().all(|name| name == "passed"));
            let is_delay = step.fault.kind() == "lag" || step.fault.kind() == "delay";
            self.watchers.note(step.id, |state| {
                state.has_met_test = has_met_test;
                state.has_met_nothing = !healing.evidence[NO_EFFECT].is_null() || is_delay && has_only_passed;
            });
        }
        if let Some(connections) = &self.own_connections {
            connections.reopen().await;
        }
        if let Some(error) = &healing.error {
            self.watchers.note(step.id, |state| state.problem = Some(Problem::NotHealed(error.clone())));
        }
        if again > 0 {
            healing.evidence["killed_again"] = json!(again);
        }
        self.active_faults.lock().unwrap_or_else(PoisonError::into_inner).remove(&step.id);
        self.show_change(&step, None);
        if healing.evidence[ESCAPED] == true {
            let how = healing.evidence[NO_EFFECT].as_str().unwrap_or_default();
            record_event(
                &self.recorder,
                &WarningEvent::new(format!(
                    "a {} does not count: {how}",
                    if step.network_fault().is_some() { "network fault" } else { "partition" }
                )),
            );
            self.watchers.note(step.id, |state| state.problem = Some(Problem::NoEffect(how.to_owned())));
        }
        let step_end = match is_installed {
            true if healing.evidence[NO_EFFECT].is_null() => StepEnd::TookEffect,
            true => StepEnd::Skipped,
            false => StepEnd::WithoutEffect,
        };
        let (outcome, evidence) = healing.into_record();
        let event = FaultEvent { began: Some(healing_began), ..describe(step.id, Action::Heal, &fault) };
        self.note(fault.class().name(), &event, outcome, evidence);
        step_end
    }

    fn show_change(&self, Step { id, fault, .. }: &Step, change: Option<&'static str>) {
        let mut changing = self.changing_faults.lock().unwrap_or_else(PoisonError::into_inner);
        self.requests.changes.fetch_add(1, SeqCst);
        match change {
            Some(doing) => changing
                .insert(*id, super::Change { fault: format!("{} {}", fault.class(), fault.kind()), doing }),
            None => changing.remove(id),
        };
    }

    /// Injects the fault, retrying until `deadline` while it is skipped. The cause is often temporary,
    /// such as an election or servers that another fault keeps down. Also returns the time at which the
    /// injection began.
    async fn inject_with_retries(
        &self,
        deadline: Instant,
        step: &Step,
        stop: &watch::Receiver<bool>,
    ) -> (Fault, Injection, Option<u64>) {
        loop {
            let (mut fault, mut began) = (step.fault.clone(), None);
            let injection = self.resolve_and_inject(step, &mut fault, &mut began, deadline, stop).await;
            if !matches!(injection, Injection::Skipped(_) | Injection::MetNoTraffic)
                || *stop.borrow()
                || Instant::now() >= deadline
            {
                return (fault, injection, began);
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Resolves the nodes of `fault` and injects it.
    async fn resolve_and_inject(
        &self,
        step: &Step,
        fault: &mut Fault,
        began: &mut Option<u64>,
        deadline: Instant,
        stop: &watch::Receiver<bool>,
    ) -> Injection {
        if let Some(reason) = simulated::refusal(fault).filter(|_| serving::simulator::is_active()) {
            return Injection::Refused(reason.to_owned());
        }
        if let Fault::Command(named) | Fault::Drill(named) = fault {
            // A second fault could take down what is left of the user's cluster.
            if self.commands.has_unhealed() {
                return Injection::Refused("an earlier command fault was not healed".to_owned());
            }
            if let (Some(aim), None) = (named.aim, &named.nodes)
                && named.nodes.insert(selection::select(&self.cluster, step, aim).await).is_empty()
            {
                return Injection::Skipped(format!("no node matches `{aim}`"));
            }
        }
        if fault.is_on_nodes() {
            *fault = selection::resolve(&self.cluster, step, fault.clone()).await;
        }
        let mut now = self.recorder.now();
        if let Fault::Process(process) = fault
            && process.nodes.is_none()
        {
            process.nodes = Some(selection::select(&self.cluster, step, process.aim).await);
        }
        let injection = self.inject(step, fault, &mut now, deadline, stop).await;
        // An armed failpoint does nothing until the server reaches it, and a fault for a client may wait for an
        // operation to interrupt.
        let acts_later = matches!(
            fault.mechanism(),
            Mechanism::Failpoint(_) | Mechanism::PauseClient(_) | Mechanism::KillClient(_)
        );
        *began = (!acts_later).then_some(now);
        injection
    }

    async fn hold(&self, end: Instant, step: &Step, fault: &Fault, again: &mut u64) {
        match fault {
            // The duration is compared with leases and timeouts, so a slow injection must not shorten it.
            Fault::Command(_) | Fault::PauseClient(_) | Fault::Process(_) => {
                tokio::time::sleep(Duration::from_millis(step.for_ms)).await
            }
            Fault::Drill(_) | Fault::KillClient(_) => tokio::time::sleep_until(end).await,
            Fault::Rolling(_) => {}
            Fault::Crash { .. } => {
                let restarted = self.restarts.await_running(fault.nodes().unwrap_or_default());
                let _ = tokio::time::timeout_at(end, restarted).await;
            }
            _ => self.hold_until(end, step, fault, again).await,
        }
    }

    pub(super) fn report_install(
        &self,
        step: &Step,
        fault: &Fault,
        injection: Injection,
        began: Option<u64>,
    ) {
        let known = match &injection {
            Injection::Installed(evidence) => Ok(evidence.clone()),
            Injection::MetNoTraffic => Err(Problem::MetNoTraffic),
            Injection::Skipped(reason) | Injection::Refused(reason) | Injection::Indeterminate(reason, _) => {
                Err(Problem::NoEffect(reason.clone()))
            }
        };
        let (outcome, evidence) = injection.into_record();
        for warning in disk_evidence::warnings(&evidence) {
            record_event(&self.recorder, &WarningEvent::new(warning));
        }
        let mut event = FaultEvent { began, ..describe(step.id, Action::Install, fault) };
        if outcome == EventOutcome::Installed && (fault.is_on_nodes() || matches!(fault, Fault::Process(_))) {
            narrow_to_affected(&mut event, &evidence);
        }
        let mut value = json!(event);
        if let Some(place) = step.place_name() {
            value[PLACE] = place.into();
        }
        self.note(fault.class().name(), &value, outcome, evidence);
        self.watchers.note(step.id, |state| {
            state.nodes = match fault {
                Fault::Partition { grudge: Some(partition), .. } => partition.smaller_side(),
                _ => event.nodes.flatten().unwrap_or_default(),
            };
            state.nodes.retain(|node| self.cluster.names().contains(node));
            match known {
                Ok(evidence) => state.evidence = Some(evidence),
                Err(problem) => state.problem = Some(problem),
            }
        });
    }
}
