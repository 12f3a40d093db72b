//! A node that is a container or a pod. Its platform stops and starts it, and its agents do the rest.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use clock::ClockFault;
use disk::PowerFailure;
use futures_util::future::select_all;
use serde_json::{Value as Json, json};
use targets::internal::RestartPolicy;
use targets::internal::attached::{Activity, Invocation};
use targets::target::Launch;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::AttachError;
use super::life::Life;
use super::member_log::{MemberLog, append};
use super::platform::{Duty, Member, Platform};
use super::prerequisites::Prerequisites;
use super::sidecar::{Attachment, MAX_STARTS, Sidecar};
use crate::agent::AgentNode;
use crate::backend::docker::AGENT_LOG;
use crate::nodes::cluster::futures_all;
use crate::nodes::local::{NO_SERVER, log_answer};
use crate::nodes::node::{LOG, MemberTask, ProcessAction, ProcessState, Survey};
use crate::nodes::process::{log_tail, log_tail_before};
use crate::nodes::{Answer, Crashed, Node, NodeError, NodeLoss, OnCrash, ServerState, Task};

/// How long a task waits for an agent that is being attached. At each start, the host of a pod may pull the image.
const AGENT_LIMIT: Duration = Duration::from_secs(190).saturating_mul(MAX_STARTS);
/// How long the platform may take to report an end that a fault has caused.
const END_LIMIT: Duration = Duration::from_secs(20);
/// The same for a pod that is deleted, beyond its grace period.
const DELETION_LIMIT: Duration = Duration::from_secs(120);
/// How long the platform may take to start a container. Docker waits up to a minute before a restart.
const START_LIMIT: Duration = Duration::from_secs(90);
/// The kubelet waits up to five minutes.
const BACKOFF_LIMIT: Duration = Duration::from_secs(330);
/// A container that has failed this often before the test will not become ready.
const MAX_FIRST_STARTS: i32 = 8;
/// The last output of a container arrives up to this long after its end is reported.
const LOG_DELAY: Duration = Duration::from_millis(300);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const NO_AGENT: &str = "no agent sees its processes; for pods, give --agent-image";

pub(super) struct AttachedNode {
    pub(super) name: String,
    dir: PathBuf,
    platform: Arc<dyn Platform>,
    member: watch::Receiver<Member>,
    restart: Option<RestartPolicy>,
    pub(super) life: watch::Sender<Life>,
    pub(super) prerequisites: OnceLock<Prerequisites>,
    sidecars: Vec<Sidecar>,
    /// The clock fault, which outlasts a restart.
    clock: Mutex<Option<ClockFault>>,
    /// Locked while the platform stops, starts or replaces the member.
    changing: tokio::sync::Mutex<()>,
}

impl AttachedNode {
    pub(super) fn new(
        name: &str,
        dir: &Path,
        platform: Arc<dyn Platform>,
        member: watch::Receiver<Member>,
        restart: Option<RestartPolicy>,
    ) -> Self {
        let mut life = Life::default();
        life.update(member.borrow().clone(), restart);
        AttachedNode {
            name: name.to_owned(),
            dir: dir.to_owned(),
            sidecars: platform.duties(name).into_iter().map(Sidecar::new).collect(),
            platform,
            member,
            restart,
            life: watch::Sender::new(life),
            prerequisites: OnceLock::new(),
            clock: Mutex::default(),
            changing: tokio::sync::Mutex::default(),
        }
    }

    /// Starts to follow the member. `changed` is notified whenever it or one of its agents changes.
    pub(super) fn begin(
        self: &Arc<Self>,
        tasks: &mut JoinSet<()>,
        on_crash: &OnCrash,
        changed: &Arc<Notify>,
    ) {
        let node = Arc::clone(self);
        let on_crash = Arc::clone(on_crash);
        let changed = Arc::clone(changed);
        append(&self.log(), b"");
        tasks.spawn(async move {
            let errors = node.dir.join(AGENT_LOG);
            let log = MemberLog::new(node.log());
            let sidecars = node.sidecars.iter().map(|sidecar| {
                sidecar.keep(&node.name, node.platform.as_ref(), node.member.clone(), &errors, &changed)
            });
            tokio::join!(
                node.follow(&log, &on_crash, &changed),
                node.platform.copy_logs(&node.name, node.member.clone(), &log),
                node.keep_clock(),
                futures_all(sidecars),
            );
        });
    }

