//! The target for programs that speak Maelstrom's protocol: JSON lines on standard input and output.
//!
//! | module | contents |
//! |---|---|
//! | `settings` | the options |
//! | `router` | **start here**: the thread that passes messages, and how the harness reaches it |
//! | `exchange` | what happens to each message: checks, latency, faults, the handshake, and who seems to lead |
//! | `pipe`, `line` | the input and output of one process, and the syntax of a message |
//! | `services` | `lin-kv`, `seq-kv`, `lww-kv` and `lin-tso` |
//! | `topology` | the neighbors that `broadcast` suggests |
//! | `client` | operations as requests, and replies as outcomes |
//! | `deviation` | what a program does that Maelstrom would treat differently |
//!
//! # How to add
//!
//! - **Service or operation for Maelstrom programs.** `{services,client}.rs`.
//! - **Difference from Maelstrom.** `deviation.rs` if a message shows it, or
//!   `results/src/account/maelstrom/differences.rs` if the history does; and a row in `docs/own/maelstrom.md`.

mod client;
mod deviation;
mod exchange;
mod line;
mod mistake;
mod pipe;
mod router;
mod services;
mod settings;
mod topology;

use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use checkers::Process;
use workloads::Client;

use crate::adapter::{
    About, Adapter, Basis, Capabilities, Guarantees, HuntSettings, Hunting, Lifecycle, Tuning,
    WorkloadDefault,
};
use crate::types::{NodeAddress, NodeStatus, OptionError, ProcessSpec, Program, TargetOption, TargetOptions};
pub use exchange::{Journal, Party, Record};
pub use mistake::Mistake;
pub use router::Router;
pub use settings::Settings;

/// The name of the target.
pub const NAME: &str = "maelstrom";

const WORKLOADS: &[&str] = &[
    "register",
    "echo",
    "unique-ids",
    "broadcast",
    "g-set",
    "g-counter",
    "pn-counter",
    "append",
    "rw-register",
    "kafka",
];
/// Maelstrom's limit for the answer to `init`.
const READY_WITHIN: Duration = Duration::from_secs(10);

/// The target. Its servers and clients need the [`Router`] that the backend starts.
#[derive(Default)]
pub struct Maelstrom {
    router: OnceLock<Router>,
    clients: AtomicU32,
}

impl Maelstrom {
    /// Returns the target if it is this one.
    pub fn of(target: &dyn Adapter) -> Option<&Self> {
        target.capabilities().routed?.downcast_ref()
    }

    /// Makes the servers and clients use this router.
    pub fn connect(&self, router: Router) {
        self.router.get_or_init(|| router);
    }

    fn router(&self) -> Result<&Router, String> {
        self.router.get().ok_or_else(|| "Maelstrom programs run only on the local backend".to_owned())
    }
}

#[async_trait]
impl Adapter for Maelstrom {
    fn about(&self) -> About<'_> {
        About {
            ready_within: READY_WITHIN,
            elects_primary: false,
            // The router guesses it from the messages.
            may_have_primary: true,
            // Maelstrom accepts programs in which only the leader serves.
            may_serve_on_one_node: true,
            tells_leaders: false,
            ..About::new(NAME, "your program for Maelstrom's protocol, given with --opt bin=FILE", WORKLOADS)
        }
    }

    fn process(
        &self,
        _: &NodeAddress,
        _: &[NodeAddress],
        _: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        let Settings { program, args, .. } = Settings::of(options)?;
        Ok(ProcessSpec::new(Program::Path(program), args))
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        let primary = self.router()?.status(node.name.as_str())?;
        Ok(NodeStatus { primary, term: None, leader: None, applied: None })
    }

    async fn open(
        &self,
        _: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        let thread = process.number().unwrap_or_default() % self.clients.load(Relaxed).max(1);
        Ok(Box::new(client::RoutedClient::new(self.router()?.clone(), thread, home, options.op_timeout)))
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        settings::OPTIONS.to_vec()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        Settings::of(options).map(drop)
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            guarantees: Some(self),
            hunting: Some(self),
            lifecycle: Some(self),
            routed: Some(self),
            ..Capabilities::default()
        }
    }
}

impl Guarantees for Maelstrom {
    /// Makes the workloads send what Maelstrom's send, and allow what those allow.
    fn workload_defaults(&self, workload: &str, _: &TargetOptions) -> Vec<WorkloadDefault> {
        match workload {
            "register" | "kafka" => vec![WorkloadDefault::new("edge-cases", "true", Basis::OwnClients)],
            "rw-register" => vec![WorkloadDefault::new("weak-levels", "maelstrom", Basis::OwnClients)],
            _ => Vec::new(),
        }
    }

    /// Most programs keep nothing on disk, so a restart says nothing about them.
    fn survives_restarts(&self, options: &TargetOptions) -> bool {
        settings::is_durable(options).unwrap_or(false)
    }
}

impl Lifecycle for Maelstrom {
    fn expect_clients(&self, clients: u32) {
        self.clients.store(clients, Relaxed);
    }
}

impl Hunting for Maelstrom {
    fn hunt_settings(&self) -> HuntSettings {
        self.hunt_settings_with(&TargetOptions::default())
    }

    fn hunt_settings_with(&self, options: &TargetOptions) -> HuntSettings {
        let promises = match self.survives_restarts(options) {
            true => HuntSettings::default(),
            false => HuntSettings::new(&["partition", "pause", "network"], &[]),
        };
        let tuning = Tuning {
            // Nothing says which workloads a program has.
            has_one_workload: true,
            // The programs mostly wait for their timers.
            runs_per_core: Some(2),
            // A program gets its load before it has a leader, and Maelstrom's tutorial waits up to 4 s for each
            // election.
            first_load: Some(Duration::from_secs(8)),
            first_fault: Some(Duration::from_secs(10)),
            failover: Some(Duration::from_secs(4)),
            // At full speed, few runs could share a core.
            first_rate: Some(200),
            rates: Some(20..=100),
            // A client stays with one node, and waits for each answer.
            clients_per_node: Some(1..=4),
            has_short_timeouts: true,
        };
        HuntSettings { tuning, ..promises }
    }
}
