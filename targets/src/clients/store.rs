//! A store as workloads see it, whatever it speaks.

use async_trait::async_trait;
use checkers::Value;
use workloads::Op;

use super::definite::ClientError;
use crate::locks::LockService;
use crate::target::NodeStatus;

#[doc(hidden)]
pub use crate::compat::store::*;

/// What a store is asked.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Request<'a> {
    /// What a register holds; nil if nothing was ever written to it.
    Read {
        /// Which register.
        key: &'a str,
    },
    /// Sets a register, whatever it holds.
    Write {
        /// Which register.
        key: &'a str,
        /// To what.
        value: &'a Value,
    },
    /// Sets a register if it holds `from`; refused otherwise.
    CompareAndSet {
        /// Which register.
        key: &'a str,
        /// What it must hold.
        from: &'a Value,
        /// To what it is set.
        to: &'a Value,
    },
    /// Puts an element into the set.
    Add {
        /// Which.
        element: &'a Value,
    },
    /// All elements of the set, as a list in any order.
    Elements,
    /// Adds to a register, which holds a number or nothing.
    Increment {
        /// Which register.
        key: &'a str,
        /// How much.
        by: i64,
    },
    /// Puts an element at the end of the queue.
    Enqueue {
        /// Which.
        element: &'a Value,
    },
    /// Takes the element that is first in the queue; nil if there is none.
    Dequeue,
    /// Reads lists and appends to them, all at once or not at all; answered by the steps with what was read.
    Transact {
        /// `["r", key, null]` and `["append", key, element]`.
        steps: &'a [Value],
    },
    /// Sets the register that is watched; answered by the revision that this made.
    Publish {
        /// To what.
        value: &'a Value,
    },
    /// What that register was set to from a revision on, as `[[revision, value], …]`.
    Watch {
        /// The first revision that is wanted.
        from: i64,
    },
}

/// A step of a [`Request::Transact`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Step<'a> {
    /// What is in a list.
    Read {
        /// Which list.
        key: &'a str,
    },
    /// Puts an element at the end of a list.
    Append {
        /// Which list.
        key: &'a str,
        /// What.
        element: &'a Value,
    },
}

impl<'a> Step<'a> {
    /// The step that a value stands for, if it does.
    pub fn of(value: &'a Value) -> Option<Self> {
        let [f, key, element] = value.as_list()? else { return None };
        match (f.as_str()?, key.as_str()?) {
            ("r", key) => Some(Step::Read { key }),
            ("append", key) if !element.is_nil() => Some(Step::Append { key, element }),
            _ => None,
        }
    }

    /// Which list it is about.
    pub fn key(&self) -> &'a str {
        match self {
            Step::Read { key } | Step::Append { key, .. } => key,
        }
    }
}

/// The steps with what their reads found, in their order.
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
    /// The request that an operation of a workload is, if it is one.
    pub fn of(op: &'a Op) -> Option<Self> {
        // Nil stands for what is not there, which cannot be written.
        let non_nil = |value: &'a Value| (!value.is_nil()).then_some(value);
        // A transaction of two steps looks like a pair.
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
                "watch" => Some(Request::Watch { from: op.value["from"].as_int()? }),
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

    /// Whether it changes nothing, so that it did not happen if it was not answered.
    pub fn is_read_only(&self) -> bool {
        match self {
            Request::Read { .. } | Request::Elements | Request::Watch { .. } => true,
            Request::Transact { steps } => {
                steps.iter().all(|step| matches!(Step::of(step), Some(Step::Read { .. })))
            }
            _ => false,
        }
    }

    /// What it is about, as far as that decides who can do it: the register, or the kind of thing.
    pub fn key(&self) -> &'a str {
        match self {
            Request::Read { key }
            | Request::Write { key, .. }
            | Request::CompareAndSet { key, .. }
            | Request::Increment { key, .. } => key,
            Request::Add { .. } | Request::Elements => "the set",
            Request::Enqueue { .. } | Request::Dequeue => "the queue",
            Request::Transact { .. } => "the lists",
            Request::Publish { .. } | Request::Watch { .. } => "what is watched",
        }
    }

    /// Why a store that has no such thing refuses it.
    pub fn unsupported(&self) -> ClientError {
        let request = format!("{self:?}");
        let name = request.split([' ', '{']).next().unwrap_or_default().to_lowercase();
        ClientError::refused(format!("this store has no `{name}`"))
    }
}

/// A way to speak to stores of one kind.
#[async_trait]
pub trait Protocol: Send + Sync {
    /// Connects to the server at `address`, a host and a port.
    ///
    /// # Errors
    /// When there is no connection. Nothing was asked then.
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError>;

    /// Asks the server at `address` how it is.
    ///
    /// # Errors
    /// When it does not answer, or not as one that serves.
    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError>;

    /// What these servers hold, in short: equal if the data is. `None` if such servers do not tell.
    async fn digests(&self, _addresses: &[String]) -> Option<Vec<Result<String, String>>> {
        None
    }

    /// Whether there is no key at this server that begins as ours do.
    ///
    /// # Errors
    /// When it does not say.
    async fn is_untouched(&self, _address: &str) -> Result<bool, ClientError> {
        Ok(true)
    }

    /// Removes all keys that begin as ours do, as far as this server has them. `false` if another one has to do it.
    ///
    /// # Errors
    /// When some may be left.
    async fn remove_all(&self, _address: &str) -> Result<bool, ClientError> {
        Ok(true)
    }

    /// A lock of the system, asked for at this server, if it has such a thing. There are many, by their names;
    /// the one without a name is the one with a resource.
    fn lock(&self, _address: &str, _name: &str) -> Option<Box<dyn LockService>> {
        None
    }
}

/// A connection to one server.
#[async_trait]
pub trait Connection: Send {
    /// Performs a request and returns what was read; nil if nothing was to be read.
    ///
    /// May be dropped at any await, and the connection is then dropped too.
    ///
    /// # Errors
    /// What kept it from being done, with what that means.
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError>;

    /// Whether the server has not hung up, as far as is known without asking.
    fn is_open(&self) -> bool;
}

/// A value as the text that a store keeps: JSON, so that a number is the digits that it has.
pub fn to_text(value: &Value) -> String {
    value.to_string()
}

/// The value that a store keeps as this text. Text that is no JSON stands for itself.
pub fn from_text(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| Value::from(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_of_the_workloads_are_requests_and_nothing_else_is() {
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
    fn a_transaction_is_answered_with_what_its_reads_found() {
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
        assert_eq!(Request::Dequeue.unsupported(), ClientError::refused("this store has no `dequeue`"));
    }

    #[test]
    fn what_is_kept_as_text_comes_back_as_it_was() {
        for value in [Value::Int(-7), Value::from("7"), Value::from("a \"b\""), Value::pair(1, "x")] {
            assert_eq!(from_text(&to_text(&value)), value);
        }
        assert_eq!(from_text("plain words"), Value::from("plain words"));
    }
}
