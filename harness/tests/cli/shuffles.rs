//! The fault `shuffle`, and the hunts that use it.

use std::path::Path;

use serde_json::{Value as Json, json};

use crate::program::{LIMIT, Running, TestDir, finish, schedule, stormglass};
use crate::simulation::explore;

const SIMULATED: &str = "--backend simulated --seed 1 -n 3 -c 6 -r 50";

/// Returns the target file of a program of the benchmark. Tests never use those that are held out.
fn program(name: &str) -> String {
    format!("{}/../ci/mistakes/development/{name}/target.toml", env!("CARGO_MANIFEST_DIR"))
}

fn moves(history: &[Json]) -> Vec<Json> {
    let event = history.iter().find(|event| event["f"] == "moves").expect("the moves");
    event["value"]["moves"].as_array().expect("a list").clone()
}

/// Writes a schedule with one shuffle, and returns its path.
fn written(dir: &TestDir, may: &[&str], moves: &[Json]) -> String {
    let fault = json!({"class": "shuffle", "failover_ms": 300, "may": may, "moves": moves});
    dir.file("schedule.json", &schedule(&[json!({"id": 0, "at_ms": 0, "for_ms": 1000, "fault": fault})]))
}

fn read_json(path: &Path) -> Json {
    serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
}

#[test]
fn correct_systems_tolerate_shuffles_and_seeds_repeat() {
    let programs = ["raft", "chain", "caspaxos"].map(program);
    let built_in = ["raft-kv", "quorum-kv", "primary-backup"].map(str::to_owned);
    for target in programs.iter().chain(&built_in) {
        let args = format!("{target} -f shuffle -n 3 -c 6 -r 30 -t 3s --seeds 4 --twice");
        let found = explore(&TestDir::new(), &args).json();
        assert!(found["repeated"] == 4 && found["failed"] == 0, "{target}: {found:#}");
        assert!(found["valid"].as_u64() > Some(0), "{target}: {found:#}");
    }
}

#[test]
fn a_shuffle_keeps_to_what_the_target_allows() {
    let dir = TestDir::new();
    let _ =
        finish(dir.run(&format!("{} -f shuffle -t 3s {SIMULATED}", program("chain")))).without_violation();
    let may = &dir.json("schedule.json")["steps"][0]["fault"]["may"];
    assert_eq!(*may, json!(["hold", "cut", "pause", "kill", "lose-unsynced", "torn", "slow-fsync"]));

    let _ = finish(dir.run(&format!("raft-kv -f shuffle:pause=100ms -t 3s {SIMULATED}"))).without_violation();
    let made = moves(&dir.history());
    assert!(!made.is_empty());
    assert!(made.iter().all(|it| it["text"].as_str().unwrap().contains("a pause stops")), "{made:#?}");
}

/// Returns whether the program that asserts the promises of its links has crashed in one of a few runs.
fn breaks_a_promise(is_ordered: bool, flags: &str) -> bool {
    let dir = TestDir::new();
    let root = env!("CARGO_MANIFEST_DIR");
    let helper = format!("PYTHONPATH={root}/../targets/helpers/simulated/python");
    let command = json!(["env", helper, "python3", "-B", format!("{root}/tests/cli/shuffles/links.py")]);
    let network = if is_ordered { "network = []" } else { "" };
    let simulation = format!("command = {command}\nleader = true\nmembership = true\n{network}");
    let target =
        dir.file("links.toml", &format!("[options]\nordered = {is_ordered}\n[simulation]\n{simulation}"));
    (1..=2).any(|seed| {
        let ended =
            finish(dir.run(&format!("{target} -c 4 -r 10 --fault-interval 400ms {flags} --seed {seed}")));
        let history = dir.history();
        assert!(history.iter().any(|event| event["f"] == "moves"), "{}", ended.stderr);
        history.iter().any(|event| event["f"] == "crash")
    })
}

#[test]
fn an_ordered_link_has_no_gaps_even_beside_other_faults() {
    for faults in ["shuffle", "shuffle:hold,partition", "shuffle:hold,kill", "shuffle:hold,network:hold"] {
        assert!(!breaks_a_promise(true, &format!("-n 3 -t 3s -f {faults}")), "{faults}");
    }
    assert!(breaks_a_promise(true, "-n 3 -t 3s -f shuffle:lose"));
}

#[test]
fn a_late_message_does_not_reach_the_node_that_has_replaced_its_addressee() {
    assert!(!breaks_a_promise(false, "-n 4 -t 6s -f shuffle:hold+reorder=1s,membership"));
}

#[test]
fn a_written_move_happens_at_its_step_and_one_without_a_step_has_no_effect() {
    let kill = |step: &str| json!({"when": "n1", "step": step, "nth": 2, "does": "kill", "nodes": ["n2"], "for_us": 5000});
    let dir = TestDir::new();
    let run = |step| {
        let file = written(&dir, &["kill"], &[kill(step)]);
        finish(dir.run(&format!("{} -t 1s {SIMULATED} --schedule {file}", program("chain"))))
    };
    let _ = run("heartbeat").with_code(0);
    let [made] = &moves(&dir.history())[..] else { panic!("one move") };
    assert_eq!(made["text"], "a kill stops n2 for 5 ms");
    let log = std::fs::read_to_string(dir.latest().join("nodes/n2/server.log")).unwrap();
    assert_eq!(log.matches("started").count(), 2, "{log}");

    let said = run("no such step").with_code(2).stdout;
    assert!(said.contains("made no move"), "{said}");
}

