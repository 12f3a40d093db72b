//! Executes the phases of a run, from deployment to teardown.

mod before_load;
mod clients;
mod crashes;
mod evidence;
mod for_tests;
mod running_servers;
mod settling;
mod start;
mod topology;
mod under_faults;

use std::cell::{Cell, OnceCell};
use std::sync::Arc;

use futures_util::future::OptionFuture;
use machines::backend::{Environment, Links, TeardownError};
use machines::interrupt::Interrupt;
use machines::nodes::{Cluster, NodeLoss};
use results::nemesis::Traffic;
use results::nemesis::events::{
    NodeLostEvent, Payload, PhaseEvent, Replica, ReplicasEvent, StrictString, TeardownFailureEvent, phase,
};
use results::text::visible;
use targets::clients::external::Programs;
use targets::proxy::Proxy;
use tokio::runtime::Runtime;
use tokio::task::{JoinSet, LocalSet};
use workloads::generator::per_second;
use workloads::{Generator, GeneratorExt};

pub use super::failure::ExecuteError;
use super::old_elements::OldElements;
use super::pacing;
use super::program::{self, RunClients};
use super::proof::{self, Prover};
use super::resilience::Resilient;
use super::scenarios::ScenarioRun;
use super::servers::ServerLog;
use super::settle::Settled;
use super::shards::Spread;
use super::shared::SharedServers;
use super::witness::Witness;
use super::{monitor, proxied, reference_jobs, support};
use crate::engine::gather::final_reads::FinalPhase;
use crate::engine::gather::first_reads::WithFirstReads;
use crate::engine::gather::job_reports::JobReports;
use crate::engine::gather::recovery::RecoveryPhase;
use crate::engine::gather::{HealedRun, parts};
use crate::engine::load::holders::WithHolders;
use crate::engine::load::rate::Rate;
use crate::engine::load::releases::SharedLoad;
use crate::engine::load::{Renewal, WithSteadyClient};
use crate::engine::patience::{Controls, Patience};
use crate::engine::plan::Plan;
use crate::engine::progress::Progress;
use crate::engine::workload_file::Generators;
use crate::faults::runner::expected_crashes::ExpectedCrashes;
use crate::faults::runner::record_event;
use crate::faults::{FaultRunner, runner};
use crate::recorder::Recorder;
pub(crate) use crashes::crash_recorder;

