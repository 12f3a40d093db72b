//! Fault schedules: when each fault starts and how long it lasts.
//!
//! A schedule is a pure function of its options and the seed. It is stored with the run, and
//! `--schedule` replays it.

mod numbers;
mod timeline;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use network::{PartitionError, client_number};
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::class::FaultClass;
use super::fault::Fault;
use super::kinds::membership::Change;
use super::kinds::variety::current_name;
use super::selector::NodeSelector;
use super::shape::PartitionKind;
use super::spec::{FaultSpec, Pattern};
pub(crate) use timeline::{AnyStep, Timeline};

/// The version of `schedule.json` that this program writes.
pub const FORMAT: u32 = 1;
/// The maximum number of steps. A longer schedule is almost certainly a mistake.
const MAX_STEPS: usize = 100_000;
/// Large enough for a stored schedule with [`MAX_STEPS`] steps.
pub(crate) const MAX_FILE_MIB: u64 = 64;

const DUPLICATE_ID: &str = "duplicate id; give each step a unique id";

/// The number of attempts to draw a fault that the system supports.
const REDRAWS: usize = 100;

/// The random stream for patterns. The classes use the streams from 1 up.
const PATTERN_STREAM: u64 = 50;
/// The random stream for replacing selected nodes that are down.
const RESELECTION_STREAM: u64 = 51;
/// The time from a pattern's partition to its kill.
const PATTERN_KILLS_AFTER_MS: u64 = 30;
/// The time for which a pattern keeps the killed servers down.
const PATTERN_DOWN_MS: u64 = 100;

/// The faults of a run and their timing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// The version of the file format; see [`FORMAT`].
    pub format: u32,
    /// The steps, ordered by start time.
    pub steps: Vec<Step>,
}

/// One fault, from injection to healing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step<F = Fault> {
    /// Identifies the fault in the history.
    pub id: u64,
    /// The start time, relative to the start of the load.
    pub at_ms: u64,
    /// The duration of the fault.
    pub for_ms: u64,
    /// An event to wait for, starting at `at_ms`. The step is skipped if the event does not occur within
    /// `for_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Trigger>,
    /// The fault to inject.
    pub fault: F,
}

/// A cluster event that a step waits for before it injects its fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trigger {
    /// A node becomes primary, or reports a new term as primary, after the step begins to wait.
    NewPrimary,
    /// A server that was down is started.
    Recovery,
    /// A server writes this text to its log.
    Logged(String),
}

/// Parses `election`, `recovery` or `log:TEXT`.
impl std::str::FromStr for Trigger {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            None if text == "election" => Ok(Trigger::NewPrimary),
            None if text == "recovery" => Ok(Trigger::Recovery),
            Some(("log", wanted)) if !wanted.is_empty() => Ok(Trigger::Logged(wanted.to_owned())),
            _ => Err(format!(
                "unknown trigger `{text}`; use `election`, `recovery`, or `log:TEXT` to wait for TEXT \
                 in a server log"
            )),
        }
    }
}

impl std::fmt::Display for Trigger {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Trigger::NewPrimary => f.write_str("election"),
            Trigger::Recovery => f.write_str("recovery"),
            Trigger::Logged(text) => write!(f, "log:{text}"),
        }
    }
}

/// An error in reading or validating a schedule file.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ScheduleError {
    /// The file cannot be read.
    #[error("cannot read the schedule {path}: {source}")]
    Read {
        /// The path of the schedule.
        path: PathBuf,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The file is not a valid schedule.
    #[error("{path}: {source}")]
    Parse {
        /// The path of the schedule.
        path: PathBuf,
        /// The parse error, with its line and column.
        source: serde_json::Error,
    },
    /// The file has a newer format than this version supports.
    #[error(
        "{path}: format {found} is newer than {FORMAT}, the latest that this version supports; upgrade \
         stormglass"
    )]
    Newer {
        /// The path of the schedule.
        path: PathBuf,
        /// The format version of the file.
        found: u32,
    },
    /// A step has an invalid partition.
    #[error("{path}: step {id}: {source}")]
    Grudge {
        /// The path of the schedule.
        path: PathBuf,
        /// The id of the invalid step.
        id: u64,
        /// Why the partition is invalid.
        source: PartitionError,
    },
    /// A step is invalid for another reason.
    #[error("{path}: step {id}: {reason}")]
    Step {
        /// The path of the schedule.
        path: PathBuf,
        /// The id of the invalid step.
        id: u64,
        /// The problem and how to fix it.
        reason: String,
    },
    /// The schedule has too many steps.
    #[error("{path}: {count} steps exceed the maximum of {MAX_STEPS}")]
    TooLong {
        /// The path of the schedule.
        path: PathBuf,
        /// The number of steps in the file.
        count: usize,
    },
}

