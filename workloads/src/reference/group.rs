//! The correct answers to transactions on logs, and to the members of a consumer group.

use std::time::Duration;

use checkers::Value;

use super::request::Request;
use super::state::{Change, Decision, Log, State};
use crate::action::map;
use crate::kafka::batch::{COMMIT, CONSUME, TRANSACT};
use crate::refusal::FENCED;

/// How long a member keeps a log.
const ASSIGNMENT: Duration = Duration::from_millis(500);
/// The members take turns in this many classes, so that few of them hold the same log.
const CLASSES: u128 = 3;

impl State {
    /// Returns `None` if the request is no such operation.
    pub(super) fn decide_on_batch(&self, request: &Request<'_>) -> Option<Decision> {
        let value = &request.op.value;
        Some(match request.op.f.as_str() {
            CONSUME => Ok((self.consume(request, value["keys"].as_list()?), Vec::new())),
            COMMIT => Ok((Value::Nil, commits(value.get("consumed")?))),
            TRANSACT if value["abort"] == true => Ok((Value::Nil, Vec::new())),
            TRANSACT => self.transact(value["sends"].as_list()?, &value["consumed"]),
            _ => return None,
        })
    }

    fn consume(&self, request: &Request<'_>, keys: &[Value]) -> Value {
        let turn = request.now.as_millis() / ASSIGNMENT.as_millis() + u128::from(request.client);
        let own = keys.iter().zip(turn..).filter(|(_, turn)| turn.is_multiple_of(CLASSES));
        map(own.map(|(key, _)| {
            (key.clone(), self.entries(&Log::Partition(key.clone()), self.committed(key), 0))
        }))
    }

    fn transact(&self, sends: &[Value], consumed: &Value) -> Decision {
        if bounds(consumed).any(|(key, first, _)| first != self.committed(key)) {
            return Err(FENCED);
        }
        let mut offsets = Vec::new();
        let mut changes = commits(consumed);
        for (key, message) in sends.iter().filter_map(Value::as_pair) {
            let log = Log::Partition(key.clone());
            let own = changes.iter().filter(|it| matches!(it, Change::Append(other, _) if *other == log));
            offsets.push(Value::from(self.log(&log).len() + own.count()));
            changes.push(Change::Append(log, message.clone()));
        }
        Ok((offsets.into(), changes))
    }
}

/// Returns each key of a batch with its first and last offset.
fn bounds(batch: &Value) -> impl Iterator<Item = (&Value, i64, i64)> {
    batch.as_map().into_iter().flatten().filter_map(|(key, entries)| {
        let entries = entries.as_list()?;
        let offset = |entry: &Value| entry.as_pair()?.0.as_int();
        Some((key, offset(entries.first()?)?, offset(entries.last()?)?))
    })
}

fn commits(batch: &Value) -> Vec<Change> {
    bounds(batch).map(|(key, _, last)| Change::Commit(key.clone(), last.saturating_add(1))).collect()
}
