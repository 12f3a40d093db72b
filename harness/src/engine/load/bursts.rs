//! Sends bursts of new connections beside the load, each with one read. `results` says what they show.
//!
//! These reads are no operations of the workload, and no checker sees them. The clients keep their own connections.

use std::sync::Arc;
use std::time::Duration;

use checkers::Process;
use results::internal::thresholds::bursts::{MAX_SIZE, MAX_WAIT, PER_CLIENT};
use results::internal::thresholds::clients::SLOW_RECOVERY;
use results::internal::{
    Burst, BurstBaseline, BurstStep, BurstTest, BurstsEvent, FailingAddress, Ladder, Ledger,
};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use workloads::generator::per_second;
use workloads::internal::{ErrorCause, Outcome};
use workloads::{Client, Op};

use super::OpenClient;
use super::renewal::is_stateless_service;
use crate::engine::plan::Plan;
use crate::engine::plan::connections::RENEWING_CLIENTS;
use crate::faults::runner::parts::Parts;
use crate::faults::runner::{LoadStatus, record_event};
use crate::recorder::Recorder;

/// The timeout of the clients of a burst. A request that hangs stays open, to see whether it ever gets an answer.
pub(in crate::engine) const BURST_TIMEOUT: Duration = Duration::from_secs(3600);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The connections that get more time, after those of the load did not open.
const PATIENT_SIZE: u32 = 8;

/// An address that the clients are given.
struct Address {
    home: usize,
    name: String,
    baseline: BurstBaseline,
    /// The test since the healing at this time.
    test: Option<(u64, BurstTest)>,
    requests: JoinSet<()>,
}

/// The next burst.
#[derive(Clone, Copy)]
pub(in crate::engine) struct Turn {
    address: usize,
    pub(in crate::engine) step: BurstStep,
}

struct Sender {
    opener: Arc<dyn OpenClient>,
    read: Op,
    /// For how long a burst waits for its answers.
    wait: Duration,
    /// The time that each connection takes from the rate of servers that have other users.
    pace: Duration,
}

pub(in crate::engine) struct Bursts {
    sender: Sender,
    recorder: Arc<Recorder>,
    addresses: Vec<Address>,
}

impl Sender {
    async fn send(&self, home: usize, step: BurstStep, wait: Duration, requests: &mut JoinSet<()>) -> Burst {
        let began = Instant::now();
        let (done, mut outcomes) = mpsc::unbounded_channel();
        for number in 0..step.size {
            let opener = Arc::clone(&self.opener);
            let read = self.read.clone();
            let done = done.clone();
            requests.spawn_local(async move {
                sleep_until(began + step.spacing * number).await;
                let sent = Instant::now();
                let (outcome, client) = ask(&*opener, home, &read).await;
                // The burst has ended if nothing receives it.
                let _ = done.send((outcome, sent.elapsed(), client));
            });
        }
        drop(done);
        let mut burst = Burst::default();
        burst.unanswered = step.size;
        // A server with a thread for each connection would otherwise serve them one after the other.
        let mut held = Vec::new();
        let deadline = began + step.spacing * step.size + wait;
        while let Ok(Some((outcome, latency, client))) = timeout_at(deadline, outcomes.recv()).await {
            burst.unanswered -= 1;
            held.push(client);
            match outcome {
                Outcome::Fail(error) | Outcome::Info(error) if error.cause != ErrorCause::Contention => {
                    burst.note_error(&error.into_fields(), latency);
                }
                _ => burst.answers.push(latency),
            }
        }
        drop(held);
        // The server must notice that these connections are gone before the next ones come.
        sleep_until((began + self.pace * step.size).max(Instant::now() + POLL_INTERVAL)).await;
        burst.took = began.elapsed();
        burst
    }
}

async fn ask(opener: &dyn OpenClient, home: usize, read: &Op) -> (Outcome, Option<Box<dyn Client>>) {
    let process = Process::client(home as u64).unwrap_or(Process::NEMESIS);
    match opener.open(home, process).await {
        Ok(mut client) => {
            let outcome = client.invoke_with_cause(read).await;
            (outcome, Some(client))
        }
        Err(reason) => (Outcome::fail(reason), None),
    }
}

impl Bursts {
    /// Returns the request of a burst, if the run has faults and a service that may hide a process from its clients.
    pub(in crate::engine) fn read_of(plan: &Plan) -> Option<Op> {
        let has_sockets = plan.backend.kind().capabilities().has_sockets();
        if !has_sockets || plan.schedule.steps.is_empty() || !is_stateless_service(plan) {
            return None;
        }
        let mut operations = plan.workload.operations().into_iter();
        operations.find(|operation| operation.read_only && !operation.optional).map(|read| read.example)
    }

    /// Finds the bursts that each address takes without faults. Returns `None` if none serves a read.
    pub(in crate::engine) async fn measure(
        plan: &Plan,
        read: Op,
        names: Vec<String>,
        opener: Arc<dyn OpenClient>,
        recorder: &Arc<Recorder>,
    ) -> Option<Self> {
        let is_shared = plan.backend.kind().capabilities().is_shared();
        let pace = if is_shared && plan.rate > 0.0 { per_second(plan.rate) } else { Duration::ZERO };
        let sender = Sender { opener, read, wait: plan.op_timeout.min(MAX_WAIT), pace };
        let clients = plan.concurrency + plan.steady_client().map_or(0, |steady| steady.connections);
        // The guard on connections has room for so many beside the load.
        let most = if is_shared { RENEWING_CLIENTS } else { MAX_SIZE.min(PER_CLIENT * plan.concurrency) };
        let mut addresses = Vec::new();
        for (home, name) in names.into_iter().enumerate() {
            let mut ladder = Ladder::new(most, clients, SLOW_RECOVERY);
            while let Some(step) = ladder.step() {
                sleep(step.rest).await;
                let wait = if step.size == 1 { plan.op_timeout } else { sender.wait };
                ladder.note(&sender.send(home, step, wait, &mut JoinSet::new()).await);
            }
            let Some(baseline) = ladder.baseline() else { continue };
            let BurstBaseline { size, is_limited, .. } = baseline;
            record_event(recorder, &BurstsEvent { address: name.clone(), size, is_limited });
            addresses.push(Address { home, name, baseline, test: None, requests: JoinSet::new() });
        }
        (!addresses.is_empty()).then(|| Bursts { sender, recorder: Arc::clone(recorder), addresses })
    }

