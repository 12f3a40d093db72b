//! Schedules: which fault, when, for how long. Pure and seeded; stored with the run, and given
//! back with `--schedule` to be replayed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::class::FaultClass;
use super::fault::Fault;
use super::grudge::GrudgeError;
use super::kinds::membership::Change;
use super::selector::NodeSelector;
use super::shape::PartitionKind;
use super::spec::{FaultSpec, Pattern};

/// The version of `schedule.json` that this program writes.
pub const FORMAT: u32 = 1;
/// More steps than this are a mistake, not a schedule.
const MAX_STEPS: usize = 100_000;
/// Enough for that many steps as a run stores them.
const MAX_FILE_MIB: u64 = 64;

/// How often a fault is drawn again that aims at what the system does not have.
const REDRAWS: usize = 100;

/// Stream of the seed for patterns; those of the classes are small numbers.
const PATTERN_STREAM: u64 = 50;
/// Stream of the seed for whom faults strike instead of those that are down.
const RESELECTION_STREAM: u64 = 51;
/// How long after the cut a pattern kills, ms.
const PATTERN_KILLS_AFTER_MS: u64 = 30;
/// How long those servers are down, ms.
const PATTERN_DOWN_MS: u64 = 100;

/// Faults over time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// Version of the format: [`FORMAT`].
    pub format: u32,
    /// The steps, in the order of their beginnings.
    pub steps: Vec<Step>,
}

/// One fault, from injection to healing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// Names the fault in the history.
    pub id: u64,
    /// When it begins, ms since the load began.
    pub at_ms: u64,
    /// How long it lasts, ms.
    pub for_ms: u64,
    /// Waits, from `at_ms` on, for this to be seen; if it is not within `for_ms`, the step is
    /// skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Trigger>,
    /// What happens.
    pub fault: Fault,
}

/// Something to be seen in the cluster before a fault begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trigger {
    /// A node says that it is primary that did not say so, or said so in an older term, when the
    /// step began to wait.
    NewPrimary,
    /// A server was started that had been down.
    Recovery,
    /// A server has written this text to its log.
    Logged(String),
}

/// `election`, `recovery`, `log:TEXT`.
impl std::str::FromStr for Trigger {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            None if text == "election" => Ok(Trigger::NewPrimary),
            None if text == "recovery" => Ok(Trigger::Recovery),
            Some(("log", wanted)) if !wanted.is_empty() => Ok(Trigger::Logged(wanted.to_owned())),
            _ => Err(format!(
                "`{text}` is nothing to wait for; write `election`, `recovery`, or `log:TEXT` with a \
                 text that servers write to their logs"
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

/// Why a schedule cannot be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ScheduleError {
    /// The file cannot be read.
    #[error("cannot read the schedule {path}: {source}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The operating system's word.
        source: std::io::Error,
    },
    /// Not a schedule.
    #[error("{path}: {source}")]
    Parse {
        /// The file.
        path: PathBuf,
        /// Line, column and reason.
        source: serde_json::Error,
    },
    /// From a later version.
    #[error(
        "{path}: format {found} is newer than {FORMAT}, the newest that this version reads; use a newer stormglass"
    )]
    Newer {
        /// The file.
        path: PathBuf,
        /// The version found.
        found: u32,
    },
    /// A grudge that cannot be.
    #[error("{path}: step {id}: {source}")]
    Grudge {
        /// The file.
        path: PathBuf,
        /// The step.
        id: u64,
        /// What is wrong.
        source: GrudgeError,
    },
    /// A step that cannot be.
    #[error("{path}: step {id}: {reason}")]
    Step {
        /// The file.
        path: PathBuf,
        /// The step.
        id: u64,
        /// What is wrong, and the fix.
        reason: String,
    },
    /// Too many steps.
    #[error("{path}: {count} steps; at most {MAX_STEPS} make sense")]
    TooLong {
        /// The file.
        path: PathBuf,
        /// How many.
        count: usize,
    },
}

