//! Membership changes by the user's commands.

use std::fs;
use std::process::Command;
use std::time::Duration;

use crate::program::{Ended, Running, TestDir, is_installed, stormglass};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/membership");
const SHORT: &str = "-r 20 -t 3s --fault-interval 500ms --recovery-limit 2s --min-operations 10 --seed 1";
const LIMIT: Duration = Duration::from_secs(600);

/// A run waits for every planned change, and each that fails takes all of `within`.
fn finish(command: Command) -> Ended {
    Running::start(command).end_within(LIMIT)
}

/// Returns the example store, in which these lines replace the fields of `[membership]` that they name.
fn store(dir: &TestDir, lines: &str) -> String {
    let read = |name: &str| fs::read_to_string(format!("{EXAMPLES}/{name}")).unwrap();
    dir.file("store.py", &read("store.py"));
    let original = read("store.toml");
    let (start, membership) = original.split_once("[membership]\n").unwrap();
    let field = |line: &str| line.split(' ').next().unwrap().to_owned();
    let kept = membership.lines().filter(|line| lines.lines().all(|new| field(new) != field(line)));
    dir.file("store.toml", &format!("{start}[membership]\n{}\n{lines}\n", Vec::from_iter(kept).join("\n")))
}

fn run(dir: &TestDir, lines: &str, flags: &str) -> Ended {
    finish(dir.run(&format!("{} -f membership:replace {SHORT} {flags}", store(dir, lines))))
}

