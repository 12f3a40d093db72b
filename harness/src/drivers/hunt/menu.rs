//! What a hunt can choose from: the workloads, and the faults that the target promises to survive.

use std::collections::BTreeMap;

use results::internal::NO_FAULTS;
use targets::adapter::HuntSettings;
use targets::internal::maelstrom;

use crate::drivers::failure_search::activity::variety;
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::flags::hunt::HuntArgs;
use crate::engine::doctor;
use crate::engine::plan::Plan;
use crate::faults::kinds::network::{HOLDS_LINKS, HOLDS_MESSAGES};
use crate::faults::spec::NamedSpec;
use crate::faults::{FaultClass, PartitionKind, Pattern};

/// What the word `default` stands for. Clocks, disk errors and limits are left out, because many correct systems
/// assume leases or stop on purpose.
const DEFAULT: [&str; 12] = [
    "partition",
    "kill",
    "pause",
    "network",
    "slow",
    "terminate",
    "crash-loop",
    "disk:lose-unsynced",
    "disk:torn",
    "disk:slow-fsync",
    "failpoint",
    "membership",
];
/// The flags that choose the faults.
const FAULT_FLAGS: [&str; 4] = ["faults", "profile", "schedule", "grudge"];
const UNPROMISED: &str = "not promised by the target";
const UNAVAILABLE: &str = "unavailable here";

/// One choice of fault.
#[derive(Clone, Debug)]
pub(super) struct Choice {
    /// An entry of `--faults`.
    pub(super) entry: String,
    pub(super) is_promised: bool,
}

impl Choice {
    /// Returns the class, or the name of a pattern.
    pub(super) fn class(&self) -> &str {
        self.entry.split([':', '=', '@']).next().unwrap_or_default()
    }

    /// Returns the word after the colon, which may be empty.
    pub(super) fn kind(&self) -> &str {
        self.entry.split(['=', '@', '(']).next().and_then(|name| name.split_once(':')).map_or("", |it| it.1)
    }

    /// Returns its row in the table. A pattern has none, since it consists of a partition and a kill.
    fn variety(&self) -> Option<String> {
        let kind = Some(self.kind()).filter(|kind| !kind.is_empty());
        FaultClass::named(self.class()).map(|class| variety(class.name(), kind))
    }
}

pub(super) struct Menu {
    /// Each workload with a plan of it.
    pub(super) workloads: Vec<(String, Plan)>,
    /// Empty if the user has chosen the faults.
    pub(super) faults: Vec<Choice>,
    pub(super) has_fixed_faults: bool,
    pub(super) settings: HuntSettings,
    /// The rows of the table.
    pub(super) varieties: Vec<String>,
    pub(super) left_out: BTreeMap<String, Vec<String>>,
    /// The promised classes that apply to the target and that this machine lacks, with the cause and the remedy.
    pub(super) unavailable: BTreeMap<String, String>,
}

impl Menu {
    pub(super) fn of(args: &HuntArgs, base: &Scenario) -> Result<Self, String> {
        let has_fixed_faults = FAULT_FLAGS.iter().any(|flag| args.given.contains(*flag));
        let mut calm = base.clone();
        if !has_fixed_faults {
            (calm.args.faults, calm.args.when, calm.args.at_elections) =
                (Some(NO_FAULTS.to_owned()), None, false);
        }
        let workloads = workloads(args, &calm)?;
        if let Some(reason) = &workloads[0].1.refusal {
            return Err(reason.clone());
        }
        calm.args.workload = Some(workloads[0].0.clone());
        let (settings, left_out) = (base.hunt_settings(), BTreeMap::new());
        let mut menu = Menu {
            workloads,
            faults: Vec::new(),
            has_fixed_faults,
            settings,
            varieties: Vec::new(),
            left_out,
            unavailable: BTreeMap::new(),
        };
        menu.unavailable = lacking_classes(menu.plan());
        if !has_fixed_faults {
            menu.add_faults(args, &calm)?;
        }
        Ok(menu)
    }

    /// Returns whether the user or the target has asked for no faults at all.
    pub(super) fn has_no_faults(&self) -> bool {
        match self.has_fixed_faults {
            true => self.plan().schedule.steps.is_empty() && self.plan().impossible.is_empty(),
            false => self.settings.survives.is_empty(),
        }
    }

