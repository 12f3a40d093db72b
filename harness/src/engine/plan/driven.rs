//! The plan of a run that the user's own tests drive. It has no schedule, and plans each fault when a test asks for it.

use std::sync::Arc;
use std::time::Duration;

use disk::NameRule;
use machines::backend::loopback;
use network::address::MAX_NODES;
use network::client_number;
use results::internal::NO_FAULTS;
use targets::adapter::Adapter;
use targets::internal::attached::{BARE_PROJECT, bare_project};
use targets::internal::{GivenServer, GivenServers, Mix, Role, load_mix};
use targets::proxy::OutsideClient;

use super::Plan;
use super::endpoints::Servers;
use super::faults::{self, ClusterInfo, FaultTiming};
use crate::engine::backend::{Backend, BackendKind};
use crate::engine::compose_overview::is_compose_file;
use crate::engine::doctor;
use crate::engine::flags::defaults::backend_kind;
use crate::engine::flags::{Concurrency, DEFAULT_RATE, RunArgs, rerun};
use crate::engine::lookup::{PlanError, is_file_name, target_by_name};
use crate::engine::test_link::TestLink;
use crate::faults::entry::Entry;
use crate::faults::kinds::network_fault::Carrier;
use crate::faults::{Fault, FaultClass, PartitionKind, Step, Trigger};

/// No fault or workload of a test lasts longer.
pub(crate) const LONGEST: Duration = Duration::from_secs(24 * 3600);
/// Keeps the schedule short from which one step is taken.
const DRAW_INTERVAL: Duration = Duration::from_secs(3600);
/// A workload shares the machine with the test and its application.
const BACKGROUND_RATE: f64 = 100.0;
/// In ms. An injection that finds no node is tried again for half of this.
const NOMINAL_LENGTH: u64 = 10_000;
/// In ms: how long a partition without a length keeps flapping.
const FLAPPING_LENGTH: u64 = 600_000;

/// Which doubts about a fault fail its test.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strict {
    Off,
    /// Only that nothing could notice the fault.
    Unset,
    On,
}

pub(crate) struct Driven {
    pub(crate) link: Arc<TestLink>,
    /// The number that the tests have among the clients.
    pub(crate) client: u32,
    pub(crate) strict: Strict,
    outside: Arc<OutsideClient>,
    args: RunArgs,
}

impl Driven {
    pub(crate) fn has_workload(&self) -> bool {
        self.args.workload.is_some()
    }
}

fn bad<T>(message: impl Into<String>) -> Result<T, PlanError> {
    Err(PlanError::Bad(message.into()))
}

/// Like [`target_by_name`]. Tests can also do with a Compose project alone, or with any running servers.
pub(super) fn target(args: &RunArgs) -> Result<Arc<dyn Adapter>, PlanError> {
    if args.is_driven && args.target == BARE_PROJECT && !args.containers.compose.is_empty() {
        return Ok(Arc::new(bare_project().or_else(|error| bad(error.to_string()))?));
    }
    if !args.is_driven || args.endpoint.is_empty() {
        return target_by_name(&args.target);
    }
    let named = (args.target != GivenServers::NAME).then(|| target_by_name(&args.target)).transpose()?;
    match named {
        Some(target) if target.about().endpoint_kind.is_some() => Ok(target),
        _ if args.workload.is_some() => bad(GivenServers::NO_CLIENTS),
        _ if args.endpoint.len() > MAX_NODES => bad(format!("a test can name at most {MAX_NODES} servers")),
        like => Ok(Arc::new(
            GivenServers::new(&args.endpoint, like.as_deref()).or_else(|error| bad(error.reason))?,
        )),
    }
}

/// Returns the target of a test that names built-in servers in a list.
fn mixed_target(mix: &Mix<'_>, args: &RunArgs) -> Result<Arc<dyn Adapter>, PlanError> {
    if args.workload.is_some() || args.nodes.is_some() {
        return bad(
            "a list of servers takes neither `workload` nor `nodes`; remove that option, or write a target file with \
             a role for each server",
        );
    }
    if !matches!(backend_kind(args), BackendKind::Local | BackendKind::Loopback) {
        return bad(
            "built-in servers in a list run on this machine; remove the flag that selects another backend, and name \
             each running server in the target",
        );
    }
    load_mix(mix).or_else(|error| bad(error.reason))
}

