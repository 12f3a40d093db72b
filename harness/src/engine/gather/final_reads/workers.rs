//! Submits jobs after healing, until each worker has finished one or has failed its test.

use std::sync::Arc;

use checkers::Event;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use workloads::{Context, Generator, Next, Op, Thread};

use super::FinalPhase;
use crate::engine::gather::parts;
use crate::engine::load::backlog::HeldBack;
use crate::engine::load::{Load, LoadError};
use crate::faults::runner::parts::Delivery;

const POLL_INTERVAL: u64 = 10_000_000;
const BURST_INTERVAL: u64 = 250_000_000;

/// Submits several jobs at once, because a broker may prefer one worker for as long as that is idle.
struct Bursts<'a> {
    unused: &'a mut i64,
    size: usize,
    interval: u64,
    left: usize,
    next_at: u64,
}

impl Generator for Bursts<'_> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        if self.left == 0 && ctx.time >= self.next_at {
            self.left = self.size;
            self.next_at = ctx.time + self.interval;
        }
        match ctx.free.first().filter(|_| self.left > 0) {
            Some(thread) => Next::Invoke(*thread, Op::new(Delivery::Jobs.send(), *self.unused)),
            None => Next::Pending(Some(ctx.time + POLL_INTERVAL)),
        }
    }

    fn update(&mut self, _thread: Thread, event: &Event) {
        if event.is_invoke() {
            *self.unused += 1;
            self.left = self.left.saturating_sub(1);
        }
    }
}

/// Passes operations through until a task has ended.
struct During<'a, G> {
    load: G,
    task: &'a JoinHandle<()>,
}

impl<G: Generator> Generator for During<'_, G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        if self.task.is_finished() { Next::Done } else { self.load.next(ctx) }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.load.update(thread, event);
    }
}

impl FinalPhase<'_> {
    /// `unused` is an id that is higher than all so far, and stays so.
    pub(super) async fn check_workers(&self, load: &mut Load, unused: &mut i64) -> Result<(), LoadError> {
        let shared = &self.run.runner.parts;
        let workers = shared.work().workers().len();
        let Some(settings) = shared.settings.as_ref().filter(|_| workers > 0 && shared.failure().is_none())
        else {
            return Ok(());
        };
        let (stop, stopped) = watch::channel(false);
        let runner = Arc::clone(self.run.runner);
        let healed_at = self.healed_at;
        let task = self.fault_runtime.spawn(async move { runner.check_workers(healed_at, &stopped).await });

        let interval = BURST_INTERVAL.max(2 * settings.job_time.as_nanos() as u64);
        let bursts = Bursts { unused, size: workers, interval, left: 0, next_at: 0 };
        let during = During { load: HeldBack::new(bursts, self.run.plan, shared, 0), task: &task };
        // Each worker can need a round of the test.
        let bound = self.run.plan.longest_final_wait().saturating_mul(workers as u32);
        let loaded = load
            .run(&mut self.run.rate.apply(during, self.run.recorder.now(), bound), None, self.run.interrupt)
            .await;
        stop.send_replace(true);
        task.await.map_err(|_| LoadError::WorkerLost)?;
        parts::record_failure(self.run.runner, self.run.recorder);
        loaded
    }
}
