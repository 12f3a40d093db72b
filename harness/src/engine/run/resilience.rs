//! What applications put around their clients: retries, idempotency keys, hedging, a circuit breaker and a bulkhead.
//!
//! The history has one operation for all attempts, as the application sees it. It is `fail` only if none of them can
//! have had an effect.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Process};
use futures_util::future::{Either, select};
use results::nemesis::events::AttemptsEvent;
use serving::simulator::Stream;
use targets::clients::{backoff, request_number};
use tokio::time::{Instant, sleep, timeout};
use workloads::internal::{ErrorCause, OpError, Outcome, Perform};
use workloads::{Client, Op};

use crate::engine::flags::Resilience;
use crate::engine::load::OpenClient;
use crate::engine::plan::Plan;

const DEFAULT_BACKOFF: Duration = Duration::from_millis(20);
/// The attempts of an operation share this part of its timeout, so that the harness does not cut the last one off.
const BUDGET: f64 = 0.95;
/// A breaker opens after this many failures in a row, and lets one attempt through after each [`OPEN_FOR`].
const BREAK_AFTER: u32 = 5;
const OPEN_FOR: Duration = Duration::from_millis(500);
/// A rejection takes this long, so that rejected clients do not spin.
const REJECTION: Duration = Duration::from_millis(1);

/// Opens clients that follow the options.
pub(super) struct Resilient(Arc<Shared>);

struct Shared {
    inner: Arc<dyn OpenClient>,
    options: Resilience,
    op_timeout: Duration,
    seed: u64,
    read_only: Vec<Name>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The clients of one home node share a breaker and a bulkhead, as the threads of one application would.
    nodes: Vec<Guard>,
    counts: AttemptsEvent,
}

#[derive(Clone, Default)]
struct Guard {
    failures: u32,
    open_until: Option<Instant>,
    in_flight: u32,
}

impl Resilient {
    pub(super) fn new(plan: &Plan, inner: Arc<dyn OpenClient>) -> Self {
        let read_only =
            plan.workload.operations().into_iter().filter(|it| it.read_only).map(|it| it.example.f).collect();
        let state =
            Mutex::new(State { nodes: vec![Guard::default(); plan.serving_nodes()], ..State::default() });
        let (options, op_timeout, seed) = (plan.resilience.clone(), plan.op_timeout, plan.seed);
        Resilient(Arc::new(Shared { inner, options, op_timeout, seed, read_only, state }))
    }

    pub(super) fn counts(&self) -> AttemptsEvent {
        self.0.state().counts.clone()
    }
}

#[async_trait]
impl OpenClient for Resilient {
    async fn open(&self, home: usize, process: Process) -> Result<Box<dyn Client>, String> {
        let next = (home + 1) % self.0.state().nodes.len();
        let lanes = [home, next].map(|node| Lane { node, process, client: None, last_node: None });
        let jitter = Stream::new(self.0.seed, ("jitter", process.number()));
        Ok(Box::new(ResilientClient {
            shared: Arc::clone(&self.0),
            lanes,
            jitter,
            last_number: 0,
            answered: 0,
        }))
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn admit(&self, node: usize) -> Result<Permit<'_>, &'static str> {
        let State { nodes, counts } = &mut *self.state();
        let guard = &mut nodes[node];
        let is_full = self.options.bulkhead.is_some_and(|limit| guard.in_flight >= limit);
        if is_full || guard.open_until.is_some_and(|until| Instant::now() < until) {
            counts.rejected += 1;
            return Err(if is_full { "the bulkhead is full" } else { "the circuit breaker is open" });
        }
        guard.open_until = guard.open_until.map(|_| Instant::now() + OPEN_FOR);
        guard.in_flight += 1;
        counts.attempts += 1;
        Ok(Permit(self, node))
    }
}

/// A place in the bulkhead of a node, until it is dropped.
struct Permit<'a>(&'a Shared, usize);

impl Permit<'_> {
    fn note(&self, op: &Op, outcome: &Outcome) {
        let guard = &mut self.0.state().nodes[self.1];
        guard.failures = if is_answer(op, outcome) { 0 } else { guard.failures + 1 };
        guard.open_until = (self.0.options.circuit_breaker && guard.failures >= BREAK_AFTER)
            .then(|| Instant::now() + OPEN_FOR);
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.0.state().nodes[self.1].in_flight -= 1;
    }
}

