//! Measures how each fault affected clients: availability while it was active, and the recovery time.

use checkers::{History, OpStatus};
use serde::{Deserialize, Serialize};

use crate::record::lanes::Lanes;
use crate::record::nemesis::events::{FaultEvent, FromValue};
use crate::record::nemesis::{Attempt, NemesisLog, Outcome};

/// The effect of one fault on clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Impact {
    /// The fault's [label](Attempt::label).
    pub fault: String,
    /// The history position of the injection event.
    pub position: usize,
    /// The injection time, in ns since the start of the run.
    pub from: u64,
    /// The heal time in ns, or `None` if the fault was never healed.
    pub to: Option<u64>,
    /// The number of operations that completed while the fault was active.
    pub completed: usize,
    /// The number of those operations that were `ok`.
    pub ok: usize,
    /// The longest interval without an `ok` that overlaps the fault, in ms. It can be longer than the fault
    /// and have other causes.
    pub longest_gap_ms: f64,
    /// The time from the heal until every client that had succeeded before the fault succeeded again, in
    /// ms. `None` if that never happened, or if another fault was active meanwhile and may have caused
    /// the delay.
    pub recovery_ms: Option<f64>,
}

/// Returns the impact of each installed fault, in order of injection.
pub fn impacts(history: &History, log: &NemesisLog) -> Vec<Impact> {
    let installed = log.attempts.iter().filter(|attempt| attempt.outcome == Outcome::Installed);
    let faults: Vec<_> = installed.collect();
    if faults.is_empty() {
        return Vec::new();
    }
    let completions = Completions::of(history);
    let of = |attempt: &&Attempt| {
        let to = attempt.heal.as_ref().filter(|heal| heal.healed).map(|heal| heal.time);
        let others = || log.attempts.iter().filter(|other| other.position != attempt.position);
        let (start, end) = (attempt.in_force_from(history), to.unwrap_or(u64::MAX));
        Impact {
            fault: log.whole(attempt).label(),
            position: attempt.position,
            from: attempt.time,
            to,
            completed: between(&completions.completed, start, end).len(),
            ok: between(&completions.ok, start, end).len(),
            longest_gap_ms: completions.longest_gap(start, end.min(completions.end)) as f64 / 1e6,
            recovery_ms: to
                .and_then(|to| Some((to, completions.recovered_at(attempt.time, to)?)))
                .filter(|(from, until)| !others().any(|other| is_active(other, *from, *until)))
                .map(|(from, until)| (until - from) as f64 / 1e6),
        }
    };
    faults.iter().map(of).collect()
}

/// The effect of a fault between its injection and the start of its heal. Unlike [`Impact`], it excludes
/// an outage that outlasts the fault and the answers that the heal releases.
#[derive(Serialize)]
pub(crate) struct WhileActive {
    position: usize,
    sent: usize,
    /// How many of the `sent` operations succeeded before the heal began.
    ok: usize,
    /// The longest time without an `ok`.
    gap_during_ms: f64,
    /// The time since the last `ok` when the fault began.
    gap_before_ms: f64,
    recovery_ms: Option<f64>,
}

pub(crate) fn while_active(impacts: &[Impact], history: &History, log: &NemesisLog) -> Vec<WhileActive> {
    if impacts.is_empty() {
        return Vec::new();
    }
    let mut end = 0u64;
    let times = history.operations().map(|operation| {
        end = operation.completion_event().map_or(operation.invocation.time, |event| event.time).max(end);
        let success = operation.completion_event().filter(|_| operation.status() == OpStatus::Ok);
        (operation.invocation.time, success.map_or(u64::MAX, |event| event.time))
    });
    let mut operations: Vec<(u64, u64)> = times.collect();
    operations.sort_unstable();
    let begin = operations.first().map_or(0, |(call, _)| *call);
    let mut ok: Vec<u64> = operations.iter().map(|(_, time)| *time).filter(|time| *time <= end).collect();
    ok.sort_unstable();
    let of = |impact: &Impact| {
        let attempt = log.attempts.iter().find(|attempt| attempt.position == impact.position)?;
        let to = attempt.heal.as_ref().map_or(end, |heal| {
            FaultEvent::read(&history.event(heal.position).to_event().value).began.unwrap_or(heal.time)
        });
        let to = log.cut_short_at(attempt).unwrap_or(to);
        let (from, to) = (attempt.in_force_from(history).max(begin), to.min(end));
        let sent = &operations[operations.partition_point(|(call, _)| *call < from)..];
        let sent = &sent[..sent.partition_point(|(call, _)| *call <= to)];
        let last_ok = between(&ok, 0, from).last().copied().unwrap_or(begin);
        Some(WhileActive {
            position: impact.position,
            sent: sent.len(),
            ok: sent.iter().filter(|(_, success)| *success <= to).count(),
            gap_during_ms: longest_interval(from, between(&ok, from, to), to) as f64 / 1e6,
            gap_before_ms: from.min(end).saturating_sub(last_ok) as f64 / 1e6,
            recovery_ms: impact.recovery_ms,
        })
    };
    impacts.iter().filter_map(of).collect()
}

/// Returns the longest of the intervals into which `times` divide `start..end`.
fn longest_interval(start: u64, times: &[u64], end: u64) -> u64 {
    let times = || times.iter().copied();
    let starts = std::iter::once(start).chain(times());
    starts.zip(times().chain([end])).map(|(start, end)| end.saturating_sub(start)).max().unwrap_or(0)
}

/// Returns whether the fault may have been active at any time between `from` and `until`.
fn is_active(attempt: &Attempt, from: u64, until: u64) -> bool {
    let end = attempt.heal.as_ref().filter(|heal| heal.healed).map_or(u64::MAX, |heal| heal.time);
    attempt.outcome != Outcome::Skipped && attempt.time <= until && from < end
}

