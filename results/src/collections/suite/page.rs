//! Renders suite results as an HTML page that links to the report of each run.

use serde_json::{Value, json};

use super::campaign::CampaignResults;
use super::category::Category;
use super::defects::defect_key;
use super::view::{CaseView, RunView, address, damage, listed, ranked_cases, report_path};
use crate::account::suite_run::SuiteRun;
use crate::judgement::known::wanted::as_toml;
use crate::judgement::service_level::ServiceLevel;
use crate::outputs::page::{Page, script_json};
use crate::record::exit_code;
use crate::text::{shorten, visible, visible_command};

const MAX_REASON_CHARS: usize = 1000;
/// The maximum number of runs that get a cell.
const MAX_RUNS: usize = 20_000;
/// The maximum number of runs that are described in full. The worst run of each case is, too.
const MAX_DESCRIBED: usize = 2000;
const MAX_NOTES: usize = 100;

impl CampaignResults {
    /// Renders `index.html`.
    pub fn page(&self) -> String {
        let views = self.views();
        let heading = self.heading(&views);
        let counts = heading.counts.iter().map(|(category, count)| (category, category.counted(*count)));
        let facts = self.circumstances().into_iter().map(|(name, value)| (name, sentence(&value)));
        let notes = damage(&views).into_iter().chain(&self.problems).chain(&self.notes);
        let notes = notes.take(MAX_NOTES).map(|text| sentence(text));
        let changes = self.changes(&views).into_iter();
        let changes = changes.map(|(label, cases)| (label, listed(&cases, |name| sentence(name))));
        let earlier = self.trend.campaigns.iter().rev().map(|earlier| {
            json!({
                "id": earlier.id.as_deref().map(sentence),
                "day": earlier.day.as_deref().map(sentence),
                // JavaScript rounds 64-bit integers.
                "seed": earlier.seed.map(|seed| seed.to_string()),
                "exit_code": earlier.exit_code,
                "runs": earlier.runs,
                "met": earlier.met,
            })
        });
        let mut data = json!({
            "title": visible(&self.suite.title),
            "verdict": heading.verdict,
            "total": heading.total,
            "counts": counts.collect::<Vec<_>>(),
            "remarks": heading.remarks,
            "failed_runs": views.iter().flat_map(|view| &view.runs).filter(|run| run.fails).count(),
            "pipeline": self.pipeline(),
            "exit_code": self.exit_code(),
            "facts": facts.collect::<Vec<_>>(),
            "notes": notes.collect::<Vec<_>>(),
            "changes": changes.collect::<Vec<_>>(),
            "earlier": earlier.collect::<Vec<_>>(),
        });
        data["cases"] = ranked_cases(&views)
            .iter()
            .map(|view| of_case(view, &self.trend.signs(&view.case.name)))
            .collect();
        Page {
            title: &format!("{} · {}", heading.verdict, visible(&self.suite.title)),
            summary: &heading.line(),
            data: &script_json(&data),
            module: "campaign.js",
            allows_fetch: false,
        }
        .render()
    }
}

fn sentence(text: &str) -> String {
    visible(&shorten(text, MAX_REASON_CHARS)).into_owned()
}

fn of_result(name: &str, run: &SuiteRun, category: Category) -> Value {
    json!({"name": name, "category": category, "report": report_path(run).map(|path| address(&path))})
}

fn of_run(view: &RunView<'_>, worst: Option<usize>) -> Value {
    let mut run = of_result(&view.name(), view.run, view.category);
    let is_worst = worst == Some(view.rank);
    // The worst run of a case that expects a failure shows what that failure looks like.
    if view.is_notable() && (is_worst || view.rank < MAX_DESCRIBED)
        || is_worst && view.run.exit_code != exit_code::VALID
    {
        let finding = view.finding();
        let others = view.others.iter().take(MAX_NOTES).map(|other| {
            let service = ServiceLevel::recorded(&other.run, Some(&other.details));
            let category = Category::of(view.outcome_of(other), service);
            (of_result("another attempt", &other.run, category), sentence(&other.line()))
        });
        let retried = view
            .run
            .harness_failures
            .iter()
            .take(MAX_NOTES)
            .map(|reason| format!("Retried after: {}", sentence(reason)));
        run["finding"] = json!({
            "rank": view.rank,
            "fails": view.fails,
            "defect": sentence(&defect_key(view)),
            "title": sentence(&finding.title),
            "caption": view.caption(&finding),
            "sentence": sentence(&finding.sentence),
            "promise": view.promise().map(sentence),
            "further": finding.further().map(sentence).chain(retried).collect::<Vec<_>>(),
            "others": others.collect::<Vec<_>>(),
            "folder": view.run.folder.as_deref().map(sentence),
            "rerun": visible_command(&view.rerun()),
            "entries": as_toml(view.wanted()),
        });
    }
    run
}

fn status(view: &CaseView<'_>) -> &'static str {
    let has = |category| view.runs.iter().any(|run| run.category == category);
    match view.verdict.exit_code {
        _ if view.is_skipped() => "skipped",
        exit_code::VALID if view.is_flaky() => "flaky",
        exit_code::VALID if has(Category::Known) => "known issue",
        exit_code::VALID if has(Category::FurtherFailure) => "server error",
        exit_code::VALID if has(Category::ServedLittle) => "served little",
        exit_code::VALID => "passed",
        exit_code::UNKNOWN => "inconclusive",
        _ => "failed",
    }
}

fn of_case(view: &CaseView<'_>, earlier: &str) -> Value {
    let case = view.case;
    let mut data = json!({
        "name": visible(&case.name),
        "command": visible(&case.command),
        "promise": view.promise().map(sentence),
        "precedent": visible(&case.precedent),
        "expected": case.expected.to_string(),
        "exit_code": view.verdict.exit_code,
        "status": status(view),
        "share": view.share(),
        "skip_reason": view.reason_in_row().map(sentence),
        "seconds": case.median_seconds(),
        "took": view.runs.iter().map(|it| it.run.took).sum::<f64>(),
        "found": sentence(&view.found()),
        "known": case.known,
        "notes": view.notes().iter().map(|note| sentence(note)).collect::<Vec<_>>(),
        "earlier": earlier,
        "omitted": view.runs.iter().filter(|run| run.rank >= MAX_RUNS).count(),
    });
    let worst = view.runs.iter().map(|run| run.rank).min();
    for (field, control) in [("runs", false), ("controls", true)] {
        let shown = view.runs.iter().filter(|run| run.control == control && run.rank < MAX_RUNS);
        data[field] = shown.map(|run| of_run(run, worst)).collect();
    }
    data
}
