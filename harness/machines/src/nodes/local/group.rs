//! The processes of a node, and the faults on all of them or on one.

use std::time::Duration;

use clock::ClockFault;
use futures_util::future::{BoxFuture, FutureExt, join_all};
use serde_json::{Map, Value as Json};
use targets::target::Launch;
use tokio::sync::watch;
use tokio::time::Instant;

use super::supervised::{Outcome, Pause, Supervised, not_running};
use crate::nodes::clocks::{AttachLock, ServerClock};
use crate::nodes::node::{Answer, Limits, ProcessAction, ServerState, Survey, exit_of};
use crate::nodes::throttle::Throttle;

/// The number of queued tasks that will kill the node's processes. Any of them ends a grace period.
type PendingKills = watch::Sender<usize>;

#[derive(Default)]
pub(super) struct Group {
    /// In start order. A process that has ended stays until its next start.
    pub(super) all: Vec<Supervised>,
    /// How often the whole node was stopped.
    pub(super) stops: u64,
    /// The throttle's share of running time, which also applies after a restart.
    pub(super) share: Option<f64>,
    /// The active clock fault, which also applies after a restart.
    pub(super) clock_fault: Option<ClockFault>,
    pub(super) clock_lock: AttachLock,
}

impl Group {
    pub(super) fn running(&self) -> impl Iterator<Item = &Supervised> {
        self.all.iter().filter(|it| it.is_running())
    }

    /// Runs `task` on all running processes concurrently.
    async fn each(&mut self, task: impl Fn(&mut Supervised) -> BoxFuture<'_, Outcome>) -> Outcome {
        let (mut names, mut tasks) = (Vec::new(), Vec::new());
        for process in self.all.iter_mut().filter(|it| it.is_running()) {
            names.push(process.name.clone());
            tasks.push(task(process));
        }
        let outcomes = join_all(tasks).await;
        combined(names.into_iter().zip(outcomes).collect())
    }

    pub(super) async fn kill(&mut self) -> Outcome {
        // No process may react to the death of another.
        self.running().for_each(Supervised::freeze);
        let killed = self.each(|it| it.kill().boxed()).await;
        self.note_stop(killed)
    }

    /// Shuts the processes down in reverse start order, within one grace period.
    pub(super) async fn terminate(&mut self, grace_ms: u64, kills: &PendingKills) -> Outcome {
        let (began, mut outcomes) = (Instant::now(), Vec::new());
        for process in self.all.iter_mut().rev() {
            if process.is_running() {
                let left = Duration::from_millis(grace_ms).saturating_sub(began.elapsed());
                outcomes.push((process.name.clone(), process.terminate(grace_period(left, kills)).await));
            }
        }
        self.note_stop(combined(outcomes))
    }

    /// Makes the next start examine the data directory again.
    pub(super) fn forget_init(&mut self) {
        self.all.retain(|it| !it.state().has_initialized());
    }

    fn note_stop(&mut self, outcome: Outcome) -> Outcome {
        self.stops += u64::from(!matches!(outcome, Ok(Answer::Nothing(_))));
        outcome
    }

    pub(super) async fn pause(&mut self) -> Outcome {
        self.each(|it| it.pause(Pause::Node).boxed()).await
    }

    pub(super) async fn resume(&mut self) -> Outcome {
        self.each(|it| it.resume(Pause::Node).boxed()).await
    }

    pub(super) async fn throttle(&mut self, share: f64) -> Outcome {
        // Clear this first, so that a healed or failed fault never applies to a restarted server.
        self.share = None;
        let answer = self.each(move |it| it.throttle(share).boxed()).await?;
        self.share = (share < 1.0 && matches!(answer, Answer::Done(_))).then_some(share);
        Ok(answer)
    }

    pub(super) async fn limit(&mut self, wanted: Limits) -> Outcome {
        let answer = self.each(move |it| std::future::ready(it.limit(wanted)).boxed()).await?;
        if matches!(answer, Answer::Cannot(_)) {
            self.each(|it| std::future::ready(it.limit(Limits::default())).boxed()).await?;
        }
        Ok(answer)
    }

