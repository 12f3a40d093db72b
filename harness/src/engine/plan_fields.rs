//! The fields of `plan.json` that describe a workload from a file.

/// The field with the definition.
pub(crate) const DEFINITION: &str = "workload_definition";
/// The field with the `--workload` that selects the definition.
pub(crate) const SOURCE: &str = "workload_source";
