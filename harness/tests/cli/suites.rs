//! `stormglass suite` and `stormglass merge`.

use std::fs;

use crate::program::{TestDir, finish, stormglass};

/// The run of `broken` ends at the proof of its violation.
const CASES: &str = r#"
title = "Three things"

[[case]]
name = "sound"
run = "raft-kv --nodes 3 --time-limit 1s --min-operations 50 --faults none"
expect = "valid"
runs = 2

[[case]]
name = "broken"
run = "raft-kv --nodes 3 --time-limit 10m --faults none --bug raft.reply-before-commit"
expect = "invalid:stale-read|lost-write"
control = "raft-kv --nodes 3 --time-limit 1s --min-operations 50 --faults none"

[[case]]
name = "absent"
run = "MISSING --time-limit 1s"
expect = "valid"
"#;

/// A target whose program is not installed.
const MISSING: &str = r#"
[packages]
a-package = "no-such-program"
[node]
command = "no-such-program"
[client]
protocol = "redis"
address = "{{ node.client_ip }}:1"
"#;

#[test]
fn live_suite_reports_expected_unexpected_and_skipped_cases() {
    let dir = TestDir::new();
    let target = dir.file("missing.toml", MISSING);
    let file = dir.file("three.toml", &CASES.replace("MISSING", &target));
    let suite = |file: &str, more: &[&str]| {
        let mut command = stormglass(["suite", file, "--jobs", "2"]);
        command.args(more).arg("--out").arg(dir.out());
        finish(command)
    };
    let printed = suite(&file, &[]).with_code(2).stdout;
    let reason = "– absent  skipped: cannot find `no-such-program`; install the package `a-package`\n";
    assert!(printed.contains(reason) && printed.matches("no-such-program").count() == 1, "{printed}");
    let stored = dir.out().join("suite-three");
    let table = fs::read_to_string(stored.join("summary.md")).unwrap();
    for row in [
        "| ✓ | `sound` | 2 of 2 |",
        "| ✓ | `broken` | 1 of 1 |",
        "valid 1 of 1 |",
        r"| – | `absent` | skipped: cannot find \`no-such-program\`; install the package \`a-package\` |",
    ] {
        assert!(table.contains(row), "{row} is missing in\n{table}");
    }
    assert_eq!(fs::read_to_string(stored.join("finished.jsonl")).unwrap().lines().count(), 4);
    let kept = fs::read_dir(stored.join("runs/raft-kv-register")).unwrap();
    let kept = kept.flatten().filter(|run| run.file_name() != "latest").count();
    assert_eq!(kept, 0, "runs with the expected result are deleted");

    // An unexpected violation fails the suite.
    let wrong = dir.file(
        "wrong.toml",
        &CASES.replace("invalid:stale-read|lost-write", "valid").replace("MISSING", &target),
    );
    let ended = suite(&wrong, &["--only", "broken", "--json"]).with_code(1).json();
    assert_eq!(ended["cases"][0]["runs"][0]["exit_code"], 1);
    assert!(ended["cases"][0]["runs"][0]["anomalies"].as_array().is_some_and(|names| !names.is_empty()));

    // The suite's outputs repeat the run's own explanation.
    let read = |name: &str| fs::read_to_string(dir.out().join("suite-wrong").join(name)).unwrap();
    let (run, summary) = (&ended["cases"][0]["runs"][0], read("summary.md"));
    let folder = run["folder"].as_str().unwrap();
    let own: serde_json::Value = serde_json::from_str(&read(&format!("{folder}/results.json"))).unwrap();
    for field in ["title", "sentence", "fault_sentence", "time"] {
        assert_eq!(run["explanation"][field], own["explanation"][field]);
    }
    assert!(summary.contains(own["explanation"]["title"].as_str().unwrap()), "{summary}");
    assert!(summary.contains(&format!("]({folder}/report.html)")) && !summary.contains("--out"), "{summary}");
}

/// Four seeds that all show one stale read.
const ONE_DEFECT: &str = r#"
title = "One defect"

[[case]]
name = "leader-reads"
run = "raft-kv --backend simulated -n 3 -t 6s -r 50 --faults partition@primaries --bug raft.leader-reads-locally"
expect = "valid"
runs = 4
"#;

