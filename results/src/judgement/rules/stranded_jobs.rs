//! A job is stuck if only the run's own restart of a worker has freed it. The system gets no credit for that repair.

use checkers::evidence::Finding;
use checkers::internal::{JobEvent, JobPromise, JobState};

use checkers::{CheckResult, Evidence, History};

use crate::record::check_results::CheckerResults;
use crate::record::nemesis::NemesisLog;
use crate::record::parts::{StuckPartEvent, WorkerTestEvent};
use crate::text::words::{counted, list, moment};

pub(crate) const NAME: &str = "stranded-jobs";
const ANOMALY: &str = "stuck-job";

pub(crate) fn check(history: &History, log: &NemesisLog, checked: &CheckerResults) -> Option<CheckResult> {
    let promise = checked.0.iter().find_map(|(_, result)| result.details.get(JobPromise::DETAIL))?;
    // A worker that is stuck explains the jobs that it held.
    if *promise == serde_json::json!(JobPromise::AtMostOnce) || log.first::<StuckPartEvent>().is_some() {
        return None;
    }
    WorkerTestEvent::finished(log).find_map(|(start, end, test)| {
        let later = history.nemesis().filter(|(position, _)| *position > start.position);
        let reports = later.filter_map(|(_, event)| JobEvent::read(&event));
        // A skip finds that the job had its effect earlier.
        let done = reports.filter(|report| report.state == JobState::Done && test.stranded.contains(&report.job));
        let mut freed = Vec::from_iter(done.map(|report| report.job));
        freed.dedup();
        let job = *freed.first()?;
        let submission = history.operations().find(|it| it.invocation.value.as_int() == Some(job))?;
        let sentence = format!(
            "{} waited for the whole recovery limit beside idle workers, the first being job {job}. It was done only \
             after the run had stopped {} for a test, which ended at {}",
            counted(freed.len() as u64, "acknowledged job"),
            list(&test.stopped),
            moment(end.time)
        );
        let finding = Finding::new(history, ANOMALY, sentence, &[submission.call]);
        Some(CheckResult::invalid("counting", vec![Evidence::Finding(finding)]))
    })
}