/// What a schedule is drawn from.
#[derive(Clone, Debug)]
pub struct ScheduleOptions {
    /// What may happen.
    pub faults: Vec<FaultSpec>,
    /// Mean time between the beginnings of faults of one class is about 1.3 of these.
    pub interval: Duration,
    /// How long the load lasts; every fault ends before.
    pub time_limit: Duration,
    /// Faults begin when this is seen, rather than by the clock alone.
    pub after: Option<Trigger>,
    /// No more faults than this are in force at once.
    pub most_at_once: Option<usize>,
    /// Places at which the target's servers can be told to die.
    pub failpoints: Vec<String>,
    /// How many clients there are, of which one may be cut off alone.
    pub clients: u32,
    /// Whether somebody can say who is primary. If not, nobody is aimed at for being one, unless the
    /// faults say so by name.
    pub has_primaries: bool,
    /// Kinds that cannot happen there: drawn only if nothing else was asked for.
    pub impossible: &'static [(FaultClass, &'static str)],
}

impl Schedule {
    /// Nothing happens.
    pub fn empty() -> Self {
        Schedule { format: FORMAT, steps: Vec::new() }
    }

    /// Draws a schedule. Each class has a track of its own, so that classes overlap in time and
    /// one class never overlaps itself.
    pub fn draw(options: &ScheduleOptions, nodes: &[String], seed: u64) -> Self {
        let mut steps = Vec::new();
        let limit = options.time_limit.as_millis() as u64;
        let interval = (options.interval.as_millis() as u64).max(10);
        let failpoints: Vec<&str> = options.failpoints.iter().map(String::as_str).collect();
        for (track, specs) in tracks(&options.faults) {
            // A stream of its own for each track: asking for kills does not change the partitions.
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            rng.set_stream(track);
            let mut at = rng.random_range(interval / 5..=interval);
            let mut deck: Vec<&FaultSpec> = Vec::new();
            let mut points: Vec<&str> = Vec::new();
            loop {
                // Each kind that was asked for has its turn before any comes again.
                if deck.is_empty() {
                    deck = specs.clone();
                    deck.shuffle(&mut rng);
                }
                let Some(spec) = deck.pop() else { break };
                let hold = rng.random_range(interval * 2 / 5..=interval * 6 / 5).max(1);
                // The last fault of a run is cut short rather than left out.
                let hold = hold.min(limit.saturating_sub(at));
                if hold < interval / 5 || steps.len() >= MAX_STEPS {
                    break;
                }
                // Servers pass some failpoints rarely, so none is drawn twice before all had their turn.
                if points.is_empty() {
                    points.clone_from(&failpoints);
                }
                let mut draw = || spec.draw_from(nodes, options.clients, &points, &mut rng);
                let fault = (0..REDRAWS).map(|_| draw()).find(|fault| {
                    let is_possible = !options.impossible.contains(&(fault.class(), fault.kind()));
                    is_possible && (options.has_primaries || !fault.depends_on_primaries())
                });
                let fault = fault.unwrap_or_else(draw);
                points.retain(|point| *point != fault.kind());
                let kill = if let FaultSpec::Pattern(pattern) = spec {
                    pattern_kill(*pattern, &fault)
                } else {
                    None
                };
                let step = |at_ms, for_ms, fault: Fault| {
                    // Somebody has to fall before anybody can recover.
                    let waits = options.after != Some(Trigger::Recovery) || !fault.brings_down();
                    let after = options.after.clone().filter(|_| waits);
                    Step { id: 0, at_ms, for_ms, after, fault }
                };
                steps.push(step(at, hold, fault));
                steps.extend(kill.map(|kill| step(at + PATTERN_KILLS_AFTER_MS, PATTERN_DOWN_MS, kill)));
                at += hold + rng.random_range(interval / 5..=interval * 4 / 5);
            }
        }
        // Nobody is elected while all is well: who brings primaries down must not wait if others do.
        let others_wait = steps.iter().any(|step| step.after.is_some() && !step.fault.brings_down());
        if options.after == Some(Trigger::NewPrimary) && others_wait {
            let outages = steps.iter_mut().filter(|step| step.fault.brings_down());
            outages.for_each(|step| step.after = None);
        }
        steps.sort_by_key(|step| step.at_ms);
        avoid_down_nodes(&mut steps, nodes, seed);
        if let Some(max) = options.most_at_once {
            steps = limit_concurrency(steps, max);
        }
        for (id, step) in steps.iter_mut().enumerate() {
            step.id = id as u64;
        }
        Schedule { format: FORMAT, steps }
    }

