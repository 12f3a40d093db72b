//! Plans the faults of a run: which are requested, which are available, and when they occur.

mod call_points;
mod connections;
pub(super) mod containers;
mod definitions;
mod file_points;
mod first_round;
pub(super) mod optional_roles;
mod places;
mod processes;
pub(super) mod refusal;
mod request;
mod requests;
mod shuffle;
mod triggers;
mod upgrade;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use network::address::MAX_LANES;
use results::internal::Limit;
use targets::TargetOptions;
use targets::adapter::Adapter;

use crate::engine::backend::{BackendKind, Capabilities, POWER_FAILURES};
use crate::engine::doctor;
use crate::engine::flags::RunArgs;
use crate::engine::lookup::PlanError;
use crate::faults::kinds::rolling::{Roll, RollingFault};
use crate::faults::place::Request;
use crate::faults::profile::Profile;
use crate::faults::{
    Fault, FaultClass, FaultSpec, NodeFaultSpec, Schedule, ScheduleOptions, Step, Trigger, simulated,
};
pub(crate) use definitions::FaultDefinitions;
use places::Places;
use request::{FaultRequest, Strictness};
pub(super) use upgrade::Sequences;

/// The default fault interval for runs that are long enough.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(5);
/// In shorter runs, the default interval is the time limit divided by this.
const INTERVALS_PER_RUN: u32 = 4;
/// The default interval is not shortened below this.
const MIN_INTERVAL: Duration = Duration::from_millis(20);

/// The part of a plan that concerns faults.
pub(super) struct FaultPlan {
    /// The standard classes that must take effect for the run to be `valid`.
    pub(super) classes: Vec<FaultClass>,
    /// The classes of the other faults in the schedule.
    pub(super) named_classes: Vec<FaultClass>,
    /// The specific kinds that must take effect, as `class:kind`.
    pub(super) kinds: Vec<String>,
    pub(super) schedule: Schedule,
    pub(super) promised_round: Vec<Step>,
    pub(super) definitions: FaultDefinitions,
    /// One message for each requested fault that is unavailable.
    pub(super) impossible: Vec<String>,
    pub(super) timing: FaultTiming,
    pub(super) clients: u32,
}

impl FaultPlan {
    /// Like [`Schedule::lone_clients`]. Any client may turn out to be the holder of a lock.
    pub(super) fn lone_clients(&self) -> Option<BTreeSet<u32>> {
        let mut lone = self.schedule.lone_clients()?;
        if self.schedule.steps.iter().any(|step| step.after == Some(Trigger::Lock)) {
            lone.extend(0..self.clients.min(MAX_LANES as u32 / 2));
        }
        Some(lone)
    }

    /// Returns whether a step waits for a line in a server's log.
    pub(super) fn has_log_trigger(&self) -> bool {
        self.schedule.steps.iter().any(|step| matches!(step.after, Some(Trigger::Logged(_))))
    }
}

/// How the faults of a run are spread over time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FaultTiming {
    /// The effective `--fault-interval`, or `None` if no schedule was generated.
    pub(crate) interval: Option<Duration>,
    /// Whether the system must be available for half of the load phase. True for profiles and `all`.
    pub(crate) limits_downtime: bool,
    /// Whether the durations of faults follow the failover time that the run sees.
    pub(crate) adapts: bool,
}

impl FaultTiming {
    /// Returns the interval for `plan.json`, where the field is always present.
    pub(super) fn recorded_interval(self) -> Duration {
        self.interval.unwrap_or(DEFAULT_INTERVAL)
    }
}

/// Returns how many clients are partitioned along with their home nodes. Otherwise a partition between
/// servers that do not talk to each other would cut no traffic.
pub(super) fn partitioned_clients(target: &dyn Adapter, classes: &[FaultClass], clients: u32) -> u32 {
    let applies = target.about().has_independent_servers && classes.contains(&FaultClass::Partition);
    // The other lanes are left for clients that the schedule names.
    if applies { clients.min(MAX_LANES as u32 / 2) } else { 0 }
}

