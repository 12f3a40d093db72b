use checkers::{Event, EventType, Process, Value};
use model::answer::ErrorCause;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::*;
use crate::evidence::measure::ProgressRules;
use crate::record::nemesis::events::OperationsEvent;
use crate::record::recovery_wait::ClientLayout;

const MS: u64 = 1_000_000;
const FAULT: std::ops::Range<u64> = 4_000..6_000;
const LIMIT: u64 = 20_000;
const DOWN: Option<&str> = Some("HTTP 503");

/// A request, with a number below 100 that is drawn for it.
struct Turn {
    ms: u64,
    is_after_fault: bool,
    address: usize,
    f: &'static str,
    luck: u32,
}

fn layout(addresses: Vec<String>, clients: u32) -> ClientLayout {
    ClientLayout { addresses, clients, op_timeout: 2_000 * MS }
}

fn nemesis(ledger: &mut Ledger, ms: u64, f: &str, value: serde_json::Value) {
    let value: Value = serde_json::from_value(value).unwrap();
    ledger.note(&Event::new(ms * MS, Process::NEMESIS, EventType::Info, f, value));
}

/// Sends 50 requests a second as a run does. Returns the worst part, and for how many ms it asked after healing.
fn run(seed: u64, error: &dyn Fn(&Turn) -> Option<&'static str>) -> (Option<PartSeen>, u64) {
    let rules = ProgressRules::new(OperationsEvent { custom: true, ..OperationsEvent::default() });
    let mut ledger = Ledger::new(rules, layout(vec!["api-1".to_owned(), "api-2".to_owned()], 4));
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    nemesis(&mut ledger, 0, "phase", json!({"phase": "load"}));
    let mut ms = 0;
    while ms <= FAULT.end
        || ms < FAULT.end + LIMIT && (ms % 200 > 0 || ledger.is_open(Demands::Streak, &[], ms * MS))
    {
        if ms == FAULT.start || ms == FAULT.end {
            let action = if ms == FAULT.start { "install" } else { "heal" };
            nemesis(&mut ledger, ms, "kill", json!({"id": 1, "action": action}));
        }
        let client = rng.random_range(0..4);
        let f = ["read", "read", "write", "write", "order"][rng.random_range(0..5)];
        let turn = Turn {
            ms,
            is_after_fault: ms >= FAULT.end,
            address: client % 2,
            f,
            luck: rng.random_range(0..100),
        };
        let error = if FAULT.contains(&ms) { DOWN } else { error(&turn) };
        let event =
            |ms: u64, status| Event::new(ms * MS, Process::client(client as u64).unwrap(), status, f, 1);
        ledger.note(&event(ms + 1, EventType::Invoke));
        let extra = error.map(|error| ErrorCause::Unserved.error(error).into_fields());
        ledger.note(&Event {
            extra,
            ..event(ms + 2, if error.is_some() { EventType::Fail } else { EventType::Ok })
        });
        ms += 20;
    }
    (worst(&ledger.parts(&[], ms * MS)).cloned(), ms - FAULT.end)
}

#[track_caller]
fn assert_stands(standing: Standing, name: &str, error: impl Fn(&Turn) -> Option<&'static str>) {
    for seed in 0..10 {
        let part = run(seed, &error).0.unwrap_or_else(|| panic!("seed {seed} passes"));
        assert_eq!(part.standing(), standing, "seed {seed}: {part:?}");
        assert!(part.name().contains(name), "seed {seed}: {part:?}");
    }
}

#[track_caller]
fn assert_passes(error: impl Fn(&Turn) -> Option<&'static str>) {
    for seed in 0..20 {
        assert_eq!(run(seed, &error).0, None, "seed {seed}");
    }
}

#[test]
fn a_part_that_stays_broken_is_named() {
    let broken = |name, is_hit: fn(&Turn) -> bool| {
        assert_stands(Standing::Broken, name, |it| DOWN.filter(|_| it.is_after_fault && is_hit(it)));
    };
    broken("`order` requests", |it| it.f == "order");
    broken("`read` requests", |it| it.f == "read");
    broken("changes at api-2", |it| it.f != "read" && it.address == 1);
    broken("`order` requests at api-2", |it| it.f == "order" && it.address == 1);
    broken("", |it| it.luck < 80);
    broken("", |it| it.luck < 15);
}

