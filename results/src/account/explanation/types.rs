//! The schema of `explanation` in `results.json`. `results/report/explanation.d.ts` mirrors it.
//!
//! Times are in ns since the start of the run, and `None` if the history has none. Text is on one line,
//! shortened and free of control characters.

use serde::{Deserialize, Serialize};

use crate::account::log_step::LogStep;

/// What happened in a run, in the words that every output shows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Explanation {
    /// The kind of result.
    pub outcome: Outcome,
    /// Such as `Stale read on key r4, from a leader that had been replaced`.
    pub title: String,
    /// The strongest case, with clients, nodes and times.
    pub sentence: String,
    /// A sentence about how much is affected, and when.
    pub extent: Option<String>,
    /// A sentence that names `faults` with their times, or says that none was active.
    pub fault_sentence: Option<String>,
    /// What the reader should do next.
    pub next_step: Option<String>,
    /// The parts of `next_step`, if it begins with the logs.
    #[serde(skip)]
    pub(crate) log_step: Option<LogStep>,
    /// Whether the title, the cause and the next step are also about a violation that the servers reported.
    #[serde(skip)]
    pub(crate) has_two_failures: bool,
    /// Sentences that qualify the result, such as that the run was interrupted.
    pub notes: Vec<String>,
    /// The name of the anomaly, as `stormglass list anomalies` shows it.
    pub anomaly: Option<String>,
    /// A string key without its quotes, or any other key as JSON. `None` for a cycle over several keys.
    pub key: Option<String>,
    /// The element of a set or queue.
    pub element: Option<String>,
    /// The node that gave the wrong answer, or that did not start.
    pub node: Option<String>,
    /// The moment of the violation or failure.
    pub time: Option<u64>,
    /// The position of the invocation of the operation that reveals the violation.
    pub call: Option<usize>,
    /// When the contradicting answer arrived.
    pub since: Option<u64>,
    /// When lost data was first missed, if no fault came before that.
    #[serde(skip)]
    pub(crate) missed_at: Option<u64>,
    /// The time from `since` to the wrong operation, if the anomaly has such a gap.
    pub gap: Option<u64>,
    /// The evidence that `sentence` describes.
    pub evidence: Option<EvidenceRef>,
    /// The few operations that show the violation.
    pub operations: Vec<KeyOperation>,
    /// The faults around the moment, the most relevant first.
    pub faults: Vec<RelatedFault>,
    /// All violations by kind, starting with that of the title.
    pub groups: Vec<Group>,
    /// The last lines of the log of a server that did not start or that crashed.
    pub log_tail: Vec<String>,
    /// A sentence about the invariant that the servers broke before the violation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invariant: Option<String>,
    /// The text of the line at which the user's own test has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) source: Option<String>,
    /// The messages and decisions that led to the violation, if the run recorded them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cause: Vec<String>,
    /// The fields of a trial beside those of serial ones: a row of headings, and one row for each field.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) comparison: Vec<Vec<String>>,
}

/// The kind of result of a run. A violation takes precedence over all others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Outcome {
    /// No violation was found.
    Valid,
    /// A checker found a violation.
    Violation,
    /// The system was still unavailable after all faults were healed.
    NotRecovered,
    /// The run was stopped early.
    Interrupted,
    /// A server did not start.
    NotStarted,
    /// The harness failed.
    HarnessFailure,
    /// A checker could not decide, or coverage was insufficient.
    #[default]
    #[serde(other)]
    Unknown,
}

/// Identifies a piece of evidence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EvidenceRef {
    /// The name of the checker.
    pub checker: String,
    /// The index into its evidence.
    pub index: usize,
}

/// The part that an operation has in a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Role {
    /// It has the wrong result.
    Reveals,
    /// It is why that result is wrong.
    Contradicts,
    /// Any other operation of the evidence.
    #[serde(other)]
    Context,
}

/// An operation that shows a violation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeyOperation {
    /// Its part in the violation.
    pub role: Role,
    /// Whether it left the wrong data that a later operation has revealed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) did_damage: bool,
    /// The position of the invocation in the history.
    pub call: usize,
    /// The number of the client process.
    pub process: u32,
    /// The number of the client, if it differs. A client continues as a new process after an unknown outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) client: Option<u32>,
    /// The node that answered, if the history names it.
    pub node: Option<String>,
    /// Such as `read 71`.
    pub text: String,
    /// What its client has sent, with varied SQL.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) statements: Vec<String>,
    /// `ok`, `fail` or `info`.
    pub status: String,
    /// The time of the invocation.
    pub from: Option<u64>,
    /// The time of the completion.
    pub to: Option<u64>,
}

/// When a fault was active, relative to a violation or failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Relation {
    /// At the moment.
    During,
    /// Between the last correct answer and the moment.
    Between,
    /// Before both.
    Before,
}

/// A fault around a violation or failure.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RelatedFault {
    /// The position of its event in the history.
    pub position: usize,
    /// The fault class.
    pub class: String,
    /// Such as `partition (primaries): n4 cut off`.
    pub label: String,
    /// When it was injected.
    pub from: u64,
    /// When it was healed.
    pub to: Option<u64>,
    /// When it was active.
    pub relation: Relation,
}

/// All violations of one kind.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Group {
    /// The name of the anomaly.
    pub anomaly: String,
    /// Such as `Stale read`.
    pub title: String,
    /// How many there are.
    pub count: u64,
    /// What `count` counts, in the singular: `key`, `element`, `violation`.
    pub unit: String,
    /// Whether `count` is a lower bound.
    pub at_least: bool,
    /// Such as `at least 15 keys`.
    pub amount: String,
    /// Whether `first`, `last` and `longest` describe only `cases`, and there are more.
    pub sampled: bool,
    /// The time of the first violation.
    pub first: Option<u64>,
    /// The time of the last violation.
    pub last: Option<u64>,
    /// The largest gap.
    pub longest: Option<u64>,
    /// The kinds of faults around the violations, the most frequent first.
    pub faults: Vec<FaultCount>,
    /// The number of violations that `faults` was counted over.
    pub fault_samples: usize,
    /// The evidence, the strongest case first.
    pub cases: Vec<Case>,
}

/// How many sampled violations of a [`Group`] a kind of fault is related to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FaultCount {
    /// The fault class.
    pub class: String,
    /// Such as `partition (primaries)`.
    pub label: String,
    /// The number of violations.
    pub count: usize,
}

/// One piece of evidence in a [`Group`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Case {
    /// Where the evidence is.
    pub evidence: EvidenceRef,
    /// The affected key.
    pub key: Option<String>,
    /// The violation, with clients, nodes and times.
    pub sentence: String,
    /// The moment of the violation.
    pub time: Option<u64>,
    /// The time from the contradicting answer to the wrong operation, if the anomaly has such a gap.
    pub gap: Option<u64>,
}
