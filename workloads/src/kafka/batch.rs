//! Reads the operations that concern several messages at once: `transact`, `consume` and `commit`.

use checkers::model::DecodeError;
use checkers::{OpStatus, Operation, ValueRef};

pub(crate) const TRANSACT: &str = "transact";
pub(crate) const CONSUME: &str = "consume";
pub(crate) const COMMIT: &str = "commit";

const BATCH: &str = "{key: [[offset, message], …]} with the keys of the request, and integers";

/// A message in its log.
#[derive(Clone, Copy)]
pub(super) struct Entry<'h> {
    pub key: ValueRef<'h>,
    pub offset: Option<i64>,
    pub message: ValueRef<'h>,
}

/// One of these operations.
#[derive(Default)]
pub(super) struct Batch<'h> {
    /// What a transaction sends. Only one that has committed knows offsets.
    pub sends: Vec<Entry<'h>>,
    /// What `consume` has returned, or what the other two commit for the group.
    pub consumed: Vec<Entry<'h>>,
    pub is_abort: bool,
}

impl<'h> Batch<'h> {
    /// Returns `None` for other operations.
    pub(super) fn of(operation: &Operation<'h>) -> Result<Option<Self>, DecodeError> {
        let f = operation.invocation.f.as_str();
        let request = operation.invocation.value;
        if ![TRANSACT, CONSUME, COMMIT].contains(&f) {
            return Ok(None);
        }
        let bad = |position, needed: &str, value: ValueRef<'_>| DecodeError {
            position,
            problem: format!("`{f}` needs {needed}, not {:.80}", value.to_string()),
        };
        let is_abort = request.get("abort").and_then(ValueRef::as_bool) == Some(true);
        let mut batch = Batch { is_abort, ..Batch::default() };
        let answer = operation.completion.filter(|_| operation.status() == OpStatus::Ok && !is_abort);
        if let Some(consumed) = request.get("consumed") {
            batch.consumed = entries(consumed).ok_or_else(|| bad(operation.call, BATCH, consumed))?;
        }
        if f == TRANSACT {
            let needed = r#"{"sends": [[key, message], …]}"#;
            batch.sends = sends(request).ok_or_else(|| bad(operation.call, needed, request))?;
        }
        match answer {
            Some((ret, answer)) if f == CONSUME => {
                let found = entries(answer.value).filter(|all| all.iter().all(|it| is_asked(it, request)));
                batch.consumed = found.ok_or_else(|| bad(ret, BATCH, answer.value))?;
            }
            // A client without a value repeats the request.
            Some((ret, answer)) if f == TRANSACT && !answer.value.is_nil() && answer.value != request => {
                let needed = "an offset or null for each send as its answer";
                batch.place(answer.value).ok_or_else(|| bad(ret, needed, answer.value))?;
            }
            _ => {}
        }
        Ok(Some(batch))
    }

    fn place(&mut self, answer: ValueRef<'_>) -> Option<()> {
        let offsets = answer.as_list().filter(|all| all.len() == self.sends.len())?;
        for (send, offset) in self.sends.iter_mut().zip(offsets).filter(|(_, offset)| !offset.is_nil()) {
            send.offset = Some(offset.as_int()?).filter(|offset| *offset >= 0);
        }
        Some(())
    }
}

/// A key or a message of another type would look like one that nobody has sent.
fn is_asked(entry: &Entry<'_>, request: ValueRef<'_>) -> bool {
    let mut keys = request.get("keys").and_then(ValueRef::as_list).into_iter().flatten();
    entry.message.as_int().is_some() && keys.any(|key| key == entry.key)
}

fn sends(request: ValueRef<'_>) -> Option<Vec<Entry<'_>>> {
    let all = request.get("sends")?.as_list()?;
    all.map(|send| send.as_pair().map(|(key, message)| Entry { key, offset: None, message })).collect()
}

/// Reads `{key: [[offset, message], …]}`.
pub(super) fn entries(batch: ValueRef<'_>) -> Option<Vec<Entry<'_>>> {
    let mut all = Vec::new();
    for (key, list) in batch.as_map()? {
        for entry in list.as_list()? {
            let (offset, message) = entry.as_pair()?;
            all.push(Entry { key, offset: Some(offset.as_int()?), message });
        }
    }
    Some(all)
}
