//! From a history to a verdict: runs the checkers within their budget and composes the results.
//! Needs no cluster, so that a stored run can be judged again, by a later version, elsewhere.

mod clients;
mod explanation;
mod hints;
mod runner;
mod unfinished;

use std::sync::Arc;
use std::time::Duration;

use checkers::evidence::Finding;
use checkers::initial::Initial;
use checkers::{CheckResult, Checker, Evidence, History, Verdict};
use results::compose::{Trouble, compose};
use results::coverage::{Coverage, Demands};
use results::headline::Headline;
use results::nemesis::{NemesisLog, Outcome};
use results::run_results::{CheckerResult, CheckerResults, HARNESS, Recovery, RunFindings, RunResults};
use results::service::{SERVICE, Service};
use results::stats::Stats;
use serde_json::Value as Json;

/// The name under which it is filed that a server died by itself.
const SERVERS: &str = "servers";
/// The name under which it is filed whether replicas hold the same.
const REPLICAS: &str = "replicas";
/// The name under which it is filed that a run did not do all that a run does.
const RUN: &str = "run";

/// Everything that a judgement is made of.
pub struct CheckInput<'a> {
    /// What happened.
    pub history: &'a History,
    /// Who judges.
    pub checkers: Vec<Box<dyn Checker>>,
    /// What must have been tried for a `valid` to count.
    pub demands: Demands,
    /// Whether this is a run of ours, which must have come to its end for a `valid` to count.
    pub is_run: bool,
    /// What went wrong with us.
    pub trouble: Trouble,
    /// Longest time for all checkers together.
    pub limit: Duration,
    /// The plan, if there was one.
    pub plan: Json,
    /// The seed, if there was one.
    pub seed: Option<u64>,
}

/// What came of a case.
pub struct CheckOutput {
    /// What was found.
    pub results: RunResults,
    /// The smallest part of the history that is still a violation, where one was looked for.
    pub counterexample: Option<History>,
}

/// How a case is judged, beyond what [`CheckInput`] says.
#[derive(Default)]
pub(crate) struct Options {
    /// The case's own history. Without it, the checkers' threads get a copy.
    pub(crate) shared: Option<Arc<History>>,
    pub(crate) detail: Detail,
    /// What the system held before the first event.
    pub(crate) initial: Initial,
}

/// How much of a violation's explanation is shown, and so worth computing.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Detail {
    /// Also the smallest counterexample and the values that a read could have returned.
    #[default]
    Full,
    /// What the terminal shows.
    Summary,
}

/// Judges.
pub fn check_history(input: CheckInput<'_>) -> CheckOutput {
    check_history_with(&Options::default(), input)
}

pub(crate) fn check_history_with(options: &Options, input: CheckInput<'_>) -> CheckOutput {
    let log = NemesisLog::of(input.history);
    let is_finished = log.phases.iter().any(|phase| phase.name == "done");
    let history = input.history;
    let before_loss = input.is_run.then(|| unfinished::before_loss(history, &log)).flatten();
    let trouble = match unfinished::recorded_failure(&log) {
        Some(reason) if input.is_run => Trouble::Failed(reason),
        _ => input.trouble,
    };
    let mut input = CheckInput { history: before_loss.as_ref().unwrap_or(history), trouble, ..input };
    let (mut checker_results, counterexample) = runner::run_checkers(&mut input, options, is_finished);
    if let Some(result) = clients::check(input.history) {
        // First, because it is the cause if other checkers had too little to judge.
        checker_results.0.insert(0, entry(clients::NAME, result));
    }
    if let Some(result) = check_replicas(history, &log).filter(|_| before_loss.is_none()) {
        checker_results.0.push(entry(REPLICAS, result));
    }
    let input = CheckInput { history, ..input };
    let mut coverage = Coverage::of(history, &input.demands);
    if input.is_run && !(is_finished && has_final_read(history, &log) == Some(true)) {
        unfinished::retract_unproven(&mut checker_results);
    }
    check_run(&input, &log, &mut checker_results, &mut coverage);
    if let Trouble::Failed(reason) = &input.trouble {
        note_failure(&mut checker_results, reason);
    }
    let recovery = recovery(&log);
    let overall = compose(&checker_results, &coverage, &recovery, &input.trouble);
    let results = RunResults::from(RunFindings {
        overall,
        headline: Headline::of(&checker_results, input.history, &log),
        checkers: checker_results,
        coverage,
        stats: Stats::of(input.history),
        recovery,
        seed: input.seed,
        plan: input.plan,
    });
    CheckOutput { results, counterexample }
}

