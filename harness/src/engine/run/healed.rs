//! The recovery phase, which asks whether the system works again after all faults are healed, and records what it saw.

use std::time::Duration;

use machines::interrupt::Interrupt;
use machines::nodes::Cluster;
use results::internal::{
    Awaited, ClientsSeen, DamagedServer, OpenCall, PartSeen, RecoveryWait, ServersDown, Shares, Sought,
    StuckPart, StuckPartEvent, forgotten_calls,
};
use results::nemesis::NemesisLog;
use targets::clients::external::Programs;
use workloads::generator::per_second;
use workloads::{Generator, GeneratorExt};

use super::backlog::HeldBack;
use super::failure::ExecuteError;
use super::load::Load;
use super::parts;
use super::progress::Progress;
use super::rate::Rate;
use super::recovery::asking::{Claims, UntilSettled};
use super::recovery::rare_reads::WithRareReads;
use super::recovery::{UntilServing, WithHolders, waits};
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

/// The run asks for this long past the recovery limit, because only what fails after the limit has no excuse.
const PAST_THE_LIMIT: Duration = Duration::from_secs(1);

/// Bounds the rounds of asking if the workload has no more operations.
const MAX_ROUNDS: usize = 5;

/// A part with too few requests, or a system that sheds load, is asked for up to so many further limits.
const MAX_EXTENSIONS: usize = 3;
/// The requests at a lower rate. A broken system fails in an early batch.
const SLOW_BATCHES: [u64; 3] = [4, 10, 26];
const MIN_SLOW_RATE: f64 = 2.0;

