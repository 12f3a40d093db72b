//! Runs a user's client program and exchanges JSON lines with it over standard input and output.
//! `targets/helpers/PROTOCOL.md` specifies the protocol.
//!
//! Each client process in the history has at most one operation in flight. It is one OS process, unless
//! the program offers to serve several clients.
//!
//! A process that serves several clients is never paused or killed by a fault.
//!
//! A new feature of the helpers belongs in all four languages in `targets/helpers/`, and in the copy in
//! `examples/tiny-store/`.

mod answer;
mod attach;
pub(crate) mod broken_rule;
mod completion;
mod conversation;
pub(crate) mod entrance;
mod greeting;
mod handle;
pub mod helpers;
pub(crate) mod kept;
mod offer;
mod open_calls;
mod programs;
mod shared;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Value};
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout};
use workloads::Op;
use workloads::internal::{ErrorCause, Outcome, Perform};
use workloads::lock::STALL_AFTER;

use crate::clients::error::ClientError;
use crate::clients::lock_service::lock_lost;
use crate::clients::store::Request;
use crate::existing_servers::footprint::Footprint;
use crate::types::NodeAddress;
use answer::{Answer, Kind};
use conversation::ClientProcess;
use greeting::Greeting;
use handle::Cause;
pub use handle::ProgramHandle;
use kept::{Parked, WITNESS};
use offer::Offer;
pub use programs::{Hit, ProgramFault, Programs};
use shared::Session;

/// The version of the client protocol.
pub const PROTOCOL: u32 = 1;
/// The error of an operation that was not sent, because the program has not answered `hello` yet.
pub const STILL_STARTING: &str = "the client is still starting";
/// The error of an operation that was not sent to a client that is kept.
const STILL_BUSY: &str = "the client has not answered an earlier operation";

/// Reports count an error that takes nearly three quarters of the timeout as a call that hangs.
const HANGING_SHARE: f64 = 0.74;
/// The pause after a failed start, which prevents a tight restart loop.
const RESTART_PAUSE: Duration = Duration::from_millis(50);
/// How long [`ExternalClient::try_to_start`] waits for the program to become ready.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of failed starts after which [`ExternalClient::try_to_start`] gives up.
const STARTUP_ATTEMPTS: u32 = 3;

/// How to start a client program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The working directory.
    pub dir: PathBuf,
    /// The file to append the program's standard error to.
    pub log: Option<PathBuf>,
}

/// The handshake message that a client program receives first.
#[derive(Clone, Debug, Serialize)]
pub struct Hello {
    /// The protocol version, always [`PROTOCOL`].
    pub protocol: u32,
    /// The number of the client process.
    pub process: Option<u32>,
    /// The name of the client's home node.
    pub home: String,
    /// The address of the home node.
    pub address: String,
    /// All nodes, including the home node.
    pub nodes: Vec<Server>,
    /// The target's options.
    pub options: BTreeMap<String, String>,
    /// The seed of the run.
    pub seed: u64,
    /// The operation timeout. When it expires, the harness abandons the client.
    pub op_timeout_ms: u64,
}

/// A node in the [`Hello`] message.
#[derive(Clone, Debug, Serialize)]
pub struct Server {
    /// The node name, such as `n1`.
    pub name: String,
    /// The client address, as `host:port`.
    pub address: String,
}

/// A client that forwards operations to a user's program.
pub struct ExternalClient {
    program: Program,
    greeting: Greeting,
    op_timeout: Duration,
    programs: Arc<Programs>,
    /// The list of keys to remove from existing servers.
    footprint: Option<Arc<Footprint>>,
    running: Option<Running>,
    may_share: bool,
    /// Whether an earlier operation may have left state in the program, such as a consumer's position.
    has_state: bool,
    /// Whether the start of the program took so much of the last call that its timeout says nothing.
    started_late: bool,
    /// Whether the caller has given up on a request that the program has not answered yet.
    owes_answer: bool,
    uses: Uses,
    node: Option<Name>,
}

