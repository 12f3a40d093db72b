//! Looks on while a run goes: who is primary, and how far the servers' logs have come.
//!
//! The report draws the one beside the faults, and knows from the other when each line of a log was written, whatever
//! the server's own clock said then.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{LineWriter, Write};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use results::store::file::LOG_TIMES;
use serde_json::json;

use crate::nemesis::storm;
use crate::nodes::cluster::futures_all;
use crate::nodes::{Answer, Cluster, Task};
use crate::recorder::Recorder;

/// How often each node is asked whether it is primary.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Whoever has not answered by then claims nothing.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// How often logs are measured.
const LOG_SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// Who says that it is primary, with its term where there is one.
type Claims = BTreeMap<String, Option<u64>>;

/// Looks on until it is dropped.
pub async fn watch(cluster: Arc<Cluster>, recorder: Arc<Recorder>) {
    tokio::join!(primaries(&cluster, &recorder), logs(&cluster, &recorder));
}

/// Records who is primary whenever that has changed.
async fn primaries(cluster: &Cluster, recorder: &Recorder) {
    if !cluster.target().elects_primary() {
        return;
    }
    let claims = Mutex::new(Claims::new());
    let follow = |name: &String| {
        let (name, claims) = (name.clone(), &claims);
        async move {
            loop {
                let status = tokio::time::timeout(STATUS_TIMEOUT, cluster.status(&name)).await;
                let claim = match status {
                    Ok(Ok(status)) if status.primary => Some(status.term),
                    _ => None,
                };
                note(claims, &name, claim, recorder);
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    };
    let all: Vec<()> = futures_all(cluster.names().iter().map(follow)).await;
    drop(all);
}

fn note(claims: &Mutex<Claims>, name: &str, claim: Option<Option<u64>>, recorder: &Recorder) {
    let mut claims = claims.lock().unwrap_or_else(PoisonError::into_inner);
    if claims.get(name).copied() == claim {
        return;
    }
    match claim {
        Some(term) => drop(claims.insert(name.to_owned(), term)),
        None => drop(claims.remove(name)),
    }
    storm::record(recorder, "primaries", json!(*claims), None, None);
}

/// Writes down how long each log is, whenever one has grown.
async fn logs(cluster: &Cluster, recorder: &Recorder) {
    // Without it a report has logs that are not ordered by time, and everything else.
    let Ok(file) = File::create(recorder.beside(LOG_TIMES)) else { return };
    let mut file = LineWriter::new(file);
    let mut known: BTreeMap<&String, u64> = BTreeMap::new();
    loop {
        let mut grown = BTreeMap::new();
        for name in cluster.names() {
            if let Ok(Answer::Done(read)) = cluster.perform(name, Task::ReadLog { from: None }).await
                && let Some(length) = read["next"].as_u64()
                && known.insert(name, length) != Some(length)
            {
                grown.insert(name, length);
            }
        }
        let line = json!({"time": recorder.now(), "bytes": grown});
        if !grown.is_empty() && writeln!(file, "{line}").is_err() {
            return;
        }
        tokio::time::sleep(LOG_SAMPLE_INTERVAL).await;
    }
}
