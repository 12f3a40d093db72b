//! Validates the arguments of `run` and turns them into a plan, so that bad input is rejected before the
//! run starts.

mod backend;
mod backoff;
pub(crate) mod client;
mod concurrency;
pub(crate) mod connections;
pub(crate) mod consent;
pub(crate) mod driven;
pub(crate) mod endpoints;
mod faults;
mod host_names;
pub(crate) mod initial;
mod limits;
mod options;
mod proxy;
mod record;
mod replayed_clients;
mod resilience;
mod scenarios;
mod secret_values;
mod simulated;
pub(crate) mod steady;
mod unsandboxed;
mod waits;
mod workload;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use checkers::initial::Initial;
use machines::backend::attached::Allowance;
use machines::nodes::kept::Keeping;
use results::internal::{Limit, LogRules, TimeoutScope};
use targets::TargetOptions;
use targets::adapter::Adapter;
use targets::adapter::secrets::{self, Referred};
use targets::internal::Availability;
use targets::target::Contact;
use workloads::{Capability, Workload, WorkloadOptions};

use super::deployment::Deployed;
use super::lookup::{PlanError, log_rules};
use crate::engine::backend::{Backend, BackendKind};
use crate::engine::flags::defaults::{backend_kind, default_nodes};
use crate::engine::flags::opt_file::OptFile;
use crate::engine::flags::{RunArgs, rerun};
use crate::engine::secrets::custody::Precautions;
use crate::engine::secrets::{Secrets, given};
use crate::engine::workload_file::Custom;
use crate::faults::{FaultClass, Schedule, Step};
use endpoints::Servers;
use options::{SplitOptions, split_options};
pub(crate) use options::{typed_options, workload_option};
pub use record::FORMAT;
use workload::Chosen;

/// Recovery and the final reads need operations from every client, which would take days at a lower rate.
pub(crate) const MIN_RATE: f64 = 0.01;

