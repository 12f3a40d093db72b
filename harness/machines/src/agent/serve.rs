//! The agent's request loop, which runs tasks on a local node until the controller disconnects.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clock::ClockFault;
use data_encoding::BASE64;
use network::ExemptConnection;
use serde_json::json;
use tokio::fs::File;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::unix::pipe;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Mutex, mpsc};
use tokio::time::Instant;

use super::files;
use super::firewall::{FaultError, Firewall};
use super::home::Home;
use super::host_clock::{HostClock, HostClockPermit, HostClockUse, ThisMachine};
use super::prober::{self, Handshake, Prober};
use super::protocol::{
    AgentMessage, Changes, ControllerMessage, Hello, Lines, Notification, Outcome, Read, Reply, Report,
    Request, RequestBody, VERSION, heartbeat_interval, line, timeout_in_slices,
};
use super::relay::Streams;
use super::sidecar_args::{HINDERED, SidecarArgs};
use crate::nodes::adopted::{self, AdoptedNode};
use crate::nodes::cluster::futures_all;
use crate::nodes::local::PendingKill;
use crate::nodes::node::MemberTask;
use crate::nodes::volume_disk::VolumeDisk;
use crate::nodes::{Answer, LocalNode, LocalNodeConfig, Node, NodeError, OnCrash, Task};
use crate::{host_info, output};

