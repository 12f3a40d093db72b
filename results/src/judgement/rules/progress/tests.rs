use serde_json::json;

use super::*;
use crate::evidence::thresholds::SECOND;
use crate::testing::history;

fn nemesis(second: u64, f: &str, value: &Json, outcome: &str) -> Json {
    json!({"time": second * SECOND, "process": "nemesis", "type": "info", "f": f, "value": value, "outcome": outcome})
}

/// Returns the events of a fault whose heal starts at `to` and takes one second.
fn fault(class: &str, from: u64, to: u64, mut value: Json) -> Vec<Json> {
    value["action"] = json!("install");
    let heal = json!({"action": "heal", "began": to * SECOND});
    vec![nemesis(from, class, &value, "installed"), nemesis(to + 1, class, &heal, "healed")]
}

fn kill(from: u64, to: u64, nodes: &[&str]) -> Vec<Json> {
    fault("kill", from, to, json!({"nodes": nodes}))
}

/// Builds a load with one operation per second: `w` is a write, `r` a read, `-` a rejected write and `x`
/// is `other`.
fn run_with(other: (&str, Json), seconds: &str, faults: &[Vec<Json>]) -> Service {
    let mut events = vec![nemesis(0, "phase", &json!({"phase": "load"}), "")];
    events.push(nemesis(seconds.len() as u64, "phase", &json!({"phase": "recovery"}), ""));
    events.extend(faults.concat());
    // The extra write falls into the recovery phase and must not count.
    for (second, letter) in (0..).zip(seconds.chars().chain(['w'])) {
        let (f, value) = match letter {
            'r' => ("read", Json::Null),
            'x' => other.clone(),
            _ => ("write", json!(1)),
        };
        let event = |ns: u64, kind| json!({"time": second * SECOND + ns, "process": 0, "type": kind, "f": f, "value": value});
        let mut completion = event(2, if letter == '-' { "fail" } else { "ok" });
        if letter == '-' {
            completion["error"] = json!("OOM");
        }
        events.extend([event(1, "invoke"), completion]);
    }
    events.sort_by_key(|event| event["time"].as_u64());
    let history = history(&events.iter().map(Json::to_string).collect::<Vec<_>>().join("\n"));
    let (requirements, plan) =
        (Requirements::of_run(["kill", "partition", "pause"]), json!({"nodes": ["n1", "n2", "n3"]}));
    Service::of(&history, &NemesisLog::of(&history), &requirements, &plan).unwrap()
}

fn run(seconds: &str, faults: &[Vec<Json>]) -> Service {
    run_with(("", Json::Null), seconds, faults)
}

#[test]
fn faults_must_hit_a_working_system() {
    let (one, two) = (&["n1"][..], &["n1", "n2"][..]);
    let cut = |partition: Json| fault("partition", 1, 7, json!({"grudge": partition}));
    let pause = |from, to| fault("pause", from, to, json!({"nodes": ["n2"]}));
    let leads = |second, node: &str| vec![nemesis(second, "primaries", &json!({node: 1}), "")];
    let mostly_rejected = format!("w{}", "-".repeat(200));
    let table = [
        ("wwww", vec![], None),
        ("r-r-", vec![], Some("no change succeeded during the load (most frequent error: OOM)")),
        (mostly_rejected.as_str(), vec![], Some("only 1 of 201 changes")),
        ("-ww-", vec![kill(1, 3, one)], None),
        ("----ww", vec![kill(1, 3, two)], Some("before the first fault or while")),
        ("wrrr--", vec![kill(1, 3, two)], Some("between the first fault and the end")),
        ("w------w", vec![kill(1, 7, two)], None),
        ("w---w", vec![kill(1, 4, one)], None),
        ("w---w", vec![leads(0, "n1"), kill(1, 4, one), leads(2, "n3")], Some("a new primary for 2.00 s")),
        ("w--ww", vec![leads(0, "n1"), kill(1, 4, one), leads(2, "n3")], None),
        ("w----w", vec![leads(0, "n1"), kill(1, 5, one), leads(4, "n3")], None),
        ("w---w", vec![leads(0, "n1"), kill(1, 4, two), leads(2, "n3")], None),
        ("ww", vec![kill(1, 1, one)], None),
        ("w-r-r--w", vec![kill(1, 7, one)], Some("untouched for 6.0 s")),
        ("w----ww----w", vec![kill(1, 5, one), kill(7, 11, one)], Some("untouched for 8.0 s")),
        ("w------w", vec![kill(1, 7, one), pause(1, 7)], None),
        ("w------w", vec![cut(json!({"n1": ["n2", "n3"], "n2": ["n1"]}))], Some("untouched")),
        ("w------w", vec![cut(json!({"clients": ["n1", "n2", "n3"]}))], None),
        ("www--", vec![kill(1, 2, one), pause(3, 5)], None),
        ("ww----------", vec![kill(1, 2, one), pause(9, 10)], Some("`pause` tested nothing")),
    ];
    for (seconds, faults, expected) in table {
        let shortfall = run(seconds, &faults).shortfall;
        let fits = expected.map_or(shortfall.is_none(), |part| {
            shortfall.as_ref().is_some_and(|shortfall| shortfall.contains(part))
        });
        assert!(fits, "{seconds} {faults:?}: {shortfall:?}, not {expected:?}");
    }
}

