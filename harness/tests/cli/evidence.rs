//! The tables and pictures of violations, which follow from data and not from the names in it.

use std::fs;

use serde_json::{Value as Json, json};

use crate::explain::Script;
use crate::program::{TestDir, finish, stormglass};

/// Checks a history, and returns its explanation and the tables and pictures of its report.
fn shown(script: Script, flags: &str) -> Json {
    let dir = TestDir::new();
    let file = dir.file("events.jsonl", &script.lines());
    let out = dir.out().display().to_string();
    let check = ["check", &file, "--json", "--out", &out].into_iter().chain(flags.split(' '));
    let explanation = finish(stormglass(check)).with_code(1).json()["explanation"].take();
    let data = report_data(&dir);
    let evidence = &data["checkers"][0]["evidence"][0];
    json!({
        "explanation": explanation,
        "table": evidence["comparison"],
        "scene": evidence["scene"],
        "losses": data["losses"],
    })
}

fn report_data(dir: &TestDir) -> Json {
    let page = fs::read_to_string(dir.out().join("report.html")).unwrap();
    let (_, rest) = page.split_once("id=\"data\">").expect("the page has data");
    serde_json::from_str(rest.split_once("</script>").unwrap().0).unwrap()
}

/// Replaces `name` by `orders` in every text, where it may stand with or without JSON's escapes.
fn renamed(shown: &Json, name: &str) -> Json {
    let quoted = json!(name).to_string();
    match shown {
        Json::String(text) => text.replace(&quoted, "\"orders\"").replace(name, "orders").into(),
        Json::Array(items) => items.iter().map(|item| renamed(item, name)).collect(),
        Json::Object(fields) => fields.iter().map(|(field, it)| (field.clone(), renamed(it, name))).collect(),
        other => other.clone(),
    }
}

fn wrong_rows(shown: &Json) -> Vec<(&str, &str)> {
    let rows = shown["table"]["rows"].as_array().into_iter().flatten();
    rows.filter_map(|row| Some((row["cells"][0].as_str()?, row["wrong"].as_str()?))).collect()
}

/// Asserts that other names change nothing else, and returns what is shown for the name `orders`.
fn with_any_name(script: fn(&str) -> Script, flags: &str) -> Json {
    let expected = shown(script("orders"), flags);
    for name in ["new orders", "\"key 1\", offset 7:", "注文 ключ", "revision 9 transaction 3"] {
        assert_eq!(renamed(&shown(script(name), flags), name), expected, "{name}");
    }
    expected
}

fn skipped_message(key: &str) -> Script {
    let send = |sent: Json| json!([["send", key, sent]]);
    Script::default()
        .ok(100, 1, "n1", "send", send(json!(10)), send(json!([0, 10])))
        .ok(200, 1, "n1", "send", send(json!(11)), send(json!([1, 11])))
        .ok(300, 2, "n1", "poll", json!([["poll"]]), json!([["poll", {key: [[1, 11]]}]]))
}

#[test]
fn a_log_may_have_any_key() {
    let it = with_any_name(skipped_message, "--checker kafka");
    assert_eq!(wrong_rows(&it), [("0", "never received")]);
    assert_eq!(it["explanation"]["operations"][0]["text"], "send 10 → offset 0");
}

#[test]
fn the_requests_of_the_kafka_workload_have_a_table_too() {
    let script = |key: &str| {
        Script::default()
            .ok(100, 1, "n1", "send", json!({"key": key, "message": 10}), json!(0))
            .ok(200, 1, "n1", "send", json!({"key": key, "message": 11}), json!(1))
            .ok(300, 2, "n1", "poll", json!({"key": key, "from": 0}), json!([[1, 11]]))
    };
    let it = with_any_name(script, "--workload kafka");
    assert_eq!(wrong_rows(&it), [("0", "never received")]);
    assert_eq!(it["explanation"]["operations"][1]["text"], "poll → offset 1");
}

#[test]
fn a_watch_may_receive_any_value() {
    let script = |value: &str| {
        Script::default().ok(100, 1, "n1", "write", json!(value), json!(1)).ok(
            200,
            2,
            "n2",
            "watch",
            json!({"from": 1}),
            json!([[1, 5]]),
        )
    };
    let it = with_any_name(script, "--checker watch");
    assert_eq!(wrong_rows(&it), [("1", "two values for one revision")]);
}

