//! What a client knows about an operation that did not succeed. The history has it beside the error.

use checkers::{Extra, Value};

/// How the error of an answer begins that does not fit its request. It is a code of the client protocol.
pub const MISTAKE: &str = "client mistake: ";
/// The code of a response that has a status of success, and lacks what the target file takes from it.
pub const UNFIT: &str = "unfit-answer";
/// The code of a request that was not sent, because no connection opened within the connect timeout.
pub const CONNECT_TIMEOUT: &str = "connect-timeout";
/// The field of a completion with the protocol's code for its error, such as `503`, `READONLY` or `40001`.
const CODE: &str = "code";
/// The field of a completion with the SQL that its client has sent.
const STATEMENTS: &str = "statements";

/// Why an operation did not succeed. The history has it as the `outcome` of a completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorCause {
    /// The system refused it correctly, by its own rules or because of what other clients did.
    Contention,
    /// The client program was not running.
    ClientDown,
    /// The system did not serve it.
    Unserved,
}

impl ErrorCause {
    /// Returns its name in the history.
    pub fn name(self) -> &'static str {
        match self {
            ErrorCause::Contention => "contention",
            ErrorCause::ClientDown => "client-down",
            ErrorCause::Unserved => "unserved",
        }
    }

    /// Returns an error with this cause.
    pub fn error(self, value: impl Into<Value>) -> OpError {
        OpError { value: value.into(), cause: self, code: None }
    }
}

/// The error of an operation.
#[derive(Clone, Debug, PartialEq)]
pub struct OpError {
    /// The error as the client got it.
    pub value: Value,
    /// The cause as the client knows it. A workload can define further refusals.
    pub cause: ErrorCause,
    /// The protocol's code, if the client knows the protocol.
    pub code: Option<String>,
}

impl OpError {
    /// Returns the fields of a completion with this error.
    pub fn into_fields(self) -> Box<Extra> {
        let mut fields = Extra {
            error: Some(self.value),
            outcome: Some(self.cause.name().to_owned()),
            ..Extra::default()
        };
        if let Some(code) = self.code {
            fields.other.insert(CODE.to_owned(), code.into());
        }
        Box::new(fields)
    }
}

/// Returns the protocol's code among the fields of a completion.
pub fn code(fields: &Extra) -> Option<&str> {
    fields.other.get(CODE)?.as_str().filter(|code| *code != CONNECT_TIMEOUT)
}

/// Returns whether the client gave up before its connection had opened.
pub fn is_connect_timeout(fields: &Extra) -> bool {
    fields.other.get(CODE).and_then(Value::as_str) == Some(CONNECT_TIMEOUT)
}

/// Adds statements, if there are any, to the fields of a completion.
pub fn add_statements(fields: &mut Option<Box<Extra>>, statements: Vec<String>) {
    if !statements.is_empty() {
        let list = statements.into_iter().map(Value::from).collect();
        fields.get_or_insert_default().other.insert(STATEMENTS.to_owned(), list);
    }
}

/// Returns the statements among the fields of a completion.
pub fn statements(fields: &Extra) -> impl Iterator<Item = &str> {
    fields.other.get(STATEMENTS).and_then(Value::as_list).into_iter().flatten().filter_map(Value::as_str)
}

/// Returns what is wrong with an answer, if its error has the code of a mistake.
pub fn mistake(error: &str) -> Option<&str> {
    error.strip_prefix(MISTAKE)
}

/// Returns whether one of our own stores has said that a `cas` does not match. Stored simulations must repeat, so
/// their clients do not mark that as contention.
pub fn is_mismatch_of_own_store(fields: Option<&Extra>) -> bool {
    fields.and_then(|fields| fields.error.as_ref()?.as_str()) == Some("the key has a different value")
}
