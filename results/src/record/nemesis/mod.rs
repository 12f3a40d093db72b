//! Reads faults, phases and crashes from the nemesis events of a history.
//!
//! [`events`] defines the values of the events that Stormglass writes.
//!
//! The reason for a skipped or indeterminate fault is in `evidence.reason`, or else in `error`. Events
//! without their own list in [`NemesisLog`], including those from other tools, are kept as [`Mark`]s.
//!
//! Another tool can call a fault `crash` or `eviction`. A history without the phases of a run therefore has no
//! crashes, and its marks are only drawn.
//!
//! A new event is a struct in `events.rs`. Write it with `record_event`, and read it through `NemesisLog`.

pub(crate) mod active;
mod changes;
pub mod events;
pub(crate) mod network_call;

use std::borrow::Cow;
use std::collections::BTreeMap;

use checkers::internal::{JobEvent, cold, is_of_run};
use checkers::{Event, History, Value};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use self::events::{
    Action, ClockOffsetsEvent, CrashEvent, EventOutcome, FailureEvidence, FaultEvent, FromValue,
    HarnessFailureEvent, Payload, PhaseEvent, PrimariesEvent,
};

#[doc(hidden)]
pub use self::changes::{LeaderChange, LeadersEvent, MovesEvent, ToldMove};
#[doc(hidden)]
pub use crate::compat::nemesis::*;
use crate::record::lanes::Clients;
use crate::text::natural_key;

/// The key in a heal event's evidence that explains why an active fault had no effect. Such a fault
/// counts as skipped.
pub const NO_EFFECT: &str = model::names::NO_EFFECT;

/// The key in an install event's evidence for the time that the injection took. Such a fault is dated from the
/// start of its injection, but is certainly in force only from its end.
pub(crate) const CONFIRMED_AFTER: &str = "confirmed_after_ms";

/// The key in an install event's value for the role or node that the user has named for the fault.
pub(crate) const PLACE: &str = "at";

/// The outcome of an attempt to inject a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The fault was confirmed to be active.
    Installed,
    /// The fault was not attempted or was rejected. Nothing changed.
    Skipped,
    /// The outcome is unknown or was not recorded. Only confirmed faults count toward coverage.
    Indeterminate,
}

/// An attempt to heal a fault.
#[derive(Clone, Debug, PartialEq)]
pub struct Heal {
    /// The position of the event in the history.
    pub position: usize,
    /// The time of the event, in ns since the start of the run.
    pub time: u64,
    /// Whether the fault was confirmed to be healed.
    pub healed: bool,
    /// The reason why the heal is indeterminate.
    pub reason: Option<String>,
    /// The observations that support the outcome.
    pub evidence: Option<serde_json::Value>,
}

/// An attempt to inject a fault, together with its heal.
#[derive(Clone, Debug, PartialEq)]
pub struct Attempt {
    /// The position of the event in the history.
    pub position: usize,
    /// When the injection began, in ns since the start of the run.
    pub time: u64,
    /// The ID that links the heal event to this attempt.
    pub id: Option<i64>,
    /// The fault class, such as `partition`, `kill` or `pause`.
    pub class: String,
    /// The variety within the class, such as `majority`.
    pub kind: Option<String>,
    /// The affected nodes.
    pub nodes: Vec<String>,
    /// The event's complete `value` field.
    pub value: Value,
    /// Whether the fault took effect.
    pub outcome: Outcome,
    /// The reason why the attempt was skipped or is indeterminate.
    pub reason: Option<String>,
    /// The observations that support the outcome.
    pub evidence: Option<serde_json::Value>,
    /// The heal, or `None` if the fault was active until the end of the history.
    pub heal: Option<Heal>,
}

/// The key under which the evidence of an upgrade lists the options that it has set on a node.
pub(crate) const CHANGED_OPTIONS: &str = "options";

/// The beginning of a phase of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Phase {
    /// The position of the event in the history.
    pub position: usize,
    /// The time of the event, in ns since the start of the run.
    pub time: u64,
    /// One of `load`, `heal`, `recovery`, `final-reads` and `done`.
    pub name: String,
}

/// A server that exited without being killed by the harness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Crash {
    /// The position of the event in the history.
    pub position: usize,
    /// The time of the event, in ns since the start of the run.
    pub time: u64,
    /// The name of the server's node.
    pub node: String,
    /// The exit status or signal.
    pub status: String,
    /// The last lines of the server's log.
    pub log_tail: String,
    /// The fault that explains an expected crash, such as a full disk.
    pub excuse: Option<String>,
}

