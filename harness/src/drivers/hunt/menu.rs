//! What a hunt can choose from: the workloads, and the faults that the target promises to survive.

use std::collections::BTreeMap;
use std::time::Duration;

use results::internal::{Limit, NO_FAULTS};
use serving::internal::shuffle::Deed;
use targets::adapter::HuntSettings;
use targets::internal::Role;

use super::lacking::{is_demanded, lacking_classes, needs_sandbox};
use crate::drivers::failure_search::activity::role_row;
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::flags::hunt::HuntArgs;
use crate::engine::deployment::target_of;
use crate::engine::doctor;
use crate::engine::lookup::PlanError;
use crate::engine::plan::Plan;
use crate::faults::choice::{
    ANY_LENGTH, Choice, FOR_CLIENT_LIBRARIES, FOR_CLIENT_PROGRAMS, OWN_LENGTH, Varieties, on_nodes,
};
use crate::faults::kinds::network::HOLDS_MESSAGES;
use crate::faults::spec::{FaultError, NamedSpec, counterpart};
use crate::faults::{Fault, FaultClass, FaultSpec, NodeFaultSpec, PartitionKind, Pattern};

/// The flags that choose the faults.
const FAULT_FLAGS: [&str; 4] = ["faults", "profile", "schedule", "grudge"];
/// The flags that time the faults, and so rule out shuffles and trials.
const TIMING_FLAGS: [&str; 4] = ["when", "at_elections", "max_faults", "fault_interval"];
/// The partitions that a target must promise, because a shuffle cuts any links.
const SHAPES: [PartitionKind; 3] = [PartitionKind::One, PartitionKind::Halves, PartitionKind::Bridge];
const UNPROMISED: &str = "not promised by the target";
const UNAVAILABLE: &str = "unavailable here";
const NEEDS_SANDBOX: &str = "left out without a sandbox";

pub(super) struct Menu {
    /// Each workload with a plan of it.
    pub(super) workloads: Vec<(String, Plan)>,
    /// Scenarios have their own runs, and are among `workloads` only if there is no other.
    pub(super) has_scenarios: bool,
    /// Empty if the user has chosen the faults.
    pub(super) faults: Vec<Choice>,
    /// What a shuffle may do. Empty if the hunt has no shuffles.
    pub(super) deeds: Vec<Deed>,
    pub(super) has_fixed_faults: bool,
    /// Whether a flag decides when or where faults occur.
    pub(super) has_fixed_timing: bool,
    /// Whether it follows the plan for the user's own code.
    pub(super) aims_at_own_code: bool,
    /// Whether a part of its runs does, because a client program calls servers that are under test too.
    pub(super) also_tests_client: bool,
    pub(super) settings: HuntSettings,
    /// The roles at which faults can be aimed.
    pub(super) roles: Vec<Role>,
    /// The rows of the table.
    pub(super) varieties: Vec<String>,
    pub(super) left_out: BTreeMap<String, Vec<String>>,
    /// The faults that the user has named and that this machine lacks, with the cause and the remedy.
    pub(super) unavailable: BTreeMap<String, String>,
}

impl Menu {
    pub(super) fn of(args: &HuntArgs, base: &Scenario) -> Result<Self, String> {
        let has_fixed_faults = FAULT_FLAGS.iter().any(|flag| args.given.contains(*flag));
        if args.run.containers.is_shared() && !has_fixed_faults {
            return Err(
                "running containers and pods get only the faults that you name; list them with --faults"
                    .to_owned(),
            );
        }
        let mut calm = base.clone();
        if !has_fixed_faults {
            (calm.args.faults, calm.args.when, calm.args.at_elections) =
                (Some(NO_FAULTS.to_owned()), None, false);
        }
        let mut workloads = workloads(args, &calm)?;
        let has_scenarios = workloads.iter().any(|(_, plan)| plan.scenarios.is_some());
        if workloads.len() > 1 {
            workloads.retain(|(_, plan)| plan.scenarios.is_none());
        }
        if let Some(reason) = &workloads[0].1.refusal {
            return Err(reason.clone());
        }
        calm.args.workload = Some(workloads[0].0.clone());
        let (settings, left_out) = (base.hunt_settings(), BTreeMap::new());
        let is_exposed = |role: &&Role| !role.is_spared && !base.args.spare.contains(&role.name);
        let plan = &workloads[0].1;
        let roles =
            plan.target.roles().iter().filter(is_exposed).filter(|_| has_parts(plan)).cloned().collect();
        let has_timing_flag = TIMING_FLAGS.iter().any(|flag| args.given.contains(*flag));
        let mut menu = Menu {
            roles,
            workloads,
            has_scenarios,
            faults: Vec::new(),
            deeds: Vec::new(),
            has_fixed_faults,
            has_fixed_timing: has_timing_flag || !args.run.spare.is_empty(),
            aims_at_own_code: false,
            also_tests_client: false,
            settings,
            varieties: Vec::new(),
            left_out,
            unavailable: BTreeMap::new(),
        };
        menu.unavailable = lacking_classes(menu.plan());
        if !has_fixed_faults {
            let located = |error| format!("{}: hunt.survives: {error}", args.run.target);
            menu.add_faults(args, &calm).map_err(located)?;
            menu.add_shuffles();
            if !menu.faults.is_empty() {
                menu.varieties.extend(menu.roles.iter().map(|role| role_row(&role.name)));
            }
        }
        let is_free = !has_timing_flag && !args.given.contains("time_limit");
        if menu.has_only_scenarios() {
            // Their runs draw no other faults, so none is missing.
            menu.varieties.clear();
            menu.left_out.clear();
            menu.unavailable
                .retain(|class, _| has_fixed_faults || ["kill", "network"].contains(&class.as_str()));
        } else if is_free && menu.faults.iter().any(|it| it.is_promised) {
            let has_sockets = menu.plan().backend.kind().capabilities().has_sockets();
            menu.aims_at_own_code = menu.has_own_code();
            menu.also_tests_client =
                !menu.aims_at_own_code && has_sockets && menu.plan().has_client_program();
        }
        Ok(menu)
    }

