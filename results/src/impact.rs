//! What each fault did to the clients: how much was answered while it was in force, and how long it took afterwards.

use checkers::{History, OpStatus};
use serde::{Deserialize, Serialize};

use crate::lanes::Lanes;
use crate::nemesis::{Attempt, NemesisLog, Outcome};

/// What one fault did to the clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Impact {
    /// Which, in words.
    pub fault: String,
    /// Position of the event by which it began.
    pub position: usize,
    /// When it began, ns since the run began.
    pub from: u64,
    /// When it was healed, ns; absent if it never was.
    pub to: Option<u64>,
    /// Operations that were completed while it was in force.
    pub completed: usize,
    /// Those of them that were `ok`.
    pub ok: usize,
    /// The longest time without an `ok` that began or ended while it was in force, ms.
    pub longest_gap_ms: f64,
    /// From its heal until every client that had been served before was served again, ms. Absent if that did not happen,
    /// or if another fault was in force meanwhile: then nobody knows which of them clients waited for.
    pub recovery_ms: Option<f64>,
}

/// What the faults did that were seen to be in force, in their order.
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
        let end = to.unwrap_or(u64::MAX);
        Impact {
            fault: attempt.label(),
            position: attempt.position,
            from: attempt.time,
            to,
            completed: between(&completions.completed, attempt.time, end).len(),
            ok: between(&completions.ok, attempt.time, end).len(),
            longest_gap_ms: completions.longest_gap(attempt.time, end.min(completions.end)) as f64 / 1e6,
            recovery_ms: to
                .and_then(|to| Some((to, completions.recovered_at(attempt.time, to)?)))
                .filter(|(from, until)| !others().any(|other| is_active(other, *from, *until)))
                .map(|(from, until)| (until - from) as f64 / 1e6),
        }
    };
    faults.iter().map(of).collect()
}

/// Whether a fault may have been in force at some moment between two.
fn is_active(attempt: &Attempt, from: u64, until: u64) -> bool {
    let end = attempt.heal.as_ref().filter(|heal| heal.healed).map_or(u64::MAX, |heal| heal.time);
    attempt.outcome != Outcome::Skipped && attempt.time <= until && from < end
}

/// Times of completions, in order.
struct Completions {
    completed: Vec<u64>,
    ok: Vec<u64>,
    /// The same by client.
    by_client: Vec<Vec<u64>>,
    /// The first and the last event of a client.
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

    /// The longest time without an `ok` that touches the time between `from` and `to`, ns.
    fn longest_gap(&self, from: u64, to: u64) -> u64 {
        let before = self.ok.partition_point(|time| *time < from);
        let after = self.ok.partition_point(|time| *time <= to).max(before);
        let start = before.checked_sub(1).map_or(self.begin, |at| self.ok[at]);
        let end = self.ok.get(after).copied().unwrap_or(self.end);
        let times = || self.ok[before..after].iter().copied();
        let starts = std::iter::once(start).chain(times());
        starts.zip(times().chain([end])).map(|(start, end)| end.saturating_sub(start)).max().unwrap_or(0)
    }

    /// When everybody was served after `healed` who had been before the fault.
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
    }
}
