//! Leases as real lock libraries report them.

use checkers::Verdict::{Invalid, Unknown, Valid};
use checkers::invariants::LockSafety;
use checkers::{Budget, Checker};

use super::{assert_cases, run_checker, script};

/// An operation that is invoked at `at` ms and succeeds 1 ms later.
fn ok(process: u8, f: &str, answer: &str, at: u64) -> String {
    format!("{process} invoke {f} +{at}\n{process} ok {f} {answer} +{}\n", at + 1)
}

fn acquire(process: u8, lease: &str, at: u64) -> String {
    ok(process, "acquire", &format!(r#"{{"lease_ms":{lease}}}"#), at)
}

fn visit(process: u8, at: u64) -> String {
    acquire(process, "20", at) + &ok(process, "release", "null", at + 2)
}

fn killed(f: &str, at: u64) -> String {
    format!("0 invoke {f} +{at}\n0 info {f} +{}\n", at + 1)
}

#[test]
fn a_renewal_claims_an_uninterrupted_hold() {
    let (first, renew) = (acquire(0, "20", 0), ok(0, "renew", "null", 100));
    let (other, later) = (visit(1, 50), visit(1, 200));
    let late = "1 ok acquire {\"lease_ms\":20} +80\n";
    let lost = "renewed-after-loss";
    assert_cases(
        "lock-safety",
        &[
            ("another holder released", Invalid, lost, &format!("{first}{other}{renew}")),
            ("another holder expired", Invalid, lost, &format!("{first}{}{renew}", acquire(1, "20", 50))),
            (
                "a slow acquire in between",
                Invalid,
                lost,
                &format!("{first}1 invoke acquire +30\n{late}{renew}"),
            ),
            (
                "a slow acquire that may be older",
                Valid,
                "",
                &format!("1 invoke acquire +0\n{first}{late}{renew}"),
            ),
            ("late, without another holder", Valid, "", &format!("{first}{renew}{later}")),
            ("acquired again", Valid, "", &format!("{first}{other}{}{renew}", acquire(0, "20", 60))),
            ("a delayed answer", Valid, "", &format!("{first}0 invoke renew +5\n{other}0 ok renew +90")),
            ("the lease is inherited", Invalid, "two-holders", &format!("{first}{renew}{}", visit(1, 110))),
        ],
    );
}

#[test]
fn acquires_that_cannot_be_checked_are_counted() {
    let overlap = |waited: &str| {
        let grant = format!(r#"{{"lease_ms":20{waited}}}"#);
        format!(
            "0 invoke acquire +100\n1 invoke acquire +100\n0 ok acquire {grant} +160\n1 ok acquire {grant} +161\n{}",
            ok(0, "release", "null", 165)
        )
    };
    let many: String = (0..8).map(|turn| visit(2, 10 * turn)).collect();
    let alone = format!("{many}0 invoke acquire +100\n0 ok acquire {{\"lease_ms\":20}} +160");
    assert_cases(
        "lock-safety",
        &[
            ("all", Unknown, "2 of 2 acquires", &overlap("")),
            ("with the wait", Invalid, "two-holders", &overlap(r#","waited_ms":58.5"#)),
            ("few, but they overlap", Unknown, "2 of 10 acquires", &format!("{many}{}", overlap(""))),
            ("few", Valid, "", &alone),
        ],
    );
    assert_eq!(run_checker("lock-safety", &script(&alone)).details["longer_than_lease_count"], 1);
}

#[test]
fn leases_may_be_fractional_or_negative_and_tokens_may_be_absent() {
    let then = |lease: &str, at: u64| acquire(0, lease, 0) + &visit(1, at);
    let write = ok(0, "write", "null", 5);
    assert_cases(
        "lock-safety",
        &[
            ("within a fraction", Invalid, "two-holders", &then("20.5", 19)),
            ("after it", Valid, "", &then("20.5", 20)),
            ("negative", Valid, "", &then("-3", 5)),
            ("all negative", Unknown, "expired when given", &(acquire(0, "-3", 0) + &acquire(1, "-0.5", 5))),
            ("text", Unknown, "lease_ms", &then("\"20\"", 50)),
            ("no token", Invalid, "two-holders", &(acquire(0, "20", 0) + &write + &visit(1, 10))),
        ],
    );
    assert_eq!(run_checker("lock-safety", &script(&then("-3", 5))).details["expired_when_given_count"], 1);
}

#[test]
fn a_killed_client_neither_holds_nor_renews() {
    let first = acquire(0, "20", 10);
    for f in ["crash", "renew", "write"] {
        assert_cases("lock-safety", &[(f, Valid, "", &format!("{first}{}{}", killed(f, 12), visit(1, 15)))]);
    }
    let rejected = |at: u64| format!("1 invoke acquire +{at}\n1 fail acquire !held +{at}");
    let crashed = format!("{}{first}{}", visit(1, 0), killed("crash", 500));
    assert_cases(
        "lock-progress",
        &[
            ("renewed until the crash", Valid, "", &format!("{crashed}{}", rejected(510))),
            ("long after it", Invalid, "deadlock", &format!("{crashed}{}", rejected(700))),
            ("an expired grant", Valid, "", &format!("{first}{}{}", acquire(2, "-1", 40), rejected(45))),
            ("a fraction", Invalid, "deadlock", &(acquire(0, "20.5", 0) + &rejected(700))),
        ],
    );
}

fn notice(state: &str) -> String {
    format!("nemesis info client {{\"process\":0,\"state\":\"{state}\",\"locks\":[\"a\"]}}\n")
}

#[test]
fn a_pause_ends_a_session_but_not_a_lease() {
    let (session, leased, other) = (acquire(0, "null", 0), acquire(0, "20", 0), visit(1, 10));
    let (paused, renew) = (notice("paused"), ok(0, "renew", "null", 50));
    let slow =
        |grant: &str| format!("0 invoke acquire\n{paused}{}0 ok acquire {grant} +60", acquire(1, "20", 50));
    assert_cases(
        "lock-safety",
        &[
            ("a lease", Invalid, "two-holders", &format!("{leased}{paused}{other}")),
            ("a session", Valid, "", &format!("{session}{paused}{other}{renew}")),
            (
                "an earlier pause",
                Invalid,
                "two-holders",
                &format!("{paused}{}{other}", acquire(0, "null", 1)),
            ),
            (
                "a renewed lease",
                Invalid,
                "renewed-after-loss",
                &format!("{leased}{paused}{}{renew}", visit(1, 25)),
            ),
            ("in the acquire of a session", Valid, "", &slow("null")),
            ("in the acquire of a lease", Valid, "", &slow(r#"{"lease_ms":20}"#)),
            ("reported as a wait", Valid, "", &slow(r#"{"lease_ms":20,"waited_ms":59}"#)),
            ("killed", Valid, "", &format!("{leased}{}{other}", notice("killed"))),
            ("lost", Valid, "", &format!("{leased}{}{other}", notice("lost"))),
            ("exit noticed late", Valid, "", &format!("{leased}{other}{}", notice("exited"))),
            ("lost too late", Invalid, "two-holders", &format!("{leased}{other}{}", notice("lost"))),
        ],
    );
    for (lock, verdict) in [("a", Valid), ("b", Invalid)] {
        let take = |client| {
            format!("{client} invoke acquire [\"{lock}\",null]\n{client} ok acquire [\"{lock}\",null]\n")
        };
        let history = script(&format!("{}{paused}{}", take(0), take(1)));
        assert_eq!(run_checker("per-key-lock-safety", &history).verdict, verdict);
    }
}

#[test]
fn a_nested_acquire_may_keep_its_token_and_its_lease() {
    let first = ok(0, "acquire", r#"{"lease_ms":20,"token":1}"#, 0);
    let nested = ok(0, "acquire", r#"{"token":1}"#, 2) + &ok(0, "release", "null", 4);
    for (middle, next_at, verdict) in [
        (nested.as_str(), 10, Invalid),
        (&nested, 30, Valid),
        (&killed("acquire", 2), 10, Valid),
        ("0 invoke acquire\n0 fail acquire !held\n", 30, Unknown),
    ] {
        let history = script(&format!("{first}{middle}{}", visit(1, next_at)));
        let result =
            LockSafety { reentrant: true, ..LockSafety::default() }.check(&history, &Budget::default());
        assert_eq!(result.verdict, verdict, "{middle}{}", result.reason);
    }
}

#[test]
fn a_semaphore_is_unknown_unless_its_limit_was_tested() {
    let checker = LockSafety::default().with_permits(2.try_into().unwrap());
    for (holders, reason) in [
        ([(0, 0), (1, 30), (2, 60)], "at most 1 of 2"),
        ([(0, 0), (1, 5), (0, 60)], "only 2 clients"),
        ([(0, 0), (0, 5), (1, 10)], "second permit"),
    ] {
        let history = script(&holders.map(|(client, at)| acquire(client, "20", at)).concat());
        let result = checker.check(&history, &Budget::default());
        assert!(result.verdict == Unknown && result.reason.contains(reason), "{}", result.reason);
    }
}

#[test]
fn starvation_is_a_warning_with_the_grants_per_client() {
    let refused = "1 invoke acquire\n1 fail acquire !held\n";
    let starved: String = (0..12).map(|turn| visit(0, 10 * turn) + refused).collect();
    let result = run_checker("lock-progress", &script(&starved));
    assert_eq!(result.verdict, Valid);
    assert!(result.details["warning"].as_str().unwrap().ends_with("0 to process 1, 12 to process 0"));
    let one_long_hold = visit(0, 0) + &acquire(0, "20", 10) + &refused.repeat(100);
    assert!(!run_checker("lock-progress", &script(&one_long_hold)).details.contains_key("warning"));
}
