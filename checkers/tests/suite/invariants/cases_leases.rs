//! Leases as real lock libraries report them.

use checkers::Verdict::{Invalid, Unknown, Valid};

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
