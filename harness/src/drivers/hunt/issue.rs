//! Writes `ISSUE.md`, the report of a finding for the maintainers of a system.

use std::collections::BTreeSet;
use std::path::Path;

use checkers::History;
use results::explanation::Explanation;
use results::headline::quoted;
use results::internal::{Finding, escaped, fenced, reported_anomalies, with_clients};
use results::nemesis::events::{FromValue, ProofEvent, ServerEvent, WarningEvent, phase};
use results::nemesis::{NemesisLog, Outcome};
use results::run_results::RunResults;
use results::store::write_atomic;
use results::text::visible_lines;

use super::Hunter;
use crate::drivers::failure_search::shrink::case::CaseRun;
use crate::drivers::suite::shrunk::RUN;
use crate::engine::inputs::Index;

/// The anomalies that only the final reads can prove, so that healing has not undone them.
const LASTING: [&str; 3] = ["lost", "lost-write", "diverged"];
/// An unshrunk run can have hundreds of steps. The last ones are closest to the failure.
const MAX_STEPS: usize = 30;
const MAX_WARNINGS: usize = 20;

pub(super) struct Issue<'a> {
    pub(super) hunter: &'a Hunter<'a>,
    pub(super) finding: &'a Finding,
    pub(super) case_run: &'a CaseRun,
    pub(super) shrunk: Option<&'a str>,
    pub(super) aftermath: Option<String>,
}

/// Says whether the damage lasts after healing, or returns `None` if the run ended before that.
pub(super) fn aftermath(results: &RunResults, history: &History) -> Option<String> {
    let log = NemesisLog::of(history);
    let healed = log
        .phases
        .iter()
        .find(|it| it.name == phase::RECOVERY)
        .filter(|_| log.first::<ProofEvent>().is_none())?
        .time;
    let mut evidence =
        results.evidence().map(|(_, evidence)| evidence).filter(|_| results.headline.is_some());
    let late =
        evidence.find(|evidence| quoted(evidence).iter().any(|operation| operation.call_time >= healed));
    let lasting = reported_anomalies(results).into_iter().find(|name| LASTING.contains(&name.as_str()));
    let has_faults = log.attempts.iter().any(|attempt| attempt.outcome != Outcome::Skipped);
    let when = if has_faults { "After all faults were healed" } else { "After the load" };
    Some(match (results.recovery.recovered, late, lasting) {
        (Some(false), ..) => format!(
            "For as long as the run waited. {when}, the system did not recover within --recovery-limit: {}.",
            results.recovery.reason.trim_end_matches('.')
        ),
        (_, Some(evidence), _) => format!(
            "Yes. {when}: {}.",
            with_clients(evidence.sentence().trim_end_matches('.'), results, history)
        ),
        (_, _, Some(name)) => format!("Yes. The run has the anomaly {name}, which healing does not undo."),
        _ if log.crashes.iter().any(|crash| crash.time >= healed && crash.excuse.is_none()) => {
            format!("Yes. {when}, a server crashed.")
        }
        (None, ..) => "Not known: the run could not tell whether the system recovered.".to_owned(),
        (Some(true), ..) => format!(
            "Not as far as this run shows. {when}, every client was served, and the evidence has no later violation."
        ),
    })
}

