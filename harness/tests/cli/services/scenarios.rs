//! Scenarios and HTTP requests, on the shop of `ci/truth` and on a small notebook.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use super::{assert_says, execute, run};
use crate::program::{TestDir, skip_missing};

const SHOP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../ci/truth/shop/target.toml");
const PYTHON: &str = "/usr/bin/python3";
const ONCE: &str = "--opt tries=1 -t 5m --recovery-limit 10s";
const CUTS: &str = "--faults network:reset@api --when request";
const HABITS: &str = "random-ids,unordered-pages,expiring-token,repeatable-deletes,conflicts-fail,whole-seconds,\
                      tells-age,counts-refusals,background-calls,rate-limit";
const SEAT: &str = "[scenario.seat]
    do.take = { post = '/seats/{{ fresh }}' }
    look.seat = { get = '/seats/{{ fresh }}' }";

/// Writes `notes.toml` with these further lines of `[client]`.
fn project(client: &str) -> Option<TestDir> {
    if !fs::exists(PYTHON).unwrap() {
        skip_missing("python3");
        return None;
    }
    let dir = TestDir::new();
    dir.file("notes.py", include_str!("notes.py"));
    let protocol = if client.starts_with("command") { "json-lines" } else { "http" };
    let head = "options.mode = 'correct'
        role.api = { command = '/usr/bin/python3', args = ['{{ here }}/notes.py', '{{ opt.mode }}'], port = 8000 }";
    dir.file("notes.toml", &format!("{head}\n[client]\nrole = 'api'\nprotocol = '{protocol}'\n{client}"));
    Some(dir)
}

#[test]
fn live_one_missing_transaction_is_one_finding_with_its_calls() {
    let Some(dir) = project("") else { return };
    let only = "--opt only=stock:order+order,stock:edit+order";
    let ended = run(&dir, &format!("{SHOP} {ONCE} --opt traits=oversells {only}")).with_code(1);
    assert_says(&ended, "`order` is between `GET /documents/*` and `PUT /documents/*`");
    let cases = &dir.json("results.json")["checkers"]["scenarios"]["details"]["cases"];
    assert_eq!(cases[1]["goes_with"], 0, "{cases}");
    assert_says(&execute(&dir, &format!("check {}", dir.latest().display())).with_code(1), "concurrently");
}

#[test]
fn live_cuts_show_half_an_order_and_a_hidden_error() {
    let Some(dir) = project("") else { return };
    run(&dir, &format!("{SHOP} {ONCE} {CUTS} --opt traits=two-steps,hides-errors")).with_code(1);
    let results = dir.json("results.json").to_string();
    for fingerprint in ["partial-request: stock:order", "wrong-answer-under-fault: stock:orders"] {
        assert!(results.contains(fingerprint), "{results}");
    }
    let history = fs::read_to_string(dir.latest().join("history.jsonl")).unwrap();
    assert!(history.contains("Bearer ***") && !history.contains("secret-until"));
}

#[test]
fn live_harmless_habits_pass() {
    let Some(dir) = project("") else { return };
    // The rate limit can spoil a try, and a pair without any other gives `unknown`.
    let thrice = ONCE.replace("tries=1", "tries=3");
    run(&dir, &format!("{SHOP} {thrice} --opt traits={HABITS},late-worker")).with_code(0);
    run(&dir, &format!("{SHOP} {ONCE} {CUTS} --opt traits={HABITS}")).with_code(0);
}