/// The inputs to [`Schedule::draw`].
#[derive(Clone, Debug)]
pub struct ScheduleOptions {
    /// The faults to draw from.
    pub faults: Vec<FaultSpec>,
    /// The time scale. On average, faults of one class start about 1.3 intervals apart.
    pub interval: Duration,
    /// The duration of the load. Every fault ends within it.
    pub time_limit: Duration,
    /// An event that faults wait for after their start time.
    pub after: Option<Trigger>,
    /// The maximum number of concurrent faults.
    pub most_at_once: Option<usize>,
    /// The names of the target's failpoints.
    pub failpoints: Vec<String>,
    /// The number of clients, from which `partition:one-client` chooses.
    pub clients: u32,
    /// Whether the system reports its primaries. If not, faults that depend on primaries are drawn only
    /// when requested by name.
    pub has_primaries: bool,
    /// Unsupported varieties, which are drawn only when requested by name.
    pub impossible: &'static [(FaultClass, &'static str)],
}

impl Schedule {
    /// Returns a schedule without faults.
    pub fn empty() -> Self {
        Schedule { format: FORMAT, steps: Vec::new() }
    }

    /// Draws a schedule. Each class has its own track, so different classes can overlap but a class
    /// never overlaps itself.
    pub fn draw(options: &ScheduleOptions, nodes: &[String], seed: u64) -> Self {
        Timeline::draw(options, &[], nodes, seed).split().0
    }

    /// Returns the steps of every track in order, without ids and triggers.
    fn draw_tracks(options: &ScheduleOptions, nodes: &[String], seed: u64) -> Vec<Step> {
        let mut steps = Vec::new();
        let limit = options.time_limit.as_millis() as u64;
        let interval = (options.interval.as_millis() as u64).max(10);
        let failpoints: Vec<&str> = options.failpoints.iter().map(String::as_str).collect();
        for (track, specs) in tracks(&options.faults) {
            // Each track has its own stream, so that adding kills does not change the partitions.
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            rng.set_stream(track);
            let mut at = rng.random_range(interval / 5..=interval);
            let mut deck: Vec<&FaultSpec> = Vec::new();
            let mut points: Vec<&str> = Vec::new();
            loop {
                // Use every requested spec once before repeating any.
                if deck.is_empty() {
                    deck = specs.clone();
                    deck.shuffle(&mut rng);
                }
                let Some(spec) = deck.pop() else { break };
                let hold = rng.random_range(interval * 2 / 5..=interval * 6 / 5).max(1);
                // Shorten the last fault of a run instead of dropping it.
                let hold = hold.min(limit.saturating_sub(at));
                if hold < interval / 5 || steps.len() >= MAX_STEPS {
                    break;
                }
                // Servers reach some failpoints rarely, so use each once before repeating any.
                if points.is_empty() {
                    points.clone_from(&failpoints);
                }
                let mut draw = || spec.draw_from(nodes, options.clients, &points, &mut rng);
                let fault = (0..REDRAWS).map(|_| draw()).find(|fault| {
                    let is_unsupported = options.impossible.iter().any(|&(class, kind)| {
                        class == fault.class() && current_name(kind) == current_name(fault.kind())
                    });
                    !is_unsupported && (options.has_primaries || !fault.depends_on_primaries())
                });
                let fault = fault.unwrap_or_else(draw);
                points.retain(|point| *point != fault.kind());
                let kill = if let FaultSpec::Pattern(pattern) = spec {
                    pattern_kill(*pattern, &fault)
                } else {
                    None
                };
                let step = |at_ms, for_ms, fault| Step { id: 0, at_ms, for_ms, after: None, fault };
                steps.push(step(at, hold, fault));
                steps.extend(kill.map(|kill| step(at + PATTERN_KILLS_AFTER_MS, PATTERN_DOWN_MS, kill)));
                at += hold + rng.random_range(interval / 5..=interval * 4 / 5);
            }
        }
        steps.sort_by_key(|step| step.at_ms);
        avoid_down_nodes(&mut steps, nodes, seed);
        steps
    }