/// The nodes that claimed to be primary from a given time on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Primaries {
    /// The position of the event in the history.
    pub position: usize,
    /// The time of the event, in ns since the start of the run.
    pub time: u64,
    /// The name of each such node, with its term if the system has terms.
    pub claims: Vec<(String, Option<i64>)>,
}

/// The clock offsets of the nodes at a given time.
#[derive(Clone, Debug, PartialEq)]
pub struct ClockOffsets {
    /// The position of the event in the history.
    pub position: usize,
    /// The time of the event, in ns since the start of the run.
    pub time: u64,
    /// The offset of each node in ms. A positive offset means that the clock is ahead.
    pub offset_ms: Vec<(String, f64)>,
}

/// The total network traffic between nodes during a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// The number of Ethernet frames.
    pub frames: u64,
    /// The total size of the frames.
    pub bytes: u64,
}

impl Payload for Traffic {
    const NAME: &'static str = "traffic";
}

/// The CPU usage of the harness during the load. It shows whether the harness was the bottleneck.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct HarnessCpu {
    /// The CPU time in seconds, excluding the servers.
    pub cpu_seconds: f64,
    /// The elapsed time in seconds.
    pub seconds: f64,
    /// The number of available cores, which local servers share with the harness.
    pub cores: u32,
}

impl Payload for HarnessCpu {
    const NAME: &'static str = "effort";
}

impl HarnessCpu {
    /// Returns the fraction of all cores that the harness used, from 0 to 1.
    pub fn share(&self) -> f64 {
        self.cpu_seconds / (self.seconds * f64::from(self.cores)).max(f64::EPSILON)
    }
}

/// A nemesis event with an unrecognized shape.
#[derive(Clone, Debug, PartialEq)]
pub struct Mark {
    /// The position of the event in the history.
    pub position: usize,
    /// The time of the event, in ns since the start of the run.
    pub time: u64,
    /// The event's function name.
    pub f: String,
    /// The event's complete `value` field.
    pub value: Value,
}

/// All nemesis events of a history, grouped by type and ordered by time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NemesisLog {
    /// All attempts to inject a fault.
    pub attempts: Vec<Attempt>,
    /// The start of each phase.
    pub phases: Vec<Phase>,
    /// Expected and unexpected server crashes.
    pub crashes: Vec<Crash>,
    /// Each change of the primaries.
    pub primaries: Vec<Primaries>,
    /// Each change of the clock offsets.
    pub clocks: Vec<ClockOffsets>,
    /// The network traffic between nodes, if it was measured.
    pub traffic: Option<Traffic>,
    /// The CPU usage of the harness during the load, if it was measured.
    pub effort: Option<HarnessCpu>,
    /// All unrecognized events.
    pub marks: Vec<Mark>,
}

impl Attempt {
    pub(crate) fn is_power_failure(&self) -> bool {
        !self.value["disk"]["power-failure"].is_nil()
    }

    /// Returns the role or node that the user has named for the fault, such as `worker` or `api+db`.
    #[doc(hidden)]
    pub fn place(&self) -> Option<&str> {
        self.value[PLACE].as_str()
    }

    /// Returns whether this is one restart of a rolling fault.
    pub(crate) fn is_part_of_roll(&self) -> bool {
        self.class == "terminate" && self.kind.as_ref().is_some_and(|kind| kind.starts_with("rolling-"))
    }

    /// Returns the options that an upgrade has set, each as `name=value`.
    pub(crate) fn changed_options(&self) -> Vec<String> {
        let changed = self.evidence.as_ref().and_then(|it| it["nodes"][0][CHANGED_OPTIONS].as_array());
        changed.into_iter().flatten().filter_map(|it| Some(it.as_str()?.to_owned())).collect()
    }

    /// Returns a label such as `clock (strobe): n2` or `partition (primaries): n1 cut off`.
    pub fn label(&self) -> String {
        if let Some((one, other)) = self.place().and_then(|place| place.split_once('+')) {
            return format!("{}: between {one} and {other}", self.class);
        }
        if self.kind.as_deref() == Some("all") && self.nodes.len() > 1 {
            return format!("{}: all {} nodes", self.class, self.nodes.len());
        }
        // In a cluster of one, these kinds only say how its node was chosen.
        let is_selector = |kind: &str| {
            self.nodes.len() == 1 && self.class != "partition" && ["majority", "all"].contains(&kind)
        };
        let follows_from_place = |kind: &str| self.place().is_some() && ["one", "custom"].contains(&kind);
        let kind = self.kind.as_ref().filter(|kind| !is_selector(kind) && !follows_from_place(kind));
        let kind = kind.map_or(String::new(), |kind| format!(" ({kind}{})", self.clock_change()));
        let affected = match self.affected().join(" ") {
            nodes if nodes.is_empty() => nodes,
            nodes if self.class == "partition" => format!(": {nodes} cut off"),
            nodes => format!(": {nodes}"),
        };
        format!("{}{kind}{affected}", self.class)
    }

