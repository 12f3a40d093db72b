//! Follows a run and streams its progress and its result as server-sent events.

use std::collections::HashMap;
use std::convert::Infallible;
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path as AxumPath, State};
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive};
use axum::response::{IntoResponse, Response, Sse};
use futures_util::stream;
use results::catalog::{self, Row, State as RunState, control};
use results::store::file as stored;
use serde_json::{Value, json};

use self::tally::Tally;
use super::guard::{open_inside, resolve_run};
use super::{HttpError, Site, blocking};

mod logs;
mod tally;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The maximum number of bytes read per poll.
const CHUNK_BYTES: u64 = 8 << 20;
/// How many polls to wait for a suite to move or remove a run that has ended.
const MAX_SETTLE_POLLS: usize = 20;

/// Handles `GET /live/{run}`: streams updates until the run ends.
pub(super) async fn live(
    State(site): State<Arc<Site>>,
    AxumPath(run): AxumPath<String>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let dir = resolve_run(&site.root, &run)?;
    let reader = blocking(move || {
        let row = Some(catalog::find(&site.root, &dir)?);
        let may_stop = site.stop.allows(&headers);
        Some(Reader { root: site.root.clone(), dir, row, may_stop, ..Reader::default() })
    });
    let reader = reader.await?.ok_or_else(|| HttpError::no_run(&run))?;
    let updates = stream::unfold(Some(reader), |reader| async move {
        let mut reader = reader?;
        if reader.is_current {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let (update, reader) = blocking(move || (reader.poll(), reader)).await.ok()?;
        let event = Event::default().data(update.to_string());
        Some((Ok::<_, Infallible>(event), (update["done"] != true).then_some(reader)))
    });
    // Without this header, nginx holds the events back.
    Ok(([("x-accel-buffering", "no")], Sse::new(updates).keep_alive(KeepAlive::default())).into_response())
}

#[derive(Default)]
struct Reader {
    root: PathBuf,
    /// The requested directory, from which a suite may have moved the run.
    dir: PathBuf,
    row: Option<Row>,
    may_stop: bool,
    /// Stays open, so that its end can be read after a suite has removed the run.
    history: Option<File>,
    plan: Option<Value>,
    tally: Tally,
    /// Whether the last poll reached the end of the history.
    is_current: bool,
    settle_polls: usize,
    /// The last value of each field that is sent only when it changes.
    sent: HashMap<&'static str, Value>,
}

impl Reader {
    fn poll(&mut self) -> Value {
        // This comes first, so that the history of a run that has ended is read completely.
        let has_ended = self.follow_run();
        let dir = self.row.as_ref().map_or_else(|| self.dir.clone(), |row| self.root.join(&row.entry.path));
        let open = |name: &str| open_inside(&self.root, &dir.join(name));
        self.history = self.history.take().or_else(|| open(stored::HISTORY));
        self.plan =
            self.plan.take().or_else(|| serde_json::from_reader(BufReader::new(open(stored::PLAN)?)).ok());
        let mut bytes = Vec::new();
        if let Some(history) = &self.history {
            // After an error, the next poll continues behind the bytes that were read.
            let _ = history.take(CHUNK_BYTES).read_to_end(&mut bytes);
        }
        self.tally.add(&bytes);
        self.is_current = (bytes.len() as u64) < CHUNK_BYTES;

        let mut update = self.tally.update(has_ended && self.is_current);
        update["current"] = json!(self.is_current);
        update["stop"] = json!(match self.may_stop {
            _ if control::is_stop_requested(&dir) => "requested",
            _ if !dir.join(control::FILE).exists() => "unsupported",
            true => "allowed",
            false => "forbidden",
        });
        for (name, value) in [
            ("run", json!(self.row)),
            ("plan", json!(self.plan)),
            ("axis", self.tally.axis()),
            ("logs", json!(logs::tails(&self.root, &dir))),
        ] {
            if self.sent.get(name) != Some(&value) {
                update[name] = value.clone();
                self.sent.insert(name, value);
            }
        }
        update
    }

    /// Updates the row, and returns whether it is final.
    fn follow_run(&mut self) -> bool {
        let is_running = |row: &Row| row.entry.state == RunState::Running;
        if self.row.as_ref().is_some_and(is_running) {
            self.settle_polls = MAX_SETTLE_POLLS;
            let has_plan = self.row.as_ref().is_some_and(|row| !row.entry.target.is_empty());
            if has_plan && catalog::is_running(&self.dir) {
                return false;
            }
        }
        if self.settle_polls == 0 {
            return true;
        }
        self.settle_polls -= 1;
        self.row = catalog::find(&self.root, &self.dir);
        self.row.as_ref().is_some_and(|row| !is_running(row) && !row.may_move)
    }
}
