//! Turns the reports of the workers into requests, so that a service is down if it accepts jobs but finishes none.

use std::collections::{BTreeSet, HashMap, HashSet};

use checkers::internal::{JobEvent, JobState, cold};

use super::Run;
use crate::evidence::service::{Kind, Request};
use crate::record::nemesis::Outcome;

/// The end of a job that no worker finished.
pub(super) const NEVER: u64 = u64::MAX;

pub(super) struct Jobs<'h> {
    /// Each job from its acknowledgement until it was finished, and its successful attempts. They are in order.
    /// Behind a backlog, only the attempts show that the workers serve.
    pub(super) requests: Vec<Request<'h>>,
    /// How long the workers may finish no job although they work, because a job takes time or they poll.
    pub(super) usual_wait: u64,
    pub(super) workers: BTreeSet<&'h str>,
}

/// An attempt that finished its job.
struct Finish {
    job: i64,
    started: u64,
    time: u64,
}

impl<'h> Jobs<'h> {
    /// Returns `None` if no worker has reported.
    pub(super) fn of(run: &Run<'h>) -> Option<Self> {
        let (finishes, workers) = reports(run);
        if workers.is_empty() {
            return None;
        }
        let mut submissions: HashMap<i64, &Request<'h>> = HashMap::new();
        for request in run.service.requests() {
            let is_acknowledged = request.is_served() && request.kind == Some(Kind::Change);
            if let Some(job) = run.history.event(request.call).value.as_int().filter(|_| is_acknowledged) {
                // The service may drop a repeated submission.
                submissions.entry(job).or_insert(request);
            }
        }
        let mut requests = Vec::new();
        let mut finished = HashSet::new();
        // Every attempt lasts for the `duration` of a job, also if none was free of faults.
        let mut usual_wait = finishes.iter().map(|it| it.time.saturating_sub(it.started)).min().unwrap_or(0);
        let mut previous = 0;
        for Finish { job, started, time } in finishes {
            let mut waiting_since = started;
            if let Some(&submission) = submissions.get(&job) {
                requests.push(Request { from: started, to: time, is_timed: false, ..*submission });
                if finished.insert(job) {
                    let from = submission.to.min(time);
                    requests.push(Request { from, to: time, is_timed: true, ..*submission });
                    waiting_since = started.min(from.max(previous));
                }
            }
            if !has_fault(run, waiting_since, time) {
                usual_wait = usual_wait.max(time.saturating_sub(waiting_since));
            }
            previous = time;
        }
        for (_, &submission) in submissions.iter().filter(|(job, _)| !finished.contains(*job)) {
            requests.push(Request { from: submission.to, to: NEVER, is_timed: true, ..*submission });
        }
        cold::sort_by_key(&mut requests, |request| (request.from, request.call));
        Some(Jobs { requests, usual_wait, workers })
    }
}

fn reports<'h>(run: &Run<'h>) -> (Vec<Finish>, BTreeSet<&'h str>) {
    let mut starts = HashMap::new();
    let mut finishes = Vec::new();
    let mut workers = BTreeSet::new();
    for (_, event) in run.history.nemesis() {
        let Some(JobEvent { job, attempt, node, state }) = JobEvent::read(&event) else { continue };
        workers.insert(node);
        if state == JobState::Started {
            starts.insert(attempt, event.time);
        } else if let Some(started) = starts.remove(&attempt)
            && matches!(state, JobState::Done | JobState::Skipped)
        {
            finishes.push(Finish { job, started, time: event.time });
        }
    }
    (finishes, workers)
}

fn has_fault(run: &Run<'_>, from: u64, to: u64) -> bool {
    let mut installed = run.log.attempts.iter().filter(|it| it.outcome != Outcome::Skipped);
    installed.any(|it| it.time <= to && it.heal.as_ref().is_none_or(|heal| heal.time >= from))
}
