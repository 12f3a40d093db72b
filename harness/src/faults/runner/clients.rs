//! Pauses and kills client programs, and verifies the effect in `/proc`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use machines::nodes::process_tree::{self, Threads};
use serde_json::{Value as Json, json};
use targets::clients::external::{Hit, ProgramFault, Programs};
use tokio::time::{Instant, sleep};

use super::outcome::{Healing, Injection};
use crate::faults::kinds::client::ClientFault;

const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long one attempt waits for a suitable operation or lock holder.
const SEARCH_TIME: Duration = Duration::from_millis(500);
/// How long a signal may take to show in `/proc`.
const SIGNAL_LIMIT: Duration = Duration::from_secs(5);

/// The client that a fault hits.
pub(super) enum Victim<'a> {
    Drawn(&'a ClientFault),
    /// The one of this many whose call is held.
    Caller {
        thread: u32,
        threads: u32,
    },
}

/// The active client faults.
#[derive(Default)]
pub(super) struct Clients {
    pub(super) programs: Arc<Programs>,
    /// The paused clients by step id.
    paused: Mutex<BTreeMap<u64, Hit>>,
}

impl Clients {
    pub(super) async fn pause(&self, id: u64, victim: Victim<'_>) -> Injection {
        let (hit, mut evidence) = match self.inject(ProgramFault::Pause, victim).await {
            Ok(injected) => injected,
            Err(reason) => return Injection::Skipped(reason),
        };
        let found = wait_until(&hit, |threads| threads.are_stopped() || !hit.program.is_stopped()).await;
        let Some(found) = found.filter(Threads::are_stopped) else {
            hit.program.resume();
            let reason =
                "not every process of the client stopped; its children must stay in its process group";
            return Injection::Skipped(reason.to_owned());
        };
        evidence["stopped_threads"] = json!(found.stopped);
        self.paused.lock().unwrap_or_else(PoisonError::into_inner).insert(id, hit);
        Injection::Installed(evidence)
    }

    pub(super) async fn kill(&self, victim: Victim<'_>) -> Injection {
        match self.inject(ProgramFault::Kill, victim).await {
            Ok((hit, evidence)) => match wait_until(&hit, |_| false).await {
                Some(_) => Injection::Installed(evidence),
                None => Injection::Indeterminate("the client still runs after SIGKILL".to_owned(), evidence),
            },
            Err(reason) => Injection::Skipped(reason),
        }
    }

    pub(super) async fn resume(&self, id: u64) -> Healing {
        let hit = self.paused.lock().unwrap_or_else(PoisonError::into_inner).remove(&id);
        let Some(hit) = hit else { return Healing::done(json!({})) };
        let mut evidence = json!({"process": hit.process, "pid": hit.pid});
        if Threads::of([hit.pid]).all == 0 {
            evidence["ended_early"] = json!("ended meanwhile");
        }
        hit.program.resume();
        // A stall of the workload may stop the same program again.
        match wait_until(&hit, |threads| threads.stopped == 0 || hit.program.is_stopped()).await {
            Some(_) => Healing::done(evidence),
            None => Healing::indeterminate("the client is still stopped after SIGCONT", evidence),
        }
    }

    async fn inject(&self, kind: ProgramFault, victim: Victim<'_>) -> Result<(Hit, Json), String> {
        let hit = match victim {
            Victim::Drawn(fault) => {
                self.programs.inject(kind, fault.during.as_deref(), fault.choice.into(), SEARCH_TIME).await?
            }
            Victim::Caller { thread, threads } => {
                self.programs.inject_into(kind, thread, threads).ok_or("the program of the call has ended")?
            }
        };
        let Hit { process, pid, operation, holds_lock, .. } = &hit;
        let evidence =
            json!({"process": process, "pid": pid, "operation": operation, "holds_lock": holds_lock});
        Ok((hit, evidence))
    }
}

/// Returns the threads of the client and its descendants once they have reached the state or ended, or
/// `None` on timeout.
async fn wait_until(hit: &Hit, is_reached: impl Fn(Threads) -> bool) -> Option<Threads> {
    let deadline = Instant::now() + SIGNAL_LIMIT;
    while Instant::now() < deadline {
        let threads = Threads::of(process_tree::find(hit.pid).iter().map(|process| process.pid));
        if threads.all == 0 || is_reached(threads) {
            return Some(threads);
        }
        sleep(POLL_INTERVAL).await;
    }
    None
}