    /// Returns a phrase such as ` 1.3 s ahead` for a fault that sets clocks, and nothing for any other.
    pub(crate) fn clock_change(&self) -> String {
        let sizes = ["by_ms", "offset_ms", "delta_ms"];
        let Some(ms) = sizes.into_iter().find_map(|size| self.value["clock"][size].as_int()) else {
            return String::new();
        };
        let size = crate::text::words::duration(ms.unsigned_abs().saturating_mul(1_000_000));
        format!(" {size} {}", if ms < 0 { "back" } else { "ahead" })
    }

    /// Returns whether this is a partition that left all links between servers open.
    pub(crate) fn cuts_only_clients(&self) -> bool {
        let is_client = |name: &String| name == "clients" || name.starts_with("client-");
        let grudge: BTreeMap<String, Vec<String>> = FromValue::read(&self.value["grudge"]);
        let spares_servers =
            grudge.iter().all(|(to, senders)| is_client(to) || senders.iter().all(is_client));
        self.class == "partition" && spares_servers && grudge.values().any(|senders| !senders.is_empty())
    }

    /// Returns the time from which operations count as under the fault.
    pub(crate) fn in_force_from(&self, history: &History) -> u64 {
        let is_gradual = self.evidence.as_ref().is_some_and(|it| it.get(CONFIRMED_AFTER).is_some());
        history.get(self.position).filter(|_| is_gradual).map_or(self.time, |event| event.time)
    }

    /// Returns the client process that the fault hit instead of a node.
    pub(crate) fn process(&self) -> Option<u32> {
        let process = self.evidence.as_ref().filter(|_| self.nodes.is_empty())?["process"].as_u64()?;
        u32::try_from(process).ok()
    }

    /// Returns this attempt for display, with the client of its [process](Self::process) as its node.
    pub(crate) fn naming_client(&self, clients: Clients) -> Cow<'_, Attempt> {
        let Some(process) = self.process() else { return Cow::Borrowed(self) };
        Cow::Owned(Attempt { nodes: vec![format!("client {}", clients.number(process))], ..self.clone() })
    }

    /// Returns what to show as affected: the nodes, or else a client process or the servers that no
    /// client can reach.
    pub(crate) fn affected(&self) -> Vec<String> {
        let mut affected: Vec<String> = match self.process() {
            _ if !self.nodes.is_empty() => self.nodes.clone(),
            Some(process) => vec![format!("process {process}")],
            None => Vec::read(&self.value["grudge"]["clients"]),
        };
        cold::sort_by(&mut affected, |a, b| natural_key(a).cmp(&natural_key(b)));
        affected
    }
}

impl NemesisLog {
    /// Reads the nemesis events of a history, except the reports of workers about jobs.
    pub fn of(history: &History) -> Self {
        let mut log = NemesisLog::default();
        let is_run = is_of_run(history);
        for (position, event) in history.nemesis() {
            // A run can have millions of these, and they say nothing about faults.
            if JobEvent::read(&event).is_none() {
                log.take(position, &event.to_event(), is_run);
            }
        }
        log
    }

    /// Returns the marks that are events of type `T`, in order. The history of another tool has none.
    pub fn marks_of<T: Payload>(&self) -> impl DoubleEndedIterator<Item = &Mark> {
        // The harness can fail before the first phase. Only the check of a run asks for that event.
        let is_own = !self.phases.is_empty() || T::NAME == HarnessFailureEvent::NAME;
        self.marks.iter().filter(move |mark| is_own && mark.f == T::NAME)
    }

    /// Reads the first mark that is an event of type `T`.
    pub fn first<T: Payload + FromValue>(&self) -> Option<T> {
        T::from_value(&self.marks_of::<T>().next()?.value)
    }

