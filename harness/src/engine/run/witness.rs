//! Watches one library object through all faults, for a client program that does not say whether it reconnects.
//!
//! The run replaces such a program's clients after an error, which hides an object that stays broken. The witness is
//! one more client. It only reads, and is not in the history. If it alone stays broken, the run is `unknown`.

use std::sync::Arc;
use std::time::Duration;

use checkers::Process;
use machines::interrupt::Interrupt;
use results::internal::BrokenWitnessEvent;
use targets::clients::external::Programs;
use targets::internal::WITNESS;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use workloads::internal::Outcome;
use workloads::{Capability, Client, Op};

use crate::engine::load::OpenClient;
use crate::engine::plan::Plan;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;

/// The least time between two reads during the load.
const INTERVAL: Duration = Duration::from_secs(1);
/// Once a new object has been served, the old one gets this long again. Each wait has at least so many tries.
const PATIENCE: Duration = Duration::from_secs(3);
const TRIES: u32 = 3;
/// The program or the system may still be starting.
const FIRST_TRIES: u32 = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Witness {
    recovered: Option<oneshot::Sender<()>>,
    /// The task returns whether the object stayed broken.
    task: JoinSet<bool>,
}

struct Reader {
    opener: Arc<dyn OpenClient>,
    programs: Arc<Programs>,
    read: Op,
    op_timeout: Duration,
    /// How long a library may back off, and a new program may take to start.
    recovery_limit: Duration,
}

impl Witness {
    /// Returns `None` if the run needs none, or has no harmless read. `failures` signals the errors of the load.
    pub(super) fn start(
        plan: &Plan,
        programs: &Arc<Programs>,
        opener: Arc<dyn OpenClient>,
        failures: Arc<Notify>,
    ) -> Option<Self> {
        if !programs.needs_witness() || plan.schedule.steps.is_empty() || plan.custom.is_some() {
            return None;
        }
        let is_plain = |need: &Capability| {
            matches!(need, Capability::Registers | Capability::Set | Capability::Counters | Capability::Jobs)
        };
        if !plan.workload.requires().iter().all(is_plain) {
            return None;
        }
        let mut reads = plan.workload.operations().into_iter().filter(|it| it.read_only);
        let read = reads.find(|it| programs.lists(it.name()) || !it.optional)?.example;
        let reader = Reader {
            opener,
            programs: Arc::clone(programs),
            read,
            op_timeout: plan.op_timeout,
            recovery_limit: plan.recovery_limit.max(plan.slow_limit),
        };
        let (recovered, recovery) = oneshot::channel();
        let mut task = JoinSet::new();
        task.spawn_local(async move { reader.watch(&failures, recovery).await.unwrap_or(false) });
        Some(Witness { recovered: Some(recovered), task })
    }

    /// Begins the last reads, which run beside the final phase.
    pub(super) fn note_recovery(&mut self) {
        if let Some(recovered) = self.recovered.take() {
            // A task that has ended has nothing to find.
            let _ = recovered.send(());
        }
    }

    /// Waits for the last reads, and records it if the object stayed broken.
    pub(super) async fn conclude(mut self, recorder: &Recorder, interrupt: &Interrupt) {
        if self.recovered.is_some() {
            return;
        }
        tokio::select! {
            biased;
            () = interrupt.raised() => {}
            ended = self.task.join_next() => {
                if matches!(ended, Some(Ok(true))) {
                    record_event(recorder, &BrokenWitnessEvent {});
                }
            }
        }
    }
}

impl Reader {
    async fn watch(&self, failures: &Notify, mut recovery: oneshot::Receiver<()>) -> Option<bool> {
        let mut old = self.open().await?;
        let mut was_served = false;
        let mut has_seen_failure = false;
        let during_load = async {
            for _ in 0..FIRST_TRIES {
                was_served = self.is_served(&mut old).await;
                if was_served {
                    break;
                }
                sleep(INTERVAL).await;
            }
            if !was_served {
                return;
            }
            loop {
                failures.notified().await;
                has_seen_failure = true;
                self.is_served(&mut old).await;
                sleep(INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            recovered = &mut recovery => recovered.ok()?,
            () = during_load => {}
        }
        if !was_served || !has_seen_failure || self.is_served_within(self.recovery_limit, &mut old).await {
            return Some(false);
        }
        let mut new = self.open().await?;
        // Their server may have returned only now.
        Some(
            self.is_served_within(self.recovery_limit, &mut new).await
                && !self.is_served_within(PATIENCE, &mut old).await,
        )
    }

    async fn open(&self) -> Option<Box<dyn Client>> {
        let process = Process::client(WITNESS.into())?;
        self.programs.scope(self.opener.open(0, process)).await.ok()
    }

    async fn is_served(&self, client: &mut Box<dyn Client>) -> bool {
        matches!(timeout(self.op_timeout, client.invoke_with_cause(&self.read)).await, Ok(Outcome::Ok(_)))
    }

    async fn is_served_within(&self, limit: Duration, client: &mut Box<dyn Client>) -> bool {
        let deadline = Instant::now() + limit;
        let mut tries = 0;
        while tries < TRIES || Instant::now() < deadline {
            if self.is_served(client).await {
                return true;
            }
            tries += 1;
            sleep(RETRY_PAUSE).await;
        }
        false
    }
}
