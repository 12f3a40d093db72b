//! Sequences of trials, and what they must be said to show.

use super::*;

fn trial(ending: Ending, strike: Option<Strike>) -> Trial {
    Trial { strike, span: (0, 0), ending, error: None, was_refused: false, calls: Vec::new() }
}

/// Each letter is a trial: it passes, passes after an error, fails, hangs, misses its point, or fails before it. A
/// capital letter fails after an error has left its block.
fn after_with(selection: Selection, trials: &str) -> Sweep {
    after_waiting(selection, Duration::ZERO, trials)
}

fn after_waiting(selection: Selection, healing_limit: Duration, trials: &str) -> Sweep {
    let mut sweep = Sweep::new(selection, None, Spelling::default(), healing_limit);
    let points = ["A", "B", "C", "D"].map(|name| CallPoint { name: name.to_owned(), ..CallPoint::any() });
    let found = Found { writes: points[3..].into(), points: points.into(), ..Found::default() };
    for (at, letter) in trials.char_indices() {
        // Where the limit allows no wait, only the first trial has the calls for sure.
        if at == 0 || at == 1 && !healing_limit.is_zero() {
            sweep.learn(found.clone());
        }
        let ending = match letter {
            'f' | 'b' | 'F' | 'B' => {
                Ending::Failed { message: "wrong total".to_owned(), line: Some(7), is_crash: false }
            }
            'h' => Ending::Hung(Duration::from_secs(10)),
            _ => Ending::Passed,
        };
        let is_struck = sweep.attempt().is_some() && !"mbB".contains(letter);
        let strike = Strike { has_error: letter == 'e', has_later_calls: true, ..Strike::default() };
        let error = letter.is_ascii_uppercase().then(|| "locked".to_owned());
        let trial =
            Trial { was_refused: error.is_some(), error, ..trial(ending, is_struck.then_some(strike)) };
        assert_eq!(sweep.advance(trial), at + 1 < trials.len(), "{trials}");
    }
    sweep
}

fn after(trials: &str) -> Sweep {
    after_with(Selection::default(), trials)
}

#[test]
fn neighbouring_failures_are_one_after_their_controls() {
    let sweep = after("pppfpfpm");
    assert_eq!(
        sweep.findings(),
        [
            "the test failed at 2 of 3 points:",
            "  before:call(B) and the next 1: wrong total",
            "    repeat it with STORMGLASS_CALL='before:call(B)'"
        ]
    );
    assert_eq!((sweep.shown_trial(), sweep.obstacle(), sweep.summary()), (Some(3), None, None));
    assert_eq!(sweep.warnings(), ["not reached: `before:call(D)`"]);
    assert!(sweep.missed_writes().is_some_and(|text| text.contains("call(D)")));
    assert_eq!(after("ppmeppp").missed_writes(), None);
}

#[test]
fn a_failure_without_a_fault_after_two_passes_is_lasting_damage() {
    for (trials, point, shown) in
        [("ppppppf", "D", 6), ("pppff", "B", 3), ("ppppb", "B", 4), ("ppppmb", "B", 5)]
    {
        let sweep = after(trials);
        let findings = sweep.findings().join("\n");
        assert!(
            findings.starts_with(&format!("`before:call({point})` has done lasting damage")),
            "{findings}"
        );
        assert!(!findings.contains("own connections"), "{findings}");
        assert_eq!((sweep.shown_trial(), sweep.obstacle()), (Some(shown), None), "{trials}");
    }
}

#[test]
fn old_data_or_no_strike_is_neither_a_finding_nor_a_pass() {
    for sweep in [after("pf"), after("ppb"), after("ppmmmm")] {
        assert!(sweep.findings().is_empty() && sweep.obstacle().is_some() && sweep.summary().is_none());
    }
}

#[test]
fn only_a_bare_sweep_whose_resets_were_all_absorbed_goes_on_to_the_other_faults() {
    let summary = after(&"p".repeat(16)).summary().unwrap();
    assert!(summary.contains("12 faults") && summary.contains("4 outage"), "{summary}");
    for sweep in [after("pppeppp"), after_with(Selection::parse("reset").unwrap(), "ppppppp")] {
        assert!(sweep.summary().is_some_and(|summary| summary.contains("(4 reset)")));
        assert!(sweep.warnings().is_empty());
    }
}