/// A run whose faults are healed.
pub(super) struct Healed<'a> {
    pub(super) plan: &'a Plan,
    pub(super) cluster: &'a Cluster,
    pub(super) runner: &'a FaultRunner,
    pub(super) programs: &'a Programs,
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
        let Some(awaited) =
            failed_upgrade.map(Sought::Upgrade).or(unstable.map(|it| Sought::Nodes(Some(it))))
        else {
            return Ok(is_serving);
        };
        waits::record(self.recorder, Some(self.seconds_since(began)), awaited);
        Ok(false)
    }

    fn seconds_since(&self, time: u64) -> f64 {
        self.recorder.now().saturating_sub(time) as f64 / 1e9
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

    /// Continues the workload until every client has succeeded and every part has worked, or the recovery limit
    /// passes. Clients whose home node is in `lost` are exempt. Records the wait, and returns whether the clients
    /// are served.
    async fn await_clients(
        &self,
        load: &mut Load,
        WithHolders { load: mut generator, holders, changes }: WithHolders,
        blocking: Option<SharedLoad>,
        unhealed @ Unhealed { lost, .. }: &Unhealed,
    ) -> Result<bool, ExecuteError> {
        let mut down = self.servers_down(unhealed);
        let is_hopeless = self.is_dead || down.is_excuse();
        let names = self.cluster.serving();
        let home_node = |thread: &u32| names.get(*thread as usize % names.len().max(1));
        let all = load.clients();
        let asked = if self.plan.workload.takes_turns() { all.min(names.len() as u32) } else { all };
        let required = (0..asked).filter(|thread| home_node(thread).is_none_or(|home| !lost.contains(home)));
        let mut until_serving = UntilServing::new(&mut generator, required).with_changes(changes);
        if self.plan.gathers_evidence {
            until_serving = until_serving.sharing_turns();
        }
        let needs_one = self.plan.target.about().may_serve_on_one_node;
        if needs_one {
            until_serving = until_serving.taking_one();
        } else if self.plan.workload.takes_turns() {
            until_serving = until_serving.taking_turns(names.len() as u32).with_holders(holders);
        }
        let clients = until_serving.waiting();
        let began = self.recorder.now();
        let mut is_read_only = false;
        let mut served_after_shedding = None;
        if clients > 0 {
            let limit = self.plan.recovery_limit;
            self.run_for(limit, load, &mut until_serving, blocking.clone()).await?;
            if until_serving.served_at().is_none() && self.was_start_delayed(began).await {
                self.run_for(limit, load, &mut until_serving, blocking.clone()).await?;
            }
            is_read_only = self.end_wait(&mut until_serving, began);
            let is_late = is_read_only || until_serving.served_at().is_none();
            if is_late
                && !is_hopeless
                && let Some(limit) = load.longer_wait(self.patience, Awaited::Recovery, self.interrupt).await
            {
                self.run_for(limit, load, &mut until_serving, blocking.clone()).await?;
                is_read_only = self.end_wait(&mut until_serving, began);
            }
            let is_late = is_read_only || until_serving.served_at().is_none();
            if is_late
                && !is_hopeless
                && let Some(limit) = self.relieve(load)
            {
                until_serving.keep_first(load.clients(), self.recorder.now());
                self.run_for(limit, load, &mut until_serving, blocking.clone()).await?;
                is_read_only = self.end_wait(&mut until_serving, began);
                let is_served = !is_read_only && until_serving.served_at().is_some();
                served_after_shedding = is_served.then(|| load.clients());
            }
        }
        if self.interrupt.is_raised() && (is_read_only || until_serving.served_at().is_none()) {
            return Ok(false);
        }
        let now = self.recorder.now();
        let stuck = until_serving.refused();
        if stuck > 0 && !is_hopeless && self.runner.keeps_clients() {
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
        self.note_running(&mut down).await;
        let mut seen = ClientsSeen {
            clients,
            needs_one,
            served_after: until_serving.served_at().map(|_| until_serving.unavailable_for() as f64 / 1e9),
            unserved: until_serving.refused(),
            unasked: until_serving.never_asked(),
            refuses_changes: is_read_only,
            served_after_shedding,
            down,
            ..ClientsSeen::default()
        };
        let are_served = seen.are_served();
        let mut faults = NemesisLog::default();
        let has_shares = self.recorder.shares(|_| ()).is_some();
        if are_served
            && has_shares
            && served_after_shedding.is_none()
            && self.runner.parts.failure().is_none()
        {
            let claims =
                Claims { plan: self.plan, recorder: self.recorder, programs: self.programs, exempt: lost };
            let spent = Duration::from_nanos(now.saturating_sub(began));
            let rest = self.plan.recovery_limit.saturating_sub(spent).max(self.plan.recovery_limit / 2);
            faults = self.ask_for(rest, load, &mut generator, &claims, &mut seen).await?;
            if seen.has_broken_part(&faults)
                && let Some(more) = load.longer_wait(self.patience, Awaited::Recovery, self.interrupt).await
            {
                faults = self.ask_for(more, load, &mut generator, &claims, &mut seen).await?;
            }
            if seen.has_broken_part(&faults)
                && let Some(more) = self.relieve(load)
            {
                faults = self.ask_for(more, load, &mut generator, &claims, &mut seen).await?;
                seen.served_after_shedding = (!seen.has_broken_part(&faults)).then(|| load.clients());
            }
            if self.interrupt.is_raised() {
                return Ok(false);
            }
        }
        let wait = RecoveryWait { seconds: Some(self.seconds_since(began)), awaited: Sought::Clients(seen) };
        record_event(self.recorder, &wait.into_event(&faults));
        Ok(are_served)
    }

    /// Goes back to the first clients if the added ones may have overloaded the system. Returns for how long it may
    /// then go on shedding load.
    fn relieve(&self, load: &mut Load) -> Option<Duration> {
        if !load.may_have_overloaded() || self.interrupt.is_raised() {
            return None;
        }
        let count = self.plan.first_clients;
        let limit = self.plan.recovery_limit.saturating_mul(MAX_EXTENSIONS as u32);
        self.progress
            .println(&format!("the system sheds load; waiting up to {limit:?} more, with {count} clients"));
        load.use_clients(count);
        Some(limit)
    }

    /// Asks while a claim is open, and puts what the parts have shown into `seen`. Returns the faults that may
    /// explain its open calls.
    async fn ask_for(
        &self,
        limit: Duration,
        load: &mut Load,
        generator: impl Generator,
        claims: &Claims<'_>,
        seen: &mut ClientsSeen,
    ) -> Result<NemesisLog, ExecuteError> {
        let limit = limit.saturating_add(PAST_THE_LIMIT);
        let end = self.recorder.now().saturating_add(limit.as_nanos() as u64);
        let without_backlog = HeldBack::new(generator, self.plan, &self.runner.parts, 0);
        let mut requests = WithRareReads::new(without_backlog, claims);
        let mut now = self.recorder.now();
        // A request that was still under way at the end of a round can fail, and open a claim again.
        for _ in 0..MAX_ROUNDS {
            let rest = Duration::from_nanos(end.saturating_sub(now));
            self.run_for(rest, load, &mut UntilSettled::new(&mut requests, claims, end), None).await?;
            now = self.recorder.now();
            if now >= end || self.interrupt.is_raised() || !claims.is_part_open(now) {
                break;
            }
        }
        // A rare assertion may need longer to fail once past the limit.
        let stop_at = self.recorder.shares(Shares::assertions_stop_at).unwrap_or(0);
        if now < stop_at {
            let more = Duration::from_nanos(stop_at - now).min(limit);
            let end = now + more.as_nanos() as u64;
            self.run_for(more, load, &mut UntilSettled::new(&mut requests, claims, end), None).await?;
            now = self.recorder.now();
        }
        for _ in 0..MAX_EXTENSIONS {
            if self.recorder.shares(|shares| shares.lacks_requests(claims.exempt, now)) != Some(true) {
                break;
            }
            let end = now.saturating_add(limit.as_nanos() as u64);
            self.run_for(limit, load, &mut UntilSettled::new(&mut requests, claims, end), None).await?;
            now = self.recorder.now();
        }
        let parts = self.recorder.shares(|shares| shares.parts(claims.exempt, now));
        seen.parts = parts.map(|parts| parts.into_iter().filter(PartSeen::is_notable).collect());
        seen.open_calls = claims.open_calls();
        let faults = claims.faults_of(&seen.open_calls);
        // A call that has only just timed out may still return.
        let is_young = |call: &&OpenCall| call.span.1.saturating_add(limit.as_nanos() as u64 / 2) > now;
        let young =
            Vec::from_iter(forgotten_calls(&seen.open_calls, &faults).into_iter().filter(is_young).cloned());
        seen.open_calls.retain(|call| !young.contains(call));
        seen.served_at_rate = self.ask_slowly(load, &mut requests, claims.exempt).await?;
        Ok(faults)
    }

    /// Our own load can use up the burst of a rate limit. Returns a lower rate, if nothing fails at it.
    async fn ask_slowly(
        &self,
        load: &mut Load,
        requests: &mut impl Generator,
        exempt: &[String],
    ) -> Result<Option<f64>, ExecuteError> {
        let now = self.recorder.now();
        let share = self.recorder.shares(|shares| shares.share_under_overload(exempt, now)).flatten();
        let rate = (share.unwrap_or(0.0) * self.plan.rate / 2.0).floor();
        if rate < MIN_SLOW_RATE {
            return Ok(None);
        }
        let interval = per_second(rate);
        let mut sent = 0;
        for batch in SLOW_BATCHES {
            tokio::time::sleep(interval).await;
            let limit = interval * batch as u32 + self.plan.op_timeout;
            self.run_for(limit, load, &mut (&mut *requests).limit(batch).delay(interval), None).await?;
            sent += batch;
            if self.recorder.shares(|shares| shares.streak(exempt, now)) < Some(sent) {
                return Ok(None);
            }
        }
        Ok(Some(rate))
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

    fn servers_down(&self, Unhealed { lost, servers, .. }: &Unhealed) -> ServersDown {
        let damaged = |node: &String| {
            let role = self.plan.target.roles().iter().find(|role| role.has(node));
            DamagedServer {
                node: node.clone(),
                damage: self.expected_crashes.damage_reason(node),
                is_running: false,
                role: role.map(|role| role.nodes.clone()).unwrap_or_default(),
            }
        };
        let damaged = lost.iter().map(damaged).collect();
        ServersDown { nodes: self.cluster.names().len(), damaged, error: servers.first().cloned() }
    }

    async fn note_running(&self, down: &mut ServersDown) {
        for server in down.damaged.iter_mut().filter(|server| server.damage.is_some()) {
            server.is_running =
                self.cluster.server_state(&server.node).await.is_ok_and(|state| state.running);
            // A server that stops shows the damage to its operator. One that runs can hide it.
            if let Some(state) = server.describe().filter(|_| server.is_running) {
                self.progress.warn(self.recorder, &format!("{state}; its replica may never have caught up"));
            }
        }
    }
}