    fn log(&self) -> PathBuf {
        self.dir.join(LOG)
    }

    async fn follow(&self, output: &MemberLog, on_crash: &OnCrash, changed: &Notify) {
        let mut members = self.member.clone();
        let mut reports = JoinSet::new();
        // The length of the log at the latest restart.
        let restart_offset = Arc::new(AtomicU64::new(0));
        loop {
            let own_offset = restart_offset.load(Relaxed);
            let member = members.borrow_and_update().clone();
            let mut unexpected = None;
            self.life.send_modify(|life| {
                let starts = life.starts;
                unexpected = life.update(member, self.restart).filter(|_| life.is_under_test);
                if life.starts > starts.max(1) {
                    restart_offset.store(self.log().metadata().map_or(0, |log| log.len()), Relaxed);
                    append(
                        &self.log(),
                        format!("stormglass: start {} of {}\n", life.starts, self.name).as_bytes(),
                    );
                }
            });
            changed.notify_one();
            if let Some(end) = unexpected {
                let name = self.name.clone();
                let log = self.log();
                let on_crash = Arc::clone(on_crash);
                let restart_offset = Arc::clone(&restart_offset);
                let output = output.clone();
                let lives = self.life.subscribe();
                reports.spawn(async move {
                    sleep(LOG_DELAY).await;
                    let now = lives.borrow().clone();
                    let successor = output.beginning_of(&now.member.life).filter(|_| now.starts > end.start);
                    let tail = match restart_offset.load(Relaxed) {
                        offset if offset > own_offset => log_tail_before(&log, offset, successor),
                        _ => log_tail(&log),
                    };
                    on_crash(&name, &Crashed { pid: end.start, process: None, cause: end.cause }, &tail);
                });
            }
            while reports.try_join_next().is_some() {}
            if members.changed().await.is_err() {
                return;
            }
        }
    }

    /// Gives each new agent the clock fault.
    async fn keep_clock(&self) {
        let Some(sidecar) = self.sidecar(|duty| duty.processes) else { return };
        let mut attachments = sidecar.attachment.subscribe();
        while attachments.changed().await.is_ok() {
            let fault = *self.clock.lock().unwrap_or_else(PoisonError::into_inner);
            let agent = sidecar.agent(&self.member.borrow());
            if let Some(agent) = agent.filter(|_| fault.is_some()) {
                let _ = agent.perform(Task::Clock(fault)).await;
            }
        }
    }

    fn sidecar(&self, has: fn(Duty) -> bool) -> Option<&Sidecar> {
        self.sidecars.iter().find(|sidecar| has(sidecar.duty))
    }

    pub(super) fn has_network_agent(&self) -> bool {
        self.sidecar(|duty| duty.network).is_some()
    }

    pub(super) fn network_agent(&self) -> Option<Arc<AgentNode>> {
        self.sidecar(|duty| duty.network)?.agent(&self.life.borrow().member)
    }

