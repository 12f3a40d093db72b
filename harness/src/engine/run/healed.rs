//! The recovery phase, which decides whether the system works again after all faults are healed.

use std::time::Duration;

use machines::interrupt::Interrupt;
use machines::nodes::Cluster;
use results::internal::{Awaited, StuckPart, StuckPartEvent};
use results::run_results::Recovery;
use workloads::Generator;

use super::failure::ExecuteError;
use super::load::Load;
use super::parts;
use super::progress::Progress;
use super::rate::Rate;
use super::recovery::{UntilServing, WithHolders, is_excused};
use super::releases::{SharedLoad, UntilReleased};
use crate::engine::patience::Patience;
use crate::engine::plan::Plan;
use crate::faults::FaultRunner;
use crate::faults::runner::expected_crashes::ExpectedCrashes;
use crate::faults::runner::{Unhealed, record_event};
use crate::recorder::Recorder;

/// Enough for the clients to record their errors.
const WAIT_WITHOUT_SERVERS: Duration = Duration::from_secs(1);

/// New clients get this long, and two timeouts, to show that only the old ones are broken.
const WAIT_FOR_NEW_CLIENTS: Duration = Duration::from_secs(2);

/// A run whose faults are healed.
pub(super) struct Healed<'a> {
    pub(super) plan: &'a Plan,
    pub(super) cluster: &'a Cluster,
    pub(super) runner: &'a FaultRunner,
    pub(super) recorder: &'a Recorder,
    pub(super) progress: &'a Progress,
    pub(super) expected_crashes: &'a ExpectedCrashes,
    pub(super) interrupt: &'a Interrupt,
    pub(super) patience: &'a Patience,
    pub(super) rate: Rate,
    /// Whether every server has exited for good.
    pub(super) is_dead: bool,
}