/// What a client has been used for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Uses {
    Nothing,
    Data,
    /// After an `info`, the checkers take its locks as given up, so its program must end.
    Locks,
}

enum Running {
    Alone(Box<ClientProcess>),
    Shared(Session),
}

impl Running {
    fn is_ready(&self) -> bool {
        match self {
            Running::Alone(process) => process.handshake_done,
            Running::Shared(session) => !session.is_waiting(),
        }
    }

    async fn answer(&mut self) -> Result<Answer, String> {
        match self {
            Running::Alone(process) => process.answer().await,
            Running::Shared(session) => session.answer().await,
        }
    }
}

impl ExternalClient {
    /// Creates a client. The program starts with the first operation.
    pub fn new(program: Program, hello: Hello) -> Self {
        let (programs, op_timeout) = (Programs::current(), Duration::from_millis(hello.op_timeout_ms));
        let mut greeting = Greeting::new(&hello);
        greeting.extend(&programs.greeting);
        // The witness has a process of its own, so that nothing it reports can change the verdict.
        let may_share = programs.pool.is_some() && greeting.process != WITNESS;
        greeting.value["shared"] = may_share.into();
        if greeting.process == WITNESS {
            greeting.value["keep"] = true.into();
        }
        greeting.value["open_calls"] = true.into();
        greeting.secrets = programs.secrets.clone();
        ExternalClient {
            program,
            greeting,
            op_timeout,
            programs,
            footprint: None,
            running: None,
            may_share,
            has_state: false,
            started_late: false,
            owes_answer: false,
            uses: Uses::Nothing,
            node: None,
        }
    }

    /// Adds both IP addresses of each node to the handshake.
    pub(crate) fn with_ips(mut self, cluster: &[NodeAddress]) -> Self {
        self.greeting.add_ips(cluster);
        self
    }

    /// Adds options to the handshake, and masks their values in the program's errors and log.
    pub(crate) fn with_secret_options(mut self, options: &BTreeMap<String, String>) -> Self {
        for (name, value) in options {
            self.greeting.value["options"][name] = value.as_str().into();
            self.greeting.secrets.add(value);
        }
        self
    }

    /// Starts the program and waits until it is ready, without sending an operation.
    ///
    /// # Errors
    /// Fails if the program does not become ready. If it exited, the message includes its last line of
    /// standard error.
    pub async fn try_to_start(&mut self) -> Result<(), String> {
        let limit = STARTUP_TIMEOUT.max(self.op_timeout);
        let (deadline, mut failures) = (Instant::now() + limit, 0);
        loop {
            let Err(ClientError { reason, .. }) = self.ready().await else { return Ok(()) };
            // A process that is still starting does not count as a failure.
            failures += u32::from(self.running.is_none());
            if self.running.is_some() && Instant::now() >= deadline {
                return Err(format!(
                    "the client `{}` did not answer `hello` within {} s; flush its output after each \
                     answer, or raise --op-timeout above that if it starts slowly",
                    self.program.command.first().map_or("", String::as_str),
                    limit.as_secs()
                ));
            }
            if failures == STARTUP_ATTEMPTS || Instant::now() >= deadline {
                return Err(reason);
            }
        }
    }

    fn home(&self) -> &str {
        self.greeting.value["home"].as_str().unwrap_or_default()
    }

    fn is_kept(&self) -> bool {
        self.uses == Uses::Data && self.greeting.process != WITNESS && self.programs.keeps_clients()
    }

    /// Takes over the conversation that the thread's previous process has left, if there is one.
    fn take_over(&mut self) {
        let Some(parked) = self.programs.kept.take(self.greeting.process, self.home()) else { return };
        if let Running::Alone(process) = &parked.running {
            process.handle.continue_as(self.greeting.process);
        }
        self.running = Some(parked.running);
        self.owes_answer = parked.owes_answer;
        self.has_state = parked.has_state;
    }