    pub(super) fn has_only_scenarios(&self) -> bool {
        self.plan().scenarios.is_some()
    }

    /// The files of a dependency are not under test.
    pub(super) fn tests_files(&self) -> bool {
        !self.aims_at_own_code || self.roles.iter().any(|role| role.is_own && role.has_data)
    }

    pub(super) fn has_parts(&self) -> bool {
        has_parts(self.plan())
    }

    /// Returns whether the user's code calls servers that are not under test. A file without roles describes
    /// the user's own server.
    fn has_own_code(&self) -> bool {
        let plan = self.plan();
        let has_caller = match self.has_parts() {
            true => plan.has_client_program() || plan.target.roles().iter().any(|role| role.is_own),
            false => plan.client.is_some() && !plan.target.about().has_client_program,
        };
        has_caller && plan.backend.kind().capabilities().has_sockets()
    }

    /// Returns whether the target promises to survive the end of a client program.
    pub(super) fn may_kill_clients(&self) -> bool {
        let is_named = |it: &Choice| matches!(&it.spec, FaultSpec::Named(named) if matches!(named.fault, Fault::KillClient(_)));
        let kill = on_nodes(FaultClass::Kill, None, None);
        self.faults.iter().any(is_named) || self.promised_for(&kill, OWN_LENGTH).is_some()
    }

    /// Returns the values of `vary` that a run can draw, each as `name=value`.
    pub(super) fn varied_values(&self) -> Vec<String> {
        let is_given = |name: &String| self.plan().options.options.iter().any(|(given, _)| given == name);
        let free = self.settings.vary.iter().filter(|(name, _)| !is_given(name));
        free.flat_map(|(name, values)| values.iter().map(move |value| format!("{name}={value}"))).collect()
    }

    /// Returns whether the user or the target has asked for no faults at all.
    pub(super) fn has_no_faults(&self) -> bool {
        match self.has_fixed_faults {
            true => self.plan().schedule.steps.is_empty() && self.plan().impossible.is_empty(),
            false => self.settings.survives.is_empty(),
        }
    }

    /// Returns whether faults can be aimed at a primary.
    pub(super) fn has_primary(&self) -> bool {
        self.plan().target.about().has_primary()
    }

    /// Returns whether a node that must get no fault can be the one that serves.
    pub(super) fn spares_possible_primary(&self) -> bool {
        let spared = &self.plan().fault_definitions.spared;
        let has_spared =
            |role: &Role| role.is_spared || spared.iter().any(|name| *name == role.name || role.has(name));
        match self.has_parts() {
            true => self.plan().target.roles().iter().any(|role| role.elects_primary && has_spared(role)),
            false => !spared.is_empty(),
        }
    }

    pub(super) fn plan(&self) -> &Plan {
        &self.workloads[0].1
    }

    /// Returns the highest limit on latency, if the runs have any.
    pub(super) fn latency_limit(&self) -> Option<Duration> {
        let latencies = self.plan().limits.iter().filter_map(|limit| match limit {
            Limit::MaxLatency { ms, .. } => Some(Duration::from_secs_f64(ms / 1e3)),
            _ => None,
        });
        latencies.max()
    }

