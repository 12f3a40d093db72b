//! Runs the set-up operations of a workload, one at a time and each until it succeeds.
//!
//! An operation is repeated after `info` only if that is harmless.

use std::time::Duration;

use checkers::{Event, EventType, Name};
use results::text::{shorten, visible};
use workloads::{Context, Generator, Next, Op, Operation, Thread};

const MAX_OPERATIONS: u32 = 100_000;
const MAX_TIME: Duration = Duration::from_secs(600);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// An operation moves to the next client after this many failures, because its node may be a replica.
/// The first attempt may only have started the client's program.
const ATTEMPTS_PER_CLIENT: usize = 3;

/// Repeats the operations of a generator. It sees only the first invocation and the `ok` of each.
pub(crate) struct SetUp<G> {
    operations: G,
    /// The operations that may be repeated after an `info`.
    repeatable: Vec<Name>,
    /// How long one operation is repeated.
    limit: Duration,
    began: Option<u64>,
    count: u32,
    current: Option<Current>,
    /// The thread of the last success.
    served_by: Option<Thread>,
    error: Option<String>,
}

struct Current {
    op: Op,
    /// The thread that the generator chose.
    thread: Thread,
    began: u64,
    failures: usize,
    /// The time of the next attempt, or `None` during one.
    retry_at: Option<u64>,
}

impl<G: Generator> SetUp<G> {
    pub(crate) fn new(operations: G, described: Vec<Operation>, limit: Duration) -> Self {
        let repeatable = described.into_iter().filter(|it| it.read_only || it.idempotent);
        let repeatable = repeatable.map(|it| it.example.f).collect();
        SetUp {
            operations,
            repeatable,
            limit,
            began: None,
            count: 0,
            current: None,
            served_by: None,
            error: None,
        }
    }

    /// Returns why the load must not begin, if the set-up failed.
    pub(crate) fn finish(self) -> Result<(), String> {
        self.error.map_or(Ok(()), Err)
    }
}

impl<G: Generator> Generator for SetUp<G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let elapsed = Duration::from_nanos(ctx.time - *self.began.get_or_insert(ctx.time));
        if self.count > MAX_OPERATIONS || elapsed > MAX_TIME {
            let seconds = MAX_TIME.as_secs();
            self.error
                .get_or_insert(format!("it exceeded {MAX_OPERATIONS} operations or {seconds} s; shorten it"));
        }
        if self.error.is_some() {
            return Next::Done;
        }
        let Some(current) = &mut self.current else {
            // One client runs all operations if it can, so that only its program has to start.
            let (mut free, threads) = (ctx.free.to_vec(), ctx.threads);
            free.sort_by_key(|thread| (Some(*thread) != self.served_by, *thread));
            let next = self.operations.next(&mut ctx.among(&free, threads));
            if let Next::Invoke(thread, op) = next.clone() {
                self.count += 1;
                self.current = Some(Current { op, thread, began: ctx.time, failures: 0, retry_at: None });
            }
            return next;
        };
        let first = ctx.threads.iter().position(|thread| *thread == current.thread).unwrap_or(0);
        let thread = ctx.threads[(first + current.failures / ATTEMPTS_PER_CLIENT) % ctx.threads.len()];
        match current.retry_at.take_if(|at| *at <= ctx.time && ctx.free.contains(&thread)) {
            Some(_) => Next::Invoke(thread, current.op.clone()),
            None => Next::Pending(current.retry_at.filter(|at| *at > ctx.time)),
        }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        let Some(current) = &mut self.current else { return };
        match event.event_type {
            EventType::Invoke if current.failures > 0 => {}
            EventType::Invoke => self.operations.update(current.thread, event),
            EventType::Ok => {
                self.operations.update(current.thread, event);
                (self.current, self.served_by) = (None, Some(thread));
            }
            EventType::Fail | EventType::Info => {
                current.failures += 1;
                current.retry_at = Some(event.time + RETRY_PAUSE.as_nanos() as u64);
                let error = event.extra.as_ref().and_then(|extra| extra.error.clone()).unwrap_or_default();
                let error = error.as_str().map_or_else(|| error.to_string(), str::to_owned);
                let (f, error) = (&event.f, visible(&shorten(&error, 300)).to_string());
                let waited = Duration::from_nanos(event.time.saturating_sub(current.began));
                if model::answer::mistake(&error).is_some() {
                    self.error = Some(error);
                } else if event.event_type == EventType::Info && !self.repeatable.contains(f) {
                    self.error = Some(format!(
                        "the outcome of `{f}` is unknown ({error}), so it could take effect during the load; \
                         raise --op-timeout, or declare it idempotent if a late repetition changes nothing"
                    ));
                } else if waited >= self.limit && current.failures >= ATTEMPTS_PER_CLIENT {
                    self.error = Some(format!(
                        "`{f}` did not succeed in {} attempts ({error}); correct the client, or raise \
                         --recovery-limit if the system needs more time",
                        current.failures
                    ));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use workloads::Outcome;
    use workloads::generator::ops;
    use workloads::generator::simulate::{Response, Simulation};

    use super::*;

    /// Runs `create` and `fill`. The first `failures` attempts have `outcome`. Returns each attempt.
    fn run(create: Operation, outcome: &Outcome, failures: usize) -> Result<String, String> {
        let operations = ops([create.example.clone(), Op::new("fill", ())]);
        let (mut setup, mut attempts) =
            (SetUp::new(operations, vec![create], Duration::from_secs(5)), Vec::new());
        Simulation::with_clients(2).run(&mut setup, |call, _| {
            attempts.push(format!("{}@{}", call.op.f, call.process));
            let outcome = if attempts.len() <= failures { outcome.clone() } else { Outcome::Ok(().into()) };
            Response::new(Duration::from_millis(1), outcome)
        });
        setup.finish().map(|()| attempts.join(" "))
    }

    #[test]
    fn a_failure_is_repeated_through_other_clients_until_the_limit() {
        let run = |failures| run(Operation::new("create", ()), &Outcome::Fail("read-only".into()), failures);
        assert_eq!(run(3).unwrap(), "create@0 create@0 create@0 create@1 fill@1");
        assert!(run(1000).unwrap_err().starts_with("`create` did not succeed in 26 attempts (read-only)"));
    }

    #[test]
    fn an_unknown_outcome_is_repeated_only_if_that_is_harmless() {
        let (create, timeout) = (|| Operation::new("create", ()), Outcome::Info("timeout".into()));
        assert!(run(create(), &timeout, 1).unwrap_err().starts_with("the outcome of `create` is unknown"));
        assert_eq!(run(create().idempotent(), &timeout, 1).unwrap(), "create@0 create@2 fill@2");
        assert!(run(create().idempotent(), &Outcome::mistake("no value"), 1).is_err());
    }
}