    /// Waits for the answer to a request that has timed out, because a client gets one request at a time.
    async fn discard_late_answer(&mut self, patience: Duration) -> Result<(), ClientError> {
        let Some(running) = self.running.as_mut().filter(|_| self.owes_answer) else { return Ok(()) };
        let late = timeout(patience, running.answer()).await;
        let answer = late.map_err(|_| ClientError::unsent(STILL_BUSY))?;
        self.owes_answer = false;
        if answer.is_err() {
            self.running = None;
        }
        Ok(())
    }

    /// Starts the program if needed and completes the handshake. Errors are definite, because no
    /// operation has been sent.
    async fn ready(&mut self) -> Result<(), ClientError> {
        if let Some(Running::Alone(process)) = &mut self.running
            && !process.is_usable()
        {
            // It exited between two operations, and that is judged too.
            process.describe_exit().await;
        }
        let usable = self.running.take().and_then(|running| match running {
            Running::Alone(process) => process.is_usable().then_some(Running::Alone(process)),
            // A client that has lost its state must continue as a new process, which takes an `info`.
            Running::Shared(session) => {
                (self.has_state || session.is_waiting() || session.closed().is_none())
                    .then_some(Running::Shared(session))
            }
        });
        match self.greet(usable).await {
            Ok(running) if running.is_ready() => {
                self.running = Some(running);
                Ok(())
            }
            // A large program may start slowly on a busy machine. Keep it for a later operation.
            Ok(running) => {
                self.running = Some(running);
                Err(ClientError { cause: ErrorCause::ClientDown, ..ClientError::unsent(STILL_STARTING) })
            }
            Err(reason) => {
                sleep(RESTART_PAUSE).await;
                Err(ClientError { code: answer::code_of(&reason), ..ClientError::unsent(reason) })
            }
        }
    }

    /// Begins or continues the handshake, for less than one operation timeout.
    async fn greet(&self, running: Option<Running>) -> Result<Running, String> {
        let ExternalClient { program, greeting, programs, op_timeout, .. } = self;
        let pool = programs.pool.as_ref().filter(|_| self.may_share);
        let join = || pool?.join(program, greeting, programs, *op_timeout).map(Running::Shared);
        let mut running = match running.or_else(join) {
            Some(running) if running.is_ready() => return Ok(running),
            Some(running) => running,
            None => Running::Alone(Box::new(ClientProcess::start(program, greeting, programs).await?)),
        };
        let Ok(answer) = timeout(op_timeout.mul_f64(0.75), running.answer()).await else {
            return Ok(running);
        };
        let offer = Offer::of(&answer?)?;
        if let Some(footprint) = &self.footprint {
            footprint.list(&offer.keys()?).await?;
        }
        if let Some(operations) = offer.operations {
            programs.operations.get_or_init(|| operations);
        }
        programs.reconnects.get_or_init(|| offer.reconnects);
        let Running::Alone(mut process) = running else { return Ok(running) };
        if let Some(pool) = pool.filter(|_| offer.concurrency > 1) {
            return Ok(Running::Shared(pool.adopt(program, *process, offer.concurrency, *op_timeout)));
        }
        process.handshake_done = true;
        programs.add(&process.handle);
        Ok(Running::Alone(process))
    }
}

impl Drop for ExternalClient {
    fn drop(&mut self) {
        let is_kept = self.is_kept();
        if let Some(running) = self.running.take_if(|_| is_kept) {
            let conversation = Parked { running, owes_answer: self.owes_answer, has_state: self.has_state };
            self.programs.kept.park(self.greeting.process, self.home(), conversation);
        }
    }
}

/// Asks a program that has one client, and keeps track of its locks.
async fn ask_alone(
    process: &mut ClientProcess,
    programs: &Programs,
    op: &Op,
    kept_as: Option<u32>,
) -> Result<Answer, String> {
    let answer = process.ask(op, kept_as).await?;
    process.handle.complete(op, answer.kind == Kind::Ok);
    if answer.kind == Kind::Ok && op.f == *"acquire" {
        let has_lease = answer.value.as_ref().is_some_and(|grant| !grant["lease_ms"].is_nil());
        if has_lease && op.value.get(STALL_AFTER).is_some() {
            programs.stop(&process.handle, Cause::Stall);
        }
        programs.granted.notify_waiters();
    }
    Ok(answer)
}