    /// Reads a schedule that a run stored or a person wrote, and checks it against the cluster.
    ///
    /// # Errors
    /// File, line and reason.
    pub fn read(path: &Path, nodes: &[String]) -> Result<Self, ScheduleError> {
        let text = targets::user_file::read_text(path, MAX_FILE_MIB)
            .map_err(|source| ScheduleError::Read { path: path.to_owned(), source })?;
        let schedule: Schedule = serde_json::from_str(&text)
            .map_err(|source| ScheduleError::Parse { path: path.to_owned(), source })?;
        schedule.validate(path, nodes)?;
        Ok(schedule)
    }

    /// Classes that occur.
    pub fn classes(&self) -> Vec<FaultClass> {
        let mut classes: Vec<_> = self.steps.iter().map(|step| step.fault.class()).collect();
        classes.sort();
        classes.dedup();
        classes
    }

    /// The clients that it cuts off alone; `None` if it never cuts off any, nor all together.
    pub fn lone_clients(&self) -> Option<BTreeSet<u32>> {
        let cut_off = self.steps.iter().filter_map(|step| match &step.fault {
            Fault::Partition { grudge: Some(grudge), .. } => grudge.lone_clients(),
            _ => None,
        });
        cut_off.reduce(|all, more| &all | &more)
    }

    /// The node that is no member at first, if one is to be added.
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
        for step in &self.steps {
            let id = step.id;
            let bad = |reason: String| Err(ScheduleError::Step { path: path(), id, reason });
            if !ids.insert(id) {
                return bad("a second step with this id; give each its own".to_owned());
            }
            match &step.fault {
                Fault::Partition { grudge: Some(grudge), .. } => grudge
                    .validate(nodes)
                    .map_err(|source| ScheduleError::Grudge { path: path(), id, source })?,
                Fault::Partition { grudge: None, kind }
                    if !PartitionKind::named(kind).is_some_and(PartitionKind::depends_on_primaries) =>
                {
                    return bad(format!(
                        "a partition of kind `{kind}` needs a `grudge`; only those around primaries have none"
                    ));
                }
                Fault::Partition { .. } => {}
                fault => {
                    if let Err(reason) = validate_nodes(fault, nodes).and_then(|()| fault.check()) {
                        return bad(reason);
                    }
                    if let Fault::Membership { change: Change::Add, nodes, .. } = fault
                        && nodes.as_deref().is_none_or(
                            |nodes| !matches!(nodes, [one] if Some(one.as_str()) == self.left_out()),
                        )
                    {
                        return bad("one node can be left out and added, the same each time".to_owned());
                    }
                }
            }
        }
        Ok(())
    }
}

fn validate_nodes(fault: &Fault, nodes: &[String]) -> Result<(), String> {
    match (fault.nodes(), fault.selector()) {
        (None, Some(aim)) if !aim.is_resolved_at_injection() => {
            Err(format!("aim `{aim}` needs `nodes`; only those found when the fault begins have none"))
        }
        (None, _) => Ok(()),
        (Some([]), _) => Err("`nodes` is empty: nothing would happen".to_owned()),
        (Some(named), _) => match named.iter().find(|name| !nodes.contains(name)) {
            Some(name) => Err(format!("the node `{name}` does not exist; there are {}", nodes.join(", "))),
            None => Ok(()),
        },
    }
}

/// Whom a pattern kills after this cut.
fn pattern_kill(pattern: Pattern, cut: &Fault) -> Option<Fault> {
    match (pattern, cut) {
        (Pattern::Coup, _) => Some(Fault::Kill { aim: NodeSelector::Followers, nodes: None }),
        (Pattern::HalfOpen, Fault::Partition { grudge: Some(grudge), .. }) => {
            Some(Fault::Kill { aim: NodeSelector::One, nodes: Some(grudge.smaller_side()) })
        }
        (Pattern::HalfOpen, _) => None,
    }
}