/// The cluster for which faults are planned.
pub(super) struct ClusterInfo<'a> {
    pub(super) target: &'a dyn Adapter,
    pub(super) nodes: &'a [String],
    pub(super) backend_kind: BackendKind,
    pub(super) clients: u32,
    /// The clients that certainly take part. The load adds the others if it can.
    pub(super) first_clients: u32,
    pub(super) limits: &'a [Limit],
    /// Whether the clients are client programs.
    pub(super) has_programs: bool,
    pub(super) seed: u64,
    pub(super) options: &'a TargetOptions,
    /// The options that `rolling:upgrade` changes.
    pub(super) sequences: &'a Sequences,
    /// Whether the workload's workers report their jobs.
    pub(super) has_jobs: bool,
    pub(super) has_locks: bool,
    pub(super) has_scenarios: bool,
    /// Whether the load can go on with its reads alone.
    pub(super) may_withhold_writes: bool,
    /// Whether the nodes run already, so that this machine can no longer be probed.
    pub(super) is_running: bool,
    pub(super) fault_files: &'a [PathBuf],
    /// Takes the place of a file for `--schedule`.
    pub(super) schedule: Option<&'a Schedule>,
}

impl ClusterInfo<'_> {
    fn backend(&self) -> Capabilities {
        self.backend_kind.capabilities()
    }

    /// Existing servers report their roles, although a run does not wait for them to elect a primary.
    fn has_primaries(&self) -> bool {
        self.target.about().has_primary() || !self.backend().manages_servers()
    }
}

/// Loads or generates the schedule that the arguments request.
pub(super) fn plan(args: &RunArgs, cluster: &ClusterInfo<'_>) -> Result<FaultPlan, PlanError> {
    let clients = cluster.clients;
    processes::validate_names(cluster)?;
    let definitions = FaultDefinitions::load(args, cluster)?;
    let is_requested = args.faults.is_some() || args.profile.is_some() || !args.grudge.is_empty();
    let mut planned = match (&args.schedule, cluster.schedule) {
        (_, Some(schedule)) => {
            schedule.validate(Path::new("schedule"), cluster.nodes)?;
            replayed(schedule.clone(), cluster, definitions)?
        }
        (Some(path), _) => replayed(Schedule::read(path, cluster.nodes)?, cluster, definitions)?,
        _ if cluster.backend().is_shared() && !is_requested => without_faults(cluster),
        _ => drawn(args, cluster, definitions)?,
    };
    planned.kinds.extend(kinds_sharing_a_class(&planned.schedule));
    containers::validate(&planned.schedule, args, cluster)?;
    connections::validate(&planned.schedule, cluster)?;
    file_points::validate(&planned.schedule, cluster)?;
    call_points::validate(&planned.schedule, &args.spare, cluster)?;
    triggers::validate_links(&planned.schedule, cluster)?;
    triggers::validate_workload(&planned.schedule, cluster)?;
    if cluster.backend().has_virtual_time() {
        let named = planned.schedule.faults().filter(|fault| !fault.is_standard());
        let refused = named.filter_map(|fault| Some((fault.label(), simulated::refusal(fault)?)));
        planned
            .impossible
            .extend(BTreeSet::from_iter(refused).iter().map(|(what, why)| unavailable_message(what, why)));
    } else {
        planned.impossible.extend(planned.definitions.unobservable(&planned.schedule));
    }
    if !cluster.sequences.is_empty() && !args.is_driven && !planned.schedule.faults().any(Fault::is_upgrade) {
        return Err(PlanError::Bad(
            "--opt binary=OLD,NEW: no fault upgrades the servers; add `rolling:upgrade` to the faults"
                .to_owned(),
        ));
    }
    if let Some(client) =
        planned.schedule.lone_clients().and_then(|lone| lone.range(clients..).next().copied())
    {
        return Err(PlanError::Bad(format!(
            "cannot partition `client-{client}`: with --concurrency {clients} the last client is \
             client-{}",
            clients.saturating_sub(1)
        )));
    }
    require_available(&planned.impossible, args.require_faults)?;
    for fault in planned.schedule.faults().filter(|fault| !fault.is_standard()) {
        if !planned.named_classes.contains(&fault.class()) {
            planned.named_classes.push(fault.class());
        }
    }
    planned.schedule.sort();
    Ok(planned)
}

/// Coverage counts by class, so a paused client would hide that no server was paused. Returns a standard fault of
/// each such class, which must then take effect too.
fn kinds_sharing_a_class(schedule: &Schedule) -> Vec<String> {
    let named = schedule.faults().filter(|fault| !fault.is_standard());
    let classes: BTreeSet<&str> = named.map(|fault| fault.class().name()).collect();
    let first = |class| schedule.faults().find(|fault| fault.is_standard() && fault.class().name() == class);
    classes.into_iter().filter_map(first).map(Fault::label).collect()
}