#[async_trait]
impl Perform for ExternalClient {
    async fn perform(&mut self, op: &Op) -> Outcome {
        // Without an answer, the node of the previous operation must not be recorded.
        self.node = None;
        self.started_late = false;
        if self.uses == Uses::Nothing {
            self.uses = Uses::Data;
            if self.is_kept() && self.running.is_none() {
                self.take_over();
            }
        }
        if op.f == *"acquire" {
            self.uses = Uses::Locks;
        }
        // Stalls and loss reports concern a whole process. A generator program may use locks unannounced.
        if op.f == *"acquire" && std::mem::take(&mut self.may_share) {
            self.greeting.value["shared"] = false.into();
            self.running.take_if(|running| matches!(running, Running::Shared(_)));
        }
        let programs = Arc::clone(&self.programs);
        let (op_timeout, patience) = (self.op_timeout, self.op_timeout.mul_f64(HANGING_SHARE));
        if let Err(error) = self.discard_late_answer(patience).await {
            return error.into_outcome(false);
        }
        let starting = self.running.as_ref().is_none_or(|running| !running.is_ready()).then(Instant::now);
        if let Err(error) = self.ready().await {
            return error.into_outcome(false);
        }
        let kept_as = self.is_kept().then_some(self.greeting.process);
        let running = self.running.as_mut().expect("the program is ready");
        let startup = starting.map_or(Duration::ZERO, |since| since.elapsed());
        if !programs.supports(&op.f) {
            return Outcome::mistake(format!(
                "the workload needs `{}`, which is not in the client's `operations`",
                op.f
            ));
        }
        // A call that has only the rest of a timeout after a slow start must not count as one that hangs.
        self.started_late = startup > op_timeout.saturating_sub(patience);
        let sent = Instant::now();
        if matches!(running, Running::Alone(process) if process.handle.has_lost(op)) {
            return lock_lost().into_outcome(false);
        }
        self.owes_answer = true;
        let answer = match running {
            Running::Alone(process) => ask_alone(process, &programs, op, kept_as).await,
            Running::Shared(session) => {
                session.send(&op.f, programs.rules.argument(op), kept_as);
                session.answer().await
            }
        };
        self.owes_answer = false;
        let answer = match answer {
            Ok(answer) => answer,
            Err(reason) => {
                // The operation may have taken effect. Kill the program, or it could still send it
                // later.
                let running = self.running.take();
                let was_killed =
                    matches!(running, Some(Running::Alone(process)) if process.handle.was_killed());
                let cause = if was_killed { ErrorCause::ClientDown } else { ErrorCause::Unserved };
                let code = answer::code_of(&reason);
                return Outcome::Info(model::answer::OpError { code, ..cause.error(reason) });
            }
        };
        self.has_state = self.has_state || (Request::of(op).is_none() && workloads::Action::of(op).is_none());
        self.node = answer.node.as_deref().map(Name::from);
        let error = || answer.error.clone().unwrap_or_else(|| Value::from("the client gave no reason"));
        let only_seems_slow = sent.elapsed() < patience && startup + sent.elapsed() >= patience;
        let cause = if only_seems_slow { ErrorCause::ClientDown } else { ErrorCause::Unserved };
        match answer.kind {
            Kind::Fail if answer.is_contention() => Outcome::Fail(ErrorCause::Contention.error(error())),
            Kind::Fail => programs.rules.of_failure(op, cause.error(error())),
            Kind::Info => Outcome::Info(cause.error(error())),
            Kind::Ok => programs.rules.of_success(op, answer.value.as_ref(), startup),
        }
    }

    fn node(&self) -> Option<&Name> {
        self.node.as_ref()
    }

    fn timeout_cause(&self) -> ErrorCause {
        if self.started_late { ErrorCause::ClientDown } else { ErrorCause::Unserved }
    }
}
