//! Fetches the reports of the reference store's workers.
//!
//! They are part of the store and may run in a simulation, so they cannot connect to the harness as real workers do.

use std::sync::Arc;
use std::time::Duration;

use checkers::{Process, Value};
use serde_json::json;
use workloads::internal::reference::REPORTS;
use workloads::{Op, Outcome};

use crate::engine::gather::job_reports::JobReports;
use crate::engine::load::OpenClient;
use crate::engine::run::program::RunClients;

const INTERVAL: Duration = Duration::from_millis(10);

/// Records the reports until the future is dropped.
pub(super) async fn relay(clients: RunClients, reports: Arc<JobReports>) {
    // No client of the workload reaches this number.
    let process = Process::client(Process::MAX_CLIENT.into()).unwrap_or(Process::NEMESIS);
    // The client connects when it is used, and again after each failure.
    let Ok(mut client) = clients.open(0, process).await else { return };
    let mut fetched = 0_usize;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Outcome::Ok(Value::List(events)) = client.invoke(&Op::new(REPORTS, fetched)).await else {
            continue;
        };
        fetched += events.len();
        events
            .iter()
            .flat_map(|event| serde_json::from_value(json!(event)))
            .for_each(|it| reports.record(&it));
    }
}
