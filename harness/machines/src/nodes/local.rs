//! A node on this machine: a directory, a network namespace and its processes.

mod data;
mod group;
mod roster;
mod start;
mod supervised;

use std::collections::BTreeSet;
use std::os::fd::{OwnedFd, RawFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use disk::{Disk, DiskError};
use serde_json::{Value as Json, json};
use targets::target::Launch;
use tokio::sync::{Mutex, watch};

use self::group::Group;
pub(crate) use self::roster::Roster;
use self::supervised::Outcome;
use super::disk::{DiskOptions, NO_DISK, NodeDisk};
use super::keep_task::{Action, KeepTask};
use super::node::{Answer, FileTask, Node, NodeError, Task};
pub use super::node::{DATA, LOG};
use super::process::{Crashed, log_tail, read_log};

/// The reason for skipping a task that needs a running server.
pub const NO_SERVER: &str = "the server is not running";

const NO_DATA: &str = "the server has no files in its data directory, so a wipe would delete nothing; configure it \
     to store its data there, or use `kill` if it has only memory";

/// A callback for unrequested server exits. It receives the node's name, the exit and the end of the
/// log.
pub type OnCrash = Arc<dyn Fn(&str, &Crashed, &str) + Send + Sync>;

/// Creates the standard input and output for each start of a server.
type OpenPipes = Box<dyn Fn() -> std::io::Result<[OwnedFd; 2]> + Send + Sync>;

/// The name and location of a local node.
#[derive(Clone, Debug)]
pub struct LocalNodeConfig {
    /// The node's name.
    pub name: String,
    /// The directory for the node's log and data.
    pub dir: PathBuf,
    /// The node's network namespace, which the network keeps open. `None` means the current namespace.
    pub netns: Option<RawFd>,
}

/// A node on this machine.
pub struct LocalNode {
    config: LocalNodeConfig,
    on_crash: OnCrash,
    has_host_name: bool,
    pipes: Option<OpenPipes>,
    /// Only a node without a sandbox has one.
    roster: Option<Arc<Roster>>,
    /// Locked for the duration of each task.
    state: Mutex<State>,
    /// The number of queued tasks that will kill the server. Any of them cuts a grace period short.
    pending_kills: Arc<watch::Sender<usize>>,
}

#[derive(Default)]
struct State {
    processes: Group,
    /// Whether the data directory holds the unconfirmed work of an `init` command.
    is_initializing: bool,
    disk: NodeDisk,
    /// The files that the harness writes at each start.
    given_files: BTreeSet<PathBuf>,
}

impl LocalNode {
    /// Creates a node without starting a server.
    #[doc(hidden)]
    pub fn reporting_to(config: LocalNodeConfig, on_crash: OnCrash) -> Self {
        LocalNode {
            config,
            on_crash,
            has_host_name: false,
            pipes: None,
            roster: None,
            state: Mutex::default(),
            pending_kills: Arc::default(),
        }
    }

    /// Puts the node's data on a simulated disk, which enables disk faults.
    #[must_use]
    pub fn with_disk(mut self, options: DiskOptions) -> Self {
        self.state.get_mut().disk = NodeDisk::Wanted(options);
        self
    }

    /// Connects the standard input and output of each server process, and runs it in the data directory.
    #[doc(hidden)]
    #[must_use]
    pub fn with_pipes(self, open: OpenPipes) -> Self {
        LocalNode { pipes: Some(open), ..self }
    }

    /// Gives the processes the node's name as their host name. The names must be installed.
    pub(crate) fn with_host_name(self) -> Self {
        LocalNode { has_host_name: true, ..self }
    }

    pub(crate) fn without_sandbox(self, roster: Arc<Roster>) -> Self {
        LocalNode { roster: Some(roster), ..self }
    }

    /// Announces a task that is queued for [`Node::perform`]. If it kills the server, any current grace
    /// period ends.
    pub(crate) fn announce(&self, task: &Task) -> Option<PendingKill> {
        task.kills().then(|| PendingKill::new(Arc::clone(&self.pending_kills)))
    }

    fn log(&self) -> PathBuf {
        self.config.dir.join(LOG)
    }

    fn data(&self) -> PathBuf {
        self.config.dir.join(DATA)
    }

    fn error(&self, error: impl std::fmt::Display) -> NodeError {
        NodeError { node: self.config.name.clone(), reason: error.to_string() }
    }

    async fn kill(&self, state: &mut State) -> Result<Answer, NodeError> {
        let mut killed = state.processes.kill().await.map_err(|error| self.error(error))?;
        state.disk.describe_crash(&mut killed).await;
        Ok(killed)
    }

    /// Kills the server if it is running, then runs `work` on its disk.
    async fn without_server(
        &self,
        state: &mut State,
        work: impl FnOnce(&Disk) -> Result<Json, DiskError> + Send + 'static,
    ) -> Result<Answer, NodeError> {
        let Some(disk) = state.disk.mounted() else { return Ok(Answer::Cannot(NO_DISK.to_owned())) };
        let killed = self.kill(state).await?;
        // The files of an `init` command that has just succeeded may not be durable yet.
        state.processes.forget_init();
        let done = tokio::task::spawn_blocking(move || work(&disk)).await;
        let mut evidence = done.map_err(|error| self.error(error))?.map_err(|error| self.error(error))?;
        if let Answer::Done(Json::Object(killed)) = killed {
            killed.into_iter().for_each(|(key, value)| evidence[key] = value);
        }
        Ok(Answer::Done(evidence))
    }

    /// Runs `work` on the data directory. Fails if the server is running.
    fn at_rest(
        &self,
        state: &State,
        work: impl FnOnce(&Path) -> std::io::Result<Json>,
    ) -> Result<Answer, NodeError> {
        if let Some(process) = state.processes.running().next().map(|it| &it.process) {
            return Err(
                self.error(format!("the server is running with pid {}; stop it first", process.pid()))
            );
        }
        let data = self.data();
        let done = work(&data).map_err(|error| self.error(format!("{}: {error}", data.display())))?;
        Ok(Answer::Done(done))
    }
}

#[async_trait]
impl Node for LocalNode {
    async fn perform(&self, task: Task) -> Result<Answer, NodeError> {
        // The size dates the lines of the log, so it must not wait for a slow task such as a shutdown.
        if matches!(task, Task::ReadLog { from: None }) {
            return Ok(log_answer(&self.log(), None));
        }
        let pending_kill = self.announce(&task);
        let mut state = self.state.lock().await;
        drop(pending_kill);
        if matches!(task, Task::Wipe | Task::Keep(KeepTask(Action::Clear { .. }))) {
            state.processes.forget_init();
        }
        let answer = |outcome: Outcome| outcome.map_err(|error| self.error(error));
        let kills = &self.pending_kills;
        match task {
            Task::Start(spec) => answer(self.start(&mut state, &Launch::server(spec), false).await),
            Task::Launch(task) if task.stops != state.processes.stops => {
                Ok(Answer::Nothing("the node was stopped during its start".to_owned()))
            }
            Task::Launch(task) => answer(self.start(&mut state, &task.launch, task.in_container).await),
            Task::Process { name, step, action } => {
                answer(state.processes.act(&name, step, action, kills).await)
            }
            Task::Kill => self.kill(&mut state).await,
            Task::Terminate { grace_ms } => answer(state.processes.terminate(grace_ms, kills).await),
            Task::Pause => answer(state.processes.pause().await),
            Task::Resume => answer(state.processes.resume().await),
            Task::Look => Ok(Answer::Done(json!(state.processes.server_state()))),
            Task::Survey => Ok(Answer::Done(json!(state.processes.survey()))),
            Task::LogTail => Ok(Answer::Done(json!(log_tail(&self.log())))),
            Task::ReadLog { from } => Ok(log_answer(&self.log(), from)),
            Task::Throttle { share } => answer(state.processes.throttle(share).await),
            Task::Limit(wanted) => answer(state.processes.limit(wanted).await),
            Task::Wipe if state.disk.mounted().is_some() => {
                self.without_server(&mut state, |disk| {
                    disk.wipe().map(|()| json!({"wiped": disk.directory()}))
                })
                .await
            }
            Task::Wipe => self.at_rest(&state, |data| {
                match std::fs::remove_dir_all(data) {
                    Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
                    _ => {}
                }
                std::fs::create_dir_all(data)?;
                Ok(json!({"wiped": data}))
            }),
            Task::Keep(task) => {
                let processes = state.processes.running().flat_map(|it| it.process.processes()).collect();
                let done = task.perform(self.config.dir.clone(), &mut state.disk, processes).await;
                done.map(Answer::Done).map_err(|error| self.error(error))
            }
            Task::Incoming(_)
            | Task::Probe(_)
            | Task::Connect { .. }
            | Task::WatchCalls(_)
            | Task::Calls(_) => {
                Ok(Answer::Cannot("the links of a local node are controlled by the switch".to_owned()))
            }
            Task::Member(_) | Task::ReadFile(_) => Ok(Answer::Cannot(super::node::NO_PLATFORM.to_owned())),
            Task::Clock(fault) => answer(state.processes.set_clock(fault).await),
            Task::ClockOffset => {
                let offset = state.processes.clock_offset_ns();
                Ok(Answer::Done(json!({"offset_ms": offset as f64 / 1e6})))
            }
            Task::Disk(conditions) => state.disk.change(conditions).await.map_err(|error| self.error(error)),
            Task::FindData if self.has_data(&state).await => Ok(Answer::Done(json!({}))),
            Task::FindData => Ok(Answer::Nothing(NO_DATA.to_owned())),
            Task::Files(task) => {
                // A trap for the first start needs the disk before the server does.
                if matches!(task, FileTask::Arm(..)) && state.disk.mounted().is_none() {
                    std::fs::create_dir_all(self.data()).map_err(|error| self.error(error))?;
                    state.disk.prepare(&self.data()).await.map_err(|error| self.error(error))?;
                }
                state.disk.watch(task).await.map_err(|error| self.error(error))
            }
            Task::PowerFailure(failure) => {
                if let Some(reason) = state.disk.never_written().await {
                    return Ok(Answer::Cannot(reason));
                }
                self.without_server(&mut state, move |disk| super::disk::fail_power(disk, failure)).await
            }
            Task::Damage(damage) => {
                let nothing = state.disk.damage_skip_reason(&damage).await;
                if let Some(reason) = nothing.map_err(|error| self.error(error))? {
                    return Ok(Answer::Cannot(reason));
                }
                self.without_server(&mut state, move |disk| Ok(json!({"damaged": disk.damage(&damage)?})))
                    .await
            }
        }
    }
}

/// Answers [`Task::ReadLog`]. `age_ns` is the time since the last write.
pub(crate) fn log_answer(log: &Path, from: Option<u64>) -> Answer {
    let age_ns = || u64::try_from(log.metadata().ok()?.modified().ok()?.elapsed().ok()?.as_nanos()).ok();
    match read_log(log, from) {
        Ok((text, next)) => Answer::Done(json!({"text": text, "next": next, "age_ns": age_ns()})),
        Err(error) => Answer::Nothing(format!("cannot read the log: {error}")),
    }
}

/// Counts as a queued kill until it is dropped.
pub(crate) struct PendingKill(Arc<watch::Sender<usize>>);

impl PendingKill {
    fn new(pending_kills: Arc<watch::Sender<usize>>) -> Self {
        pending_kills.send_modify(|pending_kills| *pending_kills += 1);
        PendingKill(pending_kills)
    }
}

impl Drop for PendingKill {
    fn drop(&mut self) {
        self.0.send_modify(|pending_kills| *pending_kills -= 1);
    }
}

#[cfg(test)]
mod tests;