#[test]
fn steady_errors_and_rate_limits_pass() {
    for share in [1, 5, 30, 70] {
        assert_passes(|it| DOWN.filter(|_| it.luck < share));
    }
    assert_passes(|it| (it.is_after_fault && it.luck < 60).then_some("429 Too Many Requests"));
}

#[test]
fn failures_that_begin_before_the_fault_are_not_steady_errors() {
    for seed in 0..10 {
        let (part, _) = run(seed, &|it| DOWN.filter(|_| it.ms > 2_100 && it.luck < 50));
        assert!(part.is_some_and(|part| part.standing() >= Standing::NoBaseline), "seed {seed}");
    }
    assert_passes(|it| DOWN.filter(|_| it.ms > 400 && it.luck < 50));
}

#[test]
fn a_standby_may_take_the_place_of_the_primary_but_someone_must() {
    assert_passes(|it| DOWN.filter(|_| it.f != "read" && it.is_after_fault == (it.address == 0)));
    let no_successor = |it: &Turn| DOWN.filter(|_| it.f != "read" && (it.is_after_fault || it.address == 1));
    assert_stands(Standing::Broken, "", no_successor);
}

#[test]
fn a_refusal_is_an_answer_and_an_unmarked_one_accuses_nobody() {
    let orders = |error| move |it: &Turn| (it.is_after_fault && it.f == "order").then_some(error);
    assert_passes(orders("Request failed with status code 409"));
    assert_stands(Standing::Unmarked, "`order`", orders("sold out"));
    assert_stands(Standing::Broken, "`order`", orders("connection reset by peer"));
}

#[test]
fn an_operation_that_never_succeeded_is_not_claimed() {
    assert_passes(|it| DOWN.filter(|_| it.f == "order"));
}

#[test]
fn a_healthy_system_is_not_asked_for_long() {
    let (part, waited) = run(1, &|_| None);
    assert!(part.is_none() && waited < LIMIT / 4, "{part:?} {waited}");
}

#[test]
fn a_part_with_few_requests_is_compared_with_the_whole_service() {
    let counts = |served, failed| Counts { served, failed, ..Counts::default() };
    for (service, since_healing, lately, is_broken) in [
        (counts(10, 0), counts(0, 39), counts(0, 20), true),
        (counts(45, 0), counts(0, 4), counts(0, 2), true),
        (counts(45, 0), counts(0, 2), counts(0, 1), false),
        (counts(45, 0), counts(4, 4), counts(4, 0), false),
        (counts(30, 15), counts(2, 4), counts(1, 2), false),
    ] {
        let part = PartSeen {
            before_faults: counts(1, 0),
            before_healing: counts(1, 9),
            service_before_faults: service,
            since_healing,
            lately,
            is_asked: true,
            ..PartSeen::default()
        };
        assert_eq!(part.standing() == Standing::Broken, is_broken, "{part:?}");
    }
}

#[test]
fn frequent_failures_do_not_pass_for_lack_of_requests_before_the_faults() {
    let counts = |served, failed| Counts { served, failed, ..Counts::default() };
    let part = PartSeen {
        before_faults: counts(5, 0),
        service_before_faults: counts(5, 0),
        before_healing: counts(55, 63),
        since_healing: counts(45, 42),
        lately: counts(24, 20),
        relapses: counts(45, 42),
        is_asked: true,
        ..PartSeen::default()
    };
    assert_eq!(part.standing(), Standing::NoBaseline);
}

#[test]
fn a_part_that_comes_and_goes_must_outlast_its_earlier_streaks() {
    let counts = |served, failed| Counts { served, failed, ..Counts::default() };
    for (streak, standing) in [(100, Standing::Broken), (400, Standing::Shown)] {
        let part = PartSeen {
            before_faults: counts(500, 0),
            since_healing: counts(400 + streak, 180),
            lately: counts(streak, 90),
            relapses: counts(400, 180),
            streak_between_relapses: 200,
            streak,
            is_asked: true,
            ..PartSeen::default()
        };
        assert_eq!(part.standing(), standing);
    }
}