    /// Reads a stored or hand-written schedule and validates it against the cluster's nodes.
    ///
    /// # Errors
    /// Fails if the file is unreadable, malformed or has an invalid step.
    pub fn read(path: &Path, nodes: &[String]) -> Result<Self, ScheduleError> {
        let schedule: Schedule = read_json(path)?;
        schedule.validate(path, nodes)?;
        Ok(schedule)
    }

    /// Returns the distinct fault classes in the schedule, sorted.
    pub fn classes(&self) -> Vec<FaultClass> {
        let mut classes: Vec<_> = self.steps.iter().map(|step| step.fault.class()).collect();
        classes.sort();
        classes.dedup();
        classes
    }

    /// Returns the clients that are partitioned individually, or `None` if no partition involves
    /// clients.
    pub fn lone_clients(&self) -> Option<BTreeSet<u32>> {
        let cut_off = self.steps.iter().filter_map(|step| match &step.fault {
            Fault::Partition { grudge: Some(partition), .. } => partition.lone_clients(),
            _ => None,
        });
        cut_off.reduce(|all, more| &all | &more)
    }

    /// Returns the node that starts outside the cluster, if the schedule adds one.
    pub fn left_out(&self) -> Option<&str> {
        self.steps.iter().find_map(|step| match &step.fault {
            Fault::Membership { change: Change::Add, nodes, .. } => {
                nodes.as_ref()?.first().map(String::as_str)
            }
            _ => None,
        })
    }

    fn validate(&self, path: &Path, nodes: &[String]) -> Result<(), ScheduleError> {
        let path = || path.to_owned();
        if self.format > FORMAT {
            return Err(ScheduleError::Newer { path: path(), found: self.format });
        }
        if self.steps.len() > MAX_STEPS {
            return Err(ScheduleError::TooLong { path: path(), count: self.steps.len() });
        }
        let mut ids = std::collections::HashSet::new();
        let left_out = self.left_out();
        for step in &self.steps {
            let id = step.id;
            let bad = |reason: String| Err(ScheduleError::Step { path: path(), id, reason });
            if !ids.insert(id) {
                return bad(DUPLICATE_ID.to_owned());
            }
            match &step.fault {
                Fault::Partition { grudge: Some(partition), .. } => partition
                    .validate(nodes)
                    .map_err(|source| ScheduleError::Grudge { path: path(), id, source })?,
                Fault::Partition { grudge: None, kind }
                    if !PartitionKind::named(kind).is_some_and(PartitionKind::depends_on_primaries) =>
                {
                    return bad(format!(
                        "a partition of kind `{kind}` needs the field `grudge`; only partitions around \
                         primaries may omit it"
                    ));
                }
                Fault::Partition { .. } => {}
                fault => {
                    // Only the plan knows how many clients there are.
                    let is_client = |name: &&String| {
                        fault.class() == FaultClass::Network && client_number(name).is_some()
                    };
                    let clients = fault.nodes().unwrap_or_default().iter().filter(is_client);
                    let known: Vec<String> = nodes.iter().chain(clients).cloned().collect();
                    if let Err(reason) =
                        validate_nodes(fault.nodes(), fault.selector(), &known).and_then(|()| fault.check())
                    {
                        return bad(reason);
                    }
                    if let Fault::Membership { change: Change::Add, nodes, .. } = fault
                        && nodes
                            .as_deref()
                            .is_none_or(|nodes| !matches!(nodes, [one] if Some(one.as_str()) == left_out))
                    {
                        return bad("every `membership:add` step must name the same single node".to_owned());
                    }
                }
            }
        }
        Ok(())
    }
}

fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Result<T, ScheduleError> {
    let text = targets::user_file::read_text(path, MAX_FILE_MIB)
        .map_err(|source| ScheduleError::Read { path: path.to_owned(), source })?;
    let parsed = serde_json::from_str(&text).or_else(|_| serde_json::from_str(&numbers::plain(&text)));
    parsed.map_err(|source| ScheduleError::Parse { path: path.to_owned(), source })
}

fn validate_nodes(
    named: Option<&[String]>,
    aim: Option<NodeSelector>,
    nodes: &[String],
) -> Result<(), String> {
    match (named, aim) {
        (None, Some(aim)) if !aim.is_resolved_at_injection() => Err(format!(
            "the selector `{aim}` needs `nodes`; only `primaries`, `followers` and `recovering` \
                 may omit it"
        )),
        (None, _) => Ok(()),
        (Some([]), _) => Err("`nodes` is empty; list at least one node".to_owned()),
        (Some(named), _) => match named.iter().find(|name| !nodes.contains(name)) {
            Some(name) => {
                Err(format!("the node `{name}` does not exist; the nodes are {}", nodes.join(", ")))
            }
            None => Ok(()),
        },
    }
}

/// Returns the kill that follows the partition `cut` in a pattern.
fn pattern_kill(pattern: Pattern, cut: &Fault) -> Option<Fault> {
    match (pattern, cut) {
        (Pattern::Coup, _) => Some(Fault::Kill { aim: NodeSelector::Followers, nodes: None }),
        (Pattern::HalfOpen, Fault::Partition { grudge: Some(partition), .. }) => {
            Some(Fault::Kill { aim: NodeSelector::One, nodes: Some(partition.smaller_side()) })
        }
        (Pattern::HalfOpen, _) => None,
    }
}

/// Moves a fault to other nodes if earlier faults keep all of its servers down, because it would have no
/// effect.
fn avoid_down_nodes(steps: &mut [Step], nodes: &[String], seed: u64) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(RESELECTION_STREAM);
    let mut running: Vec<usize> = Vec::new();
    for at in 0..steps.len() {
        let (before, now) = steps.split_at_mut(at);
        let Some(step) = now.first_mut() else { return };
        running.extend(at.checked_sub(1));
        running.retain(|other| before[*other].at_ms + before[*other].for_ms > step.at_ms);
        let Some(selected) = step.fault.nodes().filter(|_| step.fault.needs_servers()) else { continue };
        let still = running.iter().map(|other| &before[*other]);
        let down: Vec<&String> = still
            .filter(|other| other.fault.brings_down())
            .flat_map(|other| other.fault.nodes().unwrap_or_default())
            .collect();
        if selected.iter().any(|node| !down.contains(&node)) {
            continue;
        }
        let up: Vec<&String> = nodes.iter().filter(|node| !down.contains(node)).collect();
        let mut others: Vec<String> =
            up.choose_multiple(&mut rng, selected.len()).map(|&node| node.clone()).collect();
        if !others.is_empty() {
            others.sort();
            step.fault = step.fault.clone().on(others);
        }
    }
}

/// Groups specs into tracks, each with its random stream: one per class and one for all patterns. Faults
/// in a track do not overlap.
fn tracks(faults: &[FaultSpec]) -> Vec<(u64, Vec<&FaultSpec>)> {
    let is_pattern = |spec: &&FaultSpec| matches!(spec, FaultSpec::Pattern(_));
    let mut tracks: Vec<(u64, Vec<&FaultSpec>)> = FaultClass::ALL
        .into_iter()
        .map(|class| {
            let specs = faults.iter().filter(|spec| !is_pattern(spec) && spec.classes() == [class]);
            (1 + class as u64, specs.collect())
        })
        .collect();
    tracks.push((PATTERN_STREAM, faults.iter().filter(is_pattern).collect()));
    tracks
}

#[cfg(test)]
mod pinned;
#[cfg(test)]
mod tests;
