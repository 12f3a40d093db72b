//! Lays out the summary for a terminal.

use std::fmt::Write as _;

use checkers::Verdict;
use checkers::internal::scenarios::Case;

use super::lead::paragraph;
use super::overview::{MAX_ERRORS, MAX_OUTAGES};
use super::{Color, FullSummary, MAX_LISTED, WIDTH};
use crate::account::explanation::Explanation;
use crate::account::room::damage_lines;
use crate::account::{promise, scenarios};
use crate::judgement::claims;
use crate::judgement::rules::progress::Served;
use crate::record::check_results::HARNESS;
use crate::record::coverage::{CoverageVerdict, FaultCoverage};
use crate::record::exit_code;
use crate::record::measurements::LIMITS;
use crate::record::scenarios::{scenario_cases, script_name};
use crate::record::start_failure::StartFailure;
use crate::text::{columns, visible, visible_command, wrap, wrap_command};

/// The lines of a standard terminal, less one for the prompt.
const SCREEN_LINES: usize = 23;
const MIN_WIDTH: usize = 24;
/// Longer lines of prose are hard to read. Commands use the whole window.
const MAX_PROSE_WIDTH: usize = 160;
/// In a narrower window, labels have no column of their own.
const MIN_TABLE_WIDTH: usize = 60;
/// The offset of the second column.
const INDENT: usize = 13;
/// The maximum number of lines from a server's log.
const QUOTED_LINES: usize = 8;
/// From this share of the processors on, the harness may have limited the load.
const NOTABLE_CPU_SHARE: f64 = 0.5;

/// How much a summary shows of what the report has in full. Warnings and notes are always shown.
#[derive(Clone, Copy)]
struct Detail {
    /// The number of outages to describe. With 0, they are only counted.
    outages: usize,
    /// The number of kinds of errors.
    errors: usize,
    /// Whether a fault class has its own line even if all its faults were injected and healed.
    has_all_faults: bool,
}

const FULL: Detail = Detail { outages: MAX_OUTAGES, errors: MAX_ERRORS, has_all_faults: true };
/// The forms that the summary of a valid run takes, in this order, until it fits the screen.
const SHORTER: [Detail; 3] = [
    Detail { outages: 1, errors: 1, has_all_faults: true },
    Detail { outages: 0, errors: 1, has_all_faults: true },
    Detail { outages: 0, errors: 0, has_all_faults: false },
];

struct Screen {
    out: String,
    width: usize,
    color: Color,
    detail: Detail,
}

impl Screen {
    fn fits(&self) -> bool {
        self.out.lines().count() <= SCREEN_LINES
    }

    fn styled(&self, style: &str, text: &str) -> String {
        if self.color == Color::On { format!("\x1b[{style}m{text}\x1b[0m") } else { text.to_owned() }
    }

    /// Wraps text beside a margin, and keeps about as much as `lines` lines of the default width hold.
    fn wrapped(&self, text: &str, margin: usize, lines: usize) -> Vec<String> {
        let width = self.width.min(MAX_PROSE_WIDTH) - margin;
        wrap(text, width, if self.width < WIDTH { (lines * WIDTH).div_ceil(width) } else { lines })
    }

    fn paragraph(&mut self, margin: &str, text: &str, lines: usize) {
        for line in self.wrapped(text, margin.len(), lines) {
            let _ = writeln!(self.out, "{margin}{line}");
        }
    }

    fn indent(&self) -> usize {
        if self.width < MIN_TABLE_WIDTH { 4 } else { INDENT }
    }

    /// Writes labeled items. One that begins with spaces belongs to the previous one.
    fn row(&mut self, label: &str, items: impl IntoIterator<Item = String>, lines: usize) {
        let mut all = Vec::new();
        for item in items {
            let margin = if item.starts_with("  ") { "  " } else { "" };
            let lines = self.wrapped(&item, self.indent() + margin.len(), lines);
            all.extend(lines.iter().map(|line| format!("{margin}{line}")));
        }
        self.verbatim(label, &all);
    }

    fn verbatim(&mut self, mut label: &str, lines: &[String]) {
        let column = self.indent() - 2;
        if label.len() > column && !lines.is_empty() {
            let _ = writeln!(self.out, "  {}", std::mem::take(&mut label));
        }
        for line in lines {
            let _ = writeln!(self.out, "  {:<column$}{line}", std::mem::take(&mut label));
        }
    }
}

