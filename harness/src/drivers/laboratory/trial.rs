//! Simulates one case, and compares the verdict with the truth.

use std::fmt;
use std::sync::Arc;

use checkers::{History, jsonl};
use machines::interrupt::Interrupt;
use results::nemesis::NemesisLog;
use results::run_results::RunResults;

use super::case::Case;
use super::log;
use super::oracle::{Truth, UNKNOWN, VALID, latency_tolerance, outage_tolerance};
use super::servers::NAME;
use super::target::Laboratory;
use crate::commands::check::results_of;
use crate::engine::flags::rerun;
use crate::engine::perform::Performed;
use crate::engine::perform::in_memory::perform_in_memory;
use crate::engine::plan::Plan;
use crate::engine::plan::endpoints::Servers;
use results::store::file;

/// A plan is refused if its time limit has no room for the faults that it has drawn.
const EXTRA_SECONDS: [u32; 7] = [0, 3, 6, 12, 24, 48, 96];
/// A run must not pass a part that fails this share of its requests.
const LEAST_FOUND_PERCENT: u32 = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Grade {
    Right,
    Unknown,
    WrongPass,
    WrongAccusation,
    /// There was harm, but of another kind than the exit code says.
    WrongCode,
}

pub(super) struct Trial {
    pub(super) case: Case,
    pub(super) results: RunResults,
    pub(super) history: Arc<History>,
    pub(super) truth: Truth,
    /// A hash of everything that the clients and the servers did.
    pub(super) trace: u64,
}

fn plan_of(case: &Case) -> Plan {
    let mut refusal = String::new();
    for extra in EXTRA_SECONDS {
        let line = format!("{NAME} --backend simulated {}", case.flags(extra));
        let args = rerun::parse(line.split(' ')).expect("valid flags");
        match Plan::of_target(Arc::new(Laboratory::new(case.apis)), &args, "stormglass", 0, Servers::Assume) {
            Ok(mut plan) => {
                plan.gathers_evidence = true;
                return plan;
            }
            Err(error) => refusal = error.to_string(),
        }
    }
    panic!("{case}: {refusal}")
}

impl Trial {
    pub(super) fn of(seed: u64) -> Self {
        let case = Case::draw(seed);
        let plan = plan_of(&case);
        let ((history, results, trace), log) = log::recorded(&case, || {
            let performed = perform_in_memory(&plan, &Interrupt::default());
            let Performed { history, checked, trace, .. } =
                performed.unwrap_or_else(|error| panic!("{case}: {error}"));
            (history, checked.results, trace.hash)
        });
        assert!(results.exit_code <= 3, "{case}: {}", results.reason);
        let truth = Truth::of(&case, &log, &NemesisLog::of(&history));
        Trial { case, results, history, truth, trace }
    }

    pub(super) fn grade(&self) -> Grade {
        match self.results.exit_code {
            UNKNOWN => Grade::Unknown,
            code if self.truth.allows(code) => Grade::Right,
            VALID => Grade::WrongPass,
            _ if self.truth.is_harmed() => Grade::WrongCode,
            _ => Grade::WrongAccusation,
        }
    }

    /// Returns whether the verdict is one that the rules must never give. A small share of failures can pass.
    pub(super) fn is_defect(&self) -> bool {
        let is_small =
            self.case.flaw.is_some_and(|flaw| flaw.breaks_part() && flaw.percent < LEAST_FOUND_PERCENT);
        match self.grade() {
            Grade::Right | Grade::Unknown => false,
            Grade::WrongPass => !is_small,
            Grade::WrongAccusation | Grade::WrongCode => true,
        }
    }

    /// Returns what the run has measured for a kind of limit, in seconds.
    fn measured(&self, kind: &str) -> Option<f64> {
        let (_, limits) = self.results.checkers.0.iter().find(|(name, _)| name == "limits")?;
        let entry =
            limits.details.get("limits")?.as_array()?.iter().find(|it| it["limit"]["kind"] == kind)?;
        Some(entry["due_ms"].as_f64().or(entry["measured_ms"].as_f64()).unwrap_or(0.0) / 1000.0)
    }

    /// Returns whether the longest outage is that of the independent client, if both have measured it.
    pub(super) fn agrees_on_outage(&self) -> Option<bool> {
        let truth = self.truth.longest_outage?;
        Some((self.measured("max-outage")? - truth).abs() <= outage_tolerance(truth))
    }

    pub(super) fn agrees_on_p99(&self) -> Option<bool> {
        let truth = self.truth.p99;
        Some((self.measured("max-latency")? - truth).abs() <= latency_tolerance(truth))
    }

    /// Describes the measurements that are not those of the independent client.
    pub(super) fn disagreements(&self) -> Vec<String> {
        let both = [
            ("max-outage", self.agrees_on_outage(), self.truth.longest_outage.unwrap_or_default()),
            ("max-latency", self.agrees_on_p99(), self.truth.p99),
        ];
        let describe = |(kind, _, truth)| {
            format!(
                "{kind}: {:.3} s, but truly {truth:.3} s: {}",
                self.measured(kind).unwrap_or_default(),
                self.case
            )
        };
        both.into_iter().filter(|(_, agrees, _)| *agrees == Some(false)).map(describe).collect()
    }

    /// Returns the smallest share of failures that a pass says it would have found.
    pub(super) fn least_percent(&self) -> Option<i64> {
        let log = NemesisLog::of(&self.history);
        log.marks.iter().find_map(|mark| mark.value["seen"]["clients"]["least_percent"].as_int())
    }

    pub(super) fn history_text(&self) -> String {
        let mut lines = Vec::new();
        for (index, event) in (0..).zip(self.history.events()) {
            jsonl::write_event(&mut lines, index, &event.to_event()).expect("a valid event");
        }
        String::from_utf8(lines).expect("JSON is text")
    }

    /// Stores the run with this history, and returns what `check` says about it.
    pub(super) fn check(&self, history: &str) -> RunResults {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(file::HISTORY), history).unwrap();
        std::fs::write(dir.path().join(file::PLAN), self.results.plan.to_string()).unwrap();
        results_of(&[dir.path().display().to_string()])
            .unwrap_or_else(|error| panic!("{}: {error}", self.case))
    }
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:?}: {}", self.grade(), self.case)?;
        writeln!(f, "  exit code {}: {}", self.results.exit_code, self.results.reason)?;
        let certain_first =
            [true, false].map(|it| self.truth.harms.iter().find(|harm| harm.is_certain == it));
        match certain_first.into_iter().flatten().next() {
            Some(harm) => {
                write!(f, "  truth: {}{}", harm.text, if harm.is_certain { "" } else { ", perhaps" })
            }
            None => write!(f, "  truth: no harm"),
        }
    }
}