#[test]
fn a_participant_may_have_any_name() {
    let script = |participant: &str| {
        let outcome = |word: &str| json!({"txn": 7, "participant": participant, "outcome": word});
        Script::default().ok(100, 2, "n1", "outcome", json!({"txn": 7}), outcome("committed")).ok(
            200,
            2,
            "n1",
            "outcome",
            json!({"txn": 7}),
            outcome("aborted"),
        )
    };
    let it = shown(script("transaction 3"), "--checker atomic-commit");
    assert_eq!(it["table"]["caption"], "The outcome of transaction 7");
    assert_eq!(wrong_rows(&it), [("transaction 3", "changed its decision")]);
}

#[test]
fn one_of_several_sets_or_counters_may_have_any_key() {
    let set = |key: &str| {
        Script::default()
            .put(50, "n1", "add", json!(["other", 1]))
            .put(100, "n1", "add", json!([key, 1]))
            .read(200, 2, "n1", key, json!([]))
            .read(300, 3, "n2", key, json!([1]))
            .read(400, 3, "n2", "other", json!([1]))
    };
    let it = with_any_name(set, "--checker per-key-set-full");
    assert_eq!(it["explanation"]["title"], "Lost set element 1 on key orders");
    let sentence = it["explanation"]["sentence"].as_str().unwrap();
    assert!(sentence.ends_with("The replicas diverge: n1 lacks it, and n2 has it."), "{sentence}");

    let counter = |key: &str| {
        Script::default().put(100, "n1", "add", json!([key, 5])).read(200, 2, "n1", key, json!(2))
    };
    let it = with_any_name(counter, "--checker per-key-counter");
    assert_eq!(wrong_rows(&it), [("n1 at 0.210 s", "3 too low")]);
}

#[test]
fn an_initial_state_keeps_the_particulars_with_their_evidence() {
    let script = Script::default()
        .put(100, "n1", "add", json!(1))
        .ok(200, 2, "n1", "read", Json::Null, json!([7]))
        .ok(300, 3, "n2", "read", Json::Null, json!([1, 7]));
    let it = shown(script, "--checker set-full --initial [7]");
    assert_eq!(it["explanation"]["title"], "Lost set element 1");
    assert_eq!(it["explanation"]["node"], "n1");
    assert_eq!(it["losses"][0]["count"], 1);
}

#[test]
fn text_and_picture_count_the_losses_of_every_node() {
    for checker in ["set", "set-full"] {
        // Neither node has passed on its elements.
        let script = Script::default()
            .put(100, "n1", "add", json!(1))
            .put(200, "n1", "add", json!(2))
            .put(300, "n2", "add", json!(3))
            .ok(5000, 2, "n1", "read", Json::Null, json!([1, 2]))
            .ok(5100, 3, "n2", "read", Json::Null, json!([3]))
            .ok(5200, 4, "n3", "read", Json::Null, json!([1, 3]));
        let it = shown(script, &format!("--checker {checker}"));
        assert_eq!(it["explanation"]["groups"][0]["count"], 3, "{checker}");
        assert_eq!(it["losses"].as_array().unwrap().len(), 1, "{checker}");
        assert_eq!(it["losses"][0]["count"], 3, "{checker}");
        let cases = it["explanation"]["groups"][0]["cases"].to_string();
        assert!(cases.contains("The replicas diverge") && !cases.contains("already missing"), "{cases}");
    }
}

#[test]
fn results_without_particulars_keep_their_table() {
    let dir = TestDir::new();
    let file = dir.file("events.jsonl", &skipped_message("new orders").lines());
    let out = dir.out().display().to_string();
    finish(stormglass(["check", &file, "--checker", "kafka", "--out", &out])).with_code(1);
    let table = || report_data(&dir)["checkers"][0]["evidence"][0]["comparison"].take();
    let expected = table();
    assert_eq!(expected["rows"][0]["wrong"], "never received");

    let path = dir.out().join("results.json");
    let mut results: Json = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    results["checkers"]["kafka"]["details"].as_object_mut().unwrap().remove("particulars").unwrap();
    fs::write(&path, results.to_string()).unwrap();
    fs::copy(&file, dir.out().join("history.jsonl")).unwrap();
    fs::remove_file(dir.out().join("report.html")).unwrap();
    finish(stormglass(["report", &out])).with_code(0);
    assert_eq!(table(), expected);
}
