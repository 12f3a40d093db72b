//! The released plan, whose public fields cannot describe every run, and the functions that take it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use machines::backend::{Environment, TeardownError};
use machines::interrupt::Interrupt;
use serde_json::Value as Json;
use targets::{Target, TargetOptions};
use tokio::runtime::Runtime;
use workloads::{Workload, WorkloadOptions};

use super::backend::Backend;
use super::cli::args::RunArgs;
use super::cli::functions::run_args;
use super::cli::options::RunOptions;
use crate::engine::lookup::PlanError;
use crate::engine::patience::Controls;
use crate::engine::plan as engine;
use crate::engine::plan::endpoints::Servers;
use crate::engine::progress::Progress;
use crate::engine::run::ExecuteError;
use crate::nemesis::runner::expected_crashes::ExpectedCrashes;
use crate::nemesis::{FaultClass, Schedule};
use crate::recorder::Recorder;

/// The validated settings of a run.
pub struct Plan {
    /// The system under test.
    pub target: Arc<dyn Target>,
    /// The workload, with its options applied.
    pub workload: Arc<dyn Workload>,
    /// The workload's options, as `name=value`.
    pub settings: Vec<String>,
    /// The nodes' names: `n1` to `nN`.
    pub nodes: Vec<String>,
    /// The number of client threads.
    pub concurrency: u32,
    /// Operations per second across all clients; 0 means unlimited.
    pub rate: f64,
    /// The duration of the load phase.
    pub time_limit: Duration,
    /// The fault classes that must take effect for the run to be `valid`.
    pub fault_classes: Vec<FaultClass>,
    /// The specific fault kinds that must take effect, as `class:kind`.
    pub fault_kinds: Vec<String>,
    /// The planned faults and their times.
    pub schedule: Schedule,
    /// One message for each requested fault that is unavailable.
    pub impossible: Vec<String>,
    /// The backend that runs the nodes.
    pub backend: Backend,
    /// The seed for the workload and the schedule.
    pub seed: u64,
    /// Seeded bugs and the target's options.
    pub options: TargetOptions,
    /// The timeout for one operation.
    pub op_timeout: Duration,
    /// The time allowed for recovery after healing.
    pub recovery_limit: Duration,
    /// The time limit for checking.
    pub check_limit: Duration,
    /// The directory in which runs are stored.
    pub out: PathBuf,
    /// The command that runs this plan again.
    pub rerun: String,
    /// The plan as it was built. The public fields take precedence, because callers may change them.
    built: engine::Plan,
}

impl Plan {
    /// Validates the arguments and builds a plan. `drawn_seed` is used if `--seed` was not given.
    ///
    /// # Errors
    /// Fails if an argument is invalid or a required program is missing.
    pub fn new(args: &RunArgs, program: &str, drawn_seed: u64) -> Result<Self, PlanError> {
        let plan = engine::Plan::build(
            &run_args(args, &RunOptions::default()),
            program,
            drawn_seed,
            Servers::Assume,
        )?;
        Ok(Plan {
            target: <dyn Target>::of_adapter(plan.target.clone()),
            workload: plan.workload.clone(),
            settings: plan.settings.clone(),
            nodes: plan.nodes.clone(),
            concurrency: plan.concurrency,
            rate: plan.rate,
            time_limit: plan.time_limit,
            fault_classes: plan.fault_classes.iter().copied().filter_map(FaultClass::of).collect(),
            fault_kinds: plan.fault_kinds.clone(),
            schedule: Schedule::of(plan.schedule.clone()),
            impossible: plan.impossible.clone(),
            backend: Backend::of(plan.backend.clone()),
            seed: plan.seed,
            options: plan.options.clone(),
            op_timeout: plan.op_timeout,
            recovery_limit: plan.recovery_limit,
            check_limit: plan.check_limit,
            out: plan.out.clone(),
            rerun: plan.rerun.clone(),
            built: plan,
        })
    }

    fn current(&self) -> engine::Plan {
        let mut plan = self.built.clone();
        plan.target = self.target.clone().to_adapter();
        plan.workload = self.workload.clone();
        plan.settings = self.settings.clone();
        plan.nodes = self.nodes.clone();
        if plan.concurrency != self.concurrency {
            plan.concurrency = self.concurrency;
            plan.first_clients = self.concurrency;
        }
        plan.rate = self.rate;
        plan.time_limit = self.time_limit;
        plan.fault_classes = self.fault_classes.iter().map(|class| class.current()).collect();
        plan.fault_kinds = self.fault_kinds.clone();
        plan.schedule = self.schedule.completed_by(&self.built.schedule);
        plan.impossible = self.impossible.clone();
        plan.backend = self.backend.current();
        plan.seed = self.seed;
        plan.options = self.options.clone();
        plan.op_timeout = self.op_timeout;
        plan.recovery_limit = self.recovery_limit;
        plan.check_limit = self.check_limit;
        plan.out = self.out.clone();
        plan.rerun = self.rerun.clone();
        plan
    }

    /// Records fault classes that turned out to be unavailable after planning, each with its reason.
    ///
    /// # Errors
    /// Fails if `required` is set and any fault is unavailable.
    pub fn add_unavailable_faults(
        &mut self,
        missing: Vec<(FaultClass, String)>,
        required: bool,
    ) -> Result<(), PlanError> {
        let mut plan = self.current();
        let missing = missing.into_iter().map(|(class, why)| (class.current(), why)).collect();
        let added = plan.add_unavailable_faults(missing, required);
        self.impossible = plan.impossible;
        added
    }

    /// Returns the options for the workload's generators.
    pub fn workload_options(&self) -> WorkloadOptions {
        self.current().workload_options()
    }

    /// Returns the content of `plan.json`: the settings, versions, Git state and kernel details.
    pub fn record(&self, network: &str, sandbox: &Json) -> Json {
        self.current().record(network, sandbox).to_json()
    }
}

/// Runs the plan in a prepared environment and records all events in `recorder`. The second result lists
/// what could not be fetched or cleaned up afterwards, which does not affect the history.
///
/// # Errors
/// Fails if the harness fails. The history keeps the events up to that point, and the cluster is always
/// torn down.
pub fn execute(
    plan: &Plan,
    environment: Environment,
    fault_runtime: &Runtime,
    recorder: &Arc<Recorder>,
    expected_crashes: Arc<ExpectedCrashes>,
    progress: &Progress,
    interrupt: &Interrupt,
) -> (Result<(), ExecuteError>, Result<(), TeardownError>) {
    crate::engine::run::execute(
        &plan.current(),
        environment,
        fault_runtime,
        recorder,
        expected_crashes,
        progress,
        Controls { interrupt, patience: Arc::default() },
    )
}
