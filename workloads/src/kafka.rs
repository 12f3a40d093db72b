//! The `kafka` workload, which tests partitioned logs.
//!
//! Based on Maelstrom's `kafka`. `send` appends a message to a log, and `poll` reads a log from an offset.
//! The generator keeps the position of each consumer, so that a client needs no state.
//! With `promise=offsets`, consumers also `write` their positions to registers and `read` them.

mod checker;
mod generator;
mod offsets;

use std::sync::Arc;
use std::time::Duration;

use checkers::{Checker, StatsChecker};

use crate::adapted::Adapted;
use crate::common::{FINAL_READ_TRIES, no_option, number, switch};
use crate::generator::{Generator, GeneratorExt, each_thread};
use crate::needs::Needs;
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};
use generator::{FinalPolls, Load, SharedLogs};

#[derive(Debug)]
pub(crate) struct Kafka {
    keys: i64,
    messages_per_key: i64,
    settle: Duration,
    checks_offsets: bool,
    shares_messages: bool,
    logs: SharedLogs,
}

impl Default for Kafka {
    fn default() -> Self {
        Kafka {
            keys: 4,
            messages_per_key: 64,
            settle: Duration::from_secs(20),
            checks_offsets: false,
            shares_messages: false,
            logs: SharedLogs::default(),
        }
    }
}

impl Kafka {
    fn offset_checker(&self) -> Option<Box<dyn Checker>> {
        self.checks_offsets.then(|| Box::new(offsets::CommittedOffsets) as _)
    }
}

impl Workload for Kafka {
    fn name(&self) -> &'static str {
        "kafka"
    }

    fn summary(&self) -> &'static str {
        "sends to logs and polls them; checks that no message is lost, duplicated, reordered or skipped"
    }

    fn requires(&self) -> &'static [Capability] {
        if self.checks_offsets { &[Capability::Logs, Capability::Registers] } else { &[Capability::Logs] }
    }

    fn needs(&self) -> Needs {
        Needs { keys: 2, ..Needs::TRANSACTIONS }
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting {
                name: "promise",
                summary: "guarantee to check: messages (default) or offsets (committed ones are not lost either)",
            },
            Setting { name: "keys", summary: "number of logs in use at once (default: 4)" },
            Setting {
                name: "messages-per-key",
                summary: "sends after which a log is retired, at most 1000 (default: 64)",
            },
            Setting {
                name: "edge-cases",
                summary: "whether different logs get equal messages: true or false (default)",
            },
            Setting {
                name: "settle",
                summary: "seconds that the final polls wait for missing messages, at most 20 (default: 20)",
            },
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "promise" if ["messages", "offsets"].contains(&value) => self.checks_offsets = value == "offsets",
            "promise" => return Err(format!("{name}={value}: expected messages or offsets")),
            "edge-cases" => self.shares_messages = switch(name, value)?,
            "keys" => self.keys = number(name, value, 1..=1000)?,
            "messages-per-key" => self.messages_per_key = number(name, value, 2..=1000)?,
            "settle" => self.settle = Duration::from_secs(number(name, value, 0..=20)?.unsigned_abs()),
            _ => return Err(no_option(self, name)),
        }
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(Load::new(self))
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let (logs, settle) = (Arc::clone(&self.logs), self.settle);
        let polls =
            each_thread(move |_| FinalPolls::new(Arc::clone(&logs), settle).until_failing(FINAL_READ_TRIES));
        Some(polls.on_threads(options.one_thread_per_node()).boxed())
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        [Adapted::boxed(checker::Logs)]
            .into_iter()
            .chain(self.offset_checker())
            .chain([Box::new(StatsChecker) as _])
            .collect()
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        [Adapted::with_state(checker::Logs)].into_iter().chain(self.offset_checker()).collect()
    }
}
