//! Follows the history of a running test and streams statistics as server-sent events.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path as AxumPath, State};
use axum::response::Sse;
use axum::response::sse::{Event, KeepAlive};
use checkers::stats::Latency;
use futures_util::{Stream, stream};
use results::nemesis::events::{Action, EventOutcome, FaultEvent, FromValue, Payload, PhaseEvent};
use results::store::file as stored;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncSeekExt};

use super::guard::{open, resolve};
use super::{HttpError, Site};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The maximum number of bytes read per poll.
const CHUNK_BYTES: u64 = 8 << 20;
/// The stream ends after this many polls without new events.
const MAX_IDLE_POLLS: usize = 240;

/// Handles `GET /live/{run}`: streams updates until the run ends.
pub(super) async fn live(
    State(site): State<Arc<Site>>,
    AxumPath(run): AxumPath<String>,
) -> Result<Sse<impl Stream<Item = Result<Event, Infallible>>>, HttpError> {
    // Resolve the history file itself, because it could be a symlink that leads outside the root.
    let history = resolve(&site.root, &format!("{run}/{}", stored::HISTORY))?;
    let dir = history.parent().unwrap_or(&site.root).to_owned();
    let update = stream::unfold(Some(Reader::new(dir)), |reader| async move {
        let mut reader = reader?;
        let update = reader.next().await;
        let over = update["done"] == true;
        Some((Ok(Event::default().data(update.to_string())), (!over).then_some(reader)))
    });
    Ok(Sse::new(update).keep_alive(KeepAlive::default()))
}

/// The fields of a history event that the live view needs.
#[derive(Deserialize)]
struct Line {
    time: u64,
    process: Value,
    #[serde(rename = "type")]
    kind: String,
    f: String,
    #[serde(default)]
    value: Value,
    #[serde(default)]
    outcome: Option<String>,
}

/// The statistics for one second of the run.
#[derive(Default)]
struct Second {
    counts: [u64; 3],
    /// The latencies of successful operations, in nanoseconds.
    latencies: Vec<u64>,
}

struct Reader {
    dir: PathBuf,
    at: u64,
    rest: Vec<u8>,
    begun: HashMap<u64, u64>,
    seconds: BTreeMap<u64, Second>,
    changed: BTreeSet<u64>,
    totals: [u64; 3],
    active_faults: BTreeMap<String, String>,
    phase: String,
    time: u64,
    has_sent: bool,
    idle: usize,
}

impl Reader {
    fn new(dir: PathBuf) -> Self {
        Reader {
            dir,
            at: 0,
            rest: Vec::new(),
            begun: HashMap::new(),
            seconds: BTreeMap::new(),
            changed: BTreeSet::new(),
            totals: [0; 3],
            active_faults: BTreeMap::new(),
            phase: String::new(),
            time: 0,
            has_sent: false,
            idle: 0,
        }
    }

    /// Waits for new events and returns the next update.
    async fn next(&mut self) -> Value {
        loop {
            // Check this first: if the results exist, the read below sees the complete history.
            let checked = self.dir.join(stored::RESULTS).exists();
            let read = self.read().await;
            if read > 0 && read < CHUNK_BYTES || !self.has_sent || checked && read == 0 {
                self.has_sent = true;
                return self.update(checked && read == 0);
            }
            self.idle = if read == 0 { self.idle + 1 } else { 0 };
            if self.idle > MAX_IDLE_POLLS {
                return self.update(true);
            }
            if read < CHUNK_BYTES {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Processes newly appended events and returns the number of bytes read.
    async fn read(&mut self) -> u64 {
        let Ok(mut file) = open(&self.dir.join(stored::HISTORY)).await else { return 0 };
        if file.seek(std::io::SeekFrom::Start(self.at)).await.is_err() {
            return 0;
        }
        let mut new = std::mem::take(&mut self.rest);
        let before = new.len();
        if file.take(CHUNK_BYTES).read_to_end(&mut new).await.is_err() {
            new.truncate(before);
        }
        let read = (new.len() - before) as u64;
        self.at += read;
        let whole = new.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        self.rest = new.split_off(whole);
        for line in new.split(|byte| *byte == b'\n') {
            if let Ok(line) = serde_json::from_slice(line) {
                self.take(line);
            }
        }
        read
    }

    fn take(&mut self, line: Line) {
        self.time = self.time.max(line.time);
        let Some(process) = line.process.as_u64() else { return self.nemesis(&line) };
        let outcome = match line.kind.as_str() {
            "ok" => 0,
            "fail" => 1,
            "info" => 2,
            _ => {
                self.begun.insert(process, line.time);
                return;
            }
        };
        let number = line.time / 1_000_000_000;
        let second = self.seconds.entry(number).or_default();
        second.counts[outcome] += 1;
        self.totals[outcome] += 1;
        if let (Some(began), 0) = (self.begun.remove(&process), outcome) {
            second.latencies.push(line.time.saturating_sub(began));
        }
        self.changed.insert(number);
    }

    fn nemesis(&mut self, line: &Line) {
        let value = checkers::Value::deserialize(&line.value).unwrap_or_default();
        let FaultEvent { id, action, kind, .. } = FaultEvent::read(&value);
        let name = || format!("{}-{}", line.f, json!(id));
        let is_installed = line.outcome.as_deref() == Some(EventOutcome::Installed.name());
        match (line.f.as_str(), action) {
            (PhaseEvent::NAME, _) => self.phase = PhaseEvent::read(&value).phase.unwrap_or_default(),
            (class, Some(Action::Install)) if is_installed => {
                let label = format!("{class} {}", kind.unwrap_or_default());
                self.active_faults.insert(name(), label.trim().to_owned());
            }
            (_, Some(Action::Heal)) => drop(self.active_faults.remove(&name())),
            _ => {}
        }
    }

    fn update(&mut self, done: bool) -> Value {
        let changed = std::mem::take(&mut self.changed);
        let seconds = changed.iter().filter_map(|number| {
            let second = self.seconds.get_mut(number)?;
            let latency = Latency::of(&mut second.latencies);
            let [ok, fail, info] = second.counts;
            Some(json!({
                "second": number, "ok": ok, "fail": fail, "info": info,
                "p50_ms": latency.map(|latency| latency.p50_ms), "p99_ms": latency.map(|latency| latency.p99_ms),
            }))
        });
        let seconds: Vec<Value> = seconds.collect();
        // Old seconds receive no more events.
        let current = self.time / 1_000_000_000;
        self.seconds.retain(|number, _| number + 10 >= current);
        let [ok, fail, info] = self.totals;
        json!({
            "done": done, "time": self.time as f64 / 1e9, "phase": self.phase, "ok": ok, "fail": fail, "info": info,
            "seconds": seconds, "faults": self.active_faults.values().collect::<Vec<_>>(),
        })
    }
}
