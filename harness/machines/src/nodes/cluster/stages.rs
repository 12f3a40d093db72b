//! Starts a node in stages: its `init` command, then each process once the previous one is ready.
//!
//! Faults and other starts can act on the node at any point, so every decision uses a fresh survey.

use std::sync::PoisonError;

use targets::file::Stage;
use targets::target::Launch;
use tokio::time::Instant;

use super::{Cluster, EXIT_INTERVAL, FailedStart, NodeHandle, POLL_INTERVAL};
use crate::nodes::node::{Answer, LaunchTask, NodeError, ProcessState, Survey, Task, exit_of};
use crate::nodes::{log_relay, user};

/// One attempt to start a node.
struct Start<'a> {
    cluster: &'a Cluster,
    handle: &'a NodeHandle,
    stages: &'a [Stage],
    /// The node's count of stops when the attempt began. A further stop ends the attempt.
    stops: u64,
    /// The files are written once, and never under a running server.
    writes_files: bool,
    /// The processes that this attempt has started or seen running.
    pids: Vec<i32>,
    has_started: bool,
}

impl Cluster {
    /// Returns the state of each process of a node.
    #[doc(hidden)]
    pub async fn survey(&self, name: &str) -> Result<Survey, NodeError> {
        self.handle(name)?.survey().await
    }

    /// Starts the processes that are not running, up to the first one that a fault keeps down. Returns
    /// whether it started any.
    pub(super) async fn start_stages(
        &self,
        handle: &NodeHandle,
        stages: &[Stage],
        before: &Survey,
    ) -> Result<bool, FailedStart> {
        let mut start = Start {
            cluster: self,
            handle,
            stages,
            stops: before.stops,
            writes_files: before.running(Launch::SERVER).is_none(),
            pids: Vec::new(),
            has_started: false,
        };
        for stage in stages {
            if !start.complete(stage).await? {
                break;
            }
        }
        Ok(start.has_started)
    }
}

impl NodeHandle {
    /// Fails if the log shows that the machine is the cause of a failed `init`, and not the command.
    async fn require_account(&self) -> Result<(), NodeError> {
        let Ok(Answer::Done(log)) = self.node.perform(Task::LogTail).await else { return Ok(()) };
        log.as_str().and_then(user::missing_account).map_or(Ok(()), |remedy| Err(self.error(remedy)))
    }

    pub(super) async fn survey(&self) -> Result<Survey, NodeError> {
        match self.node.perform(Task::Survey).await? {
            Answer::Done(survey) => {
                serde_json::from_value(survey).map_err(|error| self.error(error.to_string()))
            }
            Answer::Nothing(_) | Answer::Cannot(_) => Ok(Survey::default()),
        }
    }
}

