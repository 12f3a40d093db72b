//! Explains the results that have no evidence of a violation.

use checkers::{EventType, Verdict};

use super::faults::{Faults, healed_at, injected};
use super::onset::failing_since;
use super::record::Record;
use super::{Explanation, Outcome, parts};
use crate::account::log_step::LogStep;
use crate::account::reach::Reach;
use crate::evidence::thresholds::asking::PAST_THE_LIMIT;
use crate::judgement::low_service::LowService;
use crate::judgement::rules::coverage::succeeded;
use crate::judgement::rules::{replaced_clients, room, unreadable_lines};
use crate::record::check_results::{CheckerResult, MAIN_ERROR, OUT_OF_TIME, SERVICE};
use crate::record::coverage::CoverageVerdict;
use crate::record::crash_cause::{CrashCause, ProtocolMistake};
use crate::record::early_end::EarlyEnd;
use crate::record::evidence::PROGRAM;
use crate::record::exit_code;
use crate::record::failure_events::FailedUpgradeEvent;
use crate::record::measurements::{LIMITS, LimitStatus, Measurement};
use crate::record::nemesis::Crash;
use crate::record::nemesis::events::{ProofEvent, phase};
use crate::record::recovery_wait::ClientsSeen;
use crate::record::run_results::RunResults;
use crate::record::start_failure::StartFailure;
use crate::record::topology::ConnectionsEvent;
use crate::text::colors::without_colors;
use crate::text::stack_trace::abridged;
use crate::text::words::{clean, duration, later_failure, moment, sentence};

const LOG_LINES: usize = 10;

fn plain(outcome: Outcome, title: &str, text: &str, next_step: Option<&str>) -> Explanation {
    Explanation {
        outcome,
        title: clean(title, 300),
        sentence: sentence(text),
        next_step: next_step.map(sentence),
        ..Explanation::default()
    }
}

pub(super) fn explain(record: &Record<'_>) -> Explanation {
    let results = record.results;
    if results.verdict == Verdict::Invalid {
        plain(Outcome::Violation, "Violation found", &results.reason, None)
    } else if let Some(reason) = results.harness_failure() {
        not_completed(record, reason)
    } else if results.exit_code == exit_code::INTERRUPTED {
        let end = record.history.events().next_back().filter(|_| record.is_run());
        let after = end.map(|event| format!(" after {}", duration(event.time))).unwrap_or_default();
        let next = "Run the command again and let it finish to get a verdict";
        plain(
            Outcome::Interrupted,
            &format!("Interrupted{after}"),
            "No violation was found up to then",
            Some(next),
        )
    } else if let Some(upgrade) = record.log.first().filter(|_| results.stayed_down()) {
        failed_upgrade(record, &upgrade)
    } else if results.stayed_down() {
        not_recovered(record)
    } else if let Some(low) = LowService::of(results) {
        let next = "Look at the errors, and run again with fewer faults or a longer --fault-interval";
        plain(Outcome::Valid, &low.title, &low.sentence, record.is_run().then_some(next))
    } else if results.exit_code == exit_code::VALID {
        // The history of another tool may have faults that Stormglass does not recognize.
        let coverage = &results.coverage;
        let may_hide_faults = !record.is_run() && coverage.faults.iter().all(|fault| fault.installed == 0);
        let reason = if may_hide_faults { succeeded(coverage.operations) } else { coverage.reason.clone() };
        plain(Outcome::Valid, "No violation found", &reason, None)
    } else {
        unknown(record)
    }
}

fn not_completed(record: &Record<'_>, reason: &str) -> Explanation {
    let (title, next) = match record.results.early_end().unwrap_or(EarlyEnd::Harness) {
        EarlyEnd::NotStarted(failure) => return not_started(record, &StartFailure::describing(&failure)),
        EarlyEnd::GeneratorProgram => (
            "The generator program failed",
            "Read generator.log in the run directory, and correct the program",
        ),
        EarlyEnd::Workload => ("The workload failed", "Correct the workload file"),
        EarlyEnd::SimulatedProgram if record.plan.is_simulated() => {
            ("The simulated program failed", "Correct the program, or its command in the target file")
        }
        _ if !record.is_run() => return plain(Outcome::HarnessFailure, "The harness failed", reason, None),
        _ => (
            "The harness failed",
            "Read stormglass.log in the run directory, and check the machine with `stormglass doctor`",
        ),
    };
    plain(Outcome::HarnessFailure, title, reason, Some(next))
}

