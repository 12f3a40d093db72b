//! What a test is told at its end. The libraries show the text as it is, so that all say the same.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use machines::exit::Exit;
use results::explanation::Explanation;
use results::internal::{Failure, FailureKind, Judgement, ListedCall, ListedKind, TestJudgement};
use results::run_results::RunResults;
use results::store::file::REPORT;
use results::text::visible;
use serde::Serialize;

const MAX_FAILURES: usize = 3;
const MAX_EXCERPT_LINES: usize = 12;
const MAX_FAULTS: usize = 10;
const MAX_CALLS: usize = 8;

/// The faults of one test, as it wrote them.
#[derive(Clone, Default, Serialize)]
pub(crate) struct FaultsOfTest {
    /// Those that were in force when it failed or ended.
    pub(crate) active: Vec<String>,
    pub(crate) healed: Vec<String>,
    pub(crate) warnings: Vec<String>,
    /// What its block has tried, if all trials have passed.
    pub(crate) summary: Option<String>,
    /// Why one of them has tested nothing.
    #[serde(skip)]
    pub(crate) unverified: Vec<String>,
    /// The message of the test's own failure, which need not be repeated.
    #[serde(skip)]
    pub(crate) own_error: String,
    /// The lines on the failed trials of its block.
    #[serde(skip)]
    pub(crate) findings: Vec<String>,
    #[serde(skip)]
    pub(crate) calls: Vec<ListedCall>,
}

#[derive(Clone, Default, Serialize)]
pub(crate) struct Outcome {
    /// Whether Stormglass has found nothing wrong. A failure that the test has reported itself does not count.
    pub(crate) passed: bool,
    pub(crate) text: String,
    /// Its file exists only if the run or the test has failed, or is kept.
    report: Option<PathBuf>,
    verdict: &'static str,
    anomaly: Option<String>,
    #[serde(flatten)]
    faults: FaultsOfTest,
    /// Whether a test may expect this result. It never expects that a server, a fault or the harness fails.
    excusable: bool,
}

/// A run, or the part of it that one test took, after its check.
pub(crate) struct Judged<'a> {
    pub(crate) dir: &'a Path,
    pub(crate) results: &'a RunResults,
    pub(crate) judgement: &'a Judgement,
    pub(crate) explanation: &'a Explanation,
}

impl Outcome {
    /// `reported` has the fingerprints of the failures that earlier tests were told.
    pub(crate) fn of(judged: &Judged<'_>, faults: FaultsOfTest, reported: &BTreeSet<String>) -> Self {
        let Judged { dir, results, judgement, explanation } = *judged;
        let of_test = TestJudgement::of(results, judgement, reported);
        let failures = &of_test.failures;
        let has_ended_early = results.exit_code == Exit::HarnessFailure.code();

        let mut lines = Vec::new();
        if of_test.lacks_verdict || of_test.is_anomaly || has_ended_early {
            lines.extend([explanation.title.clone(), explanation.sentence.clone()]);
            lines.extend(explanation.log_tail.iter().map(|line| format!("    {line}")));
        } else {
            let others = failures.iter().filter(|failure| !faults.unverified.contains(&failure.sentence));
            lines.extend(others.take(MAX_FAILURES).flat_map(|failure| describe(failure)));
        }
        let is_untold = |text: &&String| !faults.own_error.contains(*text);
        lines.extend(faults.unverified.iter().filter(is_untold).take(MAX_FAILURES).cloned());
        lines.extend(faults.findings.clone());
        lines.extend(faults.lines());
        let report = std::path::absolute(dir.join(REPORT)).ok();
        lines.extend(report.iter().map(|path| format!("report: {}", path.display())));
        lines.extend(call_lines(&faults.calls));
        Outcome {
            passed: of_test.passes() && faults.unverified.is_empty() && faults.findings.is_empty(),
            text: Vec::from_iter(lines.iter().map(|line| visible(line))).join("\n"),
            report,
            verdict: results.outcome(),
            anomaly: failures.first().map(|failure| failure.name.clone()),
            excusable: !of_test.has_other_failure() && !has_ended_early && faults.unverified.is_empty(),
            faults,
        }
    }

    /// A test that has asked for the verdict may expect a violation. It does not expect a server's panic.
    pub(crate) fn leave_anomalies_to_test(&mut self) {
        self.passed = self.excusable;
    }

    /// Fails the test for an error of the harness, without accusing the system.
    pub(crate) fn add_error(&mut self, error: &str) {
        self.passed = false;
        self.excusable = false;
        self.text = format!("{}\n{}", visible(error), self.text);
    }

    /// For a test that has passed, and leaves no files.
    pub(crate) fn without_report(self) -> Self {
        Outcome { report: None, text: self.faults.lines().join("\n"), ..self }
    }

    /// For a run that has no results.
    pub(crate) fn of_error(text: String) -> Self {
        Outcome { text, verdict: checkers::Verdict::Unknown.as_str(), ..Outcome::default() }
    }
}

fn describe(failure: &Failure) -> impl Iterator<Item = String> {
    let excerpt = failure.excerpt.lines().take(MAX_EXCERPT_LINES);
    let indented = excerpt.map(|line| format!("    {}", line.replace('\t', "  ")));
    let remedy = (failure.kind == FailureKind::LogError).then(|| {
        "if the server has handled this error, put a part of its text into the option `log_ignore`".to_owned()
    });
    [format!("{}: {}", failure.name, failure.sentence)].into_iter().chain(indented).chain(remedy)
}

fn call_lines(calls: &[ListedCall]) -> Vec<String> {
    let telling = Vec::from_iter(calls.iter().filter(|call| call.kind != ListedKind::Preparation).cloned());
    if !telling.iter().any(|call| call.kind == ListedKind::Call) {
        return Vec::new();
    }
    let line = |ListedCall { kind, text, link, times }| match kind {
        ListedKind::Fault => format!("  ! {text}"),
        ListedKind::Gap => format!("    {text}"),
        _ if times > 1 => format!("    {link}: {text} ({times} times)"),
        _ => format!("    {link}: {text}"),
    };
    ["calls:".to_owned()]
        .into_iter()
        .chain(ListedCall::around_last_fault(telling, MAX_CALLS).into_iter().map(line))
        .collect()
}

impl FaultsOfTest {
    fn lines(&self) -> Vec<String> {
        let last = |faults: &[String]| match faults.len().saturating_sub(MAX_FAULTS) {
            0 => faults.join(", "),
            earlier => format!("{earlier} earlier ones, {}", faults[earlier..].join(", ")),
        };
        let groups = [("active faults", &self.active), ("healed faults", &self.healed)];
        let filled = groups.into_iter().filter(|(_, faults)| !faults.is_empty());
        filled.map(|(label, faults)| format!("{label}: {}", last(faults))).collect()
    }
}
