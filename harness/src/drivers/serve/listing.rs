//! Lists the runs. A page that is open receives only what has changed since its last request.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::{Path as AxumPath, State};
use axum::http::Uri;
use axum::response::{IntoResponse, Response};
use results::catalog::{self, Row};
use results::internal::Hunt;
use serde::Serialize;
use serde_json::{Value, json};

use super::guard::resolve_run;
use super::{HttpError, Site, blocking};
use crate::drivers::suite::stored;

/// Open pages share a scan for this multiple of the time that it took, so that they do not slow the tests.
const REUSE_FACTOR: u32 = 20;
const MAX_REUSE: Duration = Duration::from_secs(15);
/// After this many runs have been removed, they are forgotten and every page receives the whole list.
const MAX_REMOVED: usize = 10_000;

/// The last scan. Each item has the number of the scan in which it last changed.
#[derive(Default)]
pub(super) struct Index {
    /// Distinguishes these numbers from those of an earlier server.
    epoch: u32,
    scan: u64,
    expiry: Option<Instant>,
    runs: Vec<(u64, Row)>,
    removed: HashMap<String, u64>,
    suites: (u64, Vec<Value>),
    hunts: (u64, Vec<Value>),
    cut: bool,
}

#[derive(Serialize)]
struct Answer<'a> {
    version: String,
    runs: Vec<&'a Row>,
    cut: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    suites: Option<&'a Vec<Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hunts: Option<&'a Vec<Value>>,
    /// Present if `runs` has only the changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    removed: Option<Vec<&'a String>>,
}

impl Index {
    fn refresh(&mut self, site: &Site) {
        let began = Instant::now();
        let found = site.catalog.lock().unwrap_or_else(PoisonError::into_inner).scan();
        if self.scan == 0 || self.removed.len() > MAX_REMOVED {
            *self = Index { epoch: rand::random(), ..Index::default() };
        }
        self.scan += 1;
        let mut before: HashMap<_, _> = self.runs.drain(..).map(|it| (it.1.entry.path.clone(), it)).collect();
        for row in found.rows {
            self.removed.remove(&row.entry.path);
            let same = before.remove(&row.entry.path).filter(|(_, known)| *known == row);
            self.runs.push(same.unwrap_or((self.scan, row)));
        }
        self.removed.extend(before.into_keys().map(|path| (path, self.scan)));
        let suites = found.suites.iter().map(|(path, title, shard)| {
            let dir = site.root.join(path);
            let finished = dir.join(results::store::file::RESULTS).exists();
            json!({"path": path, "title": title, "shard": shard, "times": stored::times(&dir), "finished": finished})
        });
        let suites: Vec<Value> = suites.collect();
        if suites != self.suites.1 {
            self.suites = (self.scan, suites);
        }
        let hunts = found.hunts.iter().filter_map(|path| {
            let hunt = Hunt::read(&site.root.join(path)).ok()?;
            Some(json!({
                "path": path, "target": hunt.target, "verdict": hunt.verdict(), "effort": hunt.effort(),
                "exit_code": hunt.exit_code, "finished": hunt.finished,
            }))
        });
        let hunts: Vec<Value> = hunts.collect();
        if hunts != self.hunts.1 {
            self.hunts = (self.scan, hunts);
        }
        self.cut = found.cut;
        // The first scan fills the catalog's cache, so it says nothing about the cost of the next.
        self.expiry = (self.scan > 1).then(|| Instant::now() + MAX_REUSE.min(began.elapsed() * REUSE_FACTOR));
    }

    fn answer(&self, version: &str) -> Answer<'_> {
        let since =
            version.strip_prefix(&format!("{}.", self.epoch)).and_then(|scan| scan.parse::<u64>().ok());
        let is_new = |scan: u64| since.is_none_or(|since| scan > since);
        let removed = self.removed.iter().filter(|(_, scan)| is_new(**scan)).map(|(path, _)| path);
        Answer {
            version: format!("{}.{}", self.epoch, self.scan),
            runs: self.runs.iter().filter(|(scan, _)| is_new(*scan)).map(|(_, row)| row).collect(),
            cut: self.cut,
            suites: is_new(self.suites.0).then_some(&self.suites.1),
            hunts: is_new(self.hunts.0).then_some(&self.hunts.1),
            removed: since.map(|_| removed.collect()),
        }
    }
}

/// Handles `GET /runs` and `GET /runs?since=VERSION`.
pub(super) async fn runs(State(site): State<Arc<Site>>, uri: Uri) -> Result<Response, HttpError> {
    let mut index = Arc::clone(&site.index).lock_owned().await;
    blocking(move || {
        let since = uri.query().unwrap_or_default().split('&').find_map(|part| part.strip_prefix("since="));
        if since.is_none() || index.expiry.is_none_or(|expiry| expiry <= Instant::now()) {
            index.refresh(&site);
        }
        Json(index.answer(since.unwrap_or_default())).into_response()
    })
    .await
}

/// Handles `GET /runs/{run}`.
pub(super) async fn run(
    State(site): State<Arc<Site>>,
    AxumPath(run): AxumPath<String>,
) -> Result<Json<Row>, HttpError> {
    let dir = resolve_run(&site.root, &run)?;
    blocking(move || catalog::find(&site.root, &dir)).await?.map(Json).ok_or_else(|| HttpError::no_run(&run))
}
