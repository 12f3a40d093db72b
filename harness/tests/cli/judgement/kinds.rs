//! A summary names every kind of violation, the gravest first.

use super::Project;

/// A poll returns two messages of an aborted transaction, and none returns a later, acknowledged one.
const TWO_KINDS: &str = r#"{"process":0,"type":"invoke","f":"txn","value":[["send",7,10],["send",7,11]]}
{"process":0,"type":"fail","f":"txn","value":[["send",7,10],["send",7,11]]}
{"process":1,"type":"invoke","f":"poll","value":[["poll"]]}
{"process":1,"type":"ok","f":"poll","value":[["poll",{"7":[[0,10],[1,11]]}]]}
{"process":2,"type":"invoke","f":"send","value":[["send",7,12]]}
{"process":2,"type":"ok","f":"send","value":[["send",7,[2,12]]]}
{"process":1,"type":"invoke","f":"poll","value":[["poll"]]}
{"process":1,"type":"ok","f":"poll","value":[["poll",{}]]}
"#;

#[test]
fn aborted_messages_lead_and_the_undelivered_one_is_named_too() {
    let project = Project::new();
    project.0.file("history.jsonl", TWO_KINDS);
    project.0.file("log.toml", r#"check = { checker = "kafka", complete = true }"#);
    let check = "check history.jsonl --workload log.toml";

    let results = project.execute(&format!("{check} --json")).with_code(1).json();
    assert_eq!(super::each(&results["explanation"]["groups"], "anomaly"), ["G1a", "unseen"]);
    assert_eq!(results["headline"]["anomaly"], "G1a");

    let summary = project.execute(check).with_code(1).stdout;
    assert!(
        summary.contains("also       Acknowledged message was never delivered: 1 violation"),
        "{summary}"
    );
}
