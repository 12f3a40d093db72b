//! The results of a hunt: its findings, and what it has tested. Start at [`Hunt`].

mod brief;
mod finding;
mod groups;
mod junit;
mod markdown;
mod merge;
mod page;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use checkers::internal::scenarios::Coverage;
use serde::{Deserialize, Serialize};

use crate::collections::suite::{KnownIssue, Shard};
use crate::judgement::known::NO_FAULTS;
use crate::judgement::rules::room::Damage;
use crate::judgement::tested::Operations;
use crate::record::exit_code;
use crate::record::store::read_file;
use crate::text::words::counted;
pub use finding::Finding;

/// The file that has a [`Hunt`].
pub const HUNT: &str = "hunt.json";
/// Fewer runs or faults than this say nothing about a system.
const MIN_TESTED: u64 = 5;
const MAX_EXPLAINED_POINTS: usize = 3;
/// A long run with many trials tests as much as several short ones. This many faults replace those runs.
const FAULTS_FOR_RUNS: u64 = MIN_TESTED * MIN_TESTED;
/// In one run, a fault may be skipped by chance.
const MIN_SKIPPED_RUNS: u64 = 2;
/// The runs that are named as late.
const MAX_LATE_RUNS: usize = 5;
const CALL_AGREE: &str = "The program never called `agree`, so the hunt could not compare its nodes. Call it for each \
                          decision that they must share, such as a committed entry, to find mistakes that clients \
                          rarely see";

/// The contents of `hunt.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Hunt {
    /// The version of this format.
    pub format: u32,
    /// The name of the target.
    pub target: String,
    /// The target and the flags that every run has.
    pub command: String,
    /// The SHA-256 of Stormglass itself. Version 0.3.0 stored none.
    pub program: String,
    /// A digest of the flags and of the files that they name. Version 0.3.0 stored none.
    pub inputs: String,
    /// The name that all shards share.
    pub campaign: Option<String>,
    /// The part of a divided hunt.
    pub shard: Option<Shard>,
    /// Whether `merge` has made these results from others.
    pub merged: bool,
    /// The seed of the first run.
    pub seed: u64,
    /// The number of runs that have been drawn.
    pub drawn: u64,
    /// Those of them that were to give points at file operations their first try.
    pub drawn_for_points: u64,
    /// Whether the budget is spent, or `--first` has ended the search.
    pub finished: bool,
    /// The result of [`Hunt::conclude`].
    pub exit_code: u8,
    /// The time spent.
    pub seconds: f64,
    /// The runs that have ended.
    pub runs: u64,
    /// Those that failed, or that were judged with enough successful operations.
    pub tested: u64,
    /// Those in which the harness failed or the system did not start.
    pub aborted: u64,
    /// The runs that the end of the search has cut off. They are not among `runs`.
    pub cut_off: u64,
    /// The first of them.
    pub cut_off_runs: Vec<CutOffRun>,
    /// Whether its runs could wait past their limits. Those of versions before 0.5.0 could not.
    pub waits_longer: bool,
    /// The runs that missed a limit, and worked again in a longer wait.
    pub late: u64,
    /// The workload and the seed of the first of them.
    pub late_runs: Vec<(String, u64)>,
    /// The first run in which a failed assertion was excused, or an answer did not fit `value`.
    pub excused_assertion: Option<WarnedRun>,
    /// What all its runs did to a user's servers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub damage: Vec<Damage>,
    /// The operations of the runs without a failure, by workload.
    pub operations: BTreeMap<String, Operations>,
    /// The known issues with `always` that no run has shown.
    pub absent_known: Vec<KnownIssue>,
    /// The reason of the first run that tested nothing.
    pub first_untested: Option<String>,
    /// How fast the system is.
    pub measured: Option<Measured>,
    /// The operations per second of each workload, without faults and without a limit on the rate.
    pub speeds: BTreeMap<String, f64>,
    /// The workloads to test.
    pub workloads: Vec<String>,
    /// Whether no faults were asked for.
    pub has_no_faults: bool,
    /// The fault varieties to test.
    pub varieties: Vec<String>,
    /// The varieties that are not tested, by reason.
    pub left_out: BTreeMap<String, Vec<String>>,
    /// The faults that the user has named and this machine cannot inject, each with the cause and the remedy.
    pub unavailable: BTreeMap<String, String>,
    /// What became of the faults of each promised class that was tried.
    pub attempts: BTreeMap<String, ClassAttempts>,
    /// What was tested, by workload and variety. The variety `any` has the totals of the workload.
    pub cells: BTreeMap<String, BTreeMap<String, Cell>>,
    /// Whether each assertion that the system should reach was reached, by message.
    pub assertions: BTreeMap<String, bool>,
    /// Whether a simulated program has called `agree`. `None` for other targets, and before the first tested run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub calls_agree: Option<bool>,
    /// The moments among the servers' file operations, each as a trigger.
    pub points: BTreeMap<String, Point>,
    /// The same among the network calls of the user's code.
    pub call_points: BTreeMap<String, Point>,
    /// Each of those in plain words.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub call_point_meanings: BTreeMap<String, String>,
    /// What its scenarios have tested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scenarios: Option<Coverage>,
    /// The longest time for which a fault kept a node stopped, paused or cut off.
    pub longest_outage_seconds: f64,
    /// The values of `hunt.vary` that no tested run had, each as `name=value`.
    pub undrawn_values: Vec<String>,
    /// The faults that were not injected again after they had preceded a finding.
    pub spent_faults: BTreeSet<String>,
    /// In the order of their discovery.
    pub findings: Vec<Finding>,
    /// Why the results are incomplete.
    pub problems: Vec<String>,
}

