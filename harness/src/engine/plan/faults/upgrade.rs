//! Reads `--opt binary=OLD,NEW`. A target sees only one of the two programs at a time.

use targets::TargetOptions;
use targets::target::is_installed;

use super::ClusterInfo;
use crate::engine::flags::RunArgs;
use crate::engine::lookup::PlanError;

const BINARY: &str = "binary";

/// Reduces `binary=OLD,NEW` to the old program and returns the new one.
pub(in crate::engine::plan) fn take_new_binary(
    options: &mut [(String, String)],
    args: &RunArgs,
) -> Result<Option<String>, PlanError> {
    let Some((_, value)) = options.iter_mut().rfind(|(name, _)| name == BINARY) else { return Ok(None) };
    let Some((old, new)) = value.split_once(',') else { return Ok(None) };
    let (old, new) = (old.trim().to_owned(), new.trim().to_owned());
    // The comma may be part of one path.
    let is_requested = args.schedule.is_some()
        || args.faults.as_deref().is_some_and(|list| list.contains("rolling:upgrade"));
    if is_installed(value) || !(is_requested || is_installed(&old)) {
        return Ok(None);
    }
    if old.is_empty() || new.is_empty() || old == new || new.contains(',') {
        return Err(PlanError::Bad(format!(
            "--opt {BINARY}={value}: an upgrade needs two different programs, as in {BINARY}=OLD,NEW"
        )));
    }
    *value = old;
    Ok(Some(new))
}

/// Returns the validated options of an upgraded server.
pub(super) fn options(cluster: &ClusterInfo<'_>) -> Result<Option<TargetOptions>, PlanError> {
    let Some(new) = cluster.new_binary else { return Ok(None) };
    let mut options = cluster.options.clone();
    options.options.retain(|(name, _)| name != BINARY);
    options.options.push((BINARY.to_owned(), new.to_owned()));
    cluster.target.validate(&options).map_err(|error| PlanError::Bad(error.to_string()))?;
    let runs_here = cluster.backend().has_local_processes() || cluster.backend().has_virtual_time();
    match cluster.target.missing(&options).filter(|_| runs_here) {
        Some(missing) => Err(PlanError::Missing(missing)),
        None => Ok(Some(options)),
    }
}
