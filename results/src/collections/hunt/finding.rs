//! One finding of a hunt, and whether the hunt fails because of it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::judgement::kind::FailureKind;
use crate::judgement::known::issue::KnownIssue;
use crate::judgement::known::wanted::WantedEntry;
use crate::judgement::known::{KnownName, NO_FAULTS};
use crate::judgement::weight::Weight;
use crate::record::exit_code;

/// All failures with one fingerprint.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Finding {
    /// The anomaly or kind of failure, a colon, and what tells it from others of that name.
    pub fingerprint: String,
    /// Other fingerprints by which a `[[known]]` table can name it.
    pub aliases: Vec<String>,
    /// The fingerprints of the strongest anomaly in its run, whose `finding` entry accepts it too.
    pub follows: Vec<String>,
    /// The fingerprint of the known finding from which only its faults set it apart.
    pub apart_from: Option<String>,
    /// The fingerprint of a stronger anomaly in its run.
    pub beside: Option<String>,
    /// The findings of its scenario that had the same wrong fields in some run.
    #[serde(skip_serializing_if = "std::collections::BTreeSet::is_empty")]
    pub same_fields: std::collections::BTreeSet<String>,
    /// The number of its runs that also had each other fingerprint. Versions before 0.5.0 stored none.
    pub seen_with: BTreeMap<String, u64>,
    /// The fingerprint that stands for its group, unless it does itself. Only that one is shrunk.
    pub listed_under: Option<String>,
    /// What happened, in a few words. Versions before 0.5.0 stored none.
    pub title: String,
    /// The varieties that took effect before it in the first run.
    pub faults: Vec<String>,
    /// The workload of that run. Versions before 0.5.0 stored none.
    pub workload: String,
    /// Whether it rests on a wait, and the hunt ended before its run was repeated.
    pub awaits_repeat: bool,
    /// Whether a fault before it has outlasted the length that the target promises to survive.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follows_overrun: bool,
    /// Every anomaly name that fits the first run.
    pub anomalies: Vec<String>,
    /// What happened in the first run.
    pub sentence: String,
    /// Whether it counts against the system.
    pub weight: Weight,
    /// The entry that accepts it.
    pub known: Option<KnownIssue>,
    /// The number of runs that showed it.
    pub count: u64,
    /// When the hunt first saw it.
    pub seconds: f64,
    /// The command of the first run.
    pub rerun: String,
    /// Its files, relative to the hunt's directory.
    pub folder: Option<String>,
    /// The size and the rate of the shrunk case.
    pub shrunk: Option<String>,
    /// Why shrinking has failed.
    pub not_shrunk: Option<String>,
}

impl Finding {
    /// Returns whether it is a violation by certain requests of a scenario.
    pub fn is_of_scenario(&self) -> bool {
        let is_of_requests =
            self.kind() == FailureKind::Anomaly && !crate::record::limits::Limit::is_anomaly(self.name());
        is_of_requests && self.workload == checkers::internal::scenarios::NAME
    }

    /// Returns the fingerprint of its failure in the results of a run.
    pub fn failure(&self) -> &str {
        self.apart_from.as_ref().unwrap_or(&self.fingerprint)
    }

    /// Returns the anomaly or the kind with which its fingerprint begins.
    pub(super) fn name(&self) -> &str {
        let workload = format!(": {}", self.workload);
        let of_anomaly = self.failure().strip_suffix(&workload);
        of_anomaly.unwrap_or_else(|| self.fingerprint.split(':').next().unwrap_or_default())
    }

    /// Returns its title, or else its fingerprint.
    pub(super) fn heading(&self) -> &str {
        if self.title.is_empty() { &self.fingerprint } else { &self.title }
    }

    /// Returns the kind of that failure.
    pub fn kind(&self) -> FailureKind {
        FailureKind::of_name(&self.fingerprint)
    }

    /// Returns the exit code of a hunt that has only this finding.
    pub fn exit_code(&self) -> u8 {
        match self.kind() {
            _ if !self.fails() => exit_code::VALID,
            _ if self.weight == Weight::Unresolved => exit_code::UNKNOWN,
            kind if kind.blames_system() => exit_code::INVALID,
            kind => kind.exit_code(),
        }
    }

    /// Returns whether the hunt fails because of it.
    pub fn fails(&self) -> bool {
        self.remark().is_none()
    }

    /// Returns whether it fails the hunt, and no overload can explain it.
    pub fn is_established(&self) -> bool {
        self.fails() && self.weight == Weight::Counts
    }

    /// Returns the sign that precedes it in a list.
    pub fn sign(&self) -> &'static str {
        match self.weight {
            _ if !self.fails() => "≈",
            Weight::Unresolved => "?",
            _ => "✕",
        }
    }

    /// Returns what is still in doubt about it, if it keeps the hunt from passing all the same.
    pub fn caveat(&self) -> Option<&'static str> {
        let text = match self.awaits_repeat {
            _ if self.follows_overrun => {
                "A fault before it lasted longer than `survives` promises, because injecting and healing take \
                 time. Hunt again with --jobs 1 on an idle machine, or raise --budget."
            }
            true => {
                "The hunt ended before it could tell this from an overloaded machine; raise --budget, or run \
                 `stormglass confirm` on its folder."
            }
            false => {
                "The hunt did not see its end, and a run alone did not show it again. It is a rare race, or the \
                 machine was overloaded; read the logs in its folder."
            }
        };
        (self.fails() && self.weight == Weight::Unresolved).then_some(text)
    }

    /// Returns the entry that would accept it. One that is set apart from a known finding keeps to its own faults.
    pub(super) fn wanted_entry(&self) -> Option<WantedEntry> {
        let faults = match self.faults.as_slice() {
            _ if self.apart_from.is_none() => Vec::new(),
            [] => vec![NO_FAULTS.to_owned()],
            faults => faults.to_vec(),
        };
        let entry =
            WantedEntry { case: None, field: KnownName::Finding, name: self.failure().to_owned(), faults };
        (self.fails() && self.kind().blames_system()).then_some(entry)
    }

    /// Weighs a finding of version 0.3 or 0.4 anew. They cleared every failure that did not recur.
    pub(super) fn upgrade(&mut self) {
        if self.weight == Weight::OnlyUnderLoad {
            self.weight =
                if self.awaits_repeat { Weight::Unresolved } else { Weight::without_recurrence(self.kind()) };
        }
    }

    /// Returns the result of shrinking, if it was tried.
    pub fn shrinking(&self) -> Option<&str> {
        self.shrunk.as_deref().or(self.not_shrunk.as_deref())
    }

    /// Returns why the hunt does not fail because of it.
    pub fn remark(&self) -> Option<String> {
        match (self.weight, &self.known) {
            (Weight::Unpromised, _) => {
                Some("under a fault that the system does not promise to survive".into())
            }
            (Weight::OnlyUnderLoad, _) if self.kind() == FailureKind::HarnessFailure => {
                Some("not in a run alone; the machine may have been overloaded".into())
            }
            (Weight::OnlyUnderLoad, _) => {
                Some("it ended in a longer wait, with the usual --op-timeout".into())
            }
            (Weight::Counts | Weight::Unresolved, Some(known)) if !known.expired => {
                let mut remark = format!("known until {}: {}", known.until, known.link);
                if self.apart_from.is_some() {
                    remark += " (if that issue needs a fault, name it in the entry's `faults`)";
                }
                Some(remark)
            }
            (Weight::Counts | Weight::Unresolved, _) => None,
        }
    }
}