/// Existing servers get only the faults that the user names.
fn without_faults(cluster: &ClusterInfo<'_>) -> FaultPlan {
    let flag = if cluster.backend().is_attached() { cluster.backend_kind.name() } else { "endpoint" };
    FaultPlan {
        classes: Vec::new(),
        named_classes: Vec::new(),
        kinds: Vec::new(),
        schedule: Schedule::new(Vec::new()),
        promised_round: Vec::new(),
        definitions: FaultDefinitions::default(),
        impossible: vec![format!("running without faults: with --{flag}, name them with --faults")],
        clients: cluster.clients,
        timing: FaultTiming::default(),
    }
}

fn replayed(
    mut schedule: Schedule,
    cluster: &ClusterInfo<'_>,
    definitions: FaultDefinitions,
) -> Result<FaultPlan, PlanError> {
    for step in schedule.steps.iter_mut().filter(|step| !step.fault.is_standard()) {
        definitions.complete(&mut step.fault, cluster)?;
        if step.fault.nodes().is_none()
            && step.fault.selector().is_some_and(|aim| !aim.is_resolved_at_injection())
        {
            return Err(PlanError::Bad(format!(
                "--schedule: step {}: `{}` needs `nodes`",
                step.id,
                step.fault.label()
            )));
        }
    }
    let standard = schedule.faults().filter(|fault| fault.is_standard());
    let kinds: BTreeSet<(FaultClass, String)> = standard.map(|fault| (fault.class(), fault.kind())).collect();
    let impossible = kinds.into_iter().filter_map(|(class, kind)| {
        let why = unavailable_reason(class, Some(&kind), cluster)?;
        Some(unavailable_message(&format!("{class}:{kind}"), &why))
    });
    let impossible = impossible.collect();
    let named = schedule.faults().filter(|fault| !fault.is_standard());
    let kinds = Vec::from_iter(named.map(Fault::label).collect::<BTreeSet<_>>());
    Ok(FaultPlan {
        classes: schedule.standard_classes(),
        named_classes: Vec::new(),
        kinds,
        schedule: Schedule::new(schedule.steps),
        promised_round: Vec::new(),
        definitions,
        impossible,
        clients: cluster.clients,
        timing: FaultTiming::default(),
    })
}

/// Enforces `--require-faults`.
pub(super) fn require_available(impossible: &[String], required: bool) -> Result<(), PlanError> {
    match impossible.first() {
        Some(first) if required => Err(PlanError::Bad(format!("--require-faults: {first}"))),
        _ => Ok(()),
    }
}

