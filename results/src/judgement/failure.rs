//! One failure of a run, as `results.json` has it.

use checkers::CheckResult;
use checkers::internal::scenarios::Case;
use serde::{Deserialize, Serialize};

use crate::judgement::kind::{FailureKind, Gap};
use crate::record::check_results::{CheckerResult, FAILURES};

/// The detail that says why an `unknown` is harmless.
const GAP: &str = "harmless_gap";

/// Something that went wrong in a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Failure {
    /// Its kind.
    pub kind: FailureKind,
    /// The name of the anomaly, or else of the kind.
    pub name: String,
    /// The name, a colon, and what tells it from others of that name. It is the same in every run.
    pub fingerprint: String,
    /// The fingerprints that earlier versions gave it, which users' files may have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The fingerprints of the stronger anomalies in its run of which it is a consequence.
    #[serde(skip)]
    pub follows: Vec<String>,
    /// The fingerprint of the violation in its run's scenarios that has the same wrong fields.
    #[serde(skip)]
    pub goes_with: Option<String>,
    /// What happened.
    pub sentence: String,
    /// The nodes that showed it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// The fact of a broken invariant, the message of an assertion, or the requests of a scenario.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The source file of a client program or a worker that has the assertion. It is empty if they named none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The line in that file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<u64>,
    /// The value that each of the nodes had for that fact.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
    /// In ns since the start of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<u64>,
    /// Lines of a server's log.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub excerpt: String,
    /// Whether a time limit may have caused it, so that a correct but overloaded system can show it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rests_on_wait: bool,
}

impl Failure {
    /// `detail` tells it from others of its kind, and has nothing that varies between runs.
    pub fn new(kind: FailureKind, detail: &str, sentence: String) -> Self {
        Self::named(kind, kind.name(), detail, sentence)
    }

    pub(crate) fn named(kind: FailureKind, name: &str, detail: &str, sentence: String) -> Self {
        Failure {
            kind,
            name: name.to_owned(),
            fingerprint: format!("{name}: {detail}"),
            aliases: Vec::new(),
            follows: Vec::new(),
            goes_with: None,
            sentence,
            nodes: Vec::new(),
            subject: None,
            file: None,
            line: None,
            values: Vec::new(),
            time: None,
            excerpt: String::new(),
            rests_on_wait: false,
        }
    }

    /// Adds the fingerprint of an earlier version, if it differs.
    pub fn add_alias(&mut self, name: &str, detail: &str) {
        let alias = format!("{name}: {detail}");
        if alias != self.fingerprint && !self.aliases.contains(&alias) {
            self.aliases.push(alias);
        }
    }

    /// Returns whether a checker found it in the history.
    pub fn is_anomaly(&self) -> bool {
        self.kind == FailureKind::Anomaly
    }

    /// Returns whether it is a violation by certain requests of a scenario.
    pub fn is_of_scenario(&self) -> bool {
        self.is_anomaly() && self.subject.is_some()
    }

    /// Returns whether it is this violation.
    pub fn is_case(&self, case: &Case) -> bool {
        self.name == case.anomaly && self.subject.as_ref() == Some(&case.subject)
    }

    /// Adds failures to the result of the check that found them.
    pub fn attach(failures: &[Failure], result: CheckResult) -> CheckResult {
        result.with(FAILURES, failures)
    }

    /// Returns the failures that [`attach`](Self::attach) has added.
    pub fn attached(result: &CheckerResult) -> Vec<Failure> {
        result.details.get(FAILURES).and_then(|list| Vec::deserialize(list).ok()).unwrap_or_default()
    }
}

impl Gap {
    /// Makes this the reason of a result that is `unknown`. Any other result stays as it is.
    pub fn attach(self, result: CheckResult) -> CheckResult {
        if result.verdict == checkers::Verdict::Unknown { result.with(GAP, self) } else { result }
    }

    pub(crate) fn attached(result: &CheckerResult) -> Option<Gap> {
        Gap::deserialize(result.details.get(GAP)?).ok()
    }
}
