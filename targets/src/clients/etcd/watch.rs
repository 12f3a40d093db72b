//! Watches on etcd: a stream of every change to a key, starting at a given revision.
//!
//! <https://etcd.io/docs/v3.4/learning/api/#watch-api>

use std::time::Duration;

use checkers::Value;
use serde_json::{Value as Json, json};
use tokio::time::{Instant, timeout_at};

use super::{number, unexpected, value_of};
use crate::clients::definite::ClientError;
use crate::clients::web::{HttpRequest, Lines, WebConnection};

/// How long one `watch` operation collects events.
const WATCH_WINDOW: Duration = Duration::from_millis(100);

/// An open watch.
pub(super) struct WatchStream {
    lines: Lines,
    /// The revision after the last one received.
    next: i64,
}

impl WatchStream {
    /// Starts watching `key` at revision `from`. The watch takes over the connection.
    pub(super) async fn begin(web: WebConnection, key: &str, from: i64) -> Result<Self, ClientError> {
        let create = json!({"create_request": {"key": key, "start_revision": from.to_string()}});
        let lines = web.listen(&HttpRequest::post_json("/v3/watch", &create)).await?;
        Ok(WatchStream { lines, next: from })
    }

    /// Returns the revision at which the stream continues.
    pub(super) fn next(&self) -> i64 {
        self.next
    }

    /// Returns the events that arrive within [`WATCH_WINDOW`], as `[[revision, value], …]`.
    pub(super) async fn events(&mut self) -> Result<Value, ClientError> {
        let end = Instant::now() + WATCH_WINDOW;
        let mut events = Vec::new();
        while let Ok(line) = timeout_at(end, self.lines.next()).await {
            let line = line?;
            let message: Json = serde_json::from_str(&line).map_err(|_| unexpected(&line))?;
            let message = &message["result"];
            let first = number(&message["compact_revision"]).and_then(|at| i64::try_from(at).ok());
            if let Some(first) = first.filter(|first| *first > 0) {
                let reason = format!(
                    "cannot watch from revision {}: revisions before {first} were compacted",
                    self.next
                );
                return Err(ClientError::refused(reason));
            }
            if message.is_null() || message["canceled"] == true {
                return Err(unexpected(&line));
            }
            for event in message["events"].as_array().into_iter().flatten() {
                let revision = number(&event["kv"]["mod_revision"]).and_then(|at| i64::try_from(at).ok());
                let revision = revision.ok_or_else(|| unexpected(&line))?;
                self.next = revision + 1;
                events.push(Value::pair(revision, value_of(&event["kv"])?));
            }
        }
        Ok(Value::from(events))
    }
}
