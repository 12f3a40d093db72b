//! Clients that keep their object. The operation `age` counts its own calls on that object.

use std::path::Path;

use serde_json::{Value as Json, json};

use super::{Helper, NEVER_MS, greeting};
use crate::program::{LIMIT, wait_until};

const SHORT_MS: u64 = 20;
/// The helpers allow 100 calls, but on a busy machine an operation may time out before it starts.
const ATTEMPTS: usize = 2_000;

pub(super) fn check(project: &Path, file: &str, line: &str) {
    let start = |variable: &str| Helper::start(project, &format!("env {variable} {line}"));

    let mut undeclared = start("");
    assert_eq!(declaration(&mut undeclared), None);
    check_extra_client(&mut undeclared);

    let mut replacing = start("RECONNECTS=false");
    assert_eq!(declaration(&mut replacing), Some(json!(false)));
    replacing.check(r#"write ["refused",1] info replaced"#);

    let mut keeping = start("RECONNECTS=true");
    assert_eq!(declaration(&mut keeping), Some(json!(true)));
    check_errors(&mut keeping);
    check_assertions(&mut keeping, file);
    check_abandoned_calls(&mut keeping);
    check_open_calls(&mut start("RECONNECTS=true"));
}

fn declaration(helper: &mut Helper) -> Option<Json> {
    let answer = helper.ask(0, "hello", greeting(0, &json!({"mode": "", "closing": ""}), NEVER_MS));
    answer["value"].get("reconnects").cloned()
}

fn age(helper: &mut Helper, client: u64) -> u64 {
    wait_until(LIMIT, || helper.ask(client, "age", Json::Null)["value"].as_u64()).unwrap()
}

fn check_extra_client(helper: &mut Helper) {
    let client = helper.next_id;
    let mut greeting = greeting(client, &json!({"mode": "", "closing": ""}), NEVER_MS);
    greeting["keep"] = json!(true);
    helper.ask(client, "hello", greeting);
    for (key, calls) in [("refused", 1), ("assertion", 2), ("refused", 3)] {
        assert_eq!(helper.ask(client, "read", json!([key, null]))["type"], "fail");
        assert_eq!(age(helper, client), calls);
    }
    assert!(helper.notices.is_empty(), "the extra client has reported an assertion");
}

fn check_errors(helper: &mut Helper) {
    helper.check(
        r#"write ["refused",1] info kept
        write ["definite",1] fail kept
        read ["refused",null] fail kept
        read ["bug",null] mistake kept"#,
    );

    let listing = helper.open_with(&json!({"mode": "", "closing": "", "listing": "refused"}), NEVER_MS);
    assert_eq!(helper.ask(listing, "effects", Json::Null)["type"], "fail");

    let unconnected = helper.open("refused", NEVER_MS);
    for _ in 0..2 {
        assert_eq!(helper.ask(unconnected, "write", json!(["k", 1]))["type"], "fail");
    }

    let holder = helper.open("", NEVER_MS);
    age(helper, holder);
    helper.ask(holder, "acquire", Json::Null);
    assert_eq!(helper.ask(holder, "write", json!(["refused", 1]))["type"], "info");
    assert_eq!(age(helper, holder), 1, "a holder was kept after an unknown outcome");
}

fn check_assertions(helper: &mut Helper, file: &str) {
    let client = helper.open_with(&json!({"mode": "", "closing": "assertion"}), NEVER_MS);
    helper.fields = json!({"process": 777});
    assert_eq!(helper.ask(client, "write", json!(["assertion", 1]))["type"], "info");
    helper.fields = json!({});
    age(helper, client);
    // An early `close` would add a second notice.
    assert_eq!(helper.take_notice(file)["process"], 777);
    helper.ask(client, "goodbye", Json::Null);
    helper.take_notice(file);
}

fn check_abandoned_calls(helper: &mut Helper) {
    let observer = helper.open("", NEVER_MS);
    let connecting = helper.open("hang", SHORT_MS);
    assert_eq!(helper.ask(connecting, "write", json!(["k", 1]))["type"], "fail");

    let client = helper.open("", SHORT_MS);
    let first_age = age(helper, client);
    let is_refused = |answer: &Json| answer["error"].as_str().unwrap().starts_with("not started");
    let answers = (0..ATTEMPTS).map(|_| helper.ask(client, "read", json!(["hang", null])));
    let timeouts = answers.take_while(|answer| !is_refused(answer)).count();
    assert!((1..ATTEMPTS).contains(&timeouts), "{timeouts}");

    let writes = helper.ask(observer, "unblock", Json::Null)["value"].take();
    // The calls return now, and `ask` fails if one of their results is sent.
    assert!(age(helper, client) > first_age, "the object was replaced");
    for each in [connecting, client] {
        assert_eq!(helper.ask(each, "goodbye", Json::Null)["type"], "ok");
    }
    assert_eq!(helper.ask(observer, "unblock", Json::Null)["value"], writes, "a failed write ran later");
}

fn check_open_calls(helper: &mut Helper) {
    declaration(helper);
    let observer = helper.open("", NEVER_MS);
    let client = helper.next_id;
    let mut greeting = greeting(client, &json!({"mode": "", "closing": ""}), SHORT_MS);
    greeting["open_calls"] = json!(true);
    helper.ask(client, "hello", greeting);
    age(helper, client);
    let notices =
        |helper: &Helper, event: &str| helper.notices.iter().filter(|it| it["event"] == event).count();
    let is_running =
        |helper: &Helper| helper.notices.iter().any(|it| it["event"] == "running" && it["f"] == "read");
    wait_until(LIMIT, || {
        helper.ask(client, "read", json!(["hang", null]));
        is_running(helper).then_some(())
    })
    .unwrap();
    assert!(notices(helper, "returned") < notices(helper, "running"));
    wait_until(LIMIT, || {
        helper.ask(observer, "unblock", Json::Null);
        (notices(helper, "returned") >= notices(helper, "running")).then_some(())
    })
    .unwrap();
}
