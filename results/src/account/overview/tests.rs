use checkers::{Event, EventType, Extra, Process, Value};
use serde_json::{Value as Json, json};

use super::*;
use crate::judgement::rules::coverage::Requirements;
use crate::outputs::summary::{Color, Summary};
use crate::record::check_results::{CheckerResults, Recovery};
use crate::record::coverage::Coverage;
use crate::record::early_end::RunError;

const REFUSED: Option<&str> = Some("connection refused");

fn mark(f: &str, value: Json) -> Event {
    Event::new(0, Process::NEMESIS, EventType::Info, f, serde_json::from_value::<Value>(value).unwrap())
}

/// Simulates 20 s with a request every `step` ms. `answer` maps the time in ms, the node and the
/// operation to a latency in ms and an error.
fn simulate<'a>(step: usize, answer: impl Fn(u64, u64, &str) -> (u64, Option<&'a str>)) -> Vec<Event> {
    let mut events = vec![
        mark("wall-clock", json!({"unix_ms": 1_795_222_560_000u64})),
        mark("phase", json!({"phase": "load"})),
    ];
    for node in 1..=3 {
        let (node, address) = (format!("n{node}"), format!("db{node}:6379"));
        events.push(mark(
            "server",
            json!({"node": node, "address": address, "product": "Redis", "version": "8.0.2"}),
        ));
    }
    for (number, ms) in (0u64..).zip((0..20_000).step_by(step)) {
        let (node, f) = (number % 3 + 1, ["read", "write", "cas"][number as usize / 3 % 3]);
        let (latency, error) = answer(ms, node, f);
        let event =
            |ms: u64, kind| Event::new(ms * 1_000_000, Process::client(number).unwrap(), kind, f, Value::Nil);
        events.push(event(ms, EventType::Invoke));
        events.push(Event {
            node: Some(format!("n{node}").as_str().into()),
            extra: error.map(|error| Box::new(Extra { error: Some(error.into()), ..Extra::default() })),
            ..event(ms + latency, if error.is_some() { EventType::Fail } else { EventType::Ok })
        });
    }
    events
}

fn analyze(mut events: Vec<Event>) -> (RunResults, Overview) {
    events.sort_by_key(|event| event.time);
    let history = History::new(events).unwrap();
    let coverage = Coverage::of(&history, &Requirements::of_file());
    let recovery = Recovery { recovered: Some(true), seconds: Some(0.0), reason: String::new() };
    let mut results = RunResults::new(CheckerResults::default(), coverage, recovery, &RunError::None);
    clarify(&mut results, &history, &NemesisLog::of(&history));
    let overview = Overview::of(&results, &history);
    (results, overview)
}

/// Returns the outages with their times in whole seconds.
fn outages(step: usize, error: impl Fn(u64, u64, &str) -> Option<&'static str>) -> Vec<String> {
    let (_, overview) = analyze(simulate(step, |ms, node, f| (1, error(ms / 1000, node, f))));
    let line =
        |it: &Outage| format!("{:.0}-{:.0} {}", it.from as f64 / 1e9, it.to as f64 / 1e9, it.affected());
    overview.outages.iter().map(line).collect()
}

#[test]
fn each_outage_is_listed_once_with_its_scope() {
    for step in [5, 60] {
        let during = |is_hit: fn(u64, &str) -> bool| {
            outages(step, |second, node, f| ((5..9).contains(&second) && is_hit(node, f)).then_some("ERR no"))
        };
        assert_eq!(during(|_, _| true), ["5-9 all operations"]);
        assert_eq!(during(|node, _| node == 2), ["5-9 all operations on db2:6379"]);
        assert_eq!(during(|_, f| f != "read"), ["5-9 writes"]);
        assert_eq!(during(|_, f| f == "read"), ["5-9 reads"]);
        assert_eq!(during(|_, f| f == "cas"), ["5-9 cas"]);
        assert_eq!(during(|node, f| node == 1 && f != "read"), ["5-9 writes on db1:6379"]);
    }
}

#[test]
fn an_election_is_listed_beside_the_dead_leader() {
    let found = outages(10, |second, node, _| REFUSED.filter(|_| second == 6 || second >= 5 && node == 1));
    assert_eq!(found, ["5-20 all operations on db1:6379", "6-7 all operations"]);
}

#[test]
fn one_failed_read_does_not_extend_an_outage_to_reads() {
    let mut events = simulate(100, |ms, _, _| (1, REFUSED.filter(|_| ms >= 1000)));
    events.retain(|event| event.f != *"read" || event.time < 1_050_000_000);
    assert_eq!(analyze(events).1.outages.iter().map(Outage::affected).collect::<Vec<_>>(), ["writes"]);
}

#[test]
fn two_dead_servers_at_a_low_rate_are_not_a_total_outage() {
    let found = outages(600, |_, node, _| REFUSED.filter(|_| node != 1));
    assert_eq!(found, ["1-19 all operations on db2:6379", "1-19 all operations on db3:6379"]);
}

#[test]
fn idle_time_contention_and_single_failures_are_not_outages() {
    assert_eq!(outages(4000, |_, _, _| None), [""; 0]);
    assert_eq!(outages(4000, |second, _, _| REFUSED.filter(|_| second == 8)), [""; 0]);
    assert_eq!(outages(10, |second, _, _| (second < 3).then_some("the client is still starting")), [""; 0]);
    for error in ["the register does not hold the expected value", "412 \"nope\"", "CAS failed"] {
        assert_eq!(outages(700, |_, _, f| (f == "cas").then_some(error)), [""; 0], "{error}");
    }
}