/// Only what is possible at the time shall be drawn: a fault whose nodes all have their servers down for
/// another one strikes others.
fn avoid_down_nodes(steps: &mut [Step], nodes: &[String], seed: u64) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(RESELECTION_STREAM);
    for at in 0..steps.len() {
        let (before, now) = steps.split_at_mut(at);
        let Some(step) = now.first_mut() else { return };
        let Some(selected) = step.fault.nodes().filter(|_| step.fault.needs_servers()) else { continue };
        let still = before.iter().filter(|other| other.at_ms + other.for_ms > step.at_ms);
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

/// Leaves out steps that would begin while as many as are allowed are in force.
fn limit_concurrency(steps: Vec<Step>, max: usize) -> Vec<Step> {
    let mut kept: Vec<Step> = Vec::new();
    for step in steps {
        let active_faults = kept.iter().filter(|other| other.at_ms + other.for_ms > step.at_ms).count();
        if active_faults < max {
            kept.push(step);
        }
    }
    kept
}

/// What shares a track does not overlap: each class, and each pattern by itself.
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
mod tests {
    use super::*;

    fn nodes(n: usize) -> Vec<String> {
        (1..=n).map(|i| format!("n{i}")).collect()
    }

    fn options(faults: &[&str]) -> ScheduleOptions {
        ScheduleOptions {
            faults: faults.iter().map(|f| f.parse().unwrap()).collect(),
            interval: Duration::from_secs(5),
            time_limit: Duration::from_secs(30),
            after: None,
            most_at_once: None,
            failpoints: vec!["here".to_owned()],
            clients: 10,
            has_primaries: true,
            impossible: &[],
        }
    }

    #[test]
    fn clients_that_are_cut_off_alone_are_known_beforehand() {
        let lone = |faults: &[&str]| Schedule::draw(&options(faults), &nodes(5), 7).lone_clients();
        assert_eq!(lone(&["partition", "kill"]), None);
        assert_eq!(lone(&["partition:no-clients"]), Some(BTreeSet::new()));
        let some = lone(&["partition:no-clients", "partition:one-client"]).unwrap();
        assert!(!some.is_empty() && some.iter().all(|client| *client < 10), "{some:?}");
    }

    #[test]
    fn the_seed_fixes_everything_and_classes_do_not_disturb_one_another() {
        let both = Schedule::draw(&options(&["partition", "kill"]), &nodes(5), 7);
        assert_eq!(both, Schedule::draw(&options(&["partition", "kill"]), &nodes(5), 7));
        assert_ne!(both, Schedule::draw(&options(&["partition", "kill"]), &nodes(5), 8));
        let kills = |s: &Schedule| -> Vec<Step> {
            let kills = s.steps.iter().filter(|s| s.fault.class() == FaultClass::Kill).cloned();
            kills.map(|step| Step { id: 0, ..step }).collect()
        };
        assert_eq!(kills(&both), kills(&Schedule::draw(&options(&["kill"]), &nodes(5), 7)));
    }

    #[test]
    fn each_class_occurs_ends_in_time_and_never_overlaps_itself() {
        for seed in 0..200 {
            for n in 2..8 {
                let schedule = Schedule::draw(&options(&["partition", "kill", "pause"]), &nodes(n), seed);
                for class in [FaultClass::Partition, FaultClass::Kill, FaultClass::Pause] {
                    let mut end = 0;
                    let steps: Vec<_> = schedule.steps.iter().filter(|s| s.fault.class() == class).collect();
                    assert!(steps.len() >= 2, "{class} only {} times with seed {seed}", steps.len());
                    for step in steps {
                        assert!(step.at_ms >= end);
                        end = step.at_ms + step.for_ms;
                        assert!(end <= 30_000);
                    }
                }
            }
        }
    }

    #[test]
    fn what_was_stored_is_read_back_and_nonsense_is_explained() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("schedule.json");
        let schedule = Schedule::draw(&options(&["partition", "kill", "pause"]), &nodes(5), 3);
        std::fs::write(&path, serde_json::to_string_pretty(&schedule).unwrap()).unwrap();
        assert_eq!(Schedule::read(&path, &nodes(5)).unwrap(), schedule);

        let step = |fault: &str| {
            format!(r#"{{"format":1,"steps":[{{"id":4,"at_ms":1,"for_ms":1,"fault":{fault}}}]}}"#)
        };
        let cases = [
            ("{".to_owned(), "line 1 column 1"),
            (r#"{"format":9,"steps":[]}"#.to_owned(), "format 9 is newer than 1"),
            (step(r#"{"class":"kill","aim":"one","nodes":["n9"]}"#), "step 4: the node `n9` does not exist"),
            (step(r#"{"class":"kill","aim":"one"}"#), "aim `one` needs `nodes`"),
            (
                step(r#"{"class":"partition","kind":"custom","grudge":{"n1":["n7"]}}"#),
                "step 4: the grudge names the node `n7`",
            ),
            (step(r#"{"class":"melt"}"#), "unknown variant `melt`"),
            (step(r#"{"class":"kill","aim":"one","nodes":["n1"],"how":"softly"}"#), "unknown field `how`"),
            (step(r#"{"class":"slow","aim":"all","nodes":[],"share":0.5}"#), "`nodes` is empty"),
        ];
        for (text, expected) in cases {
            std::fs::write(&path, text).unwrap();
            let error = Schedule::read(&path, &nodes(5)).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}\nshould contain\n{expected}");
        }
    }

    #[test]
    fn no_more_faults_at_once_than_allowed() {
        let options =
            ScheduleOptions { most_at_once: Some(1), ..options(&["partition", "kill", "clock", "disk"]) };
        for seed in 0..50 {
            let schedule = Schedule::draw(&options, &nodes(5), seed);
            assert!(schedule.steps.len() > 2);
            for pair in schedule.steps.windows(2) {
                assert!(pair[0].at_ms + pair[0].for_ms <= pair[1].at_ms);
            }
        }
    }

    #[test]
    fn a_half_open_node_is_killed_behind_its_cut() {
        let schedule = Schedule::draw(&options(&["half-open"]), &nodes(5), 1);
        let [cut, kill] = &schedule.steps[..2] else { panic!("two steps: {schedule:?}") };
        let Fault::Partition { grudge: Some(grudge), .. } = &cut.fault else { panic!("{cut:?}") };
        assert_eq!(kill.fault.nodes(), Some(&grudge.smaller_side()[..]));
        assert!(kill.at_ms + kill.for_ms < cut.at_ms + cut.for_ms);
    }

    #[test]
    fn what_is_waited_for_is_read_and_written_alike() {
        for text in ["election", "recovery", "log:became leader: yes"] {
            assert_eq!(text.parse::<Trigger>().unwrap().to_string(), text);
        }
        assert!("log:".parse::<Trigger>().is_err() && "lunch".parse::<Trigger>().is_err());
        // As older schedules have it.
        assert_eq!(serde_json::from_str::<Trigger>(r#""new-primary""#).unwrap(), Trigger::NewPrimary);
    }

    #[test]
    fn nobody_is_aimed_at_for_being_primary_where_nobody_is() {
        let options = ScheduleOptions { has_primaries: false, ..options(&["partition", "kill", "clock"]) };
        for seed in 0..50 {
            let schedule = Schedule::draw(&options, &nodes(5), seed);
            assert!(schedule.steps.iter().all(|step| !step.fault.depends_on_primaries()));
        }
    }

    #[test]
    fn faults_strike_servers_that_stand_while_others_are_down() {
        let mut met = 0;
        for seed in 0..200 {
            let schedule = Schedule::draw(&options(&["kill:one", "pause:one"]), &nodes(3), seed);
            for (at, step) in schedule.steps.iter().enumerate() {
                let active_faults = schedule.steps[..at].iter().filter(|s| s.at_ms + s.for_ms > step.at_ms);
                for kill in active_faults.filter(|other| other.fault.brings_down()) {
                    met += 1;
                    assert_ne!(kill.fault.nodes(), step.fault.nodes(), "seed {seed}, step {}", step.id);
                }
            }
        }
        assert!(met > 100, "the two met {met} times only");
    }

    #[test]
    fn whoever_waits_has_something_to_wait_for() {
        for trigger in [Trigger::Recovery, Trigger::NewPrimary] {
            let options = ScheduleOptions { after: Some(trigger), ..options(&["kill", "pause"]) };
            for step in Schedule::draw(&options, &nodes(3), 1).steps {
                assert_eq!(step.after.is_none(), step.fault.brings_down());
            }
        }
        let alone = ScheduleOptions { after: Some(Trigger::NewPrimary), ..options(&["kill:primaries"]) };
        assert!(Schedule::draw(&alone, &nodes(3), 1).steps.iter().all(|step| step.after.is_some()));
    }
}