/// A run that the end of the search has cut off.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CutOffRun {
    /// Its workload.
    pub workload: String,
    /// Its seed.
    pub seed: u64,
    /// Its command.
    pub rerun: String,
    /// How long no operation had succeeded, if it was in an outage.
    pub outage_seconds: Option<f64>,
    /// Whether it was stopped before it had shown that the system recovers, although it had the time.
    pub exceeds_recovery_limit: bool,
    /// Its files if it was in an outage, relative to the hunt's directory.
    pub folder: Option<String>,
}

/// A run that has passed with a warning.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct WarnedRun {
    /// The warning.
    pub text: String,
    /// The command of the run.
    pub rerun: String,
    /// Its files, relative to the hunt's directory.
    pub folder: Option<String>,
}

/// The attempts to inject the faults of one class.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClassAttempts {
    /// Whether any took effect.
    pub took_effect: bool,
    /// The runs in which one was tried.
    pub runs: u64,
    /// Why one had no effect.
    pub reason: String,
}

/// What the first runs have measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Measured {
    /// The time that a run takes besides its load.
    pub overhead_seconds: f64,
    /// The part of it before the load. Version 0.3.0 stored none.
    pub start_seconds: f64,
    /// The busy cores of the machine, for each run.
    pub cores_per_run: f64,
    /// Without faults, and up to the rate of the first run.
    pub operations_per_second: f64,
    /// Whether that rate was a low one, and the system kept up with it.
    pub could_be_faster: bool,
    /// The 99th percentile in that run.
    pub latency_seconds: f64,
    /// The time until the system served again after it lost a node, if it did.
    pub failover_seconds: Option<f64>,
}

/// The runs of one workload in which one variety took effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Cell {
    /// Their number.
    pub runs: u64,
    /// The faults of the variety.
    pub faults: u64,
    /// The operations that succeeded after the first such fault of a run.
    pub operations: u64,
    /// The runs with a failure.
    pub failed: u64,
}

/// What a hunt has done at one moment among the file operations or network calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Point {
    /// How often servers have passed it.
    pub calls: u64,
    /// The faults that have waited for it.
    pub tried: u64,
    /// Those that struck there.
    pub reached: u64,
}

