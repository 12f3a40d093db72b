//! Injects one stale read into a large valid history and checks the verdict and evidence.

use checkers::linearizability::{Answer, Linearizability, check_operations, fails_from};
use checkers::model::Model;
use checkers::models::{CasRegister, PerKey, Register};
use checkers::{Budget, Checker, Evidence, History, Verdict};

use crate::simulate::{Plan, make_stale, simulate};

fn budget() -> Budget<'static> {
    Budget { max_steps: 50_000_000, ..Budget::default() }
}

fn is_valid<M: Model + Clone>(model: M, history: &History) {
    let checker = Linearizability::new(model);
    for checker in [checker.clone().general_only(), checker] {
        let result = checker.check(history, &budget());
        assert_eq!(result.verdict, Verdict::Valid, "{}", result.reason);
    }
}

/// Asserts that the mutation is found and that each reported window fails on its own.
fn is_refuted<M: Model + Clone>(model: M, history: &History, mutation: usize) {
    let checker = Linearizability::new(model.clone());
    let result = checker.check(history, &budget());
    assert_eq!((result.verdict, &*result.algorithm), (Verdict::Invalid, "zones"));
    let shown = result.evidence[0].positions();
    assert!(shown.contains(&mutation) && shown.len() <= 12, "{}", result.reason);
    let checker = checker.general_only();
    let result = checker.check(history, &budget());
    assert_eq!(result.verdict, Verdict::Invalid, "{}", result.reason);
    let Some(Evidence::Linearizability(evidence)) = result.evidence.first() else {
        panic!("no evidence: {result:?}")
    };
    assert!(
        evidence.window.iter().any(|quoted| quoted.call == mutation),
        "the window should have the operation at {mutation}: {}\n{:#?}",
        evidence.sentence,
        evidence.window
    );
    assert!(evidence.window.len() < 60, "{} operations in the window", evidence.window.len());
    assert!(evidence.prefix_length > 0);
    for object in checker.objects(history).unwrap() {
        if let Answer::NotLinearizable(refutation) = check_operations(&model, object.calls, &budget()) {
            let states = &refutation.window_start_states;
            assert_eq!(fails_from(&model, &refutation.window, states, 10_000_000), Some(true));
        }
    }
}

#[test]
fn finds_stale_read_in_one_register() {
    for (info, seed) in [(0, 1), (0, 2), (1, 3), (5, 4)] {
        let history = simulate(Plan { info, seed, ..Plan::register(10_000) });
        is_valid(Register, &history);
        let (corrupted, mutation) = make_stale(&history, 80);
        is_refuted(Register, &corrupted, mutation);
    }
}

#[test]
fn finds_stale_read_among_ten_keys() {
    for (cas, info, clients) in [(false, 0, 10), (true, 1, 10), (false, 5, 25)] {
        let history = simulate(Plan { keys: 10, cas, info, clients, ..Plan::register(20_000) });
        is_valid(PerKey::new(CasRegister::default()), &history);
        let (corrupted, mutation) = make_stale(&history, 50);
        is_refuted(PerKey::new(CasRegister::default()), &corrupted, mutation);
    }
}

#[test]
fn locates_stale_read_with_fifty_clients() {
    let history = simulate(Plan { clients: 50, ..Plan::register(600) });
    is_valid(Register, &history);
    let (corrupted, mutation) = make_stale(&history, 90);
    let result = Linearizability::new(Register).general_only().check(&corrupted, &budget());
    assert_eq!(result.verdict, Verdict::Invalid, "{}", result.reason);
    let Evidence::Linearizability(evidence) = &result.evidence[0] else { panic!("{result:?}") };
    assert_eq!(evidence.blocked, mutation, "{}", evidence.sentence);
}

#[test]
fn correct_history_with_repeated_values_is_valid() {
    for seed in 0..20 {
        let history = simulate(Plan { values: 3, cas: true, info: 3, seed, ..Plan::register(2_000) });
        is_valid(CasRegister::default(), &history);
    }
}