#[test]
fn live_a_wrong_look_or_login_is_never_valid() {
    let Some(dir) = project(&SEAT.replace("get = '/seats", "get = '/chairs")) else { return };
    assert_says(&run(&dir, &format!("notes.toml {ONCE}")).with_code(2), "`take` changes no look");
    assert_says(&execute(&dir, "try notes.toml").with_code(1), "the look `seat` never succeeds");
    assert_says(&run(&dir, &format!("{SHOP} --opt user=stranger")).with_code(255), "POST /login gave 403");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_hunted_race_has_a_script_and_confirm_needs_the_fix() {
    let Some(dir) = project(SEAT) else { return };
    execute(&dir, "hunt notes.toml --opt mode=racy --budget 10m --first --jobs 1 --out hunts").with_code(1);
    let first = |folder: std::path::PathBuf| {
        let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        entries.filter(|path| path.is_dir()).min().unwrap()
    };
    let finding = first(first(dir.path().join("hunts")).join("findings"));
    for (mode, code) in [("racy", 1), ("correct", 0)] {
        let mut server = Command::new(PYTHON);
        server.arg(dir.path().join("notes.py")).args([mode, "loopback"]).stderr(Stdio::null());
        let mut server = server.stdout(Stdio::piped()).spawn().unwrap();
        let url = BufReader::new(server.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let script = Command::new(PYTHON).arg(finding.join("repeat.py")).args([&url, "10"]).output().unwrap();
        server.kill().unwrap();
        server.wait().unwrap();
        assert_eq!(script.status.code(), Some(code), "{script:?}");
        assert!(script.stdout.ends_with(b"of 10 tries\n"), "{script:?}");
    }
    let confirm = format!("confirm {}", finding.display());
    assert_says(&execute(&dir, &confirm).with_code(1), "not fixed");
    dir.file("notes.py", &include_str!("notes.py").replace("not SEATS[self.path]", "True"));
    assert_says(&execute(&dir, &confirm).with_code(1), "answers changed from 201, 409 to 201, 201");
    dir.file("notes.py", &include_str!("notes.py").replace("\"racy\"", "\"never\""));
    execute(&dir, &confirm).with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_step_can_be_a_function_or_a_command() {
    let steps = r#"command = ['/usr/bin/python3', '-B', '{{ here }}/client.py']
        [scenario.seat]
        do.take = { call = 'take', json = 'http://{{ roles.api.address }}/seats/{{ fresh }}' }
        look.seat.command = ['/usr/bin/python3', '-c', 'import os, urllib.request as r; print(int(r.urlopen(os.environ["URL"]).read()))']
        look.seat.env.URL = 'http://{{ roles.api.address }}/seats/{{ fresh }}'"#;
    let Some(dir) = project(steps) else { return };
    dir.file("stormglass.py", include_str!("../../../../targets/helpers/python/stormglass.py"));
    let client = "import stormglass, urllib.request
class Seats(stormglass.Client):
    def take(self, url):
        try:
            urllib.request.urlopen(url, b'')
        except urllib.error.HTTPError:
            raise stormglass.Fail('taken')
stormglass.serve(Seats)";
    dir.file("client.py", client);
    run(&dir, "notes.toml --opt tries=5").with_code(0);
    assert_says(&run(&dir, "notes.toml --opt tries=8 --opt mode=racy").with_code(1), "seat was 2");
}

#[test]
fn live_a_list_with_pages_is_not_lost_data() {
    let Some(dir) = project("add.post = '/notes/{{ element }}'\nelements.get = '/notes'") else { return };
    let line = |mode| {
        format!("notes.toml -f none -t 1s -r 100 --min-operations 60 --op-timeout 1m --opt mode={mode}")
    };
    run(&dir, &line("correct")).with_code(0);
    run(&dir, &line("gzip-behind-redirect")).with_code(0);
    run(&dir, &line("counts-later")).with_code(0);
    assert_says(&run(&dir, &line("total")).with_code(2), "x-total-count");
    assert_says(&run(&dir, &line("capped")).with_code(2), "a page limit is the likely cause");
    assert_says(&execute(&dir, "try notes.toml --opt mode=capped").with_code(1), "page");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn awkward_answers_get_their_true_verdicts() {
    let Some(dir) = project(SEAT) else { return };
    for (mode, tries, code, words) in [
        ("form", 5, 0, "No violation found"),
        ("rare", 30, 2, "equal serial trials differ in seat"),
        ("breaks", 3, 1, "gets 503 on this object"),
        ("hidden-duplicate", 8, 1, "`take` gets 500 on this object"),
        ("stays-locked", 8, 1, "`take` gets 423 on this object"),
        ("drops", 30, 0, "No violation found"),
        ("gone", 8, 1, "only one succeeds"),
    ] {
        let ended =
            run(&dir, &format!("notes.toml --recovery-limit 3s --opt tries={tries} --opt mode={mode}"));
        assert_says(&ended.with_code(code), words);
        assert!(!fs::read_to_string(dir.latest().join("history.jsonl")).unwrap().contains("never-stored"));
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_lock_behind_a_usual_refusal_shows_in_another_action() {
    let Some(dir) = project(&[SEAT, "do.label = { put = '/seats/{{ fresh }}' }"].join("\n")) else { return };
    let line = "notes.toml --recovery-limit 3s --opt tries=8 --opt only=seat:take+take --opt mode=";
    assert_says(&run(&dir, &format!("{line}leaks-lock")).with_code(1), "`label` gets 409 on this object");
    run(&dir, &format!("{line}frees-lock")).with_code(0);
}

#[test]
fn live_jobs_behind_a_202_must_not_take_one_seat_twice() {
    let Some(dir) = project(SEAT) else { return };
    let line = "notes.toml --recovery-limit 8s --opt tries=4 --opt mode=racy-jobs";
    assert_says(&run(&dir, line).with_code(1), "seat was 2");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn jobs_that_take_a_seat_under_a_lock_pass() {
    let Some(dir) = project(SEAT) else { return };
    run(&dir, "notes.toml --recovery-limit 8s --opt tries=4 --opt mode=locked-jobs").with_code(0);
}

#[test]
fn live_a_script_has_no_credential() {
    let client = "headers.Authorization = 'Bearer sesame-a'
        once = { post = '/seats/user', json.hint = 'sesame-b', anonymous = true }
        login = { post = '/seats/login?otp=sesame-c', form.word = 'sesame-b' }
        [scenario.seat]
        do.take = { post = '/seats/{{ fresh }}', headers.X-Team = 'sesame-d', json = { password = 'sesame-e', a = '{{ opt.mode }}' } }
        look.seat = { get = '/seats/{{ fresh }}' }";
    let Some(dir) = project(client) else { return };
    run(&dir, "notes.toml --opt tries=8 --opt mode=racy").with_code(1);
    let path = dir.latest().join("repeat.seat.take+take.py");
    let script = fs::read_to_string(&path).unwrap();
    assert!(!script.contains("sesame") && !script.contains("racy"), "{script}");
    let usage = Command::new(PYTHON).arg(path).output().unwrap();
    assert!(String::from_utf8_lossy(&usage.stderr).contains("REPEAT_AUTHORIZATION is not set"), "{usage:?}");
}

#[test]
fn live_two_equal_puts_may_both_succeed() {
    let Some(dir) = project(&SEAT.replace("post", "put")) else { return };
    run(&dir, "notes.toml --opt tries=8 --opt mode=gone --op-timeout 2s").with_code(0);
    assert_eq!(dir.json("plan.json")["op_timeout_ms"], 2000);
}