/// Runs the plan in a prepared environment and records all events in `recorder`. The second result lists
/// what could not be fetched or cleaned up afterwards, which does not affect the history.
///
/// # Errors
/// Fails if the harness fails. The history keeps the events up to that point, and the cluster is always
/// torn down.
pub(crate) fn execute(
    plan: &Plan,
    environment: Environment,
    fault_runtime: &Runtime,
    recorder: &Arc<Recorder>,
    expected_crashes: Arc<ExpectedCrashes>,
    progress: &Progress,
    Controls { interrupt, patience }: Controls<'_>,
) -> (Result<(), ExecuteError>, Result<(), TeardownError>) {
    // Faults and server processes use a different runtime than the load, so that neither delays the
    // other. In a simulation, nothing takes time, and both must follow one clock.
    let own_runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build();
    let load_runtime = (!plan.backend.kind().has_virtual_time()).then(own_runtime).transpose();

    let Environment { mut seats, links, keeper, description: _ } = environment;
    for seat in seats.iter_mut().filter(|seat| plan.target.given_server(&seat.address.name).is_some()) {
        seat.node = machines::backend::endpoints::placeholder();
    }
    let cluster = Arc::new(Cluster::of_adapter(Arc::clone(&plan.target), plan.options.clone(), seats));
    let runner = FaultRunner::new(
        Arc::clone(&cluster),
        Arc::clone(&links),
        Arc::clone(recorder),
        Arc::clone(&expected_crashes),
    );
    let runner =
        runner.with_definitions(&plan.fault_definitions.commands, plan.fault_definitions.upgrades.clone());
    let own_proxy = plan.proxy_for(cluster.addresses(), links.as_ref()).map(Arc::new);
    let runner = runner.with_proxy(own_proxy.as_ref());
    let (jobs, load_runtime) = match JobReports::open(plan, &cluster, links.as_ref(), recorder) {
        Ok(jobs) => (jobs, load_runtime),
        Err(error) => (None, Err(error)),
    };
    let programs = program::registry(plan, recorder, jobs.as_deref());
    let runner = runner.with_programs(Arc::clone(&programs)).taking_turns(plan.takes_turns);
    let runner = runner.with_parts(parts::of(plan, &patience, recorder));
    let runner = runner.with_outside_client(plan.driven.as_ref().map(|driven| driven.client));
    let runner = Arc::new(runner.with_partitioned_clients(plan.partitioned_clients));
    let proxy = links.proxy().or(own_proxy.as_ref());
    if plan.schedule.watches_calls() || plan.scenarios.is_some() || plan.driven.is_some() {
        fault_runtime.block_on(runner.watch_calls(
            plan.call_links(),
            proxy.map(Arc::as_ref),
            plan.all_secrets(),
        ));
    }
    progress.watch(Arc::clone(recorder), Arc::clone(&runner));

    let servers = ServerLog::new(&cluster, recorder);
    let shared = SharedServers::of(plan, recorder, interrupt);
    let phases = Phases {
        shared: shared.as_ref(),
        servers: &servers,
        plan,
        cluster: &cluster,
        links: &links,
        proxy,
        jobs: jobs.as_ref(),
        runner: &runner,
        programs,
        recorder,
        progress,
        expected_crashes: &expected_crashes,
        interrupt: &Interrupt::default(),
        patience: &patience,
        clients_started: Cell::default(),
        is_loading: Cell::default(),
        resilient: OnceCell::new(),
        spread: OnceCell::new(),
        old_elements: OldElements::of(plan),
        scenarios: ScenarioRun::of(plan, &runner, &patience.load_end),
    };
    let monitor = fault_runtime.spawn(monitor::watch(Arc::clone(&cluster), Arc::clone(recorder)));
    let versions = fault_runtime.spawn(Arc::clone(&servers).watch());
    let result = load_runtime.map_err(ExecuteError::from).and_then(|load| {
        let supervised = async {
            let result = phases.supervise(fault_runtime.handle(), interrupt).await;
            phases.programs.stop_keeping();
            result
        };
        LocalSet::new().block_on(load.as_ref().unwrap_or(fault_runtime), supervised)
    });
    monitor.abort();
    if plan.backend.kind().capabilities().is_attached() {
        fault_runtime.block_on(super::deploy::note_late_steps(&cluster, recorder, progress));
    }
    own_proxy.iter().for_each(|proxy| proxy.close());
    pacing::store_actual(recorder, plan, &runner);
    if runner.frozen.is_raised() {
        fault_runtime.block_on(runner.store_network_calls());
    }
    if runner.frozen.is_raised() && plan.schedule.needs_disks() {
        fault_runtime.block_on(proof::release_disks(&cluster));
    }
    versions.abort();
    if let Some(counts) = phases.resilient.get().map(|clients| clients.counts()) {
        record_event(recorder, &counts);
        progress.println(&counts.to_string());
    }
    servers.note_addresses();
    if !plan.backend.kind().has_virtual_time() {
        servers.note_command(&plan.all_secrets());
    }
    if let Some(traffic) = links.traffic() {
        runner::record(recorder, Traffic::NAME, traffic, None, None);
    }
    let has_written = phases.clients_started.get();
    let mut cleaned = Ok(());
    if has_written && shared.is_none() {
        cleaned = fault_runtime.block_on(plan.target.existing_servers().leave(&plan.options));
    }
    let mut with_keys = shared.as_ref().filter(|shared| has_written || shared.is_prepared());
    // The clients may reach containers only through their agents.
    if let Some(shared) = with_keys.take_if(|_| plan.backend.kind().capabilities().is_attached()) {
        cleaned = shared.leave(fault_runtime);
    }
    fault_runtime.block_on(cluster.teardown());
    progress.unwatch();
    let closed = fault_runtime.block_on(keeper.close());
    // Until it is closed, the proxy can deliver a delayed write.
    if let Some(shared) = with_keys {
        cleaned = shared.leave(fault_runtime);
    }
    let closed = match (closed, cleaned) {
        (closed, Ok(())) => closed,
        (Ok(()), Err(left)) => Err(TeardownError(vec![left])),
        (Err(TeardownError(all)), Err(left)) => Err(TeardownError(all.into_iter().chain([left]).collect())),
    };
    if let Err(left) = &closed {
        record_event(recorder, &TeardownFailureEvent { what: left.0.clone() });
    }
    (result, closed)
}