#[test]
fn a_pipe_gets_each_defect_once_with_paths_that_open_even_without_a_temporary_directory() {
    let dir = TestDir::new();
    dir.file("one.toml", ONE_DEFECT);
    for words in ["suite one.toml", "suite one.toml --campaign c --out shards", "merge shards"] {
        let mut command = stormglass(words.split(' '));
        command.current_dir(dir.path()).env("TMPDIR", "/absent").env("GITHUB_STEP_SUMMARY", "job.md");
        command.env_remove("COLUMNS");
        let printed = finish(command).with_code(1).stdout;
        assert!(printed.starts_with("One defect\n") && !printed.contains("```"), "{printed}");
        let path = |label: &str| {
            let path = printed.lines().find_map(|line| line.strip_prefix(label)).expect(&printed);
            dir.path().join(path.trim())
        };
        assert!(path("  report ").is_file() && path("results ").is_file(), "{printed}");

        let summary = fs::read_to_string(path("results ").with_file_name("summary.md")).unwrap();
        let job = dir.path().join("job.md");
        for text in [&printed, &summary, &fs::read_to_string(&job).unwrap()] {
            for part in ["Stale read on key", "[[known]]", "4 runs: seed 1, seed 2, seed 3, seed 4"] {
                assert_eq!(text.matches(part).count(), 1, "{part} in\n{text}");
            }
        }
        fs::remove_file(job).unwrap();
    }
}

#[test]
fn invalid_suite_is_rejected_with_its_line() {
    let dir = TestDir::new();
    let file = dir
        .file("bad.toml", "title = \"t\"\n[[case]]\nname = \"a\"\nrun = \"raft-vk\"\nexpect = \"valid\"\n");
    let ended = finish(stormglass(["suite", &file])).with_code(254);
    assert!(ended.stderr.contains("bad.toml:4: unknown target `raft-vk`"), "{}", ended.stderr);
}

#[test]
fn live_shards_write_job_summaries_and_can_be_merged() {
    let dir = TestDir::new();
    let case = |name: &str, seed: u64| {
        format!(
            "[[case]]\nname = \"{name}\"\nrun = \"raft-kv --nodes 1 --rate 500 --time-limit 1s --min-operations 50 --faults none\"\nexpect = \"valid\"\nseeds = [{seed}]\n"
        )
    };
    let file = dir.file("two.toml", &format!("title = \"Two\"\n{}{}", case("a", 1), case("b", 1)));
    let page = dir.path().join("step-summary.md");
    let shard = |part: &str| {
        let out = dir.path().join(part.replace('/', "-"));
        let mut command = stormglass(["suite", &file, "--shard", part, "--keep", "always", "--out"]);
        command.arg(&out).env("GITHUB_STEP_SUMMARY", &page);
        let _ = finish(command).with_code(0);
        out.join("suite-two").to_str().unwrap().to_owned()
    };
    let parts = [shard("1/2"), shard("2/2")];
    assert_eq!(fs::read_to_string(&page).unwrap().matches("# Two").count(), 2, "a summary for each");
    let merged = dir.path().join("merged").to_str().unwrap().to_owned();
    let merge = |parts: &[String]| {
        let mut command = stormglass(["merge", "--json", "--out", &merged]);
        command.args(parts).env_remove("GITHUB_STEP_SUMMARY");
        finish(command)
    };
    let whole = merge(&parts).with_code(0).json();
    let directories: Vec<&str> =
        (0..2).map(|n| whole["cases"][n]["runs"][0]["folder"].as_str().unwrap()).collect();
    assert_ne!(directories[0], directories[1], "both have seed 1 and may have started in the same second");
    for directory in directories {
        assert!(fs::exists(format!("{merged}/{directory}/report.html")).unwrap(), "{directory}");
    }
    let half = merge(&parts[..1]).with_code(2).json();
    assert_eq!(half["missing_shards"], serde_json::json!([2]));

    std::os::unix::fs::symlink(&parts[0], dir.path().join("link")).unwrap();
    for (out, code) in
        [("../x", 2), ("x", 254), ("..", 254), ("../new/../suite-two/x", 254), ("../../link/x", 254)]
    {
        let mut command = stormglass(["merge", "results.json", "--out", out]);
        command.current_dir(&parts[0]).env_remove("GITHUB_STEP_SUMMARY");
        assert_eq!(finish(command).with_code(code).stderr.contains("overlaps"), code == 254, "{out}");
    }
}