/// Returns whether the system has served a request, if only to reject it correctly.
fn is_answer(op: &Op, outcome: &Outcome) -> bool {
    // The stored cases of earlier releases repeat only if a simulation retries as they did, by the words of the error.
    if let Outcome::Fail(error) = outcome
        && serving::simulator::is_active()
        && error.value.as_str().is_some_and(backoff::is_contention)
    {
        return true;
    }
    outcome.cause(op).is_none_or(|cause| cause == ErrorCause::Contention)
}

/// The client of one node.
struct Lane {
    node: usize,
    process: Process,
    /// `None` during an attempt, so that an abandoned attempt takes its connection with it.
    client: Option<Box<dyn Client>>,
    last_node: Option<Name>,
}

impl Lane {
    async fn attempt(&mut self, shared: &Shared, op: &Op, number: u64, limit: Duration) -> Outcome {
        let permit = match shared.admit(self.node) {
            Ok(permit) => permit,
            Err(reason) => {
                sleep(REJECTION).await;
                return Outcome::fail(reason);
            }
        };
        let mut is_sent = false;
        let attempt = async {
            let mut client = match self.client.take() {
                Some(client) => client,
                None => shared.inner.open(self.node, self.process).await?,
            };
            is_sent = true;
            let outcome = request_number::scope(number, client.invoke_with_cause(op)).await;
            self.last_node = client.last_node().cloned();
            self.client = (!matches!(outcome, Outcome::Info(_))).then_some(client);
            Ok::<_, String>(outcome)
        };
        let outcome = timeout(limit, attempt).await;
        let late = || format!("an attempt had no response within {} ms", limit.as_millis());
        let outcome = match outcome {
            Ok(outcome) => outcome.unwrap_or_else(Outcome::fail),
            Err(_) if is_sent => Outcome::info(late()),
            Err(_) => Outcome::fail(late()),
        };
        permit.note(op, &outcome);
        outcome
    }
}

struct ResilientClient {
    shared: Arc<Shared>,
    /// The home node, and the next one for hedged requests.
    lanes: [Lane; 2],
    jitter: Stream,
    last_number: u64,
    /// The lane of the last outcome.
    answered: usize,
}

impl ResilientClient {
    /// Makes one attempt, and a second beside it if the first is slow. Sets `doubt` if either may have had an effect
    /// that the outcome does not show.
    async fn hedged(
        &mut self,
        op: &Op,
        after: Option<Duration>,
        limit: Duration,
        doubt: &mut Option<OpError>,
    ) -> Outcome {
        let (shared, number, [home, next]) = (&*self.shared, self.last_number, &mut self.lanes);
        let mut first = Box::pin(home.attempt(shared, op, number, limit));
        self.answered = 0;
        let Some(after) = after.filter(|after| *after < limit) else { return first.await };
        if let Ok(outcome) = timeout(after, &mut first).await {
            return outcome;
        }
        shared.state().counts.hedges += 1;
        let (outcome, lane, other) =
            match select(first, Box::pin(next.attempt(shared, op, number, limit - after))).await {
                Either::Left((outcome, other)) => (outcome, 0, other),
                Either::Right((outcome, other)) => (outcome, 1, other),
            };
        if is_answer(op, &outcome) {
            *doubt = Some(ErrorCause::Unserved.error("the other attempt was abandoned"));
            self.answered = lane;
            return outcome;
        }
        if let Outcome::Info(error) = outcome {
            *doubt = Some(error);
        }
        self.answered = 1 - lane;
        other.await
    }
}

