//! The options that select which Redis commands implement the operations of a workload.

use std::time::Duration;

use serving::server::parse_duration;

use super::acknowledgements::Acknowledgements;
use crate::types::{OptionError, TargetOption, TargetOptions};

pub(crate) const OPTIONS: &[TargetOption] = &[
    TargetOption::new("wait", "number of replicas that must acknowledge each write, by WAIT (default: 0)"),
    TargetOption::new(
        "waitaof",
        "LOCAL,REPLICAS: whether the primary (0 or 1) and how many replicas must fsync each write, by WAITAOF \
         (default: 0,0)",
    ),
    TargetOption::new(
        "transactions",
        "how a client reads and then writes: server (in one atomic request; default), watch (WATCH, read, \
         MULTI) or unwatched (the same without WATCH, which is unsafe)",
    ),
    TargetOption::new("queue", "data type of the queue: list (default) or stream (with a consumer group)"),
    TargetOption::new(
        "delivery",
        "guarantee that consumers implement and that is checked: at-least-once (default for a stream) or \
         at-most-once",
    ),
    TargetOption::new("ttl", "time after which the server expires a lock that is not renewed (default: 1s)"),
];

const DEFAULT_LOCK_TTL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Transactions {
    #[default]
    Server,
    Watch,
    Unwatched,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum QueueType {
    #[default]
    List,
    Stream,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Delivery {
    AtLeastOnce,
    AtMostOnce,
}

/// How a client uses Redis.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) acknowledgements: Acknowledgements,
    pub(super) transactions: Transactions,
    pub(super) queue: QueueType,
    /// Without it, consumers pop from a list, and the workload checks its default guarantee.
    pub(super) delivery: Option<Delivery>,
    lock_ttl: Option<Duration>,
}

impl Usage {
    pub(crate) fn read(options: &TargetOptions) -> Result<Self, OptionError> {
        let transactions = [
            ("server", Transactions::Server),
            ("watch", Transactions::Watch),
            ("unwatched", Transactions::Unwatched),
        ];
        let queues = [("list", QueueType::List), ("stream", QueueType::Stream)];
        let deliveries = [("at-least-once", Delivery::AtLeastOnce), ("at-most-once", Delivery::AtMostOnce)];
        let queue = options.choice("queue", &queues)?.unwrap_or_default();
        let default_delivery = (queue == QueueType::Stream).then_some(Delivery::AtLeastOnce);
        Ok(Usage {
            acknowledgements: Acknowledgements::read(options)?,
            transactions: options.choice("transactions", &transactions)?.unwrap_or_default(),
            queue,
            delivery: options.choice("delivery", &deliveries)?.or(default_delivery),
            lock_ttl: options.get("ttl").map(lock_ttl).transpose()?,
        })
    }

    pub(super) fn lock_ttl(&self) -> Duration {
        self.lock_ttl.unwrap_or(DEFAULT_LOCK_TTL)
    }

    /// Returns whether an element stays on the server until its consumer acknowledges it.
    pub(super) fn redelivers(&self) -> bool {
        self.delivery == Some(Delivery::AtLeastOnce)
    }

    /// Returns the workload settings that check what Redis guarantees when it is used this way.
    pub(crate) fn implied_settings(&self, workload: &str) -> &'static [(&'static str, &'static str)] {
        match (workload, self.delivery) {
            ("queue", Some(Delivery::AtLeastOnce)) => &[("promise", "at-least-once"), ("redelivers", "true")],
            ("queue", Some(Delivery::AtMostOnce)) => &[("promise", "at-most-once")],
            // Other clients can read a write before it is acknowledged, and it can still be lost then.
            ("set", _) if self.acknowledgements.commands().next().is_some() => &[("promise", "acknowledged")],
            _ => &[],
        }
    }

    /// Returns the commands that `workload` sends, including those inside scripts.
    pub(crate) fn commands(&self, workload: &str) -> Vec<&'static str> {
        let on_server = self.transactions == Transactions::Server;
        let mut commands = match (workload, self.queue, self.redelivers()) {
            ("register", ..) if on_server => vec!["GET", "SET", "EVAL"],
            ("counter", ..) if on_server => vec!["GET", "INCRBY"],
            ("unique-ids", ..) if on_server => vec!["INCRBY"],
            ("kafka", ..) => vec!["XADD", "XRANGE"],
            (
                "register" | "counter" | "unique-ids" | "bank" | "rw-register" | "long-fork" | "write-skew",
                ..,
            ) => vec!["GET", "SET", "MULTI", "EXEC"],
            ("append" | "monotonic", ..) => vec!["LRANGE", "RPUSH", "MULTI", "EXEC"],
            ("set", ..) => vec!["SADD", "SMEMBERS"],
            ("queue", QueueType::List, false) => vec!["RPUSH", "LPOP"],
            ("queue", QueueType::List, true) => vec!["LPUSH", "RPOPLPUSH", "LREM"],
            ("queue", QueueType::Stream, false) => vec!["XADD", "XGROUP", "XREADGROUP"],
            ("queue", QueueType::Stream, true) => {
                vec!["XADD", "XGROUP", "XREADGROUP", "XACK", "XPENDING", "XCLAIM"]
            }
            ("lock" | "locks", ..) => vec!["EVAL", "GET", "SET", "INCRBY", "PEXPIRE", "DEL"],
            _ => Vec::new(),
        };
        let must_watch = on_server && matches!(workload, "bank" | "monotonic");
        if must_watch || (self.transactions == Transactions::Watch && commands.contains(&"MULTI")) {
            commands.extend(["WATCH", "UNWATCH"]);
        }
        commands.extend(self.acknowledgements.commands());
        commands
    }
}

fn lock_ttl(text: &str) -> Result<Duration, OptionError> {
    parse_duration(text).map_err(|error| OptionError { reason: format!("--opt ttl: {error}") })
}
