//! What the nemesis did, read back from the history: faults, phases, crashes.
//!
//! The nemesis writes events of `process: "nemesis"`, `type: "info"`:
//!
//! | `f` | `value` | beside it |
//! |---|---|---|
//! | a fault class | `{"id":3,"action":"install","kind":"majority","nodes":["n1"]}` | `outcome` `installed`, `skipped` or `indeterminate`; `evidence` |
//! | the same class | `{"id":3,"action":"heal"}` | `outcome` `healed` or `indeterminate`; `evidence` |
//! | `phase` | `{"phase":"load"}` | |
//! | `crash` | `{"node":"n2","status":"signal 6","log_tail":"…"}` | |
//! | `primaries` | `{"n2":5}`: who says that it is primary, with its term or `null` | |
//! | `clock-offsets` | `{"offset_ms":{"n2":-500.0}}` | |
//! | `traffic` | `{"frames":31184,"bytes":2617865}` | |
//! | `effort` | `{"cpu_seconds":8.1,"seconds":30.0,"cores":2}` | |
//!
//! Why a fault was skipped or is in doubt stands in `evidence.reason`, or else in `error`.
//! Events of any other shape, as other tools write them, are kept as [`Mark`]s.

use checkers::{Event, History, Value};
use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use crate::compat::nemesis::*;

/// The field of a healing's evidence that says why the fault had no effect although it was in force. Such a
/// fault counts as skipped.
pub const NO_EFFECT: &str = "no_effect";

/// What became of an attempt to install a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// It was seen to be in force.
    Installed,
    /// It was not tried, or was refused; nothing changed.
    Skipped,
    /// Nobody knows. Also when no outcome was recorded: a fault counts only when it was seen.
    Indeterminate,
}

/// The end of a fault.
#[derive(Clone, Debug, PartialEq)]
pub struct Heal {
    /// Position of the event.
    pub position: usize,
    /// When, ns.
    pub time: u64,
    /// Whether the fault was seen to be gone.
    pub healed: bool,
    /// Why it is in doubt.
    pub reason: Option<String>,
    /// What was looked at.
    pub evidence: Option<serde_json::Value>,
}

/// One attempt to install a fault, with its end.
#[derive(Clone, Debug, PartialEq)]
pub struct Attempt {
    /// Position of the event.
    pub position: usize,
    /// When, ns.
    pub time: u64,
    /// The number by which its heal names it.
    pub id: Option<i64>,
    /// `partition`, `kill`, `pause`, …
    pub class: String,
    /// The variety within the class: `majority`.
    pub kind: Option<String>,
    /// Nodes concerned.
    pub nodes: Vec<String>,
    /// Everything the event says of it.
    pub value: Value,
    /// What became of it.
    pub outcome: Outcome,
    /// Why it was skipped or is in doubt.
    pub reason: Option<String>,
    /// What was looked at.
    pub evidence: Option<serde_json::Value>,
    /// Its end; absent if it was in force until the history ends.
    pub heal: Option<Heal>,
}

/// The beginning of a phase of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Phase {
    /// Position of the event.
    pub position: usize,
    /// When, ns.
    pub time: u64,
    /// `load`, `heal`, `recovery`, `final-reads`, `done`.
    pub name: String,
}

/// A server that died by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Crash {
    /// Position of the event.
    pub position: usize,
    /// When, ns.
    pub time: u64,
    /// Which node.
    pub node: String,
    /// How it ended: exit status or signal.
    pub status: String,
    /// The last lines of its log.
    pub log_tail: String,
    /// The fault that gave it a reason, if one did: a full disk, say.
    pub excuse: Option<String>,
}

/// Who said that it was primary, from a moment on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Primaries {
    /// Position of the event.
    pub position: usize,
    /// When, ns.
    pub time: u64,
    /// Each claim, with its term where there is one.
    pub claims: Vec<(String, Option<i64>)>,
}

/// By how much clocks were wrong at a moment.
#[derive(Clone, Debug, PartialEq)]
pub struct ClockOffsets {
    /// Position of the event.
    pub position: usize,
    /// When, ns.
    pub time: u64,
    /// How far each node's clock was ahead, ms; behind if negative.
    pub offset_ms: Vec<(String, f64)>,
}

/// What nodes have sent each other during the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// Messages, as the network counts them.
    pub frames: u64,
    /// Their bytes.
    pub bytes: u64,
}

/// What the harness itself took while the load was on: whether it was what limited the system.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct HarnessCpu {
    /// Processor time, without that of servers, s.
    pub cpu_seconds: f64,
    /// How long that was, s.
    pub seconds: f64,
    /// How many processors there were for everything, servers included if they were here.
    pub cores: u32,
}

impl HarnessCpu {
    /// The part of all processors that it took, from 0 to 1.
    pub fn share(&self) -> f64 {
        self.cpu_seconds / (self.seconds * f64::from(self.cores)).max(f64::EPSILON)
    }
}

/// A nemesis event of a shape that is not ours.
#[derive(Clone, Debug, PartialEq)]
pub struct Mark {
    /// Position of the event.
    pub position: usize,
    /// When, ns.
    pub time: u64,
    /// Its function.
    pub f: String,
    /// Its value.
    pub value: Value,
}

/// Everything that happened beside the clients' operations, each list in the order of time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NemesisLog {
    /// Faults.
    pub attempts: Vec<Attempt>,
    /// Phases.
    pub phases: Vec<Phase>,
    /// Crashes.
    pub crashes: Vec<Crash>,
    /// Who was primary, whenever that had changed.
    pub primaries: Vec<Primaries>,
    /// Wrong clocks, whenever something had changed.
    pub clocks: Vec<ClockOffsets>,
    /// What went over the network, where it was counted.
    pub traffic: Option<Traffic>,
    /// What the harness took, where it was measured.
    pub effort: Option<HarnessCpu>,
    /// The rest.
    pub marks: Vec<Mark>,
}

