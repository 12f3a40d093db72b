//! Renders suite results as an HTML page that links to the report of each run.

use checkers::registry::anomaly_name;
use serde_json::json;

use super::{CaseResult, SuiteResults, SuiteRun};
use crate::page::{Page, script_json};
use crate::text::{shorten, visible};

const MAX_REASON_CHARS: usize = 500;

const SCRIPTS: [&str; 3] = [
    include_str!("../../report/errors.js"),
    include_str!("../../report/dom.js"),
    include_str!("../../report/campaign.js"),
];

impl SuiteResults {
    /// Renders `index.html`.
    pub fn page(&self) -> String {
        let cases: Vec<serde_json::Value> = self.cases.iter().map(of_case).collect();
        let data = json!({
            "title": visible(&self.title),
            "line": self.summary_line(),
            "verdict": self.verdict(),
            "exit_code": self.exit_code(),
            "cases": cases,
        });
        Page {
            title: &format!("{} · {}", self.verdict(), visible(&self.title)),
            summary: &self.summary_line(),
            data: &script_json(&data),
            scripts: &SCRIPTS,
            allows_fetch: false,
        }
        .render()
    }
}

fn of_case(case: &CaseResult) -> serde_json::Value {
    let run = |run: &SuiteRun, outcome: String| {
        json!({
            "name": run.name(),
            "standing": outcome,
            "exit_code": run.exit_code,
            "reason": visible(&shorten(&run.reason, MAX_REASON_CHARS)),
            "anomalies": run.anomalies.iter().map(|name| anomaly_name(name)).collect::<Vec<_>>(),
            "took": run.took,
            "folder": run.folder,
            "rerun": visible(&run.rerun),
            "retried": run.harness_failures.len(),
        })
    };
    let control =
        |of: &SuiteRun| run(of, if of.exit_code == 0 { "Expected" } else { "Violation" }.to_owned());
    json!({
        "name": visible(&case.name),
        "command": visible(&case.command),
        "precedent": visible(&case.precedent),
        "expected": case.expected.to_string(),
        "exit_code": case.exit_code(),
        "met": case.met(),
        "needed": case.needed(),
        "planned": case.planned,
        "seconds": case.median_seconds(),
        "found": if case.runs.is_empty() { String::new() } else { case.found() },
        "skipped": case.skipped.as_ref().map(|skipped| visible(skipped.reason()).into_owned()),
        "known": case.known,
        "runs": case.runs.iter().map(|of| run(of, format!("{:?}", case.outcome(of)))).collect::<Vec<_>>(),
        "controls": case.controls.iter().map(control).collect::<Vec<_>>(),
    })
}
