//! Describes the operations of workloads.

use checkers::{Name, Value};

use crate::client::Op;

/// One kind of operation that a workload sends to its clients.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Operation {
    /// A request that succeeds on a new system after the examples of the preceding operations.
    pub example: Op,
    /// Whether it never changes anything, so that an unsuccessful one can always be a `fail`.
    pub read_only: bool,
    /// Whether the workload can run without it.
    pub optional: bool,
    /// Whether applying it again, even much later, changes nothing. The set-up phase repeats such an
    /// operation after an `info`.
    pub idempotent: bool,
    /// Whether it waits for other clients by design.
    #[doc(hidden)]
    pub blocking: bool,
}

impl Operation {
    /// Describes a required operation that changes the system, by an example request.
    pub fn new(f: impl Into<Name>, value: impl Into<Value>) -> Self {
        Operation {
            example: Op::new(f, value),
            read_only: false,
            optional: false,
            idempotent: false,
            blocking: false,
        }
    }

    /// Returns the `f` of its requests.
    pub fn name(&self) -> &str {
        self.example.f.as_str()
    }

    /// Marks it as read-only.
    #[must_use]
    pub fn read_only(self) -> Self {
        Operation { read_only: true, ..self }
    }

    /// Marks it as optional.
    #[must_use]
    pub fn optional(self) -> Self {
        Operation { optional: true, ..self }
    }

    /// Marks it as idempotent.
    #[must_use]
    pub fn idempotent(self) -> Self {
        Operation { idempotent: true, ..self }
    }
}
