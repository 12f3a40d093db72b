//! Plans the faults of a run: which are requested, which are available, and when they occur.

mod triggers;

use std::collections::BTreeSet;
use std::time::Duration;

use targets::Target;

use super::PlanError;
use crate::backend::BackendKind;
use crate::backend::endpoints::FAULTS_UNSUPPORTED;
use crate::cli::args::RunArgs;
use crate::doctor;
use crate::nemesis::class::FaultClass;
use crate::nemesis::profile::{Profile, every_class};
use crate::nemesis::{FaultSpec, NodeFaultSpec, Schedule, ScheduleOptions};
use crate::net::address::MAX_LANES;

/// The default fault interval for runs that are long enough.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(5);
/// In shorter runs, the default interval is the time limit divided by this.
const INTERVALS_PER_RUN: u32 = 4;
/// The default interval is not shortened below this.
const MIN_INTERVAL: Duration = Duration::from_millis(20);

/// The part of a plan that concerns faults.
pub(super) struct FaultPlan {
    /// The classes that must take effect for the run to be `valid`.
    pub(super) classes: Vec<FaultClass>,
    /// The specific kinds that must take effect, as `class:kind`.
    pub(super) kinds: Vec<String>,
    pub(super) schedule: Schedule,
    /// One message for each requested fault that is unavailable.
    pub(super) impossible: Vec<String>,
    pub(super) timing: FaultTiming,
}

/// How the faults of a run are spread over time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FaultTiming {
    /// The effective `--fault-interval`, or `None` if no schedule was generated.
    pub(crate) interval: Option<Duration>,
    /// Whether the system must be available for half of the load phase. True for profiles and `all`.
    pub(crate) limits_downtime: bool,
}

impl FaultTiming {
    /// Returns the interval for `plan.json`, where the field is always present.
    pub(super) fn recorded_interval(self) -> Duration {
        self.interval.unwrap_or(DEFAULT_INTERVAL)
    }
}

/// Returns how many clients are partitioned along with their home nodes. Otherwise a partition between
/// servers that do not talk to each other would cut no traffic.
pub(super) fn partitioned_clients(target: &dyn Target, classes: &[FaultClass], clients: u32) -> u32 {
    let applies = target.has_independent_servers() && classes.contains(&FaultClass::Partition);
    // The other lanes are left for clients that the schedule names.
    if applies { clients.min(MAX_LANES as u32 / 2) } else { 0 }
}

/// The cluster for which faults are planned.
pub(super) struct ClusterInfo<'a> {
    pub(super) target: &'a dyn Target,
    pub(super) nodes: &'a [String],
    pub(super) backend_kind: BackendKind,
    pub(super) clients: u32,
    pub(super) seed: u64,
}

/// Loads or generates the schedule that the arguments request.
pub(super) fn plan(args: &RunArgs, cluster: &ClusterInfo<'_>) -> Result<FaultPlan, PlanError> {
    let ClusterInfo { target, nodes, backend_kind, clients, .. } = *cluster;
    if backend_kind == BackendKind::Endpoints {
        return without_faults(args);
    }
    let planned = match &args.schedule {
        Some(path) => {
            let schedule = Schedule::read(path, nodes)?;
            let classes = schedule.classes();
            let kinds: BTreeSet<(FaultClass, &str)> =
                schedule.steps.iter().map(|step| (step.fault.class(), step.fault.kind())).collect();
            let impossible = kinds.into_iter().filter_map(|(class, kind)| {
                Some(unavailable_message(
                    &format!("{class}:{kind}"),
                    &unavailable_reason(class, Some(kind), target, backend_kind)?,
                ))
            });
            let impossible = impossible.collect();
            FaultPlan { classes, kinds: Vec::new(), schedule, impossible, timing: FaultTiming::default() }
        }
        None => drawn(args, cluster)?,
    };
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
    Ok(planned)
}

