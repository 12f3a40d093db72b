//! The events of a run that the user's own tests drive.

use serde::{Deserialize, Serialize};

use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::Payload;

/// The workload in the plan of a run that has only the requests of its tests.
pub const NO_WORKLOAD: &str = "tests";

/// A test has ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TestEvent {
    /// The name that its framework has for it.
    pub name: String,
    /// In ns since the start of the run.
    pub began: u64,
    /// What its framework has reported, if it failed.
    pub failure: Option<TestFailure>,
    /// Why a fault that it left in force has tested nothing, or may still be in force.
    pub unverified: Vec<String>,
    /// Its calls and faults, in their order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<ListedCall>,
}

/// One line in the list of a test's calls.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListedCall {
    /// What it is about.
    pub kind: ListedKind,
    /// The name of a call, or some words.
    pub text: String,
    /// The caller and the callee of a call.
    pub link: String,
    /// How often it has occurred in a row.
    pub times: u64,
}

/// What a [`ListedCall`] is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ListedKind {
    /// A request of the application.
    Call,
    /// A handshake or a heartbeat.
    Preparation,
    /// The beginning or the end of a fault.
    Fault,
    /// Lines that are left out.
    Gap,
}

impl ListedCall {
    /// Keeps this many lines, and marks the gaps.
    pub fn around_last_fault(mut list: Vec<Self>, most: usize) -> Vec<Self> {
        let fault = list.iter().rposition(|line| line.kind == ListedKind::Fault).unwrap_or(list.len());
        let start = fault.saturating_sub(most / 2).min(list.len().saturating_sub(most));
        let gap =
            || ListedCall { kind: ListedKind::Gap, text: "...".to_owned(), link: String::new(), times: 1 };
        if list.len() > start + most {
            list.truncate(start + most);
            list.push(gap());
        }
        list.splice(..start, (start > 0).then(gap));
        list
    }
}

/// A failed assertion or an uncaught error of a test.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TestFailure {
    /// The framework's message, which may be empty.
    pub message: String,
    /// The source file.
    pub file: Option<String>,
    /// The line in that file.
    pub line: Option<u64>,
    /// The text of that line.
    pub source: Option<String>,
    /// In ns since the start of the run.
    pub time: u64,
    /// The beginning of the trial of `each_call` that is to blame. Earlier faults belong to other trials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
    /// The faults that were active, as the test wrote them.
    pub faults: Vec<String>,
}

impl Payload for TestEvent {
    const NAME: &'static str = "test";
}

impl TestEvent {
    pub(crate) fn all(log: &NemesisLog) -> Vec<Self> {
        let values = log.marks_of::<Self>().flat_map(|mark| serde_json::to_value(&mark.value));
        values.flat_map(serde_json::from_value).collect()
    }
}

impl TestFailure {
    /// Returns ` at FILE:LINE`, or as much of that as is known.
    pub(crate) fn place(&self) -> String {
        match (&self.file, self.line) {
            (Some(file), Some(line)) => format!(" at {file}:{line}"),
            (Some(file), None) => format!(" in {file}"),
            (None, _) => String::new(),
        }
    }
}
