//! The values of nemesis events, shared by the harness, which writes them, and the code that reads them.
//!
//! A nemesis event has `process: "nemesis"` and `type: "info"`. Its `f` is the [`Payload::NAME`] of its
//! value's type, or the fault class for a [`FaultEvent`]. The field names here are the stored JSON keys.
//!
//! Reading never fails, because histories from older versions and other tools may use the same `f`. A
//! missing or unusable field gets its default value, and a `String` field accepts any value.

mod broken_rule;

use std::collections::BTreeMap;

use checkers::Value;
use checkers::internal::{JOB_EVENT, JobEvent};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

#[doc(hidden)]
pub use broken_rule::BrokenRuleEvent;

/// The value of a nemesis event with a fixed `f`.
pub trait Payload: Serialize {
    /// The `f` of the event.
    const NAME: &'static str;
}

impl Payload for JobEvent {
    const NAME: &'static str = JOB_EVENT;
}

impl Payload for BrokenRuleEvent {
    const NAME: &'static str = "broken-rule";
}

/// A type that can be read from an event's value or from one of its fields.
pub trait FromValue: Sized {
    /// Converts `value`, or returns `None` if it has an unusable type.
    fn from_value(value: &Value) -> Option<Self>;

    /// Converts `value`, or returns the default if it is nil or unusable.
    fn read(value: &Value) -> Self
    where
        Self: Default,
    {
        if value.is_nil() { Self::default() } else { Self::from_value(value).unwrap_or_default() }
    }
}

