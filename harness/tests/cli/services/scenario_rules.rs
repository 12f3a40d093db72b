//! Locks, dates, caches, late effects and fixes, on the accounts of `ci/truth`.

use std::fs;

use super::{assert_says, execute, run};
use crate::program::{TestDir, skip_missing};

const SHOP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../ci/truth/shop");
const ONCE: &str = "--opt tries=1 -t 5m --recovery-limit 6s --op-timeout 4s";
const CUTS: &str = "--faults network:reset@api --when request";

/// Writes `accounts.toml`, whose audit does not say that its conflicts are intended.
fn project() -> Option<TestDir> {
    if !fs::exists("/usr/bin/python3").unwrap() {
        skip_missing("python3");
        return None;
    }
    let dir = TestDir::new();
    let text = fs::read_to_string(format!("{SHOP}/accounts.toml")).unwrap();
    dir.file(
        "accounts.toml",
        &text.replace("{{ here }}", SHOP).replace("ignore = [\"conflicts\"]", "# audit"),
    );
    Some(dir)
}

/// Each flaw comes with its fingerprint.
fn assert_finds(flags: &str, flaws: &[(&str, &str)]) {
    let Some(dir) = project() else { return };
    let traits = Vec::from_iter(flaws.iter().map(|(flaw, _)| *flaw)).join(",");
    let only = Vec::from_iter(flaws.iter().map(|(_, it)| it.split_once(' ').unwrap().1)).join(",");
    run(&dir, &format!("accounts.toml {ONCE} {flags} --opt traits={traits} --opt only={only}")).with_code(1);
    let failures = dir.json("results.json")["failures"].to_string();
    flaws
        .iter()
        .for_each(|(_, fingerprint)| assert!(failures.contains(fingerprint), "{fingerprint}: {failures}"));
}

#[test]
fn live_a_deadlock_a_date_a_number_a_cache_and_a_late_effect_are_found() {
    assert_finds(
        "",
        &[
            ("deadlocks", "stuck-object: transfer:save+spend"),
            ("loses-renewal", "request-race: renewal:renew+renew"),
            ("shares-number", "request-race: invoice:bill_a+bill_b"),
            ("caches-old-value", "request-race: cache:edit+profile"),
            ("charges-twice", "request-race: charge:submit+submit"),
            ("exceeds-quota", "both-succeeded: quota:export+export"),
        ],
    );
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn an_exit_and_an_object_that_stays_broken_are_found() {
    assert_finds("", &[("exits-on-overlap", "dropped-request: deposit:deposit+deposit")]);
    assert_finds(CUTS, &[("stays-broken", "stuck-object: payout:pay")]);
    assert_finds(CUTS, &[("hangs-after-cut", "stuck-object: payout:pay")]);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn an_expiring_lock_a_cache_and_graphql_pass() {
    let Some(dir) = project() else { return };
    let only = "--opt only=payout,ttl,graphql,token";
    run(&dir, &format!("accounts.toml {ONCE} {CUTS} --opt traits=lock-fails {only}")).with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_printed_lines_settle_a_logged_conflict() {
    let Some(dir) = project() else { return };
    let line = format!("accounts.toml {ONCE} --opt only=audit:book+book");
    let asked = run(&dir, &line).with_code(2);
    let text = fs::read_to_string(dir.path().join("accounts.toml")).unwrap();
    for (field, code) in [("traces", 0), ("compare", 1)] {
        let answer = format!("{field} = [\"account.conflicts\"]");
        assert_says(&asked, &answer);
        dir.file("accounts.toml", &text.replace("# audit", &answer));
        run(&dir, &line).with_code(code);
    }
}

#[test]
fn live_an_error_in_a_200_does_not_show_that_an_object_works() {
    let Some(dir) = project() else { return };
    let line =
        format!("accounts.toml {ONCE} --opt only=deposit:deposit+deposit --opt traits=refuses-with-200");
    run(&dir, &line).with_code(0);
    assert_says(&run(&dir, &format!("{line},stays-busy")).with_code(1), "gets 200 with an error");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn an_error_in_a_200_is_a_serial_refusal_with_and_without_the_advice_of_try() {
    let Some(dir) = project() else { return };
    let line = format!("accounts.toml {ONCE} --opt only=token:refresh+refresh --opt traits=refuses-with-200");
    let text = fs::read_to_string(dir.path().join("accounts.toml")).unwrap();
    for advice in ["", r#", unknown = "'already' in text""#] {
        dir.file("accounts.toml", &text.replace("/refresh\"", &format!("/refresh\"{advice}")));
        run(&dir, &line).with_code(0);
        assert_says(&run(&dir, &format!("{line},reuses-token")).with_code(1), "only one");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_page_that_only_a_race_leaves_is_no_stuck_object() {
    let Some(dir) = project() else { return };
    let flags = "--opt only=deposit:deposit+deposit --opt traits=refuses-with-200,pages-after-conflict";
    assert_says(&run(&dir, &format!("accounts.toml {ONCE} {flags}")).with_code(2), "only one page");
}

#[test]
fn live_confirm_needs_the_serial_outcomes_of_its_case() {
    let Some(dir) = project() else { return };
    let case = format!(
        "title = 'token'\n[[case]]\nname = 'token'\nexpect = 'invalid'\nrate = '100/100'\n\
         run = 'accounts.toml {ONCE} --opt only=token:refresh+refresh'\n"
    );
    dir.file("case.toml", &format!("{case}serial.'refresh, refresh'.answers = '200, 409'"));
    let confirm = "confirm case.toml --confidence 90 --jobs 1";
    let refused = execute(&dir, confirm).with_code(1);
    let accepting = r#"serial."refresh, refresh" = { "answers" = "200, 401" }"#;
    assert_says(&refused, "answers changed from 200, 409 to 200, 401");
    assert_says(&refused, accepting);
    dir.file("case.toml", &format!("{case}{accepting}"));
    assert_says(&execute(&dir, confirm).with_code(0), "not tested: whether a refused request");
}