impl FullSummary<'_> {
    /// Renders newline-terminated lines for a terminal with this many columns.
    ///
    /// The summary of a valid run leaves details to the report until it fits a screen of 24 lines. If its
    /// warnings make it longer, it ends with the verdict again.
    pub fn terminal(&self, color: Color, width: usize) -> String {
        let (explanation, width) = (self.explanation(), width.max(MIN_WIDTH));
        let render = |detail| self.render(Screen { out: String::new(), width, color, detail }, &explanation);
        let mut screen = render(FULL);
        if self.results.exit_code != exit_code::VALID {
            return screen.out;
        }
        for detail in SHORTER {
            if !screen.fits() {
                screen = render(detail);
            }
        }
        if !screen.fits() {
            screen.out.push('\n');
            self.write_verdict(&mut screen);
        }
        screen.out
    }

    fn render(&self, mut screen: Screen, explanation: &Explanation) -> Screen {
        for damage in damage_lines(self.results) {
            for line in screen.wrapped(&damage, 0, 6) {
                let line = screen.styled("1;31", &line);
                let _ = writeln!(screen.out, "{line}");
            }
            screen.out.push('\n');
        }
        self.write_verdict(&mut screen);
        write_explanation(&mut screen, explanation, promise::sentence(self.results));
        screen.row("claims", claims::lines(&self.overview.claims), 3);
        self.write_other_cases(&mut screen, explanation);
        screen.row("line", explanation.source.clone(), 3);
        screen.row("cause", explanation.invariant.clone(), 3);
        screen.row("when", self.when(explanation), 2);
        screen.row("fault", explanation.fault_sentence.clone(), 20);
        screen.row("observed", limited(self.event_lines()), 2);
        screen.row("warning", limited(self.overview.warnings.clone()), 6);
        screen.row("servers", limited(self.server_lines()), 3);
        screen.row("state", limited(self.state_lines()), 3);
        screen.row("data on", claims::tested_shards(&self.overview.claims), 2);
        let changed: Vec<String> =
            promise::changed_settings(self.results).map(|(setting, _)| setting).collect();
        screen.row(
            "settings",
            (!changed.is_empty()).then(|| format!("not default: {}", changed.join(", "))),
            4,
        );
        if !self.never_began() && self.results.has_workload() {
            self.write_checks(&mut screen, explanation);
            self.write_service(&mut screen);
        }
        screen.row("next", explanation.next_step.clone(), 4);
        if let Some(report) = self.report {
            screen.verbatim("report", &[visible(report).into_owned()]);
        }
        if let Some(command) = self.results.rerun() {
            screen.verbatim(
                "run again",
                &wrap_command(&visible_command(command), screen.width - screen.indent()),
            );
        }
        screen.row("how often", self.frequency(), 2);
        screen
    }

    /// Names the other kinds of violations. For scenarios, it names the script that is shown, and the other requests.
    fn write_other_cases(&self, screen: &mut Screen, explanation: &Explanation) {
        let cases = scenario_cases(self.results);
        let index = explanation.evidence.as_ref().map_or(0, |evidence| evidence.index);
        let Some(shown) = cases.get(index) else {
            return screen.row("also", explanation.other_kinds(), 12);
        };
        let script =
            self.report.map(|report| std::path::Path::new(report).with_file_name(script_name(shown)));
        let script =
            script.filter(|path| path.exists()).map(|path| visible(&path.to_string_lossy()).into_owned());
        screen.verbatim("script", script.as_slice());
        let others = cases
            .iter()
            .enumerate()
            .filter(|(at, it)| it.goes_with.is_none() && *at != shown.goes_with.unwrap_or(index));
        let line =
            |(_, case): (_, &Case)| format!("{}: {}, {}", case.anomaly, case.subject, scenarios::rate(case));
        screen.row("also", limited(others.map(line).collect()), 2);
    }

    fn write_verdict(&self, screen: &mut Screen) {
        let mark = self.mark();
        let verdict = format!("{} {}", mark.icon, mark.word.to_uppercase());
        let (title, code) = (self.results.title(), format!("(exit code {})", self.results.exit_code));
        let rest = format!("  {}  {code}", visible(&title));
        let styled = screen.styled(&format!("1;{}", mark.color), &verdict);
        screen.out.push_str(&styled);
        if columns(&verdict) + columns(&rest) <= screen.width {
            let _ = writeln!(screen.out, "{rest}");
        } else {
            let _ = writeln!(screen.out, "  {code}");
            screen.paragraph("  ", &title, 1);
        }
    }

    fn write_checks(&self, screen: &mut Screen, explanation: &Explanation) {
        let results = self.results;
        // The claims of a run say the same, unless a checker has more to say than `valid`.
        let has_claims = !self.overview.claims.is_empty();
        screen.row("checkers", self.checker_lines(has_claims), 2);
        let is_said = |text: &str| {
            let mut said = explanation.notes.iter().chain([&explanation.sentence]);
            said.any(|it| it.to_lowercase().contains(text.to_lowercase().trim_end_matches('.')))
        };
        let mut notes =
            results.checkers.0.iter().filter_map(|(_, result)| result.details.get("note")?.as_str());
        screen.row("note", notes.find(|note| !is_said(note)).map(str::to_owned), 3);

        let coverage = &results.coverage;
        if results.stopped_at_proof() {
            let injected = coverage.faults.iter().filter(|fault| fault.installed > 0);
            let lines =
                injected.map(|it| format!("{}: {} injected", self.fault_name(&it.class), it.installed));
            return screen.row("faults", limited(lines.collect()), 2);
        }
        let verdict = match coverage.verdict {
            CoverageVerdict::Sufficient => "sufficient".to_owned(),
            CoverageVerdict::Thin if is_said(&coverage.reason) => "insufficient".to_owned(),
            CoverageVerdict::Thin => format!("insufficient: {}", coverage.reason),
        };
        let reach = self.overview.reach.phrases();
        match coverage.verdict {
            CoverageVerdict::Sufficient => {
                screen.row("coverage", [[vec![verdict], reach].concat().join("; ")], 4)
            }
            CoverageVerdict::Thin => {
                screen.row("coverage", [verdict], 2);
                screen.row("", (!reach.is_empty()).then(|| reach.join("; ")), 4);
            }
        }
        let has_all = screen.detail.has_all_faults;
        let faults = coverage.faults.iter().filter(|fault| has_all || is_irregular(fault)).map(|fault| {
            fault_line(&self.fault_name(&fault.class), fault, Served::under(&fault.class, results))
        });
        screen.row("", limited(faults.collect()), if self.overview.is_run { 3 } else { 1 });
    }

    /// Counts the jobs that were left or repeated, which the promise may allow.
    fn jobs_line(&self) -> Option<String> {
        let details = &self.results.checker("jobs")?.details;
        let count = |name: &str| details.get(&format!("{name}_count"))?.as_u64();
        let unproven = count("unproven").filter(|count| *count > 0);
        let unproven = unproven.map(|count| format!(", {count} unproven")).unwrap_or_default();
        Some(format!(
            "{} finished, {} unfinished{unproven}, {} started more than once",
            count("finished")?,
            count("unfinished")?,
            count("repeated")?
        ))
    }

    /// Returns one line for each verdict, the worst first.
    fn checker_lines(&self, has_claims: bool) -> Vec<String> {
        let line = |(icon, verdict)| {
            let all = self.results.shown_checkers();
            let names: Vec<String> = all
                .filter(|(name, result)| name != HARNESS && result.verdict == verdict)
                .map(|(name, _)| name.clone())
                .collect();
            (!names.is_empty()).then(|| format!("{icon} {verdict}: {}", names.join(", ")))
        };
        [('✕', Verdict::Invalid), ('?', Verdict::Unknown), ('✓', Verdict::Valid)]
            .into_iter()
            .filter(|(_, verdict)| !has_claims || *verdict != Verdict::Valid)
            .filter_map(line)
            .collect()
    }

    fn write_service(&self, screen: &mut Screen) {
        let effort = self.results.stats.effort.filter(|effort| effort.share() >= NOTABLE_CPU_SHARE);
        screen.row("operations", [self.operations_line()], 2);
        screen.row(
            "",
            effort.map(|it| format!("the harness used {:.0} % of {} cores", 100.0 * it.share(), it.cores)),
            1,
        );
        screen.row("scenarios", scenarios::lines_of_run(self.results), 3);
        screen.row("jobs", self.jobs_line(), 2);
        screen.row("limits", self.limit_lines(), 2);
        // These would push a violation off the screen, and an injected fault explains them.
        let is_about_limit = self.results.headline.as_ref().is_some_and(|it| it.checker == LIMITS);
        let is_brief =
            self.results.verdict == Verdict::Invalid && !self.overview.faults.is_empty() && !is_about_limit;
        let Detail { outages, errors, .. } = screen.detail;
        if !is_brief && outages > 0 {
            screen.row("outages", self.outage_lines(outages), 3);
        } else if let count @ 1.. = self.overview.outage_count() {
            // A limit is about the whole service, so its figure can be lower.
            let longest = self.overview.outages.iter().max_by_key(|outage| outage.to - outage.from);
            let has_limits = self.results.checker(LIMITS).is_some();
            let part =
                longest.filter(|_| has_limits).map(|it| format!(" ({})", it.affected())).unwrap_or_default();
            screen.row(
                "outages",
                [format!("{count}, at most {:.1} s long{part}", self.overview.longest_outage())],
                1,
            );
        }
        if is_brief {
            return;
        }
        screen.row("no fault", self.unexplained_line(), 2);
        screen.row("errors", self.error_lines().into_iter().take(errors), 3);
        // The explanation reports a failed recovery.
        if self.results.recovery.recovered == Some(true) {
            screen.row("recovery", self.recovery_line(), 2);
        }
    }
}

