//! What a request reads and changes.

use checkers::Value;
use model::key_group;

use crate::record::conflict::Conflict;

/// The objects that a request uses.
#[derive(Clone, Debug)]
pub struct Access {
    /// `None` for a blind write, which conflicts only with a `cas`.
    pub(super) conflict: Option<Conflict>,
    group: String,
    reads: Vec<Value>,
    changes: Vec<Value>,
}

impl Access {
    /// Returns `None` if the request takes no part in such a conflict.
    pub fn of(f: &str, request: &Value) -> Option<Self> {
        let (group, request) = key_group::split(request).unwrap_or_else(|| ("", request.clone()));
        let group = group.to_owned();
        let key = || request.as_pair().map(|(key, _)| vec![key.clone()]);
        let (conflict, keys) = match f {
            // The single register of an imported history has no key.
            "write" => {
                let changes = key().unwrap_or_else(|| vec![Value::Nil]);
                return Some(Access { conflict: None, group, reads: Vec::new(), changes });
            }
            "txn" => return Self::of_transaction(group, request.as_list()?),
            "cas" => {
                let has_key = request.as_pair().is_some_and(|(_, change)| change.as_pair().is_some());
                (Conflict::CompareAndSet, if has_key { key()? } else { vec![Value::Nil] })
            }
            "increment" => (Conflict::Increments, key()?),
            "insert" => (Conflict::Transactions, key()?),
            "transfer" => {
                (Conflict::Transactions, vec![request.get("from")?.clone(), request.get("to")?.clone()])
            }
            "add" if request.is_nil() => (Conflict::Transactions, vec![Value::Nil]),
            "generate" => (Conflict::Ids, vec![Value::Nil]),
            "dequeue" => (Conflict::Dequeues, vec![Value::Nil]),
            "leader" => (Conflict::Election, vec![Value::Nil]),
            "send" => (Conflict::Sends, vec![request.get("key")?.clone()]),
            _ => return None,
        };
        Some(Access { conflict: Some(conflict), group, reads: keys.clone(), changes: keys })
    }

    fn of_transaction(group: String, steps: &[Value]) -> Option<Self> {
        let conflict = Some(Conflict::Transactions);
        let mut access = Access { conflict, group, reads: Vec::new(), changes: Vec::new() };
        for step in steps {
            let (f, key, _) = step.as_triple()?;
            let f = f.as_str().filter(|f| matches!(*f, "r" | "w" | "append"))?;
            if f != "w" {
                access.reads.push(key.clone());
            }
            if f != "r" {
                access.changes.push(key.clone());
            }
        }
        Some(access)
    }

    /// Returns whether one of the two changes what the other reads.
    pub fn conflicts_with(&self, other: &Access) -> bool {
        let is_changed_by =
            |reader: &Access, writer: &Access| reader.reads.iter().any(|key| writer.changes.contains(key));
        self.group == other.group && (is_changed_by(self, other) || is_changed_by(other, self))
    }
}