/// The validated settings of a run.
#[derive(Clone)]
pub(crate) struct Plan {
    /// The system under test.
    pub(crate) target: Arc<dyn Adapter>,
    /// The workload, with its options applied.
    pub(crate) workload: Arc<dyn Workload>,
    /// The definition and the programs of a workload from a file.
    pub(crate) custom: Option<Arc<Custom>>,
    /// The workload again, if it is the target's scenarios.
    pub(crate) scenarios: Option<workloads::internal::scenarios::Scenarios>,
    /// The workload's options, as `name=value`.
    pub(crate) settings: Vec<String>,
    /// The nodes' names: `n1` to `nN`, or those of the roles, such as `api-1`.
    pub(crate) nodes: Vec<String>,
    /// The number of client threads.
    pub(crate) concurrency: u32,
    /// How many of them work from the start. The load adds the others as far as the system serves them.
    pub(crate) first_clients: u32,
    /// Operations per second across all clients; 0 means unlimited.
    pub(crate) rate: f64,
    /// The duration of the load phase.
    pub(crate) time_limit: Duration,
    /// Whether the user or a search has chosen it. Otherwise the load goes on until the first round is complete.
    pub(crate) has_time_limit: bool,
    /// The number of operations that must complete before the load may end.
    pub(crate) min_operations: u64,
    /// The standard fault classes that must take effect for the run to be `valid`.
    pub(crate) fault_classes: Vec<FaultClass>,
    /// The classes of the other faults in the schedule.
    named_fault_classes: Vec<FaultClass>,
    /// The specific fault kinds that must take effect, as `class:kind`.
    pub(crate) fault_kinds: Vec<String>,
    /// The planned faults and their times.
    pub(crate) schedule: Schedule,
    /// One message for each requested fault that is unavailable.
    pub(crate) impossible: Vec<String>,
    /// The backend that runs the nodes.
    pub(crate) backend: Backend,
    /// The seed for the workload and the schedule.
    pub(crate) seed: u64,
    /// Seeded bugs and the target's options.
    pub(crate) options: TargetOptions,
    /// Where the secret options that were given as `env:NAME` or `file:PATH` came from. `options` has the secrets.
    pub(crate) referred: Vec<Referred>,
    /// What protects its files, once the run is prepared.
    pub(crate) precautions: Precautions,
    /// The timeout for one operation.
    pub(crate) op_timeout: Duration,
    /// The time allowed for recovery after healing.
    pub(crate) recovery_limit: Duration,
    /// A system that misses that limit is still not accused until this long after healing. It is zero for a stated limit.
    pub(crate) slow_limit: Duration,
    /// The flags as the user typed them.
    pub(crate) args: Arc<RunArgs>,
    /// Whether the run asks for more than its load shows. A simulation does not, so that its stored cases repeat.
    pub(crate) gathers_evidence: bool,
    /// How long the system may keep work that it has accepted before it tries that again.
    pub(crate) redelivers_within: Duration,
    /// The timeouts that are a violation.
    fail_on_timeout: Option<TimeoutScope>,
    /// The limits on outages and latency, and the optional roles.
    pub(crate) limits: Vec<Limit>,
    /// Whether a run that has not tested its optional roles is `unknown`.
    claims_optional_roles: bool,
    /// The time limit for checking.
    pub(crate) check_limit: Duration,
    /// The directory in which runs are stored.
    pub(crate) out: PathBuf,
    /// The command that runs this plan again.
    pub(crate) rerun: String,
    /// Why the run must not start: it needs a fault that is unavailable, or has no other.
    pub(crate) refusal: Option<String>,
    /// The state of the system before the first operation.
    pub(crate) initial: Initial,
    /// The addresses of the nodes, if they are existing servers.
    pub(crate) endpoints: Vec<String>,
    /// Those of them through which all clients go.
    pub(crate) fronts: Vec<String>,
    /// Says how the clients use the given addresses.
    pub(crate) reading: Option<String>,
    /// What the first contact with existing servers found.
    pub(crate) warnings: Vec<String>,
    /// The time limit for a client's connection.
    pub(crate) connect_timeout: Duration,
    pub(crate) keeping: Arc<Keeping>,
    uses_proxy: bool,
    pub(crate) resilience: crate::engine::flags::Resilience,
    /// The anomalies whose proof ends the run. An empty list means any, and `None` none.
    pub(crate) stop_at: Option<Vec<String>>,
    pub(crate) log_rules: LogRules,
    /// The words of `--client`.
    pub(crate) client: Option<Vec<String>>,
    /// The arguments that can be paths of input files.
    pub(crate) inputs: Vec<String>,
    pub(crate) home: Option<super::inputs::Home>,
    faults_arg: Option<String>,
    pub(crate) fault_definitions: faults::FaultDefinitions,
    pub(crate) fault_timing: faults::FaultTiming,
    /// The steps of the first round that the target promises to survive, without ids and times. A hunt begins with them.
    pub(crate) promised_round: Vec<Step>,
    /// Whether a fault waits until no other is active and every member is ready.
    pub(crate) takes_turns: bool,
    /// Whether the run may push existing servers over their limits.
    pub(crate) may_overfill: bool,
    /// Whether it may use servers that do not show how full they are.
    pub(crate) may_be_unmeasured: bool,
    /// The connections that the run opens to one server.
    pub(crate) connections: connections::Demand,
    /// The number of clients that are partitioned along with their home nodes.
    pub(crate) partitioned_clients: u32,
    sequences: faults::Sequences,
    /// Set if the user's own tests drive the run.
    pub(crate) driven: Option<Arc<driven::Driven>>,
}

impl Plan {
    /// Builds the plan of `stormglass run` with these arguments, with the seed 1 unless they name one.
    #[cfg(test)]
    pub(crate) fn of_line(line: &str) -> Self {
        let args = rerun::parse(line.split(' ')).expect("valid arguments");
        Self::build(&args, "stormglass", 1, Servers::Assume).expect("a valid plan")
    }

