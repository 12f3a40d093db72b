//! Reads the options that have a sequence of values, such as `--opt binary=OLD,NEW`. A target sees one value at a
//! time, and each step of `rolling:upgrade` moves on to the next.

use targets::TargetOptions;
use targets::adapter::Adapter;
use targets::target::is_installed;

use super::ClusterInfo;
use crate::engine::flags::RunArgs;
use crate::engine::lookup::PlanError;
use crate::faults::schedule::read::read_json;
use crate::faults::{Fault, Schedule};

const BINARY: &str = "binary";
const MAX_VALUES: usize = 10;

/// The options that change during a run, each with all its values.
#[derive(Clone, Default)]
pub(in crate::engine::plan) struct Sequences(Vec<(String, Vec<String>)>);

impl Sequences {
    /// Reduces each sequence in `options` to its first value.
    pub(in crate::engine::plan) fn take(
        options: &mut [(String, String)],
        args: &RunArgs,
        target: &dyn Adapter,
        nodes: usize,
    ) -> Result<Self, PlanError> {
        let mut sequences = Sequences::default();
        if options.iter().all(|(_, value)| !value.contains(',')) {
            return Ok(sequences);
        }
        let is_requested = is_requested(args);
        if let Some((name, value)) = options.iter_mut().rfind(|(name, _)| name == BINARY) {
            // The comma may be part of one path.
            let names_programs =
                value.split_once(',').is_some_and(|(old, _)| is_requested || is_installed(old.trim()));
            if names_programs && !is_installed(value) {
                sequences.split(name, value)?;
            }
        }
        let has_programs = !sequences.is_empty();
        let known = target.options();
        for at in (0..options.len()).filter(|_| is_requested) {
            let name = options[at].0.clone();
            let is_last = options[at + 1..].iter().all(|(later, _)| *later != name);
            let is_secret = known.iter().any(|option| option.name == name && option.secret);
            if !is_last || is_secret || name == BINARY || !options[at].1.contains(',') {
                continue;
            }
            // Beside an upgrade of the program, a value with commas has always been one value.
            let alone =
                TargetOptions { options: vec![options[at].clone()], nodes, ..TargetOptions::default() };
            if !has_programs || target.validate(&alone).is_err() {
                sequences.split(&name, &mut options[at].1)?;
            }
        }
        Ok(sequences)
    }

    fn split(&mut self, name: &str, value: &mut String) -> Result<(), PlanError> {
        // No argument can contain a NUL.
        let escaped = value.replace("\\,", "\0");
        let values: Vec<String> = escaped.split(',').map(|it| it.trim().replace('\0', ",")).collect();
        let bad = |reason: String| Err(PlanError::Bad(format!("--opt {name}={value}: {reason}")));
        let repeats = values.windows(2).any(|pair| pair[0] == pair[1]);
        if name == BINARY && (repeats || values.iter().any(String::is_empty)) {
            return bad(format!("an upgrade needs two different programs, as in {BINARY}=OLD,NEW"));
        }
        if values.len() > MAX_VALUES {
            return bad(format!(
                "a sequence can have at most {MAX_VALUES} values; write `\\,` for a comma within one"
            ));
        }
        value.clone_from(&values[0]);
        if values.len() > 1 {
            self.0.push((name.to_owned(), values));
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of upgrades.
    pub(super) fn changes(&self) -> usize {
        self.0.iter().map(|(_, values)| values.len() - 1).max().unwrap_or(0)
    }

    /// Returns the options that the upgrade with this index sets. A shorter sequence keeps its last value.
    fn after(&self, upgrade: usize) -> impl Iterator<Item = (String, String)> {
        self.0
            .iter()
            .map(move |(name, values)| (name.clone(), values[(upgrade + 1).min(values.len() - 1)].clone()))
    }
}

fn is_requested(args: &RunArgs) -> bool {
    let has_upgrade = |schedule: &Schedule| schedule.faults().any(Fault::is_upgrade);
    // A pipe can be read only once. The plan reports a file that is not a schedule.
    let file = args.schedule.as_deref().filter(|path| path.is_file());
    args.faults.as_deref().is_some_and(|list| list.contains("rolling:upgrade"))
        || args.replayed.as_ref().is_some_and(has_upgrade)
        || file.is_some_and(|path| read_json::<Schedule>(path).is_ok_and(|schedule| has_upgrade(&schedule)))
}

/// Returns the validated options of a server after each upgrade.
pub(super) fn options(cluster: &ClusterInfo<'_>) -> Result<Vec<TargetOptions>, PlanError> {
    let runs_here = cluster.backend().has_local_processes() || cluster.backend().has_virtual_time();
    let mut all: Vec<TargetOptions> = Vec::new();
    for upgrade in 0..cluster.sequences.changes() {
        let mut options = cluster.options.clone();
        for (name, value) in cluster.sequences.after(upgrade) {
            options.options.retain(|(other, _)| *other != name);
            options.options.push((name, value));
        }
        cluster.target.validate(&options).map_err(|error| PlanError::Bad(error.to_string()))?;
        if let Some(missing) = cluster.target.missing(&options).filter(|_| runs_here) {
            return Err(PlanError::Missing(missing));
        }
        all.push(options);
    }
    // Targets remember the options that they have seen last.
    if !all.is_empty() {
        cluster.target.validate(cluster.options).map_err(|error| PlanError::Bad(error.to_string()))?;
    }
    Ok(all)
}