#[test]
fn result_is_independent_of_thread_count() {
    let history = simulate(Plan { keys: 10, clients: 20, info: 2, ..Plan::register(20_000) });
    let (corrupted, _) = make_stale(&history, 70);
    let check = |threads, max_steps| {
        let budget = Budget { threads, max_steps, ..Budget::default() };
        Linearizability::new(PerKey::new(Register)).general_only().check(&corrupted, &budget)
    };
    for max_steps in [3_000, 20_000, 10_000_000] {
        assert_eq!(check(1, max_steps), check(4, max_steps));
    }
    assert_eq!(check(1, 3_000).verdict, Verdict::Unknown);
}

#[test]
fn full_cache_does_not_change_verdict() {
    let history = simulate(Plan { clients: 8, ..Plan::register(5_000) });
    let (corrupted, mutation) = make_stale(&history, 60);
    let budget = Budget { max_bytes: 100_000, ..budget() };
    let check = |history| Linearizability::new(Register).general_only().check(history, &budget);
    assert_eq!(check(&history).verdict, Verdict::Valid);
    let result = check(&corrupted);
    assert_eq!(result.verdict, Verdict::Invalid);
    assert!(result.evidence[0].positions().contains(&mutation));
}

#[test]
fn cancelled_search_reports_reason() {
    let history = simulate(Plan::register(50_000));
    let stop = || Some("time limit of 1 s".to_owned());
    let budget = Budget { stop: Some(&stop), ..Budget::default() };
    let result = Linearizability::new(Register).general_only().check(&history, &budget);
    assert_eq!(result.verdict, Verdict::Unknown);
    assert!(result.reason.contains("time limit of 1 s after a linearizable prefix of"), "{}", result.reason);
}

#[test]
fn cancelled_explanation_keeps_verdict() {
    let (corrupted, _) = make_stale(&simulate(Plan::register(200)), 80);
    // The search finishes before its first poll.
    let stop = || Some("time limit of 1 s".to_owned());
    let stopped = Budget { stop: Some(&stop), ..budget() };
    for (budget, explained) in [(budget(), true), (stopped, false)] {
        let result = Linearizability::new(Register).general_only().check(&corrupted, &budget);
        assert_eq!(result.verdict, Verdict::Invalid, "{}", result.reason);
        let Evidence::Linearizability(evidence) = &result.evidence[0] else { panic!("{result:?}") };
        assert_eq!(!evidence.window_start_states.is_empty(), explained, "{}", evidence.sentence);
        assert!(!evidence.window.is_empty(), "expected the operations near the violation");
    }
}

#[test]
fn zones_result_is_independent_of_threads_and_value_types() {
    let history = simulate(Plan { keys: 10, clients: 20, info: 2, cas: true, ..Plan::register(60_000) });
    let (corrupted, _) = make_stale(&history, 70);
    let check = |history: &History, threads| {
        let budget = Budget { threads, ..Budget::default() };
        Linearizability::new(PerKey::new(CasRegister::default())).check(history, &budget)
    };
    assert_eq!(check(&corrupted, 1), check(&corrupted, 3));
    assert_eq!(check(&history, 3).verdict, Verdict::Valid);
    // IDs of string values are local to one decoding thread.
    let texts: Vec<_> = corrupted
        .events()
        .map(|event| {
            let mut event = event.to_event();
            event.value = stringify(&event.value);
            event
        })
        .collect();
    let texts = History::new(texts).unwrap();
    let result = check(&texts, 3);
    assert_eq!((result.verdict, &*result.algorithm), (Verdict::Invalid, "zones"));
    assert_eq!(result.evidence[0].positions(), check(&corrupted, 1).evidence[0].positions());
}

/// Replaces integers with strings.
fn stringify(value: &checkers::Value) -> checkers::Value {
    use checkers::Value;
    match value {
        Value::Int(n) => Value::from(format!("v{n}").as_str()),
        Value::List(values) => Value::list(values.iter().map(stringify)),
        other => other.clone(),
    }
}