#[test]
fn successes_are_counted_by_class_and_not_during_healing() {
    let service = run("wwrwww", &[kill(1, 3, &["n1"]), fault("pause", 2, 4, json!({"nodes": ["n2"]}))]);
    assert_eq!(
        json!(service.check_result().details),
        json!({
            "progress": 5,
            "conflicts": 0,
            "load": {"ok": 6, "changes": 5},
            "load_span": [0, 6 * SECOND],
            "under_faults": {"ok": 3, "changes": 2},
            "by_fault": {"kill": {"ok": 2, "changes": 1}, "pause": {"ok": 2, "changes": 1}},
        })
    );
}

#[test]
fn a_fault_is_dated_from_its_start_but_tests_only_from_its_confirmation() {
    let mut slow = kill(3, 5, &["n1"]);
    slow[0]["value"]["began"] = json!(SECOND);
    slow[0]["evidence"] = json!({"confirmed_after_ms": 2000});
    assert_eq!(NemesisLog::of(&history(&slow[0].to_string())).attempts[0].time, SECOND);
    assert_eq!(run("wwwwww", &[slow]).under_faults.ok, 2);
}

#[test]
fn a_lock_service_works_while_it_grants_refuses_or_is_held() {
    let seconds = |operations: &[(u64, u32, &str, &str, &str)]| {
        let mut events = vec![nemesis(0, "phase", &json!({"phase": "load"}), "")];
        for &(second, process, f, kind, error) in operations {
            let event = |kind| json!({"time": second * SECOND, "process": process, "type": kind, "f": f, "value": {"lease_ms": 3000}});
            let mut completion = event(kind);
            completion["error"] = json!(error);
            events.extend([event("invoke"), completion]);
        }
        let history = history(&events.iter().map(Json::to_string).collect::<Vec<_>>().join("\n"));
        let service = Service::of(&history, &NemesisLog::of(&history), &Requirements::of_file(), &Json::Null);
        service.unwrap().lock_seconds
    };
    let (grant, release) = ((0, 0, "acquire", "ok", ""), |second| (second, 0, "release", "ok", ""));
    let (hang, refusal) = ((9, 1, "acquire", "info", "timeout"), (5, 1, "acquire", "fail", "held"));
    assert_eq!(seconds(&[grant, release(0), (4, 1, "acquire", "fail", "no leader"), hang]), Some(1));
    assert_eq!(seconds(&[grant, release(0), refusal, hang]), Some(2));
    assert_eq!(seconds(&[grant, refusal, release(7), hang]), Some(8));
    assert_eq!(seconds(&[grant, (1, 0, "crash", "info", ""), hang]), Some(5));
    assert_eq!(seconds(&[grant, hang]), Some(10));
    assert_eq!(seconds(&[(0, 0, "write", "ok", "")]), None);
}

#[test]
fn progress_depends_on_workload() {
    for (f, value, counts) in [
        ("txn", json!([["r", "a", null]]), false),
        ("txn", json!([["r", "a", null], ["append", "a", 1]]), true),
        ("dequeue", Json::Null, false),
        ("watch", json!({"from": 1}), false),
        ("acquire", Json::Null, true),
        ("leader", json!({"leader": null, "term": 1}), false),
        ("leader", json!({"leader": "n1", "term": 1}), true),
    ] {
        assert_eq!(run_with((f, value.clone()), "xx", &[]).shortfall.is_none(), counts, "{f} {value}");
    }
}

#[test]
fn coverage_says_that_the_only_server_was_down() {
    let service = Service { hits_single_server: true, ..run("w--w", &[kill(1, 3, &["n1"])]) };
    let mut coverage = Coverage {
        verdict: CoverageVerdict::Sufficient,
        ..Coverage::of(&history(""), &Requirements::of_file())
    };
    service.refine(&mut coverage);
    assert!(coverage.reason.ends_with("because the only server was down."), "{}", coverage.reason);
}

#[test]
fn a_pause_ends_when_kills_have_hit_all_its_nodes() {
    let served_in_pause = |paused: &[&str]| {
        let mut pause = fault("pause", 1, 7, json!({"nodes": paused, "id": 1}));
        pause[1]["value"]["id"] = json!(1);
        pause[1]["evidence"] = json!({"ended_early": [{"node": "n1", "found": "restarted meanwhile"}]});
        run("w---wwwww", &[pause, kill(2, 3, &["n1"])]).by_fault["pause"].ok
    };
    assert_eq!(served_in_pause(&["n1"]), 0);
    assert_eq!(served_in_pause(&["n1", "n2"]), 3);
}