    /// Validates the arguments and builds a plan. `drawn_seed` is used if `--seed` was not given. Faults may name
    /// servers that are yet to be discovered.
    pub(crate) fn without_contact(args: &RunArgs, program: &str, drawn_seed: u64) -> Result<Self, PlanError> {
        let build = |servers| Self::build(args, program, drawn_seed, servers);
        build(Servers::Assume).or_else(|error| match args.endpoint.is_empty() && args.opt_file.is_none() {
            true => Err(error),
            false => build(Servers::AssumeMany).map_err(|_| error),
        })
    }

    /// Validates the arguments and builds a plan. `drawn_seed` is used if `--seed` was not given.
    pub(crate) fn build(
        typed_args: &RunArgs,
        program: &str,
        drawn_seed: u64,
        servers: Servers,
    ) -> Result<Self, PlanError> {
        Self::of_target(driven::target(typed_args)?, typed_args, program, drawn_seed, servers)
    }

    /// Like [`build`](Self::build), for the target that the arguments name.
    pub(crate) fn of_target(
        target: Arc<dyn Adapter>,
        typed_args: &RunArgs,
        program: &str,
        drawn_seed: u64,
        servers: Servers,
    ) -> Result<Self, PlanError> {
        let (mut args, limits_of_options) = with_opt_file(typed_args, target.as_ref())?;
        let has_workload = !args.is_driven || args.workload.is_some();
        let scenarios = scenarios::chosen(&args, target.as_ref()).filter(|_| has_workload);
        if scenarios.is_some() {
            scenarios::apply_defaults(&mut args);
        }
        let args = &args;
        let limits_of_target = target.about().availability.cloned().unwrap_or_default();
        let bad = |message: String| Err(PlanError::Bad(message));
        let seed = args.seed.unwrap_or(drawn_seed);
        let redelivers_within = target.about().redelivers_within;
        let custom = if has_workload { Custom::of_run(args, target.as_ref())? } else { None };
        let deployed = Deployed::of(args, target.as_ref(), seed)?;
        let target = match &deployed {
            Some(deployed) => Arc::clone(&deployed.target),
            None if args.endpoint.is_empty() || !target.existing_servers().given().is_empty() => target,
            None => endpoints::target(target.as_ref(), &args.endpoint, seed)?,
        };
        let client = args.client.as_deref().map(|text| client::command("client", text)).transpose()?;
        let has_programs = client.is_some() || target.about().has_client_program;
        let mut workload = match custom {
            Some(custom) => Chosen::Custom(Box::new(custom)),
            None if !has_workload => Chosen::BuiltIn(Box::new(super::no_workload::NoWorkload)),
            None if let Some(scenarios) = scenarios.clone() => Chosen::BuiltIn(Box::new(scenarios)),
            None => Chosen::built_in(args, target.as_ref(), client.is_some())?,
        };
        let node_count = match (args.nodes, args.hosts.len().max(args.endpoint.len())) {
            (Some(0), _) => {
                return bad("--nodes 0: a cluster needs at least one node; 3 or 5 are typical".to_owned());
            }
            (Some(nodes), _) => nodes,
            (None, 0) if args.is_driven => driven::default_nodes(args, target.as_ref()),
            (None, 0) => default_nodes(target.as_ref()),
            (None, _) if servers == Servers::AssumeMany => network::address::MAX_NODES,
            (None, named) => named,
        };
        if node_count > network::address::MAX_NODES {
            return bad(format!("--nodes {node_count}: the maximum is {}", network::address::MAX_NODES));
        }
        let SplitOptions { mut options, settings } =
            split_options(target.as_ref(), &mut workload, args, node_count, client.is_some())?;
        let sequences = faults::Sequences::take(&mut options, args, target.as_ref(), node_count)?;
        let (mut options, referred) = target_options(target.as_ref(), args, options, node_count, seed)?;
        let connect_timeout = endpoints::connect_timeout(args)?;
        let mut contact = Contact::default();
        let mut counts = connections::Counts::new();
        if servers == Servers::Contact && !args.endpoint.is_empty() {
            (contact, counts) = endpoints::contact(target.as_ref(), &options, connect_timeout)?;
            options.nodes = contact.addresses.len();
        }
        let node_count = options.nodes;
        let backend_kind = backend_kind(args);
        let capabilities = backend_kind.capabilities();
        let nodes = backend::node_names(args, backend_kind, target.as_ref(), &options)?;
        let serving_nodes = target.serving_nodes(node_count);
        let serving = &nodes[..serving_nodes.min(nodes.len())];
        let mut limits =
            limits::stated(&args.limits, [&limits_of_options, &limits_of_target], target.as_ref(), serving)?;
        if !args.endpoint.is_empty() {
            limits.extend(limits::of_endpoints(&options)?);
        }
        limits::check_timeout(&limits, args.op_timeout)?;
        let stated_clients = concurrency::stated(args.concurrency, serving_nodes)?;
        let demand = connections::Demand::of(workload.workload(), &limits);
        let first_clients = connections::fitted(args, stated_clients, demand, &counts, &mut contact)?;
        if !args.rate.is_finite() || args.rate < 0.0 {
            return bad(format!("--rate {}: expected operations per second, or 0 for no limit", args.rate));
        }
        if args.rate > 0.0 && args.rate < MIN_RATE {
            return bad(format!(
                "--rate {:?}: use at least {MIN_RATE} operations per second, or 0 for no limit",
                args.rate
            ));
        }
        let seed = options.seed;
        if capabilities.has_virtual_time() {
            simulated::validate(args, target.as_ref(), workload.custom(), has_programs)?;
        } else if target.about().is_stepped {
            return bad(format!(
                "{} names a program for the simulator; use `run` or `explore` without another backend",
                args.target
            ));
        } else if let Some(missing) = target.missing(&options).filter(|_| capabilities.has_local_processes())
        {
            return Err(PlanError::Missing(missing));
        }
        let (workload, custom) =
            workload.validated(target.as_ref(), &options, first_clients, has_programs)?;
        workload::check_clients(workload.as_ref(), first_clients, target.serving_nodes(nodes.len()))?;
        let is_fixed = scenarios.is_some() || custom.as_ref().is_some_and(|it| it.workload.assigns_clients());
        let concurrency = match is_fixed {
            true => first_clients,
            false => concurrency::most(first_clients, args, capabilities, workload.as_ref(), &limits),
        };
        let scenarios =
            scenarios.map(|it| scenarios::configured(it, &settings, args, concurrency)).transpose()?;
        let resilience = args.resilience.clone();
        let retry_warning =
            resilience::validate(&resilience, target.as_ref(), &options, workload.as_ref(), has_programs)?;
        let cluster = faults::ClusterInfo {
            has_programs,
            target: target.as_ref(),
            nodes: &nodes,
            backend_kind,
            clients: concurrency,
            first_clients,
            limits: &limits,
            options: &options,
            sequences: &sequences,
            has_jobs: workload.requires().contains(&Capability::Jobs),
            has_locks: workload.operations().iter().any(|operation| operation.name() == "acquire"),
            has_scenarios: scenarios.is_some(),
            may_withhold_writes: custom.is_none()
                && workload::may_withhold_writes(workload.as_ref(), &settings, &limits),
            is_running: false,
            fault_files: &args.fault_file,
            schedule: args.replayed.as_ref(),
            seed,
        };
        let mut fault_plan = faults::plan(args, &cluster)?;
        let has_own_faults = faults::optional_roles::add(&mut fault_plan, args, &cluster);
        let claims_optional_roles =
            has_own_faults || !args.limits.serves_without.is_empty() && !args.is_driven;
        let refusal = faults::refusal::reason(&fault_plan, &cluster);
        target.lifecycle().expect_clients(concurrency);
        let partitioned_clients =
            faults::partitioned_clients(target.as_ref(), &fault_plan.classes, concurrency);
        let mut warnings = contact.warnings;
        warnings.extend(replayed_clients::warning(args, concurrency));
        warnings.extend(deployed.iter().flat_map(|deployed| deployed.options.differences()));
        let backend = match deployed {
            Some(deployed) => backend::of_containers(deployed.options, &fault_plan, &cluster),
            None => backend::configure(
                args,
                backend_kind,
                &target,
                &options,
                workload.name(),
                &fault_plan,
                partitioned_clients,
            )?,
        };
        let host_name_warning =
            host_names::warning(&backend, has_programs).filter(|_| target.about().uses_host_names);
        let initial = initial::for_run(args, &args.initial, workload.as_ref())?;
        let may_stop = !args.keep_going && capabilities.can_end_early();
        let backoff = backoff::allowance(capabilities, &fault_plan.classes, args.time_limit);
        let lacking =
            (backend_kind == BackendKind::Loopback).then(|| faults::refusal::needs_sandbox(&fault_plan));
        let mut plan = Plan {
            resilience,
            stop_at: may_stop.then(|| args.stop_at.clone()),
            log_rules: LogRules {
                fail: args.fail_on_log_errors,
                doubt: true,
                // A test may provoke an exception on purpose.
                counts_caught: args.fail_on_log_errors && !args.is_driven,
                ..log_rules(target.as_ref())
            },
            uses_proxy: proxy::is_used(capabilities, args.no_proxy, &fault_plan)?,
            backend,
            target,
            workload: Arc::from(workload),
            custom: custom.map(Arc::new),
            scenarios,
            settings,
            nodes,
            concurrency,
            first_clients,
            rate: args.rate,
            time_limit: args.time_limit,
            has_time_limit: args.has_time_limit(),
            min_operations: args.min_operations.unwrap_or(0),
            fault_classes: fault_plan.classes,
            named_fault_classes: fault_plan.named_classes,
            fault_kinds: fault_plan.kinds,
            schedule: fault_plan.schedule,
            fault_definitions: fault_plan.definitions,
            impossible: fault_plan.impossible,
            refusal,
            seed,
            options,
            referred,
            precautions: Precautions::default(),
            op_timeout: args.op_timeout,
            recovery_limit: args.recovery_limit.saturating_add(backoff),
            slow_limit: waits::slow_limit(args, capabilities),
            args: Arc::new(typed_args.clone()),
            gathers_evidence: !capabilities.has_virtual_time(),
            redelivers_within,
            fail_on_timeout: args.fail_on_timeout,
            limits,
            claims_optional_roles,
            check_limit: args.check_limit,
            out: args.out.clone(),
            rerun: String::new(),
            initial,
            client,
            endpoints: contact.addresses,
            fronts: contact.fronts,
            reading: contact.reading,
            warnings: warnings.into_iter().chain(host_name_warning).chain(retry_warning).collect(),
            connect_timeout,
            keeping: Keeping::new(args.fresh),
            inputs: super::inputs::named_by(args),
            home: super::inputs::Home::of(args),
            faults_arg: args.faults.clone(),
            fault_timing: fault_plan.timing,
            promised_round: fault_plan.promised_round,
            may_overfill: args.containers.allow.contains(&Allowance::Overfill),
            may_be_unmeasured: args.containers.allow.contains(&Allowance::Unmeasured),
            connections: demand,
            takes_turns: capabilities.is_shared()
                && capabilities.is_attached()
                && args.max_faults.is_none_or(|most| most == 1),
            partitioned_clients,
            sequences,
            driven: None,
        };
        plan.rerun = plan.rerun_command(program, typed_args);
        plan.suit_sandbox(lacking.flatten())
    }

