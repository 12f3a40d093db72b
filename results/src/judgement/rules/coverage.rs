//! Decides whether a run exercised the system enough for a `valid` verdict.
//!
//! A valid history proves nothing if the faults never took effect or almost no operation succeeded.

use checkers::History;

use crate::record::coverage::{Coverage, CoverageVerdict, FaultCoverage, ONLY_CLIENTS, OperationCounts};
use crate::record::fault_classes::count_of;
use crate::record::nemesis::events::phase;
use crate::record::nemesis::{Attempt, NemesisLog, Outcome};
use crate::text::words::{counted, list, upper_first};

/// The maximum number of reasons per fault class. Further reasons tend to be repetitive.
const MAX_REASONS: usize = 8;

/// The minimum coverage that a `valid` verdict requires.
#[derive(Clone, Debug, PartialEq)]
pub struct Requirements {
    /// The fault classes that must each take effect at least once.
    pub faults: Vec<String>,
    /// The minimum number of successful operations.
    pub ok_operations: u64,
    /// The minimum fraction of successful operations, from 0 to 1.
    pub ok_share: f64,
}

impl Requirements {
    /// Returns the requirements for a Stormglass run that requested these fault classes.
    pub fn of_run(faults: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Requirements {
            faults: faults.into_iter().map(Into::into).collect(),
            ok_operations: 20,
            ok_share: 0.01,
        }
    }

    /// Returns the requirements for an imported history: one successful operation.
    pub fn of_file() -> Self {
        Requirements { faults: Vec::new(), ok_operations: 1, ok_share: 0.0 }
    }
}

impl Coverage {
    /// Computes the coverage of `history` and compares it with the requirements.
    pub fn of(history: &History, requirements: &Requirements) -> Self {
        let log = NemesisLog::of(history);
        let setup = log.phases.windows(2).find(|pair| pair[0].name == phase::SETUP);
        let operations = OperationCounts::since(history, setup.map_or(0, |pair| pair[1].position));
        let faults = faults(&log, &requirements.faults);
        let shortfalls = shortfalls(operations, &faults, requirements);
        let (verdict, reason) = if shortfalls.is_empty() {
            (CoverageVerdict::Sufficient, describe(operations, &faults))
        } else {
            (CoverageVerdict::Thin, format!("{}.", shortfalls.join("; ")))
        };
        Coverage { verdict, reason, operations, faults, missing_conflict: None }
    }
}

fn faults(log: &NemesisLog, requested: &[String]) -> Vec<FaultCoverage> {
    let mut faults: Vec<FaultCoverage> = Vec::new();
    let mut slot = |class: &str, asked: bool| match faults.iter().position(|fault| fault.class == class) {
        Some(at) => at,
        None => {
            faults.push(FaultCoverage {
                class: class.to_owned(),
                requested: asked,
                installed: 0,
                skipped: 0,
                indeterminate: 0,
                healed: 0,
                reasons: Vec::new(),
                evidence_sample: None,
            });
            faults.len() - 1
        }
    };
    requested.iter().for_each(|class| {
        slot(class, true);
    });
    let slots: Vec<usize> = log.attempts.iter().map(|attempt| slot(&attempt.class, false)).collect();
    for (attempt, at) in log.attempts.iter().zip(slots) {
        faults[at].count(attempt);
    }
    let mut partitions =
        log.attempts.iter().filter(|it| it.class == "partition" && it.outcome != Outcome::Skipped);
    if partitions.all(Attempt::cuts_only_clients)
        && let Some(fault) = faults.iter_mut().find(|it| it.class == "partition" && it.installed > 0)
        && let Some(sample) =
            fault.evidence_sample.get_or_insert_with(|| serde_json::json!({})).as_object_mut()
    {
        sample.insert(ONLY_CLIENTS.to_owned(), true.into());
    }
    faults
}

impl FaultCoverage {
    fn count(&mut self, attempt: &Attempt) {
        match attempt.outcome {
            Outcome::Installed => self.installed += 1,
            Outcome::Skipped => self.skipped += 1,
            Outcome::Indeterminate => self.indeterminate += 1,
        }
        if attempt.outcome == Outcome::Installed && self.evidence_sample.is_none() {
            self.evidence_sample.clone_from(&attempt.evidence);
        }
        if attempt.outcome != Outcome::Installed {
            self.note(attempt.reason.as_deref());
        }
        if let Some(heal) = &attempt.heal {
            if heal.healed {
                self.healed += 1;
            } else {
                let title = heal.not_started().map(|failure| failure.title);
                self.note(title.as_deref().or(heal.reason.as_deref()));
            }
        }
    }