#[track_caller]
fn assert_says(ended: Ended, text: &str) {
    let all = (ended.stdout + &ended.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(all.contains(text), "no `{text}` in {all}");
}

fn changes(dir: &TestDir) -> usize {
    dir.history().iter().filter(|event| is_installed(event, "membership")).count()
}

#[test]
fn live_a_member_that_joins_without_the_data_is_found() {
    let dir = TestDir::new();
    run(&dir, "", "").without_violation();
    assert!(changes(&dir) > 0);
    assert_says(run(&dir, "", "--opt mistake=no-copy").with_code(1), "Lost set element");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_cluster_can_shrink_to_one_member_and_grow_again() {
    let dir = TestDir::new();
    let args = format!("{} -f membership:remove@all --nodes 4 {SHORT}", store(&dir, ""));
    finish(dir.run(&args)).without_violation();
    let change = dir.history().into_iter().find(|event| is_installed(event, "membership")).unwrap();
    assert_eq!(change["evidence"]["nodes"][2]["members_left"].as_array().unwrap().len(), 1, "{change}");
}

/// Runs `action` in place of the command `name` of the example, except for its first use, which is before the load.
fn after_the_first(dir: &TestDir, name: &str, path: &str, action: &str) -> String {
    let used = dir.path().join("used");
    let script = format!(
        "ask() {{ curl -fsS $1:7000/{path}/$2; }}\nif mkdir {} 2>/dev/null; then ask $1 $2; else {action}; fi",
        used.display()
    );
    let script = dir.file("command.sh", &script);
    format!(r#"{name} = ["sh", "{script}", "{{{{ via.client_ip }}}}", "{{{{ node.ip }}}}"]"#)
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_node_that_serves_without_a_vote_has_not_recovered() {
    let dir = TestDir::new();
    // Only the node that joins a second time lacks its vote.
    let marks = dir.path().display().to_string();
    let add = after_the_first(&dir, "add", "join", &format!("touch {marks}/learner-$2; ask $1 $2"));
    let list = format!(
        r#"list = ["sh", "-c", "curl -fsS {{{{ via.client_ip }}}}:7000/members/ | tr , '\\n' | tr -d '[]\" ' | while read ip || [ -n \"$ip\" ]; do ls {marks}/learner-$ip 2>/dev/null || echo $ip votes; done | tr - ' '"]"#
    );
    let lines =
        format!("{add}\n{list}\nentries = \"text | lines\"\nvotes = \"'votes' in member\"\nwithin = 5");
    assert_says(run(&dir, &lines, "").with_code(3), "not among the voters");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_removal_that_fails_and_then_takes_effect_is_undone() {
    let dir = TestDir::new();
    let once = dir.path().join("once");
    // The cluster commits it when the attempts are over.
    let late = format!("mkdir {} && (sleep 5; ask $1 $2) >/dev/null 2>&1 & exit 1", once.display());
    let remove = after_the_first(&dir, "remove", "remove", &late);
    let flags = SHORT.replace("-t 3s", "-t 15s");
    let target = store(&dir, &format!("{remove}\nwithin = 3"));
    let ended = finish(dir.run(&format!("{target} -f membership:replace {flags}")));
    assert_says(ended.with_code(2), "Data was consistent, the system recovered");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn several_late_removals_are_undone() {
    let dir = TestDir::new();
    let remove = after_the_first(&dir, "remove", "remove", "(sleep 4; ask $1 $2) >/dev/null 2>&1 & exit 1");
    let target = store(&dir, &format!("{remove}\nwithin = 3"));
    let ended =
        finish(dir.run(&format!("{target} -f membership:replace {}", SHORT.replace("-t 3s", "-t 10s"))));
    assert_says(ended, "Data was consistent, the system recovered");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_member_that_loses_its_vote_later_has_not_recovered() {
    let dir = TestDir::new();
    // The first change of the load costs another node its vote, and no later change may repair that.
    let mark = dir.path().join("joined").display().to_string();
    let add = after_the_first(&dir, "add", "join", &format!("ask $1 $2; test -e {mark} || echo $2 >{mark}"));
    let demote = r#"joined && !index($0, joined) && !done++ { $0 = $0 " learner" } 1"#;
    let script = format!("curl -fsS $1:7000/members/ | tr , '\\n' | awk -v joined=$(cat {mark}) '{demote}'");
    let list = format!(r#"list = ["sh", "{}", "{{{{ via.client_ip }}}}"]"#, dir.file("list.sh", &script));
    let votes = "entries = \"text | lines\"\nvotes = \"'learner' not in member\"";
    let ended = run(&dir, &format!("{add}\n{list}\n{votes}\nwithin = 3\ntimeout = 2"), "");
    assert_says(ended.with_code(3), "list of voters lacks n");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_removal_that_the_cluster_forgets_has_not_recovered() {
    let dir = TestDir::new();
    let marks = dir.path().display().to_string();
    let remove = after_the_first(&dir, "remove", "remove", &format!("ask $1 $2; echo $2 >{marks}/gone"));
    // The test brings the node back into the list once its removal is confirmed.
    let script = format!("curl -fsS $1:7000/members/ && if [ -e {marks}/back ]; then cat {marks}/gone; fi");
    let list = format!(r#"list = ["sh", "{}", "{{{{ via.client_ip }}}}"]"#, dir.file("list.sh", &script));
    let target = store(&dir, &format!("{remove}\n{list}\nentries = \"text | lines\""));
    let flags = SHORT.replace("-t 3s", "-t 15s").replace("500ms", "5s");
    let mut running = Running::start(dir.run(&format!("{target} -f membership:remove {flags}")));
    running.await_some("a removal", |_| (changes(&dir) > 0).then_some(()));
    dir.file("back", "");
    assert_says(running.end_within(LIMIT).with_code(3), "is a voter again");
}

#[test]
fn live_a_cluster_that_refuses_every_change_has_no_verdict() {
    let dir = TestDir::new();
    let refusal = r#"remove = ["sh", "-c", "echo at least three >&2; exit 1"]"#;
    let ended = run(&dir, &format!("{refusal}\nwithin = 0.3"), "").with_code(2);
    assert_says(
        ended,
        "the cluster refused to remove n3: the command `remove` of [membership] failed: at least three",
    );
}

#[test]
fn live_wrong_commands_end_the_run_before_its_load() {
    for (line, cause) in [
        (r#"remove = ["no-such-program"]"#, "cannot start `no-such-program`"),
        (r#"remove = ["true"]"#, "it was still in the list after 1 s"),
        (r#"peer = "{{ node.name }}""#, "the list names no `peer`"),
        (r#"entries = "json[1:]""#, "the first list lacks n1"),
    ] {
        let dir = TestDir::new();
        assert_says(run(&dir, &format!("{line}\nwithin = 1"), "").with_code(255), cause);
        assert!(dir.history().iter().all(|event| event["f"] != "add"));
    }
}

#[test]
fn mistakes_in_the_table_are_named_before_any_start() {
    for (line, cause) in [
        (r#"list = "members""#, "list"),
        (r#"remove = ["drop", "{{ membr }}"]"#, "here, member, node"),
        (r#"promote = ["true"]"#, "add an expression such as votes"),
        (r#"peer = "the same""#, "have the same address"),
    ] {
        assert_says(run(&TestDir::new(), line, "").with_code(254), cause);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn try_replaces_a_member() {
    for (line, code, text) in [
        ("", 0, "n3 left, and is a voter again"),
        ("add = [\"false\"]\nwithin = 2", 1, "could not be replaced"),
    ] {
        let dir = TestDir::new();
        let mut command = stormglass(["try", &store(&dir, line)]);
        command.current_dir(dir.path());
        assert_says(finish(command).with_code(code), text);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn real_systems_survive_changes_under_other_faults() {
    for system in ["etcd", "zookeeper"] {
        let dir = TestDir::new();
        let flags = "-f membership,partition,kill,kill@recovering -r 30 -t 90s --seed 1";
        finish(dir.run(&format!("{EXAMPLES}/{system}.toml {flags}"))).without_violation();
        assert!(changes(&dir) > 0, "{system}");
    }
}