/// Returns what else went wrong, and is not in the title.
pub(super) fn notes(record: &Record<'_>, outcome: Outcome) -> Vec<String> {
    let results = record.results;
    let mut notes = Vec::new();
    if outcome == Outcome::Valid && record.is_run() {
        let allowing =
            results.checkers.0.iter().filter(|(_, it)| it.details.contains_key("allowed-anomaly-types"));
        notes.extend(allowing.map(|(_, it)| format!("The check {}", it.reason)));
    }
    if outcome == Outcome::Violation {
        notes.extend(results.stopped_at_proof().then(|| early_end(record)));
        if results.exit_code == exit_code::INTERRUPTED {
            notes.push("The run was interrupted, and the violation is in the recorded part".to_owned());
        }
        notes.extend(results.harness_failure().map(later_failure));
    }
    if outcome != Outcome::NotRecovered && results.recovery.recovered == Some(false) {
        let state = match results.stayed_down() {
            true => "The system also did not recover",
            false => "The failures lasted until the end of the run",
        };
        notes.push(format!("{state}. {}", sentence(&results.recovery.reason)));
    }
    if !matches!(outcome, Outcome::Unknown | Outcome::NotStarted) {
        notes.extend(crash(record).map(|crash @ Crash { node, time, status, .. }| {
            match crash.cause(record.history) {
                CrashCause::Mistake(mistake) => {
                    format!("At {}, the program on {node} {mistake}", moment(*time))
                }
                _ => format!("{} crashed unexpectedly at {} ({status})", crash.who(), moment(*time)),
            }
        }));
    }
    notes.extend(parts::note_on_tests(record));
    notes.iter().map(|note| sentence(note)).collect()
}

fn early_end(record: &Record<'_>) -> String {
    let load = record.log.phases.iter().find(|it| it.name == phase::LOAD);
    let proof = record.log.marks_of::<ProofEvent>().next();
    let after = load.zip(proof).map(|(load, proof)| duration(proof.time.saturating_sub(load.time)));
    let after = after.map(|time| format!(", after {time} of load")).unwrap_or_default();
    format!(
        "The run stopped at a violation{after}; `--keep-going` shows the full extent and whether the damage lasts"
    )
}

fn crash<'a>(record: &Record<'a>) -> Option<&'a Crash> {
    record.log.crashes.iter().find(|crash| crash.excuse.is_none())
}

impl Explanation {
    /// Says where `log_tail` comes from.
    pub(crate) fn log_name(&self) -> &'static str {
        if self.outcome == Outcome::Unknown && self.node.is_none() {
            "program's standard error"
        } else {
            "server's log"
        }
    }
}

fn tail(lines: &[impl AsRef<str>]) -> Vec<String> {
    let lines = abridged(&lines.iter().map(AsRef::as_ref).collect::<Vec<_>>());
    let last = &lines[lines.len().saturating_sub(LOG_LINES)..];
    last.iter().map(|line| clean(&without_colors(line).replace('\t', " "), 300)).collect()
}

fn not_started(record: &Record<'_>, failure: &StartFailure) -> Explanation {
    let next = match (&failure.node, &failure.log) {
        (_, Some(log)) if record.plan.is_maelstrom() => {
            let has_topology = record.plan.workload == "broadcast";
            let topology = if has_topology { ", and then `topology` with `topology_ok`" } else { "" };
            format!("Read {log}, and make the program answer `init` with `init_ok`{topology}")
        }
        (_, Some(log)) if record.plan.is_simulated() && !failure.log_tail.is_empty() => {
            format!("Read {log}, and correct the code or the option that its last lines name")
        }
        (_, Some(log)) if !failure.log_tail.is_empty() => {
            format!("Read {log}, and correct the server's command or configuration")
        }
        (_, Some(_)) => "Check the server's command, and the address and port on which it listens".to_owned(),
        (Some(_), None) => "Check that the server's program is installed on the node".to_owned(),
        (None, None) => "check how the servers find each other".to_owned(),
    };
    let empty = if failure.log.is_some() && failure.log_tail.is_empty() { " Its log is empty." } else { "" };
    let mut explanation = Explanation {
        extent: Some("Nothing was tested: no operation ran and no fault was injected.".to_owned()),
        node: failure.node.as_ref().map(|node| record.shown(node)),
        log_tail: tail(&failure.log_tail),
        ..plain(Outcome::NotStarted, &failure.title, &format!("{}{empty}", failure.sentence), Some(&next))
    };
    if failure.node.is_none() && failure.log.is_none() {
        explanation.advise_reading(LogStep { then: Some(next), ..LogStep::default() });
    }
    explanation
}

