//! Watches on etcd: a stream of every change to a key, starting at a given revision.
//!
//! <https://etcd.io/docs/v3.4/learning/api/#watch-api>

use std::time::Duration;

use checkers::Value;
use tokio::time::{Instant, timeout_at};

use super::api::{WATCH, Watch, WatchCreate, WatchResponse};
use super::session::Session;
use super::transport::Responses;
use super::{errors, value_of};
use crate::clients::definite::ClientError;

/// The key that the `watch` workload uses.
pub(super) const WATCHED: &str = "watched";
/// How long one `watch` operation collects events.
const WATCH_WINDOW: Duration = Duration::from_millis(100);

/// One client's watch, which stays open between operations.
#[derive(Default)]
pub(super) struct Watcher {
    /// The open stream, and the revision after the last one that it delivered.
    stream: Option<(Responses, i64)>,
    /// The revision that created the watched key.
    first: Option<i64>,
}

impl Watcher {
    /// Returns the events from revision `from` on that arrive within [`WATCH_WINDOW`]. If etcd then
    /// cancels the watch because of a compaction, the result also has the first remaining revision.
    pub(super) async fn events(&mut self, session: &mut Session, from: i64) -> Result<Value, ClientError> {
        let key = session.client.key(WATCHED);
        // A watch from the beginning starts at the key's creation. Earlier revisions may belong to other
        // users of the cluster, or may be compacted.
        let mut next = match (from, self.first) {
            (2.., _) => from,
            (_, Some(first)) => first,
            (_, None) => match session.get(&key).await? {
                Some(found) => *self.first.insert(found.create_revision),
                None => return Ok(Value::list([])),
            },
        };
        let mut stream = match self.stream.take().filter(|(_, position)| *position == next) {
            Some((stream, _)) => stream,
            None => {
                let create_request = Some(WatchCreate { key, start_revision: next });
                session.stream(WATCH, &Watch { create_request }).await?
            }
        };
        let end = Instant::now() + WATCH_WINDOW;
        let mut events = Vec::new();
        while let Ok(response) = timeout_at(end, stream.next()).await {
            let response: WatchResponse = response?.decode()?;
            for event in &response.events {
                next = event.kv.mod_revision.saturating_add(1);
                events.push(Value::pair(event.kv.mod_revision, value_of(&event.kv)));
            }
            if response.compact_revision > 0 {
                let compacted = (Value::from("compacted"), Value::Int(response.compact_revision));
                return Ok(Value::Map([compacted, (Value::from("events"), Value::from(events))].into()));
            }
            if response.canceled {
                return Err(errors::from_server(&response.cancel_reason));
            }
        }
        if events.is_empty() {
            // A half-open connection is as silent as a key that does not change.
            session.ping().await?;
        }
        self.stream = Some((stream, next));
        Ok(Value::from(events))
    }
}