    /// Returns every fault that the target could get, the promised ones first.
    fn candidates(&self) -> Result<Vec<Choice>, FaultError> {
        let target = self.plan().target.as_ref();
        let mut all = Vec::new();
        for entry in &self.settings.survives {
            let mut choices = Choice::expand(entry)?;
            if entry == "default" && (self.plan().has_client_program() || has_parts(self.plan())) {
                choices.extend(Choice::expand(FOR_CLIENT_LIBRARIES)?);
            }
            let is_local = self.plan().backend.kind().capabilities().has_local_processes();
            if entry == "default" && is_local && self.plan().has_client_program() && self.has_own_code() {
                choices.extend(Choice::expand(FOR_CLIENT_PROGRAMS)?);
            }
            if choices.len() > 1 {
                choices.retain(|choice| {
                    !choice.is_any_of(FaultClass::Network, target.about().excluded_varieties)
                });
            }
            all.extend(choices);
        }
        let has = |all: &[Choice], spec: &FaultSpec| all.iter().any(|choice| choice.spec == *spec);
        let parts = [
            FaultSpec::Partition(PartitionKind::Primaries),
            FaultSpec::Partition(PartitionKind::One),
            on_nodes(FaultClass::Kill, None, None),
        ];
        if self.settings.max_faults.is_none() && parts.iter().all(|part| has(&all, part)) {
            for pattern in Pattern::ALL {
                all.push(Choice::parse(pattern.name())?);
            }
        }
        let mut others = Choice::standard(Varieties::All);
        for class in FaultClass::named_on_nodes() {
            others.push(Choice::parse(class.name())?);
        }
        others.retain(|other| !has(&all, &other.spec));
        all.extend(others.into_iter().map(|other| Choice { is_promised: false, ..other }));
        // Servers that do not talk to each other have no traffic that a `network` fault could touch.
        if target.about().has_independent_servers {
            let is_network = |choice: &Choice| {
                choice.class() == Some(FaultClass::Network) && !choice.acts_on_connections()
            };
            let is_named =
                self.settings.survives.iter().flat_map(|it| Choice::parse(it)).any(|it| is_network(&it));
            all.retain(|choice| is_named || !is_network(choice));
        }
        Ok(all)
    }

    fn add_faults(&mut self, args: &HuntArgs, calm: &Scenario) -> Result<(), FaultError> {
        let mut sizes = vec![calm.args.nodes];
        if calm.args.nodes.is_none() && calm.args.hosts.is_empty() {
            sizes.push(Some(5));
        }
        self.varieties.push(NO_FAULTS.to_owned());
        for choice in self.candidates()? {
            let is_possible = |plan: &Plan| {
                plan.impossible.is_empty() && plan.refusal.is_none() && !is_too_small(plan, &choice)
            };
            let mut plans = Vec::new();
            for nodes in &sizes {
                let mut scenario = calm.clone();
                scenario.args.faults = Some(choice.entry.clone());
                scenario.args.nodes = *nodes;
                // The plan must say what is lacking, and not refuse.
                scenario.args.require_faults = false;
                match scenario.plan() {
                    Ok(plan) => plans.push(plan),
                    // Only a plan knows whether an unknown word is the name of a process.
                    Err(PlanError::Fault(error)) if choice.is_promised => return Err(error),
                    Err(_) => {}
                }
                if plans.iter().any(is_possible) {
                    break;
                }
            }
            let row = choice.row().filter(|row| !self.varieties.contains(row));
            let reason = match (plans.iter().find(|plan| is_possible(plan)), choice.is_promised) {
                // No real node has these, so their absence says nothing about this machine.
                (None, true) if choice.is_any_of(FaultClass::Network, &HOLDS_MESSAGES) => continue,
                (None, true) => {
                    let mut lacking = BTreeMap::from_iter(plans.iter().flat_map(lacking_classes));
                    let needs_sandbox = needs_sandbox(&choice, self.plan());
                    // What the target, its size or the backend rules out is no gap. A command is the target's own
                    // definition, so it always applies.
                    if lacking.is_empty() && !needs_sandbox && choice.class() != Some(FaultClass::Command) {
                        continue;
                    }
                    if lacking.is_empty() && needs_sandbox {
                        lacking.extend(choice.row().map(|variety| (variety, doctor::NO_SANDBOX.to_owned())));
                    }
                    if is_demanded(&choice, &self.settings.survives, args) {
                        self.unavailable.extend(lacking);
                    }
                    if needs_sandbox { NEEDS_SANDBOX } else { UNAVAILABLE }
                }
                (None, false) => continue,
                (Some(plan), false) if !args.unpromised => {
                    if !is_worth_promising(&choice, plan) {
                        continue;
                    }
                    UNPROMISED
                }
                (Some(_), _) => {
                    self.varieties.extend(row);
                    self.faults.push(choice);
                    continue;
                }
            };
            self.left_out.entry(reason.to_owned()).or_default().extend(row);
        }
        Ok(())
    }