/// A test that names a built-in server usually needs it as a dependency, and one node is enough for that.
pub(super) fn default_nodes(args: &RunArgs, target: &dyn Adapter) -> usize {
    let about = target.about();
    about.default_nodes.filter(|_| is_file_name(&args.target)).unwrap_or(*about.nodes.start())
}

/// Replaces the defaults that do not suit tests.
fn for_tests(typed: &RunArgs) -> Result<RunArgs, PlanError> {
    let has_timing = typed.schedule.is_some() || typed.when.is_some() || typed.at_elections;
    if has_timing || typed.profile.is_some() || !typed.grudge.is_empty() {
        return bad("a test injects its faults itself; remove --schedule, --when, --profile and --partition");
    }
    if typed.no_proxy || typed.containers.dry_run {
        return bad("--no-proxy and --dry-run would leave a test without addresses; remove them");
    }
    let mut args = RunArgs { is_driven: true, keep_going: true, fail_on_log_errors: true, ..typed.clone() };
    if Mix::of(&args.target).is_some() {
        // The list can have passwords, and its URLs look like paths.
        GivenServers::NAME.clone_into(&mut args.target);
    } else if GivenServer::is_meant(&args.target) {
        let servers = std::mem::replace(&mut args.target, GivenServers::NAME.to_owned());
        args.endpoint.splice(..0, servers.split_whitespace().map(str::to_owned));
    } else if args.target == "." || is_compose_file(&args.target) {
        let file = std::mem::replace(&mut args.target, BARE_PROJECT.to_owned());
        args.containers.compose.insert(0, file.into());
    }
    args.faults.get_or_insert_with(|| NO_FAULTS.to_owned());
    if args.rate == DEFAULT_RATE {
        args.rate = BACKGROUND_RATE;
    }
    if args.workload.is_none() {
        args.concurrency = Concurrency::Clients(1);
    }
    Ok(args)
}

impl Plan {
    /// Builds the plan with a schedule of the faults that `--faults` announces, for the consent and the checks before
    /// the start. Call it before the sandbox is entered.
    pub(crate) fn for_tests(
        typed: &RunArgs,
        link: &Arc<TestLink>,
        seed: u64,
        strict: Strict,
    ) -> Result<Self, PlanError> {
        let args = for_tests(typed)?;
        let target = match Mix::of(&typed.target) {
            Some(mix) => mixed_target(&mix, &args)?,
            None => target(&args)?,
        };
        let mut plan = Plan::of_target(target, &args, &rerun::program(), seed, Servers::Contact)?;
        if !plan.backend.kind().capabilities().has_sockets() {
            return bad(
                "a test needs servers with sockets; use real nodes, or `stormglass run` for this target",
            );
        }
        if typed.faults.is_none() {
            plan.prepare_for_any_fault();
        }
        // The test's own command repeats it.
        plan.rerun.clear();
        let client = if args.workload.is_some() { plan.concurrency } else { 0 };
        if let Backend::Loopback(options) = &mut plan.backend {
            options.direct_client = Some(client);
        }
        if let Backend::Local(local) | Backend::Loopback(loopback::Options { local, .. }) = &mut plan.backend
        {
            local.lone_clients.get_or_insert_default();
            plan.keeping.offer_cache();
        }
        let beyond_sandbox = match plan.backend {
            Backend::Local(_) => plan.target.given_servers().iter().map(|it| it.address.clone()).collect(),
            _ => Vec::new(),
        };
        let outside = OutsideClient::new(client, beyond_sandbox).or_else(|error| {
            bad(format!("cannot open the ports for the test: {error}; raise `ulimit -n`"))
        })?;
        plan.driven = Some(Arc::new(Driven {
            link: Arc::clone(link),
            client,
            strict,
            outside: Arc::new(outside),
            args,
        }));
        Ok(plan)
    }