fn entry(name: &str, result: CheckResult) -> (String, CheckerResult) {
    (name.to_owned(), CheckerResult::new(result, Duration::ZERO))
}

/// Adds what the course of a run shows: crashes, missing phases, too little service.
fn check_run(
    input: &CheckInput<'_>,
    log: &NemesisLog,
    checker_results: &mut CheckerResults,
    coverage: &mut Coverage,
) {
    let mut found: Vec<_> = check_servers(log).map(|result| entry(SERVERS, result)).into_iter().collect();
    if input.is_run {
        let unknown = |reason| entry(RUN, CheckResult::unknown("phases", reason));
        let unfinished = incomplete_reason(log, &input.plan);
        let omitted =
            unfinished.is_none().then(|| untested_reason(input.history, log, &input.plan)).flatten();
        found.extend(unfinished.map(unknown));
        if let Some(service) = Service::of(input.history, log, &input.demands, &input.plan) {
            service.refine(coverage);
            found.push(entry(SERVICE, service.judgement()));
        }
        found.extend(omitted.map(unknown));
    }
    // The first doubt becomes the reason of the verdict, and these are the causes of the checkers' doubts.
    let first_unknown = checker_results.0.iter().position(|(_, result)| result.verdict == Verdict::Unknown);
    let at = first_unknown.unwrap_or(checker_results.0.len());
    checker_results.0.splice(at..at, found);
}

/// Keeps a failure of the harness visible beside a violation, which takes the verdict and the exit code.
pub(crate) fn note_failure(checker_results: &mut CheckerResults, reason: &str) {
    let is_invalid = checker_results.0.iter().any(|(_, result)| result.verdict == Verdict::Invalid);
    if is_invalid && checker_results.0.iter().all(|(name, _)| name != HARNESS) {
        checker_results.0.push(entry(HARNESS, CheckResult::unknown("none", reason)));
    }
}

/// What a run of ours lacks for its history to show that a promise was kept; `None` if nothing.
fn incomplete_reason(log: &NemesisLog, plan: &Json) -> Option<String> {
    if plan.is_null() {
        return Some("there is no plan.json, so it is unknown what the run was to try".to_owned());
    }
    if !log.phases.iter().any(|phase| phase.name == "done") {
        let last = log.phases.last().map_or("before its first phase", |phase| phase.name.as_str());
        return Some(format!("the run did not come to its end; it ended in the phase `{last}`"));
    }
    let Recovery { recovered, reason, .. } = recovery(log);
    recovered.is_none().then(|| {
        let unknown = "whether the system served again after the faults could not be established";
        if reason.is_empty() { unknown.to_owned() } else { format!("{unknown}: {reason}") }
    })
}

/// What a run that reached its end has left untested; `None` if nothing.
fn untested_reason(history: &History, log: &NemesisLog, plan: &Json) -> Option<String> {
    let settling = log.marks.iter().find(|mark| mark.f == crate::run::execute::SETTLE_EVENT);
    if let Some(missing) = settling.and_then(|mark| mark.value.get("missing")?.as_str()) {
        return Some(format!(
            "the system did not settle, so the final reads may hide lost writes: {missing}"
        ));
    }
    let took_effect = |wanted: &str| {
        let installed = log.attempts.iter().filter(|attempt| attempt.outcome == Outcome::Installed);
        installed
            .into_iter()
            .any(|a| wanted == format!("{}:{}", a.class, a.kind.as_deref().unwrap_or_default()))
    };
    let kinds = plan["fault_kinds"].as_array().into_iter().flatten().filter_map(Json::as_str);
    if let Some(kind) = kinds.into_iter().find(|kind| !took_effect(kind)) {
        return Some(format!("the fault `{kind}` was requested but never took effect"));
    }
    (!has_final_read(history, log)?)
        .then(|| "none of the final reads succeeded, so what became of the writes is unknown".to_owned())
}

/// Whether a final read succeeded; `None` if the run had no such phase.
fn has_final_read(history: &History, log: &NemesisLog) -> Option<bool> {
    let finals = log.phases.iter().find(|phase| phase.name == "final-reads")?;
    let read = history
        .events()
        .skip(finals.position)
        .any(|event| !event.process.is_nemesis() && event.event_type == checkers::EventType::Ok);
    Some(read)
}

