//! The events that a step can wait for.
//!
//! The fault runner polls for most triggers, so their faults begin slightly after the event. For `connection` and
//! `transfer`, it reads counters that the switch or the simulator keeps for each link, and parses no protocol of a
//! server.

use std::num::NonZeroU64;

use calls::CallPoint;
use disk::internal::FilePoint;
use serde::{Deserialize, Serialize};

/// The size of a transfer if the user gives none.
const DEFAULT_TRANSFER_BYTES: u64 = 64_000;

/// An event that a step waits for before it injects its fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Trigger {
    /// A node becomes primary, or reports a new term as primary, after the step begins to wait.
    NewPrimary,
    /// A server that was down is started.
    Recovery,
    /// A server writes this text to its log.
    Logged(String),
    /// A server makes this file operation, and waits in it for the fault.
    File(FilePoint),
    /// A client or a role makes this network call, which is held for the fault.
    Call(CallPoint),
    /// A node accepts a connection from another node.
    Connection,
    /// A link delivers this many bytes within 100 ms.
    Transfer(NonZeroU64),
    /// A worker reports this point of a job, and waits there for the fault.
    Job(JobPoint),
    /// A client holds a lock. A partition of one client then cuts off that one.
    Lock,
    /// A request of a scenario reaches the point that the workload has chosen. The step is then repeated.
    Request,
    /// A role of the user has made a write, whose answer is held for the fault. The runner chooses the call, and does
    /// without one if none comes. Only the first round plans this.
    Write,
}

/// A point within a job function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum JobPoint {
    /// Before its work.
    Start,
    /// After its work, before the library can acknowledge the job.
    End,
}

impl Trigger {
    /// Returns whether the event is seen on the links between nodes.
    pub(crate) const fn watches_links(&self) -> bool {
        matches!(self, Trigger::Connection | Trigger::Transfer(_))
    }
}

/// Parses a number of bytes, such as `500`, `64kB` or `1MiB`.
fn bytes(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let factor = match unit.to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "kb" => 1000,
        "kib" => 1 << 10,
        "mb" => 1_000_000,
        "mib" => 1 << 20,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(factor)
}

fn transfer(size: Option<&str>) -> Result<Trigger, String> {
    let bytes = size.map_or(Some(DEFAULT_TRANSFER_BYTES), bytes).and_then(NonZeroU64::new);
    bytes.map(Trigger::Transfer).ok_or_else(|| {
        let size = size.unwrap_or_default();
        format!(
            "invalid size `{size}`; write a whole number above 0, as in `transfer:500` or `transfer:64kB`"
        )
    })
}

impl std::str::FromStr for Trigger {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            None if text == "election" => Ok(Trigger::NewPrimary),
            None if text == "recovery" => Ok(Trigger::Recovery),
            None if text == "connection" => Ok(Trigger::Connection),
            None if text == "job" => Ok(Trigger::Job(JobPoint::Start)),
            None if text == "job-end" => Ok(Trigger::Job(JobPoint::End)),
            None if text == "request" => Ok(Trigger::Request),
            None if text == "lock" => Ok(Trigger::Lock),
            None if text == "transfer" => transfer(None),
            Some(("transfer", size)) => transfer(Some(size)),
            Some(("log", wanted)) if !wanted.is_empty() => Ok(Trigger::Logged(wanted.to_owned())),
            Some(("before" | "after" | "during", rest)) if rest.trim_start().starts_with("call") => {
                text.parse::<CallPoint>().map(Trigger::Call).map_err(|error| error.to_string())
            }
            Some(("before" | "after", _)) => text.parse().map(Trigger::File),
            _ => Err(format!(
                "unknown trigger `{text}`; use `election`, `recovery`, `connection`, `transfer[:BYTES]`, `job`, \
                 `job-end`, `lock`, `request`, `log:TEXT` to wait for TEXT in a server log, a network call such as `after:call(EXEC)`, \
                 or a file operation such as `after:rename(snap/*)`"
            )),
        }
    }
}

impl std::fmt::Display for Trigger {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Trigger::NewPrimary => f.write_str("election"),
            Trigger::Recovery => f.write_str("recovery"),
            Trigger::Logged(text) => write!(f, "log:{text}"),
            Trigger::File(point) => point.fmt(f),
            Trigger::Call(point) => point.fmt(f),
            Trigger::Job(JobPoint::Start) => f.write_str("job"),
            Trigger::Job(JobPoint::End) => f.write_str("job-end"),
            Trigger::Request => f.write_str("request"),
            Trigger::Write => f.write_str("write"),
            Trigger::Lock => f.write_str("lock"),
            Trigger::Connection => f.write_str("connection"),
            Trigger::Transfer(bytes) => write!(f, "transfer:{bytes}"),
        }
    }
}