fn drawn(
    args: &RunArgs,
    cluster: &ClusterInfo<'_>,
    definitions: FaultDefinitions,
) -> Result<FaultPlan, PlanError> {
    let ClusterInfo { target, nodes, clients, seed, .. } = *cluster;
    let places = Places::new(cluster, &args.spare)?;
    let FaultRequest { mut requests, strictness, is_profile } = FaultRequest::read(args, cluster, &places)?;
    let is_inside_requests = args.when == Some(Trigger::Request);
    if is_inside_requests {
        if is_profile {
            return Err(PlanError::Bad(
                "--when request needs named faults, such as --faults network:reset".to_owned(),
            ));
        }
        requests.iter_mut().for_each(requests::aim_at_one);
    }
    let protects_others = cluster.backend().is_shared() && cluster.backend().is_attached();
    if protects_others {
        containers::require_names(args)?;
        requests.iter_mut().for_each(containers::spare_the_majority);
    }
    if cluster.is_running {
        // A test must do the same each time.
        let is_on_nodes = |request: &&mut Request| !connections::is_for_clients(&request.spec, cluster);
        requests.iter_mut().filter(is_on_nodes).for_each(containers::spare_the_majority);
    }
    for request in &mut requests {
        let nodes = request.nodes(nodes).to_vec();
        if let FaultSpec::Named(spec) = &mut request.spec {
            definitions.complete_spec(spec, &nodes, cluster)?;
        }
    }
    let isolation = requests.iter().find_map(|it| Some(Request { spec: it.spec.isolation()?, ..it.clone() }));
    requests.extend(isolation.filter(|cut| !requests.contains(cut)));
    let specs: Vec<FaultSpec> = requests.iter().map(|request| request.spec.clone()).collect();
    triggers::validate(&specs, args, target.name(), cluster.has_primaries())?;
    let (mut faults, mut unavailable) = (Vec::new(), Vec::new());
    for (mut request, spec) in requests.into_iter().zip(specs) {
        let uses_proxy = connections::uses_proxy(&spec, cluster);
        if is_profile
            && !uses_proxy
            && spec.classes().into_iter().any(|class| has_no_effect(class, args, cluster))
        {
            continue;
        }
        let narrowed = spec.narrowed();
        let kind = narrowed.as_ref().map(|(_, kind)| kind.as_str());
        // The clients' own proxy has more than the relays do.
        let of_links = kind.filter(|_| {
            cluster.backend_kind != BackendKind::Loopback || !connections::is_for_clients(&spec, cluster)
        });
        let why = spec.classes().into_iter().find_map(|class| unavailable_reason(class, of_links, cluster));
        match places.narrow(&mut request) {
            // The reason for the whole target says more.
            Err(_) if why.is_some() => {}
            Err(_) if is_profile => continue,
            Err(why) => {
                return Err(PlanError::Bad(format!(
                    "--faults: {}",
                    unavailable_message(&name_of(&request), &why)
                )));
            }
            Ok(()) if is_profile && !uses_proxy && selectable(&request, nodes) < spec.min_nodes() => continue,
            Ok(()) => {}
        }
        if !uses_proxy {
            connections::validate_spec(&spec, cluster)?;
            validate(&request, target, nodes)?;
        }
        if let Some(why) = &why {
            let kind = kind.map_or_else(String::new, |kind| format!(":{kind}"));
            let message = unavailable_message(&format!("{}{kind}", spec.classes()[0]), why);
            if (cluster.backend().is_shared() || cluster.backend().is_attached()) && !is_profile {
                return Err(PlanError::Bad(format!("--faults: {message}")));
            }
            unavailable.push(message);
        }
        // A required fault stays in the schedule even if unavailable, so that the run reports it as
        // missing.
        if why.is_none() || strictness != Strictness::Optional {
            faults.push(request);
        }
    }
    let mut classes: Vec<FaultClass> = faults.iter().flat_map(|request| request.spec.classes()).collect();
    classes.sort();
    classes.dedup();
    let profile = args.profile.unwrap_or(Profile::Default);
    let options = |interval: Duration| ScheduleOptions {
        faults: connections::drawable(&faults, cluster),
        upgrades: cluster.sequences.changes(),
        interval: interval.div_f64(profile.frequency_factor()),
        time_limit: args.time_limit,
        after: triggers::trigger(args),
        most_at_once: args.max_faults.map(|most| most as usize).or(profile.most_at_once()),
        clients: cluster.first_clients,
        has_primaries: target.about().elects_primary,
        impossible: not_drawn(cluster, is_profile),
        failpoints: target.failpoints().iter().map(|point| point.name.to_owned()).collect(),
    };
    let mut kinds: Vec<String> = faults.iter().filter_map(Request::required_name).collect();
    let upgrade = |stage| Fault::Rolling(RollingFault::new(Roll::Upgrade, stage)).label();
    kinds.extend((1..cluster.sequences.changes()).map(upgrade));
    let asked: Vec<String> = classes.iter().map(ToString::to_string).chain(kinds.clone()).collect();
    let draw = |interval: Duration| Schedule::draw(&options(interval), nodes, seed);
    let left_out = |schedule: &Schedule| -> Vec<&String> {
        asked.iter().filter(|name| !contains(schedule, name)).collect()
    };
    let draw_apart = |interval: Duration| draw(interval).without_conflicts(&options(interval), nodes);
    let first_that_fits = |draw: &dyn Fn(Duration) -> Schedule| {
        intervals(args).map(|it| (it, draw(it))).find(|(_, schedule)| left_out(schedule).is_empty())
    };
    // If the faults do not fit apart, the runner tries a skipped one again after the others.
    let fitting =
        first_that_fits(&draw_apart).filter(|_| !is_inside_requests).or_else(|| first_that_fits(&draw));
    let shortest = Some(args.fault_interval).filter(|it| !it.is_zero()).unwrap_or(MIN_INTERVAL);
    let (interval, mut schedule) = fitting.unwrap_or_else(|| (shortest, draw(shortest)));
    if is_inside_requests {
        schedule = requests::one_of_each(schedule);
    }
    let left_out = left_out(&schedule);
    if let Some(reason) = schedule.faults().find_map(|fault| fault.check().err()) {
        return Err(PlanError::Bad(format!("--faults: {reason}")));
    }
    for name in left_out {
        let message = match faults.iter().any(|request| request.settings.length_ms.is_some()) {
            true => format!(
                "--time-limit {:?} leaves no room for {name}; increase the time limit or shorten the faults",
                args.time_limit
            ),
            false => no_room(args, interval, name),
        };
        if strictness == Strictness::Required {
            return Err(PlanError::Bad(message));
        }
        unavailable.push(message);
        classes.retain(|class| name.split([':', '@']).next() != Some(class.name()));
    }
    if first_round::may_withhold_writes(args, cluster) {
        schedule.withhold_writes_at_some_cuts();
    }
    let mut promised_round = Vec::new();
    match is_profile {
        true => promised_round = first_round::prepend(&mut schedule, &classes, args, cluster, &places),
        false => first_round::idle_second_kills(&mut schedule, args, cluster, &places),
    }
    let adapts = is_profile && args.fault_interval.is_zero();
    let timing = FaultTiming { interval: Some(interval), limits_downtime: is_profile, adapts };
    Ok(FaultPlan {
        clients,
        classes,
        named_classes: Vec::new(),
        kinds,
        schedule,
        promised_round,
        definitions,
        impossible: unavailable,
        timing,
    })
}