    /// Returns whether faults can be aimed at a primary. The router guesses that of a Maelstrom program.
    pub(super) fn has_primary(&self) -> bool {
        self.plan().target.elects_primary() || self.plan().target.name() == maelstrom::NAME
    }

    pub(super) fn plan(&self) -> &Plan {
        &self.workloads[0].1
    }

    fn add_faults(&mut self, args: &HuntArgs, calm: &Scenario) -> Result<(), String> {
        let mut sizes = vec![calm.args.nodes];
        sizes.extend((calm.args.nodes.is_none() && calm.args.hosts.is_empty()).then_some(Some(5)));
        let plan = |entry: &str, nodes: Option<usize>| {
            let mut scenario = calm.clone();
            (scenario.args.faults, scenario.args.nodes) = (Some(entry.to_owned()), nodes);
            scenario.plan().map_err(|error| {
                (matches!(error, crate::engine::lookup::PlanError::Fault(_)), error.to_string())
            })
        };
        let is_available = |entry: &str| {
            sizes.iter().any(|nodes| {
                plan(entry, *nodes).is_ok_and(|plan| plan.impossible.is_empty() && plan.refusal.is_none())
            })
        };
        let mut promised: Vec<String> =
            self.settings.survives.iter().flat_map(|entry| expand(entry)).collect();
        let excluded = crate::engine::lookup::excluded_varieties(self.plan().target.as_ref());
        promised.retain(|entry| {
            let variety = entry.strip_prefix("network:").and_then(|rest| rest.split('@').next());
            self.settings.survives.contains(entry) || variety.is_none_or(|it| !excluded.contains(&it))
        });
        if let Some((_, error)) =
            promised.iter().filter_map(|entry| plan(entry, None).err()).find(|(is_syntax, _)| *is_syntax)
        {
            return Err(format!(
                "{}: hunt.survives: {}",
                args.run.target,
                error.trim_start_matches("--faults: ")
            ));
        }
        let has_patterns = ["partition:primaries", "partition:one", "kill"]
            .iter()
            .all(|entry| promised.iter().any(|it| it == entry));
        let patterns = Pattern::ALL.iter().filter(|_| has_patterns && self.settings.max_faults.is_none());
        let mut choices: Vec<Choice> = promised
            .iter()
            .cloned()
            .chain(patterns.map(|it| it.name().to_owned()))
            .map(|entry| Choice { entry, is_promised: true })
            .collect();
        let others = every_variety(false)
            .into_iter()
            .chain([FaultClass::Wipe.to_string()])
            .filter(|entry| !promised.contains(entry));
        choices.extend(others.map(|entry| Choice { entry, is_promised: false }));
        self.varieties.push(NO_FAULTS.to_owned());
        // Servers that do not talk to each other have no traffic that a `network` fault could touch.
        if self.plan().target.has_independent_servers() {
            let is_named = self.settings.survives.iter().any(|entry| entry.starts_with("network"));
            choices.retain(|choice| is_named || choice.class() != "network");
        }
        for choice in choices {
            let name = choice.variety().filter(|name| !self.varieties.contains(name));
            let reason = match (is_available(&choice.entry), choice.is_promised) {
                // No real node has these, so their absence says nothing about this machine.
                (false, true) if HOLDS_MESSAGES.contains(&choice.kind()) => continue,
                (false, true) => {
                    for plan in sizes.iter().filter_map(|nodes| plan(&choice.entry, *nodes).ok()) {
                        self.unavailable.extend(lacking_classes(&plan));
                    }
                    UNAVAILABLE
                }
                (false, false) => continue,
                (true, false) if !args.unpromised => UNPROMISED,
                (true, _) => {
                    self.varieties.extend(name);
                    self.faults.push(choice);
                    continue;
                }
            };
            self.left_out.entry(reason.to_owned()).or_default().extend(name);
        }
        Ok(())
    }