/// The configuration of an agent.
#[derive(Clone, Debug)]
pub struct AgentOptions {
    /// The agent's directory, which is created on startup and removed on exit.
    pub dir: PathBuf,
    /// The node's name.
    pub name: String,
    /// How long the controller may be silent before it is considered dead.
    pub lease: Duration,
    /// The controller's connection, which is exempt from network faults.
    pub spared: Option<ExemptConnection>,
    /// Permission to change the host's clock.
    pub host_clock: Option<HostClockPermit>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExitReason {
    /// The controller disconnected or requested shutdown. The guard cleans up.
    Normal,
    /// The guard died, so the agent must clean up itself.
    GuardDied,
}

/// Extra time to read pending messages after the lease expires, in case the agent itself was paused.
const GRACE: Duration = Duration::from_millis(500);

const DIAL_LIMIT: Duration = Duration::from_secs(10);

struct Agent {
    home: Home,
    node: Subject,
    firewall: Mutex<Firewall>,
    host_clock: Mutex<HostClock>,
    prober: std::io::Result<Prober>,
    outbox: Outbox,
    streams: Streams,
}

/// What the agent performs tasks on.
enum Subject {
    Own(Box<LocalNode>),
    /// A container beside the agent, or its disk.
    Other(Box<dyn Node>),
}

/// The queue of messages for the controller. `None` stops the writer.
type Outbox = mpsc::UnboundedSender<Option<AgentMessage>>;

/// Serves requests until the controller requests shutdown, closes the pipe or lets the lease expire.
/// `guard` reaches EOF when the guard dies.
pub(super) async fn serve(
    options: &AgentOptions,
    sidecar: Option<&SidecarArgs>,
    home: &Home,
    guard: OwnedFd,
) -> io::Result<ExitReason> {
    let (outbox, lines) = mpsc::unbounded_channel();
    let writer = tokio::spawn(write_all(stream(io::stdout())?, lines));
    let agent = Arc::new(Agent::new(options, sidecar, home, outbox.clone()).await?);
    let _ = outbox.send(Some(AgentMessage::Report(Report::Hello(agent.hello(options, sidecar).await))));

    let mut messages = read_all(stream(io::stdin())?);
    let mut guard = pipe::Receiver::from_owned_fd(guard)?;
    let mut terminate = signal(SignalKind::terminate())?;
    // Ignore SIGHUP from a closing session. The lease decides when to exit.
    let mut hangup = signal(SignalKind::hangup())?;
    let mut heartbeat = tokio::time::interval(heartbeat_interval(options.lease));
    let [server, links] = [(); 2].map(|()| Arc::clone(&agent).queue());
    let mut last_message = Instant::now();
    let mut byte = [0];
    let exit_reason = loop {
        let message = tokio::select! {
            message = messages.recv() => message,
            // If this machine was suspended, unread heartbeats may be waiting.
            () = tokio::time::sleep_until(last_message + options.lease) => {
                match timeout_in_slices(GRACE, messages.recv()).await {
                    Some(message) => message,
                    None => break ExitReason::Normal,
                }
            }
            _ = heartbeat.tick() => {
                let _ = outbox.send(Some(AgentMessage::Report(Report::Beat {})));
                continue;
            }
            _ = terminate.recv() => break ExitReason::Normal,
            _ = hangup.recv() => continue,
            _ = guard.read(&mut byte) => break ExitReason::GuardDied,
        };
        last_message = Instant::now();
        match message {
            None | Some(ControllerMessage::Notification(Notification::Leave {})) => break ExitReason::Normal,
            Some(ControllerMessage::Notification(Notification::Beat {})) => {}
            Some(ControllerMessage::Notification(Notification::Piece(piece))) => agent.streams.receive(piece),
            Some(ControllerMessage::Request(request)) => {
                // The queues' receivers live as long as the agent, so sending cannot fail.
                let killer = match (&request.ask, &agent.node) {
                    (RequestBody::Task(task), Subject::Own(node)) => node.announce(task),
                    _ => None,
                };
                let _ = match request.ask.changes() {
                    Changes::Server => server.send((request, killer)),
                    Changes::Links => links.send((request, killer)),
                    Changes::Nothing => {
                        tokio::spawn(Arc::clone(&agent).answer(request));
                        Ok(())
                    }
                };
            }
        }
    };
    if let Ok(mut clock) =
        tokio::time::timeout(heartbeat_interval(options.lease), agent.host_clock.lock()).await
    {
        // If this fails, the undo log restores the clock.
        let _ = clock.set(None);
        // Keep the lock, so that pending requests cannot inject another fault.
        std::mem::forget(clock);
    }
    // Flush before the guard sends the final report, but do not wait for a controller that is not
    // reading.
    let _ = outbox.send(None);
    let _ = tokio::time::timeout(heartbeat_interval(options.lease), writer).await;
    Ok(exit_reason)
}

/// Converts the result of a change to the host into a node's answer.
fn into_answer(done: Result<Answer, FaultError>) -> Result<Answer, String> {
    match done {
        Err(FaultError::Cannot(reason)) => Ok(Answer::Cannot(reason)),
        Err(FaultError::Failed(reason)) => Err(reason),
        Ok(answer) => Ok(answer),
    }
}

/// Wraps a standard stream, which may be a pipe, socket or terminal.
fn stream(standard: impl AsFd) -> io::Result<File> {
    Ok(File::from_std(standard.as_fd().try_clone_to_owned()?.into()))
}

/// Reads on a separate task, because reading a line is not cancel-safe.
fn read_all(input: File) -> mpsc::Receiver<ControllerMessage> {
    let (sender, messages) = mpsc::channel(64);
    tokio::spawn(async move {
        let mut lines = Lines::new(input);
        while let Ok(Some(read)) = lines.next().await {
            match read {
                Read::Message(message) => {
                    if sender.send(message).await.is_err() {
                        return;
                    }
                }
                Read::Noise(text) => output::err(format_args!("stormglass agent: invalid request: {text}")),
            }
        }
    });
    messages
}

async fn write_all(
    mut output: File,
    mut lines: mpsc::UnboundedReceiver<Option<AgentMessage>>,
) -> io::Result<()> {
    while let Some(Some(message)) = lines.recv().await {
        output.write_all(line(&message).as_bytes()).await?;
        output.flush().await?;
    }
    Ok(())
}

impl Agent {
    async fn new(
        options: &AgentOptions,
        sidecar: Option<&SidecarArgs>,
        home: &Home,
        outbox: Outbox,
    ) -> io::Result<Self> {
        let on_crash: OnCrash = {
            let outbox = outbox.clone();
            Arc::new(move |_, end, log_tail| {
                let report = Report::Crash { crashed: end.clone(), log_tail: log_tail.to_owned() };
                let _ = outbox.send(Some(AgentMessage::Report(report)));
            })
        };
        let config = LocalNodeConfig { name: options.name.clone(), dir: home.dir().to_owned(), netns: None };
        let node = match sidecar {
            None => Subject::Own(Box::new(LocalNode::reporting_to(config, on_crash))),
            Some(SidecarArgs { name, disk: Some(dir), seed, .. }) => {
                Subject::Other(Box::new(VolumeDisk::mount(name, dir, *seed).map_err(io::Error::other)?))
            }
            Some(SidecarArgs { name, container, .. }) => {
                Subject::Other(Box::new(AdoptedNode::new(name, container.as_deref())))
            }
        };
        // The port belongs to one agent of a network namespace.
        let port = if sidecar.is_none_or(|sidecar| sidecar.network) { prober::PORT } else { 0 };
        let prober = Prober::open(port).await;
        // All sidecars give their table the same name, so only the one with the port may create it.
        let firewall = match sidecar.is_none_or(|sidecar| sidecar.network && prober.is_ok()) {
            true => Firewall::open(home, options.spared),
            false => Firewall::without_filter(home),
        };
        Ok(Agent {
            node,
            firewall: Mutex::new(firewall),
            host_clock: Mutex::new(HostClock::new(
                Arc::new(ThisMachine),
                home.clone(),
                options.host_clock.clone(),
            )),
            prober,
            home: home.clone(),
            outbox,
            streams: Streams::default(),
        })
    }