/// Returns an empty schedule, because `--endpoint` does not support faults.
fn without_faults(args: &RunArgs) -> Result<FaultPlan, PlanError> {
    if args.faults.as_deref().is_some_and(|faults| faults.trim() != "none") {
        return Err(PlanError::Bad(format!("--faults: {FAULTS_UNSUPPORTED}")));
    }
    let impossible = vec![format!("running without faults: {FAULTS_UNSUPPORTED}")];
    Ok(FaultPlan {
        classes: Vec::new(),
        kinds: Vec::new(),
        schedule: Schedule::empty(),
        impossible,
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

fn drawn(args: &RunArgs, cluster: &ClusterInfo<'_>) -> Result<FaultPlan, PlanError> {
    let ClusterInfo { target, nodes, backend_kind, clients, seed } = *cluster;
    let FaultRequest { specs, strictness } = request(args, nodes)?;
    triggers::validate(&specs, args, target)?;
    let (mut faults, mut unavailable) = (Vec::new(), Vec::new());
    let is_profile = args
        .faults
        .as_deref()
        .map_or(args.profile.is_some() || args.grudge.is_empty(), |list| list.trim() == "all");
    for spec in specs {
        if is_profile && spec.classes().into_iter().any(|class| has_no_effect(class, args, target)) {
            continue;
        }
        validate(&spec, target, nodes)?;
        let narrowed = spec.narrowed();
        let kind = narrowed.as_ref().map(|(_, kind)| kind.as_str());
        let why = spec
            .classes()
            .into_iter()
            .find_map(|class| unavailable_reason(class, kind, target, backend_kind));
        if let Some(why) = &why {
            let kind = kind.map_or_else(String::new, |kind| format!(":{kind}"));
            unavailable.push(unavailable_message(&format!("{}{kind}", spec.classes()[0]), why));
        }
        // A required fault stays in the schedule even if unavailable, so that the run reports it as
        // missing.
        if why.is_none() || strictness != Strictness::Optional {
            faults.push(spec);
        }
    }
    let narrowed: Vec<_> = faults.iter().filter_map(FaultSpec::narrowed).collect();
    let mut classes: Vec<FaultClass> = faults.iter().flat_map(FaultSpec::classes).collect();
    classes.sort();
    classes.dedup();
    let profile = args.profile.unwrap_or(Profile::Default);
    let options = |interval: Duration| ScheduleOptions {
        faults: faults.clone(),
        interval: interval.div_f64(profile.frequency_factor()),
        time_limit: args.time_limit,
        after: triggers::trigger(args),
        most_at_once: args.max_faults.map(|most| most as usize).or(profile.most_at_once()),
        clients,
        has_primaries: target.elects_primary(),
        impossible: match backend_kind {
            BackendKind::Local if is_profile && !target.restarts_after_fsync_error() => {
                &[(FaultClass::Disk, "fsync-error")]
            }
            BackendKind::Local => &[],
            BackendKind::Docker | BackendKind::Ssh | BackendKind::Endpoints => doctor::SWITCH_ONLY_FAULTS,
        },
        failpoints: target.failpoints().iter().map(|point| point.name.to_owned()).collect(),
    };
    let asked = classes.iter().map(|class| (*class, None));
    let asked: Vec<_> =
        asked.chain(narrowed.iter().map(|(class, kind)| (*class, Some(kind.as_str())))).collect();
    let left_out = |schedule: &Schedule| -> Vec<(FaultClass, Option<&str>)> {
        asked.iter().copied().filter(|(class, kind)| !contains(schedule, *class, *kind)).collect()
    };
    let mut interval = args.fault_interval;
    if interval.is_zero() {
        let fits =
            |interval: &Duration| left_out(&Schedule::draw(&options(*interval), nodes, seed)).is_empty();
        interval = default_intervals(args.time_limit).find(fits).unwrap_or(MIN_INTERVAL);
    }
    let schedule = Schedule::draw(&options(interval), nodes, seed);
    if let Some(reason) = schedule.steps.iter().find_map(|step| step.fault.check().err()) {
        return Err(PlanError::Bad(format!("--faults: {reason}")));
    }
    for (class, kind) in left_out(&schedule) {
        let message = no_room(args, interval, class, kind);
        if strictness == Strictness::Required {
            return Err(PlanError::Bad(message));
        }
        unavailable.push(message);
        classes.retain(|other| *other != class);
    }
    let kinds = narrowed.iter().map(|(class, kind)| format!("{class}:{kind}")).collect();
    let timing = FaultTiming { interval: Some(interval), limits_downtime: is_profile };
    Ok(FaultPlan { classes, kinds, schedule, impossible: unavailable, timing })
}

/// Returns whether this class would have no effect. Profiles omit such classes, as they omit partitions
/// for a single node.
fn has_no_effect(class: FaultClass, args: &RunArgs, target: &dyn Target) -> bool {
    use FaultClass::*;
    match class {
        Network => target.has_independent_servers(),
        // Servers reach failpoints only when they write.
        Failpoint => {
            let workload = args.workload.as_deref().and_then(workloads::by_name);
            workload.is_some_and(|entry| !(entry.build)().stores_data())
        }
        Partition | Kill | Pause | Slow | Terminate | CrashLoop | Limit | Clock | Disk | Membership => false,
    }
}

/// Returns the candidates for `--fault-interval auto`, longest first, in whole milliseconds.
fn default_intervals(time_limit: Duration) -> impl Iterator<Item = Duration> {
    let longest = DEFAULT_INTERVAL.min(time_limit / INTERVALS_PER_RUN).as_millis() as u64;
    let shrinking = std::iter::successors(Some(longest), |ms| Some(ms * 4 / 5));
    shrinking.map(Duration::from_millis).take_while(|interval| *interval >= MIN_INTERVAL)
}

fn contains(schedule: &Schedule, class: FaultClass, kind: Option<&str>) -> bool {
    let mut faults = schedule.steps.iter().map(|step| &step.fault);
    faults.any(|fault| fault.class() == class && kind.is_none_or(|kind| fault.kind() == kind))
}

fn no_room(args: &RunArgs, interval: Duration, class: FaultClass, kind: Option<&str>) -> String {
    let kind = kind.map(|kind| format!(":{kind}")).unwrap_or_default();
    let most = args.max_faults.map(|most| format!(" and --max-faults {most}")).unwrap_or_default();
    format!(
        "--time-limit {:?} leaves no room for {class}{kind} with --fault-interval {:?}{most}; increase \
         the time limit or shorten the interval",
        args.time_limit, interval
    )
}

struct FaultRequest {
    specs: Vec<FaultSpec>,
    strictness: Strictness,
}

/// How strictly the requested faults are required.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strictness {
    /// Each fault must fit in the schedule and take effect.
    Required,
    /// The faults come from a profile. One that is unavailable is reported as missing.
    Profile,
    /// Unavailable faults are dropped.
    Optional,
}

/// Returns the faults from `--faults` and `--partition`, defaulting to the profile's.
fn request(args: &RunArgs, nodes: &[String]) -> Result<FaultRequest, PlanError> {
    let possible = |specs: Vec<FaultSpec>| -> Vec<FaultSpec> {
        specs.into_iter().filter(|spec| nodes.len() >= spec.min_nodes()).collect()
    };
    let mut request = match (args.faults.as_deref().map(str::trim), args.profile) {
        (None, None) if !args.grudge.is_empty() => {
            FaultRequest { specs: Vec::new(), strictness: Strictness::Required }
        }
        (None, profile) => {
            let profile = profile.unwrap_or(Profile::Default);
            let strictness = match profile {
                // Every class of the default profile must take effect.
                Profile::Default => Strictness::Required,
                Profile::Gentle | Profile::Clock | Profile::Disk => Strictness::Profile,
                Profile::Brutal => Strictness::Optional,
            };
            FaultRequest { specs: possible(profile.faults()), strictness }
        }
        (Some("all"), _) => FaultRequest { specs: possible(every_class()), strictness: Strictness::Optional },
        (Some("none"), _) => FaultRequest { specs: Vec::new(), strictness: Strictness::Required },
        (Some(list), _) => {
            let names: Vec<&str> = list.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
            if names.is_empty() {
                return Err(PlanError::Bad(
                    "--faults: the list is empty; write `none` to run without faults".to_owned(),
                ));
            }
            if let Some(alone) = names.iter().find(|name| ["none", "all"].contains(name)) {
                return Err(PlanError::Bad(format!(
                    "--faults {list}: `{alone}` cannot be combined with other faults"
                )));
            }
            let specs = names.into_iter().map(str::parse).collect::<Result<Vec<FaultSpec>, _>>()?;
            FaultRequest { specs, strictness: Strictness::Required }
        }
    };
    for partition in &args.grudge {
        partition.validate(nodes)?;
        request.specs.push(FaultSpec::Custom(partition.clone()));
    }
    Ok(request)
}

/// Rejects a fault that needs more nodes or names an unknown failpoint.
fn validate(spec: &FaultSpec, target: &dyn Target, nodes: &[String]) -> Result<(), PlanError> {
    let least = spec.min_nodes();
    if nodes.len() < least {
        let name = match spec {
            FaultSpec::Partition(kind) => format!("a partition ({})", kind.name()),
            FaultSpec::Strike(strike) => strike.class.to_string(),
            _ => "a partition (any)".to_owned(),
        };
        return Err(PlanError::Bad(format!(
            "--faults: {name} needs at least {least} nodes; the cluster has {}",
            nodes.len()
        )));
    }
    if let FaultSpec::Strike(NodeFaultSpec { class: FaultClass::Failpoint, kind: Some(point), .. }) = spec {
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
fn unavailable_reason(
    class: FaultClass,
    kind: Option<&str>,
    target: &dyn Target,
    backend_kind: BackendKind,
) -> Option<String> {
    use FaultClass::*;
    let target_limitation = match class {
        Membership => target.membership().is_none().then_some("does not support membership changes"),
        Failpoint => target.failpoints().is_empty().then_some("has no failpoints"),
        Disk => (!target.uses_disk()).then_some("keeps no data on disk"),
        Partition | Kill | Pause | Network | Slow | Terminate | CrashLoop | Limit | Clock => None,
    };
    match target_limitation {
        Some(limitation) => Some(format!("{} {limitation}", target.name())),
        None => doctor::unavailable_reason(class, kind, backend_kind),
    }
}

/// Formats the message for an unavailable fault.
pub(super) fn unavailable_message(what: &str, why: &str) -> String {
    format!("the fault `{what}` is unavailable: {why}")
}
