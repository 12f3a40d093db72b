//! Plans, shards and seeds.

use std::fs;

use super::{PROGRAM, Project, WITH_AND_WITHOUT_ID, assert_contains, case, executed};
use crate::program::finish;

#[test]
fn merge_refuses_shards_of_different_plans() {
    for id in WITH_AND_WITHOUT_ID {
        let project = Project::new(&["a", "b"]);
        // The budget fits no run.
        let shard = |args: &str| project.suite(&format!("--budget 1s {id} {args}"));
        shard("--shard 1/2 --out first");
        shard("--shard 2/2 --out only --only a");
        shard("--shard 2/2 --out seed --seed 5");
        project.write(&(case("b", "") + &case("a", "")));
        shard("--shard 2/2 --out order");
        for other in ["only", "seed", "order"] {
            assert_contains(&project.merge(&format!("first {other}")).with_code(254).stderr, "plan");
        }
    }
}

#[test]
fn the_plan_depends_on_the_contents_of_files_but_not_on_the_machine() {
    const TARGET: &str =
        "[node]\ncommand = 'sleep'\n[client]\nprotocol = 'redis'\naddress = '{{ node.client_ip }}:1'\n";
    const SUITE: &str = "[[case]]\nname = 'a'\nrun = 't.toml -f command:x'\nexpect = 'valid'\n[fault.x]\nbegin = 'true'\nseen = 'true'\n";
    let digest = |target: &str, suite: &str, path: &str| {
        let project = Project::new(&[]);
        project.0.file("t.toml", target);
        project.write(suite);
        let mut command = project.command(PROGRAM, "suite --list");
        command.arg(project.path("n.toml")).env("PATH", path);
        finish(command).with_code(0).stderr.split_once("plan ").unwrap().1.to_owned()
    };
    let original = digest(TARGET, SUITE, "/bin");
    assert_eq!(original, digest(&TARGET.replace('\n', " # note\r\n"), SUITE, "/absent"));
    assert_ne!(original, digest(&TARGET.replace(":1", ":2"), SUITE, "/bin"));
    assert_ne!(original, digest(TARGET, &SUITE.replace("true", "false"), "/bin"));
    assert_ne!(original, digest(TARGET, &SUITE.replace("valid", "invalid"), "/bin"));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_case_without_a_run_is_inconclusive() {
    for id in WITH_AND_WITHOUT_ID {
        let project = Project::new(&["a", "b"]);
        project.suite(&format!("--shard 1/2 --out one {id}")).with_code(0);
        project.suite(&format!("--shard 2/2 --out two --budget 1s {id}")).with_code(2);
        project.merge("one two").with_code(2);
        project.merge("two one").with_code(2);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn merge_judges_the_share_of_finished_runs() {
    for (share, code) in [("50%", 0), ("51%", 2)] {
        let project = Project::new(&["a"]);
        let args = format!("--campaign night --runs 2 --min-share {share}");
        project.suite(&format!("{args} --shard 1/2")).with_code(0);
        project.suite(&format!("{args} --shard 2/2 --budget 1s"));
        project.merge("runs").with_code(code);
    }
}

#[test]
fn live_at_least_is_judged_over_all_shards() {
    let project = Project::new(&[]);
    project.write(&case("b", "runs = 2").replace("'valid'\nat_least = 0", "'invalid'\nat_least = 1"));
    project.suite("--campaign night --shard 1/2").with_code(0);
    project.set("b.broken");
    project.suite("--campaign night --shard 2/2").with_code(0);
    let merged = project.merge("runs").with_code(0).json();
    let runs = merged["cases"][0]["runs"].as_array().unwrap();
    let violations = runs.iter().filter(|run| run["exit_code"] == 1);
    assert_eq!((runs.len(), violations.count()), (2, 1), "{merged:#}");
}

#[test]
fn list_shows_the_runs_of_a_shard() {
    let listed = Project::new(&["a"]).suite("--runs 1000 --shard 20/20 --list").with_code(0);
    assert_eq!(listed.stdout, "a: 50 runs, valid\n");
}

#[test]
fn a_base_seed_changes_all_seeds_except_listed_ones() {
    let project = Project::new(&[]);
    project.write(&(case("a", "") + &case("b", "seeds = [7]")));
    let results = project.suite("--seed 20270131 --jobs 2").with_code(0).json();
    assert_eq!(results["cases"][0]["runs"][0]["seed"], 20_270_131_000_001_u64);
    assert_eq!(results["cases"][1]["runs"][0]["seed"], 7);
    assert_contains(&project.suite("--seed campaign").with_code(254).stderr, "--campaign");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn previous_results_give_the_order_and_the_estimates() {
    let project = Project::new(&["b"]);
    project.set("b.broken");
    let mut results = project.suite("--campaign 1 --previous absent").with_code(1).json();
    project.write(&(case("a", "") + &case("b", "")));
    let ended = project.suite("--campaign 2 --budget 60m --previous runs/suite-n-1").with_code(1);
    assert!(ended.stderr.starts_with("runs to do: 2\n✕ b"), "{}", ended.stderr);

    results["cases"][0]["runs"][0]["took"] = 4000.into();
    fs::write(project.path("slow.json"), results.to_string()).unwrap();
    assert_eq!(
        executed(&project.suite("--campaign 3 --only b --budget 60m --previous slow.json").with_code(2)),
        0
    );
}