impl Healed<'_> {
    /// Records and returns whether clients are served again and every part of the system stays up. A worker
    /// or a library object that is stuck is recorded too, but the final phase can do without it.
    pub(super) async fn recover(
        &self,
        load: &mut Load,
        generator: WithHolders,
        blocking: Option<SharedLoad>,
        unhealed: &Unhealed,
    ) -> Result<bool, ExecuteError> {
        let began = self.recorder.now();
        let is_serving = self.await_clients(load, generator, blocking, unhealed).await?;
        if self.runner.parts.failure().is_some() {
            parts::record_failure(self.runner, self.recorder);
            return Ok(is_serving);
        }
        let unstable = tokio::select! {
            biased;
            () = self.interrupt.raised() => return Ok(is_serving),
            unstable = self.lastingly_unstable_node(unhealed, is_serving) => unstable,
        };
        let failed_upgrade = self.runner.failed_upgrade().await;
        if let Some(event) = &failed_upgrade {
            record_event(self.recorder, event);
        }
        let Some(reason) = failed_upgrade.map(|event| event.reason()).or(unstable) else {
            return Ok(is_serving);
        };
        let seconds = Some(self.recorder.now().saturating_sub(began) as f64 / 1e9);
        record_event(self.recorder, &Recovery { recovered: Some(false), seconds, reason });
        Ok(false)
    }

    /// Waits longer only if the clients are served. Otherwise the run has done so for them.
    async fn lastingly_unstable_node(&self, unhealed: &Unhealed, is_serving: bool) -> Option<String> {
        let unstable = self.unstable_node(unhealed, self.plan.recovery_limit).await?;
        if is_serving
            && let Some(limit) =
                self.patience.longer_wait(Awaited::Recovery, self.recorder, self.interrupt).await
        {
            return self.unstable_node(unhealed, limit).await;
        }
        Some(unstable)
    }

    /// Waits until every node stays up and is ready. Otherwise describes one that is not.
    async fn unstable_node(&self, unhealed: &Unhealed, limit: Duration) -> Option<String> {
        match self.cluster.unready_member(limit).await {
            None => self.runner.restarts.await_stable(&unhealed.lost, limit).await,
            unready => unready,
        }
    }

    /// Returns whether damaged files explain that the system, or one of its roles, does not work.
    fn is_excused(&self, unhealed: &Unhealed) -> bool {
        let is_role_excused = |role: &targets::internal::Role| {
            let lost = unhealed.lost.iter().filter(|node| role.has(node)).cloned().collect();
            is_excused(&Unhealed { lost, ..unhealed.clone() }, role.nodes.len())
        };
        is_excused(unhealed, self.cluster.names().len())
            || self.plan.target.roles().iter().any(is_role_excused)
    }

    /// Continues the workload until every client has succeeded or the recovery
    /// limit passes. Clients whose home node is in `lost` are exempt. Records the outcome and returns
    /// whether the system recovered.
    async fn await_clients(
        &self,
        load: &mut Load,
        WithHolders { load: generator, holders, changes }: WithHolders,
        blocking: Option<SharedLoad>,
        unhealed @ Unhealed { lost, servers, .. }: &Unhealed,
    ) -> Result<bool, ExecuteError> {
        let names = self.cluster.serving();
        let home_node = |thread: &u32| names.get(*thread as usize % names.len().max(1));
        let all = self.plan.concurrency;
        let asked = if self.plan.workload.takes_turns() { all.min(names.len() as u32) } else { all };
        let required = (0..asked).filter(|thread| home_node(thread).is_none_or(|home| !lost.contains(home)));
        let mut until_serving = UntilServing::new(generator, required).with_changes(changes);
        let needs_one = self.plan.target.about().may_serve_on_one_node;
        if needs_one {
            until_serving = until_serving.taking_one();
        } else if self.plan.workload.takes_turns() {
            until_serving = until_serving.taking_turns(names.len() as u32).with_holders(holders);
        }
        let clients = until_serving.waiting();
        let began = self.recorder.now();
        let mut is_read_only = false;
        if clients > 0 {
            let limit = self.plan.recovery_limit;
            self.run_for(limit, load, &mut until_serving, blocking.clone()).await?;
            if until_serving.served_at().is_none() && self.was_start_delayed(began).await {
                self.run_for(limit, load, &mut until_serving, blocking.clone()).await?;
            }
            is_read_only = self.end_wait(&mut until_serving, began);
            let is_late = is_read_only || until_serving.served_at().is_none();
            if is_late
                && !self.is_dead
                && !self.is_excused(unhealed)
                && let Some(limit) = load.longer_wait(self.patience, Awaited::Recovery, self.interrupt).await
            {
                self.run_for(limit, load, &mut until_serving, blocking.clone()).await?;
                is_read_only = self.end_wait(&mut until_serving, began);
            }
        }
        if self.interrupt.is_raised() && (is_read_only || until_serving.served_at().is_none()) {
            return Ok(false);
        }
        let now = self.recorder.now();
        let stuck = until_serving.refused();
        if stuck > 0 && !self.is_dead && !self.is_excused(unhealed) && self.runner.keeps_clients() {
            load.replace_clients()?;
            let limit = WAIT_FOR_NEW_CLIENTS + 2 * self.plan.op_timeout;
            self.run_for(limit, load, &mut until_serving, blocking).await?;
            if until_serving.served_at().is_some() {
                let seconds = now.saturating_sub(began) as f64 / 1e9;
                let part = StuckPart::Clients { stuck, all: clients };
                parts::record_stuck(&StuckPartEvent { part, since: began, seconds }, self.recorder);
                return Ok(true);
            }
        }
        let down = self.describe_damaged(lost).await;
        let served_at = until_serving.served_at().map(|_| began + until_serving.unavailable_for());
        let (recovered, at, reason) = match served_at.filter(|_| !is_read_only) {
            Some(at) if needs_one => (Some(true), at, "a client was served".to_owned()),
            Some(at) if lost.is_empty() => (Some(true), at, "every client was served".to_owned()),
            Some(at) => (Some(true), at, format!("{down}; the clients of the other nodes were served again")),
            None if self.is_excused(unhealed) => (None, now, down),
            None if is_read_only => (Some(false), now, "reads succeeded, but no change did".to_owned()),
            None => match (until_serving.refused(), until_serving.never_asked()) {
                (0, unasked) => {
                    (None, now, format!("{unasked} of {clients} clients had no operation to try"))
                }
                _ if needs_one => (Some(false), now, "no client had an ok operation".to_owned()),
                (refused, _) => {
                    let cause = servers.first().map(|error| format!(". {error}"));
                    let cause = cause.unwrap_or_default();
                    (Some(false), now, format!("{refused} of {clients} clients had no ok operation{cause}"))
                }
            },
        };
        let seconds = at.saturating_sub(began) as f64 / 1e9;
        record_event(self.recorder, &Recovery { recovered, seconds: Some(seconds), reason });
        Ok(recovered == Some(true))
    }

    /// Returns whether the clients are served, but the system has refused every change since `began`.
    fn end_wait(&self, until_serving: &mut UntilServing<impl Generator>, began: u64) -> bool {
        let is_read_only = until_serving.served_at().is_some() && until_serving.is_read_only_since(began);
        if !self.interrupt.is_raised() {
            until_serving.accept_held_locks(self.recorder.now());
        }
        is_read_only
    }

    async fn run_for(
        &self,
        limit: Duration,
        load: &mut Load,
        generator: &mut impl Generator,
        blocking: Option<SharedLoad>,
    ) -> Result<(), ExecuteError> {
        let limit = if self.is_dead { limit.min(WAIT_WITHOUT_SERVERS) } else { limit };
        let at_rate = self.rate.apply(generator, self.recorder.now(), limit);
        let mut until_released = UntilReleased::new(at_rate, &*self.plan.workload, blocking);
        load.run(&mut until_released, None, self.interrupt).await?;
        Ok(())
    }

    /// Waits for the containers whose restart their platform delays, because that time is not the system's.
    async fn was_start_delayed(&self, began: u64) -> bool {
        let since = Duration::from_nanos(self.recorder.now().saturating_sub(began));
        tokio::select! {
            biased;
            () = self.interrupt.raised() => false,
            was_delayed = self.cluster.await_delayed_starts(since) => was_delayed,
        }
    }

    /// Says what became of the servers that did not come back because their files were damaged.
    async fn describe_damaged(&self, nodes: &[String]) -> String {
        let mut states = Vec::new();
        for node in nodes {
            let Some(why) = self.expected_crashes.damage_reason(node) else { continue };
            if self.cluster.server_state(node).await.is_ok_and(|state| state.running) {
                let state = format!("{node} runs, but did not become ready after {why}");
                // A server that stops shows the damage to its operator. One that runs can hide it.
                self.progress.warn(self.recorder, &format!("{state}; its replica may never have caught up"));
                states.push(state);
            } else {
                states.push(format!("{node} does not start because {why}"));
            }
        }
        states.join("; ")
    }
}
