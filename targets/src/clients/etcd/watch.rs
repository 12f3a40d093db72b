//! Watches on etcd: a stream of every change to a key or a prefix, starting at a given revision.
//!
//! <https://etcd.io/docs/v3.4/learning/api/#watch-api>

use std::time::Duration;

use checkers::Value;
use tokio::time::{Instant, timeout_at};

use super::api::{DeleteRange, KeyValue, PUT, Range, WATCH, WRITE_DELETE, Watch, WatchCreate, WatchResponse};
use super::session::Session;
use super::transport::Responses;
use super::{errors, value_of};
use crate::clients::error::ClientError;

/// The key that the `watch` workload uses.
const WATCHED: &str = "watched";
/// The prefix of its keys, if it has several or deletes them.
const WATCHED_PREFIX: &str = "watched/";
/// How long one `watch` operation collects events.
const WATCH_WINDOW: Duration = Duration::from_millis(100);

/// What a watch covers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Key,
    Prefix,
}

/// Performs a `write` of the `watch` workload, and returns its revision.
pub(super) async fn publish(session: &mut Session, change: &Value) -> Result<i64, ClientError> {
    let (name, value) = match change["key"].as_str() {
        Some(key) => (format!("{WATCHED_PREFIX}{key}"), &change["value"]),
        None => (WATCHED.to_owned(), change),
    };
    if !value.is_nil() {
        let put = session.client.put(&name, value);
        return Ok(session.call(PUT, &put).await?.header.revision);
    }
    let deletion = DeleteRange { key: session.client.key(&name), range_end: Vec::new() };
    match session.call(WRITE_DELETE, &deletion).await? {
        done if done.deleted > 0 => Ok(done.header.revision),
        _ => Err(ClientError::contention("conflict: the key is already deleted")),
    }
}

/// Returns the argument of the `write` that caused an event under `prefix`.
fn change_of(pair: &KeyValue, prefix: &[u8]) -> Value {
    let key = String::from_utf8_lossy(pair.key.strip_prefix(prefix).unwrap_or(&pair.key)).into_owned();
    // Only a deleted key has no version.
    let value = if pair.version == 0 { Value::Nil } else { value_of(pair) };
    Value::Map([(Value::from("key"), Value::from(key)), (Value::from("value"), value)].into())
}

/// One client's watch, which stays open between operations.
#[derive(Default)]
pub(super) struct Watcher {
    /// The open stream, with its scope and the revision after the last one that it delivered.
    stream: Option<(Responses, (Scope, i64))>,
    /// The revision that created the watched key.
    first: Option<i64>,
}

impl Watcher {
    /// Returns the events from revision `from` on that arrive within [`WATCH_WINDOW`]. If etcd then
    /// cancels the watch because of a compaction, the result also has the first remaining revision.
    pub(super) async fn events(
        &mut self,
        session: &mut Session,
        from: i64,
        scope: Scope,
    ) -> Result<Value, ClientError> {
        let Range { key, range_end, .. } = match scope {
            Scope::Key => Range::of(session.client.key(WATCHED)),
            Scope::Prefix => Range::with_prefix(session.client.key(WATCHED_PREFIX)),
        };
        // A watch from the beginning starts at the key's creation. Earlier revisions may belong to other
        // users of the cluster, or may be compacted.
        let mut next = match (from, self.first) {
            (2.., _) => from,
            _ if scope == Scope::Prefix => 1,
            (_, Some(first)) => first,
            (_, None) => match session.get(&key).await? {
                Some(found) => *self.first.insert(found.create_revision),
                None => return Ok(Value::list([])),
            },
        };
        let mut stream = match self.stream.take().filter(|(_, position)| *position == (scope, next)) {
            Some((stream, _)) => stream,
            None => {
                let create_request = Some(WatchCreate { key: key.clone(), range_end, start_revision: next });
                session.stream(WATCH, &Watch { create_request }).await?
            }
        };
        let end = Instant::now() + WATCH_WINDOW;
        let mut events = Vec::new();
        while let Ok(response) = timeout_at(end, stream.next()).await {
            let response: WatchResponse = response?.decode()?;
            for event in &response.events {
                next = event.kv.mod_revision.saturating_add(1);
                let value =
                    if scope == Scope::Key { value_of(&event.kv) } else { change_of(&event.kv, &key) };
                events.push(Value::pair(event.kv.mod_revision, value));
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
        self.stream = Some((stream, (scope, next)));
        Ok(Value::from(events))
    }
}