/// Returns the flags for the program whose nodes call each other.
fn calls(dir: &TestDir) -> String {
    let root = env!("CARGO_MANIFEST_DIR");
    let helper = format!("PYTHONPATH={root}/../targets/helpers/simulated/python");
    let command = json!(["env", helper, "python3", "-B", format!("{root}/tests/cli/shuffles/calls.py")]);
    let workload =
        "workloads = ['ids']\nworkload.ids = { check = 'unique-ids', load = [{ f = 'generate' }] }";
    let target = dir.file("calls.toml", &format!("{workload}\n[simulation]\ncommand = {command}"));
    format!("{target} -n 2 -c 4 -r 30 -t 1s")
}

#[test]
fn a_single_message_waits_with_its_retries_while_others_of_its_type_pass() {
    let dir = TestDir::new();
    for (node, step, peer, only) in
        [("n1", "request: send call", "n2", "call"), ("n2", "call: send reply", "n1", "reply")]
    {
        let stall = json!({
            "when": node, "step": step, "nth": 2, "does": "reorder", "nodes": [node], "peers": [peer],
            "only": only, "single": true, "for_us": 500_000,
        });
        let file = written(&dir, &["reorder"], &[stall]);
        let _ = finish(dir.run(&format!("{} --seed 1 --schedule {file}", calls(&dir)))).with_code(0);
        let journal = std::fs::read_to_string(dir.latest().join("messages.jsonl")).unwrap();
        let entries = journal.lines().map(|line| serde_json::from_str::<Json>(line).unwrap());
        let is_late = |it: &Json| it["arrived"].as_u64() > it["time"].as_u64().map(|sent| sent + 50_000_000);
        let late = Vec::from_iter(entries.filter(is_late));
        assert_eq!(late.len(), 3, "{late:#?}");
        assert!(late.iter().all(|it| it["type"] == only && it["text"] == late[0]["text"]), "{late:#?}");
    }
}

#[test]
fn drawn_moves_outlast_the_timers_of_the_program() {
    let dir = TestDir::new();
    // No move that goes by the failover lasts more than 320 ms.
    for (deed, least_ms) in [("reorder", 400), ("kill", 1000), ("pause", 400)] {
        let has_long_move = |seed| {
            let flags = format!("{} -f shuffle:{deed}=40ms --seed {seed}", calls(&dir));
            let _ = finish(dir.run(&flags)).without_violation();
            let length = |it: &Json| it["text"].as_str()?.rsplit(' ').nth(1)?.parse::<u64>().ok();
            moves(&dir.history()).iter().any(|it| length(it) > Some(least_ms))
        };
        assert!((1..=20).any(has_long_move), "{deed}");
    }
}

#[test]
fn what_cannot_work_is_refused_with_a_remedy() {
    let dir = TestDir::new();
    for (flags, remedy) in [
        ("-f shuffle", "--backend simulated"),
        ("-f shuffle:kil --backend simulated", "kill"),
        ("-f shuffle@one --backend simulated", "remove the selector"),
        ("-f shuffle=2h --backend simulated", "10 minutes"),
    ] {
        let said = finish(dir.run(&format!("raft-kv {flags}"))).with_code(254).stderr;
        assert!(said.contains(remedy), "{flags}: {said}");
    }
    for (does, node, remedy) in
        [("kill", "n4", "raise --nodes"), ("torn", "n1", "`may`"), ("kill", "x", "no node")]
    {
        let made =
            json!({"when": "n1", "step": "timer", "nth": 1, "does": does, "nodes": [node], "for_us": 1});
        let file = written(&dir, &["kill"], &[made]);
        let said = finish(dir.run(&format!("raft-kv {SIMULATED} --schedule {file}"))).with_code(254).stderr;
        assert!(said.contains(remedy), "{does} {node}: {said}");
    }
}

#[test]
fn a_blind_hunt_finds_a_race_and_its_case_repeats_with_written_moves() {
    let dir = TestDir::new();
    let hunt = format!("hunt {} --opt mistake=early-read-index --first --seed 1 --jobs 1", program("raft"));
    let mut command = stormglass(hunt.split(' '));
    command.args("--budget 1h --runs 100 --json --out".split(' ')).arg(dir.out());
    let found = Running::start(command).end_within(5 * LIMIT).with_code(1).json();
    let finding = &found["findings"][0];
    assert_eq!(finding["faults"], json!(["shuffle"]), "{finding:#}");

    let folder = Path::new(found["directory"].as_str().unwrap()).join(finding["folder"].as_str().unwrap());
    let fault = &read_json(&folder.join("case-schedule.json"))["steps"][0]["fault"];
    assert_eq!(fault["draws"], false, "{fault:#}");
    let mut confirm = stormglass(["confirm", folder.to_str().unwrap()]);
    confirm.current_dir(dir.path());
    let confirmed = finish(confirm).with_code(1);
    assert!(confirmed.stdout.contains("not fixed"), "{}", confirmed.stdout);
}

#[test]
fn a_blind_hunt_finds_a_mistake_that_only_the_next_bare_majority_shows() {
    let dir = TestDir::new();
    let options = "--opt mistake=epoch-before-history --opt snapshot-every=100 -n 3";
    let hunt = format!("hunt {} {options} --first --no-shrink --seed 1 --jobs 1", program("zab"));
    let mut command = stormglass(hunt.split(' '));
    command.args("--budget 1h --runs 300 --json --out".split(' ')).arg(dir.out());
    let found = Running::start(command).end_within(5 * LIMIT).with_code(1).json();
    assert_eq!(found["findings"][0]["faults"], json!(["shuffle"]), "{found:#}");
}