fn failed_upgrade(record: &Record<'_>, upgrade: &FailedUpgradeEvent) -> Explanation {
    let node = record.shown(&upgrade.node);
    let title = format!("Failed upgrade: {node} does not run with {}", upgrade.options.join(" and "));
    let text = "It did not work again after its restart, also not when all other faults were healed";
    let crash = record.log.crashes.iter().rfind(|crash| crash.node == upgrade.node);
    let log: Vec<String> = crash.iter().flat_map(|crash| crash.log_tail.lines()).map(str::to_owned).collect();
    let then = "check whether the new version or setting accepts the data and the peers of the old one";
    let next = LogStep { nodes: vec![node.clone()], part: String::new(), then: Some(then.to_owned()) };
    Explanation {
        node: Some(node),
        time: crash.map(|crash| crash.time),
        log_tail: tail(&log),
        ..plain(Outcome::NotRecovered, &title, text, None)
    }
    .reading(next)
}

pub(super) fn not_recovered(record: &Record<'_>) -> Explanation {
    let mut general = still_unavailable(record);
    general.notes.extend(note_on_long_wait(record));
    general.notes.extend(parts::notes_on_connections(record));
    match record.log.first() {
        Some(part) => parts::name_stuck(record, &part, general),
        None => parts::name_unrecovered(record, general),
    }
}

/// Without this note, a wait that is longer than the user's limit looks like an ignored flag.
fn note_on_long_wait(record: &Record<'_>) -> Option<String> {
    let limit = record.plan.recovery_limit_ms?.saturating_mul(1_000_000);
    let waited = record.results.recovery.seconds? * 1e9;
    let is_long = waited >= limit.saturating_add(PAST_THE_LIMIT) as f64;
    is_long.then(|| {
        format!(
            "The run waited past --recovery-limit ({}) to see whether the failures went on.",
            duration(limit)
        )
    })
}

fn still_unavailable(record: &Record<'_>) -> Explanation {
    let results = record.results;
    let began = record.log.phases.iter().find(|it| it.name == phase::RECOVERY).map(|it| it.time);
    let last_ok = record.history.events().rfind(|it| it.event_type == EventType::Ok).map(|it| it.time);
    let down_since = last_ok.filter(|time| Some(*time) < began);
    // A server that later served clients again is not why they failed.
    let restart = injected(record).filter(|it| healed_at(it).is_none()).find_map(|it| {
        let failure = it.heal.as_ref()?.not_started()?;
        let mut later = record.history.events().skip(it.heal.as_ref()?.position);
        let node = failure.node.as_deref();
        let served = later.any(|it| it.event_type == EventType::Ok && it.node.map(|it| it.as_str()) == node);
        (!served).then_some(failure)
    });
    let onset = down_since.or_else(|| failing_since(record, None));
    let time = onset.or(began);
    let faults = time.map(|time| Faults::leading_to(record, time)).unwrap_or_default();
    let after = faults.phrase_after(record).map(|phrase| format!(" {phrase}"));
    let waited = results.recovery.seconds.map(|it| format!(" after a wait of {it:.1} s")).unwrap_or_default();
    let has_served_since = last_ok.is_some() && down_since.is_none();
    let state = if has_served_since { "still worked only in part" } else { "was still unavailable" };
    let text = format!("It {state}{waited} at the end of the run. {}", sentence(&results.recovery.reason));
    let node = restart.as_ref().and_then(|it| it.node.as_ref()).map(|node| record.shown(node));
    let since = time.map(|time| format!(" from {} on", record.in_logs(time))).unwrap_or_default();
    let next = match &node {
        Some(node) => LogStep {
            nodes: vec![node.clone()],
            part: format!("{since} to see why its server did not restart"),
            then: None,
        },
        None => {
            let then = match ConnectionsEvent::of(record.log).fronts.is_empty() {
                true => "look at the errors. If the system only needs more time, raise --recovery-limit",
                false => {
                    "check where the balancer or proxy leads, also for connections that were open before"
                }
            };
            LogStep { nodes: Vec::new(), part: since, then: Some(then.to_owned()) }
        }
    };
    let safety = match results.verdict {
        Verdict::Valid => "No violation was found".to_owned(),
        _ => format!(
            "Consistency is unknown: {}",
            doubt(results).map_or(results.coverage.reason.as_str(), |(_, why)| why)
        ),
    };
    Explanation {
        extent: down_since.map(|time| format!("No operation succeeded after {}.", moment(time))),
        fault_sentence: faults.sentence(record, time),
        notes: [Some(sentence(&safety)), servers_error(results)].into_iter().flatten().collect(),
        node,
        time,
        faults: faults.listed(record),
        log_tail: restart.map(|it| tail(&it.log_tail)).unwrap_or_default(),
        ..plain(
            Outcome::NotRecovered,
            &format!("The system did not recover{}", after.unwrap_or_default()),
            &text,
            None,
        )
    }
    .reading(next)
}