#[async_trait]
impl Perform for ResilientClient {
    async fn perform(&mut self, op: &Op) -> Outcome {
        let shared = Arc::clone(&self.shared);
        let (options, end) = (&shared.options, Instant::now() + shared.op_timeout.mul_f64(BUDGET));
        let (is_read_only, retries) = (shared.read_only.contains(&op.f), options.retries.unwrap_or(0));
        let hedge = options.hedge.filter(|_| is_read_only || options.idempotency_keys);
        shared.state().counts.operations += 1;
        let (mut doubt, mut made) = (None, 0);
        let outcome = loop {
            self.last_number += u64::from(made == 0 || !options.idempotency_keys);
            let left = end.saturating_duration_since(Instant::now());
            let outcome = self.hedged(op, hedge, left / (retries + 1 - made), &mut doubt).await;
            // Full jitter (Brooker, "Exponential Backoff and Jitter", 2015).
            let longest = options.backoff.unwrap_or(DEFAULT_BACKOFF).saturating_mul(1 << made.min(16));
            let pause = Duration::from_micros(self.jitter.within(0..longest.as_micros() as u64));
            made += 1;
            if is_answer(op, &outcome) || made > retries || Instant::now() + pause >= end {
                break outcome;
            }
            if let Outcome::Info(error) = outcome {
                doubt = Some(error);
            }
            sleep(pause).await;
            shared.state().counts.retries += 1;
        };
        match (outcome, doubt) {
            (Outcome::Fail(error) | Outcome::Info(error), _) if is_read_only => Outcome::Fail(error),
            (Outcome::Fail(_), Some(error)) => Outcome::Info(error),
            (outcome, _) => outcome,
        }
    }

    fn node(&self) -> Option<&Name> {
        self.lanes[self.answered].last_node.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use checkers::Value;
    use workloads::Outcome;

    use super::*;

    /// Gives the next of its outcomes to each attempt, and never answers for `None`.
    #[derive(Clone)]
    struct Scripted(Arc<Mutex<VecDeque<Option<Outcome>>>>);

    #[async_trait]
    impl OpenClient for Scripted {
        async fn open(&self, _: usize, _: Process) -> Result<Box<dyn Client>, String> {
            Ok(Box::new(self.clone()))
        }
    }

    #[async_trait]
    impl Client for Scripted {
        async fn invoke(&mut self, _: &Op) -> Outcome {
            let next = self.0.lock().unwrap().pop_front().flatten();
            if let Some(outcome) = next { outcome } else { std::future::pending().await }
        }
    }

    /// Runs operations against a script of outcomes. Returns their outcomes and the number of attempts.
    async fn run(flags: &str, operations: &str, script: &str) -> (String, u64) {
        let plan = Plan::of_line(&format!("pbft --backend simulated {flags}"));
        let outcome = |word| match word {
            "ok" => Some(Outcome::Ok(Value::Nil)),
            "info" => Some(Outcome::Info("lost".into())),
            "silent" => None,
            "conflict" => Some(Outcome::Fail(workloads::client::CAS_MISMATCH.into())),
            error => Some(Outcome::Fail(error.into())),
        };
        let opener = Resilient::new(
            &plan,
            Arc::new(Scripted(Arc::new(Mutex::new(script.split(' ').map(outcome).collect())))),
        );
        let (mut client, mut seen) = (opener.open(0, Process::client(0).unwrap()).await.unwrap(), Vec::new());
        for f in operations.split(' ') {
            seen.push(match client.invoke(&Op::new(f, ())).await {
                Outcome::Ok(_) => "ok",
                Outcome::Fail(_) => "fail",
                Outcome::Info(_) => "info",
            });
        }
        (seen.join(" "), opener.counts().attempts)
    }

    #[tokio::test(start_paused = true)]
    async fn an_operation_fails_only_if_no_attempt_can_have_had_an_effect() {
        for (flags, operations, script, expected, attempts) in [
            ("--retries 2", "write", "down down down", "fail", 3),
            ("--retries 2", "write", "down silent ok", "ok", 3),
            ("--retries 2", "write", "info down down", "info", 3),
            ("--retries 2", "cas", "silent conflict", "info", 2),
            ("--retries 2", "cas read", "conflict info silent info", "fail fail", 4),
            ("--hedge 10ms", "read write", "silent ok silent", "ok info", 3),
            ("--hedge 10ms --idempotency-keys", "write cas", "silent ok silent conflict", "ok info", 4),
            (
                "--circuit-breaker",
                "read read read read read write",
                "a b c d e ok",
                "fail fail fail fail fail fail",
                5,
            ),
        ] {
            assert_eq!(
                run(flags, operations, script).await,
                (expected.to_owned(), attempts),
                "{flags}: {script}"
            );
        }
    }
}