    fn note(&mut self, reason: Option<&str>) {
        if let Some(reason) = reason
            && self.reasons.len() < MAX_REASONS
            && !self.reasons.iter().any(|known| known == reason)
        {
            self.reasons.push(reason.to_owned());
        }
    }
}

/// Returns one clause for each unmet requirement.
fn shortfalls(
    operations: OperationCounts,
    faults: &[FaultCoverage],
    requirements: &Requirements,
) -> Vec<String> {
    let mut shortfalls = Vec::new();
    let OperationCounts { ok, .. } = operations;
    let total = operations.total();
    if total == 0 {
        shortfalls.push("no client operation was recorded".to_owned());
    } else if ok == 0 {
        shortfalls.push(format!("none of the {total} client operations succeeded"));
    } else if ok < requirements.ok_operations {
        shortfalls.push(format!(
            "only {ok} of {total} client operations succeeded; the minimum is {}",
            requirements.ok_operations
        ));
    } else if (ok as f64) < requirements.ok_share * total as f64 {
        shortfalls.push(format!(
            "only {:.2} % of {total} client operations succeeded; the minimum is {} %",
            100.0 * ok as f64 / total as f64,
            100.0 * requirements.ok_share
        ));
    }
    for fault in faults.iter().filter(|fault| fault.requested && fault.installed == 0) {
        shortfalls.push(never_installed(fault));
    }
    if let Some(first) = shortfalls.first_mut() {
        *first = upper_first(first);
    }
    shortfalls
}

fn never_installed(fault: &FaultCoverage) -> String {
    let class = &fault.class;
    let because = fault.reasons.first().map(|reason| format!(" ({reason})")).unwrap_or_default();
    match (fault.skipped, fault.indeterminate) {
        (0, 0) => format!("the fault `{class}` was requested but never tried"),
        (_, 0) => format!("the fault `{class}` was requested but never took effect: skipped{because}"),
        _ => format!("the fault `{class}` was requested but its effect was never confirmed{because}"),
    }
}

fn describe(operations: OperationCounts, faults: &[FaultCoverage]) -> String {
    format!("{} in a run with {}.", succeeded(operations), installed(faults))
}

/// Adds that something happened to the servers, so that the run does not read as a calm one.
pub(crate) fn mention_events(coverage: &mut Coverage, count: usize) {
    if count == 0 || coverage.verdict != CoverageVerdict::Sufficient {
        return;
    }
    let events = counted(count as u64, "server event");
    coverage.reason = match coverage.faults.iter().any(|fault| fault.installed > 0) {
        true => format!("{} Stormglass also observed {events}.", coverage.reason),
        false => format!(
            "{}. Stormglass injected no fault, but observed {events}.",
            succeeded(coverage.operations)
        ),
    };
}

pub(crate) fn succeeded(operations: OperationCounts) -> String {
    format!("{} of {} operations succeeded", operations.ok, operations.total())
}

