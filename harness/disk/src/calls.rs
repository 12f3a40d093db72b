//! The record of a server's file operations: how often each kind occurred, and the last ones.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::point::{FilePoint, Operation, Since, glob_of};
use super::temporary_names::TemporaryNames;

/// Further globs are not counted, which bounds the memory.
const MAX_GLOBS: usize = 256;
const MAX_RECENT: usize = 12;
/// A restarted server counts as catching up for this long after it is ready.
const CATCH_UP: Duration = Duration::from_secs(2);

/// The path of a file within the data directory, and its glob.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub path: String,
    glob: String,
}

impl Place {
    pub(super) fn new(path: String) -> Arc<Self> {
        Arc::new(Place { glob: glob_of(&path), path })
    }
}

/// One file operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Call {
    pub operation: Operation,
    pub place: Arc<Place>,
    /// The old name of a renamed file.
    pub from: Option<Arc<Place>>,
}

impl std::fmt::Display for Call {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let from = self.from.as_ref().map(|from| format!("{} to ", from.path)).unwrap_or_default();
        write!(f, "{} {from}{}", self.operation.name(), self.place.path)
    }
}

/// How often a server made one kind of call on files like each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallCount {
    /// The kind of call.
    pub operation: Operation,
    /// The glob of the files.
    pub files: String,
    /// The path of one of them. Versions before 0.7.0 stored none.
    #[serde(default)]
    pub example: String,
    /// The calls from a restart until the server was ready.
    pub starting: u64,
    /// The calls shortly after that.
    pub catching_up: u64,
    /// The other calls.
    pub serving: u64,
    /// The number of starts over which `starting` and `catching_up` are summed.
    #[serde(default)]
    pub starts: u64,
}

/// What the server is doing.
#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    Starting,
    ReadySince(Instant),
    #[default]
    Serving,
}

/// The calls of one kind on the files of one glob.
#[derive(Debug)]
struct Tally {
    example: Arc<Place>,
    by_phase: [u64; 3],
}

/// By operation.
type Tallies = [Option<Tally>; Operation::ALL.len()];

#[derive(Debug, Default)]
pub(super) struct Calls {
    phase: Phase,
    starts: u64,
    /// By glob.
    counts: BTreeMap<String, Tallies>,
    names: TemporaryNames,
    /// Each with the number of times in a row.
    recent: VecDeque<(Call, u64)>,
}

fn made(tallies: Tallies) -> impl Iterator<Item = (Operation, Tally)> {
    Operation::ALL.into_iter().zip(tallies).filter_map(|(operation, calls)| Some((operation, calls?)))
}

impl Calls {
    pub(super) fn knows(&self, place: &Place) -> bool {
        self.counts.contains_key(&place.glob) || self.counts.contains_key(&self.merged_glob(place))
    }

    fn merged_glob(&self, place: &Place) -> String {
        self.names.glob(&place.path, &place.glob)
    }

    /// Adds the calls to those of their file's glob.
    fn count(&mut self, operation: Operation, calls: Tally) {
        let place = &calls.example;
        // Most calls are on files that need no merging.
        let tallies = match self.counts.get_mut(&place.glob) {
            Some(tallies) if tallies[operation as usize].is_some() => tallies,
            _ => {
                let glob = self.merged_glob(place);
                if self.counts.len() >= MAX_GLOBS && !self.counts.contains_key(&glob) {
                    return;
                }
                self.counts.entry(glob).or_default()
            }
        };
        match &mut tallies[operation as usize] {
            Some(known) => known.by_phase.iter_mut().zip(calls.by_phase).for_each(|(sum, more)| *sum += more),
            empty => *empty = Some(calls),
        }
    }

    /// Joins the counts of the names that have turned out to be random.
    fn regroup(&mut self) {
        for tallies in std::mem::take(&mut self.counts).into_values() {
            for (operation, calls) in made(tallies) {
                self.count(operation, calls);
            }
        }
    }

    pub(super) fn note(&mut self, call: &Call) {
        if matches!(self.phase, Phase::ReadySince(since) if since.elapsed() > CATCH_UP) {
            self.phase = Phase::Serving;
        }
        let phase = match self.phase {
            Phase::Starting => 0,
            Phase::ReadySince(_) => 1,
            Phase::Serving => 2,
        };
        if !self.knows(&call.place) && self.names.learn(&call.place.path, &call.place.glob) {
            self.regroup();
        }
        let mut by_phase = [0; 3];
        by_phase[phase] = 1;
        self.count(call.operation, Tally { example: Arc::clone(&call.place), by_phase });
        match self.recent.back_mut() {
            Some((last, times)) if last == call => *times += 1,
            _ => self.recent.push_back((call.clone(), 1)),
        }
        if self.recent.len() > MAX_RECENT {
            self.recent.pop_front();
        }
    }

    pub(super) fn note_start(&mut self) {
        self.phase = Phase::Starting;
        self.starts += 1;
        self.recent.clear();
    }

    pub(super) fn note_ready(&mut self) {
        if matches!(self.phase, Phase::Starting) {
            self.phase = Phase::ReadySince(Instant::now());
        }
    }

    /// Returns the counts, and begins new ones for a server that is serving.
    pub(super) fn take_counts(&mut self) -> Vec<CallCount> {
        self.phase = Phase::Serving;
        let starts = std::mem::take(&mut self.starts);
        let mut all = Vec::new();
        for (files, tallies) in std::mem::take(&mut self.counts) {
            for (operation, Tally { example, by_phase: [starting, catching_up, serving] }) in made(tallies) {
                let files = files.clone();
                let example = example.path.clone();
                all.push(CallCount { operation, files, example, starting, catching_up, serving, starts });
            }
        }
        all
    }

    /// Describes the last calls, the oldest first.
    pub(super) fn recent(&self) -> Vec<String> {
        let describe = |(call, times): &(Call, u64)| match times {
            1 => call.to_string(),
            _ => format!("{call}, {times} times"),
        };
        self.recent.iter().map(describe).collect()
    }

    /// Returns the point just after the last call.
    pub(super) fn last_point(&self) -> Option<FilePoint> {
        let (Call { operation, place, .. }, _) = self.recent.back()?;
        let since = if matches!(self.phase, Phase::Starting) { Since::Restart } else { Since::Now };
        Some(FilePoint {
            is_after: true,
            operation: *operation,
            files: self.merged_glob(place),
            occurrence: 1,
            since,
        })
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::distr::{Alphanumeric, SampleString};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn all_calls_on_temporary_files_have_one_count_and_leave_room_for_later_files() {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        let mut calls = Calls::default();
        let note = |calls: &mut Calls, path| {
            calls.note(&Call { operation: Operation::Write, place: Place::new(path), from: None });
        };
        for _ in 0..1000 {
            note(&mut calls, format!("data.{}", Alphanumeric.sample_string(&mut random, 6)));
        }
        assert_eq!(calls.last_point().unwrap().files, "data.*");
        note(&mut calls, "snapshot".to_owned());
        let counts = Vec::from_iter(calls.take_counts().into_iter().map(|it| (it.files, it.serving)));
        assert_eq!(counts, [("data.*".to_owned(), 1000), ("snapshot".to_owned(), 1)]);
    }
}