impl Cell {
    /// Adds the counts of `other`.
    pub fn add(&mut self, other: Cell) {
        self.runs = self.runs.saturating_add(other.runs);
        self.faults = self.faults.saturating_add(other.faults);
        self.operations = self.operations.saturating_add(other.operations);
        self.failed = self.failed.saturating_add(other.failed);
    }
}

impl ClassAttempts {
    /// Adds the attempts of other runs.
    pub fn add(&mut self, other: &ClassAttempts) {
        self.took_effect |= other.took_effect;
        self.runs = self.runs.saturating_add(other.runs);
        if self.reason.is_empty() {
            self.reason.clone_from(&other.reason);
        }
    }
}

impl CutOffRun {
    /// Returns where a hunt keeps such a run.
    pub fn folder_of(seed: u64) -> String {
        format!("cut-off/{seed}")
    }

    fn line(&self) -> String {
        let outage = self.outage_seconds.map(|seconds| format!(" after {seconds:.0} s without a success"));
        let files = self.folder.as_ref().map(|folder| format!(" (kept in {folder})"));
        format!(
            "{} with seed {}{}{}",
            self.workload,
            self.seed,
            outage.unwrap_or_default(),
            files.unwrap_or_default()
        )
    }
}

impl Hunt {
    /// Describes each damage to a user's server, with its remedy.
    pub fn damage_lines(&self) -> Vec<String> {
        self.damage.iter().map(|damage| damage.line("the hunt")).collect()
    }

    /// The version that this program writes, and the newest that it reads.
    pub const FORMAT: u32 = 1;
    /// The variety under which [`Hunt::cells`] has the totals.
    pub const ANY: &str = "any";

    /// Reads the results in a directory.
    ///
    /// # Errors
    /// Fails if the file is missing, damaged or of a later version.
    pub fn read(dir: &Path) -> Result<Self, String> {
        let path = dir.join(HUNT);
        let failed = |reason: String| format!("cannot read {}: {reason}", path.display());
        let bytes = read_file(&path).map_err(|error| failed(error.to_string()))?;
        let mut hunt: Hunt = serde_json::from_slice(&bytes).map_err(|error| failed(error.to_string()))?;
        if !hunt.waits_longer {
            hunt.findings.iter_mut().for_each(Finding::upgrade);
        }
        match hunt.format {
            Self::FORMAT => Ok(hunt),
            0 => Err(failed("it is not from `stormglass hunt`".to_owned())),
            _ => Err(failed("a later version wrote it; upgrade Stormglass".to_owned())),
        }
    }

    /// Returns the counts of a workload and a variety.
    pub fn cell(&self, workload: &str, variety: &str) -> Cell {
        self.cells.get(workload).and_then(|row| row.get(variety)).copied().unwrap_or_default()
    }

    /// Returns the counts of a variety in all workloads.
    pub fn total(&self, variety: &str) -> Cell {
        let mut sum = Cell::default();
        self.cells.keys().for_each(|workload| sum.add(self.cell(workload, variety)));
        sum
    }

    /// Returns the name by which the `case` of a `[[known]]` table selects the runs of a workload.
    pub fn case_of(&self, workload: &str) -> String {
        format!("{}/{workload}", self.target)
    }

    /// Counts a run that missed a limit, and worked again in a longer wait.
    pub fn note_late_run(&mut self, workload: &str, seed: u64) {
        self.late += 1;
        self.late_runs.push((workload.to_owned(), seed));
        self.late_runs.truncate(MAX_LATE_RUNS);
    }

    /// Returns what the reader should know about runs that have passed.
    pub fn remarks(&self) -> Vec<String> {
        let warning = self.excused_assertion.as_ref().map(|WarnedRun { text, folder, .. }| {
            let files = folder.as_ref().map(|folder| format!(" (kept in {folder})"));
            format!("In a run{}, {text}", files.unwrap_or_default())
        });
        let advice = (self.calls_agree == Some(false)).then(|| CALL_AGREE.to_owned());
        self.lateness().into_iter().chain(warning).chain(advice).collect()
    }