#[test]
fn a_built_in_cas_that_never_matches_again_is_broken_also_after_a_pause() {
    for (period, is_broken) in [(u64::MAX, true), (20, false)] {
        let rules = ProgressRules::new(OperationsEvent::default());
        let mut ledger = Ledger::new(rules, layout(vec!["api-1".to_owned()], 1));
        nemesis(&mut ledger, 0, "phase", json!({"phase": "load"}));
        for step in 1..400 {
            if step == 100 {
                nemesis(&mut ledger, step, "kill", json!({"id": 1, "action": "install"}));
                nemesis(&mut ledger, step, "kill", json!({"id": 1, "action": "heal"}));
            }
            let event = |status| Event::new(step * MS, Process::client(0).unwrap(), status, "cas", 1);
            ledger.note(&event(EventType::Invoke));
            let extra = Some(ErrorCause::Contention.error("409").into_fields());
            let matches = step % if step < 100 { 2 } else { period } == 0;
            ledger.note(&if matches {
                event(EventType::Ok)
            } else {
                Event { extra, ..event(EventType::Fail) }
            });
        }
        assert_eq!(ledger.has_broken_part(400 * MS), is_broken);
        // A run of a hunt sends nothing while it waits for the machine. That does not use an operation up.
        nemesis(&mut ledger, 30_000, "longer-wait", json!({}));
        assert_eq!(ledger.has_broken_part(30_001 * MS), is_broken);
    }
}

#[test]
fn a_relapse_after_an_earlier_fault_prolongs_the_wait_but_accuses_nobody() {
    let served = |served| Counts { served, ..Counts::default() };
    for (streak, is_awaited) in [(100, true), (160, false)] {
        let part = PartSeen {
            before_faults: served(200),
            since_healing: served(streak),
            lately: served(streak / 2),
            streak_before_relapse: Some(100),
            streak,
            is_asked: true,
            ..PartSeen::default()
        };
        assert_eq!((part.may_relapse(), part.standing()), (is_awaited, Standing::Shown));
    }
}

#[test]
fn an_address_without_a_read_before_the_faults_must_read_like_its_peer() {
    let rules = ProgressRules::new(OperationsEvent::default());
    let mut ledger = Ledger::new(rules, layout(vec!["api-1".to_owned(), "api-2".to_owned()], 2));
    nemesis(&mut ledger, 0, "phase", json!({"phase": "load"}));
    for step in 1..100 {
        if step == 40 {
            nemesis(&mut ledger, step, "kill", json!({"id": 1, "action": "install"}));
            nemesis(&mut ledger, step, "kill", json!({"id": 1, "action": "heal"}));
        }
        let is_read = step == 2 || step > 40 && step % 3 == 0;
        let f = if is_read { "read" } else { "add" };
        let event = |status| Event::new(step * MS, Process::client(step % 2).unwrap(), status, f, 1);
        ledger.note(&event(EventType::Invoke));
        ledger.note(&event(if is_read && step % 2 == 1 { EventType::Info } else { EventType::Ok }));
    }
    assert_eq!(worst(&ledger.parts(&[], 100 * MS)).unwrap().name(), "reads at api-2");
}

#[test]
fn an_address_whose_requests_hang_is_asked_until_it_has_had_enough() {
    let rules = ProgressRules::new(OperationsEvent::default());
    let mut ledger = Ledger::new(rules, layout(vec!["api-1".to_owned(), "api-2".to_owned()], 2));
    nemesis(&mut ledger, 0, "phase", json!({"phase": "load"}));
    for step in 1..=800 {
        if step == 32 {
            nemesis(&mut ledger, step, "kill", json!({"id": 1, "action": "install"}));
            nemesis(&mut ledger, step, "kill", json!({"id": 1, "action": "heal"}));
        }
        let client = u64::from(step % if step < 32 { 3 } else { 11 } > 0);
        let f = if step % 2 == 0 { "read" } else { "write" };
        let event = |status| Event::new(step * MS, Process::client(client).unwrap(), status, f, 1);
        ledger.note(&event(EventType::Invoke));
        ledger.note(&event(if step % 33 == 0 { EventType::Info } else { EventType::Ok }));
        if step == 160 {
            assert!(ledger.lacks_requests(&[], step * MS));
        }
    }
    assert!(ledger.has_broken_part(800 * MS) && !ledger.lacks_requests(&[], 800 * MS));
}

