//! The recovery phase, which asks whether the system works again after all faults are healed, and records what it saw.
//!
//! | module | waits until |
//! |---|---|
//! | `clients`, `until_serving` | every client has had an answer |
//! | `parts`, `until_settled`, `rare_reads` | every operation and address works as it did before |
//! | `bursts` | simultaneous new connections are served as before |
//! | `nodes` | every node is ready and stays up |

mod bursts;
mod clients;
mod nodes;
mod parts;
mod rare_reads;
mod until_serving;
mod until_settled;

use std::time::Duration;

use results::internal::thresholds::clients::TIMEOUTS_FOR_SLOW_CONNECTIONS;
use results::internal::{
    ClientsSeen, DamagedServer, Exhausted, PartSeen, RecoveryWait, ServersDown, SlowRecoveryEvent, Sought,
};
use results::nemesis::NemesisLog;
use workloads::Generator;

use super::parts::record_failure;
use super::{HealedRun, waits};
use crate::engine::load::holders::WithHolders;
use crate::engine::load::releases::{SharedLoad, UntilReleased};
use crate::engine::load::{Load, LoadError};
use crate::faults::runner::expected_crashes::ExpectedCrashes;
use crate::faults::runner::{Unhealed, record_event};
pub use until_serving::UntilServing;

/// Enough for the clients to record their errors.
const WAIT_WITHOUT_SERVERS: Duration = Duration::from_secs(1);
/// Clients that have waited for longer than any healthy answer takes were still in an outage.
const NOTABLE_WAIT_SECONDS: f64 = 3.0;
/// From the end of the load's last operation to this phase, when no fault is left to heal.
const HEALING_TIME: Duration = Duration::from_secs(2);

pub(in crate::engine) struct RecoveryPhase<'a> {
    pub(in crate::engine) run: HealedRun<'a>,
    pub(in crate::engine) expected_crashes: &'a ExpectedCrashes,
    /// Whether every server has exited for good.
    pub(in crate::engine) is_dead: bool,
}

/// How the wait for the clients has ended.
enum ClientsWait {
    Interrupted,
    /// Only new clients are served. That is recorded.
    OldOnesStuck,
    Seen(Box<ClientsSeen>),
}

