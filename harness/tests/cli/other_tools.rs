//! The flags of other tools, and files of the wrong kind, get a hint.

use crate::program::{TestDir, finish, stormglass};

fn refusal(line: &str) -> String {
    finish(stormglass(line.split(' '))).with_code(254).stderr
}

#[test]
fn a_usual_flag_gets_our_way() {
    for (line, hint) in [
        ("suite s.toml --junit out.xml", "always writes junit.xml"),
        ("suite s.toml --dry-run", "use --list"),
        ("suite s.toml --timeout 5m", "use --budget"),
        ("suite s.toml --verbose", "stormglass.log"),
        ("suite s.toml -k raft", "use --only"),
        ("suite s.toml -n 4", "use --jobs"),
        ("suite s.toml --partition count:1/2", "use --shard"),
        ("suite s.toml --retries 2", "use --retry-harness"),
        ("suite s.toml --fail-fast", "always runs all cases"),
        ("suite s.toml --nemesis kill", "write --faults in the `run` of a case"),
        ("suite s.toml -json", "use --json"),
        ("suite s.toml -count=3", "use --runs"),
        ("run raft-kv --timeout 5m", "use --time-limit"),
        ("run raft-kv -timeout 5m", "use --time-limit"),
        ("run raft-kv --junitxml=out.xml", "use --junit FILE"),
        ("run raft-kv --vus 10", "use --concurrency"),
        ("run raft-kv --iterations 10", "perform many runs"),
        ("run raft-kv --nocapture", "use --verbose"),
        ("run raft-kv --budget 1m", "`stormglass hunt` has --budget"),
        ("run raft-kv --color never", "NO_COLOR"),
        ("run raft-kv --tme-limit 1s", "--time-limit"),
        ("hunt raft-kv --timeout 5m", "use --budget"),
        ("hunt raft-kv -x", "use --first"),
        ("hunt raft-kv --test-count 5", "use --runs"),
        ("hunt raft-kv --host db", "`stormglass run` has --endpoint"),
        ("check h.edn --timeout 5m", "use --check-limit"),
        ("check h.edn --html page.html", "use --report"),
        ("check h.edn --consistency-models serializable", "use --consistency"),
        ("check h.edn --verbose", "use --json"),
        ("confirm case.toml --timeout 5m", "use a lower --confidence"),
        ("confirm case.toml --junit out.xml", "writes no JUnit file"),
        ("explain runs --verbose", "only `stormglass run`"),
        ("suite s.toml --xyzzy", "--help"),
        ("maelstrom test --xyzzy", "--help"),
    ] {
        let message = refusal(line);
        assert!(message.contains(hint), "{line}: {message}");
        assert!(!message.contains("'-- -") && !message.contains("--version"), "{line}: {message}");
    }
}

#[test]
fn a_file_of_the_wrong_kind_gets_its_command() {
    let dir = TestDir::new();
    let suite =
        dir.file("night.toml", "title = 'a'\n[[case]]\nname = 'a'\nrun = 'raft-kv'\nexpect = 'valid'\n");
    let hunt = dir.file("hunt.toml", "hunt = 'raft-kv'\n");
    let target = dir.file("target.toml", "[node]\ncommand = 'true'\n[hunt]\n");
    let out = dir.out().display().to_string();
    for (command, file, right) in [
        ("run", suite.as_str(), "suite"),
        ("hunt", &hunt, "suite"),
        ("check", &suite, "suite"),
        ("suite", &target, "run"),
        ("suite", "raft-kv", "run"),
    ] {
        let message = refusal(&format!("{command} {file} --out {out}"));
        assert!(message.contains(&format!("use `stormglass {right} {file}`")), "{command}: {message}");
    }
}