/// Returns the kinds that a request for their whole class does not include.
fn not_drawn(cluster: &ClusterInfo<'_>, is_profile: bool) -> Vec<(FaultClass, &'static str)> {
    let about = cluster.target.about();
    let mut kinds = cluster.backend().not_drawn.to_vec();
    if let Some(carrier) = cluster.backend().carrier() {
        let varieties = FaultClass::Network.varieties().iter().map(|variety| variety.name);
        kinds.extend(
            varieties.filter(|name| carrier.lack(name).is_some()).map(|name| (FaultClass::Network, name)),
        );
    }
    if is_profile && cluster.backend().has_local_processes() && !about.restarts_after_fsync_error {
        kinds.push((FaultClass::Disk, "fsync-error"));
    }
    if cluster.backend().is_attached() {
        let of_disk = FaultClass::Disk.varieties().iter().map(|variety| variety.name);
        kinds.extend(
            of_disk.filter(|kind| !POWER_FAILURES.contains(kind)).map(|kind| (FaultClass::Disk, kind)),
        );
    }
    kinds.extend(about.excluded_varieties.iter().map(|variety| (FaultClass::Network, *variety)));
    kinds
}

/// Returns whether this class would have no effect. Profiles omit such classes, as they omit partitions
/// for a single node.
fn has_no_effect(class: FaultClass, args: &RunArgs, cluster: &ClusterInfo<'_>) -> bool {
    use FaultClass::*;
    match class {
        Kill | Terminate | CrashLoop | Limit | Disk => {
            cluster.target.capabilities().guarantees.is_some_and(|it| !it.survives_restarts(cluster.options))
        }
        Network => cluster.target.about().has_independent_servers,
        // Servers reach failpoints only when they write.
        Failpoint => {
            let workload = args.workload.as_deref().and_then(workloads::by_name);
            workload.is_some_and(|entry| !(entry.build)().stores_data())
        }
        _ => false,
    }
}

/// Returns `--fault-interval`, or the candidates for `auto`: longest first, in whole milliseconds.
fn intervals(args: &RunArgs) -> impl Iterator<Item = Duration> {
    let given = Some(args.fault_interval).filter(|interval| !interval.is_zero());
    let longest = DEFAULT_INTERVAL.min(args.time_limit / INTERVALS_PER_RUN).as_millis() as u64;
    let shrinking = std::iter::successors(given.is_none().then_some(longest), |ms| Some(ms * 4 / 5));
    let candidates = shrinking.map(Duration::from_millis).take_while(|interval| *interval >= MIN_INTERVAL);
    given.into_iter().chain(candidates)
}

