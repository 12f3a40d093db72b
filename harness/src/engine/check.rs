//! Runs the checkers on a history, and passes their results to the judgement of the crate `results`.
//!
//! This needs no cluster, so a stored run can be checked again on another machine or by a later version.

pub(crate) mod assertions;
mod explanation;
mod hints;
mod input;
pub(crate) mod key_groups;
mod runner;
pub(crate) mod server_output;

use std::sync::Arc;

use checkers::History;
use checkers::initial::Initial;
use results::internal::{Record, StoredPlan, before_loss, counted_log, judge};
use results::nemesis::events::phase;
use results::run_results::RunResults;

pub use input::CheckInput;
use server_output::ServerOutput;

/// The output of a check.
pub struct CheckOutput {
    /// The verdict with its evidence and statistics.
    pub results: RunResults,
    /// The smallest part of the history that still shows the violation, if one was computed.
    pub counterexample: Option<History>,
}

/// Additional settings for checking a [`CheckInput`].
#[derive(Default)]
pub(crate) struct Options {
    /// A shared handle to the case's history. Without it, the checker threads get a copy.
    pub(crate) shared: Option<Arc<History>>,
    pub(crate) detail: Detail,
    /// The state of the system before the first event.
    pub(crate) initial: Initial,
    /// Whether the checkers use only the calling thread, because the check is one of many or runs beside a load.
    pub(crate) is_inline: bool,
    /// The logs and assertions of the servers.
    pub(crate) server_output: ServerOutput,
}

/// How much of a violation's explanation to compute.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Detail {
    /// Includes the smallest counterexample and the values that a read could have returned.
    #[default]
    Full,
    /// Only what the terminal summary shows.
    Summary,
}

/// Runs the checkers of `input` and returns the combined result.
pub fn check_history(input: CheckInput<'_>) -> CheckOutput {
    check_history_with(&Options::default(), input)
}

