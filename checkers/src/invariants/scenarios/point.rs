//! The moments inside a request: the calls that the service makes to its dependencies.

use std::fmt;

use serde::Serialize;

use super::outline::{number, text};
use crate::record::value::Value;

/// A call that the service has made during a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Call {
    /// The role that makes it.
    pub caller: String,
    /// The role that gets it.
    pub callee: String,
    /// Such as `UPDATE items SET stock = ? WHERE id = ?`.
    pub name: String,
    /// Its number among the calls of the request with this name, from 1.
    pub occurrence: u32,
    /// Whether it may change data.
    pub may_write: bool,
    /// Whether it is encrypted, or its protocol is unknown.
    pub is_unnamed: bool,
}

/// A moment inside a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Point {
    /// `None` if the request makes no call that can be seen.
    pub call: Option<Call>,
    /// Whether the callee has answered the call.
    pub is_after: bool,
    /// Without a call, the microseconds since the request was sent.
    pub delay_us: u64,
}

impl Call {
    pub(super) fn read(value: &Value) -> Self {
        Call {
            caller: text(&value["caller"]),
            callee: text(&value["callee"]),
            name: text(&value["name"]),
            occurrence: number(&value["occurrence"]).unwrap_or(1) as u32,
            may_write: value["may_write"] == true,
            is_unnamed: value["is_unnamed"] == true,
        }
    }

    /// Returns the points at it. A call that seems to read has both, because it may write after all.
    pub fn points(&self) -> Vec<Point> {
        [false, true].map(|is_after| Point { call: Some(self.clone()), is_after, delay_us: 0 }).into()
    }
}

impl Point {
    pub(super) fn read(value: &Value) -> Self {
        Point {
            call: value.get("call").filter(|call| !call.is_nil()).map(Call::read),
            is_after: value["is_after"] == true,
            delay_us: number(&value["delay_us"]).unwrap_or(0),
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Call { name, callee, occurrence, .. } = self;
        match occurrence {
            _ if self.is_unnamed => write!(f, "call {occurrence} to {callee}"),
            1 => write!(f, "`{name}`"),
            _ => write!(f, "`{name}` (#{occurrence})"),
        }
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.call {
            Some(call) if self.is_after => write!(f, "after {call}"),
            Some(call) => write!(f, "before {call}"),
            None => write!(f, "after {:.1} ms", self.delay_us as f64 / 1e3),
        }
    }
}
