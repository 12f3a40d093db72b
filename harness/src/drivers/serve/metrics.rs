//! Serves the metrics of the newest runs to Prometheus.

use std::collections::HashSet;
use std::path::Path;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant, UNIX_EPOCH};

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use results::catalog::{Entry, State as RunState};
use results::store::{file, read_file};

use super::guard::resolve;
use super::{HttpError, Site, blocking};
use crate::engine::metrics::Exposition;
use crate::recorder::tally::Snapshot;

const MAX_TESTS: usize = 50;
const MAX_SNAPSHOT_BYTES: u64 = 256 << 10;
/// A run that has not written its metrics for this many seconds was killed.
const SILENT_SECONDS: f64 = 15.0;
/// An answer is reused for this multiple of the time that it took, which bounds the load of scrapes.
const REUSE_FACTOR: u32 = 10;
const MAX_REUSE: Duration = Duration::from_secs(60);
const RESULTS: [&str; 6] = ["valid", "invalid", "unknown", "running", "incomplete", "damaged"];

/// The last answer and when it expires.
pub(super) type Cache = Arc<tokio::sync::Mutex<Option<(String, Instant)>>>;

/// Handles `GET /metrics`.
pub(super) async fn metrics(State(site): State<Arc<Site>>) -> Result<Response, HttpError> {
    // The task owns the lock, so that a scrape that times out neither loses nor duplicates the work.
    let mut cache = Arc::clone(&site.metrics).lock_owned().await;
    let text = blocking(move || {
        let began = Instant::now();
        cache.take_if(|(_, expiry)| *expiry <= began);
        let fresh = || (render(&site), Instant::now() + MAX_REUSE.min(began.elapsed() * REUSE_FACTOR));
        cache.get_or_insert_with(fresh).0.clone()
    });
    let text = text.await?;
    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response())
}

fn render(site: &Site) -> String {
    let runs = site.catalog.lock().unwrap_or_else(PoisonError::into_inner).list().runs;
    let mut exposition = Exposition::default();
    for name in RESULTS {
        exposition.add_stored_runs(name, runs.iter().filter(|run| result(run) == name).count());
    }
    let mut tests = HashSet::new();
    let newest: Vec<&Entry> = runs.iter().filter(|run| tests.insert(test(run))).collect();
    exposition.add_omitted_tests(newest.len().saturating_sub(MAX_TESTS));
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
    for run in newest.into_iter().take(MAX_TESTS) {
        if let Some(it) = snapshot(&site.root, run) {
            exposition.add_run(test(run), &it, it.result.is_none() && now - it.updated < SILENT_SECONDS);
        }
        if let Some(finished) =
            runs.iter().find(|other| other.exit_code.is_some() && test(other) == test(run))
        {
            let mut last = snapshot(&site.root, finished).and_then(|it| it.result).unwrap_or_default();
            // A later check may have changed the verdict.
            last.exit_code = finished.exit_code.map(f64::from);
            exposition.add_last_run(test(run), last);
        }
    }
    exposition.render()
}

/// Returns the directory that contains the run. Its own name would create new series for every run.
fn test(run: &Entry) -> &str {
    run.path.rsplit_once('/').map_or(".", |(parent, _)| parent)
}

fn result(run: &Entry) -> &'static str {
    match (run.verdict, run.state) {
        (Some(verdict), _) => verdict.as_str(),
        (None, RunState::Running) => "running",
        (None, RunState::Incomplete) => "incomplete",
        (None, RunState::Damaged | RunState::Done) => "damaged",
    }
}

fn snapshot(root: &Path, run: &Entry) -> Option<Snapshot> {
    let path = resolve(root, Path::new(&run.path).join(file::METRICS).to_str()?).ok()?;
    path.metadata().ok().filter(|file| file.len() <= MAX_SNAPSHOT_BYTES)?;
    serde_json::from_slice(&read_file(&path).ok()?).ok()
}