fn write_explanation(screen: &mut Screen, explanation: &Explanation, promise: Option<String>) {
    for line in screen.wrapped(&explanation.title, 2, 2) {
        let line = screen.styled("1", &line);
        let _ = writeln!(screen.out, "  {line}");
    }
    screen.paragraph("  ", &paragraph(explanation), 8);
    for note in promise.iter().chain(&explanation.notes) {
        screen.paragraph("  ", note, 4);
    }
    if !explanation.log_tail.is_empty() {
        screen.paragraph("  ", &format!("The end of the {}:", explanation.log_name()), 1);
    }
    for line in &explanation.log_tail[explanation.log_tail.len().saturating_sub(QUOTED_LINES)..] {
        screen.paragraph("  | ", line, 3);
    }
    let width = screen.width - 2;
    for lines in [explanation.request_lines(width), explanation.comparison_lines(width)] {
        screen.out.extend(lines.first().map(|_| '\n'));
        screen.out.extend(lines.iter().map(|line| format!("  {line}\n")));
    }
    screen.out.push('\n');
}

fn limited(mut lines: Vec<String>) -> Vec<String> {
    let others = lines.split_off(lines.len().min(MAX_LISTED)).len();
    lines.extend((others > 0).then(|| format!("… and {others} more in the report")));
    lines
}

/// Returns whether a fault of this class was not injected or not healed as planned.
fn is_irregular(fault: &FaultCoverage) -> bool {
    fault.skipped + fault.indeterminate > 0 || fault.healed < fault.installed || !fault.reasons.is_empty()
}

fn fault_line(name: &str, fault: &FaultCoverage, served: Option<Served>) -> String {
    let mut line = format!("{name}: {} injected, {} healed", fault.installed, fault.healed);
    for (count, what) in [(fault.skipped, "skipped"), (fault.indeterminate, "indeterminate")] {
        if count > 0 {
            let _ = write!(line, ", {count} {what}");
        }
    }
    if let Some(Served { ok, changes }) = served {
        let plural = if changes == 1 { "" } else { "s" };
        let _ = write!(line, ", {ok} served meanwhile ({changes} change{plural})");
    }
    // The restarts of a rolling fault have the class `terminate`.
    if !fault.requested && !name.contains("(rolling-") {
        line.push_str(", not requested");
    }
    if let Some(reason) = fault.reasons.first() {
        // Versions up to 0.3 stored the whole error of a failed restart.
        let reason = StartFailure::of_server(reason).map_or(reason.clone(), |failure| failure.title);
        let _ = write!(line, " ({reason})");
    }
    line
}
