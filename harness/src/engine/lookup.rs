//! Finds the targets and workloads that arguments name, and says what is wrong with an argument.

use std::path::Path;
use std::sync::Arc;

use network::PartitionError;
use results::internal::LogRules;
use targets::adapter::Adapter;
use thiserror::Error;
use workloads::Workload;
use workloads::nearest::did_you_mean;

use super::file_kind::FileKind;
use super::{chart_overview, compose_overview};
use crate::faults::schedule::read::ScheduleError;
use crate::faults::spec::FaultError;

/// An error in the arguments of a run.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PlanError {
    /// A name is not recognized.
    #[error("unknown {what} `{given}`{hint}; expected one of: {known}")]
    Unknown {
        /// The kind of name, such as "target".
        what: &'static str,
        /// The name that the user gave.
        given: String,
        /// A "did you mean" suggestion, or an empty string.
        hint: String,
        /// The valid names, comma-separated.
        known: String,
    },
    /// A required program is not installed. The message says how to get it.
    #[error("{0}")]
    Missing(String),
    /// A value or a combination of flags is invalid.
    #[error("{0}")]
    Bad(String),
    /// The value of `--faults` is invalid.
    #[error("--faults: {0}")]
    Fault(#[from] FaultError),
    /// The value of `--partition` is invalid.
    #[error("--partition: {0}")]
    Grudge(#[from] PartitionError),
    /// The schedule file is invalid.
    #[error("--schedule: {0}")]
    Schedule(#[from] ScheduleError),
}

impl PlanError {
    /// Creates an error for an unknown name that lists the valid ones.
    pub fn unknown(what: &'static str, given: &str, known: &[&str]) -> Self {
        PlanError::Unknown {
            what,
            given: given.to_owned(),
            hint: did_you_mean(given, known),
            known: known.join(", "),
        }
    }
}

/// Returns the built-in target `name`, or loads a target file if `name` is a path.
///
/// # Errors
/// Fails if the name is unknown or the file is invalid.
pub(crate) fn target_by_name(name: &str) -> Result<Arc<dyn Adapter>, PlanError> {
    if name.contains("://") {
        return Err(PlanError::Bad(
            "a URL is not a target; write `stormglass run redis --endpoint URL`, or the same with etcd"
                .to_owned(),
        ));
    }
    // A directory can have both a chart and a Compose file.
    let is_project = Path::new(name).is_dir() && compose_overview::is_compose_file(name);
    if !is_project && chart_overview::is_for_kubernetes(name) {
        return Err(PlanError::Bad(chart_overview::explain(name)));
    }
    if name == "." || compose_overview::is_compose_file(name) {
        return Err(PlanError::Bad(compose_overview::explain(name)));
    }
    if is_file_name(name) {
        let file = Path::new(name);
        return targets::internal::load_target(file).map_err(|error| match FileKind::of_file(file) {
            Some(kind @ FileKind::Suite) => PlanError::Bad(format!("{name}: {}", kind.advice(file))),
            _ => PlanError::Bad(error.to_string()),
        });
    }
    targets::internal::built_in_target(name).ok_or_else(|| {
        let all = targets::internal::built_in_targets();
        PlanError::unknown("target", name, &all.iter().map(|target| target.name()).collect::<Vec<_>>())
    })
}

pub(crate) fn is_file_name(target: &str) -> bool {
    target.contains('/') || target.ends_with(".toml")
}

/// Returns the workload `name` with its default options.
///
/// # Errors
/// Fails if the name is unknown.
pub fn workload_by_name(name: &str) -> Result<Box<dyn Workload>, PlanError> {
    // The history of a stored run has all that its check needs.
    if name == checkers::internal::scenarios::NAME {
        return Ok(Box::<workloads::internal::scenarios::Scenarios>::default());
    }
    if name == results::internal::NO_WORKLOAD {
        return Ok(Box::new(super::no_workload::NoWorkload));
    }
    let known: Vec<&str> = workloads::all().iter().map(|entry| entry.name).collect();
    let entry = workloads::by_name(name).ok_or_else(|| PlanError::unknown("workload", name, &known))?;
    Ok((entry.build)())
}

/// Returns which lines in the logs of the target's servers are errors.
pub(crate) fn log_rules(target: &dyn Adapter) -> LogRules {
    let hunting = target.capabilities().hunting;
    let settings = hunting.map(|it| it.hunt_settings()).unwrap_or_default();
    LogRules { errors: settings.log_errors, ignore: settings.log_ignore, ..LogRules::default() }
}