/// Sorted completion times of client operations.
struct Completions {
    completed: Vec<u64>,
    ok: Vec<u64>,
    /// The `ok` times of each client.
    by_client: Vec<Vec<u64>>,
    /// The time of the first client event; `end` is the time of the last.
    begin: u64,
    end: u64,
}

impl Completions {
    fn of(history: &History) -> Self {
        let lanes = Lanes::new(history);
        let by_client = vec![Vec::new(); lanes.count() as usize];
        let mut completions =
            Completions { completed: Vec::new(), ok: Vec::new(), by_client, begin: u64::MAX, end: 0 };
        for operation in history.operations() {
            completions.begin = completions.begin.min(operation.invocation.time);
            completions.end = completions.end.max(operation.invocation.time);
            let Some(completion) = operation.completion_event() else { continue };
            completions.end = completions.end.max(completion.time);
            completions.completed.push(completion.time);
            if operation.status() != OpStatus::Ok {
                continue;
            }
            completions.ok.push(completion.time);
            let lane = operation.process().number().map_or(0, |process| lanes.of(process));
            if let Some(times) = completions.by_client.get_mut(lane as usize) {
                times.push(completion.time);
            }
        }
        completions.completed.sort_unstable();
        completions.ok.sort_unstable();
        completions.by_client.iter_mut().for_each(|times| times.sort_unstable());
        completions
    }

    /// Returns the longest interval without an `ok` that overlaps `from..=to`, in ns.
    fn longest_gap(&self, from: u64, to: u64) -> u64 {
        let before = self.ok.partition_point(|time| *time < from);
        let after = self.ok.partition_point(|time| *time <= to).max(before);
        let start = before.checked_sub(1).map_or(self.begin, |at| self.ok[at]);
        let end = self.ok.get(after).copied().unwrap_or(self.end);
        longest_interval(start, &self.ok[before..after], end)
    }

    /// Returns the time by which every client that succeeded before `began` has succeeded after
    /// `healed`.
    fn recovered_at(&self, began: u64, healed: u64) -> Option<u64> {
        let after = |times: &[u64]| times.get(times.partition_point(|time| *time < healed)).copied();
        let before = |times: &Vec<u64>| times.first().is_some_and(|first| *first < began);
        let clients = self.by_client.iter().filter(|times| before(times));
        clients.map(|times| after(times)).collect::<Option<Vec<u64>>>()?.into_iter().max()
    }
}

fn between(times: &[u64], from: u64, to: u64) -> &[u64] {
    let begin = times.partition_point(|time| *time < from);
    &times[begin..times.partition_point(|time| *time <= to).max(begin)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::history;

    fn operation(from: u64, to: u64, status: &str, client: u32) -> String {
        let ms = 1_000_000;
        format!(
            "{{\"time\":{},\"process\":{client},\"type\":\"invoke\",\"f\":\"read\",\"value\":null}}\n\
             {{\"time\":{},\"process\":{client},\"type\":\"{status}\",\"f\":\"read\",\"value\":null}}\n",
            from * ms,
            to * ms
        )
    }

    fn fault(at: u64, id: u64, heal: bool) -> String {
        let (action, outcome) = if heal { ("heal", "healed") } else { ("install", "installed") };
        format!(
            "{{\"time\":{},\"process\":\"nemesis\",\"type\":\"info\",\"f\":\"kill\",\"value\":{{\"id\":{id},\"action\":\"{action}\",\"nodes\":[\"n1\"]}},\"outcome\":\"{outcome}\"}}\n",
            at * 1_000_000
        )
    }

    #[test]
    fn recovery_waits_for_all_clients_and_is_unknown_if_faults_overlap() {
        let lines = [
            operation(1, 10, "ok", 1),
            operation(11, 20, "ok", 2),
            fault(100, 1, false),
            operation(110, 150, "fail", 1),
            operation(160, 180, "ok", 2),
            fault(200, 1, true),
            operation(201, 210, "ok", 2),
            operation(211, 250, "ok", 1),
            fault(300, 2, false),
            fault(400, 2, true),
            operation(401, 410, "ok", 2),
            fault(500, 3, false),
        ]
        .concat();
        let history = history(&lines);
        let impacts = impacts(&history, &NemesisLog::of(&history));
        let actual: Vec<_> = impacts
            .iter()
            .map(|i| (i.fault.as_str(), i.completed, i.ok, i.longest_gap_ms, i.recovery_ms))
            .collect();
        assert_eq!(
            actual,
            [
                ("kill: n1", 2, 1, 160.0, Some(50.0)),
                ("kill: n1", 0, 0, 160.0, None),
                ("kill: n1", 0, 0, 0.0, None)
            ]
        );
        let gaps = while_active(&impacts, &history, &NemesisLog::of(&history))
            .into_iter()
            .map(|it| (it.gap_before_ms, it.gap_during_ms));
        assert_eq!(gaps.collect::<Vec<_>>(), [(80.0, 80.0), (50.0, 100.0), (0.0, 0.0)]);
    }

    #[test]
    fn an_answer_that_the_heal_releases_is_no_success_under_the_fault() {
        let heal = fault(200, 1, true).replace(r#""id""#, r#""began":190000000,"id""#);
        let lines = [fault(100, 1, false), operation(110, 195, "ok", 1), operation(196, 197, "ok", 1), heal];
        let history = history(&lines.concat());
        let log = NemesisLog::of(&history);
        let found = while_active(&impacts(&history, &log), &history, &log);
        assert_eq!((found[0].sent, found[0].ok), (1, 0));
    }
}