    fn is_port_taken(&self) -> bool {
        self.prober.as_ref().is_err_and(|error| error.kind() == std::io::ErrorKind::AddrInUse)
    }

    /// Returns whether a sidecar lacks a permission that its faults need.
    async fn is_hindered(&self, sidecar: &SidecarArgs) -> bool {
        let lacks_filter = sidecar.network && !self.firewall.lock().await.has_filter();
        lacks_filter || sidecar.container.as_deref().is_some_and(adopted::cannot_trace)
    }

    async fn hello(&self, options: &AgentOptions, sidecar: Option<&SidecarArgs>) -> Hello {
        let mut facts = json!({
            "kernel": host_info::kernel(),
            "user": nix::unistd::geteuid().as_raw(),
            "packet_filter": self.firewall.lock().await.name(),
            (prober::PORT_TAKEN): self.is_port_taken(),
        });
        if let Some(sidecar) = sidecar {
            facts[HINDERED] = json!(self.is_hindered(sidecar).await);
        }
        Hello {
            version: VERSION.to_owned(),
            name: options.name.clone(),
            dir: self.home.dir().to_owned(),
            lease_ms: options.lease.as_millis() as u64,
            facts,
        }
    }

    /// Starts a queue that runs requests in order. The controller may send the next change after timing
    /// out on the previous one.
    fn queue(self: Arc<Self>) -> mpsc::UnboundedSender<(Request, Option<PendingKill>)> {
        let (sender, mut requests) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Some((request, killer)) = requests.recv().await {
                // A running task registers its own pending kill.
                drop(killer);
                Arc::clone(&self).answer(request).await;
            }
        });
        sender
    }

    async fn answer(self: Arc<Self>, request: Request) {
        let outcome = match request.ask {
            RequestBody::Task(task) => self.perform(task).await,
            RequestBody::Dial { stream, address } => self.dial(stream, address).await,
            RequestBody::Files {} => files::list(self.home.dir()).map(|files| Answer::Done(json!(files))),
            RequestBody::Read { path, from } => files::read(self.home.dir(), Path::new(&path), from)
                .map(|bytes| Answer::Done(json!(BASE64.encode(&bytes)))),
            RequestBody::Store { path, from, piece, mode } => {
                let piece = BASE64.decode(piece.as_bytes()).map_err(|error| error.to_string());
                piece
                    .and_then(|piece| files::store(self.home.dir(), Path::new(&path), from, &piece, mode))
                    .map(|path| Answer::Done(json!(path)))
            }
        };
        let outcome = outcome.map_or_else(Outcome::Error, Outcome::Answer);
        let _ = self.outbox.send(Some(AgentMessage::Reply(Reply { id: request.id, outcome })));
    }

    async fn perform(&self, task: Task) -> Result<Answer, String> {
        match task {
            Task::Incoming(incoming) => {
                let set = self.firewall.lock().await.set(&incoming);
                into_answer(set.map(|()| Answer::Done(json!({"addresses": incoming.len()}))))
            }
            Task::WatchCalls(callers) => {
                let watched = self.firewall.lock().await.watch_calls(callers);
                into_answer(watched.map(|()| Answer::Done(json!({}))))
            }
            Task::Member(MemberTask::PrepareEnd { is_kill }) => {
                let prepared = self.firewall.lock().await.prepare_end(is_kill);
                into_answer(prepared.map(|()| Answer::Done(json!({}))))
            }
            Task::Calls(order) => Ok(Answer::Done(json!(self.firewall.lock().await.watch.perform(&order)))),
            Task::Probe(peers) => self.probe(&peers).await,
            Task::Connect { addresses, within_ms } => {
                let limit = Duration::from_millis(within_ms);
                let attempts = addresses.into_iter().map(|address| Handshake::with(address, limit));
                Ok(Answer::Done(json!(futures_all(attempts).await)))
            }
            Task::Clock(fault) => self.set_clock(fault).await,
            Task::ClockOffset => {
                let machine = self.host_clock.lock().await;
                if machine.has_fault() {
                    return Ok(Answer::Done(json!({"offset_ms": machine.offset_ns() as f64 / 1e6})));
                }
                drop(machine);
                self.delegate(Task::ClockOffset).await
            }
            task => self.delegate(task).await,
        }
    }

    async fn delegate(&self, task: Task) -> Result<Answer, String> {
        let node: &dyn Node = match &self.node {
            Subject::Own(node) => node.as_ref(),
            Subject::Other(node) => node.as_ref(),
        };
        node.perform(task).await.map_err(|NodeError { reason, .. }| reason)
    }

    async fn dial(&self, stream: u64, address: SocketAddr) -> Result<Answer, String> {
        let socket = match tokio::time::timeout(DIAL_LIMIT, TcpStream::connect(address)).await {
            Ok(Ok(socket)) => socket,
            Ok(Err(error)) => return Ok(Answer::Done(json!(error.raw_os_error().unwrap_or(libc::EIO)))),
            Err(_) => return Ok(Answer::Done(json!(libc::ETIMEDOUT))),
        };
        socket.set_nodelay(true).map_err(|error| error.to_string())?;
        let outbox = self.outbox.clone();
        let send = move |piece| drop(outbox.send(Some(AgentMessage::Report(Report::Piece(piece)))));
        tokio::spawn(self.streams.open(stream, socket, send));
        Ok(Answer::Done(json!(null)))
    }

    /// Sets the server's clock, or the host's if that is necessary and allowed.
    async fn set_clock(&self, fault: Option<ClockFault>) -> Result<Answer, String> {
        let mut machine = self.host_clock.lock().await;
        let is_for_machine = match fault {
            Some(_) => machine.permission() == Some(HostClockUse::Always),
            None => machine.has_fault(),
        };
        if !is_for_machine {
            let answer = self.delegate(Task::Clock(fault)).await?;
            if machine.permission().is_none() || !matches!(answer, Answer::Cannot(_)) {
                return Ok(answer);
            }
        }
        // Stopping the time services can be slow.
        into_answer(tokio::task::block_in_place(|| machine.set(fault)))
    }

    async fn probe(&self, peers: &[IpAddr]) -> Result<Answer, String> {
        let prober = match &self.prober {
            Ok(prober) => prober,
            Err(error) => {
                let cause = if self.is_port_taken() {
                    "another run or program has it".to_owned()
                } else {
                    error.to_string()
                };
                return Ok(Answer::Cannot(format!(
                    "UDP port {} cannot be used for probes: {cause}",
                    prober::PORT
                )));
            }
        };
        let mut result = prober.probe(peers).await;
        let mut firewall = self.firewall.lock().await;
        (result.dropped, result.queue_counts) = (firewall.dropped(), firewall.queue_counts());
        Ok(Answer::Done(json!(result)))
    }
}