    fn take(&mut self, position: usize, event: &Event, is_run: bool) {
        let value = &event.value;
        let time = event.time;
        let fault = FaultEvent::read(value);
        match (event.f.as_str(), fault.action) {
            (PhaseEvent::NAME, _) if is_run => {
                let name = PhaseEvent::read(value).phase.unwrap_or_else(|| value.to_string());
                self.phases.push(Phase { position, time, name });
            }
            (CrashEvent::NAME, None) if is_run => {
                let CrashEvent { node, status, log_tail, excuse, .. } = CrashEvent::read(value);
                self.crashes.push(Crash { position, time, node, status, log_tail, excuse });
            }
            (PrimariesEvent::NAME, None) => {
                let claims =
                    PrimariesEvent::from_value(value).into_iter().flat_map(|event| event.0).collect();
                self.primaries.push(Primaries { position, time, claims });
            }
            (ClockOffsetsEvent::NAME, None) => {
                let offset_ms = ClockOffsetsEvent::read(value).offset_ms.into_iter().collect();
                self.clocks.push(ClockOffsets { position, time, offset_ms });
            }
            (Traffic::NAME, None) => self.traffic = read_complete(value),
            (HarnessCpu::NAME, None) => self.effort = read_complete(value),
            (class, Some(Action::Install)) => self.add_attempt(
                time,
                Attempt {
                    position,
                    time: fault.began.map_or(time, |began| began.min(time)),
                    id: fault.id,
                    class: class.to_owned(),
                    kind: fault.kind,
                    nodes: fault
                        .nodes
                        .flatten()
                        .filter(|nodes| !nodes.is_empty())
                        .unwrap_or_else(|| cut_off(&fault.grudge.unwrap_or_default())),
                    value: value.clone(),
                    outcome: outcome(event),
                    reason: reason(event),
                    evidence: evidence(event),
                    heal: None,
                },
            ),
            (class, Some(Action::Heal)) if self.heal(class, fault.id, position, event) => {}
            (f, _) => self.marks.push(Mark { position, time, f: f.to_owned(), value: value.clone() }),
        }
    }

    /// A fault that began before it was `recorded` goes before those that began meanwhile.
    fn add_attempt(&mut self, recorded: u64, attempt: Attempt) {
        let at = match attempt.time < recorded {
            true => self.attempts.partition_point(|other| other.time <= attempt.time),
            false => self.attempts.len(),
        };
        self.attempts.insert(at, attempt);
    }

    /// Applies a heal event to the matching fault. Returns `false` if there is none.
    fn heal(&mut self, class: &str, id: Option<i64>, position: usize, event: &Event) -> bool {
        let open = |attempt: &&mut Attempt| {
            attempt.class == class
                && attempt.id == id
                && attempt.heal.as_ref().is_none_or(|heal| !heal.healed)
        };
        let Some(attempt) = self.attempts.iter_mut().rev().find(open) else { return false };
        if let Some(why) = evidence(event).as_ref().and_then(|evidence| evidence[NO_EFFECT].as_str()) {
            (attempt.outcome, attempt.reason) = (Outcome::Skipped, Some(why.to_owned()));
            return true;
        }
        attempt.heal = Some(Heal {
            position,
            time: event.time,
            healed: EventOutcome::of(event) == EventOutcome::Healed,
            reason: reason(event),
            evidence: evidence(event),
        });
        true
    }
}

/// Reads a measurement, which is usable only if it has all of its fields.
fn read_complete<T: DeserializeOwned>(value: &Value) -> Option<T> {
    let Value::Map(_) = value else { return None };
    serde_json::to_value(value).and_then(serde_json::from_value).ok()
}

fn outcome(event: &Event) -> Outcome {
    match EventOutcome::of(event) {
        EventOutcome::Installed => Outcome::Installed,
        EventOutcome::Skipped => Outcome::Skipped,
        EventOutcome::Healed | EventOutcome::Indeterminate => Outcome::Indeterminate,
    }
}

fn evidence(event: &Event) -> Option<serde_json::Value> {
    let evidence = event.extra.as_ref()?.evidence.as_ref().filter(|evidence| !evidence.is_nil())?;
    Some(serde_json::json!(evidence))
}

fn reason(event: &Event) -> Option<String> {
    let extra = event.extra.as_ref()?;
    let stated = extra.evidence.as_ref().and_then(|evidence| FailureEvidence::read(evidence).reason);
    stated.map(|reason| reason.0).or_else(|| extra.error.as_ref().map(plain))
}

/// Formats a string without quotes and any other value as JSON.
pub(crate) fn plain(value: &Value) -> String {
    String::from_value(value).unwrap_or_default()
}