#[test]
fn a_failure_under_a_fault_that_the_test_has_not_named_has_both_remedies_if_its_block_had_an_error() {
    for (failure, has_remedies) in [('F', true), ('f', false)] {
        let findings = after(&format!("ppppppp{failure}ppppp")).findings().join("\n");
        assert!(findings.contains("absorbed every reset"), "{findings}");
        for remedy in ["`block.succeeded`", r#"`faults="reset"`"#] {
            assert_eq!(findings.contains(remedy), has_remedies, "{findings}");
        }
    }
}

#[test]
fn a_pass_says_what_it_tried() {
    let mut sweep = after_with(Selection::parse("reset,outage").unwrap(), "ppppppeeepp");
    sweep.later_writes.insert("INCRBY".to_owned());
    assert_eq!(
        sweep.summary().unwrap(),
        "tried 8 faults at 4 points (4 reset, 4 outage); 3 ended the block with an error; \
         calls after the block that may write, and got no fault: `INCRBY`"
    );
}

#[test]
fn a_failure_leaves_out_only_the_lasting_faults() {
    let sweep = after_with(Selection::parse("reset,reconnect,outage").unwrap(), "ppfppppppppp");
    assert_eq!(sweep.agenda.struck().last().unwrap().kind.name(), "reconnect");
    assert_eq!(sweep.findings()[3], "not tried, because the test has failed already: `outage`");
}

#[test]
fn a_reconnection_that_never_came_is_not_claimed() {
    let summary = after_with(Selection::parse("reconnect").unwrap(), "ppppppp").summary().unwrap();
    assert!(summary.contains("(4 reset)") && summary.contains("no reconnection failed"), "{summary}");
}

#[test]
fn damage_that_ends_within_the_limit_is_no_finding_and_the_trial_that_met_it_is_repeated() {
    let limit = Duration::from_secs(3);
    for trials in ["ppeBFppppp", "ppeFFppppp"] {
        let sweep = after_waiting(Selection::default(), limit, trials);
        assert!(sweep.summary().is_some_and(|it| it.contains("4 faults")), "{trials}");
        assert!(sweep.warnings().iter().any(|it| it.contains("then worked again")), "{trials}");
    }
    let findings = after_waiting(Selection::default(), limit, "pppBFF").findings();
    assert!(findings[0].contains("call(A)") && findings[2].contains("3s later"), "{findings:?}");
}

#[test]
fn calls_that_a_fault_has_switched_off_are_awaited_once() {
    let resets = || Selection::parse("reset").unwrap();
    for selection in [resets(), Selection::default()] {
        let returned = after_waiting(selection, Duration::from_secs(3), "ppemmpppp");
        assert_eq!((returned.agenda.struck().count(), returned.warnings()), (4, Vec::new()));
    }
    let gone = after_waiting(resets(), Duration::from_secs(3), "pppmmmmm");
    assert!(gone.warnings()[1].starts_with("after `before:call(A)`, the block no longer made"));
    assert!(gone.missed_writes().is_some_and(|text| text.starts_with("no trial after `before:call(A)`")));
}

#[test]
fn a_wrong_result_is_never_waited_out() {
    for trials in ["pppb", "pppBf", "ppppppf"] {
        let findings = after_waiting(Selection::default(), Duration::from_secs(3), trials).findings();
        assert!(findings[0].contains("lasting damage"), "{trials}");
    }
}

#[test]
fn an_error_that_a_call_could_not_get_is_not_claimed() {
    let summary = after_with(Selection::parse("reset,error").unwrap(), "ppppppp").summary().unwrap();
    assert!(summary.contains("4 calls could get no error"), "{summary}");
}

#[test]
fn only_a_varying_name_stands_in_for_a_write_of_the_first_trial() {
    for (names, is_missed) in [
        (["INSERT INTO bonus", "INSERT INTO visits", "INSERT INTO visits"], true),
        (["POST /carts/ann", "POST /carts/bob", "POST /carts/eve"], false),
    ] {
        let mut sweep = Sweep::default();
        for name in names {
            let points = vec![CallPoint { name: name.to_owned(), ..CallPoint::any() }];
            let names = [name.to_owned()].into();
            sweep.learn(Found { writes: points.clone(), points, names, ..Found::default() });
            sweep.advance(trial(Ending::Passed, None));
        }
        assert_eq!(sweep.missed_writes().is_some(), is_missed, "{names:?}");
    }
}

#[test]
fn a_hang_ends_the_trials() {
    let sweep = after("pppph");
    assert!(sweep.findings()[1].contains("hung"));
    assert_eq!(sweep.warnings(), ["not tried: `before:call(D)`"]);
}
