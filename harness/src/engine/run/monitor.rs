//! Records which nodes are primary and how the server logs grow during a run.
//!
//! The report draws the primaries next to the faults. It uses the log sizes to date each log line
//! independently of the server's clock.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use machines::nodes::cluster::futures_all;
use machines::nodes::{Answer, Cluster, Task};
use results::nemesis::events::PrimariesEvent;
use results::store::file::LOG_TIMES;
use serde_json::json;

use crate::faults::runner;
use crate::recorder::Recorder;

/// How often each node is asked whether it is primary.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A node that does not answer within this time is not counted as primary.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the log sizes are sampled.
const LOG_SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// The nodes that claim to be primary, with their terms if known.
type Claims = BTreeMap<String, Option<u64>>;

/// Monitors the cluster until the future is dropped.
pub async fn watch(cluster: Arc<Cluster>, recorder: Arc<Recorder>) {
    tokio::join!(primaries(&cluster, &recorder), logs(&cluster, &recorder));
}

/// Records an event whenever the set of primaries changes.
async fn primaries(cluster: &Cluster, recorder: &Recorder) {
    if !cluster.adapter().about().elects_primary {
        return;
    }
    // The probes of a target file have their own limits, which the file can raise.
    let limit = cluster.adapter().capabilities().formation.map_or(STATUS_TIMEOUT, |_| Duration::MAX);
    let claims = Mutex::new(Claims::new());
    let follow = |name: &String| {
        let (name, claims) = (name.clone(), &claims);
        async move {
            loop {
                let status = tokio::time::timeout(limit, cluster.status(&name)).await;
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
    let terms = claims.iter().map(|(node, term)| (node.clone(), term.and_then(|term| term.try_into().ok())));
    runner::record_event(recorder, &PrimariesEvent(terms.collect()));
}

/// Records the size of each log whenever it changes.
async fn logs(cluster: &Cluster, recorder: &Recorder) {
    // A simulation knows the exact times, and writes them at its end.
    if serving::simulator::is_active() {
        return;
    }
    // The file is optional: without it, the report only cannot order log lines by time.
    let Ok(file) = File::create(recorder.beside(LOG_TIMES)) else { return };
    // Each node has its own loop, so that a slow host does not delay the samples of the others.
    futures_all(cluster.names().iter().map(|name| sample_log(cluster, name, recorder, &file))).await;
}

async fn sample_log(cluster: &Cluster, name: &str, recorder: &Recorder, mut file: &File) {
    let (mut known, mut previous) = (None, 0);
    loop {
        if let Ok(Answer::Done(read)) = cluster.perform(name, Task::ReadLog { from: None }).await
            && let Some(length) = read["next"].as_u64()
        {
            let now = recorder.now();
            if known.replace(length) != Some(length) {
                let time = last_write(previous, now, read["age_ns"].as_u64());
                let line = format!("{}\n", json!({"time": time, "bytes": {name: length}}));
                if file.write_all(line.as_bytes()).is_err() {
                    return;
                }
            }
            previous = now;
        }
        tokio::time::sleep(LOG_SAMPLE_INTERVAL).await;
    }
}

/// Dates the last write to a log that grew between two samples. The age of the file corrects for a late
/// sample, but a file system may have coarse times or its own clock.
fn last_write(previous: u64, now: u64, age_ns: Option<u64>) -> u64 {
    now.saturating_sub(age_ns.unwrap_or(0)).max(previous)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_write_lies_between_the_samples() {
        assert_eq!([None, Some(700), Some(5000)].map(|age| last_write(100, 900, age)), [900, 200, 100]);
    }
}