/// Whether all replicas ended with the same data, where the system can tell.
fn check_replicas(history: &History, log: &NemesisLog) -> Option<CheckResult> {
    let mark = log.marks.iter().rev().find(|mark| mark.f == "replicas")?;
    let replicas = serde_json::json!(mark.value);
    let replicas = replicas.as_object()?;
    let digest = |replica: &Json| replica["digest"].as_str().map(str::to_owned);
    let digests: Vec<(&String, String)> =
        replicas.iter().filter_map(|(node, replica)| Some((node, digest(replica)?))).collect();
    let first = digests.first();
    let differs = digests.iter().find(|(_, digest)| first.is_some_and(|(_, other)| other != digest));
    let result = match (first, differs) {
        (Some((one, here)), Some((other, there))) => {
            let sentence =
                format!("{one} and {other} hold different data when all is over: {here} against {there}");
            let finding = Finding::new(history, "diverged", sentence, &[]);
            CheckResult::invalid("digests", vec![Evidence::Finding(finding)])
        }
        _ => match replicas.iter().find(|(_, replica)| digest(replica).is_none()) {
            Some((node, replica)) => {
                let why = replica["missing"].as_str().unwrap_or("it does not tell");
                CheckResult::unknown("digests", format!("what {node} holds is unknown: {why}"))
            }
            None => CheckResult::valid("digests"),
        },
    };
    Some(result.with("replicas", replicas))
}

/// A server that dies without our doing breaks no promise that the checkers know; but a run in
/// which one did is not `valid`. A fault in force may be a reason to die, such as a full disk.
fn check_servers(log: &NemesisLog) -> Option<CheckResult> {
    let crashes: Vec<_> = log.crashes.iter().filter(|crash| crash.excuse.is_none()).collect();
    let first = crashes.first()?;
    let others = match crashes.len() {
        1 => String::new(),
        n => format!(", and {} more such ends", n - 1),
    };
    let reason = format!("the server of {} died by itself ({}){others}", first.node, first.status);
    let crashes: Vec<Json> = crashes
        .iter()
        .map(|crash| serde_json::json!({"node": crash.node, "status": crash.status, "log_tail": crash.log_tail}))
        .collect();
    Some(CheckResult::unknown("exit status", reason).with("crashes", crashes))
}

/// What the run recorded of the recovery.
fn recovery(log: &NemesisLog) -> Recovery {
    let Some(mark) = log.marks.iter().rev().find(|mark| mark.f == "recovery") else {
        return Recovery::default();
    };
    // The value was made from JSON, and has this shape in every run of ours.
    serde_json::to_value(&mark.value).and_then(serde_json::from_value).unwrap_or_else(|_| Recovery {
        reason: "the record of the recovery is unreadable".to_owned(),
        ..Recovery::default()
    })
}

#[cfg(test)]
mod tests {
    use checkers::jsonl::{self, TornTail};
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
        let history = jsonl::read(lines.as_bytes(), TornTail::Refuse).unwrap().history;
        check_history(CheckInput {
            history: &history,
            checkers: vec![Box::new(SetFull::default())],
            demands: Demands::of_file(),
            is_run: true,
            trouble: Trouble::None,
            limit: Duration::from_secs(60),
            plan: serde_json::json!({"faults": ["kill"], "fault_kinds": ["kill:one"]}),
            seed: None,
        })
        .results
    }

    /// The lines of a run without those that have `what`.
    fn without(what: &str) -> String {
        COMPLETE_RUN
            .lines()
            .filter(|line| !line.contains(what))
            .fold(String::new(), |text, line| text + line + "\n")
    }

    #[test]
    fn replicas_that_hold_different_data_are_a_violation_and_one_that_does_not_tell_is_a_doubt() {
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
    fn a_violation_outlasts_a_failure_of_the_harness_only_if_it_was_proven_before() {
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
    fn a_run_that_lacks_a_part_is_unknown_and_says_which() {
        assert_eq!(checked(COMPLETE_RUN).verdict, Verdict::Valid, "{}", checked(COMPLETE_RUN).reason);
        for (lines, reason) in [
            (without("done"), "the run did not come to its end; it ended in the phase `final-reads`"),
            (
                without("\"recovery\""),
                "whether the system served again after the faults could not be established",
            ),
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
                results.checkers.0.iter().find(|(name, _)| name == RUN).map(|(_, result)| &result.reason);
            assert!(run.is_some_and(|actual| actual.contains(reason)), "{run:?}\nshould say\n{reason}");
        }
    }
}
