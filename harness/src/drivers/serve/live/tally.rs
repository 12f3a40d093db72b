//! Condenses a growing history into counts per second, phases and faults.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use checkers::stats::Latency;
use checkers::{Event, EventType, Extra, History, Process};
use results::nemesis::{Attempt, NemesisLog, Outcome};
use serde::Deserialize;
use serde_json::{Value, json};

/// The fields of a history event that the live view needs.
#[derive(Deserialize)]
struct Line {
    time: u64,
    process: Value,
    #[serde(rename = "type")]
    kind: String,
    f: String,
    #[serde(default)]
    value: checkers::Value,
    #[serde(default)]
    outcome: Option<String>,
    evidence: Option<checkers::Value>,
}

/// The statistics for one second of the run.
#[derive(Default)]
struct Second {
    counts: [u64; 3],
    /// The latencies of successful operations, in nanoseconds.
    latencies: Vec<u64>,
}

#[derive(Default)]
pub(super) struct Tally {
    /// The beginning of a line that is not complete yet.
    rest: Vec<u8>,
    begun: HashMap<u64, u64>,
    seconds: BTreeMap<u64, Second>,
    changed: BTreeSet<u64>,
    totals: [u64; 3],
    /// The nemesis events from which `log` was read.
    events: Vec<Event>,
    log: NemesisLog,
    time: u64,
}

impl Tally {
    /// Processes the next bytes of the history.
    pub(super) fn add(&mut self, bytes: &[u8]) {
        let mut new = std::mem::take(&mut self.rest);
        new.extend_from_slice(bytes);
        let whole = new.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        self.rest = new.split_off(whole);
        let known = self.events.len();
        for line in new.split(|byte| *byte == b'\n') {
            if let Ok(line) = serde_json::from_slice(line) {
                self.take(line);
            }
        }
        if self.events.len() > known
            && let Ok(history) = History::new(&self.events)
        {
            self.log = NemesisLog::of(&history);
        }
    }

    fn take(&mut self, line: Line) {
        self.time = self.time.max(line.time);
        let Some(process) = line.process.as_u64() else { return self.nemesis(line) };
        let outcome = match line.kind.as_str() {
            "ok" => 0,
            "fail" => 1,
            "info" => 2,
            _ => {
                self.begun.insert(process, line.time);
                return;
            }
        };
        let number = line.time / 1_000_000_000;
        let second = self.seconds.entry(number).or_default();
        second.counts[outcome] += 1;
        self.totals[outcome] += 1;
        if let (Some(began), 0) = (self.begun.remove(&process), outcome) {
            second.latencies.push(line.time.saturating_sub(began));
        }
        self.changed.insert(number);
    }

    fn nemesis(&mut self, line: Line) {
        // Each update reads all kept events again, and the page shows no jobs. A fault has an outcome.
        if line.f == checkers::internal::JOB_EVENT && line.outcome.is_none() {
            return;
        }
        let extra = Extra { outcome: line.outcome, evidence: line.evidence, ..Extra::default() };
        let event = Event::new(self.time, Process::NEMESIS, EventType::Info, line.f.as_str(), line.value);
        self.events.push(Event { extra: Some(Box::new(extra)), ..event });
    }

    fn installed(&self) -> impl Iterator<Item = &Attempt> {
        self.log.attempts.iter().filter(|fault| fault.outcome == Outcome::Installed)
    }

    /// Returns the faults and phases so far, and the clock time at which the run began.
    pub(super) fn axis(&self) -> Value {
        let faults = self.installed().map(|fault| {
            json!({"from": fault.time as f64 / 1e9, "to": healed_at(fault), "class": fault.class, "label": fault.label()})
        });
        let phases = self.log.phases.iter().map(|it| json!({"at": it.time as f64 / 1e9, "name": it.name}));
        let clock = self.log.marks.iter().find(|mark| mark.f == "wall-clock");
        let epoch =
            clock.and_then(|mark| Some(json!(mark.value)["unix_ms"].as_f64()? - mark.time as f64 / 1e6));
        json!({"faults": faults.collect::<Vec<_>>(), "phases": phases.collect::<Vec<_>>(), "epoch_ms": epoch})
    }

    /// Returns the totals, and the seconds that have changed since the last call.
    pub(super) fn update(&mut self, done: bool) -> Value {
        let changed = std::mem::take(&mut self.changed);
        let seconds = changed.iter().filter_map(|number| {
            let second = self.seconds.get_mut(number)?;
            let latency = Latency::of(&mut second.latencies);
            let [ok, fail, info] = second.counts;
            Some(json!({
                "second": number, "ok": ok, "fail": fail, "info": info,
                "p50_ms": latency.map(|latency| latency.p50_ms), "p99_ms": latency.map(|latency| latency.p99_ms),
            }))
        });
        let seconds: Vec<Value> = seconds.collect();
        // Old seconds receive no more events.
        let current = self.time / 1_000_000_000;
        self.seconds.retain(|number, _| number + 10 >= current);
        let [ok, fail, info] = self.totals;
        let phase = self.log.phases.last().map_or("", |phase| &phase.name);
        let active = self.installed().filter(|fault| healed_at(fault).is_none()).map(|fault| {
            format!("{} {}", fault.class, fault.kind.as_deref().unwrap_or_default()).trim().to_owned()
        });
        json!({
            "done": done, "time": self.time as f64 / 1e9, "phase": phase, "ok": ok, "fail": fail, "info": info,
            "seconds": seconds, "faults": active.collect::<Vec<_>>(),
        })
    }
}

fn healed_at(fault: &Attempt) -> Option<f64> {
    fault.heal.as_ref().filter(|heal| heal.healed).map(|heal| heal.time as f64 / 1e9)
}
