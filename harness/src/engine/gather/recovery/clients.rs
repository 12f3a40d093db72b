//! Continues the workload until every client has succeeded, and the system takes changes.

use std::collections::BTreeSet;
use std::time::Duration;

use results::internal::thresholds::clients::WAIT_FOR_NEW_CLIENTS;
use results::internal::{Awaited, ClientsSeen, StuckPart, StuckPartEvent};
use workloads::Generator;

use super::until_serving::UntilServing;
use super::{ClientsWait, RecoveryPhase};
use crate::engine::gather::parts::record_stuck;
use crate::engine::gather::{Claim, Extension, HealedRun, Inquiry};
use crate::engine::load::holders::WithHolders;
use crate::engine::load::releases::SharedLoad;
use crate::engine::load::{Load, LoadError};
use crate::faults::runner::Unhealed;

struct Clients<'a> {
    phase: &'a RecoveryPhase<'a>,
    requests: UntilServing<&'a mut Box<dyn Generator>>,
    blocking: Option<SharedLoad>,
    began: u64,
    /// The time that they have not used yet.
    limit: Option<Duration>,
    extension: Option<Extension>,
    /// Whether the servers that are down explain why nothing is served.
    is_hopeless: bool,
    /// Whether they are served, but the system has refused every change since the wait began.
    is_read_only: bool,
}

impl Clients<'_> {
    fn is_late(&self) -> bool {
        self.is_read_only || self.requests.served_at().is_none()
    }

    async fn ask_for(&mut self, limit: Duration, load: &mut Load) -> Result<(), LoadError> {
        self.phase.run_for(limit, load, &mut self.requests, self.blocking.clone()).await
    }

    /// Waits for the containers whose restart their platform delays, because that time is not the system's.
    async fn was_start_delayed(&self) -> bool {
        let run = self.phase.run;
        run.unless_interrupted(run.cluster.await_delayed_starts(run.since(self.began))).await == Some(true)
    }
}

impl Inquiry for Clients<'_> {
    /// Requests, for up to this long.
    type Need = Duration;

    const EXTENSIONS: &'static [Extension] =
        &[Extension::IdleMachineAndTimeout, Extension::FewerClients, Extension::SlowSystem];

    fn claim(&mut self) -> Claim<Duration> {
        match self.limit.take() {
            Some(limit) => Claim::Open(limit),
            None if self.is_late() && !self.is_hopeless => Claim::Broken(Awaited::Recovery),
            None => Claim::Settled,
        }
    }

    async fn serve(&mut self, limit: Duration, load: &mut Load) -> Result<(), LoadError> {
        self.ask_for(limit, load).await?;
        if self.extension.is_none() && self.requests.served_at().is_none() && self.was_start_delayed().await {
            self.ask_for(limit, load).await?;
        }
        self.is_read_only =
            self.requests.served_at().is_some() && self.requests.is_read_only_since(self.began);
        let run = self.phase.run;
        if !run.interrupt.is_raised() {
            self.requests.accept_held_locks(run.recorder.now());
        }
        Ok(())
    }

    fn extend(&mut self, more: Duration, how: Extension) {
        self.limit = Some(more);
        self.extension = self.extension.filter(|earlier| *earlier == Extension::FewerClients).or(Some(how));
        if how == Extension::FewerClients {
            let run = self.phase.run;
            self.requests.keep_first(run.plan.first_clients, run.recorder.now());
        }
    }
}

impl RecoveryPhase<'_> {
    /// The clients of a node that is lost to damaged files are exempt.
    pub(super) async fn await_clients(
        &self,
        load: &mut Load,
        generator: &mut WithHolders,
        blocking: Option<SharedLoad>,
        unhealed: &Unhealed,
        began: u64,
    ) -> Result<ClientsWait, LoadError> {
        let HealedRun { plan, runner, recorder, interrupt, .. } = self.run;
        let mut down = self.servers_down(unhealed);
        let mut inquiry = Clients {
            phase: self,
            requests: self.requests(generator, load.clients(), &unhealed.lost),
            blocking,
            began,
            limit: Some(plan.recovery_limit),
            extension: None,
            is_hopeless: self.is_dead || down.is_excuse(),
            is_read_only: false,
        };
        let clients = inquiry.requests.waiting();
        if clients > 0 {
            self.run.gather(&mut inquiry, load).await?;
        }
        if interrupt.is_raised() && inquiry.is_late() {
            return Ok(ClientsWait::Interrupted);
        }
        let has_needed_relief = inquiry.extension == Some(Extension::FewerClients) && !inquiry.is_late();
        let seconds = self.seconds_since(began);
        let stuck = inquiry.requests.refused();
        if stuck > 0 && !inquiry.is_hopeless && runner.keeps_clients() {
            load.replace_clients()?;
            inquiry.ask_for(WAIT_FOR_NEW_CLIENTS + 2 * plan.op_timeout, load).await?;
            if inquiry.requests.served_at().is_some() {
                let part = StuckPart::Clients { stuck, all: clients };
                record_stuck(&StuckPartEvent { part, since: began, seconds }, recorder);
                return Ok(ClientsWait::OldOnesStuck);
            }
        }
        self.note_running(&mut down).await;
        let requests = &inquiry.requests;
        Ok(ClientsWait::Seen(Box::new(ClientsSeen {
            clients,
            needs_one: plan.target.about().may_serve_on_one_node,
            served_after: requests.served_at().map(|_| requests.unavailable_for() as f64 / 1e9),
            unserved: requests.refused(),
            unasked: requests.never_asked(),
            refuses_changes: inquiry.is_read_only,
            served_after_shedding: has_needed_relief.then_some(plan.first_clients),
            standbys: self.standbys(requests.waiting_clients()).unwrap_or_default(),
            down,
            ..ClientsSeen::default()
        })))
    }

    /// Returns the nodes of these clients, if each of them behaves like a standby. Only our own HTTP client stays at one.
    fn standbys(&self, clients: impl Iterator<Item = u32>) -> Option<Vec<String>> {
        let HealedRun { plan, recorder, .. } = self.run;
        if !plan.has_http_client() || plan.has_client_program() {
            return None;
        }
        let nodes: Option<BTreeSet<String>> =
            recorder.ledger(|it| clients.map(|client| it.standby_of(client).map(str::to_owned)).collect())?;
        nodes.map(Vec::from_iter)
    }

    fn requests<'g>(
        &self,
        WithHolders { load, holders, changes }: &'g mut WithHolders,
        clients: u32,
        lost: &[String],
    ) -> UntilServing<&'g mut Box<dyn Generator>> {
        let plan = self.run.plan;
        let names = self.run.cluster.serving();
        let home_node = |thread: &u32| names.get(*thread as usize % names.len().max(1));
        let asked = if plan.workload.takes_turns() { clients.min(names.len() as u32) } else { clients };
        let required = (0..asked).filter(|thread| home_node(thread).is_none_or(|home| !lost.contains(home)));
        let mut requests = UntilServing::new(load, required).with_changes(*changes);
        if plan.gathers_evidence {
            requests = requests.sharing_turns();
        }
        if plan.target.about().may_serve_on_one_node {
            requests.taking_one()
        } else if plan.workload.takes_turns() {
            requests.taking_turns(names.len() as u32).with_holders(std::mem::take(holders))
        } else {
            requests
        }
    }
}