    /// Returns whether an address limited its new connections before any fault.
    pub(in crate::engine) fn are_limited(&self) -> bool {
        self.addresses.iter().any(|address| address.baseline.is_limited)
    }

    /// Returns whether every address took bursts that are larger than the load.
    pub(in crate::engine) fn have_room(&self) -> bool {
        self.addresses.iter().all(|address| address.baseline.has_room)
    }

    /// Returns whether a busy machine may be why the address of this turn fails.
    pub(in crate::engine) fn is_overloaded(&self, turn: Turn) -> bool {
        self.addresses[turn.address].test.as_ref().is_some_and(|(_, test)| test.is_overloaded())
    }

    /// Returns the next burst, or `None` if every address that serves the load takes them as it did.
    pub(in crate::engine) fn next_turn(&mut self) -> Option<Turn> {
        let Bursts { recorder, addresses, .. } = self;
        addresses.iter_mut().enumerate().find_map(|(index, address)| {
            let step = recorder.ledger(|ledger| address.next_step(ledger))??;
            Some(Turn { address: index, step })
        })
    }

    /// Sends the burst of a turn whose rest is over.
    pub(in crate::engine) async fn send(&mut self, Turn { address, step }: Turn) {
        let Address { home, test, requests, .. } = &mut self.addresses[address];
        if let Some((_, test)) = test.as_mut().filter(|_| step.size > 0) {
            test.note(&self.sender.send(*home, step, self.sender.wait, requests).await);
        }
    }

    /// Returns whether the address of this turn has had enough bursts for a conclusion.
    pub(in crate::engine) fn has_repeated(&self, turn: Turn) -> bool {
        self.addresses[turn.address].test.as_ref().is_some_and(|(_, test)| test.has_repeated())
    }

    /// Returns what the address of this turn would be accused of.
    pub(in crate::engine) fn failure(&self, turn: Turn) -> Option<FailingAddress> {
        let Address { name, test, .. } = &self.addresses[turn.address];
        test.as_ref()?.1.failure(name)
    }

    /// Makes the addresses that have passed take their bursts again.
    pub(in crate::engine) fn reopen(&mut self) {
        for address in &mut self.addresses {
            address.test.take_if(|(_, test)| test.step().is_none());
        }
    }

    /// Returns whether every address answers a few connections that get this much time.
    pub(in crate::engine) async fn are_served_within(&self, wait: Duration) -> bool {
        for Address { home, baseline, .. } in &self.addresses {
            let size = PATIENT_SIZE.min(baseline.size);
            let step = BurstStep { rest: Duration::ZERO, size, spacing: Duration::ZERO };
            if self.sender.send(*home, step, wait, &mut JoinSet::new()).await.answers.len() < size as usize {
                return false;
            }
        }
        true
    }

    /// Returns whether the load has shown since the healing which addresses serve. A client may have left its own.
    fn are_known(&self, waited: Duration) -> bool {
        let serving = |ledger: &Ledger| -> Vec<Option<bool>> {
            self.addresses.iter().map(|address| ledger.serves_reads(address.home)).collect()
        };
        let serving = self.recorder.ledger(serving).unwrap_or_default();
        waited >= MAX_WAIT || serving.contains(&Some(true)) && !serving.contains(&None)
    }

    /// Sends the bursts that the nemesis asks for between faults, until the future is dropped. Failures that prove
    /// nothing hold a fault back for up to `limit`.
    pub(in crate::engine) async fn serve(&mut self, parts: &Parts, status: &LoadStatus, limit: Duration) {
        loop {
            sleep(POLL_INTERVAL).await;
            let Some(since) = parts.connections().wanted_since() else { continue };
            let waited = Duration::from_nanos(self.recorder.now().saturating_sub(since));
            if !self.are_known(waited) {
                continue;
            }
            let turn = self.next_turn();
            let is_failing = turn.is_some_and(|turn| self.failure(turn).is_some());
            let is_open = |turn: &Turn| is_failing || waited < limit || !self.has_repeated(*turn);
            let Some(turn) = turn.filter(is_open) else {
                parts.connections().note_pass(since);
                continue;
            };
            parts.connections().is_failing = is_failing;
            sleep(turn.step.rest).await;
            if turn.step.size > 0 && parts.connections().wanted_since() == Some(since) {
                // The burst must not delay the requests whose latency is judged, nor exceed the rate with them.
                let _idle = status.hold_back();
                self.send(turn).await;
            }
        }
    }
}

impl Address {
    fn next_step(&mut self, ledger: &Ledger) -> Option<BurstStep> {
        if ledger.serves_reads(self.home) != Some(true) {
            return None;
        }
        let healed_at = ledger.fault_ended_at().unwrap_or(0);
        if self.test.take_if(|(since, _)| *since != healed_at).is_some() {
            self.requests = JoinSet::new();
        }
        let (_, test) = self.test.get_or_insert_with(|| (healed_at, BurstTest::new(self.baseline, ledger)));
        while self.requests.try_join_next().is_some() {}
        test.note_hanging(self.requests.len() as u32);
        test.step()
    }
}
