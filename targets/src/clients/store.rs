//! The protocol-independent interface to a store.

use checkers::Value;
use workloads::{Action, Op};

use super::error::ClientError;
pub use crate::compat::protocol::{Connection, Protocol};
#[doc(hidden)]
pub use crate::compat::store::*;

/// A request to a store.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Request<'a> {
    /// Reads a register. Returns nil if it was never written.
    Read {
        /// The register to read.
        key: &'a str,
    },
    /// Writes a register unconditionally.
    Write {
        /// The register to write.
        key: &'a str,
        /// The new value, never nil.
        value: &'a Value,
    },
    /// Writes a register if it holds `from`, and fails otherwise.
    CompareAndSet {
        /// The register to update.
        key: &'a str,
        /// The expected value.
        from: &'a Value,
        /// The new value.
        to: &'a Value,
    },
    /// Adds an element to the set.
    Add {
        /// The element to add, never nil.
        element: &'a Value,
    },
    /// Reads all elements of the set, as a list in any order.
    Elements,
    /// Adds to a numeric register. A missing register counts as zero.
    Increment {
        /// The register to increment.
        key: &'a str,
        /// The amount to add.
        by: i64,
    },
    /// Appends an element to the queue.
    Enqueue {
        /// The element to append, never nil.
        element: &'a Value,
    },
    /// Removes and returns the first element of the queue, or nil if it is empty.
    Dequeue,
    /// Atomically reads and appends to lists. Returns the steps with the read results filled in.
    Transact {
        /// The steps, each either `["r", key, null]` or `["append", key, element]`.
        steps: &'a [Value],
    },
    /// Writes the watched register. Returns the revision of the write.
    Publish {
        /// The new value, never nil.
        value: &'a Value,
    },
    /// Returns the changes to the watched register, as `[[revision, value], …]`.
    Watch {
        /// The first revision to return.
        from: i64,
    },
}

/// A step of a [`Request::Transact`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Step<'a> {
    /// Reads a whole list.
    Read {
        /// The list to read.
        key: &'a str,
    },
    /// Appends an element to a list.
    Append {
        /// The list to append to.
        key: &'a str,
        /// The element to append, never nil.
        element: &'a Value,
    },
}

impl<'a> Step<'a> {
    /// Parses a step, or returns `None` if `value` is malformed.
    pub fn of(value: &'a Value) -> Option<Self> {
        let [f, key, element] = value.as_list()? else { return None };
        match (f.as_str()?, key.as_str()?) {
            ("r", key) => Some(Step::Read { key }),
            ("append", key) if !element.is_nil() => Some(Step::Append { key, element }),
            _ => None,
        }
    }

    /// Returns the key of the list that the step accesses.
    pub fn key(&self) -> &'a str {
        match self {
            Step::Read { key } | Step::Append { key, .. } => key,
        }
    }
}

/// Returns `steps` with the values of `found` filled into the reads, in order.
pub fn with_read_results(steps: &[Value], found: impl IntoIterator<Item = Value>) -> Value {
    let mut found = found.into_iter();
    Value::list(steps.iter().map(|step| match (Step::of(step), step.as_list()) {
        (Some(Step::Read { .. }), Some([f, key, _])) => {
            Value::list([f.clone(), key.clone(), found.next().unwrap_or_default()])
        }
        _ => step.clone(),
    }))
}

impl<'a> Request<'a> {
    /// Parses a workload operation, or returns `None` if it matches no request.
    pub fn of(op: &'a Op) -> Option<Self> {
        // Nil means "absent", so it cannot be written.
        let non_nil = |value: &'a Value| (!value.is_nil()).then_some(value);
        // Check this first, because a two-step transaction looks like a pair.
        if op.f == *"txn" {
            let steps = op.value.as_list()?;
            return steps.iter().all(|step| Step::of(step).is_some()).then_some(Request::Transact { steps });
        }
        let Some((key, value)) = op.value.as_pair() else {
            return match op.f.as_str() {
                "read" if op.value.is_nil() => Some(Request::Elements),
                "add" => Some(Request::Add { element: non_nil(&op.value)? }),
                "enqueue" => Some(Request::Enqueue { element: non_nil(&op.value)? }),
                "dequeue" if op.value.is_nil() => Some(Request::Dequeue),
                "write" => Some(Request::Publish { value: non_nil(&op.value)? }),
                // A watch of a prefix is a custom operation.
                "watch" if op.value.get("prefix").is_none() => {
                    Some(Request::Watch { from: op.value["from"].as_int()? })
                }
                _ => None,
            };
        };
        let key = key.as_str()?;
        match op.f.as_str() {
            "read" | "final-read" => Some(Request::Read { key }),
            "increment" => Some(Request::Increment { key, by: value.as_int()? }),
            "write" => Some(Request::Write { key, value: non_nil(value)? }),
            "cas" => {
                let (from, to) = value.as_pair()?;
                Some(Request::CompareAndSet { key, from: non_nil(from)?, to: non_nil(to)? })
            }
            _ => None,
        }
    }

    /// Returns whether the request changes nothing, so that a lost response can count as `fail`.
    pub fn is_read_only(&self) -> bool {
        match self {
            Request::Read { .. } | Request::Elements | Request::Watch { .. } => true,
            Request::Transact { steps } => {
                steps.iter().all(|step| matches!(Step::of(step), Some(Step::Read { .. })))
            }
            _ => false,
        }
    }