    fn lateness(&self) -> Option<String> {
        let names = self.late_runs.iter().map(|(workload, seed)| format!("{workload} with seed {seed}"));
        let names = Vec::from_iter(names.take(MAX_LATE_RUNS)).join(", ");
        let runs = counted(self.late, "run");
        (self.late > 0).then(|| format!("{runs} missed a limit, and worked again in a longer wait: {names}"))
    }

    /// Returns whether it has a finding against the system.
    pub fn has_failed(&self) -> bool {
        self.findings.iter().any(|finding| finding.exit_code() == exit_code::INVALID)
    }

    /// Returns whether it has a tested run, and no more of the others.
    pub fn is_mostly_tested(&self) -> bool {
        self.tested >= self.runs.div_ceil(2).max(1)
    }

    /// Returns a known issue that must occur, and has not. Another shard may show it.
    fn vanished(&self) -> Option<&KnownIssue> {
        let is_whole = self.shard.is_none() && self.weakness().is_none();
        self.absent_known.first().filter(|_| is_whole && !self.findings.iter().any(Finding::fails))
    }

    /// Sets the exit code and the groups of findings.
    pub fn conclude(&mut self) {
        self.note_groups();
        let has = |code: u8| self.findings.iter().any(|finding| finding.exit_code() == code);
        self.exit_code = match self.weakness() {
            _ if has(exit_code::INVALID) || self.vanished().is_some() => exit_code::INVALID,
            _ if has(exit_code::HARNESS_FAILURE) => exit_code::HARNESS_FAILURE,
            _ if has(exit_code::UNKNOWN) => exit_code::UNKNOWN,
            None => exit_code::VALID,
            Some(_) if self.aborted > self.runs / 2 => exit_code::HARNESS_FAILURE,
            Some(_) => exit_code::UNKNOWN,
        };
    }

    /// Returns why the hunt would not pass without its findings.
    pub fn doubt(&self) -> Option<String> {
        let vanished = |KnownIssue { anomaly, link, .. }: &KnownIssue| {
            format!("The known issue {anomaly} no longer occurs ({link}); if it is fixed, remove its entry.")
        };
        self.weakness().or_else(|| self.vanished().map(vanished))
    }

    /// Returns why the absence of findings would mean little.
    fn weakness(&self) -> Option<String> {
        let Hunt { tested, runs, .. } = *self;
        let faults = self.total(Self::ANY).faults;
        let because = self.first_untested.as_ref().map(|reason| format!(" The first said: {reason}"));
        Some(if let Some(problem) = self.problems.first() {
            format!("{}.", crate::text::words::upper_first(problem))
        } else if !self.finished {
            "The hunt has not finished; --resume continues it.".to_owned()
        } else if let Some((class, cause)) = self.unavailable.first_key_value() {
            format!("The target must survive `{class}` faults, but this machine cannot inject them: {cause}.")
        } else if self.findings.iter().any(Finding::fails) {
            return None;
        } else if let Some(run) = self.cut_off_runs.iter().find(|run| run.exceeds_recovery_limit) {
            format!(
                "The budget ended before a system had recovered from its faults: {}; raise --budget.",
                run.line()
            )
        } else if let Some(gap) = self.scenarios.as_ref().and_then(|it| it.gaps.first()) {
            format!("{}.", crate::text::words::upper_first(gap))
        } else if let Some((class, attempts)) = self.never_injected() {
            format!(
                "No `{class}` fault took effect in {}: {}. Correct that, or leave the class out of `hunt.survives` and --faults.",
                counted(attempts.runs, "run"),
                attempts.reason
            )
        } else if runs > 0 && !self.is_mostly_tested() {
            format!("{} of {runs} runs do not count as tested.{}", runs - tested, because.unwrap_or_default())
        } else if let Some((workload, reason)) = self.idle_operation() {
            format!("In the workload {workload}, {reason}.")
        } else if let Some(untried @ 1..) = self.untried_pairs() {
            let example = self.scenarios.as_ref().and_then(Coverage::untried_pair).unwrap_or_default();
            format!(
                "{} of requests had no trial, such as {example}; raise --budget.",
                counted(untried as u64, "pair")
            )
        } else if tested < self.min_tested() && self.cut_off == 0 {
            format!("Only {} tested the system; allow more with --budget or --runs.", counted(tested, "run"))
        } else if tested < self.min_tested() {
            format!(
                "{} tested the system, and {} did not end in time; raise --budget.",
                counted(tested, "run"),
                self.cut_off
            )
        } else if !self.has_no_faults && faults < MIN_TESTED {
            format!("{} took effect, which is too few; raise --budget.", counted(faults, "fault"))
        } else {
            return None;
        })
    }

