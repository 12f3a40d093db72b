//! Pauses and kills client processes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::{Value as Json, json};
use targets::Target;
use targets::client_process::{ClientProcess, ClientSignal};
use tokio::time::{Instant, sleep};

use super::outcome::{Healing, Injection};
use crate::nemesis::any::ClientFault;
use crate::nodes::process_tree::Threads;

const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// How long one attempt looks for a client that holds a lock or is inside an operation.
const SEARCH_TIME: Duration = Duration::from_millis(200);
/// The time for the load to read an answer that a client wrote just before it stopped.
const ANSWER_TIME: Duration = Duration::from_millis(10);
/// How long a signal may take to show in `/proc`.
const SIGNAL_LIMIT: Duration = Duration::from_secs(5);

type Client = Arc<dyn ClientProcess>;

/// The active client faults.
pub(super) struct Clients {
    target: Arc<dyn Target>,
    /// The paused clients by step id.
    paused: Mutex<BTreeMap<u64, Client>>,
}

impl Clients {
    pub(super) fn new(target: Arc<dyn Target>) -> Self {
        Clients { target, paused: Mutex::default() }
    }

    pub(super) async fn pause(&self, id: u64, fault: &ClientFault) -> Injection {
        match self.stop_one(fault).await {
            Ok((client, evidence)) => {
                self.paused.lock().unwrap_or_else(PoisonError::into_inner).insert(id, client);
                Injection::Installed(evidence)
            }
            Err(reason) => Injection::Skipped(reason),
        }
    }

    /// Kills a client. It is stopped first, so that the evidence says what it was doing.
    pub(super) async fn kill(&self, fault: &ClientFault) -> Injection {
        let (client, evidence) = match self.stop_one(fault).await {
            Ok(stopped) => stopped,
            Err(reason) => return Injection::Skipped(reason),
        };
        if let Err(error) = client.signal(ClientSignal::Kill) {
            return Injection::Skipped(format!("cannot kill the client: {error}"));
        }
        match wait_until(&client, |threads| threads.all == 0).await {
            true => Injection::Installed(evidence),
            false => Injection::Indeterminate("the client still runs after SIGKILL".to_owned(), evidence),
        }
    }

    pub(super) async fn resume(&self, id: u64) -> Healing {
        let client = self.paused.lock().unwrap_or_else(PoisonError::into_inner).remove(&id);
        let Some(client) = client else { return Healing::done(json!({})) };
        let mut evidence = json!({"process": client.process().number(), "pid": client.pid()});
        let before = threads(&client);
        if !before.are_stopped() {
            evidence["ended_early"] = json!(if before.all == 0 { "ended meanwhile" } else { "running" });
        }
        // A client that has ended needs no signal.
        let _ = client.signal(ClientSignal::Resume);
        match wait_until(&client, |threads| threads.stopped == 0).await {
            true => Healing::done(evidence),
            false => Healing::indeterminate("the client is still stopped after SIGCONT", evidence),
        }
    }

    /// Stops an eligible client and returns it with the evidence.
    async fn stop_one(&self, fault: &ClientFault) -> Result<(Client, Json), String> {
        let deadline = Instant::now() + SEARCH_TIME;
        loop {
            let is_last_try = Instant::now() >= deadline;
            let is_eligible = |client: &Client| match &fault.during {
                Some(_) => client.operation() == fault.during,
                None => is_last_try || client.holds_lock() || client.operation().is_some(),
            };
            let mut clients = self.target.client_processes().unwrap_or_default();
            clients.retain(|client| {
                is_eligible(client) && matches!(threads(client), Threads { all: 1.., stopped: 0, .. })
            });
            if clients.iter().any(|client| client.holds_lock()) {
                clients.retain(|client| client.holds_lock());
            }
            clients.sort_by_cached_key(|client| client.process().number());
            if let Some(client) = clients.get(fault.choice as usize % clients.len().max(1))
                && client.signal(ClientSignal::Pause).is_ok()
            {
                wait_until(client, |threads| threads.all == 0 || threads.are_stopped()).await;
                sleep(ANSWER_TIME).await;
                let found = threads(client);
                if found.are_stopped() && is_eligible(client) {
                    let evidence = json!({
                        "process": client.process().number(),
                        "pid": client.pid(),
                        "stopped_threads": found.stopped,
                        "operation": client.operation(),
                        "holds_lock": client.holds_lock(),
                    });
                    return Ok((Arc::clone(client), evidence));
                }
                let _ = client.signal(ClientSignal::Resume);
            }
            if is_last_try {
                return Err(match &fault.during {
                    Some(operation) => format!("no client was found inside the operation `{operation}`"),
                    None => "no client process is running".to_owned(),
                });
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn threads(client: &Client) -> Threads {
    Threads::of(client.pid())
}

/// Returns whether the client's threads reach the state in time.
async fn wait_until(client: &Client, is_reached: impl Fn(Threads) -> bool) -> bool {
    let deadline = Instant::now() + SIGNAL_LIMIT;
    while !is_reached(threads(client)) {
        if Instant::now() >= deadline {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
    true
}