    fn add_shuffles(&mut self) {
        let is_possible = doctor::never_available(FaultClass::Shuffle, self.plan().backend.kind()).is_none();
        // A shuffle has any number of moves at once.
        let is_limited = self.settings.max_faults.is_some();
        let deeds = self.promised_deeds();
        if is_possible && !self.has_fixed_timing && !is_limited && deeds.contains(&Deed::Hold) {
            self.deeds = deeds;
            self.varieties.push(FaultClass::Shuffle.name().to_owned());
        }
    }

    /// Returns what a shuffle may do: each deed whose fault the target promises to survive on any nodes.
    fn promised_deeds(&self) -> Vec<Deed> {
        let is_promised = |deed: &Deed| match counterpart(*deed) {
            (FaultClass::Partition, _) => {
                SHAPES.iter().all(|it| self.promised(&FaultSpec::Partition(*it)).is_some())
            }
            (class, variety) => self.promised(&on_nodes(class, variety, None)).is_some(),
        };
        let is_possible = |deed: &Deed| deed.is_on_links() || self.plan().backend.kind().has_virtual_time();
        Deed::NAMED.iter().map(|(_, deed)| *deed).filter(is_promised).filter(is_possible).collect()
    }

    /// Returns the promised faults that occur only by name, such as drills. The target has a reason to list each.
    pub(super) fn own_faults(&self) -> impl Iterator<Item = &Choice> {
        self.faults.iter().filter(|it| it.is_promised && matches!(it.spec, FaultSpec::Named(_)))
    }

    /// Returns the choice for a fault, if the target promises to survive it however long it lasts.
    pub(super) fn promised(&self, wanted: &FaultSpec) -> Option<Choice> {
        self.promised_for(wanted, ANY_LENGTH)
    }

    /// Returns the choice for a fault, if the target promises to survive this length on the selected nodes or on any.
    pub(super) fn promised_for(&self, wanted: &FaultSpec, length_ms: u64) -> Option<Choice> {
        let find = |spec: &FaultSpec| {
            self.faults
                .iter()
                .find(|it| it.is_promised_for(length_ms) && it.place.is_none() && it.spec == *spec)
        };
        find(wanted).cloned().or_else(|| {
            let FaultSpec::OnNodes(aimed) = wanted else { return None };
            let unaimed = FaultSpec::OnNodes(NodeFaultSpec { aim: None, ..aimed.clone() });
            find(&unaimed)?.at(aimed.aim?)
        })
    }
}

/// Returns whether the roles are the parts of an application. The services of a database's containers are its nodes.
fn has_parts(plan: &Plan) -> bool {
    let roles = plan.target.roles();
    let is_attached = plan.backend.kind().capabilities().is_attached();
    roles.iter().any(|role| role.is_own || !is_attached)
}

/// Returns whether the choice is a drill that needs more nodes than the plan has.
fn is_too_small(plan: &Plan, choice: &Choice) -> bool {
    let FaultSpec::Named(NamedSpec { fault: Fault::Drill(wanted), .. }) = &choice.spec else { return false };
    let drills = plan.target.drills(&plan.options);
    drills.iter().any(|drill| drill.name == wanted.name && plan.nodes.len() < drill.min_nodes)
}

/// Returns whether a cluster like that of the plan could promise to survive a fault.
fn is_worth_promising(choice: &Choice, plan: &Plan) -> bool {
    // A wipe deletes the files of a node, which only a replica can restore.
    let has_replicated_files = plan.target.about().uses_disk && plan.nodes.len() > 1;
    choice.class() != Some(FaultClass::Wipe) || has_replicated_files
}

/// Returns the workloads that the flags allow, or else the error of the first.
fn workloads(args: &HuntArgs, calm: &Scenario) -> Result<Vec<(String, Plan)>, String> {
    let target = target_of(&args.run).map_err(|error| error.to_string())?;
    // Nothing says which workloads a program from the command line has.
    let has_one = args.run.client.is_some() || calm.hunt_settings().tuning.has_one_workload;
    let offered = target.about().workloads.iter().take(if has_one { 1 } else { usize::MAX });
    let names = args
        .run
        .workload
        .clone()
        .map_or_else(|| offered.map(|name| (*name).to_owned()).collect(), |name| vec![name]);
    let (mut possible, mut error) = (Vec::new(), None);
    for name in names {
        let mut scenario = calm.clone();
        scenario.args.workload = Some(name.clone());
        match scenario.plan() {
            Ok(plan) if plan.custom.is_none() => possible.push((plan.workload.name().to_owned(), plan)),
            Ok(plan) => possible.push((name, plan)),
            Err(refusal) => _ = error.get_or_insert(refusal.to_string()),
        }
    }
    if possible.is_empty() {
        Err(error.unwrap_or_else(|| "the target offers no workload".to_owned()))
    } else {
        Ok(possible)
    }
}

#[cfg(test)]
pub(super) mod tests;
