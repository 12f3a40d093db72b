//! `after_start` and `secrets` in target files, with Redis as the server.

use std::fs;
use std::process::Command;

use serde_json::json;

use crate::program::{Ended, TestDir, finish, schedule, skip_missing, stormglass};

/// The setup prints it in two parts, so that the target file does not have it.
const TOKEN: &str = "sesame-opens/the+door";
const PRINT_TOKEN: &str = r#"command = ['sh', '-c', 'echo {\"token\": \"sesame-$0\"}', 'opens/the+door']"#;

fn test_dir() -> Option<TestDir> {
    let is_installed = targets::target::is_installed("redis-server");
    if !is_installed {
        skip_missing("redis-server");
    }
    is_installed.then(TestDir::new)
}

/// Runs a target whose servers log the option `token` and have it in a file.
fn run(dir: &TestDir, cluster: &str, args: &str) -> Ended {
    let text = format!(
        r#"options.plain = "1"
client = {{ protocol = "redis", address = "{{{{ node.client_ip }}}}:6379", password = "{{{{ opt.token }}}}" }}
[node]
command = "sh"
files."token.txt" = "{{{{ opt.token }}}}"
args = ["-ec", """echo "token=$(cat token.txt)."; echo {{{{ node.name }}}} $(wc -c < token.txt) >> {{{{ here }}}}/starts
exec redis-server --dir data --protected-mode no --appendonly yes --appendfsync always"""]
[cluster]
{cluster}"#
    );
    dir.file("db.toml", &text);
    let mut command = stormglass(format!("run ./db.toml -w set -r 100 -c 1 {args}").split_whitespace());
    command.current_dir(dir.path());
    finish(command)
}

/// Until this step has run, the server rejects the clients' password.
const LOCK: &str = "after_start = ['redis-cli', '-h', '{{ node.client_ip }}', 'config', 'set', 'requirepass', '{{ opt.token }}']";

#[track_caller]
fn assert_no_token(dir: &TestDir, ended: &Ended) {
    let found =
        Command::new("grep").args(["-rl", "sesame-opens"]).arg(dir.latest().join(".")).output().unwrap();
    assert_eq!((found.status.code(), String::from_utf8_lossy(&found.stdout).as_ref()), (Some(1), ""));
    assert!(
        !ended.stdout.contains(TOKEN) && !ended.stderr.contains(TOKEN),
        "{}{}",
        ended.stdout,
        ended.stderr
    );
}

#[test]
fn live_secret_reaches_steps_clients_and_restarted_servers_but_no_file() {
    let Some(dir) = test_dir() else { return };
    let kill = json!({"id": 0, "at_ms": 100, "for_ms": 10, "fault": {"class": "kill", "aim": "one", "nodes": ["n1"]}});
    dir.file("kill.json", &schedule(&[kill]));
    let cluster = format!("setup = {{ {PRINT_TOKEN}, secrets.token = 'json.token' }}\n{LOCK}");
    let ended = run(&dir, &cluster, "-n 1 --schedule kill.json -t 1s").with_code(0);
    assert_eq!(fs::read_to_string(dir.path().join("starts")).unwrap(), format!("n1 0\nn1 {}\n", TOKEN.len()));
    let read = |name: &str| fs::read_to_string(dir.latest().join(name)).unwrap();
    assert_eq!(read("setup.log").matches("after_start for n1, attempt 1: ok").count(), 2);
    assert!(read("nodes/n1/server.log").contains(&format!("token={}.", "*".repeat(TOKEN.len()))));
    assert_no_token(&dir, &ended);
}

#[test]
fn live_secret_from_before_a_start_is_masked_in_a_failure() {
    for (before, starts) in [("all", "n1 21\nn2 21\n"), ("others", "n1 0\nn2 21\n")] {
        let Some(dir) = test_dir() else { return };
        // The last server exits, so the error quotes its log.
        let cluster = format!(
            "start = 'first-alone'
             setup = [{{ {PRINT_TOKEN}, before = '{before}', secrets.token = 'json.token' }},
                      ['sh', '-c', 'redis-cli -h {{{{ nodes[1].client_ip }}}} eval \"redis.log(3, ARGV[1])\" 0 $0; redis-cli -h {{{{ nodes[1].client_ip }}}} shutdown; sleep 99', '{{{{ opt.token }}}}']]"
        );
        let ended = run(&dir, &cluster, "-n 2 --faults none -t 1s").with_code(255);
        assert_eq!(fs::read_to_string(dir.path().join("starts")).unwrap(), starts);
        assert!(ended.stdout.contains("# ***"), "{}", ended.stdout);
        assert_no_token(&dir, &ended);
    }
}

#[test]
fn live_unusable_secret_ends_the_run_without_quoting_the_output() {
    for (expression, error) in [("json.typo", "gives no string"), ("json.token[:6]", "gives 6 bytes")] {
        let Some(dir) = test_dir() else { return };
        let cluster = format!("setup = {{ {PRINT_TOKEN}, before = 'all', secrets.token = '{expression}' }}");
        let ended = run(&dir, &cluster, "-n 1 --faults none -t 1s").with_code(255);
        assert!(dir.json("results.json")["reason"].to_string().contains(error), "{}", ended.stdout);
        assert_no_token(&dir, &ended);
    }
}

#[test]
fn live_token_that_the_expression_misses_is_masked_in_the_server_log() {
    let Some(dir) = test_dir() else { return };
    let script = r#"redis-cli -h {{ node.client_ip }} eval "redis.log(3, ARGV[1])" 0 key-$0; echo key-$0"#;
    let command = format!("command = ['sh', '-c', '{script}', '4711abcdefgh']");
    let cluster = format!("setup = {{ {command}, secrets.token = 'json.typo' }}");
    let _ = run(&dir, &cluster, "-n 1 --faults none -t 1s").with_code(255);
    let log = fs::read_to_string(dir.latest().join("nodes/n1/server.log")).unwrap();
    assert!(log.contains("# ****************") && !log.contains("key-4711"), "{log}");
}

#[test]
fn mistakes_are_rejected_before_any_start() {
    let dir = TestDir::new();
    let step = |fields: &str| format!("setup = {{ command = ['true'], secrets.token = 'text', {fields} }}");
    for (cluster, error) in [
        (step("nodes = 'all'"), "output of one command"),
        (step("before = 'others'"), "first-alone"),
        (step("before = 'n2'"), "all, others"),
        (step("secrets.plain = 'text'"), "is not secret"),
        (step("secrets.other = 'json.'"), "invalid template"),
        (step("within = 1") + "\nkeep = true", "remove `keep`"),
        (step("within = 1") + "\nafter_start = ['{{ opt.tokn }}']", "undefined"),
        ("setup = [['true'], { command = ['true'], before = 'all' }]".to_owned(), "in the order"),
        ("after_start = { command = ['true'], secrets.token = 'text' }".to_owned(), "unknown field"),
    ] {
        let stderr = run(&dir, &cluster, "-n 1 --faults none").with_code(254).stderr;
        assert!(stderr.contains("db.toml:") && stderr.contains(error), "{cluster}: {stderr}");
    }
}