/// Defines structs that are written by serde and read field by field, under the same keys.
macro_rules! values {
    ($(
        $(#[$meta:meta])*
        pub struct $name:ident $(= $f:literal)? {
            $($(#[$field_meta:meta])* pub $field:ident: $type:ty,)*
        }
    )*) => {$(
        $(#[$meta])*
        #[derive(Clone, Debug, Default, PartialEq, Serialize)]
        pub struct $name {
            $($(#[$field_meta])* pub $field: $type,)*
        }

        impl FromValue for $name {
            fn from_value(value: &Value) -> Option<Self> {
                Some($name { $($field: FromValue::read(&value[stringify!($field)]),)* })
            }
        }

        $(impl Payload for $name {
            const NAME: &'static str = $f;
        })?
    )*};
}

values! {
    /// A fault was injected, moved or healed. The event also has an [`EventOutcome`] and evidence.
    pub struct FaultEvent {
        /// The id of the schedule step, which pairs a healing with its injection.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub id: Option<i64>,
        /// What the nemesis did. Events that are not about a fault have no action.
        pub action: Option<Action>,
        /// The variety, shape, failpoint or node selector.
        pub kind: Option<String>,
        /// The affected nodes. Absent for a partition, and `null` if they were never selected.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub nodes: Option<Option<Vec<String>>>,
        /// The name of the process, if the fault affects only that process of each node.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub process: Option<String>,
        /// The selected nodes that the fault did not affect.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub passed_over: Vec<String>,
        /// For a partition, the senders whose packets each receiver drops.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub grudge: Option<Json>,
        /// The link conditions of a `network` fault.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub conditions: Option<Json>,
        /// The fraction of running time during a `slow` fault.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub share: Option<f64>,
        /// The time from each start to the next kill in a `crash-loop`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub up_ms: Option<u64>,
        /// The parameters of a `limit` fault.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub limits: Option<Json>,
        /// The parameters of a `clock` fault.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub clock: Option<Json>,
        /// The parameters of a `disk` fault.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub disk: Option<Json>,
        /// When the action began, in nanoseconds. The event's own time is when it ended.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub began: Option<u64>,
    }

    /// The evidence of a skipped or indeterminate [`FaultEvent`].
    pub struct FailureEvidence {
        /// Why the fault was skipped or its state is unknown.
        pub reason: Option<StrictString>,
        /// The observations made before the failure.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub found: Option<Json>,
    }

    /// A phase of the run began.
    pub struct PhaseEvent = "phase" {
        /// One of the names in [`phase`].
        pub phase: Option<String>,
    }

    /// A server exited without a request from the harness.
    pub struct CrashEvent = "crash" {
        /// The name of the server's node.
        pub node: String,
        /// The pid that the server had.
        pub pid: i64,
        /// The exit code or signal, as text.
        pub status: String,
        /// The last lines of the server's log.
        pub log_tail: String,
        /// Why the crash was expected, if a fault explains it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub excuse: Option<String>,
    }

    /// The offsets of the servers' clocks changed.
    pub struct ClockOffsetsEvent = "clock-offsets" {
        /// How far each node's clock is ahead; negative if it is behind.
        pub offset_ms: BTreeMap<String, f64>,
    }

    /// A node was removed before the load so that `membership:add` can add it.
    pub struct NodeExcludedEvent = "left-out" {
        /// The name of the removed node.
        pub node: String,
    }

    /// The host or container of a node was lost.
    pub struct NodeLostEvent = "node-lost" {
        /// The name of the lost node.
        pub node: String,
        /// How the loss was detected.
        pub reason: String,
        /// The time of the node's last message, in nanoseconds.
        pub last_seen: Option<u64>,
    }

    /// Summarizes how the faults deviated from their schedule.
    pub struct PacingEvent = "pacing" {
        /// The number of steps in the schedule.
        pub steps_planned: u64,
        /// The number of steps that began.
        pub steps_begun: u64,
        /// The total time that steps waited for the system.
        pub waited_seconds: f64,
        /// The longest time that the system needed to become available again.
        pub slowest_recovery_seconds: f64,
        /// How long the load continued past its time limit.
        pub extended_seconds: f64,
        /// The messages shown to the user.
        pub notes: Vec<String>,
    }

    /// What clients with retries, hedging or load shedding have sent during the run.
    #[non_exhaustive]
    pub struct AttemptsEvent = "attempts" {
        /// The operations in the history.
        pub operations: u64,
        /// The attempts that were made for them.
        pub attempts: u64,
        /// The attempts that followed an error.
        pub retries: u64,
        /// The attempts beside a slow one.
        pub hedges: u64,
        /// The attempts that a circuit breaker or a bulkhead prevented.
        pub rejected: u64,
    }

    /// The run ended early, because its history already proved a violation.
    #[non_exhaustive]
    pub struct ProofEvent = "proof" {
        /// The name of the anomaly.
        pub anomaly: String,
    }

    /// The harness waited for the system to settle before the final reads.
    pub struct SettleEvent = "settle" {
        /// The duration of the wait.
        pub seconds: f64,
        /// The unmet condition, if the system did not settle.
        pub missing: Option<StrictString>,
    }

    /// The final state of one replica in a [`ReplicasEvent`].
    pub struct Replica {
        /// A digest of the replica's data.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub digest: Option<StrictString>,
        /// Why there is no digest.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub missing: Option<String>,
    }

    /// A step of the schedule panicked.
    pub struct StepPanicEvent = "nemesis-error" {
        /// The panic message.
        pub error: String,
    }

    /// The run ended early because the harness failed.
    pub struct HarnessFailureEvent = "harness-failure" {
        /// The error message.
        pub reason: Option<StrictString>,
    }

    /// An existing server evicted keys, which may include those of the run.
    #[non_exhaustive]
    pub struct EvictionEvent = "eviction" {
        /// The address of the server.
        pub server: String,
        /// The number of keys since the last such event.
        pub keys: u64,
    }

    /// Describes the operations of the workload where their names are not enough.
    #[non_exhaustive]
    pub struct OperationsEvent = "operations" {
        /// Further operations that change nothing.
        pub read_only: Vec<String>,
        /// Whether the user defined operations, which may fail by the rules of the application.
        pub custom: bool,
        /// Further operations that wait for other clients by design.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub blocking: Vec<String>,
    }

    /// The teardown could not fetch or remove something.
    pub struct TeardownFailureEvent = "left-behind" {
        /// One message per problem.
        pub what: Vec<String>,
    }

    /// Relates the times of the history to the wall clock of the harness.
    #[non_exhaustive]
    pub struct WallClockEvent = "wall-clock" {
        /// The Unix time in milliseconds at time 0 of the history.
        pub unix_ms: Option<u64>,
    }

    /// A server became known, or reported another version or role.
    #[non_exhaustive]
    pub struct ServerEvent = "server" {
        /// The name of the server's node.
        pub node: String,
        /// The address, if Stormglass did not start the server.
        pub address: Option<String>,
        /// The name of the product, once the server has answered.
        pub product: Option<String>,
        /// The version of the product.
        pub version: Option<String>,
        /// The role in the product's own terms.
        pub role: Option<String>,
    }

    /// The command line of a server that Stormglass has started.
    #[doc(hidden)]
    pub struct CommandEvent = "server-command" {
        /// The name of the server's node.
        pub node: String,
        /// The program and its arguments, without secrets.
        pub words: Vec<String>,
    }

    /// An existing server answered from a new process.
    #[doc(hidden)]
    pub struct RestartEvent = "server-restart" {
        /// The name of the server's node.
        pub node: String,
        /// When the process started according to its uptime, in nanoseconds.
        pub started: u64,
    }

    /// The user should know of a risk or a problem that does not change the verdict.
    #[non_exhaustive]
    pub struct WarningEvent = "warning" {
        /// The message, in lower case and without a full stop.
        pub text: String,
    }
}

impl std::fmt::Display for AttemptsEvent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let AttemptsEvent { operations, attempts, retries, hedges, rejected } = self;
        write!(
            f,
            "{attempts} attempts for {operations} operations: {retries} retries, {hedges} hedged, {rejected} rejected"
        )
    }
}

impl WarningEvent {
    /// Creates a warning with this message.
    pub fn new(text: impl Into<String>) -> Self {
        WarningEvent { text: text.into() }
    }
}

impl EvictionEvent {
    /// Creates the event.
    pub fn new(server: String, keys: u64) -> Self {
        EvictionEvent { server, keys }
    }
}

/// The nodes that report being primary from now on, each with its term if it has one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PrimariesEvent(pub BTreeMap<String, Option<i64>>);

impl Payload for PrimariesEvent {
    const NAME: &'static str = "primaries";
}

impl FromValue for PrimariesEvent {
    fn from_value(value: &Value) -> Option<Self> {
        BTreeMap::from_value(value).map(Self)
    }
}

/// The final state of every replica, by node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ReplicasEvent(pub BTreeMap<String, Replica>);

impl Payload for ReplicasEvent {
    const NAME: &'static str = "replicas";
}

impl FromValue for ReplicasEvent {
    fn from_value(value: &Value) -> Option<Self> {
        BTreeMap::from_value(value).map(Self)
    }
}

/// The names of the phases of a run, in order.
pub mod phase {
    /// The harness starts the servers.
    pub const DEPLOY: &str = "deploy";
    /// Clients create the data that the workload needs.
    pub const SETUP: &str = "setup";
    /// Clients run the workload while faults are injected.
    pub const LOAD: &str = "load";
    /// The nemesis heals all faults.
    pub const HEAL: &str = "heal";
    /// The harness waits until the system is available again.
    pub const RECOVERY: &str = "recovery";
    /// Clients read the final state.
    pub const FINAL_READS: &str = "final-reads";
    /// The run completed without interruption.
    pub const DONE: &str = "done";
}

/// What the nemesis did in a [`FaultEvent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Action {
    /// It tried to inject a fault.
    Install,
    /// It changed an active partition. The event's `f` is `partition-move`.
    Move,
    /// It tried to heal one fault, or all faults if the event's `f` is `heal`.
    Heal,
    /// Another tool wrote an action that Stormglass does not know.
    Other,
}

impl FromValue for Action {
    fn from_value(value: &Value) -> Option<Self> {
        Some(serde_json::from_value(json!(value.as_str())).unwrap_or(Action::Other))
    }
}

/// The `outcome` of an event that injects or heals a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventOutcome {
    /// The fault's effect was observed.
    Installed,
    /// The fault was not injected, and nothing changed.
    Skipped,
    /// The fault's effect was observed to be gone.
    Healed,
    /// The state of the fault is unknown.
    Indeterminate,
}

impl EventOutcome {
    /// Returns the name stored in the history.
    pub const fn name(self) -> &'static str {
        match self {
            EventOutcome::Installed => "installed",
            EventOutcome::Skipped => "skipped",
            EventOutcome::Healed => "healed",
            EventOutcome::Indeterminate => "indeterminate",
        }
    }

    /// Returns the outcome of an event. A missing or unknown outcome is indeterminate.
    pub(crate) fn of(event: &checkers::Event) -> Self {
        let name = event.extra.as_ref().and_then(|extra| extra.outcome.as_deref());
        let mut definite = [Self::Installed, Self::Skipped, Self::Healed].into_iter();
        definite.find(|outcome| Some(outcome.name()) == name).unwrap_or(Self::Indeterminate)
    }
}

impl FromValue for String {
    fn from_value(value: &Value) -> Option<Self> {
        Some(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    }
}

impl FromValue for bool {
    fn from_value(value: &Value) -> Option<Self> {
        value.as_bool()
    }
}

impl FromValue for i64 {
    fn from_value(value: &Value) -> Option<Self> {
        value.as_int()
    }
}

impl FromValue for u64 {
    fn from_value(value: &Value) -> Option<Self> {
        value.as_int()?.try_into().ok()
    }
}

impl FromValue for f64 {
    fn from_value(value: &Value) -> Option<Self> {
        json!(value).as_f64()
    }
}

/// Text that is read only from a string, for fields in which a stray value must not affect the verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct StrictString(pub String);

impl FromValue for StrictString {
    fn from_value(value: &Value) -> Option<Self> {
        value.as_str().map(|text| Self(text.to_owned()))
    }
}

impl FromValue for Json {
    fn from_value(value: &Value) -> Option<Self> {
        Some(json!(value))
    }
}

impl<T: FromValue> FromValue for Option<T> {
    fn from_value(value: &Value) -> Option<Self> {
        Some(T::from_value(value))
    }
}

/// A single value is read as a list of one.
impl<T: FromValue> FromValue for Vec<T> {
    fn from_value(value: &Value) -> Option<Self> {
        Some(
            value.as_list().unwrap_or(std::slice::from_ref(value)).iter().filter_map(T::from_value).collect(),
        )
    }
}

/// Entries with unusable values are dropped.
impl<T: FromValue> FromValue for BTreeMap<String, T> {
    fn from_value(value: &Value) -> Option<Self> {
        let Value::Map(entries) = value else { return None };
        Some(
            entries
                .iter()
                .filter_map(|(key, value)| String::from_value(key).zip(T::from_value(value)))
                .collect(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read<T: FromValue>(stored: &Json) -> T {
        T::from_value(&serde_json::from_value(stored.clone()).unwrap()).unwrap()
    }

    #[track_caller]
    fn check<T: Payload + FromValue>(f: &str, stored: Json) {
        assert_eq!((T::NAME, json!(read::<T>(&stored))), (f, stored));
    }

    #[test]
    fn stored_names_and_keys_are_stable() {
        check::<PhaseEvent>("phase", json!({"phase": "load"}));
        check::<CrashEvent>("crash", json!({"node": "n1", "pid": 7, "status": "", "log_tail": ""}));
        check::<ClockOffsetsEvent>("clock-offsets", json!({"offset_ms": {"n1": -0.5}}));
        check::<NodeLostEvent>("node-lost", json!({"node": "n1", "reason": "eof", "last_seen": 5}));
        check::<SettleEvent>("settle", json!({"seconds": 0.5, "missing": null}));
        check::<PrimariesEvent>("primaries", json!({"n1": 3, "n2": null}));
        check::<ReplicasEvent>("replicas", json!({"n1": {"digest": "a"}, "n2": {"missing": "down"}}));
        check::<HarnessFailureEvent>("harness-failure", json!({"reason": "eof"}));
        let heal = json!({"id": 1, "action": "heal", "kind": "one", "nodes": ["n1"], "began": 9});
        assert_eq!(json!(read::<FaultEvent>(&heal)), heal);
    }

    #[test]
    fn reads_foreign_values_field_by_field() {
        let fault: FaultEvent = read(&json!({"id": "x", "action": "start", "kind": 5, "nodes": 2}));
        assert_eq!((fault.id, fault.action), (None, Some(Action::Other)));
        assert_eq!(json!([fault.kind, fault.nodes]), json!(["5", ["2"]]));
        assert_eq!(read::<FaultEvent>(&json!([1, "install"])), FaultEvent::default());
    }
}