impl Issue<'_> {
    pub(super) fn write(&self, folder: &Path) -> Result<(), Box<dyn std::error::Error>> {
        let unknown =
            "Not known: the run ended when the violation was proven. Add --keep-going to see what follows.";
        let blocks = [
            format!("# {}: {}", escaped(&self.hunter.hunt.target), escaped(&self.finding.fingerprint)),
            self.versions(),
            "## What was promised".to_owned(),
            self.promise() + &self.warnings(),
            "## What happened".to_owned(),
            self.events(),
            "## Steps".to_owned(),
            self.steps(),
            "## Does the damage last?".to_owned(),
            escaped(self.aftermath.as_deref().unwrap_or(unknown)),
            "## How to repeat it".to_owned(),
            self.repetition(folder),
        ];
        let text = blocks.iter().map(|block| block.trim_end()).collect::<Vec<_>>().join("\n\n") + "\n";
        Ok(write_atomic(folder, "ISSUE.md", text.as_bytes())?)
    }

    fn versions(&self) -> String {
        let log = NemesisLog::of(&self.case_run.history);
        let servers = log.marks_of::<ServerEvent>().filter_map(|mark| ServerEvent::from_value(&mark.value));
        let versions: BTreeSet<String> =
            servers.filter_map(|it| Some(format!("{} {}", it.product?, it.version?))).collect();
        let plan = self.case_run.results.plan();
        let system = match Vec::from_iter(versions).join(", ") {
            _ if self.hunter.base.repeats_exactly() => "simulated servers".to_owned(),
            versions if versions.is_empty() => "an unknown version".to_owned(),
            versions => versions,
        };
        let options = Some(plan.options.join(", "))
            .filter(|text| !text.is_empty())
            .map(|text| format!(" Options: {text}."));
        let bugs = Some(plan.bugs.join(", "))
            .filter(|text| !text.is_empty())
            .map(|text| format!(" Seeded bugs: {text}."));
        escaped(&format!(
            "Found by Stormglass {} in {system}.{}{}",
            env!("CARGO_PKG_VERSION"),
            options.unwrap_or_default(),
            bugs.unwrap_or_default()
        ))
    }

    fn promise(&self) -> String {
        let CaseRun { results, failure, .. } = self.case_run;
        let plan = results.plan();
        let workload = &plan.workload;
        let summary = workloads::by_name(workload)
            .map_or("is defined in a workload file", |entry| (entry.build)().summary());
        let settings = Some(plan.workload_options.join(", ")).filter(|text| !text.is_empty());
        let guarantee = match failure.is_anomaly() {
            // The summary of a workload names its strongest guarantee.
            true if let Some(text) = settings.as_ref().filter(|text| text.contains("promise=")) => {
                format!("The workload {workload} checks the guarantee that its options name ({text}).")
            }
            true => format!("The workload {workload} {summary}{}.", settings.map(|text| format!(" ({text})")).unwrap_or_default()),
            false => "The servers keep running, keep their own invariants, and serve again once all faults are healed.".to_owned(),
        };
        let faults = match self.finding.remark().filter(|_| self.finding.known.is_none()) {
            Some(remark) => format!("This finding is listed apart: {remark}."),
            None => "The test assumes that this holds under the faults below. Compare that with the system's documentation.".to_owned(),
        };
        escaped(&format!("{guarantee} {faults}"))
    }

    /// A warning can name an assumption on which the finding rests.
    fn warnings(&self) -> String {
        let log = NemesisLog::of(&self.case_run.history);
        let warnings =
            log.marks_of::<WarningEvent>().filter_map(|mark| WarningEvent::from_value(&mark.value));
        let distinct: BTreeSet<String> =
            warnings.map(|it| format!("\n\nWarning: {}", escaped(&it.text))).collect();
        distinct.into_iter().take(MAX_WARNINGS).collect()
    }

    fn events(&self) -> String {
        let CaseRun { results, history, failure, .. } = self.case_run;
        if failure.is_anomaly() {
            let explained = Explanation::of(results, history).markdown(results);
            // The later sections replace its command and its facts.
            return format!("#{}", explained.split("\n\nRun it again:").next().unwrap_or_default());
        }
        let excerpt = Some(&failure.excerpt).filter(|text| !text.trim().is_empty());
        let last = self.case_run.story.last().map_or("", |step| step.trim_start_matches("At the end: "));
        format!(
            "{}\n\n{}",
            escaped(last),
            excerpt.map(|text| fenced("text", visible_lines(text).trim_end())).unwrap_or_default()
        )
    }

    fn steps(&self) -> String {
        let story = &self.case_run.story;
        let omitted = story.len().saturating_sub(MAX_STEPS);
        let note = if omitted > 0 {
            format!("The report has the first {omitted} steps.\n\n")
        } else {
            String::new()
        };
        story
            .iter()
            .zip(1..)
            .skip(omitted)
            .fold(note, |text, (step, number)| format!("{text}{number}. {}\n", escaped(step)))
    }

    fn repetition(&self, folder: &Path) -> String {
        let case = self
            .shrunk
            .map_or("The case is not shrunk.".to_owned(), |shrunk| format!("The shrunk case has {shrunk}."));
        let mut text = format!(
            "Install the system and Stormglass, and run this in the folder. It says `not fixed` until the failure is gone.\n\n\
             {}\n{} The hunt first saw the failure in this run:\n\n{}\n\
             `run/report.html` shows the case, and `run/nodes/` has the logs; read them before you pass this on.",
            fenced("sh", "stormglass confirm ."),
            escaped(&case),
            fenced("sh", &visible_lines(&self.finding.rerun)),
        );
        let inputs = Index::read(&folder.join(RUN));
        if !inputs.named.is_empty() {
            text += " `run/inputs/` has copies of the target's files.";
        }
        for (file, reason) in inputs.withheld {
            text += &escaped(&format!(" The file {} is left out, because {reason}.", file.display()));
        }
        if self.finding.rerun.contains("***") {
            text += " Replace `***` in `case.toml` by your own secrets.";
        }
        text
    }
}
