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
use crate::engine::flags::rerun;
use crate::engine::perform::Performed;
use crate::engine::perform::in_memory::perform_in_memory;
use crate::engine::plan::Plan;
use crate::engine::plan::endpoints::Servers;

/// A plan is refused if its time limit has no room for the faults that it has drawn.
const EXTRA_SECONDS: [u32; 5] = [0, 3, 6, 12, 24];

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
    let mut plans = EXTRA_SECONDS
        .map(|extra| format!("{NAME} --backend simulated {}", case.flags(extra)))
        .into_iter()
        .map(|line| {
            let args = rerun::parse(line.split(' ')).expect("valid flags");
            let plan = Plan::of_target(
                Arc::new(Laboratory::new(case.apis)),
                &args,
                "stormglass",
                0,
                Servers::Assume,
            );
            plan.map_err(|error| error.to_string())
                .and_then(|plan| plan.refusal.clone().map_or(Ok(plan), Err))
        });
    let first = plans.next().expect("a first try");
    let plan = first.or_else(|error| plans.find_map(Result::ok).ok_or(error));
    let mut plan = plan.unwrap_or_else(|error| panic!("{case}: {error}"));
    plan.gathers_evidence = true;
    plan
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

    pub(super) fn history_text(&self) -> Vec<u8> {
        let mut lines = Vec::new();
        for (index, event) in (0..).zip(self.history.events()) {
            jsonl::write_event(&mut lines, index, &event.to_event()).expect("a valid event");
        }
        lines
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
