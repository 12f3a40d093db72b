//! The `[cluster]` table. `docs/own/target-files.md` documents each field.

use std::path::Path;

use super::fields::{Field, FileError, Source};
use super::keep::KeepDefinition;
use super::step::{Step, StepKind};
use crate::formation::StartOrder;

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
    pub(super) barrier: Option<Step>,
    pub(super) keep: Option<KeepDefinition>,
}

impl ClusterDefinition {
    pub fn read(field: Option<Field>, source: &Source, base_dir: &Path) -> Result<Self, FileError> {
        let Some(field) = field else { return Ok(Self::default()) };
        let table = field.table_of(&["start", "setup", "barrier", "keep"])?;
        let keep = table.field("keep").map(|field| KeepDefinition::read(&field, source, base_dir));
        Ok(ClusterDefinition {
            order: table.field("start").map(|field| field.one_of(ORDERS)).transpose()?.unwrap_or_default(),
            setup: table.field("setup").map(|field| setup(&field)).transpose()?.unwrap_or_default(),
            barrier: table.field("barrier").map(|field| Step::read(&field, StepKind::Barrier)).transpose()?,
            keep: keep.transpose()?.flatten(),
        })
    }

    pub(super) fn steps(&self) -> impl Iterator<Item = &Step> {
        self.setup.iter().chain(&self.barrier)
    }
}

/// Parses one step or a list of steps.
fn setup(field: &Field) -> Result<Vec<Step>, FileError> {
    if field.is_table() || field.list()?.first().is_some_and(|word| word.text().is_ok()) {
        return Ok(vec![Step::read(field, StepKind::Setup)?]);
    }
    let steps = field.list()?;
    if steps.len() > MAX_STEPS {
        return Err(field.location.error(format!("more than {MAX_STEPS} steps; combine them in a script")));
    }
    steps.iter().map(|step| Step::read(step, StepKind::Setup)).collect()
}
