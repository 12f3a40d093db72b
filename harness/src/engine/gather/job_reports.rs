//! Receives what workers report about their jobs, and records it in the history.
//!
//! One attempt at a job is one connection, so the end of a worker shows without its help. A report is recorded before
//! it is answered, which makes the order of the events that of the work. See `targets/helpers/PROTOCOL.md`.

use std::collections::{HashMap, HashSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use checkers::internal::{JobEvent, JobState};
use machines::nodes::Cluster;
use machines::nodes::inbox::{Inbox, Senders, VARIABLE};
use machines::nodes::links::Links;
use results::nemesis::events::{BrokenRuleEvent, WarningEvent};
use results::text::{shorten, visible};
use targets::NodeAddress;
use targets::internal::BrokenRule;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use workloads::Capability;

use crate::engine::gather::broken_rules::{BrokenRules, event_of};
use crate::engine::plan::Plan;
use crate::faults::JobPoint;
use crate::faults::runner::{FaultRunner, record_event};
use crate::recorder::Recorder;

/// How long the connection of a worker that a fault has killed may take to close.
const CLOSING_TIME: Duration = Duration::from_millis(100);
/// The name in the history of a worker that a client program has started.
const OF_CLIENTS: &str = "clients";
/// The report of a broken rule has the user's message.
const MAX_LINE_BYTES: u64 = 1 << 20;
const MAX_QUOTED_CHARS: usize = 64;
/// The pause after a failed `accept`, which usually means that the process is out of files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// A job that has ended more often than this repeats for ever, which is no progress.
const MAX_REPEATS: u32 = 5;
/// A worker can report before its engine has announced the new address of its container.
const SENDER_LIMIT: Duration = Duration::from_secs(20);
const SENDER_INTERVAL: Duration = Duration::from_millis(10);

pub(in crate::engine) struct JobReports {
    recorder: Arc<Recorder>,
    /// How long each job is held at its start.
    duration: Duration,
    inboxes: Mutex<Vec<Inbox>>,
    /// Where workers on this machine report.
    pub(in crate::engine) local_address: Option<SocketAddr>,
    attempts: AtomicU64,
    broken_rules: BrokenRules,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    open: usize,
    started: HashSet<i64>,
    /// How often each job was done or skipped.
    endings: HashMap<i64, u32>,
    /// The jobs whose latest report is that of an interrupted attempt.
    interrupted: HashSet<i64>,
    /// When a job was last ended, or first started. A job that fails again and again is no progress.
    progress_at: u64,
    has_warned: bool,
}

impl JobReports {
    /// Opens the ports and tells the nodes about them. Returns `None` if the workload has no jobs.
    pub(in crate::engine) fn open(
        plan: &Plan,
        cluster: &Cluster,
        links: &dyn Links,
        recorder: &Arc<Recorder>,
    ) -> io::Result<Option<Arc<Self>>> {
        if !plan.workload.requires().contains(&Capability::Jobs) {
            return Ok(None);
        }
        let inboxes = if plan.backend.kind().capabilities().has_sockets() {
            open_inboxes(cluster, links)?
        } else {
            Vec::new()
        };
        let local_address = inboxes.first().map(|inbox| inbox.listener.local_addr()).transpose()?;
        Ok(Some(Arc::new(JobReports {
            recorder: Arc::clone(recorder),
            duration: workloads::internal::job_duration(&plan.settings),
            inboxes: Mutex::new(inboxes),
            local_address,
            attempts: AtomicU64::new(0),
            broken_rules: BrokenRules::new(recorder),
            state: Mutex::default(),
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns how long each attempt is held at its start.
    pub(in crate::engine) fn duration(&self) -> Duration {
        self.duration
    }

    pub(in crate::engine) fn has_any(&self) -> bool {
        !self.state().started.is_empty()
    }

    /// Returns whether no job is running, and none may be tried again. A retry can itself be a violation.
    pub(in crate::engine) fn is_idle(&self) -> bool {
        let state = self.state();
        state.open == 0 && state.interrupted.is_empty()
    }

    pub(in crate::engine) fn has_started(&self, job: i64) -> bool {
        self.state().started.contains(&job)
    }

    /// Returns the time of the last progress, on the clock of the history.
    pub(in crate::engine) fn progress_at(&self) -> u64 {
        self.state().progress_at
    }

    /// Receives reports until the future is dropped.
    pub(in crate::engine) async fn receive(self: Arc<Self>, runner: Arc<FaultRunner>) {
        let inboxes = std::mem::take(&mut *self.inboxes.lock().unwrap_or_else(PoisonError::into_inner));
        let all = inboxes.into_iter().map(|inbox| self.accept(inbox, &runner));
        for result in machines::nodes::cluster::futures_all(all).await {
            if let Err(error) = result {
                tracing::error!(%error, "cannot receive the reports of workers");
            }
        }
    }

    async fn accept(self: &Arc<Self>, inbox: Inbox, runner: &Arc<FaultRunner>) -> io::Result<()> {
        let listener = TcpListener::from_std(inbox.listener)?;
        let mut attempts = JoinSet::new();
        loop {
            match listener.accept().await {
                Ok((stream, sender)) => {
                    let senders = Arc::clone(&inbox.senders);
                    attempts.spawn(Arc::clone(self).follow(stream, sender.ip(), senders, Arc::clone(runner)));
                }
                Err(_) => sleep(ACCEPT_PAUSE).await,
            }
            while attempts.try_join_next().is_some() {}
        }
    }

    /// Follows one attempt. A failed write needs no handling, because the next read shows the worker's end.
    async fn follow(
        self: Arc<Self>,
        stream: TcpStream,
        sender: IpAddr,
        senders: Senders,
        runner: Arc<FaultRunner>,
    ) {
        let Some(node) = identify(&senders, sender).await else { return };
        let _ = stream.set_nodelay(true);
        let mut worker = BufReader::new(stream);
        let Some(line) = self.next_step(&mut worker, &node, None).await else { return };
        let Some(job) = line.strip_prefix("start ").and_then(|id| id.trim().parse().ok()) else {
            return self.warn(&node, &line, "`start ID` with the number that `submit` got");
        };
        let attempt = self.attempts.fetch_add(1, Relaxed) + 1;
        let event = |state| JobEvent { job, attempt, node: node.clone(), state };
        let began = self.recorder.now();
        self.record(&event(JobState::Started));
        runner.parts.work().begin_attempt(&node, job, began);
        // A library may acknowledge a job a moment after its start, so a fault waits for the middle of the job.
        sleep(self.duration).await;
        let was_held = runner.jobs.pass(JobPoint::Start, &node, job).await;
        let closing = timeout(if was_held { CLOSING_TIME } else { Duration::ZERO }, worker.fill_buf());
        if closing.await.is_ok_and(|read| !read.is_ok_and(|bytes| !bytes.is_empty())) {
            runner.parts.work().end_attempt(&node);
            return self.record(&event(JobState::Aborted));
        }
        let _ = worker.write_all(b"ok\n").await;

        let state = match self.next_step(&mut worker, &node, Some(began)).await.as_deref() {
            Some("done") => JobState::Done,
            Some("skipped") => JobState::Skipped,
            Some("failed") => JobState::Failed,
            None => JobState::Died,
            Some(line) => {
                self.warn(&node, line, "`done`, `skipped` or `failed`");
                // The job has ended in some way. Whether that counts as its effect is unknown.
                JobState::Failed
            }
        };
        self.record(&event(state));
        runner.parts.work().end_attempt(&node);
        if matches!(state, JobState::Done | JobState::Skipped) {
            runner.parts.work().finish_job(&node, job, began, self.recorder.now());
        }
        if state == JobState::Done {
            runner.restarts.note_work(&node);
        }
        if state != JobState::Died {
            runner.jobs.pass(JobPoint::End, &node, job).await;
            let _ = worker.write_all(b"ok\n").await;
        }
    }

    /// Returns the next line that reports no broken rule, and records those that do. `began` is the start of the
    /// worker's attempt, if it has one.
    async fn next_step(
        &self,
        worker: &mut BufReader<TcpStream>,
        node: &str,
        began: Option<u64>,
    ) -> Option<String> {
        loop {
            let line = read_line(worker).await?;
            let Some(rule) = BrokenRule::parse(line.as_bytes()) else { return Some(line) };
            let node = (node != OF_CLIENTS).then(|| node.to_owned());
            self.broken_rules.record(&BrokenRuleEvent { node, began, ..event_of(&rule) });
            let _ = worker.write_all(b"ok\n").await;
        }
    }

    pub(in crate::engine) fn record(&self, event: &JobEvent) {
        record_event(&self.recorder, event);
        let mut state = self.state();
        let is_progress = match event.state {
            JobState::Started => state.started.insert(event.job),
            // A repeat shows that the workers have a backlog.
            JobState::Done | JobState::Skipped => {
                let endings = state.endings.entry(event.job).or_default();
                *endings = endings.saturating_add(1);
                *endings <= MAX_REPEATS
            }
            JobState::Failed | JobState::Died | JobState::Aborted => false,
        };
        match event.state {
            JobState::Started | JobState::Done | JobState::Skipped => state.interrupted.remove(&event.job),
            JobState::Failed | JobState::Died | JobState::Aborted => state.interrupted.insert(event.job),
        };
        if is_progress {
            state.progress_at = self.recorder.now();
        }
        state.open =
            if event.state == JobState::Started { state.open + 1 } else { state.open.saturating_sub(1) };
    }

    fn warn(&self, node: &str, line: &str, expected: &str) {
        if !std::mem::replace(&mut self.state().has_warned, true) {
            let line = shorten(line, MAX_QUOTED_CHARS);
            let line = visible(&line);
            let warning = format!("a worker on {node} reported `{line}`; expected {expected}");
            record_event(&self.recorder, &WarningEvent::new(warning));
        }
    }
}

/// Opens the inbox of this machine, and then those of the nodes.
fn open_inboxes(cluster: &Cluster, links: &dyn Links) -> io::Result<Vec<Inbox>> {
    let loopback = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let mut all = vec![Inbox::of_node(OF_CLIENTS, loopback, loopback)?];
    if let Some(opened) = links.take_inboxes() {
        all.extend(opened);
        return Ok(all);
    }
    // Existing servers have no address here.
    for NodeAddress { name, peer, client, .. } in
        cluster.addresses().iter().filter(|it| !it.client.is_unspecified())
    {
        let inbox = Inbox::of_node(name, *client, *peer)?;
        cluster.set_variable(name, VARIABLE, inbox.listener.local_addr()?.to_string());
        all.push(inbox);
    }
    Ok(all)
}

/// Returns the node that has this address, or `None` for a stranger.
async fn identify(senders: &Senders, address: IpAddr) -> Option<String> {
    let deadline = Instant::now() + SENDER_LIMIT;
    loop {
        let node = senders(address);
        if node.is_some() || Instant::now() >= deadline {
            return node;
        }
        sleep(SENDER_INTERVAL).await;
    }
}

/// Returns `None` at the end of the connection.
async fn read_line(worker: &mut BufReader<TcpStream>) -> Option<String> {
    let mut line = Vec::new();
    let length = worker.take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await.ok()?;
    (length > 0).then(|| String::from_utf8_lossy(&line).trim().to_owned())
}