    fn prepare_for_any_fault(&mut self) {
        let kind = self.backend.kind();
        let disks = self.target.about().uses_disk
            && doctor::unavailable_reason(FaultClass::Disk, None, kind).is_none();
        match &mut self.backend {
            Backend::Local(options) => options.disks = disks,
            Backend::Attached(options) if kind == BackendKind::Compose => options.needs.disks = disks,
            _ => {}
        }
    }

    /// Leaves the faults to the tests.
    pub(crate) fn drop_schedule(&mut self) {
        self.schedule.steps.clear();
        self.fault_classes.clear();
        self.named_fault_classes.clear();
        self.fault_kinds.clear();
        self.faults_arg = None;
        self.fault_timing = FaultTiming::default();
    }

    pub(super) fn outside_client(&self) -> Option<Arc<OutsideClient>> {
        self.driven.as_ref().map(|driven| Arc::clone(&driven.outside))
    }

    /// Counts the clients of the workload, and the tests.
    pub(super) fn all_clients(&self) -> u32 {
        self.driven.as_ref().map_or(self.concurrency, |driven| driven.client + 1)
    }

    /// Plans one entry of `--faults`. `number` counts the faults of the test, so that it draws the same alone as
    /// among other tests.
    pub(crate) fn step_for_test(
        &self,
        driven: &Driven,
        entry: &str,
        when: Option<Trigger>,
        number: u64,
    ) -> Result<Step, PlanError> {
        if entry.contains(',') || ["", "all", NO_FAULTS].contains(&entry) {
            return bad(format!("`{entry}` is not one fault; inject each with a call of its own"));
        }
        if when.as_ref().is_some_and(|when| !matches!(when, Trigger::Call(_) | Trigger::File(_))) {
            return bad(
                "a test can wait for a network call or a file operation, such as `after:call(COMMIT)`",
            );
        }
        self.check_consent(driven, entry)?;
        self.check_running_servers(entry)?;
        let args = RunArgs {
            faults: Some(entry.to_owned()),
            when,
            time_limit: LONGEST + DRAW_INTERVAL,
            fault_interval: DRAW_INTERVAL,
            require_faults: false,
            ..driven.args.clone()
        };
        let cluster = ClusterInfo {
            target: self.target.as_ref(),
            nodes: &self.nodes,
            backend_kind: self.backend.kind(),
            clients: self.all_clients(),
            first_clients: self.all_clients(),
            limits: &self.limits,
            has_programs: driven.has_workload() && self.has_client_program() && args.when.is_none(),
            seed: args.seed.unwrap_or(0).wrapping_add(number),
            options: &self.options,
            sequences: &self.sequences,
            has_jobs: self.workload.requires().contains(&workloads::Capability::Jobs),
            has_locks: false,
            has_scenarios: false,
            may_withhold_writes: false,
            is_running: true,
            fault_files: &args.fault_file,
            schedule: None,
        };
        let planned = faults::plan(&args, &cluster)?;
        if let Some(reason) = planned.impossible.into_iter().next() {
            return bad(reason);
        }
        let mut steps = planned.schedule.steps.into_iter();
        let Some(mut step) = steps.next() else { return bad(format!("`{entry}` affects nothing here")) };
        if steps.next().is_some_and(|next| next.at_ms < step.usual_end_ms()) || step.is_at_first_start() {
            return bad(format!("`{entry}` needs several steps; inject its faults one after another"));
        }
        self.check_reach(entry, &step)?;
        if !self.is_prepared_for(&step) {
            return bad(format!(
                "`{entry}` must be prepared before the start; list it in the option `faults`, and see \
                 `stormglass doctor`"
            ));
        }
        if !step.full_length {
            step.for_ms = nominal_length(&step.fault);
        }
        Ok(step)
    }

    /// The consent to disturb containers that have other users covers only the faults that were announced.
    fn check_consent(&self, driven: &Driven, entry: &str) -> Result<(), PlanError> {
        let wanted = Entry::parse(entry)?.fault;
        let announced = driven.args.faults.iter().flat_map(|list| list.split(','));
        let is_announced = announced.flat_map(|it| Entry::parse(it.trim())).any(|it| it.fault == wanted);
        if driven.args.containers.is_shared() && !is_announced {
            return bad(format!("these containers have other users; list `{entry}` in the option `faults`"));
        }
        Ok(())
    }

