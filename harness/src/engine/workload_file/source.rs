//! Resolves `--workload` to a definition: `FILE`, `FILE:NAME`, `TARGET:NAME`, or a name in the run's target.

use std::path::Path;

use targets::adapter::Adapter;
use targets::user_file;
use workloads::Workload;
use workloads::file::Definition;
use workloads::internal::MAX_MIB;

use super::{Custom, bad};
use crate::engine::flags::{RunArgs, rerun};
use crate::engine::lookup::{PlanError, is_file_name, target_by_name};

/// Splits a value of `--workload` into a file or target, and the name after it.
pub(crate) fn split_reference(reference: &str) -> (&str, Option<&str>) {
    match reference.rsplit_once(':') {
        Some((place, name)) if !is_file_name(name) => (place, Some(name)),
        _ => (reference, None),
    }
}

impl Custom {
    /// Returns the workloads that a file or a built-in target defines.
    pub(crate) fn all_in(place: &str) -> Result<Vec<Self>, PlanError> {
        if !is_file_name(place) {
            return Ok(Self::of_target(target_by_name(place)?.as_ref(), place));
        }
        let path = Path::new(place);
        let unreadable = |error| bad(format_args!("{place}: cannot read the workload file: {error}"));
        let text = user_file::read_text(path, MAX_MIB).map_err(unreadable)?;
        let dir = std::path::absolute(path).map_err(unreadable)?.parent().map(Path::to_owned);
        let top = workloads::internal::Field::from_toml(path, &text).map_err(bad)?;
        if !["workload", "node"].iter().any(|name| top.get(name).is_some_and(|it| it.is_table())) {
            let name = path.file_stem().unwrap_or_default().to_string_lossy();
            let definition = Definition::parse(&name, place, &text).map_err(bad)?;
            return Ok(vec![Custom::new(definition, place.to_owned(), dir)]);
        }
        Ok(Self::of_tables(&Definition::all_in(&top).map_err(bad)?, place, dir.as_deref()))
    }

    /// Returns the workloads that a target defines. `place` is the target as the user named it.
    pub(crate) fn of_target(target: &dyn Adapter, place: &str) -> Vec<Self> {
        let own = target.about().own_workloads;
        own.map_or_else(Vec::new, |own| Self::of_tables(&own.definitions, place, Some(&own.dir)))
    }

    fn of_tables(definitions: &[Definition], place: &str, dir: Option<&Path>) -> Vec<Self> {
        let custom = |it: &Definition| {
            Custom::new(it.clone(), format!("{place}:{}", it.name()), dir.map(Path::to_owned))
        };
        definitions.iter().map(custom).collect()
    }

    /// Returns `None` if `reference` is only a name. `default` chooses among the workloads of a file.
    pub(crate) fn named(reference: &str, default: Option<&str>) -> Result<Option<Self>, PlanError> {
        let (place, name) = split_reference(reference);
        if name.is_none() && !is_file_name(place) {
            return Ok(None);
        }
        let mut all = Self::all_in(place)?;
        let names: Vec<&str> = all.iter().map(|custom| custom.workload.name()).collect();
        match (names.iter().position(|known| Some(*known) == name.or(default)), name, &names[..]) {
            (Some(at), ..) => Ok(Some(all.swap_remove(at))),
            (.., []) => Err(bad(format_args!("{place} defines no workload; add a [workload.NAME] table"))),
            (_, Some(name), _) => Err(PlanError::unknown("workload in this file", name, &names)),
            (.., [_]) => Ok(all.pop()),
            _ => Err(bad(format_args!(
                "{place} defines several workloads; write --workload {place}:NAME with one of: {}",
                names.join(", ")
            ))),
        }
    }

    /// Returns the workload of a run, or `None` if it is built in.
    pub(crate) fn of_run(args: &RunArgs, target: &dyn Adapter) -> Result<Option<Self>, PlanError> {
        let name = args.workload.as_deref().or(target.about().workloads.first().copied()).unwrap_or_default();
        let own = || Self::of_target(target, &args.target).into_iter().find(|it| it.workload.name() == name);
        Ok(Self::named(name, None)?.or_else(own))
    }

    /// Like [`Custom::of_run`], for arguments that a suite has validated.
    pub(crate) fn of_words(words: &[String]) -> Option<Self> {
        let args = rerun::parse(words.iter().map(String::as_str)).ok()?;
        Self::of_run(&args, target_by_name(&args.target).ok()?.as_ref()).ok()?
    }
}
