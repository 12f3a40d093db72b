//! The `[cluster]` table. `docs/own/target-files.md` documents each field.
//!
//! A new field of a step belongs here and in `step.rs`. `formation.rs` runs the steps.

use std::path::Path;

use workloads::internal::{Field, FileError};

use super::keep::KeepDefinition;
use super::step::{Phase, Step, StepKind};
use crate::adapter::formation::StartOrder;

const MAX_STEPS: usize = 100;
const ORDERS: &[(&str, StartOrder)] = &[
    ("together", StartOrder::Together),
    ("first-alone", StartOrder::FirstAlone),
    ("in-order", StartOrder::InOrder),
];

#[derive(Debug, Default)]
pub struct ClusterDefinition {
    pub(super) order: StartOrder,
    pub(super) setup: Vec<Step>,
    pub(super) after_start: Vec<Step>,
    pub(super) barrier: Option<Step>,
    pub(super) keep: Option<KeepDefinition>,
}

impl ClusterDefinition {
    pub fn read(field: Option<&Field>, source: &str, base_dir: &Path) -> Result<Self, FileError> {
        let Some(field) = field else { return Ok(Self::default()) };
        let table = field.table(&["start", "setup", "after_start", "barrier", "keep"])?;
        let list = |name, kind| table.get(name).map_or(Ok(Vec::new()), |field| steps(field, kind));
        let cluster = ClusterDefinition {
            order: table.optional("start", |field| field.choice(ORDERS))?.unwrap_or_default(),
            setup: list("setup", StepKind::Setup)?,
            after_start: list("after_start", StepKind::AfterStart)?,
            barrier: table.optional("barrier", |field| Step::read(field, StepKind::Barrier))?,
            keep: table.optional("keep", |field| KeepDefinition::read(field, source, base_dir))?.flatten(),
        };
        cluster.check_setup()?;
        Ok(cluster)
    }

    fn check_setup(&self) -> Result<(), FileError> {
        let mut reached = Phase::BeforeAll;
        for step in &self.setup {
            let reason = if step.phase < reached {
                "this step runs before the previous one; list the steps in the order in which they run"
            } else if step.phase == Phase::BeforeOthers && self.order == StartOrder::Together {
                "all nodes start together; add start = \"first-alone\" to [cluster]"
            } else if !step.secrets.is_empty() && self.keep.is_some() {
                "a kept cluster skips the setup, and Stormglass stores no secrets; remove `keep`"
            } else {
                reached = step.phase;
                continue;
            };
            return Err(step.location.error(reason));
        }
        Ok(())
    }

    pub(super) fn steps(&self) -> impl Iterator<Item = &Step> {
        self.setup.iter().chain(&self.after_start).chain(&self.barrier)
    }
}

/// Parses one step or a list of steps.
fn steps(field: &Field, kind: StepKind) -> Result<Vec<Step>, FileError> {
    if field.is_table() || field.list()?.first().is_some_and(|word| word.text().is_ok()) {
        return Ok(vec![Step::read(field, kind)?]);
    }
    let steps = field.list()?;
    if steps.len() > MAX_STEPS {
        return Err(field.at.error(format!("more than {MAX_STEPS} steps; combine them in a script")));
    }
    steps.iter().map(|step| Step::read(step, kind)).collect()
}
