//! Records the reports of the reference store's workers.
//!
//! They are part of the store and may run in a simulation, so they cannot connect to the harness as real workers do.
//! The harness asks the store for their reports instead.

use std::sync::Arc;
use std::time::Duration;

use checkers::internal::JOB_EVENT;
use checkers::{Process, Value};
use machines::backend::Environment;
use serde_json::json;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use workloads::internal::reference::REPORTS;
use workloads::{Capability, Op, Outcome};

use crate::engine::plan::Plan;
use crate::engine::run::load::OpenClient;
use crate::engine::run::opener::OwnClients;
use crate::faults::runner;
use crate::recorder::Recorder;

const INTERVAL: Duration = Duration::from_millis(10);

/// Records reports until it is dropped.
pub(super) struct ReferenceWorkers(JoinHandle<()>);

impl ReferenceWorkers {
    /// Returns `None` unless the run submits jobs to the reference store.
    pub(super) fn watch(
        plan: &Plan,
        environment: &Environment,
        runtime: &Runtime,
        recorder: &Arc<Recorder>,
    ) -> Option<Self> {
        if plan.target.name() != "reference" || !plan.workload.requires().contains(&Capability::Jobs) {
            return None;
        }
        let clients = OwnClients {
            target: Arc::clone(&plan.target),
            cluster: environment.seats.iter().map(|seat| seat.address.clone()).collect(),
            options: plan.options.clone(),
            links: Arc::clone(&environment.links),
            concurrency: plan.concurrency,
            ask_for_leaders: false,
        };
        Some(ReferenceWorkers(runtime.spawn(relay(clients, Arc::clone(recorder)))))
    }
}

impl Drop for ReferenceWorkers {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn relay(clients: OwnClients, recorder: Arc<Recorder>) {
    // No client of the workload reaches this number.
    let process = Process::client(Process::MAX_CLIENT.into()).unwrap_or(Process::NEMESIS);
    // The client connects when it is used, and again after each failure.
    let Ok(mut client) = clients.open(0, process).await else { return };
    let mut recorded = 0_usize;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Outcome::Ok(Value::List(reports)) = client.invoke(&Op::new(REPORTS, recorded)).await else {
            continue;
        };
        recorded += reports.len();
        for report in reports.iter() {
            runner::record(&recorder, JOB_EVENT, json!(report), None, None);
        }
    }
}