    /// Returns the routing key: the register's name, or a fixed name for each other data structure.
    pub fn key(&self) -> &'a str {
        match self {
            Request::Read { key }
            | Request::Write { key, .. }
            | Request::CompareAndSet { key, .. }
            | Request::Increment { key, .. } => key,
            Request::Add { .. } | Request::Elements => "the set",
            Request::Enqueue { .. } | Request::Dequeue => "the queue",
            Request::Transact { .. } => "the lists",
            Request::Publish { .. } | Request::Watch { .. } => "the watched register",
        }
    }

    /// Returns the error for a store that does not support this request.
    pub(crate) fn refusal(&self) -> ClientError {
        let name = match self {
            Request::Read { .. } => "read",
            Request::Write { .. } => "write",
            Request::CompareAndSet { .. } => "cas",
            Request::Add { .. } => "add",
            Request::Elements => "elements",
            Request::Increment { .. } => "increment",
            Request::Enqueue { .. } => "enqueue",
            Request::Dequeue => "dequeue",
            Request::Transact { .. } => "txn",
            Request::Publish { .. } => "publish",
            Request::Watch { .. } => "watch",
        };
        ClientError::refused(format!("this store does not support `{name}`"))
    }
}

/// Returns whether an operation of a built-in workload changes nothing.
pub(super) fn is_read_only(op: &Op) -> bool {
    Request::of(op).is_some_and(|request| request.is_read_only())
        || Action::of(op).is_some_and(|action| action.is_read_only())
        || matches!(op.f.as_str(), "outcome" | "watch")
}

/// Encodes a value for storage. The encoding is JSON, so numbers are plain digits.
pub fn to_text(value: &Value) -> String {
    value.to_string()
}

/// Accepts only text that has no special meaning in a path or a subject.
pub(super) fn plain(text: &str) -> Result<&str, ClientError> {
    let is_plain = !text.is_empty() && text.bytes().all(|c| c.is_ascii_alphanumeric() || b"-_".contains(&c));
    let refuse = || ClientError::refused(format!("this store needs letters, digits, - and _, not {text:?}"));
    is_plain.then_some(text).ok_or_else(refuse)
}

/// Decodes a stored value. Text that is not valid JSON becomes a string.
pub fn from_text(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| Value::from(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_only_well_formed_operations() {
        let pair = |value: Value| Value::pair("r1", value);
        let (one, two) = (Value::Int(1), Value::Int(2));
        let read = Op::new("read", pair(Value::Nil));
        assert_eq!(Request::of(&read), Some(Request::Read { key: "r1" }));
        let write = Op::new("write", pair(one.clone()));
        assert_eq!(Request::of(&write), Some(Request::Write { key: "r1", value: &one }));
        let cas = Op::new("cas", pair(Value::pair(1, 2)));
        assert_eq!(Request::of(&cas), Some(Request::CompareAndSet { key: "r1", from: &one, to: &two }));
        assert_eq!(Request::of(&Op::new("add", 1)), Some(Request::Add { element: &one }));
        assert_eq!(Request::of(&Op::new("read", Value::Nil)), Some(Request::Elements));
        assert_eq!(Request::of(&Op::new("dequeue", Value::Nil)), Some(Request::Dequeue));
        assert_eq!(Request::of(&Op::new("write", 1)), Some(Request::Publish { value: &one }));
        let increment = Op::new("increment", pair(two.clone()));
        assert_eq!(Request::of(&increment), Some(Request::Increment { key: "r1", by: 2 }));
        for (f, value) in [
            ("write", pair(Value::Nil)),
            ("write", Value::pair(3, 1)),
            ("cas", pair(Value::Int(1))),
            ("frob", pair(Value::Int(1))),
            ("add", Value::Nil),
        ] {
            assert_eq!(Request::of(&Op::new(f, value.clone())), None, "{f} {value}");
        }
    }

    #[test]
    fn transaction_result_contains_read_values() {
        let step = |f: &str, value: Value| Value::list([Value::from(f), Value::from("k"), value]);
        let steps = [step("r", Value::Nil), step("append", Value::Int(1))];
        let txn = Op::new("txn", Value::list(steps.clone()));
        let Some(request @ Request::Transact { steps: asked }) = Request::of(&txn) else {
            panic!("{:?}", Request::of(&txn))
        };
        assert!(!request.is_read_only() && Request::Transact { steps: &steps[..1] }.is_read_only());
        let list = Value::list([Value::Int(7)]);
        assert_eq!(
            with_read_results(asked, [list.clone()]),
            Value::list([step("r", list), steps[1].clone()])
        );
        assert_eq!(Request::of(&Op::new("txn", Value::list([step("drop", Value::Nil)]))), None);
        assert_eq!(Request::Dequeue.refusal(), ClientError::refused("this store does not support `dequeue`"));
    }

    #[test]
    fn values_round_trip_through_text() {
        for value in [Value::Int(-7), Value::from("7"), Value::from("a \"b\""), Value::pair(1, "x")] {
            assert_eq!(from_text(&to_text(&value)), value);
        }
        assert_eq!(from_text("plain words"), Value::from("plain words"));
    }
}