/// Formats the installed faults, such as `2 partitions and 1 kill`.
pub(crate) fn installed(faults: &[FaultCoverage]) -> String {
    let installed: Vec<String> = faults
        .iter()
        .filter(|fault| fault.installed > 0)
        .map(|fault| match fault.cut_only_clients() {
            true => counted(fault.installed, "client partition"),
            false => count_of(&fault.class, fault.installed),
        })
        .collect();
    if installed.is_empty() { "no faults".to_owned() } else { list(&installed) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{history, writes};

    fn fault(time: u64, class: &str, id: u64, action: &str, outcome: &str, evidence: &str) -> String {
        format!(
            r#"{{"time":{time},"process":"nemesis","type":"info","f":"{class}","value":{{"id":{id},"action":"{action}"}},"outcome":"{outcome}","evidence":{evidence}}}"#
        ) + "\n"
    }

    #[test]
    fn reason_explains_insufficient_coverage() {
        use CoverageVerdict::{Sufficient, Thin};
        let end = 1_000_000_000_000;
        let skipped = fault(end, "clock", 1, "install", "skipped", r#"{"reason":"no time namespace"}"#);
        let indeterminate = fault(end, "clock", 1, "install", "indeterminate", "{}");
        let cases: [(String, &[&str], CoverageVerdict, &str); 8] = [
            (String::new(), &[], Thin, "No client operation was recorded."),
            (writes(0, 3, 2), &[], Thin, "None of the 5 client operations succeeded."),
            (writes(19, 0, 0), &[], Thin, "Only 19 of 19 client operations succeeded; the minimum is 20."),
            (
                writes(20, 3000, 0),
                &[],
                Thin,
                "Only 0.66 % of 3020 client operations succeeded; the minimum is 1 %.",
            ),
            (writes(30, 0, 0), &["kill"], Thin, "The fault `kill` was requested but never tried."),
            (
                writes(30, 0, 0) + &skipped,
                &["clock"],
                Thin,
                "The fault `clock` was requested but never took effect: skipped (no time namespace).",
            ),
            (
                writes(30, 0, 0) + &indeterminate,
                &["clock"],
                Thin,
                "The fault `clock` was requested but its effect was never confirmed.",
            ),
            (writes(30, 1, 1), &[], Sufficient, "30 of 32 operations succeeded in a run with no faults."),
        ];
        for (lines, requested, verdict, reason) in cases {
            let coverage = Coverage::of(&history(&lines), &Requirements::of_run(requested.iter().copied()));
            assert_eq!((coverage.verdict, coverage.reason.as_str()), (verdict, reason));
        }
    }

    #[test]
    fn imported_history_needs_only_one_success() {
        let coverage = Coverage::of(&history(&writes(2, 9, 0)), &Requirements::of_file());
        assert_eq!(coverage.verdict, CoverageVerdict::Sufficient);
        assert_eq!(
            Coverage::of(&history(&writes(0, 9, 0)), &Requirements::of_file()).verdict,
            CoverageVerdict::Thin
        );
    }

    #[test]
    fn attempts_are_counted_by_class_requested_first() {
        let end = 1_000_000_000_000;
        let lines = writes(30, 0, 0)
            + &fault(end, "kill", 1, "install", "installed", r#"{"pid":7}"#)
            + &fault(end, "kill", 1, "heal", "healed", "{}")
            + &fault(end, "kill", 2, "install", "skipped", r#"{"reason":"already dead"}"#)
            + &fault(end, "kill", 3, "install", "skipped", r#"{"reason":"already dead"}"#)
            + &fault(end, "partition", 4, "install", "installed", r#"{"dropped":12}"#)
            + &fault(end, "partition", 4, "heal", "indeterminate", r#"{"reason":"no answer"}"#);
        let coverage = Coverage::of(&history(&lines), &Requirements::of_run(["partition", "kill"]));
        let [partition, kill] = &coverage.faults[..] else { panic!("two classes: {:?}", coverage.faults) };
        assert_eq!((partition.class.as_str(), partition.installed, partition.healed), ("partition", 1, 0));
        assert_eq!(partition.reasons, ["no answer"]);
        assert_eq!((kill.installed, kill.skipped, kill.healed), (1, 2, 1));
        assert_eq!(kill.reasons, ["already dead"]);
        assert_eq!(kill.evidence_sample, Some(serde_json::json!({"pid": 7})));
        assert_eq!(coverage.reason, "30 of 30 operations succeeded in a run with 1 partition and 1 kill.");
    }

    #[test]
    fn partitions_are_of_clients_only_if_none_separated_servers() {
        let all = r#"{"clients":["n1"],"n1":["clients"]}"#;
        let one = r#"{"client-2":["n1","n2"]}"#;
        let mixed = r#"{"client-0":["n2"],"n2":["client-0","n1"]}"#;
        for (grudges, expected) in [
            ([all, one], "2 client partitions"),
            ([all, mixed], "2 partitions"),
            ([all, "null"], "2 partitions"),
        ] {
            let start = r#""time":1,"process":"nemesis","type":"info","f":"partition","outcome":"installed""#;
            let lines = grudges
                .map(|it| format!(r#"{{{start},"value":{{"action":"install","grudge":{it}}}}}"#) + "\n");
            let log = NemesisLog::of(&crate::testing::history(&lines.concat()));
            assert_eq!(super::installed(&faults(&log, &[])), expected);
        }
    }
}
