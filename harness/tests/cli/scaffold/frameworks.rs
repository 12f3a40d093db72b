//! The crate `stormglass-test`, and the tests in docs/own/first-steps.md.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use stormglass_test::{Error, Outcome, Run, Verdict};

use super::{PROGRAM, blocks, edit, execute, have, project, write_block};
use crate::program::TestDir;

fn failure(outcome: &Outcome) -> String {
    *catch_unwind(AssertUnwindSafe(|| outcome.assert_valid())).unwrap_err().downcast::<String>().unwrap()
}

#[test]
fn live_the_crate_passes_only_a_valid_run() {
    if !have("python3") {
        return;
    }
    let dir = TestDir::new();
    let project = project(&dir, "python");
    let run = Run::new(project.join("target.toml")).program(PROGRAM).out(dir.out()).nodes(1).seed(1);
    let run = run.workload("set").faults("none").time_limit(Duration::from_millis(300));
    let run = run.args(["--rate=200", "--op-timeout=1m"]);
    let valid = run.run().unwrap();
    valid.assert_valid();
    assert_eq!(valid.history().unwrap().len(), dir.history().len());

    edit(&project.join("store.py"), "elements.add(words[1])", "pass");
    let invalid = run.run().unwrap();
    assert_eq!((invalid.verdict, invalid.anomaly.as_deref()), (Verdict::Invalid, Some("lost")));
    assert!(!invalid.evidence.is_empty() && failure(&invalid).starts_with(&invalid.sentence));

    edit(&project.join("client.py"), "\"ADD\", element", "\"ADD\", elemnet");
    let unknown = run.clone().args(["--recovery-limit=100ms"]).run().unwrap();
    assert_eq!(unknown.verdict, Verdict::Unknown);
    assert!(failure(&unknown).contains("elemnet"), "{}", unknown.output);

    let refused = run.clone().option("storage", "tape").run().unwrap_err();
    assert!(matches!(&refused, Error::NoVerdict(_, text) if text.contains("tape")), "{refused}");
    assert!(matches!(run.clone().program("true").run(), Err(Error::NoVerdict(..))));
    assert!(matches!(run.program(project.join("missing")).run(), Err(Error::Start(..))));
}

fn check_example(line: &str) {
    let dir = TestDir::new();
    let project = project(&dir, "python");
    let (_, tests) =
        include_str!("../../../../docs/own/first-steps.md").split_once("## From pytest").unwrap();
    for (_, text) in blocks(tests) {
        write_block(dir.path(), text);
    }
    let library = concat!(env!("CARGO_MANIFEST_DIR"), "/testing");
    let package = r#"package = { name = "my-store", edition = "2024" }"#;
    dir.file(
        "Cargo.toml",
        &format!("{package}\ndev-dependencies.stormglass-test.path = {library:?}\n[workspace]\n"),
    );
    execute(dir.path(), line).with_code(0);
    for (file, old, new, expected) in [
        ("target.toml", "default = \"disk\"", "default = \"memory\"", "acknowledged"),
        ("client.py", "\"ADD\", element", "\"ADD\", elemnet", "elemnet"),
        ("store.py", "import os", "import no_such_module", "no_such_module"),
        ("target.toml", "max_nodes", "most_nodes", "most_nodes"),
    ] {
        edit(&project.join(file), old, new);
        let ended = execute(dir.path(), line);
        let output = ended.stdout.replace("acknowledged_writes", "");
        assert!(!ended.status.success() && output.contains(expected), "{new}: {output}{}", ended.stderr);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn pytest_passes_only_a_valid_run() {
    if have("pytest") {
        check_example("pytest test_faults.py");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn go_passes_only_a_valid_run() {
    if have("go") {
        check_example("go test -count=1 faults_test.go");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn cargo_test_passes_only_a_valid_run() {
    check_example("cargo test --offline --target-dir target");
}