/// Names the error that [`clarify`](crate::account::overview::clarify) has found.
fn servers_error(results: &RunResults) -> Option<String> {
    let error = results.checker(SERVICE)?.details.get(MAIN_ERROR)?.as_str()?;
    Some(sentence(&format!("Operations failed with: {error}.")))
}

/// Returns the first checker that could not decide, and its reason.
fn doubt(results: &RunResults) -> Option<(&str, &str)> {
    let (name, result) = results.checkers.0.iter().find(|(_, it)| it.verdict == Verdict::Unknown)?;
    Some((name, &result.reason))
}

fn has_unproven_jobs(result: &CheckerResult) -> bool {
    result.details.get("unproven_count").is_some_and(|count| *count != 0)
}

/// Suggests a partition between two roles, if those within one role met no traffic.
fn other_links(record: &Record<'_>) -> Option<String> {
    let partitions = record.results.coverage.faults.iter().find(|fault| fault.class == "partition")?;
    let unbroken = Reach::of(record.log, &record.plan).never_broken;
    let caller = record.plan.roles.iter().find(|role| !unbroken.contains(&role.name))?;
    let called = unbroken.first().filter(|_| partitions.installed == 0 && partitions.skipped > 0)?;
    let place = format!("{}+{called}", caller.name);
    Some(format!("Cut links that carry traffic, as with --faults kill,pause,partition@{}", clean(&place, 80)))
}