    /// Records fault classes that turned out to be unavailable after planning, each with its reason.
    ///
    /// # Errors
    /// Fails if `required` is set and any fault is unavailable.
    pub(crate) fn add_unavailable_faults(
        &mut self,
        missing: Vec<(FaultClass, String)>,
        required: bool,
    ) -> Result<(), PlanError> {
        let known = std::mem::take(&mut self.impossible);
        let found = missing.iter().map(|(class, why)| faults::unavailable_message(class.name(), why));
        self.impossible = known.into_iter().chain(found).collect();
        let is_missing = |name: &&str| missing.iter().any(|(class, _)| class.name() == *name);
        if !missing.is_empty() && self.class_names().iter().all(is_missing) {
            self.refusal = Some(faults::refusal::without_any_fault(&self.impossible));
        }
        faults::require_available(&self.impossible, required)
    }

    /// Returns the names of all fault classes that must take effect.
    pub(crate) fn class_names(&self) -> Vec<&'static str> {
        let others = self.named_fault_classes.iter().filter(|class| !self.fault_classes.contains(class));
        self.fault_classes.iter().chain(others).map(|class| class.name()).collect()
    }

    /// Returns the number of nodes that serve clients. They are the first nodes.
    pub(crate) fn serving_nodes(&self) -> usize {
        self.target.serving_nodes(self.nodes.len())
    }

    /// Returns how long the load lasts if no fault has to wait.
    pub(crate) fn usual_load(&self) -> Duration {
        let first_round = Duration::from_millis(self.schedule.first_round_end_ms());
        if self.has_time_limit { self.time_limit } else { self.time_limit.max(first_round) }
    }

    /// Returns the options for the workload's generators.
    pub(crate) fn workload_options(&self) -> WorkloadOptions {
        WorkloadOptions {
            concurrency: self.concurrency,
            nodes: self.serving_nodes() as u32,
            compare_and_set: self.target.guarantees().compares_and_sets(&self.options),
        }
    }
}