#[test]
fn a_stall_without_errors_is_an_outage_unless_the_client_was_paused() {
    let (_, overview) =
        analyze(simulate(10, |ms, _, _| (if (5000..8000).contains(&ms) { 8000 - ms } else { 1 }, None)));
    let [outage] = &overview.outages[..] else { panic!("{:?}", overview.outages) };
    assert_eq!((outage.seconds, outage.counts().as_str()), (3.0, "201 delayed"));

    let mut events = simulate(4000, |ms, _, _| (if ms == 4000 { 3000 } else { 1 }, None));
    assert_eq!(analyze(events.clone()).1.outage_count(), 1);
    events.push(Event { time: 5_000_000_000, ..mark("client", json!({"process": 1, "state": "paused"})) });
    assert_eq!(analyze(events).1.outage_count(), 0);
}

#[test]
fn errors_that_differ_only_in_the_request_form_one_group() {
    let errors = [
        "MOVED 11941 db3:6379",
        "MOVED 7 db3:6379",
        "ERR unknown command 'EVAL', with args beginning with: 'a'",
        "ERR unknown command 'EVAL', with args beginning with: 'b'",
        "no response from n1 within 750 ms",
    ];
    let (results, overview) =
        analyze(simulate(1000, |ms, _, _| (1, errors.get(ms as usize / 1000).copied())));
    let expected = [
        "2× read, write: ERR unknown command 'EVAL'",
        "2× read: MOVED 11941 db3:6379",
        "1× write: no response from db1:6379 within 750 ms",
    ];
    assert_eq!(overview.errors.iter().map(ErrorCount::line).collect::<Vec<_>>(), expected);
    assert!(results.reason.ends_with("failed with: ERR unknown command 'EVAL'."), "{}", results.reason);
}

#[test]
fn only_whole_node_names_become_addresses() {
    // Hosts are often called n1 and n2 themselves.
    let addresses: Addresses =
        [("n1", "n2:6379"), ("n2", "n1:6379")].into_iter().map(|(a, b)| (a.into(), b.into())).collect();
    let replaced = addresses.replace("n1: ü (n2), n1→n2.");
    assert_eq!(replaced, "n2:6379: ü (n1:6379), n2:6379→n1:6379.");
    for kept in [&replaced, "n10 an1 n1.example.com db-n1 nodes/n1 kill@n1", ""] {
        assert_eq!(addresses.replace(kept), kept);
    }
}

#[test]
fn summary_shows_the_overview_at_any_width() {
    let error = "NOREPLICAS Not enough good replicas to write.";
    let mut events =
        simulate(10, |ms, _, f| (1, ((5000..9000).contains(&ms) && f != "read").then_some(error)));
    events.push(mark("server", json!({"node": "n3", "product": "Valkey", "version": "9.1.0"})));
    events.push(mark("warning", json!({"text": "n2 evicts keys \u{1b}[2J<b>|"})));
    let (results, overview) = analyze(events);
    let summary = Summary { results: &results, report: None }.with(&overview);
    for width in [40, 80, 100] {
        let text = summary.terminal(Color::Off, width);
        assert!(text.lines().all(|line| line.chars().count() <= width), "{text}");
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in [
            "warning db2:6379 evicts keys \\x1b[2J",
            "Redis 8.0.2: db1:6379, db2:6379 Redis 8.0.2, then Valkey 9.1.0: db3:6379",
            "00:56:05.0 to 00:56:09.0 UTC (4.0 s): writes",
            "268× cas, write: NOREPLICAS Not enough good replicas to write",
        ] {
            assert!(words.contains(part), "{part} is not in\n{text}");
        }
        assert!(!text.contains("  recovery ") && words.contains("? Consistency is unknown"), "{text}");
    }
    let markdown = summary.markdown();
    assert!(markdown.contains("| 4.0 s | writes |") && markdown.contains("&lt;b&gt;\\|"), "{markdown}");
    let stored = json!(overview.with_results(&results));
    assert_eq!(stored["outages"][0]["started_at"], "2026-11-21T00:56:05.000Z");
    assert_eq!(serde_json::from_value::<RunResults>(stored).unwrap(), results);
}

#[test]
fn an_error_is_counted_only_for_its_own_container_and_its_own_operations() {
    let errors =
        ["no response from db-1 in time", "no response from db-2 in time", "no response from db-3 in time"];
    let mut events =
        simulate(10, |ms, node, _| (1, (6000..9000).contains(&ms).then_some(errors[node as usize - 1])));
    for node in events.iter_mut().filter_map(|event| event.node.as_mut()) {
        *node = node.as_str().replace('n', "db-").as_str().into();
    }
    let (_, overview) = analyze(events);
    assert_eq!(Vec::from_iter(overview.errors.iter().map(|error| error.count)), [100; 3]);
    assert!(overview.outages[0].main_error().unwrap().starts_with("100× no response"));
}

#[test]
fn a_failover_is_untested_if_faults_leave_the_primary_in_place() {
    let is_untested = |class: &str, later_primary: &str| {
        let event =
            |f: &str, value| json!({"time": 0, "process": "nemesis", "type": "info", "f": f, "value": value});
        let mut fault = event(class, json!({"id": 0, "action": "install"}));
        fault["outcome"] = json!("installed");
        let events = [
            event("phase", json!({"phase": "load"})),
            event("server", json!({"node": "n2", "product": "Redis"})),
            event("primaries", json!({"n1": null})),
            fault,
            event("primaries", json!({})),
            event("primaries", json!({later_primary: null})),
        ];
        let log =
            NemesisLog::of(&crate::testing::history(&events.map(|event| format!("{event}\n")).concat()));
        servers::untested_failover(&servers::all(&log, WallClock::default()), &log, None).is_some()
    };
    assert!(is_untested("partition", "n1") && is_untested("kill", "n1"));
    assert!(!is_untested("partition", "n2") && !is_untested("clock", "n1"));
}
