//! The events in which a run records the recovery of single parts of a service.

use checkers::Value;
use serde::{Deserialize, Serialize};

use crate::record::nemesis::events::{FromValue, Payload};
use crate::record::nemesis::{Mark, NemesisLog};
use crate::text::words::list;

/// The beginning or the end of a test in which the run stops some workers, to see whether the others take jobs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkerTestEvent {
    /// Whether this is the end.
    pub is_over: bool,
    /// The workers that had finished no job since a fault.
    pub tested: Vec<String>,
    /// The workers that the test has stopped.
    pub stopped: Vec<String>,
    /// The acknowledged jobs that had waited for the whole recovery limit when it stopped them, although they were idle.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stranded: Vec<i64>,
}

/// A part of a service has not recovered, although the rest has.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StuckPartEvent {
    /// Which part.
    pub part: StuckPart,
    /// Since when it should have worked, in ns since the start of the run.
    pub since: u64,
    /// For how long the run has tried it.
    pub seconds: f64,
}

/// What has not recovered.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StuckPart {
    /// The workers on these nodes.
    Workers(Vec<String>),
    /// Clients that have kept their library objects.
    Clients {
        /// How many were not served.
        stuck: usize,
        /// How many there are.
        all: usize,
    },
}

impl WorkerTestEvent {
    /// Returns the first and the last mark of each test that has ended, with the value of the last.
    pub(crate) fn finished(log: &NemesisLog) -> impl Iterator<Item = (&Mark, &Mark, Self)> {
        let pairs = log.marks_of::<Self>().zip(log.marks_of::<Self>().skip(1));
        pairs.map(|(start, end)| (start, end, Self::read(&end.value))).filter(|(_, _, test)| test.is_over)
    }
}

impl StuckPartEvent {
    /// Says why the system has not recovered.
    pub fn reason(&self) -> String {
        let seconds = self.seconds;
        match &self.part {
            StuckPart::Workers(nodes) => format!(
                "{} finished no job in {seconds:.1} s, although new jobs were waiting and no other worker took \
                 them",
                list(nodes)
            ),
            StuckPart::Clients { stuck, all } => format!(
                "{stuck} of {all} clients were not served in {seconds:.1} s while they kept their library objects, \
                 but new objects were served"
            ),
        }
    }
}

impl Payload for WorkerTestEvent {
    const NAME: &'static str = checkers::internal::WORKER_TEST;
}

impl FromValue for WorkerTestEvent {
    fn from_value(value: &Value) -> Option<Self> {
        serde_json::to_value(value).and_then(serde_json::from_value).ok()
    }
}

impl Payload for StuckPartEvent {
    const NAME: &'static str = "stuck-part";
}

impl FromValue for StuckPartEvent {
    fn from_value(value: &Value) -> Option<Self> {
        serde_json::to_value(value).and_then(serde_json::from_value).ok()
    }
}