    pub(super) async fn set_clock(&mut self, fault: Option<ClockFault>) -> Outcome {
        // Clear this first, so that a healed or failed fault never applies to a restarted server.
        let (before, lock) = (self.clock_fault.take(), self.clock_lock.clone());
        let outcome = self.each(move |it| it.set_clock(fault, lock.clone()).boxed()).await;
        match outcome {
            Ok(Answer::Done(_)) => self.clock_fault = fault,
            // A fault cannot begin on a stopped server, but it can replace an active one.
            Ok(Answer::Nothing(_)) => self.clock_fault = before.and(fault),
            Ok(Answer::Cannot(_)) | Err(_) => {}
        }
        if self.clock_fault.is_none() {
            self.all.iter_mut().for_each(|it| it.clock = None);
        }
        outcome
    }

    pub(super) fn clock_offset_ns(&self) -> i64 {
        self.running().find_map(|it| it.clock.as_ref()).map_or(0, ServerClock::offset_ns)
    }

    /// Injects or heals the fault of `step` on one process.
    pub(super) async fn act(
        &mut self,
        name: &str,
        step: u64,
        action: ProcessAction,
        kills: &PendingKills,
    ) -> Outcome {
        let Some(process) = self.all.iter_mut().find(|it| it.name == name) else { return not_running() };
        let ended = match action {
            ProcessAction::Release => {
                process.held_by.take_if(|holder| *holder == step);
                if !process.pauses.contains(&Pause::Step(step)) {
                    return not_running();
                }
                let resumed = process.resume(Pause::Step(step)).await?;
                // The node may have been slowed down during the pause.
                if let Some(share) = self.share.filter(|_| process.throttle.is_none() && !process.is_paused())
                {
                    process.throttle = Some(Throttle::start(process.process.handle(), share)?);
                }
                return Ok(resumed);
            }
            _ if !process.is_running() => return not_running(),
            ProcessAction::Pause if process.is_paused() => {
                return Ok(Answer::Nothing("the process is already paused".to_owned()));
            }
            ProcessAction::Pause => return process.pause(Pause::Step(step)).await,
            ProcessAction::Kill => process.kill().await,
            ProcessAction::Terminate { grace_ms } => {
                process.terminate(grace_period(Duration::from_millis(grace_ms), kills)).await
            }
        };
        process.held_by = (!matches!(ended, Ok(Answer::Nothing(_)))).then_some(step);
        ended
    }

    pub(super) fn survey(&self) -> Survey {
        Survey { stops: self.stops, processes: self.all.iter().map(Supervised::state).collect() }
    }

    /// Describes the node as one server, which runs only if all of its processes do.
    pub(super) fn server_state(&self) -> ServerState {
        let mut all = self.survey().processes;
        all.retain(|it| !it.has_initialized());
        let Some(main) = all.iter().min_by_key(|it| it.name != Launch::SERVER) else {
            return ServerState::default();
        };
        // A crash must not be hidden by a requested exit.
        let ended = all.iter().filter(|it| !it.seen.running).min_by_key(|it| it.seen.ended_by_us);
        ServerState {
            pid: main.seen.pid,
            running: ended.is_none(),
            stopped: all.iter().any(|it| it.seen.stopped),
            end: ended.and_then(|it| Some(exit_of(&it.name, it.seen.end.as_ref()?))),
            ended_by_us: ended.unwrap_or(main).seen.ended_by_us,
        }
    }
}

async fn grace_period(length: Duration, kills: &PendingKills) {
    let _ = tokio::time::timeout(length, kills.subscribe().wait_for(|pending| *pending > 0)).await;
}

/// Returns the first error or refusal. Otherwise the evidence is the server's, with that of the other
/// processes under `other_processes`.
fn combined(outcomes: Vec<(String, Outcome)>) -> Outcome {
    let (mut done, mut otherwise) = (Map::new(), not_running()?);
    for (name, outcome) in outcomes {
        match outcome? {
            Answer::Done(evidence) => drop(done.insert(name, evidence)),
            _ if matches!(otherwise, Answer::Cannot(_)) => {}
            answer => otherwise = answer,
        }
    }
    if done.is_empty() || matches!(otherwise, Answer::Cannot(_)) {
        return Ok(otherwise);
    }
    let mut evidence = done.remove(Launch::SERVER).unwrap_or_default();
    if !done.is_empty() {
        evidence["other_processes"] = Json::Object(done);
    }
    Ok(Answer::Done(evidence))
}
