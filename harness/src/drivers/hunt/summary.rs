//! Prints the end of a hunt.

use std::path::Path;

use machines::exit::{self, Exit};
use machines::output::{self, display_path, print_json};
use results::internal::{Cell, Finding, Hunt, TO_ACCEPT};
use results::text::{shorten, visible};
use serde_json::json;

use crate::drivers::suite::job_summary::JobSummary;
use crate::drivers::suite::stored::{PAGE, SUMMARY};

const MAX_SENTENCE_CHARS: usize = 300;
/// The page has the rest.
const MAX_NAMES: usize = 8;
const MAX_SYMPTOMS: usize = 3;

/// How much to print.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Form {
    Summary,
    Verdict,
    Json,
}

/// Prints the results, appends them to the job summary, and returns the exit code.
pub(crate) fn print(hunt: &Hunt, dir: &Path, form: Form) -> Exit {
    JobSummary::open().append(|| hunt.markdown());
    match form {
        Form::Summary => output::out(summary(&with_paths_from_here(hunt, dir), dir)),
        Form::Verdict => {
            hunt.damage_lines().iter().for_each(|line| output::out(visible(line)));
            output::out(format_args!("{}: {}", hunt.verdict(), hunt.effort()));
        }
        Form::Json => {
            let mut object = json!(hunt);
            object["directory"] = display_path(dir).into();
            print_json(&object);
        }
    }
    exit::with_code(hunt.exit_code)
}

/// A hunt stores folders relative to its own directory, but a printed path must open from the working directory.
fn with_paths_from_here(hunt: &Hunt, dir: &Path) -> Hunt {
    let mut hunt = hunt.clone();
    let of_findings = hunt.findings.iter_mut().map(|finding| &mut finding.folder);
    let of_cut_off_runs = hunt.cut_off_runs.iter_mut().map(|run| &mut run.folder);
    let of_warning = hunt.excused_assertion.iter_mut().map(|run| &mut run.folder);
    for folder in of_findings.chain(of_cut_off_runs).chain(of_warning).flatten() {
        *folder = display_path(&dir.join(folder.as_str()));
    }
    hunt
}

/// Names the first of the findings that are listed under another, and counts the rest.
fn symptoms(lead: &Finding, related: &[&Finding]) -> String {
    // Beside an anomaly, a crash or an error in a log says more than another anomaly.
    let of_other_kinds = related.iter().filter(|other| other.kind() != lead.kind());
    let of_its_kind = related.iter().filter(|other| other.kind() == lead.kind());
    let first = of_other_kinds.chain(of_its_kind).take(MAX_SYMPTOMS);
    let names = Vec::from_iter(first.map(|other| other.fingerprint.as_str()));
    let more = match related.len() - names.len() {
        0 => String::new(),
        count => format!("; and {count} more"),
    };
    format!("{}{more} (probably the same defect)", names.join("; "))
}

fn summary(hunt: &Hunt, dir: &Path) -> String {
    let text = |prefix: &str, indent, text: &str| output::wrapped(prefix, indent, &visible(text));
    let row = |label: &str, value: &str| text(&format!("  {label:<10} "), 13, value);
    let mut lines = Vec::from_iter(hunt.damage_lines().iter().map(|line| text("", 0, line)));
    let share = hunt.share_of_plan().map(|share| format!("; {share}")).unwrap_or_default();
    lines.push(text(
        "",
        2,
        &format!("{}: {} (exit code {}){share}", hunt.target, hunt.verdict(), hunt.exit_code),
    ));
    lines.push(text("  ", 2, &hunt.effort()));
    lines.extend(hunt.doubt().map(|doubt| text("  ", 2, &doubt)));
    for (finding, related) in hunt.listed() {
        lines.push(format!("\n{}", text(&format!("{} ", finding.sign()), 2, &finding.fingerprint)));
        let account = finding.remark().unwrap_or_else(|| shorten(&finding.sentence, MAX_SENTENCE_CHARS));
        lines.push(text("  ", 2, &account));
        lines.extend(finding.caveat().map(|caveat| text("  ", 2, caveat)));
        lines.push(row("seen in", &hunt.frequency(finding)));
        if !related.is_empty() {
            lines.push(row("also", &symptoms(finding, &related)));
        }
        lines.extend(finding.shrinking().map(|shrunk| row("shrunk", shrunk)));
        lines.push(output::wrapped_command("  run again  ", 15, &visible(&finding.rerun)));
        if let Some(folder) = &finding.folder {
            lines.push(format!("  files      {}", visible(folder)));
        }
    }
    if let Some(entries) = hunt.wanted_entries() {
        lines.push(format!("\n{TO_ACCEPT}\n\n{entries}"));
    }
    if let count @ 1.. = hunt.further_entry_count() {
        let advice = format!("Each symptom under \"also\" needs an entry too. Copy {count} more from");
        lines.push(format!("\n{}", text("", 2, &format!("{advice} {}", display_path(&dir.join(SUMMARY))))));
    }
    let width =
        hunt.workloads.iter().map(|name| name.chars().count()).max().unwrap_or(0).max("workload".len());
    lines.push(format!("\n{:width$}     runs    faults  operations  fault varieties", "workload"));
    for workload in &hunt.workloads {
        let Cell { runs, faults, operations, .. } = hunt.cell(workload, Hunt::ANY);
        let reached = hunt.varieties.iter().filter(|variety| hunt.cell(workload, variety).runs > 0).count();
        lines.push(format!(
            "{:width$} {runs:8} {faults:9} {operations:11}  {reached} of {}",
            visible(workload),
            hunt.varieties.len()
        ));
    }
    lines.extend(hunt.remarks().iter().map(|line| text("", 2, &visible(line))));
    lines.extend(hunt.coverage().iter().map(|line| text("", 2, line)));
    for (label, names) in hunt.gaps() {
        let more = names
            .len()
            .checked_sub(MAX_NAMES + 1)
            .map(|more| format!(" and {} more", more + 1))
            .unwrap_or_default();
        lines.push(text(
            "",
            2,
            &format!("{label}: {}{more}", names[..names.len().min(MAX_NAMES)].join(", ")),
        ));
    }
    lines.push(format!("report: {}", visible(&display_path(&dir.join(PAGE)))));
    lines.join("\n")
}