    /// A hunt whose flags ask only for faults inside requests sends no pair at all.
    fn untried_pairs(&self) -> Option<usize> {
        let scenarios = self.scenarios.as_ref()?;
        Some(scenarios.untried_pairs())
            .filter(|untried| *untried < scenarios.pairs.len() || scenarios.trials == 0)
    }

    fn min_tested(&self) -> u64 {
        // One run of scenarios goes through all their pairs or points.
        if self.scenarios.is_some() && self.workloads.len() == 1 {
            return 1;
        }
        // The cells have only the tested runs.
        let has_enough_faults = self.total(Self::ANY).faults >= FAULTS_FOR_RUNS;
        let runs = if has_enough_faults { 1 } else { MIN_TESTED };
        runs.max(self.cut_off)
    }

    fn idle_operation(&self) -> Option<(&String, String)> {
        self.operations.iter().find_map(|(workload, all)| Some((workload, all.without_success()?)))
    }

    /// Returns a class that was tried repeatedly, and never took effect.
    fn never_injected(&self) -> Option<(&String, &ClassAttempts)> {
        self.attempts.iter().find(|(_, it)| it.runs >= MIN_SKIPPED_RUNS && !it.took_effect)
    }

    /// Returns a few words such as `2 findings`.
    pub fn verdict(&self) -> String {
        let failing = self.listed().iter().filter(|(lead, _)| lead.fails()).count();
        match self.exit_code {
            exit_code::INVALID if failing == 0 => "a known issue no longer occurs".to_owned(),
            exit_code::INVALID => counted(failing as u64, "finding"),
            exit_code::VALID if self.findings.is_empty() => "no findings".to_owned(),
            exit_code::VALID => "no new findings".to_owned(),
            exit_code::UNKNOWN if failing > 0 => "a run has no verdict".to_owned(),
            _ if failing > 0 => "the harness failed".to_owned(),
            exit_code::UNKNOWN => "too little was tested".to_owned(),
            _ => "most runs did not start or end".to_owned(),
        }
    }

    /// Says what share of its faults and points a hunt that passes has tried, unless it has tried all.
    pub fn share_of_plan(&self) -> Option<String> {
        let varieties =
            self.varieties.iter().filter(|name| *name != NO_FAULTS).map(|name| self.total(name).runs > 0);
        let points = self.points.values().chain(self.call_points.values()).map(|point| point.tried > 0);
        let plan = Vec::from_iter(varieties.chain(points));
        let tried = plan.iter().filter(|is_tried| **is_tried).count();
        if self.exit_code != exit_code::VALID || tried == 0 || tried == plan.len() {
            return None;
        }
        let minutes = (self.seconds * plan.len() as f64 / tried as f64 / 60.0).ceil().max(1.0);
        Some(format!(
            "tried {} % of its plan, and all of it needs about --budget {minutes}m",
            100 * tried / plan.len()
        ))
    }

    /// Returns how much was done, on one line.
    pub fn effort(&self) -> String {
        let Cell { faults, operations, .. } = self.total(Self::ANY);
        let (runs, faults) = (counted(self.runs, "run"), counted(faults, "fault"));
        format!("{runs}, {faults} and {} in {:.0} s", counted(operations, "operation"), self.seconds)
    }

    /// Returns how often and when a finding showed.
    pub fn frequency(&self, finding: &Finding) -> String {
        format!("{} of {}, first after {:.1} s", finding.count, counted(self.runs, "run"), finding.seconds)
    }