impl Attempt {
    /// Which fault it is, in words: `clock (strobe): n2`, `partition (primaries): n1 cut off`.
    pub fn label(&self) -> String {
        let kind = self.kind.as_ref().map_or(String::new(), |kind| format!(" ({kind})"));
        let affected = match self.nodes.join(" ") {
            nodes if nodes.is_empty() => nodes,
            nodes if self.class == "partition" => format!(": {nodes} cut off"),
            nodes => format!(": {nodes}"),
        };
        format!("{}{kind}{affected}", self.class)
    }
}

impl NemesisLog {
    /// Reads the nemesis' events of a history.
    pub fn of(history: &History) -> Self {
        let mut log = NemesisLog::default();
        for (position, event) in history.nemesis() {
            log.take(position, &event.to_event());
        }
        log
    }

    fn take(&mut self, position: usize, event: &Event) {
        let value = &event.value;
        let time = event.time;
        match (event.f.as_str(), text(value, "action").as_deref()) {
            ("phase", _) => {
                let name = text(value, "phase").unwrap_or_else(|| value.to_string());
                self.phases.push(Phase { position, time, name });
            }
            ("crash", None) => self.crashes.push(Crash {
                position,
                time,
                node: text(value, "node").unwrap_or_default(),
                status: text(value, "status").unwrap_or_default(),
                log_tail: text(value, "log_tail").unwrap_or_default(),
                excuse: text(value, "excuse"),
            }),
            ("primaries", None) => {
                let json = serde_json::json!(value);
                let claims = json.as_object().into_iter().flatten();
                let claims = claims.map(|(node, term)| (node.clone(), term.as_i64())).collect();
                self.primaries.push(Primaries { position, time, claims });
            }
            ("clock-offsets", None) => {
                self.clocks.push(ClockOffsets { position, time, offset_ms: offsets(value) });
            }
            ("traffic", None) => {
                let counted =
                    |name| value.get(name).and_then(Value::as_int).and_then(|n| u64::try_from(n).ok());
                self.traffic =
                    counted("frames").zip(counted("bytes")).map(|(frames, bytes)| Traffic { frames, bytes });
            }
            ("effort", None) => {
                self.effort = serde_json::to_value(value).and_then(serde_json::from_value).ok();
            }
            (class, Some("install")) => self.attempts.push(Attempt {
                position,
                time,
                id: value.get("id").and_then(Value::as_int),
                class: class.to_owned(),
                kind: text(value, "kind"),
                nodes: Some(nodes(value)).filter(|nodes| !nodes.is_empty()).unwrap_or_else(|| cut_off(value)),
                value: value.clone(),
                outcome: outcome(event),
                reason: reason(event),
                evidence: evidence(event),
                heal: None,
            }),
            (class, Some("heal")) if self.heal(class, position, event) => {}
            (f, _) => self.marks.push(Mark { position, time, f: f.to_owned(), value: value.clone() }),
        }
    }

    /// Ends the fault that this event names; false if there is none.
    fn heal(&mut self, class: &str, position: usize, event: &Event) -> bool {
        let id = event.value.get("id").and_then(Value::as_int);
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
            healed: outcome_name(event) == Some("healed"),
            reason: reason(event),
            evidence: evidence(event),
        });
        true
    }
}

fn outcome_name(event: &Event) -> Option<&str> {
    event.extra.as_ref()?.outcome.as_deref()
}

fn outcome(event: &Event) -> Outcome {
    match outcome_name(event) {
        Some("installed") => Outcome::Installed,
        Some("skipped") => Outcome::Skipped,
        _ => Outcome::Indeterminate,
    }
}

fn evidence(event: &Event) -> Option<serde_json::Value> {
    let evidence = event.extra.as_ref()?.evidence.as_ref().filter(|evidence| !evidence.is_nil())?;
    Some(serde_json::json!(evidence))
}

fn reason(event: &Event) -> Option<String> {
    let extra = event.extra.as_ref()?;
    let stated = extra.evidence.as_ref().and_then(|evidence| evidence.get("reason")?.as_str());
    stated.map(str::to_owned).or_else(|| extra.error.as_ref().map(plain))
}

/// Text as it is, anything else as JSON.
pub(crate) fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn text(value: &Value, name: &str) -> Option<String> {
    value.get(name).filter(|found| !found.is_nil()).map(plain)
}

fn offsets(value: &Value) -> Vec<(String, f64)> {
    let json = value.get("offset_ms").map(|offsets| serde_json::json!(offsets)).unwrap_or_default();
    let offsets = json.as_object().into_iter().flatten();
    offsets.filter_map(|(node, offset)| Some((node.clone(), offset.as_f64()?))).collect()
}

fn nodes(value: &Value) -> Vec<String> {
    match value.get("nodes") {
        Some(Value::List(nodes)) => nodes.iter().map(plain).collect(),
        Some(Value::Nil) | None => Vec::new(),
        Some(one) => vec![plain(one)],
    }
}

/// Of a partition the nodes that were cut off from more others than the rest; none if all are alike.
fn cut_off(value: &Value) -> Vec<String> {
    let partition = value.get("grudge").map(|partition| serde_json::json!(partition)).unwrap_or_default();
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
        assert!(log.attempts[1].heal.is_none());
        assert_eq!(log.crashes[0].log_tail, "oops");
        assert_eq!(
            log.marks.iter().map(|mark| mark.f.as_str()).collect::<Vec<_>>(),
            ["start-partition", "kill"]
        );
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