/// Returns whether a step has the fault `name`, which is a class or a [`Request::required_name`].
fn contains(schedule: &Schedule, name: &str) -> bool {
    schedule.steps.iter().any(|step| step.is_named(name))
}

fn no_room(args: &RunArgs, interval: Duration, name: &str) -> String {
    let most = args.max_faults.map(|most| format!(" and --max-faults {most}")).unwrap_or_default();
    format!(
        "--time-limit {:?} leaves no room for {name} with --fault-interval {:?}{most}; increase \
         the time limit or shorten the interval",
        args.time_limit, interval
    )
}

fn name_of(request: &Request) -> String {
    match &request.spec {
        FaultSpec::Named(named) if request.place_name().is_none() && named.fault.is_on_nodes() => {
            named.fault.class().to_string()
        }
        spec => {
            request.required_name().or_else(|| Some(spec.classes().first()?.to_string())).unwrap_or_default()
        }
    }
}

/// Returns the number of nodes that [`FaultSpec::min_nodes`] is about. The links of a node may lead to any other.
fn selectable(request: &Request, nodes: &[String]) -> usize {
    let affects_links = request.isolated().is_some() || request.spec.classes() == [FaultClass::Network];
    if affects_links { nodes.len() } else { request.nodes(nodes).len() }
}

/// Rejects a fault that needs more nodes or names an unknown failpoint.
fn validate(request: &Request, target: &dyn Adapter, nodes: &[String]) -> Result<(), PlanError> {
    let spec = &request.spec;
    let least = spec.min_nodes();
    let count = selectable(request, nodes);
    if count < least {
        let name = match spec {
            FaultSpec::Partition(kind) => format!("a partition ({})", kind.name()),
            FaultSpec::OnNodes(spec) => spec.class.to_string(),
            _ => "a partition (any)".to_owned(),
        };
        let have = match request.place_name() {
            _ if count == nodes.len() && target.capabilities().attachment.is_some() => {
                format!(
                    "each container or pod is one, and the run has {count}; use other faults, such as `pause` or `crash`"
                )
            }
            _ if count == nodes.len() => format!("the cluster has {count}"),
            Some(place) => format!("`{place}` has {count}"),
            None => format!("it may affect only {count}"),
        };
        return Err(PlanError::Bad(format!("--faults: {name} needs at least {least} nodes; {have}")));
    }
    if let FaultSpec::OnNodes(NodeFaultSpec { class: FaultClass::Failpoint, kind: Some(point), .. }) = spec {
        let points = target.failpoints();
        let known: Vec<&str> = points.iter().map(|point| point.name).collect();
        if !known.contains(&point.as_str()) {
            return Err(PlanError::unknown("failpoint for this target", point, &known));
        }
    }
    Ok(())
}

/// Returns why a fault is unavailable for this target and backend, or `None` if it is available or
/// depends on the hosts.
fn unavailable_reason(class: FaultClass, kind: Option<&str>, cluster: &ClusterInfo<'_>) -> Option<String> {
    use FaultClass::*;
    let target = cluster.target;
    let target_limitation = match class {
        _ if !target.existing_servers().given().is_empty() && !matches!(class, Partition | Network) => {
            return Some("Stormglass controls only the connections to a running server; use `partition` or `network:reset`".to_owned());
        }
        _ if let Some(reason) = doctor::never_available(class, cluster.backend_kind)
            .filter(|_| cluster.backend().is_attached()) =>
        {
            return Some(reason.to_owned());
        }
        Disk if cluster.backend().is_attached() && !target.about().uses_disk => {
            return Some("every service has several containers, or shares a volume with another".to_owned());
        }
        Membership => {
            target.capabilities().membership.is_none().then_some("does not support membership changes")
        }
        Failpoint => target.failpoints().is_empty().then_some("has no failpoints"),
        Disk => (!target.about().uses_disk).then_some("keeps no data on disk"),
        _ => None,
    };
    match target_limitation {
        Some(limitation) => Some(format!("{} {limitation}", target.name())),
        None if cluster.is_running => doctor::lack_of_backend(class, kind, cluster.backend_kind),
        None => doctor::unavailable_reason(class, kind, cluster.backend_kind),
    }
}

/// Formats the message for an unavailable fault.
pub(super) fn unavailable_message(what: &str, why: &str) -> String {
    format!("the fault `{what}` is unavailable: {why}")
}