/// Returns the arguments with the contents of `--opt-file` added, and the limits that it states.
fn with_opt_file(args: &RunArgs, target: &dyn Adapter) -> Result<(RunArgs, Availability), PlanError> {
    let mut args = args.clone();
    let Some(path) = args.opt_file.clone() else { return Ok((args, Availability::default())) };
    let file = OptFile::read_for(&path, &target.options()).map_err(PlanError::Bad)?;
    file.apply(&mut args.endpoint, &mut args.opt);
    if file.has_faults && !args.fault_file.contains(&path) {
        args.fault_file.push(path.clone());
    }
    // Parsing again finds the flags that conflict with the file's endpoints.
    if let Err(error) = rerun::parse(rerun::arguments(&args).iter().map(String::as_str)) {
        let error = error.to_string();
        let cause = error.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
        return Err(PlanError::Bad(format!("--opt-file {}: {cause}", path.display())));
    }
    Ok((args, file.availability))
}

fn target_options(
    target: &dyn Adapter,
    args: &RunArgs,
    options: Vec<(String, String)>,
    nodes: usize,
    seed: u64,
) -> Result<(TargetOptions, Vec<Referred>), PlanError> {
    let bugs = target.bugs();
    let known: Vec<&str> = bugs.iter().map(|bug| bug.name).collect();
    for bug in &args.bug {
        if !known.contains(&bug.as_str()) {
            return Err(PlanError::unknown("bug", bug, &known));
        }
    }
    let mut options =
        TargetOptions { bugs: args.bug.clone(), options, nodes, seed, op_timeout: args.op_timeout };
    let referred = secrets::resolve(target, &mut options).map_err(|error| PlanError::Bad(error.reason))?;
    // The error of a template can quote what it has rendered.
    let masked = |reason: &str| Secrets::new(&given::in_options(target, &options)).mask(reason);
    target.validate(&options).map_err(|error| PlanError::Bad(masked(&error.reason)))?;
    Ok((options, referred))
}
