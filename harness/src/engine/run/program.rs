//! Opens the program of `--client` in place of the target's own clients.

use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use checkers::Process;
use machines::backend::Links;
use machines::nodes::Cluster;
use targets::clients::external::{ExternalClient, Program, Programs};
use workloads::{Capability, Client};

use super::opener::OwnClients;
use crate::engine::gather::broken_rules::{BrokenRules, event_of};
use crate::engine::gather::job_reports::JobReports;
use crate::engine::load::OpenClient;
use crate::engine::plan::Plan;
use crate::faults::Fault;
use crate::faults::runner;
use crate::recorder::Recorder;

/// Returns the registry for the run's client programs, which records their events in the history.
pub(super) fn registry(plan: &Plan, recorder: &Arc<Recorder>, jobs: Option<&JobReports>) -> Arc<Programs> {
    let broken_rules = BrokenRules::new(recorder);
    let recorder = Arc::clone(recorder);
    let mut programs =
        registry_with(plan, move |event| runner::record(&recorder, "client", event, None, None));
    programs.on_broken_rule(move |rule| broken_rules.record(&event_of(&rule)));
    // After an `info`, the checkers take a client's locks as given up, so its program must end.
    if plan.workload.operations().iter().all(|operation| operation.name() != "acquire") {
        programs.keep_clients(plan.concurrency);
    }
    if let Some(address) = jobs.and_then(|jobs| jobs.local_address) {
        programs.announce("jobs", address.to_string().into());
    }
    Arc::new(programs)
}

pub(crate) fn registry_with(
    plan: &Plan,
    record: impl Fn(serde_json::Value) + Send + Sync + 'static,
) -> Programs {
    let mut programs = Programs::new(plan.workload.name(), &plan.settings, plan.seed, record);
    programs.set_workload(plan.workload.as_ref());
    if !plan.initial.is_empty() {
        programs.expect_stored(&checkers::value::to_value(&plan.initial));
    }
    let operations = plan.workload.operations();
    programs.announce("read_only", operations.iter().filter(|it| it.read_only).map(|it| it.name()).collect());
    if let Some(custom) = &plan.custom {
        programs.announce("workload_options", custom.option_texts(&plan.settings));
    }
    let known = plan.target.options();
    for (name, value) in &plan.options.options {
        if known.iter().any(|option| option.secret && option.name == name) {
            programs.add_secret(value);
        }
    }
    // A signal affects a whole process, but the history attributes it to one client.
    let is_signal = |fault: &Fault| matches!(fault, Fault::PauseClient(_) | Fault::KillClient(_));
    let signals_clients = operations.iter().any(|operation| operation.name() == "acquire")
        || plan.schedule.steps.iter().any(|step| is_signal(&step.fault));
    if signals_clients { programs } else { programs.shared() }
}

/// The clients of a run.
pub(crate) struct RunClients {
    own: OwnClients,
    /// The words of `--client`.
    command: Option<Vec<String>>,
    /// The directory in which the run keeps the logs of each node.
    nodes_dir: PathBuf,
    has_scenarios: bool,
}

impl RunClients {
    pub(crate) fn new(plan: &Plan, cluster: &Cluster, links: &Arc<dyn Links>, nodes_dir: PathBuf) -> Self {
        let own = OwnClients {
            target: Arc::clone(&plan.target),
            cluster: cluster.addresses().to_vec(),
            options: plan.options.clone(),
            links: Arc::clone(links),
            concurrency: plan.concurrency,
            ask_for_leaders: plan.workload.requires() == [Capability::Election]
                && plan.target.about().tells_leaders,
        };
        RunClients { own, command: plan.client.clone(), nodes_dir, has_scenarios: plan.scenarios.is_some() }
    }

    fn log(&self, home: usize) -> Option<PathBuf> {
        self.own.cluster.get(home).map(|node| self.nodes_dir.join(node.name.as_str()).join("client.log"))
    }

    async fn program(
        &self,
        command: &[String],
        home: usize,
        process: Process,
    ) -> Result<ExternalClient, String> {
        let OwnClients { target, cluster, options, links, concurrency, .. } = &self.own;
        let thread = process.number().map_or(0, |number| number % (*concurrency).max(1));
        let cluster = links.nodes_for(thread, cluster);
        let program = Program { command: command.to_vec(), dir: PathBuf::from("."), log: self.log(home) };
        ExternalClient::of_adapter(program, target.as_ref(), &cluster, home, process, options).await
    }

    /// Tests the handshake of the program, if there is one.
    pub(crate) async fn try_program(&self) -> Result<(), String> {
        let Some(command) = &self.command else { return Ok(()) };
        // Use a process number that no workload client will reach.
        let process = Process::client(Process::MAX_CLIENT.into()).unwrap_or(Process::NEMESIS);
        let started = self.program(command, 0, process).await?.try_to_start().await;
        let log = self.log(0).unwrap_or_default();
        started.map_err(|reason| format!("{reason}; its standard error is in {}", log.display()))
    }

    async fn of_operations(&self, home: usize, process: Process) -> Result<Box<dyn Client>, String> {
        match &self.command {
            Some(command) => {
                let client: Box<dyn Client> = Box::new(self.program(command, home, process).await?);
                Ok(match self.own.target.existing_servers().footprint(&self.own.options) {
                    Some(footprint) => footprint.track(client),
                    None => client,
                })
            }
            None => self.own.open(home, process).await,
        }
    }
}

#[async_trait]
impl OpenClient for RunClients {
    async fn open(&self, home: usize, process: Process) -> Result<Box<dyn Client>, String> {
        let OwnClients { target, cluster, options, links, concurrency, .. } = &self.own;
        let Some(requests) = target.capabilities().own_requests.filter(|_| self.has_scenarios) else {
            return self.of_operations(home, process).await;
        };
        let has_program = self.command.is_some() || target.about().has_client_program;
        let program = if has_program { Some(self.of_operations(home, process).await?) } else { None };
        let thread = process.number().map_or(0, |number| number % (*concurrency).max(1));
        let to = targets::internal::Destination { cluster: &links.nodes_for(thread, cluster), home, options };
        requests.client(to, program).map_err(|error| error.reason)
    }
}