    /// Waits for the agent of a sidecar. Returns `None` if the member is down.
    async fn await_agent(&self, sidecar: &Sidecar) -> Result<Option<Arc<AgentNode>>, AttachError> {
        let deadline = Instant::now() + AGENT_LIMIT;
        loop {
            if let Some(error) = sidecar.attachment.borrow().error() {
                return Err(error);
            }
            let member = self.life.borrow().member.clone();
            let agent = sidecar.agent(&member);
            if agent.is_some() || sidecar.subject(&member).is_none() {
                return Ok(agent);
            }
            if Instant::now() >= deadline {
                return Err(AttachError::Failed(format!(
                    "{} got no agent within {} s",
                    self.name,
                    AGENT_LIMIT.as_secs()
                )));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) async fn await_first_agents(&self) -> Result<(), AttachError> {
        for sidecar in &self.sidecars {
            self.await_agent(sidecar).await?;
        }
        Ok(())
    }

    /// Fails if the server runs in another container of the pod than the one that process faults would hit.
    pub(super) async fn check_container_serves(&self, ports: &[u16]) -> Result<(), AttachError> {
        if self.life.borrow().member.is_named {
            return Ok(());
        }
        let Some(Answer::Done(seen)) = self.ask_present(Task::Member(MemberTask::Activity)).await else {
            return Ok(());
        };
        let seen: Activity = serde_json::from_value(seen).unwrap_or_default();
        let served = ports.iter().find(|port| seen.listening.contains(port));
        let Some(port) = served.filter(|port| seen.listening_elsewhere.contains(port)) else { return Ok(()) };
        Err(AttachError::Refused(format!(
            "the faults would miss the server of {}, because another container of the pod listens on port {port}; \
             name the server's container with --service NAME/CONTAINER",
            self.name
        )))
    }

    /// Makes the agents undo their faults. One that does not confirm it loses its lease.
    pub(super) async fn dismiss_agents(&self) {
        let agents =
            Vec::from_iter(self.sidecars.iter().filter_map(|sidecar| sidecar.agent(&self.member.borrow())));
        for result in futures_all(agents.iter().map(|agent| agent.shut_down())).await {
            if let Err(error) = result {
                tracing::warn!(%error, "an agent did not confirm its end");
            }
        }
    }

    pub(super) fn forget_agents(&self) {
        for sidecar in &self.sidecars {
            sidecar.attachment.send_replace(Attachment::Absent);
        }
    }

    /// Performs a task on the processes. If they end meanwhile, there was nothing to do.
    async fn on_processes(&self, task: Task) -> Result<Answer, AttachError> {
        let Some(sidecar) = self.sidecar(|duty| duty.processes) else {
            return Ok(Answer::Cannot(NO_AGENT.to_owned()));
        };
        let Some(agent) = self.await_agent(sidecar).await? else { return Ok(not_running()) };
        match agent.perform(task).await {
            Ok(Answer::Done(mut evidence)) if evidence.is_object() => {
                evidence["pid"] = json!(self.life.borrow().starts);
                Ok(Answer::Done(evidence))
            }
            Ok(answer) => Ok(answer),
            Err(_) if !agent.is_connected() => Ok(not_running()),
            Err(error) => Err(AttachError::Failed(error.reason)),
        }
    }

    /// Asks the agent of the processes, if one is there now. Without one, they have no fault.
    async fn ask_present(&self, task: Task) -> Option<Answer> {
        let agent = self.sidecar(|duty| duty.processes)?.agent(&self.life.borrow().member)?;
        agent.perform(task).await.ok()
    }

    /// Heals a fault of the processes.
    async fn undo(&self, task: Task) -> Result<Answer, AttachError> {
        let has_agent =
            self.sidecar(|duty| duty.processes).and_then(|it| it.agent(&self.life.borrow().member));
        if has_agent.is_some() { self.on_processes(task).await } else { Ok(not_running()) }
    }

    async fn prepare_end(&self, is_kill: bool) {
        let Some(agent) = self.network_agent() else { return };
        if let Err(error) = agent.perform(Task::Member(MemberTask::PrepareEnd { is_kill })).await {
            tracing::warn!(%error, "callers may not see the end of their connections");
        }
    }

    /// Runs `action`, which ends the container, and waits until the platform reports that.
    async fn end_with<F>(
        &self,
        limit: Duration,
        action: impl FnOnce(Member) -> F,
    ) -> Result<Answer, AttachError>
    where
        F: Future<Output = Result<(), AttachError>>,
    {
        let _changing = self.changing.lock().await;
        let before = self.life.borrow().clone();
        if !before.is_running() {
            return Ok(not_running());
        }
        self.life.send_modify(|life| life.doomed = Some(before.starts));
        let acted = action(before.member).await;
        let mut lives = self.life.subscribe();
        let has_ended = lives.wait_for(|life| life.starts != before.starts || life.end.is_some());
        let limit = if acted.is_ok() { limit } else { LOG_DELAY };
        let ended = timeout(limit, has_ended).await.ok().and_then(Result::ok).map(|life| life.state().end);
        match (acted, ended) {
            (Err(AttachError::Refused(reason)), _) => {
                self.life.send_modify(|life| life.doomed = before.doomed);
                Ok(Answer::Cannot(reason))
            }
            (Ok(()), Some(end)) => Ok(Answer::Done(
                json!({"pid": before.starts, "reaped": end.unwrap_or("restarted".to_owned())}),
            )),
            (Ok(()), None) => Err(AttachError::Failed(format!("it still runs after {} s", limit.as_secs()))),
            (Err(error), _) => Err(error),
        }
    }

    async fn stop(&self, grace: Option<Duration>) -> Result<Answer, AttachError> {
        let stop = async |member: Member| {
            self.prepare_end(grace.is_none()).await;
            let stopped = self.platform.stop(&member, grace).await;
            self.life.send_modify(|life| life.is_held = !matches!(stopped, Err(AttachError::Refused(_))));
            stopped
        };
        self.end_with(END_LIMIT, stop).await
    }

    async fn crash(&self, task: Task) -> Result<Answer, AttachError> {
        let kill = async |member: Member| {
            self.platform.prepare_crash(&member)?;
            // The kill waits for this agent anyway, and one that came later would not know of the end.
            if let Some(sidecar) = self.sidecar(|duty| duty.processes) {
                self.await_agent(sidecar).await?;
            }
            self.prepare_end(true).await;
            match self.on_processes(task).await? {
                Answer::Cannot(reason) => Err(AttachError::Refused(reason)),
                // The agent often ends before it can answer.
                Answer::Done(_) | Answer::Nothing(_) => Ok(()),
            }
        };
        self.end_with(END_LIMIT, kill).await
    }

    async fn replace(&self) -> Result<Answer, AttachError> {
        let replace = async |member: Member| {
            self.prepare_end(false).await;
            let replaced = self.platform.replace(&self.name, &member).await;
            self.life.send_modify(|life| life.is_held = !matches!(replaced, Err(AttachError::Refused(_))));
            replaced
        };
        let grace = self.life.borrow().member.grace;
        self.end_with(DELETION_LIMIT.saturating_add(grace), replace).await
    }

    async fn lose_power(&self, failure: PowerFailure) -> Result<Answer, AttachError> {
        let Some(disk) = self.platform.disk(&self.name) else {
            return Ok(Answer::Cannot(
                "it has no volume of its own, so a power failure would lose nothing".to_owned(),
            ));
        };
        let ask = async |task| disk.perform(task).await.map_err(|error| AttachError::Failed(error.reason));
        let mut evidence = match ask(Task::FindData).await? {
            Answer::Done(_) => match self.stop(None).await? {
                Answer::Done(evidence) => evidence,
                other => return Ok(other),
            },
            other => return Ok(other),
        };
        let _changing = self.changing.lock().await;
        if let Answer::Done(Json::Object(of_disk)) = ask(Task::PowerFailure(failure)).await? {
            of_disk.into_iter().for_each(|(name, value)| evidence[name] = value);
        }
        Ok(Answer::Done(evidence))
    }

    /// Starts the member or waits for its platform to. A member that does not come is a matter for the recovery.
    async fn start(&self) -> Result<Answer, AttachError> {
        let before = self.life.borrow().clone();
        let Some(end) = before.end.as_ref().filter(|_| !before.is_finished) else {
            return Ok(Answer::Nothing("the container is running".to_owned()));
        };
        let mut since = end.at;
        if !before.will_restart(self.restart) {
            self.prerequisites.get_or_init(Prerequisites::default).wait().await;
            let _changing = self.changing.lock().await;
            if self.life.borrow().starts == before.starts {
                self.platform.start(&self.name).await?;
                self.life.send_modify(|life| life.is_held = false);
                since = Instant::now();
            }
        }
        loop {
            let life = self.life.borrow().clone();
            let limit = if life.member.is_backing_off { BACKOFF_LIMIT } else { START_LIMIT };
            if life.starts != before.starts || since.elapsed() >= limit {
                return Ok(Answer::Done(json!({"pid": life.starts})));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn await_ready(&self, within: Duration) -> Answer {
        let began = Instant::now();
        let mut since = began;
        let first_start = self.life.borrow().starts;
        loop {
            let life = self.life.borrow().clone();
            let Some(problem) = life.problem() else { return Answer::Done(json!({})) };
            let is_ours = life.end.as_ref().is_some_and(|end| end.is_ours);
            // A probe can kill a container because of a fault, but no fault explains a further end.
            let is_excused = is_ours || life.is_under_test && life.starts == first_start;
            if life.member.is_backing_off && is_excused && began.elapsed() < BACKOFF_LIMIT {
                since = Instant::now();
            }
            let has_failed = life.end.is_some() && !is_ours;
            let gives_up =
                !life.will_restart(self.restart) || !life.is_under_test && life.starts >= MAX_FIRST_STARTS;
            if within.is_zero()
                || has_failed && gives_up
                || since.elapsed() >= within + life.member.check_delay
            {
                return Answer::Nothing(problem);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn await_delayed_start(&self, since: Duration) -> Answer {
        let before = self.life.borrow().clone();
        let was_delayed = before.delayed_until.is_some_and(|until| until.elapsed() < since);
        if !before.member.is_backing_off && !was_delayed {
            return Answer::Nothing("its start was not delayed".to_owned());
        }
        let mut lives = self.life.subscribe();
        let has_started = lives.wait_for(|life| !life.member.is_backing_off || life.starts != before.starts);
        let _ = timeout(BACKOFF_LIMIT, has_started).await.map(drop);
        Answer::Done(json!({}))
    }

    async fn activity(&self) -> Result<Answer, AttachError> {
        let life = self.life.borrow().clone();
        // A further container of a pod leaves the ports to the node of that pod.
        let is_part = life.member.is_named && life.addresses.is_empty();
        if life.is_finished || is_part {
            return Ok(not_running());
        }
        let mut activity = Activity::default();
        if self.sidecars.is_empty() {
            activity.listening.clone_from(&life.member.ports);
        }
        for sidecar in &self.sidecars {
            let Some(agent) = self.await_agent(sidecar).await? else { continue };
            let Ok(Answer::Done(seen)) = agent.perform(Task::Member(MemberTask::Activity)).await else {
                continue;
            };
            let seen: Activity = serde_json::from_value(seen).unwrap_or_default();
            activity.commands.extend(seen.commands);
            activity.written += seen.written;
            if sidecar.duty.network {
                activity.listening = seen.listening;
            }
        }
        self.life.send_modify(|life| life.has_listened |= !activity.listening.is_empty());
        Ok(Answer::Done(json!(activity)))
    }

    /// The platform comes first, because a server can overwrite what its agent sees.
    async fn invocation(&self) -> Invocation {
        let member = self.life.borrow().member.clone();
        let mut invocation = self.platform.invocation(&member).await.unwrap_or_default();
        if let Some(Answer::Done(seen)) = self.ask_present(Task::Member(MemberTask::Invocation)).await {
            let seen: Invocation = serde_json::from_value(seen).unwrap_or_default();
            invocation.words.extend(seen.words);
            invocation.environment = seen.environment.into_iter().chain(invocation.environment).collect();
        }
        invocation
    }

    async fn state(&self) -> ServerState {
        let seen = self.ask_present(Task::Look).await;
        let stopped = matches!(seen, Some(Answer::Done(state)) if state["stopped"] == true);
        ServerState { stopped, ..self.life.borrow().state() }
    }

    async fn answer(&self, task: Task) -> Result<Answer, AttachError> {
        Ok(match task {
            Task::Start(_) => self.start().await?,
            Task::Kill => self.stop(None).await?,
            Task::Terminate { grace_ms } => self.stop(Some(Duration::from_millis(grace_ms))).await?,
            Task::Process { action: ProcessAction::Kill, .. } => self.crash(task).await?,
            Task::Process { action: ProcessAction::Release, .. } => Answer::Done(json!({})),
            Task::Member(MemberTask::Replace) => self.replace().await?,
            Task::PowerFailure(failure) => self.lose_power(failure).await?,
            Task::Pause => self.on_processes(task).await?,
            Task::Resume => self.undo(task).await?,
            Task::Clock(None) => {
                *self.clock.lock().unwrap_or_else(PoisonError::into_inner) = None;
                self.undo(task).await?
            }
            Task::Clock(fault) => {
                let answer = self.on_processes(task).await?;
                let installed = fault.filter(|_| matches!(answer, Answer::Done(_)));
                *self.clock.lock().unwrap_or_else(PoisonError::into_inner) = installed;
                answer
            }
            Task::ClockOffset => self.ask_present(task).await.unwrap_or_else(not_running),
            Task::Look => Answer::Done(json!(self.state().await)),
            Task::Survey => {
                let seen = self.life.borrow().state();
                let server = ProcessState {
                    name: Launch::SERVER.to_owned(),
                    seen,
                    paused: false,
                    held: false,
                    log_from: 0,
                };
                Answer::Done(json!(Survey { stops: 0, processes: vec![server] }))
            }
            Task::LogTail => {
                sleep(LOG_DELAY).await;
                Answer::Done(json!(log_tail(&self.log())))
            }
            Task::ReadLog { from } => log_answer(&self.log(), from),
            Task::Member(MemberTask::Activity) => self.activity().await?,
            Task::Member(MemberTask::Invocation) => Answer::Done(json!(self.invocation().await)),
            Task::Member(MemberTask::MemoryLimit) => Answer::Done(json!(self.member.borrow().memory_limit)),
            Task::ReadFile(_) => self.ask_present(task).await.unwrap_or_else(not_running),
            Task::Member(MemberTask::Describe) => {
                let member = self.member.borrow().clone();
                Answer::Done(json!(super::inventory::describe(&*self.platform, &self.name, &member).await))
            }
            Task::Member(MemberTask::AwaitReady { within_ms }) => {
                self.await_ready(Duration::from_millis(within_ms)).await
            }
            Task::Member(MemberTask::AwaitDelayedStart { since_ms }) => {
                self.await_delayed_start(Duration::from_millis(since_ms)).await
            }
            Task::Member(MemberTask::FinishedLate) if self.life.borrow().has_finished_late => {
                Answer::Done(json!({}))
            }
            Task::Member(MemberTask::FinishedLate) => Answer::Nothing("no step has ended".to_owned()),
            Task::Member(MemberTask::BeginTest) => {
                if let Some(disk) = self.platform.disk(&self.name) {
                    disk.perform(task).await.map_err(|error| AttachError::Failed(error.reason))?;
                }
                self.life.send_modify(|life| life.is_under_test = true);
                Answer::Done(json!({}))
            }
            _ => Answer::Cannot("a container that a platform has started cannot take this fault".to_owned()),
        })
    }
}

fn not_running() -> Answer {
    Answer::Nothing(NO_SERVER.to_owned())
}

#[async_trait]
impl Node for AttachedNode {
    async fn perform(&self, task: Task) -> Result<Answer, NodeError> {
        self.answer(task)
            .await
            .map_err(|error| NodeError { node: self.name.clone(), reason: error.to_string() })
    }

    async fn lost(&self) -> NodeLoss {
        let failures = self.sidecars.iter().map(|sidecar| {
            Box::pin(async {
                let mut attachments = sidecar.attachment.subscribe();
                let failed = attachments.wait_for(|attachment| attachment.error().is_some()).await;
                let error = failed.ok().and_then(|attachment| attachment.error());
                error.map(|error| error.to_string()).unwrap_or_default()
            })
        });
        if self.sidecars.is_empty() {
            return std::future::pending().await;
        }
        let (reason, ..) = select_all(failures).await;
        NodeLoss { reason, last_seen: std::time::Instant::now() }
    }

    /// The platform removes a private copy, and the containers of others go on.
    async fn tear_down(&self) -> Result<(), NodeError> {
        Ok(())
    }
}