/// Returns the nodes with the most cut links in a partition, or none if all nodes have equally many.
fn cut_off(partition: &serde_json::Value) -> Vec<String> {
    let cut_links = |others: &serde_json::Value| others.as_array().map_or(0, Vec::len);
    let sides: Vec<(&String, usize)> =
        partition.as_object().into_iter().flatten().map(|(node, others)| (node, cut_links(others))).collect();
    let most = sides.iter().map(|(_, count)| *count).max().unwrap_or(0);
    let side: Vec<String> =
        sides.iter().filter(|(_, count)| *count == most).map(|(node, _)| (*node).clone()).collect();
    if side.len() < sides.len() || sides.len() == 1 { side } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::history;

    #[test]
    fn matches_heals_by_id_and_keeps_unknown_events() {
        let log = NemesisLog::of(&history(
            r#"
{"time":1,"process":"nemesis","type":"info","f":"phase","value":{"phase":"load"}}
{"time":2,"process":"nemesis","type":"info","f":"kill","value":{"id":1,"action":"install","nodes":["n1"]},"outcome":"installed"}
{"time":3,"process":"nemesis","type":"info","f":"kill","value":{"id":2,"action":"install","nodes":"n2"},"outcome":"skipped","evidence":{"reason":"no such process"}}
{"time":4,"process":"nemesis","type":"info","f":"kill","value":{"id":1,"action":"heal"},"outcome":"indeterminate","error":"no answer"}
{"time":5,"process":"nemesis","type":"info","f":"kill","value":{"id":1,"action":"heal"},"outcome":"healed"}
{"time":5,"process":"nemesis","type":"info","f":"partition","value":{"id":3,"action":"install","kind":"one","grudge":{"n1":["n2"],"n2":["n1","n3"],"n3":["n2"]}},"outcome":"installed"}
{"time":6,"process":"nemesis","type":"info","f":"crash","value":{"node":"n3","status":"signal 6","log_tail":"oops"}}
{"time":7,"process":"nemesis","type":"info","f":"start-partition","value":["n1"]}
{"time":8,"process":"nemesis","type":"info","f":"kill","value":{"id":9,"action":"heal"},"outcome":"healed"}
"#,
        ));
        assert_eq!(log.phases[0].name, "load");
        let heal = log.attempts[0].heal.as_ref().unwrap();
        assert!(heal.healed && heal.time == 5);
        assert_eq!(log.attempts[1].nodes, ["n2"]);
        assert_eq!(log.attempts[1].reason.as_deref(), Some("no such process"));
        assert_eq!(log.attempts[2].label(), "partition (one): n2 cut off");
        let two = Attempt { nodes: vec!["n10".into(), "n2".into()], ..log.attempts[0].clone() };
        assert_eq!(two.label(), "kill: n2 n10");
        assert_eq!(Attempt { kind: Some("all".into()), ..two }.label(), "kill: all 2 nodes");
        assert!(log.attempts[1].heal.is_none());
        assert_eq!(log.crashes[0].log_tail, "oops");
        assert_eq!(
            log.marks.iter().map(|mark| mark.f.as_str()).collect::<Vec<_>>(),
            ["start-partition", "kill"]
        );
    }

    #[test]
    fn labels_name_unreachable_servers_and_client_processes() {
        let log = NemesisLog::of(&history(
            r#"
{"time":1,"process":"nemesis","type":"info","f":"partition","value":{"action":"install","grudge":{"clients":["n2"],"n2":["clients"]}}}
{"time":2,"process":"nemesis","type":"info","f":"pause","value":{"action":"install","kind":"clients"},"evidence":{"process":4}}
"#,
        ));
        let labels: Vec<String> = log.attempts.iter().map(Attempt::label).collect();
        assert_eq!(labels, ["partition: n2 cut off", "pause (clients): process 4"]);
    }

    #[test]
    fn clocks_and_traffic_are_read() {
        let log = NemesisLog::of(&history(
            r#"
{"time":1,"process":"nemesis","type":"info","f":"clock-offsets","value":{"offset_ms":{"n1":0,"n2":-500.5}}}
{"time":2,"process":"nemesis","type":"info","f":"traffic","value":{"frames":10,"bytes":900}}
{"time":3,"process":"nemesis","type":"info","f":"effort","value":{"cpu_seconds":3,"seconds":10.0,"cores":2}}
"#,
        ));
        assert_eq!(log.clocks[0].offset_ms, [("n1".to_owned(), 0.0), ("n2".to_owned(), -500.5)]);
        assert_eq!(log.traffic, Some(Traffic { frames: 10, bytes: 900 }));
        assert_eq!(log.effort.map(|effort| effort.share()), Some(0.15));
        assert!(log.marks.is_empty());
    }

    #[test]
    fn fault_without_outcome_is_indeterminate() {
        let log = NemesisLog::of(&history(
            r#"{"time":2,"process":"nemesis","type":"info","f":"kill","value":{"id":1,"action":"install"}}"#,
        ));
        assert_eq!(log.attempts[0].outcome, Outcome::Indeterminate);
    }
}