    /// Returns the promised faults that occur only by name, such as drills. The target has a reason to list each.
    pub(super) fn own_faults(&self) -> impl Iterator<Item = &str> {
        let is_named = |entry: &&str| {
            matches!(NamedSpec::parse(entry), Ok(Some(_)))
                || matches!(NamedSpec::parse_process(entry), Ok(Some(_)))
        };
        self.faults.iter().filter(|it| it.is_promised).map(|it| it.entry.as_str()).filter(is_named)
    }

    /// Returns whether the target promises to survive this entry at any of its nodes.
    pub(super) fn promises(&self, entry: &str) -> bool {
        let unaimed = entry.split('@').next();
        self.faults
            .iter()
            .any(|it| it.is_promised && (it.entry == entry || Some(it.entry.as_str()) == unaimed))
    }
}

/// Returns the classes of a plan that another machine could inject, each with what this one lacks.
fn lacking_classes(plan: &Plan) -> BTreeMap<String, String> {
    if plan.impossible.is_empty() {
        return BTreeMap::new();
    }
    let applies = |class: &&FaultClass| match class {
        FaultClass::Disk => plan.target.uses_disk(),
        // The router cuts the links of a Maelstrom program, without the kernel.
        FaultClass::Partition | FaultClass::Network => plan.target.name() != maelstrom::NAME,
        _ => true,
    };
    let lack =
        |class: &FaultClass| Some((class.to_string(), doctor::lack_of_machine(*class, plan.backend.kind())?));
    plan.fault_classes.iter().filter(applies).filter_map(lack).collect()
}

/// Returns whether a row of a hunt's table, or its class, can have this name.
pub(super) fn is_variety_or_class(name: &str) -> bool {
    let Some((class, kind)) = name.split_once(':') else {
        return name == NO_FAULTS || FaultClass::named(name).is_some_and(|class| class.name() == name);
    };
    match FaultClass::named(class) {
        Some(FaultClass::Command | FaultClass::Drill | FaultClass::Rolling) => true,
        Some(FaultClass::Partition) => PartitionKind::ALL.iter().any(|it| it.name() == kind),
        Some(class) => class.varieties().iter().any(|it| it.name == kind),
        None => false,
    }
}

/// Returns the workloads that the flags allow, or else the error of the first.
fn workloads(args: &HuntArgs, calm: &Scenario) -> Result<Vec<(String, Plan)>, String> {
    let target =
        crate::engine::lookup::target_by_name(&args.run.target).map_err(|error| error.to_string())?;
    // Nothing says which workloads a program from the command line has.
    let has_one = args.run.client.is_some() || target.name() == maelstrom::NAME;
    let offered = target.workloads().iter().take(if has_one { 1 } else { usize::MAX });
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

/// Returns an entry for each variety that an entry of `survives` includes.
fn expand(entry: &str) -> Vec<String> {
    let (name, aim) = entry.find('@').map_or((entry, ""), |at| entry.split_at(at));
    match (entry, FaultClass::named(name)) {
        ("default", _) => DEFAULT.into_iter().flat_map(expand).collect(),
        ("all", _) => every_variety(true),
        (_, Some(class)) => varieties(class, true).into_iter().map(|variety| variety + aim).collect(),
        (_, None) => vec![entry.to_owned()],
    }
}

fn every_variety(only_fair: bool) -> Vec<String> {
    FaultClass::standard().flat_map(|class| varieties(class, only_fair)).collect()
}

fn varieties(class: FaultClass, only_fair: bool) -> Vec<String> {
    // Holds are as harmless as delays. `--faults network` omits them only so that its seeds keep their schedules.
    let is_hold =
        |name| class == FaultClass::Network && [&HOLDS_LINKS[..], &HOLDS_MESSAGES].concat().contains(&name);
    let kinds: Vec<&str> = match class {
        FaultClass::Partition => {
            PartitionKind::ALL.iter().filter(|kind| kind.is_drawn()).map(|kind| kind.name()).collect()
        }
        _ => class
            .varieties()
            .iter()
            .filter(|it| it.fair || !only_fair || is_hold(it.name))
            .map(|it| it.name)
            .collect(),
    };
    if kinds.is_empty() {
        vec![class.to_string()]
    } else {
        kinds.iter().map(|kind| format!("{class}:{kind}")).collect()
    }
}