#[test]
fn timeouts_accuse_only_beside_quick_answers() {
    for (answer_ms, expected) in [(5, Standing::Broken), (900, Standing::Slow)] {
        let rules = ProgressRules::new(OperationsEvent::default());
        let mut ledger = Ledger::new(rules, layout(vec!["n1".to_owned()], 1));
        nemesis(&mut ledger, 0, "phase", json!({"phase": "load"}));
        let mut ms = 1;
        for turn in 0..300 {
            for action in ["install", "heal"].into_iter().filter(|_| turn == 200) {
                nemesis(&mut ledger, ms, "kill", json!({"id": 1, "action": action}));
            }
            let event =
                |ms: u64, status| Event::new(ms * MS, Process::client(0).unwrap(), status, "write", 1);
            ledger.note(&event(ms, EventType::Invoke));
            let times_out = turn > 200 && turn % 3 == 0;
            ms += if times_out { 2_000 } else { answer_ms };
            ledger.note(&event(ms, if times_out { EventType::Info } else { EventType::Ok }));
        }
        assert_eq!(worst(&ledger.parts(&[], ms * MS)).map(PartSeen::standing), Some(expected));
    }
}

/// After a kill, adds succeed at one address, and each twentieth request is a read with the next of these outcomes.
fn with_rare_reads(outcomes: &[EventType]) -> (Ledger, u64) {
    let rules = ProgressRules::new(OperationsEvent::default());
    let mut ledger = Ledger::new(rules, layout(vec!["api-1".to_owned()], 1));
    nemesis(&mut ledger, 0, "phase", json!({"phase": "load"}));
    let reads = [&[EventType::Ok; 5], outcomes].concat();
    let steps = 20 * reads.len() as u64;
    for step in 1..=steps {
        for action in ["install", "heal"].into_iter().filter(|_| step == 101) {
            nemesis(&mut ledger, step, "kill", json!({"id": 1, "action": action}));
        }
        let (f, outcome) = match step % 20 {
            0 => ("read", reads[step as usize / 20 - 1]),
            _ => ("add", EventType::Ok),
        };
        for status in [EventType::Invoke, outcome] {
            ledger.note(&Event::new(step * MS, Process::client(0).unwrap(), status, f, 1));
        }
    }
    (ledger, steps * MS)
}

#[test]
fn one_success_does_not_clear_an_operation_that_failed_while_others_worked() {
    for (successes, is_awaited) in [(1, true), (9, true), (10, false)] {
        let outcomes = [vec![EventType::Info; 3], vec![EventType::Ok; successes]].concat();
        let (ledger, now) = with_rare_reads(&outcomes);
        assert_eq!(ledger.is_open(Demands::Answer, &[], now), is_awaited, "{successes}");
        assert!(!ledger.has_broken_part(now));
    }
}

#[test]
fn a_few_good_reads_can_be_luck() {
    for (successes, are_few) in [(1, true), (9, true), (10, false)] {
        let (ledger, _) = with_rare_reads(&vec![EventType::Ok; successes]);
        assert_eq!(ledger.has_few_good_reads(&[]), are_few, "{successes}");
    }
}

#[test]
fn reads_that_became_slower_until_the_deadline_of_the_server_are_no_broken_part() {
    const DEADLINE: u64 = 1_000;
    for (ms_per_element, standing) in [(10, Standing::Slow), (0, Standing::Broken)] {
        let rules = ProgressRules::new(OperationsEvent::default());
        let mut ledger = Ledger::new(rules, layout(vec!["api-1".to_owned()], 1));
        nemesis(&mut ledger, 0, "phase", json!({"phase": "load"}));
        let mut ms = 0;
        let mut send = |ledger: &mut Ledger, f: &str, latency: u64, value: Value| {
            let event =
                |ms, status| Event::new(ms * MS, Process::client(0).unwrap(), status, f, value.clone());
            ledger.note(&event(ms, EventType::Invoke));
            ms += latency;
            let extra = (latency >= DEADLINE).then(|| ErrorCause::Unserved.error("HTTP 504").into_fields());
            let status = if extra.is_some() { EventType::Fail } else { EventType::Ok };
            ledger.note(&Event { extra, ..event(ms, status) });
            ms
        };
        let mut now = 0;
        for elements in 0..150 {
            if elements == 100 {
                nemesis(&mut ledger, now, "phase", json!({"phase": "recovery"}));
            }
            send(&mut ledger, "add", 1, elements.into());
            let latency = if elements < 100 { ms_per_element * elements as u64 } else { DEADLINE };
            now = send(&mut ledger, "read", latency, serde_json::from_value(json!([0])).unwrap());
        }
        assert_eq!(worst(&ledger.parts(&[], now * MS)).map(PartSeen::standing), Some(standing));
    }
}
