//! Several processes on a node, `init`, host names and the environment.

mod overlaps;

use std::fs;

use crate::fixtures::{SYSTEM, binary};
use crate::program::{Ended, LIMIT, Running, TestDir, finish, is_installed, skip_missing, stormglass};
use crate::suite::assert_faults_reach_processes;

fn has_servers() -> bool {
    binary(SYSTEM, "redis-server").and(binary(SYSTEM, "socat")).is_some()
}

/// Returns the arguments of the `run` command in the documentation that contains `word`.
fn documented(word: &str) -> String {
    let blocks = include_str!("../../../docs/own/target-files.md").split("```");
    let mut commands = blocks.filter_map(|block| block.strip_prefix("sh\nstormglass run "));
    let command = commands.find(|command| command.contains(word)).unwrap();
    command.split('#').next().unwrap().replace('\\', "")
}

/// Runs a target whose idle server has these further fields.
fn run_idle(dir: &TestDir, fields: &str, args: &str) -> Ended {
    let client = "[client]\nprotocol = 'redis'\naddress = '{{ node.name }}:1'";
    let target =
        dir.file("idle.toml", &format!("{client}\n[node]\ncommand = 'sleep'\nargs = ['600']\n{fields}"));
    finish(dir.run(&format!("{target} --nodes 2 {args}")))
}

#[test]
fn live_faults_reach_the_named_process_or_all() {
    if has_servers() {
        assert_faults_reach_processes(
            stormglass(["run", "proxied.toml", "--nodes", "1"]),
            TestDir::new().path(),
        );
    }
}

#[test]
fn live_documented_command_aims_at_both_processes() {
    if !has_servers() {
        return;
    }
    let dir = TestDir::new();
    let mut command = dir.run(&(documented("proxied") + "--time-limit 1s --rate 200 --seed 1"));
    command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    finish(command).without_violation();
    for (class, process) in [("kill", "proxy"), ("pause", "server")] {
        assert!(dir.history().iter().any(|it| is_installed(it, class) && it["value"]["process"] == process));
    }
}

#[test]
fn mistakes_are_refused_before_the_run() {
    let proxy = "process.proxy.command = 'sh'";
    for (fields, faults, message) in [
        ("process.all.command = 'sh'", "none", "`all` is a selector"),
        ("process.delay.command = 'sh'", "none", "a variety of the fault `network`"),
        ("process.server.command = 'sh'", "none", "are reserved"),
        ("process.'a@b'.command = 'sh'", "none", "invalid process name"),
        ("process.proxy.command = 'absent-proxy'", "none", "cannot find the proxy program"),
        ("process.proxy.command = '{{ typo }}'", "none", "node.process.proxy.command: `typo` is undefined"),
        ("[nodes.n2.process.prxy]", "none", "`command` is missing"),
        ("init = []", "none", "the command is empty"),
        (proxy, "kill:prxy", "did you mean `proxy`"),
        (proxy, "clock:proxy", "only `kill`, `pause` and `terminate`"),
    ] {
        let ended = run_idle(&TestDir::new(), fields, &format!("--faults {faults}")).with_code(254);
        assert!(ended.stderr.contains(message), "{}", ended.stderr);
    }
}

#[test]
fn live_node_has_its_own_name_user_and_environment() {
    let (dir, hosts) = (TestDir::new(), fs::read("/etc/hosts").unwrap());
    let fields = "non_root = true\ninherit_env = false\nenv.OWN = 'own'\n[nodes.n2]\n\
                  init = 'echo $(uname -n; id -u; getent hosts n1) $OWN $HOME$CARGO_PKG_NAME.; exit 3'";
    let ended = run_idle(&dir, fields, "--faults none").with_code(255);
    let log = fs::read_to_string(dir.latest().join("nodes/n2/server.log")).unwrap();
    assert_eq!(log, "[init] n2 65534 10.77.0.1 n1 own .\n");
    assert!(dir.json("results.json").to_string().contains("process `init`: exit code 3"), "{}", ended.stdout);
    assert_eq!(fs::read("/etc/hosts").unwrap(), hosts);
}

#[test]
fn live_names_resolve_to_client_addresses_in_probes() {
    let dir = TestDir::new();
    let fields = "ready.command = ['sh', '-c', 'getent hosts {{ node.name }} | grep {{ node.client_ip }}']\n\
                  process.next.command = 'false'";
    let ended = run_idle(&dir, fields, "--faults none").with_code(255);
    assert!(dir.json("results.json").to_string().contains("process `next`: exit code 1"), "{}", ended.stdout);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn postgres_failover_loses_writes_only_if_asynchronous() {
    if !targets::target::is_installed("/usr/lib/postgresql/*/bin/postgres") {
        return skip_missing("postgres");
    }
    for (replication, code) in [("=async", 1), ("=sync", 0)] {
        let dir = TestDir::new();
        let mut command = dir.run(&documented("postgres-failover").replace("=async", replication));
        command.arg("--keep-going").current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
        Running::start(command).end_within(5 * LIMIT).with_code(code);
        assert_eq!(dir.json("results.json").to_string().contains(r#""anomaly":"lost""#), code == 1);
        let log = |node| fs::read_to_string(dir.latest().join(format!("nodes/{node}/server.log"))).unwrap();
        assert!((log("n2") + &log("n3")).contains("selected new timeline"));
    }
}