    /// Returns the varieties that took effect in a run.
    fn reached_varieties(&self) -> Vec<&String> {
        self.varieties.iter().filter(|name| self.total(name).runs > 0).collect()
    }

    /// Returns lists of what no run has tested, each with a label.
    pub fn gaps(&self) -> Vec<(String, Vec<String>)> {
        let is_cut_off = |name: &String| self.cut_off_runs.iter().any(|run| run.workload == *name);
        let workloads =
            self.workloads.iter().filter(|name| !self.cells.contains_key(*name) && !is_cut_off(name));
        // Every run begins without faults.
        let varieties = self.varieties.iter().filter(|name| *name != NO_FAULTS && self.total(name).runs == 0);
        let assertions = self.assertions.iter().filter(|(_, is_reached)| !**is_reached);
        let points = |is_tried: bool| {
            let all = self.points.iter().chain(&self.call_points);
            let missed = all.filter(|(_, it)| it.reached == 0 && (it.tried > 0) == is_tried);
            self.with_meanings(missed.map(|(name, _)| name.clone()).collect())
        };
        let mut gaps = vec![
            ("runs cut off at the end".to_owned(), self.cut_off_runs.iter().map(CutOffRun::line).collect()),
            ("workloads never reached".to_owned(), workloads.cloned().collect()),
            ("faults never reached".to_owned(), varieties.cloned().collect()),
            ("assertions never reached".to_owned(), assertions.map(|(message, _)| message.clone()).collect()),
            ("points never reached".to_owned(), points(true)),
            ("points not tried".to_owned(), points(false)),
            ("option values never tried".to_owned(), self.undrawn_values.clone()),
            ("faults left out after their finding".to_owned(), self.spent_faults.iter().cloned().collect()),
        ];
        let untested = format!(
            "{} not counted as tested, such as",
            counted(self.runs.saturating_sub(self.tested), "run")
        );
        gaps.push((untested, Vec::from_iter(self.first_untested.clone())));
        gaps.extend(self.left_out.clone());
        gaps.retain(|(_, names)| !names.is_empty());
        gaps
    }

    /// Explains the first points at calls, from which a reader can tell the others.
    fn with_meanings(&self, mut points: Vec<String>) -> Vec<String> {
        let known =
            points.iter_mut().filter_map(|name| Some((self.call_point_meanings.get(name.as_str())?, name)));
        for (meaning, name) in known.take(MAX_EXPLAINED_POINTS) {
            *name = format!("{name} ({meaning})");
        }
        points
    }

    /// Returns lines that say how many points were tested, and how long the outages were.
    pub fn coverage(&self) -> Vec<String> {
        let of_points = |(place, points): (&str, &BTreeMap<String, Point>)| {
            let seen = points.len();
            let tried = points.values().filter(|point| point.tried > 0).count();
            let missed = points.values().filter(|point| point.tried > 0 && point.reached == 0).count();
            (seen > 0).then(|| {
                format!("points at {place}: {seen} seen, {tried} tried, {missed} of these never reached")
            })
        };
        let kinds = [("file operations", &self.points), ("network calls", &self.call_points)];
        let mut lines = Vec::from_iter(kinds.into_iter().filter_map(of_points));
        lines.extend(self.scenarios.iter().flat_map(crate::account::scenarios::coverage_lines));
        let outage = self.longest_outage_seconds;
        lines.extend((outage > 0.0).then(|| format!("longest outage tried: {outage:.1} s")));
        lines
    }

    /// Returns the measurements as a sentence.
    pub fn speed(&self) -> Option<String> {
        let Measured { operations_per_second: rate, failover_seconds: failover, could_be_faster, .. } =
            self.measured.filter(|it| it.operations_per_second > 0.0)?;
        let failover =
            failover.map_or("no failover seen".to_owned(), |time| format!("failover in {time:.2} s"));
        let bound = if could_be_faster { "at least " } else { "" };
        Some(format!("{bound}{rate:.0} operations/s without faults; {failover}"))
    }
}

#[cfg(test)]
mod tests;
