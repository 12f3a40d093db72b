//! Keeps one weakness from taking the budget.
//!
//! A dependency may lose writes in every failover, as its manual says, and each such run ends early or waits a minute
//! for the data. The fault that preceded a finding is therefore not injected into that part again. If it struck at a
//! call, only that point is left out at first, and all of them once another point repeats the finding.

use std::collections::{BTreeMap, BTreeSet};

use results::internal::{FollowUp, Hunt, Weight};

use super::points;
use crate::drivers::failure_search::moment::{Moment, precedes_its_cause};
use crate::drivers::failure_search::sample::Sample;
use crate::engine::plan::Plan;
use crate::faults::choice::variety;
use crate::faults::{Fault, FaultClass, Step};

/// In ms. A write that a fault loses can have been acknowledged this long before it.
const JUST_BEFORE: u64 = 100;
/// A fault on the user's own code may show a second bug, so one run in this many can still have it.
const OWN_ONE_IN: u64 = 4;
/// A failure that follows more kinds of faults probably needs none of them.
const MAX_KINDS_PER_FAILURE: usize = 6;

/// A kind of trial.
#[derive(PartialEq)]
struct Kind {
    variety: String,
    is_at_call: bool,
    /// The nodes among which it chooses, or none if it may hit any.
    nodes: Vec<String>,
}

impl Kind {
    fn of(step: &Step) -> Self {
        let nodes = step.among.as_ref().map(|place| place.nodes.as_slice()).or(step.fault.nodes());
        Kind {
            variety: variety(step.fault.class().name(), Some(&step.fault.kind())),
            is_at_call: step.call_point().is_some(),
            nodes: nodes.unwrap_or_default().to_vec(),
        }
    }

    fn includes(&self, other: &Kind) -> bool {
        let shares_node =
            self.nodes == other.nodes || self.nodes.iter().any(|node| other.nodes.contains(node));
        self.variety == other.variety && self.is_at_call == other.is_at_call && shares_node
    }

    fn label(&self) -> String {
        let nodes =
            if self.nodes.is_empty() { String::new() } else { format!(" of {}", self.nodes.join(" or ")) };
        let moment = if self.is_at_call { " at calls" } else { "" };
        format!("{}{nodes}{moment}", self.variety)
    }
}

#[derive(Default)]
pub(super) struct Spent {
    on_dependencies: Vec<Kind>,
    on_own_code: Vec<Kind>,
    /// How many of these each fingerprint has caused.
    blamed: BTreeMap<String, usize>,
    /// Each point with the label of its kind.
    points: BTreeSet<(String, String)>,
    /// Each fingerprint that a named point has shown, with the label of its kind.
    shown: BTreeSet<(String, String)>,
}

impl Spent {
    /// Returns whether the run with this seed must do without the step.
    pub(super) fn excludes(&self, step: &Step, seed: u64) -> bool {
        self.has(step, if seed.is_multiple_of(OWN_ONE_IN) { &[] } else { &self.on_own_code })
    }

    fn has(&self, step: &Step, on_own_code: &[Kind]) -> bool {
        let kind = Kind::of(step);
        let has_point =
            step.call_point().is_some_and(|it| self.points.contains(&(points::name(it), kind.label())));
        has_point || self.on_dependencies.iter().chain(on_own_code).any(|spent| spent.includes(&kind))
    }

    pub(super) fn note(&mut self, plan: &Plan, sample: &Sample, follow_up: &FollowUp, hunt: &mut Hunt) {
        // An error in a log neither ends a run nor makes it wait.
        let mut costly = sample.failures.iter().filter(|it| it.kind.is_violation() || it.rests_on_wait);
        let Some(failure) =
            costly.find(|it| it.kind.blames_system() && Weight::of(it, follow_up) == Weight::Counts)
        else {
            return;
        };
        let later = later_suspect(plan, &failure.moment).filter(|_| precedes_its_cause(failure));
        let step = later.or_else(|| suspect(plan, &failure.moment));
        let Some(step) = step.filter(|step| !self.has(step, &self.on_own_code)) else {
            return;
        };
        let kind = Kind::of(step);
        match step.call_point() {
            Some(point) if point.name.is_empty() => {}
            Some(point) if self.shown.insert((failure.fingerprint.clone(), kind.label())) => {
                self.points.insert((points::name(point), kind.label()));
            }
            _ => {
                let blamed = self.blamed.entry(failure.fingerprint.clone()).or_default();
                *blamed += 1;
                if *blamed <= MAX_KINDS_PER_FAILURE {
                    hunt.spent_faults.insert(kind.label());
                    let list = if hits_own_code(plan, step, &kind) {
                        &mut self.on_own_code
                    } else {
                        &mut self.on_dependencies
                    };
                    list.push(kind);
                }
            }
        }
    }
}

fn hits_own_code(plan: &Plan, step: &Step, kind: &Kind) -> bool {
    let mut own_roles = plan.target.roles().iter().filter(|role| role.is_own);
    let hits_client = match &step.fault {
        Fault::KillClient(_) | Fault::PauseClient(_) => true,
        Fault::Partition { grudge: Some(partition), .. } => partition.lone_clients().is_some(),
        _ => false,
    };
    hits_client
        || step.acts_on_one_call()
        || own_roles.any(|role| kind.nodes.iter().any(|node| role.has(node)))
}

/// Returns the last step that began while the system still behaved correctly.
fn suspect<'p>(plan: &'p Plan, moment: &Moment) -> Option<&'p Step> {
    let earlier = || moment.began_ms.iter().filter(|(_, began)| *began <= moment.at_ms);
    let (id, _) =
        earlier().rfind(|(_, began)| *began <= moment.since_ms + JUST_BEFORE).or(earlier().next())?;
    plan.schedule.steps.iter().find(|step| step.id == *id)
}

/// Returns the first step that was not over at the time of the failure, and does more than delay the work.
fn later_suspect<'p>(plan: &'p Plan, moment: &Moment) -> Option<&'p Step> {
    moment.began_ms.iter().find_map(|(id, began)| {
        let step = plan.schedule.steps.iter().find(|step| step.id == *id)?;
        let is_over = began.saturating_add(step.for_ms) < moment.at_ms.saturating_sub(JUST_BEFORE);
        let is_delay = matches!(step.fault.class(), FaultClass::Pause | FaultClass::Network)
            && !step.fault.acts_on_connections();
        (!is_over && !is_delay).then_some(step)
    })
}
