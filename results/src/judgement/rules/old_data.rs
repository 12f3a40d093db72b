//! Withdraws a violation that the data with which a private copy started could explain.

use std::time::Duration;

use checkers::{CheckResult, Verdict};

use crate::judgement::anomalies::anomalies_of;
use crate::record::check_results::{CheckerResult, CheckerResults};
use crate::record::headline::SYMPTOMS;
use crate::record::nemesis::NemesisLog;
use crate::record::old_data::OldDataEvent;

/// The anomalies that show something which the test has not put there.
const SURPLUS: [&str; 12] = [
    "above-upper-bound",
    "garbage-read",
    "impossible-sum",
    "made-up",
    "never-added",
    "never-sent",
    "never-written",
    "unexpected",
    "unexpected-element",
    "unexpected-job",
    "unexpected-key",
    "unwritten-value",
];

/// Turns `invalid` into `unknown` if a checker has met such data. Its other findings may follow from that.
pub(crate) fn retract(log: &NemesisLog, checker_results: &mut CheckerResults) {
    let Some(OldDataEvent { paths }) = OldDataEvent::of(log) else { return };
    let cause = match paths.is_empty() {
        true => "the run could not read what the system held before the test; state that with --initial"
            .to_owned(),
        false => format!(
            "the copy started with your data in {}; state it with --initial, or set `data = \"empty\"` in the target \
             file beside `compose`",
            paths.join(", ")
        ),
    };
    for (_, result) in checker_results.0.iter_mut().filter(|(_, result)| result.verdict == Verdict::Invalid) {
        if anomalies_of(result, &[SYMPTOMS]).iter().any(|name| SURPLUS.contains(&name.as_str())) {
            let reason = format!("{cause}, because that data can explain this: {}", result.reason);
            let took = Duration::from_millis(result.millis);
            *result = CheckerResult::new(CheckResult::unknown("none", reason), took);
        }
    }
}