struct Phases<'a> {
    shared: Option<&'a SharedServers<'a>>,
    servers: &'a ServerLog,
    plan: &'a Plan,
    cluster: &'a Arc<Cluster>,
    links: &'a Arc<dyn Links>,
    proxy: Option<&'a Arc<Proxy>>,
    jobs: Option<&'a Arc<JobReports>>,
    runner: &'a Arc<FaultRunner>,
    programs: Arc<Programs>,
    recorder: &'a Arc<Recorder>,
    progress: &'a Progress,
    expected_crashes: &'a Arc<ExpectedCrashes>,
    /// Raised by Ctrl-C and by the loss of a node.
    interrupt: &'a Interrupt,
    patience: &'a Arc<Patience>,
    /// Whether clients may have written data to the servers.
    clients_started: Cell<bool>,
    is_loading: Cell<bool>,
    resilient: OnceCell<Arc<Resilient>>,
    spread: OnceCell<Arc<Spread>>,
    old_elements: Option<OldElements>,
    scenarios: Option<ScenarioRun>,
}

impl Phases<'_> {
    /// Runs the phases, and ends them early when the user asks for it, a node is lost or a violation is proven.
    async fn supervise(
        &self,
        fault_runtime: &tokio::runtime::Handle,
        user: &Interrupt,
    ) -> Result<(), ExecuteError> {
        let mut phases = std::pin::pin!(self.run(fault_runtime));
        let (mut failure, is_real) = (None, !self.plan.backend.kind().has_virtual_time());
        let mut prover = Prover::start(self.plan, self.recorder.beside(results::store::file::HISTORY));
        loop {
            tokio::select! {
                biased;
                (node, loss) = self.cluster.lost(), if is_real && failure.is_none() => failure = Some(self.note_loss(node, loss)),
                message = self.links.halted(), if is_real && !self.interrupt.is_raised() => {
                    self.progress.println(&format!("{}; ending the run", visible(&message)));
                }
                () = self.patience.load_end_requested(), if !self.patience.load_end.is_raised() => {
                    self.patience.load_end.raise();
                    if self.has_nothing_to_recover() {
                        user.raise();
                    }
                    continue;
                }
                () = user.raised(), if !self.interrupt.is_raised() => self.progress.note_interrupt(),
                Some(()) = OptionFuture::from(self.shared.map(SharedServers::exit_requested)) => return Ok(()),
                Some(()) = OptionFuture::from(self.shared.map(SharedServers::out_of_room)), if !self.interrupt.is_raised() => {
                    self.progress.println("a server is running out of room; ending the run");
                }
                Some(anomaly) = OptionFuture::from(prover.as_ref().map(Prover::anomaly)) => {
                    prover = None;
                    if !self.is_loading.get() || self.interrupt.is_raised() {
                        continue;
                    }
                    self.progress.println(&format!("{anomaly} is proven: ending the run; --keep-going runs to the end"));
                    if proof::conclude(self.plan, self.cluster, self.runner, self.recorder, anomaly).await {
                        return Ok(());
                    }
                }
                // Any other error after a loss is its consequence.
                result = &mut phases => return failure.map_or(result, Err),
            }
            self.interrupt.raise();
        }
    }

    fn note_loss(&self, node: &str, NodeLoss { reason, last_seen }: NodeLoss) -> ExecuteError {
        let last_seen = self.recorder.now().saturating_sub(last_seen.elapsed().as_nanos() as u64);
        let event =
            NodeLostEvent { node: node.to_owned(), reason: reason.clone(), last_seen: Some(last_seen) };
        record_event(self.recorder, &event);
        tracing::error!(node, reason, "a node was lost");
        let error = ExecuteError::Lost { node: node.to_owned(), reason };
        self.progress.println(&format!("{error}; ending the run and checking the history up to that point"));
        error
    }

    async fn run(&self, fault_runtime: &tokio::runtime::Handle) -> Result<(), ExecuteError> {
        self.phase(phase::DEPLOY);
        let log = self.recorder.beside("generator.log");
        let mut generators = tokio::select! {
            biased;
            started = Generators::start(self.plan.custom.as_deref(), self.plan.facts(), &log) => started.map_err(ExecuteError::Workload)?,
            () = self.interrupt.raised() => return Ok(()),
        };
        if let Some(operations) = self.plan.operations_event() {
            record_event(self.recorder, &operations);
        }
        // These tasks end with the phases.
        let mut background = JoinSet::new();
        super::stalls::watch(self.plan, self.recorder, &mut background);
        if let Some(jobs) = self.jobs {
            background.spawn_on(Arc::clone(jobs).receive(Arc::clone(self.runner)), fault_runtime);
            if self.plan.target.name() == "reference" {
                background.spawn_on(reference_jobs::relay(self.clients(), Arc::clone(jobs)), fault_runtime);
            }
        }
        if let Some(cause) = self.start_cluster(fault_runtime).await? {
            return self.end_without_load(cause, fault_runtime).await;
        }
        if self.interrupt.is_raised() {
            return Ok(());
        }

        if !self.runner.restarts.is_empty() {
            background.spawn_on(Arc::clone(self.runner).supervise(), fault_runtime);
        }
        if self.plan.driven.as_ref().is_some_and(|driven| !driven.has_workload()) {
            return Box::pin(self.serve_only_tests(fault_runtime)).await;
        }

        tokio::select! {
            biased;
            tried = self.programs.scope(self.try_own_client()) => {
                tried.map_err(ExecuteError::Client)?;
                self.clients_started.set(true);
            }
            () = self.interrupt.raised() => return Ok(()),
        }

        tokio::select! {
            biased;
            () = super::inventory::record(self.plan, self.cluster, self.recorder) => {}
            () = self.interrupt.raised() => return Ok(()),
        }
        if let Some(shared) = self.shared {
            let warnings = shared.enter(self.cluster, fault_runtime).await?;
            warnings.iter().for_each(|warning| self.progress.warn(self.recorder, warning));
            shared.remove_aborted_runs(fault_runtime, self.progress, self.interrupt).await;
        }
        self.servers.refresh().await;
        let clients = self.clients();
        tokio::select! {
            biased;
            tried = self.programs.scope(clients.try_program()) => tried.map_err(ExecuteError::Program)?,
            () = self.interrupt.raised() => return Ok(()),
        }
        let (workload_options, warning) =
            support::adapt(self.plan, &self.programs).map_err(ExecuteError::Unsupported)?;
        if let Some(warning) = warning {
            self.progress.warn(self.recorder, warning);
        }
        self.shared.map_or(Ok(()), SharedServers::verify_keys).map_err(ExecuteError::Workload)?;

        let settled = Settled::from_healthy(self.cluster).await;
        let mut prepare = {
            let (runner, schedule) = (Arc::clone(self.runner), self.plan.schedule.clone());
            fault_runtime.spawn(async move { runner.prepare_cluster(&schedule).await })
        };
        tokio::select! {
            biased;
            prepared = &mut prepare => prepared?.map_err(ExecuteError::Membership)?,
            () = self.interrupt.raised() => {
                prepare.abort();
                let _ = prepare.await;
                return Ok(());
            }
        }

        let can_log_in_again = self.try_second_login().await;
        self.open_ledger();
        self.note_topology().await;
        let mut running = tokio::select! {
            biased;
            running = Box::pin(self.meet_servers()) => running,
            () = self.interrupt.raised() => return Ok(()),
        };
        let mut load = self.start_load();
        load.wake = Arc::clone(&generators.answered);
        load.parts = self.runner.parts.settings.is_some().then(|| Arc::clone(&self.runner.parts));
        let workload = &self.plan.workload;

        let direct = proxied::through(self.proxy, self.plan.concurrency, Arc::new(self.clients()));
        let mut witness = Witness::start(self.plan, &self.programs, direct, Arc::clone(&load.failures));
        let set_up = match self.spread.get() {
            Some(spread) => spread.setup_generator(),
            None => generators.setup(workload.setup_generator(&workload_options)),
        };
        self.programs.on_exit(crashes::of_clients(self.recorder));
        let first_delivery = self.prepare_load(&mut load, set_up).await?;
        Box::pin(self.measure_bursts(&mut load)).await;
        if self.interrupt.is_raised() {
            return Ok(());
        }

        generators.verify().await.map_err(ExecuteError::Generator)?;
        // The end of each set-up has ended the faults on client programs.
        self.programs.allow_pauses();
        self.phase(phase::LOAD);
        self.progress.count_down(self.plan.usual_load());
        let mut generator: Box<dyn Generator> = match &self.scenarios {
            Some(scenarios) => Box::new(scenarios.clone()),
            None if let Some(spread) = self.spread.get() => spread.generator(),
            None => generators.load(workload.generator(&workload_options)),
        };
        generator = Box::new(WithFirstReads::new(generator, self.plan, self.addresses().len()));
        if workload.takes_turns() {
            generator = self.rate().share(generator, self.plan.concurrency);
        }
        let mut blocking = None;
        if self.plan.has_client_program() && workload.takes_turns() {
            generator = Box::new(blocking.insert(SharedLoad::new(generator)).clone());
        }
        let mut generator = WithHolders::new(generator);
        let loading = async {
            // A load that waits for a delivery has no pace of its own.
            if let Some(steady) = self.plan.steady_client().filter(|_| first_delivery.is_none()) {
                load.add_steady_client(steady);
                let both = WithSteadyClient::new(&mut generator, steady, self.plan.rate);
                self.load_under_faults(&mut load, both, blocking.clone(), fault_runtime).await
            } else if self.plan.rate > 0.0 && self.scenarios.is_none() {
                // Scenarios keep the rate themselves.
                let at_rate = (&mut generator).stagger(per_second(self.plan.rate));
                self.load_under_faults(&mut load, at_rate, blocking.clone(), fault_runtime).await
            } else {
                self.load_under_faults(&mut load, &mut generator, blocking.clone(), fault_runtime).await
            }
        };
        let loading = Box::pin(self.load_beside(self.session(&settled, fault_runtime), loading));
        match &mut running {
            Some(running) => Box::pin(running.watch_during(self.plan, self.recorder, loading)).await?,
            None => loading.await?,
        }
        for warning in workload.idle_settings().into_iter().filter(|_| self.spread.get().is_none()) {
            self.progress.warn(self.recorder, &warning);
        }

        let unhealed = self.heal(fault_runtime).await?;
        if self.interrupt.is_raised() {
            return Ok(());
        }

        generators.verify().await.map_err(ExecuteError::Generator)?;
        self.phase(phase::RECOVERY);
        let healed_at = self.recorder.now();
        generators.begin_recovery();
        self.scenarios.iter().for_each(ScenarioRun::begin_recovery);
        let run = HealedRun {
            plan: self.plan,
            cluster: self.cluster,
            runner: self.runner,
            programs: &self.programs,
            recorder: self.recorder,
            progress: self.progress,
            interrupt: self.interrupt,
            patience: self.patience,
            rate: self.rate(),
            began: healed_at,
        };
        let recovery = RecoveryPhase {
            run,
            expected_crashes: self.expected_crashes,
            // A platform may start a container again, and stored simulations must keep their events.
            is_dead: self.plan.backend.kind().capabilities().has_local_processes()
                && self.runner.are_all_down().await,
        };
        let recovered = recovery.recover(&mut load, generator, blocking, &unhealed).await?;
        load.renewal = Renewal::default();
        if recovered {
            self.warn_of_demoted_connection();
        }
        if let Some(witness) = witness.as_mut().filter(|_| recovered) {
            witness.note_recovery();
        }
        if recovered && workload.stores_data() {
            self.settle(&settled, &unhealed.lost).await;
        }

        if let Some(scenarios) = self.scenarios.as_ref().filter(|_| recovered && !self.interrupt.is_raised())
        {
            self.phase(phase::FINAL_READS);
            let end = self.recorder.now().saturating_add(self.plan.longest_final_wait().as_nanos() as u64);
            scenarios.conclude(&mut load, end, self.interrupt).await?;
        }
        if let Some(reads) = generators.finals(self.final_generator(&workload_options))
            && !self.interrupt.is_raised()
            && !recovery.is_dead
            && unhealed.lost.len() < self.cluster.names().len()
        {
            self.phase(phase::FINAL_READS);
            let is_damaged = |node: &String| self.expected_crashes.damage_reason(node).is_some();
            let serving = self.cluster.serving();
            let others = self.cluster.names().iter().filter(|node| !serving.contains(node));
            let finals = FinalPhase {
                run,
                jobs: self.jobs.map(Arc::as_ref),
                nodes: serving.iter().chain(others).map(|node| (node.as_str(), is_damaged(node))).collect(),
                healed_at,
                is_recovered: recovered,
                reads_every_key: self.remaining_reads(&workload_options).is_some(),
                first_delivery,
                fault_runtime,
                is_spread: self.spread.get().is_some(),
                is_shared: self.shared.is_some(),
            };
            finals.run(&mut load, reads).await?;
        }
        if let Some(running) = running {
            Box::pin(running.examine(run, &mut load, healed_at, recovered)).await?;
        }
        if recovered && can_log_in_again && unhealed.lost.is_empty() {
            run.log_in_again(&mut load).await?;
        }
        if let Some(witness) = witness {
            witness.conclude(self.recorder, self.interrupt).await;
        }
        if !self.interrupt.is_raised() {
            let is_healthy = recovered && !self.has_broken_part() && unhealed.lost.is_empty();
            // As an error it enters the history, where a later check finds it.
            if let Some(problem) = self.plan.custom.as_ref().and_then(|custom| custom.problem(is_healthy)) {
                return Err(ExecuteError::WorkloadEnded(problem));
            }
            generators.finish().await.map_err(ExecuteError::Generator)?;
            generators.verify_finals(is_healthy).map_err(ExecuteError::Generator)?;
        }
        let (target, cluster) = (&self.plan.target, self.cluster.addresses());
        if !self.interrupt.is_raised()
            && cluster.len() > 1
            && let Some(digests) = target.inspection().digests(cluster).await
        {
            let replicas = digests.into_iter().map(|(node, digest)| match digest {
                Ok(digest) => {
                    (node.to_string(), Replica { digest: Some(StrictString(digest)), missing: None })
                }
                Err(reason) => (node.to_string(), Replica { digest: None, missing: Some(reason) }),
            });
            record_event(self.recorder, &ReplicasEvent(replicas.collect()));
        }
        // An interrupted run has no `done` phase, so that a later check sees that it is incomplete.
        if !self.interrupt.is_raised() {
            self.servers.refresh().await;
            self.phase(phase::DONE);
        }
        Ok(())
    }

    async fn heal(&self, fault_runtime: &tokio::runtime::Handle) -> Result<runner::Unhealed, ExecuteError> {
        self.phase(phase::HEAL);
        let runner = Arc::clone(self.runner);
        let unhealed = fault_runtime.spawn(async move { runner.heal_all().await }).await?;
        if self.shared.is_some() && self.interrupt.is_raised() {
            // The operator needs the roles in which the drills have left the servers.
            self.servers.refresh().await;
        }
        for error in &unhealed.servers {
            self.progress.println(&format!("healing: {}", visible(error)));
        }
        if !unhealed.ours.is_empty() {
            // The system must not be blamed for a fault that the harness failed to heal.
            return Err(ExecuteError::Unhealed(unhealed.ours.join("; ")));
        }
        Ok(unhealed)
    }

    fn rate(&self) -> Rate {
        Rate::new(self.plan.rate, self.plan.concurrency, self.plan.serving_nodes())
    }

    async fn try_own_client(&self) -> Result<(), String> {
        if self.plan.client.is_some() && self.plan.target.about().has_client_program {
            return Ok(());
        }
        self.plan.target.lifecycle().try_client(self.cluster.addresses(), &self.plan.options).await
    }

    fn clients(&self) -> RunClients {
        RunClients::new(self.plan, self.cluster, self.links, self.recorder.beside("nodes"))
    }

    fn phase(&self, name: &str) {
        record_event(self.recorder, &PhaseEvent { phase: Some(name.to_owned()) });
        self.is_loading.set(name == phase::LOAD);
        self.progress.phase(name);
        tracing::info!(phase = name, "phase");
    }
}
