//! The `jobs` checker: its sentences, and a comparison with the literal definitions on small random histories.

use std::collections::BTreeSet;
use std::time::Duration;

use checkers::internal::{JobEvent, JobPromise, JobState, Jobs, Particulars, Standing};
use checkers::{Budget, CheckResult, Checker, History, OpStatus, Value, Verdict};

use super::oracle::{Op, operations};
use super::{problems, rounds, script};
use crate::simulate::Random;

use JobPromise::{AtLeastOnce, AtMostOnce, OneEffect};
use JobState::{Aborted, Died, Done, Failed, Skipped, Started};

/// Builds a history from steps such as `ok 1` (a submission of job 1), `started 1 7` (attempt 7 at job 1, on the
/// node `w7`) and `pending [1]`. Each event takes 100 ms.
fn history(steps: &str) -> History {
    let mut lines = Vec::new();
    for (process, step) in steps.split_terminator("; ").enumerate() {
        match step.split(' ').collect::<Vec<_>>()[..] {
            [f @ ("pending" | "effects"), ids] => {
                lines.push(format!("{process} invoke {f}"));
                lines.push(format!("{process} ok {f} {ids}"));
            }
            ["test-over", is_over] => {
                lines.push(format!(r#"nemesis info worker-test {{"is_over":{is_over}}}"#))
            }
            [outcome, job] => {
                lines.push(format!("{process} invoke submit {job}"));
                lines.push(format!("{process} {outcome} submit {job}"));
            }
            [state, job, attempt] => lines.push(report(state, job, attempt)),
            _ => panic!("{step}"),
        }
    }
    timed(&lines)
}

fn report(state: &str, job: impl std::fmt::Display, attempt: impl std::fmt::Display) -> String {
    format!(r#"nemesis info job {{"job":{job},"attempt":{attempt},"node":"w{attempt}","state":"{state}"}}"#)
}

fn timed(lines: &[String]) -> History {
    let lines = lines.iter().enumerate().map(|(at, line)| format!("{line} +{}\n", 100 * at));
    script(&lines.collect::<String>())
}

fn under(promise: JobPromise) -> Jobs {
    Jobs { promise, ..Jobs::default() }
}

fn check(checker: Jobs, steps: &str) -> CheckResult {
    checker.check(&history(steps), &Budget::default())
}

#[test]
fn each_sentence_names_the_job_the_workers_and_the_times() {
    let other = "ok 2; started 2 9; done 2 9";
    let late = Jobs { deadline: Some(Duration::from_millis(150)), ..Jobs::default() };
    for (checker, steps, anomaly, sentence) in [
        (
            under(AtLeastOnce),
            format!("ok 1; {other}; pending []"),
            "lost-job",
            "job 1 was acknowledged at 0.100 s, but no worker started it; the broker no longer has it",
        ),
        (
            under(AtLeastOnce),
            "pending []; ok 1; started 1 1; died 1 1".to_owned(),
            "lost-job",
            "job 1 was acknowledged at 0.300 s, but never finished: its last attempt started on w1 at 0.400 s and \
             had died by 0.500 s",
        ),
        (
            under(OneEffect),
            "ok 1; started 1 1; died 1 1; started 1 2; skipped 1 2; effects []".to_owned(),
            "lost-job",
            "job 1 was acknowledged at 0.100 s, but `effects` does not list it, although an attempt started on w2 at \
             0.400 s and skipped it at 0.500 s",
        ),
        (
            under(OneEffect),
            "ok 1; started 1 1; died 1 1; started 1 2; done 1 2; effects [1,1]".to_owned(),
            "job-ran-twice",
            "`effects` lists job 1 2 times: it started on w1 at 0.200 s and again on w2 at 0.400 s; the first attempt \
             had died by 0.300 s",
        ),
        (
            under(AtLeastOnce),
            "ok 1; started 1 1; skipped 1 1".to_owned(),
            "lost-job",
            "job 1 was acknowledged at 0.100 s, but never had its effect: every attempt that got to its work skipped \
             it, the last on w1 at 0.300 s",
        ),
        (
            under(OneEffect),
            "ok 1; started 1 1; aborted 1 1; started 1 2; skipped 1 2".to_owned(),
            "lost-job",
            "job 1 was acknowledged at 0.100 s, but never had its effect: every attempt that got to its work skipped \
             it, the last on w2 at 0.500 s",
        ),
        (
            under(AtLeastOnce),
            "ok 1; started 1 1; failed 1 1; pending [1]".to_owned(),
            "stuck-job",
            "job 1 was acknowledged at 0.100 s, but never finished: its last attempt started on w1 at 0.200 s and \
             failed at 0.300 s; the broker still has it",
        ),
        (
            under(AtLeastOnce),
            "ok 1; started 1 1".to_owned(),
            "stuck-job",
            "job 1 was acknowledged at 0.100 s and started on w1 at 0.200 s, but that attempt never ended",
        ),
        (
            late,
            "ok 1; started 1 1; done 1 1".to_owned(),
            "late-job",
            "job 1 was acknowledged at 0.100 s and finished on w1 at 0.300 s, which took 0.200 s; the deadline is \
             0.150 s",
        ),
        (
            under(AtMostOnce),
            "ok 1; started 1 1; started 1 2; died 1 1".to_owned(),
            "job-ran-twice",
            "job 1 started on w1 at 0.200 s and again on w2 at 0.300 s; the first attempt had died by 0.400 s",
        ),
        (
            under(OneEffect),
            "ok 1; started 1 1; done 1 1; ok 1; started 1 2; done 1 2".to_owned(),
            "job-ran-twice",
            "job 1 had its effect twice: on w1 at 0.300 s and on w2 at 0.700 s",
        ),
        (
            under(AtMostOnce),
            "ok 1; started 1 1; started 1 2; done 1 1; done 1 2".to_owned(),
            "concurrent-job",
            "job 1 started on w2 at 0.300 s while w1 was running it, from 0.200 s to 0.400 s",
        ),
        (
            under(AtLeastOnce),
            "fail 1; started 1 1".to_owned(),
            "unexpected-job",
            "job 1 started on w1 at 0.200 s, although its submission failed",
        ),
        (
            under(AtLeastOnce),
            "started 1 1".to_owned(),
            "unexpected-job",
            "job 1 started on w1 at 0.000 s, although no client had submitted it",
        ),
    ] {
        let result = check(checker, &steps);
        assert_eq!(problems(&result), [anomaly], "{steps}");
        assert_eq!(result.reason, sentence);
        let particulars = Particulars::of_each(&result.evidence, &result.details[Particulars::DETAIL]);
        assert_eq!(particulars[0].job, Some(1), "{steps}");
    }
}

#[test]
fn awkward_histories_are_valid() {
    let exclusive = Jobs { exclusive: true, ..Jobs::default() };
    let timed = Jobs { deadline: Some(Duration::from_millis(150)), ..Jobs::default() };
    for (checker, steps) in [
        // A death is recorded late, so it proves no overlap and can follow the skip that it explains.
        (exclusive, "ok 1; started 1 1; started 1 2; done 1 2; died 1 1"),
        (under(OneEffect), "ok 1; started 1 1; started 1 2; skipped 1 2; died 1 1; effects [1]"),
        (exclusive, "ok 1; started 1 1; started 1 2; skipped 1 2; done 1 1"),
        (under(OneEffect), "ok 1; started 1 1; died 1 1; effects [1]"),
        (under(OneEffect), "ok 1; started 1 1; done 1 1; started 1 2; done 1 2; effects [1]"),
        // An earlier run has left the effects of both jobs.
        (
            under(OneEffect),
            "effects [1,2]; ok 1; ok 2; started 1 1; done 1 1; started 2 2; skipped 2 2; effects [1,1,2]",
        ),
        (under(AtLeastOnce), "ok 1; started 1 1; effects []; done 1 1"),
        (timed, "test-over false; ok 1; started 1 1; done 1 1; test-over true"),
        (under(AtLeastOnce), "info 1; info 2; started 2 1; done 2 1; started 2 2; done 2 2; pending [2]"),
        (under(AtMostOnce), "ok 1; ok 2; ok 3; ok 4; started 1 1; done 1 1; started 2 2; pending [3]"),
    ] {
        check(checker, steps).assert_valid();
    }
}

#[test]
fn a_history_without_usable_reports_is_unknown() {
    for (steps, reason) in [
        ("ok 1; pending []", "no worker reported a job"),
        ("info 1; started 1 1; died 1 1", "no job finished"),
        ("ok 1; started 1 1; died 1 1; started 1 2; skipped 1 2", "job 1 may have had no effect"),
        ("ok 1; done 1 1", "ends, but is not running"),
        ("ok 1; started 1 1; started 1 1", "still running"),
        ("ok 1; begun 1 1", "`job` needs"),
        (r#"ok "1"; started 1 1"#, "an integer as the id"),
        (r#"ok 1; started 1 1; pending ["1"]"#, "a list of integers"),
    ] {
        let result = check(Jobs::default(), steps);
        assert!(result.verdict == Verdict::Unknown && result.reason.contains(reason), "{steps}: {result}");
    }
}

#[test]
fn the_details_count_what_the_promise_allows() {
    let steps = "ok 1; ok 2; info 3; fail 4; started 1 1; started 1 2; done 1 1; done 1 2; started 2 3; died 2 3; \
                 started 2 4; done 2 4";
    let result = check(Jobs::default(), steps);
    result.assert_valid();
    for (name, count) in [
        ("submitted_count", 3),
        ("acknowledged_count", 2),
        ("finished_count", 2),
        ("unfinished_count", 0),
        ("repeated_count", 2),
        ("repeated_effect_count", 1),
        ("overlapping_count", 1),
        ("interrupted_count", 1),
        ("slowest_ms", 1200),
    ] {
        assert_eq!(result.details[name], count, "{name}");
    }
}

#[test]
fn a_job_that_repeats_for_ever_is_named() {
    let repeats: String =
        (1..=12).map(|attempt| format!("; started 3 {attempt}; done 3 {attempt}")).collect();
    let result = check(Jobs::default(), &format!("ok 3{repeats}"));
    result.assert_valid();
    assert!(result.details["warning"].as_str().unwrap().starts_with("job 3 ran 12 times"));
}

#[test]
fn a_written_event_is_read_back() {
    for state in [Started, Done, Skipped, Failed, Died, Aborted] {
        let written = JobEvent { job: 17, attempt: 5, node: "worker-1", state };
        let history = script(&format!("nemesis info job {}", serde_json::to_string(&written).unwrap()));
        assert_eq!(JobEvent::read(&history.event(0)), Some(written));
    }
}

const JOBS: u64 = 3;

/// Interleaves submissions, lists and attempts at random. Some of each never end.
fn random_lines(random: &mut Random) -> Vec<String> {
    let mut lines = Vec::new();
    let mut calls: Vec<(u64, &str, String)> = Vec::new();
    let mut running: Vec<(u64, u64)> = Vec::new();
    let mut submitted = Vec::new();
    for number in 0..4 + random.below(24) {
        match random.below(12) {
            0 | 1 => {
                let job = 1 + random.below(JOBS);
                lines.push(format!("{number} invoke submit {job}"));
                calls.push((number, "submit", job.to_string()));
                submitted.push(job);
            }
            2 => {
                let listed: Vec<u64> = (1..=JOBS).filter(|_| random.percent(40)).collect();
                lines.push(format!("{number} invoke pending"));
                calls.push((number, "pending", format!("{listed:?}")));
            }
            11 if !submitted.is_empty() => {
                let listed: Vec<u64> = (0..random.below(4)).map(|_| 1 + random.below(JOBS)).collect();
                lines.push(format!("{number} invoke effects"));
                calls.push((number, "effects", format!("{listed:?}")));
            }
            3..=5 if !calls.is_empty() => {
                let (process, f, answer) = calls.swap_remove(random.below(calls.len() as u64) as usize);
                let outcome = ["ok", "ok", "ok", "ok", "ok", "info", "fail"][random.below(7) as usize];
                lines.push(format!("{process} {outcome} {f} {answer}"));
            }
            6 | 7 if !submitted.is_empty() || random.percent(5) => {
                let job =
                    submitted.get(random.below(submitted.len().max(1) as u64) as usize).map_or(1, |job| *job);
                lines.push(report("started", job, number));
                running.push((job, number));
            }
            _ if !running.is_empty() => {
                let (job, attempt) = running.swap_remove(random.below(running.len() as u64) as usize);
                let end = ["done", "done", "done", "skipped", "failed", "died"][random.below(6) as usize];
                lines.push(report(end, job, attempt));
            }
            _ => {}
        }
    }
    lines
}

#[derive(Clone, Copy, PartialEq)]
struct Attempt {
    start: usize,
    end: usize,
    state: JobState,
}

fn attempts_at(history: &History, job: i64) -> Vec<Attempt> {
    let reports = || history.nemesis().map(|(at, event)| (at, JobEvent::read(&event).unwrap()));
    let starts = reports().filter(|(_, it)| it.job == job && it.state == Started);
    let attempt = |(start, first): (usize, JobEvent<&str>)| {
        let (end, last) = reports().filter(|(_, it)| it.attempt == first.attempt).last().unwrap();
        Attempt { start, end, state: last.state }
    };
    starts.map(attempt).collect()
}

fn lacks_effect_list(history: &History) -> bool {
    let lists = || history.operations().filter(|it| it.invocation.f == "effects");
    lists().next().is_some() && lists().all(|it| it.status() != OpStatus::Ok)
}

struct Defined {
    anomalies: Vec<&'static str>,
    is_finished: bool,
    is_unproven: bool,
}

/// Judges one job by the definitions.
fn by_definition(checker: Jobs, history: &History, job: i64) -> Defined {
    let ops = operations(history);
    let all = attempts_at(history, job);
    let submissions: Vec<&Op> =
        ops.iter().filter(|op| op.may("submit") && op.input == Value::Int(job)).collect();
    let acknowledged = submissions.iter().filter(|op| op.status == OpStatus::Ok).map(|op| op.ret).min();
    let is_listed = ops.iter().rfind(|op| op.ok("pending")).is_some_and(|op| op.list().contains(&job.into()));
    let is_explained =
        |skip: &Attempt| all.iter().any(|it| matches!(it.state, Failed | Died) && it.start < skip.end);
    // The effects of other jobs may be left from an earlier run.
    let is_of_run = !all.is_empty() || ops.iter().any(|op| op.input == Value::Int(job));
    let list = ops.iter().rfind(|op| op.ok("effects") && is_of_run);
    let effects = list.map(|op| op.list().iter().filter(|id| **id == Value::Int(job)).count());
    let claims = || all.iter().filter(|it| it.state == Done || it.state == Skipped && is_explained(it));
    let unlisted = || claims().filter(|it| list.is_none_or(|op| op.call < it.end));
    let is_finished = effects > Some(0) || unlisted().any(|it| it.state == Done);
    let is_unfinished = !is_finished && unlisted().next().is_none();
    let finished = claims().map(|it| it.end).min().filter(|_| !is_unfinished);
    let working =
        || all.iter().filter(|it| it.state == Done || it.state == Failed && checker.promise != OneEffect);
    let overlaps =
        working().any(|first| working().any(|second| first.start < second.start && second.start < first.end));
    let is_missing = checker.promise != AtMostOnce && acknowledged.is_some() && is_unfinished;
    let is_held = is_listed || all.iter().any(|it| it.state == Started);
    let time = |position: usize| Duration::from_nanos(history.event(position).time);
    let is_late = match (acknowledged, finished, checker.deadline) {
        (Some(acknowledged), Some(finished), Some(deadline)) => {
            time(finished) > time(acknowledged) + deadline
        }
        _ => false,
    };
    let ran_twice = match checker.promise {
        AtLeastOnce => false,
        AtMostOnce => (all.len() > 1 || effects > Some(1)) && !overlaps,
        OneEffect => effects.unwrap_or(all.iter().filter(|it| it.state == Done).count()) > 1,
    };
    // A list that was asked for, and is missing, could have refuted these.
    let lacks_list = lacks_effect_list(history);
    let ran_twice = ran_twice && !(lacks_list && checker.promise == OneEffect);
    let may_have_effect = all.iter().any(|it| matches!(it.state, Failed | Died));
    let is_open = all.iter().any(|it| it.state == Started);
    let is_missing = is_missing && (is_open || !lacks_list || !may_have_effect);
    let rules = [
        ("lost-job", is_missing && !is_held),
        ("stuck-job", is_missing && is_held),
        ("late-job", is_late),
        ("job-ran-twice", ran_twice),
        ("concurrent-job", overlaps && (checker.exclusive || checker.promise == AtMostOnce)),
        ("unexpected-job", all.iter().any(|it| submissions.iter().all(|op| op.call > it.start))),
    ];
    Defined {
        anomalies: rules.into_iter().filter(|(_, holds)| *holds).map(|(name, _)| name).collect(),
        is_finished,
        is_unproven: acknowledged.is_some() && !is_finished && !is_unfinished,
    }
}

/// Returns the anomaly and the job of each finding.
fn findings(result: &CheckResult) -> BTreeSet<(String, i64)> {
    let detail = result.details.get(Particulars::DETAIL).cloned().unwrap_or_default();
    let jobs = Particulars::of_each(&result.evidence, &detail).into_iter().map(|it| it.job.unwrap());
    problems(result).into_iter().map(str::to_owned).zip(jobs).collect()
}

#[test]
fn the_checker_agrees_with_the_definitions() {
    let mut seen = BTreeSet::new();
    for seed in 0..rounds() {
        let random = &mut Random(seed);
        let checker = Jobs {
            promise: [AtLeastOnce, AtMostOnce, OneEffect][random.below(3) as usize],
            exclusive: random.percent(30),
            deadline: random.percent(30).then_some(Duration::from_millis(300)),
        };
        let lines = random_lines(random);
        let history = timed(&lines);
        let mut expected = BTreeSet::new();
        let mut has_finished = false;
        let mut has_unproven = false;
        for job in (1..=JOBS as i64).filter(|_| history.nemesis().next().is_some()) {
            let Defined { anomalies, is_finished, is_unproven } = by_definition(checker, &history, job);
            expected.extend(anomalies.into_iter().map(|name| (name.to_owned(), job)));
            has_finished |= is_finished;
            has_unproven |= is_unproven;
        }
        let is_proven = if has_unproven { checker.promise == AtMostOnce } else { has_finished };
        let verdict = match (expected.is_empty(), is_proven && !lacks_effect_list(&history)) {
            (false, _) => Verdict::Invalid,
            (true, true) => Verdict::Valid,
            (true, false) => Verdict::Unknown,
        };
        let result = checker.check(&history, &Budget::default());
        let case = || format!("seed {seed}, {checker:?}:\n{}", lines.join("\n"));
        assert_eq!(findings(&result), expected, "{}", case());
        assert_eq!(result.verdict, verdict, "{}", case());

        // A run may end at an anomaly that is final, so the rest of the history must not remove it.
        let prefix = timed(&lines[..random.below(lines.len() as u64 + 1) as usize]);
        let mut early = findings(&checker.check(&prefix, &Budget::default()));
        early.retain(|(name, _)| Standing::of(name).is_final);
        assert!(early.is_subset(&expected), "{early:?} in {}", case());

        seen.insert(verdict.as_str().to_owned());
        seen.extend(expected.into_iter().map(|(name, _)| name));
    }
    assert_eq!(seen.len(), 9, "some verdict or anomaly never occurred: {seen:?}");
}