fn unknown(record: &Record<'_>) -> Explanation {
    const MORE_LOAD: &str =
        "Look at the coverage and the errors, and run again with a longer --time-limit or other --faults";
    let results = record.results;
    let checker = doubt(results).map(|(name, _)| name);
    let prefix = checker
        .map_or("No violation found, but coverage was insufficient: ".to_owned(), |it| format!("{it}: "));
    let prefixes = [prefix.as_str(), "There is no verdict: "];
    let text = prefixes.iter().find_map(|it| results.reason.strip_prefix(it)).unwrap_or(&results.reason);
    if let Some(crash) = crash(record) {
        let (node, time) = (record.shown(&crash.node), crash.time);
        let faults = Faults::around(record, time, time, time);
        let (title, text, remedy) = match crash.cause(record.history) {
            CrashCause::Mistake(ProtocolMistake { what, text, remedy }) => {
                (format!("No verdict: {node} {what}"), format!("The program on {node} {text}"), Some(remedy))
            }
            _ if crash.is_of_client() => (
                format!("No verdict: {node} crashed"),
                text.to_owned(),
                Some(parts::CORRECT_CLIENT.to_owned()),
            ),
            _ => (format!("No verdict: the server on {node} crashed"), text.to_owned(), None),
        };
        let log =
            LogStep { nodes: vec![node.clone()], part: format!(" before {}", moment(time)), then: None };
        let explanation = Explanation {
            fault_sentence: faults.sentence(record, Some(time)),
            node: (!crash.is_of_client()).then_some(node),
            time: Some(time),
            faults: faults.listed(record),
            log_tail: tail(&crash.log_tail.lines().collect::<Vec<_>>()),
            ..plain(Outcome::Unknown, &title, &text, remedy.as_deref())
        };
        return if remedy.is_some() { explanation } else { explanation.reading(log) };
    }
    if let Some(lines) = unreadable_lines::check(record.history, record.log) {
        let next = "Let the client print only its answers on standard output, and all else on standard error";
        let title = "No verdict: the client program broke its protocol";
        return plain(Outcome::Unknown, title, &lines.reason, Some(next));
    }
    let undecided = format!("No verdict: the checker {} could not decide", checker.unwrap_or_default());
    let program = checker.and_then(|name| results.checker(name)).filter(|it| it.algorithm == PROGRAM);
    if let Some(program) = program {
        let lines = program.details.get("stderr").and_then(serde_json::Value::as_array);
        let next = "Correct the program, and run `stormglass check` with --workload on the same history";
        let next = lines.map(|_| next);
        let lines: Vec<&str> = lines.into_iter().flatten().filter_map(serde_json::Value::as_str).collect();
        return Explanation { log_tail: tail(&lines), ..plain(Outcome::Unknown, &undecided, text, next) };
    }
    // More load cannot make up for a fault that this backend or machine does not have.
    let lacks_fault = !record.plan.impossible.is_empty()
        && results.coverage.faults.iter().any(|fault| fault.requested && fault.installed == 0);
    let other_links = other_links(record);
    let more_load = match (lacks_fault, record.plan.is_simulated()) {
        (true, true) => "Remove the unavailable fault from --faults, or use real nodes",
        (true, false) => "Remove the unavailable fault from --faults, or follow `stormglass doctor`",
        (false, _) => other_links.as_deref().unwrap_or(MORE_LOAD),
    };
    let seen = ClientsSeen::of(record.log).unwrap_or_default();
    let has_standbys = !seen.standbys.is_empty() && results.recovery.recovered.is_none();
    let fewer_clients =
        seen.served_after_shedding.map(|count| format!("Run again with --concurrency {count}"));
    // Malformed answers also make the final reads fail, and are then the cause.
    let has_malformed_answers = results.checker("clients").is_some_and(|it| it.verdict == Verdict::Unknown);
    let cause = if checker == Some("run") && has_malformed_answers { Some("clients") } else { checker };
    let (title, next) = match cause {
        Some("servers") => {
            return plain(Outcome::Unknown, "No verdict: a server crashed", text, None)
                .reading(LogStep::default());
        }
        Some("clients") => (
            "No verdict: an answer was corrupt or malformed",
            Some("If the server sent this, check where its data was damaged. Otherwise correct the client"),
        ),
        Some(name) if results.checker(name).is_some_and(has_unproven_jobs) => {
            ("No verdict: the reports of the workers leave jobs in doubt", None)
        }
        Some(room::NAME) => (
            "No verdict: a server had too little room",
            Some("Give the server more room before you run again"),
        ),
        Some("service") => ("No verdict: too few operations succeeded", Some(MORE_LOAD)),
        Some(LIMITS) if Measurement::all(results).iter().all(|it| it.status != LimitStatus::Stalled) => {
            ("No verdict: a limit on availability may be broken", None)
        }
        Some(LIMITS) => (
            "No verdict: the harness was stalled while a limit was exceeded",
            Some("Run again on a machine with less other load, or with a lower --rate"),
        ),
        Some("run") if replaced_clients::check(record.log).is_some() => (
            "No verdict: a client stayed broken until it was replaced",
            Some(
                "Declare `reconnects` in the client: true to test the library, or false if the application replaces \
                 the object after an error",
            ),
        ),
        Some("run") if fewer_clients.is_some() => {
            ("No verdict: the system shed load", fewer_clients.as_deref())
        }
        Some("run") if has_standbys => (
            "No verdict: a node may be a standby",
            Some("Set `anywhere = true` in `[client]`, and list the standby's status under `elsewhere`"),
        ),
        Some("run") => (
            "No verdict: the test was incomplete",
            Some(if lacks_fault { more_load } else { "Look at the coverage and the errors, and run again" }),
        ),
        Some(name) if results.checker(name).is_some_and(|it| it.details.contains_key(OUT_OF_TIME)) => {
            (undecided.as_str(), Some("Run `stormglass check` on this run with a longer --check-limit"))
        }
        Some(_) => (undecided.as_str(), Some("Look at the checker's details and the errors, and run again")),
        None if results.checkers.0.is_empty() => ("No verdict: the history was not checked", None),
        None if results.coverage.verdict == CoverageVerdict::Thin => {
            ("No violation found, but coverage was insufficient", Some(more_load))
        }
        None => ("No verdict", None),
    };
    plain(Outcome::Unknown, title, text, next.filter(|_| record.is_run()))
}
