//! The released functions that resume and divide a suite without a plan.

use std::path::Path;

use results::store::read_file;
use results::suite::{Shard, SuiteResults};

use crate::drivers::suite::order::assign_shards;
use crate::drivers::suite::stored::{FINISHED, Finished, PLANNED, RESULTS, read};
use crate::drivers::suite::{Case, Suite};

/// Returns the finished runs in order of completion.
pub fn finished(out: &Path) -> Vec<Finished> {
    let text = read_file(&out.join(FINISHED)).unwrap_or_default();
    let lines = text.split(|byte| *byte == b'\n');
    lines.filter_map(|line| serde_json::from_slice(line).ok()).collect()
}

/// Returns the finished runs of an interrupted execution, or `None` if it completed or a different build
/// ran it.
pub fn resumable_runs(out: &Path, planned: &SuiteResults) -> Option<Vec<Finished>> {
    let before = read(&out.join(PLANNED)).ok()?;
    let same = before.program == planned.program && !out.join(RESULTS).exists();
    same.then(|| finished(out))
}

/// Keeps only the cases of one shard, for [`Runner::run`](crate::suite::Runner::run). Shards are balanced by
/// estimated duration. Unlike with `stormglass suite --shard`, a case is never split.
pub fn keep_shard(suite: &mut Suite, shard: Shard) {
    let whole = |case: &Case| (1, case.seconds * (case.runs() + case.controls) as f64);
    let groups: Vec<_> = suite.cases.iter().map(whole).collect();
    let mut owners = assign_shards(&groups, shard.count).into_iter().flatten();
    suite.cases.retain(|_| owners.next() == Some(shard.index));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drivers::suite::order::tests::suite;

    #[test]
    fn shards_are_disjoint_complete_and_balanced() {
        let seconds: Vec<f64> = (1..=20).map(f64::from).collect();
        let mut seen = Vec::new();
        for index in 1..=4 {
            let mut part = suite(&seconds);
            keep_shard(&mut part, Shard { index, count: 4 });
            let load: f64 = part.cases.iter().map(|case| case.seconds).sum();
            assert!((50.0..=55.0).contains(&load), "{load}");
            seen.extend(part.cases.into_iter().map(|case| case.name.parse::<usize>().unwrap()));
        }
        seen.sort_unstable();
        assert_eq!(seen, (0..20).collect::<Vec<_>>());
    }
}