impl Start<'_> {
    /// Runs one stage. Returns false if a fault interrupted it, whose healing continues the start.
    async fn complete(&mut self, stage: &Stage) -> Result<bool, FailedStart> {
        let (name, is_init) = (&stage.launch.name, stage.launch.name == Launch::INIT);
        let (mut began, mut log) = (Instant::now(), LogSearch::default());
        loop {
            let survey = self.handle.survey().await?;
            if survey.stops != self.stops || survey.processes.iter().any(|it| it.name == *name && it.held) {
                return Ok(false);
            }
            let is_ours = |it: &&ProcessState| it.seen.pid.is_some_and(|pid| self.pids.contains(&pid));
            let ended =
                survey.processes.iter().filter(is_ours).find(|it| !it.seen.running && !it.has_initialized());
            if let Some(ProcessState { name, seen, .. }) = ended {
                if seen.ended_by_us {
                    return Ok(false);
                }
                if name == Launch::INIT {
                    self.handle.require_account().await?;
                }
                let status = exit_of(name, seen.end.as_deref().unwrap_or_default());
                return Err(self.handle.died_at_start(&status).await);
            }
            let reason = match survey.running(name) {
                Some(process) => {
                    self.pids.extend(process.seen.pid.filter(|pid| !self.pids.contains(pid)));
                    match self.probe(stage, process, &mut log).await {
                        Ok(()) => return Ok(true),
                        Err(reason) => reason,
                    }
                }
                None => match self.launch(stage).await? {
                    Answer::Done(seen) => {
                        let Some(pid) = seen["pid"].as_i64() else { return Ok(true) };
                        self.pids.push(pid as i32);
                        began = Instant::now();
                        if !is_init {
                            (self.writes_files, self.has_started) = (false, true);
                            self.cluster.note_start(self.handle.address.name.as_str(), began);
                        }
                        continue;
                    }
                    Answer::Nothing(reason) => reason,
                    Answer::Cannot(reason) => return Err(self.handle.cannot_run(reason)),
                },
            };
            if survey.processes.iter().any(|it| it.paused) {
                // The pause ends with its step, and does not count against the process.
                began = Instant::now();
            } else if began.elapsed() >= stage.within {
                let seconds = stage.within.as_secs_f64();
                let field = if is_init { "init" } else { "ready" };
                let what = format!(
                    "did not start: the process `{name}` exceeded {field}.within = {seconds} seconds ({reason})"
                );
                return Err(self.handle.with_log(what).await);
            }
            tokio::time::sleep((began.elapsed() / 50).clamp(POLL_INTERVAL, EXIT_INTERVAL)).await;
        }
    }

    async fn launch(&self, stage: &Stage) -> Result<Answer, NodeError> {
        let mut launch = stage.launch.clone();
        launch.spec = self.cluster.with_variables(&self.handle.address.name, launch.spec);
        if !self.writes_files {
            launch.spec.files.clear();
        }
        let task = LaunchTask { launch, stops: self.stops, in_container: false };
        self.handle.node.perform(Task::Launch(Box::new(task))).await
    }

    /// Tests once whether the next stage may begin. The error says why not.
    async fn probe(&self, stage: &Stage, process: &ProcessState, log: &mut LogSearch) -> Result<(), String> {
        if process.name == Launch::INIT {
            return Err("it is still running".to_owned());
        }
        let key = (self.handle.address.name.to_string(), process.name.clone());
        let ready = || self.cluster.ready_pids.lock().unwrap_or_else(PoisonError::into_inner);
        // The caller waits for a lone server.
        let is_alone =
            self.stages.iter().all(|it| [Launch::INIT, Launch::SERVER].contains(&it.launch.name.as_str()));
        if is_alone || ready().get(&key) == Some(&process.seen.pid) {
            return Ok(());
        }
        match stage.ready_line() {
            Some(text) => self.find_line(text, process, log).await?,
            None => stage.probe().await?,
        }
        ready().insert(key, process.seen.pid);
        Ok(())
    }

    /// Searches the lines that this process has logged since its start.
    async fn find_line(&self, text: &str, process: &ProcessState, log: &mut LogSearch) -> Result<(), String> {
        let from = Some(log.next.max(process.log_from));
        if let Ok(Answer::Done(read)) = self.handle.node.perform(Task::ReadLog { from }).await {
            log.next = read["next"].as_u64().unwrap_or(log.next);
            log.unread.push_str(read["text"].as_str().unwrap_or_default());
        }
        let lines: String = log.unread.drain(..log.unread.rfind('\n').map_or(0, |end| end + 1)).collect();
        let is_match = |line: &str| {
            let mut names = self.stages.iter().map(|it| it.launch.name.as_str());
            // The server may have left a line unfinished, so a prefix need not be at the start.
            let named = names.find_map(|name| Some((name, line.split_once(&log_relay::prefix(name))?.1)));
            let (name, line) = named.unwrap_or((Launch::SERVER, line));
            name == process.name && line.contains(text)
        };
        if lines.lines().any(is_match) { Ok(()) } else { Err(format!("it has logged no line with `{text}`")) }
    }
}

#[derive(Default)]
struct LogSearch {
    /// The offset of the next read.
    next: u64,
    /// The beginning of an unfinished line.
    unread: String,
}
