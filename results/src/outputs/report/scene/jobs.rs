//! Selects the life of one job: its submissions, its attempts, and how long it stayed unfinished.

use checkers::evidence::QuotedOperation;
use checkers::internal::{JobEvent, JobState, Particulars};
use checkers::{Evidence, History};
use serde_json::{Value as Json, json};

use super::source::Source;
use crate::record::evidence::{anomaly, quoted};
use crate::record::hash::FastMap;

/// A job that is retried for ever shows only its first attempts, and those of the evidence.
const MAX_DRAWN: usize = 12;

/// The events of the jobs that have evidence. One pass finds them all, because a history can have millions.
pub(super) struct Lives<'h>(FastMap<i64, Life<'h>>);

#[derive(Default)]
struct Life<'h> {
    /// The positions of the invocations.
    submissions: Vec<usize>,
    attempts: Vec<Attempt<'h>>,
}

struct Attempt<'h> {
    /// The latest report.
    report: JobEvent<&'h str>,
    start: usize,
    end: Option<usize>,
}

impl<'h> Lives<'h> {
    pub(super) fn of(history: &'h History, jobs: impl Iterator<Item = i64>) -> Self {
        let mut lives: FastMap<i64, Life<'h>> = jobs.map(|job| (job, Life::default())).collect();
        if lives.is_empty() {
            return Lives(lives);
        }
        for (position, event) in history.events().enumerate() {
            if let Some(report) = JobEvent::read(&event) {
                lives.entry(report.job).and_modify(|life| life.add(position, report));
            } else if let Some(job) =
                event.value.as_int().filter(|_| event.is_invoke() && event.f == "submit")
            {
                lives.entry(job).and_modify(|life| life.submissions.push(position));
            }
        }
        Lives(lives)
    }

    pub(super) fn scene(
        &self,
        source: &Source<'_>,
        evidence: &Evidence,
        particulars: &Particulars,
    ) -> Option<Json> {
        let job = particulars.job?;
        let life = self.0.get(&job)?;
        let is_unquoted = |call: &&usize| quoted(evidence).iter().all(|it| it.call != **call);
        let repeats = life.submissions.iter().filter(is_unquoted);
        let total = quoted(evidence).len() + repeats.clone().count();
        let repeats = repeats.take(MAX_DRAWN).map(|call| QuotedOperation::at(source.history, *call, false));
        let operations: Vec<Json> =
            quoted(evidence).iter().cloned().chain(repeats).map(|it| drawn(source, &it, job)).collect();

        let is_evidence = |attempt: &Attempt<'_>| particulars.reports.contains(&attempt.start);
        let shown =
            life.attempts.iter().enumerate().filter(|(index, it)| *index < MAX_DRAWN || is_evidence(it));
        let attempts: Vec<Json> = shown
            .map(|(index, attempt)| {
                json!({
                    "number": index + 1,
                    "node": source.node(attempt.report.node),
                    "from": source.at(attempt.start),
                    "to": attempt.end.map(|end| source.at(end)),
                    "state": attempt.report.state,
                    "is_evidence": is_evidence(attempt),
                })
            })
            .collect();
        // Stored results may lie beside a truncated history.
        if operations.is_empty() && attempts.is_empty() {
            return None;
        }
        let job = json!({
            "id": job.to_string(),
            "attempts": attempts,
            "total": life.attempts.len(),
            "wait": wait(source, evidence, particulars),
        });
        Some(json!({"operations": operations, "total": total, "gap": null, "job": job}))
    }
}

impl<'h> Life<'h> {
    fn add(&mut self, position: usize, report: JobEvent<&'h str>) {
        if report.state == JobState::Started {
            self.attempts.push(Attempt { report, start: position, end: None });
        } else if let Some(attempt) = self.attempts.iter_mut().rfind(|it| it.report.attempt == report.attempt)
        {
            attempt.report = report;
            attempt.end = Some(position);
        }
    }
}

/// Of a `pending` or an `effects`, only whether it lists this job matters.
fn drawn(source: &Source<'_>, operation: &QuotedOperation, job: i64) -> Json {
    let mut drawn = source.drawn(operation, "context");
    let answer = operation.ret.and_then(|ret| source.history.get(ret)?.value.as_list());
    if let Some(mut ids) = answer.filter(|_| matches!(operation.f.as_str(), "pending" | "effects")) {
        let verb = if ids.any(|id| id.as_int() == Some(job)) { "has" } else { "lacks" };
        drawn["text"] = format!("{} {verb} {job}", operation.f).into();
    }
    drawn
}

/// Returns the time for which the job was acknowledged and unfinished, if that is the violation.
fn wait(source: &Source<'_>, evidence: &Evidence, particulars: &Particulars) -> Option<Json> {
    let acknowledged = quoted(evidence).first()?.ret?;
    let (end, is_finished) = match anomaly(evidence) {
        "late-job" => (*particulars.reports.last()?, true),
        "lost-job" | "stuck-job" => (source.history.len(), false),
        _ => return None,
    };
    Some(json!({"from": source.at(acknowledged), "to": source.at(end), "is_finished": is_finished}))
}