    /// Only the test's own connections to a running server can get faults.
    fn check_running_servers(&self, entry: &str) -> Result<(), PlanError> {
        let places = Vec::from_iter(entry.split(['@', '+', '/', '(', ')']).skip(1));
        let running = Vec::from_iter(places.iter().filter_map(|name| self.target.given_server(name)));
        let Some(GivenServer { name, .. }) = running.first() else { return Ok(()) };
        let roles = self.target.roles();
        if roles.is_empty() {
            return match running.iter().any(|other| other.name != *name) {
                true => bad("Stormglass is not between running servers; name one of them, or `@all`"),
                false => Ok(()),
            };
        }
        let class = entry.split([':', '=', '@', '(']).next().unwrap_or_default();
        if ![FaultClass::Partition.name(), FaultClass::Network.name()].contains(&class) {
            return bad(format!(
                "Stormglass controls only the connections to the running server `{name}`; use `partition@{name}` or \
                 `network:reset@{name}`"
            ));
        }
        let is_named = |role: &&Role| places.iter().any(|place| role.name == *place || role.has(place));
        if roles.iter().filter(is_named).count() > 1 {
            return bad(format!(
                "Stormglass is not between the running server `{name}` and other servers; name only `{name}`"
            ));
        }
        Ok(())
    }

    /// Refuses a fault that would affect less of a service than it seems to, and so could pass a test for nothing.
    fn check_reach(&self, entry: &str, step: &Step) -> Result<(), PlanError> {
        if let [first, _, ..] = self.target.existing_servers().given()
            && !entry.contains('@')
            && step.call_point().is_none()
        {
            return bad(format!("with several servers, name one, as in `{entry}@{}`", first.name));
        }
        let [_, .., role] = self.target.roles() else { return Ok(()) };
        let role = step.place_name().unwrap_or(&role.name);
        if Entry::parse(entry)?.fault == FaultClass::Partition.name() {
            return bad(format!("with several roles, name what to cut off, as in `partition@{role}`"));
        }
        let backend = self.backend.kind().capabilities();
        let names_clients =
            step.fault.nodes().unwrap_or_default().iter().any(|end| client_number(end).is_some());
        let reaches_roles = backend.has_local_processes()
            || step.acts_on_one_call()
            || backend.sees_calls_between_roles()
                && step.network_fault().is_some_and(|fault| Carrier::Queue.refusal(fault).is_none());
        if step.fault.acts_on_connections() && !names_clients && !reaches_roles {
            return bad(format!(
                "`{entry}` reaches the connections between services only on local nodes; use `partition` or \
                 `network:lag` for those, or `@clients+{role}` for the test's own"
            ));
        }
        Ok(())
    }

    fn is_prepared_for(&self, step: &Step) -> bool {
        let needs_disks = step.fault.class() == FaultClass::Disk || step.file_point().is_some();
        match &self.backend {
            Backend::Local(options) if needs_disks => {
                let has_names = [NameRule::Journaled, options.disk_names].contains(&step.fault.name_rule());
                options.disks && has_names && (options.disk_copies || !step.fault.needs_copies())
            }
            Backend::Attached(options) if needs_disks => options.needs.disks,
            _ => true,
        }
    }
}

/// Returns the time over which a fault without a length spreads what it does.
fn nominal_length(fault: &Fault) -> u64 {
    match fault {
        Fault::Rolling(_) => 1,
        Fault::Terminate { grace_ms, .. } => NOMINAL_LENGTH.max(*grace_ms),
        Fault::Process(fault) => NOMINAL_LENGTH.max(fault.grace_ms.unwrap_or(0)),
        Fault::Partition { kind, .. } if kind == PartitionKind::Flapping.name() => FLAPPING_LENGTH,
        _ => NOMINAL_LENGTH,
    }
}