impl RecoveryPhase<'_> {
    /// Records and returns whether clients are served again and every part of the system stays up. A worker
    /// or a library object that is stuck is recorded too, but the final phase can do without it.
    pub(in crate::engine) async fn recover(
        &self,
        load: &mut Load,
        generator: WithHolders,
        blocking: Option<SharedLoad>,
        unhealed: &Unhealed,
    ) -> Result<bool, LoadError> {
        let HealedRun { runner, recorder, interrupt, .. } = self.run;
        let began = recorder.now();
        let is_serving = self.await_service(load, generator, blocking, unhealed).await?;
        if runner.parts.failure().is_some() {
            record_failure(runner, recorder);
            return Ok(is_serving);
        }
        let mut unstable = self.await_nodes(load, &unhealed.lost, is_serving).await?;
        // A node outside the cluster can still answer clients, as a learner or a proxy does.
        if unstable.is_none() && is_serving && unhealed.lost.is_empty() {
            unstable = self.run.unless_interrupted(runner.unfinished_membership()).await.flatten();
        }
        if interrupt.is_raised() {
            return Ok(is_serving);
        }
        let failed_upgrade = runner.failed_upgrade().await;
        if let Some(event) = &failed_upgrade {
            record_event(recorder, event);
        }
        let Some(awaited) =
            failed_upgrade.map(Sought::Upgrade).or(unstable.map(|it| Sought::Nodes(Some(it))))
        else {
            return Ok(is_serving);
        };
        waits::record(recorder, Some(self.seconds_since(began)), awaited);
        Ok(false)
    }

    /// Continues the workload until every client has succeeded and every part has worked, or the recovery limit
    /// passes. Records the wait, and returns whether the clients are served.
    async fn await_service(
        &self,
        load: &mut Load,
        mut generator: WithHolders,
        blocking: Option<SharedLoad>,
        unhealed: &Unhealed,
    ) -> Result<bool, LoadError> {
        let HealedRun { plan, runner, recorder, interrupt, .. } = self.run;
        let began = recorder.now();
        let was_broken = recorder.ledger(|ledger| ledger.has_broken_part(began)) == Some(true);
        let overdue = self.overdue_parts(unhealed);
        let mut seen = match self.await_clients(load, &mut generator, blocking, unhealed, began).await? {
            ClientsWait::Interrupted => return Ok(false),
            ClientsWait::OldOnesStuck => return Ok(true),
            ClientsWait::Seen(seen) => seen,
        };
        let are_served = seen.are_served();
        let have_waited = seen.served_after.is_some_and(|seconds| seconds >= NOTABLE_WAIT_SECONDS);
        let clients_took = have_waited.then(|| self.run.since_healing());
        let has_ledger = recorder.ledger(|_| ()).is_some();
        let mut faults = NemesisLog::default();
        if are_served
            && has_ledger
            && seen.served_after_shedding.is_none()
            && runner.parts.failure().is_none()
        {
            let rest = plan.recovery_limit.saturating_sub(self.run.since(began)).max(plan.recovery_limit / 2);
            faults = self.await_parts(load, generator.load, &unhealed.lost, rest, &mut seen).await?;
            if interrupt.is_raised() {
                return Ok(false);
            }
        }
        if overdue.is_some() && are_served && !seen.has_broken_part(&faults) {
            seen.parts = overdue;
        }
        let has_recovered = are_served && !seen.has_broken_part(&faults);
        if has_recovered {
            self.note_slow_recovery(clients_took.or(was_broken.then(|| self.run.since_healing())));
        }
        seen.exhausted = recorder.ledger(|it| it.exhausted()).flatten();
        if seen.exhausted == Some(Exhausted::Listener) && (has_recovered || !self.accepts_slowly(load).await)
        {
            seen.exhausted = None;
        }
        let wait = RecoveryWait { seconds: Some(self.seconds_since(began)), awaited: Sought::Clients(seen) };
        record_event(recorder, &wait.into_event(&faults));
        Ok(are_served)
    }

    /// Returns the parts as the load left them, if one had used up the time of a slow system by then.
    ///
    /// The load pauses before this phase, while its last operations end. That can cure a service which only the load
    /// kept down, and its real users would make no such pause.
    fn overdue_parts(&self, unhealed: &Unhealed) -> Option<Vec<PartSeen>> {
        let HealedRun { plan, runner, .. } = self.run;
        let late = runner.parts.late().take()?;
        let is_time_over = !plan.slow_limit.is_zero() && self.run.slow_time_left().is_zero();
        let lasted = self.run.since(late.at) <= plan.op_timeout + HEALING_TIME;
        (is_time_over && lasted && unhealed.lost.is_empty()).then_some(late.parts)
    }

    fn note_slow_recovery(&self, took: Option<Duration>) {
        let HealedRun { plan, recorder, .. } = self.run;
        if let Some(took) = took.filter(|took| !plan.slow_limit.is_zero() && *took > plan.recovery_limit) {
            record_event(recorder, &SlowRecoveryEvent { seconds: took.as_secs_f64() });
        }
    }

    /// Tells starved servers from those that accept no connection any more.
    async fn accepts_slowly(&self, load: &Load) -> bool {
        let Some(bursts) = &load.bursts else { return false };
        let wait = self.run.plan.op_timeout * TIMEOUTS_FOR_SLOW_CONNECTIONS;
        self.run.unless_interrupted(bursts.are_served_within(wait)).await == Some(true)
    }

    fn seconds_since(&self, time: u64) -> f64 {
        self.run.recorder.now().saturating_sub(time) as f64 / 1e9
    }

    async fn run_for(
        &self,
        limit: Duration,
        load: &mut Load,
        generator: &mut dyn Generator,
        blocking: Option<SharedLoad>,
    ) -> Result<(), LoadError> {
        let HealedRun { plan, recorder, interrupt, rate, .. } = self.run;
        let limit = if self.is_dead { limit.min(WAIT_WITHOUT_SERVERS) } else { limit };
        let at_rate = rate.apply(generator, recorder.now(), limit);
        load.run(&mut UntilReleased::new(at_rate, &*plan.workload, blocking), None, interrupt).await
    }

    fn servers_down(&self, Unhealed { lost, servers, .. }: &Unhealed) -> ServersDown {
        let damaged = |node: &String| {
            let role = self.run.plan.target.roles().iter().find(|role| role.has(node));
            DamagedServer {
                node: node.clone(),
                damage: self.expected_crashes.damage_reason(node),
                is_running: false,
                role: role.map(|role| role.nodes.clone()).unwrap_or_default(),
            }
        };
        let damaged = lost.iter().map(damaged).collect();
        ServersDown { nodes: self.run.cluster.names().len(), damaged, error: servers.first().cloned() }
    }

    async fn note_running(&self, down: &mut ServersDown) {
        for server in down.damaged.iter_mut().filter(|server| server.damage.is_some()) {
            server.is_running =
                self.run.cluster.server_state(&server.node).await.is_ok_and(|state| state.running);
            // A server that stops shows the damage to its operator. One that runs can hide it.
            if let Some(state) = server.describe().filter(|_| server.is_running) {
                self.run
                    .progress
                    .warn(self.run.recorder, &format!("{state}; its replica may never have caught up"));
            }
        }
    }
}