pub(crate) fn check_history_with(options: &Options, input: CheckInput<'_>) -> CheckOutput {
    let history = input.history;
    let log = counted_log(history, &StoredPlan::read(&input.plan));
    let is_finished = log.phases.iter().any(|phase| phase.name == phase::DONE);
    let before_loss = input.is_run.then(|| before_loss(history, &log)).flatten();
    // A new binding, because `before_loss` does not live as long as the caller's history.
    let mut input = input;
    input.history = before_loss.as_ref().unwrap_or(history);
    input.checkers = key_groups::for_each_group(input.checkers, &log);
    let (checked, counterexample) = runner::run_checkers(&mut input, options, is_finished);
    let record = Record {
        history,
        log: &log,
        before_loss: before_loss.as_ref(),
        reports: &options.server_output.0,
        plan: input.plan,
        seed: input.seed,
        requirements: &input.demands,
        is_run: input.is_run,
        error: input.trouble,
    };
    let mut results = judge(record, checked);
    results::overview::clarify(&mut results, history, &log);
    CheckOutput { results, counterexample }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use checkers::jsonl::{self, TruncatedTail};
    use checkers::{SetFull, Verdict};

    use super::*;

    const COMPLETE_RUN: &str = r#"{"time":0,"process":"nemesis","type":"info","f":"phase","value":{"phase":"load"}}
{"time":1,"process":0,"type":"invoke","f":"add","value":1}
{"time":2,"process":0,"type":"ok","f":"add","value":1}
{"time":3,"process":"nemesis","type":"info","f":"kill","value":{"id":1,"action":"install","kind":"one","nodes":["n1"]},"outcome":"installed"}
{"time":3,"process":0,"type":"invoke","f":"add","value":2}
{"time":3,"process":0,"type":"ok","f":"add","value":2}
{"time":4,"process":"nemesis","type":"info","f":"recovery","value":{"recovered":true,"millis":5.0,"reason":"served again"}}
{"time":5,"process":"nemesis","type":"info","f":"phase","value":{"phase":"final-reads"}}
{"time":6,"process":0,"type":"invoke","f":"read","value":null}
{"time":7,"process":0,"type":"ok","f":"read","value":[1,2]}
{"time":8,"process":"nemesis","type":"info","f":"phase","value":{"phase":"done"}}
"#;

    fn checked(lines: &str) -> RunResults {
        let history = jsonl::read(lines.as_bytes(), TruncatedTail::Refuse).unwrap().history;
        check_history(
            CheckInput::of_history(&history, vec![Box::new(SetFull::default())], Duration::from_secs(60))
                .with_plan(serde_json::json!({"faults": ["kill"], "fault_kinds": ["kill:one"]}))
                .recorded_by_run(true),
        )
        .results
    }

    /// Returns the sample history without the lines that contain `what`.
    fn without(what: &str) -> String {
        COMPLETE_RUN
            .lines()
            .filter(|line| !line.contains(what))
            .fold(String::new(), |text, line| text + line + "\n")
    }

    #[test]
    fn diverged_replicas_are_invalid_and_a_missing_digest_is_unknown() {
        let with = |replicas: &str| {
            let line = format!(
                r#"{{"time":8,"process":"nemesis","type":"info","f":"replicas","value":{replicas}}}"#
            );
            checked(&(without("done") + &line + "\n" + COMPLETE_RUN.lines().last().unwrap() + "\n"))
        };
        let same = with(r#"{"n1":{"digest":"7"},"n2":{"digest":"7"}}"#);
        assert_eq!(same.verdict, Verdict::Valid, "{}", same.reason);
        let silent = with(r#"{"n1":{"digest":"7"},"n2":{"missing":"no answer"}}"#);
        assert_eq!(silent.verdict, Verdict::Unknown, "{}", silent.reason);
        let diverged = with(r#"{"n1":{"digest":"7"},"n2":{"digest":"8"},"n3":{"missing":"no answer"}}"#);
        assert_eq!(diverged.verdict, Verdict::Invalid);
        assert!(diverged.reason.contains("n1 and n2 hold different data"), "{}", diverged.reason);
    }

    fn mark(f: &str, value: &str) -> String {
        format!(r#"{{"time":9,"process":"nemesis","type":"info","f":"{f}","value":{value}}}"#) + "\n"
    }

    #[test]
    fn violation_survives_a_harness_failure_only_if_proven_before_it() {
        for (read, last_seen, exit_code) in
            [("[1,2,9]", 8, 1), ("[1,9]", 8, 1), ("[1,2,9]", 6, 255), ("[1]", 8, 255), ("[1,2]", 8, 255)]
        {
            let lines = without("done").replace("[1,2]", read)
                + &mark("node-lost", &format!(r#"{{"node":"n1","last_seen":{last_seen}}}"#))
                + &mark("harness-failure", r#"{"reason":"n1 is gone."}"#);
            let results = checked(&lines);
            assert_eq!(results.exit_code, exit_code, "{read} {last_seen}: {}", results.reason);
            assert_eq!(results.harness_failure(), Some("n1 is gone."));
            assert_eq!(results.headline.is_some(), exit_code == 1);
        }
    }

    #[test]
    fn incomplete_run_is_unknown_and_names_the_missing_part() {
        assert_eq!(checked(COMPLETE_RUN).verdict, Verdict::Valid, "{}", checked(COMPLETE_RUN).reason);
        for (lines, reason) in [
            (without("done"), "the run did not finish; it ended in the phase `final-reads`"),
            (without("\"recovery\""), "could not determine whether the system recovered"),
            (
                COMPLETE_RUN.to_owned() + &mark("settle", r#"{"missing":"no node is primary"}"#),
                "did not settle",
            ),
            (without("\"install\""), "the fault `kill:one` was requested but never took effect"),
            (
                COMPLETE_RUN.replace(r#""ok","f":"read""#, r#""fail","f":"read""#),
                "none of the final reads succeeded",
            ),
        ] {
            let results = checked(&lines);
            assert_eq!(results.verdict, Verdict::Unknown, "{reason}");
            let run =
                results.checkers.0.iter().find(|(name, _)| name == "run").map(|(_, result)| &result.reason);
            assert!(run.is_some_and(|actual| actual.contains(reason)), "{run:?}\nshould say\n{reason}");
        }
    }
}
