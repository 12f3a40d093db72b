//! Every output repeats the words of a user's checker as they are.

use std::fs;

use serde_json::json;

use crate::explain::Script;
use crate::program::{TestDir, finish, stormglass};

#[test]
fn a_checker_program_keeps_its_words() {
    const WORDS: &str = "worker process 4127 failed to process 25 orders at event 1";
    let dir = TestDir::new();
    let evidence = json!({"anomaly": "lost", "reason": WORDS, "operations": [0]});
    dir.file("answer.json", &json!({"verdict": "invalid", "evidence": [evidence]}).to_string());
    dir.file("w.toml", "check.command = ['sh', '-c', 'cat >/dev/null; cat answer.json']");
    dir.file("h.jsonl", &Script::default().put(100, "n1", "write", json!(1)).lines());
    let mut command = stormglass("check h.jsonl -w w.toml --out checked --json".split(' '));
    command.current_dir(dir.path());
    let results = finish(command).with_code(1).json();
    assert_eq!(results["failures"][0]["sentence"], WORDS);
    assert!(results["explanation"]["sentence"].as_str().unwrap().starts_with(WORDS), "{results}");
    let report = fs::read_to_string(dir.path().join("checked/report.html")).unwrap();
    assert!(report.contains(&format!(r#""sentence":["{WORDS}"]"#)), "the page gets the words as one part");
}
