//! The files of a run whose secrets are known only by their names, however the run ends.

use std::fs;
use std::process::Command;

use nix::sys::signal::Signal;

use crate::program::{
    CLEANUP_TIMEOUT, LIMIT, Running, TestDir, finish, is_ok, skip_missing, stormglass, wait_until,
};

const IN_FILE: &str = "rds-7Hq2-Lm9x";
const SECRETS: [&str; 4] = [IN_FILE, "Maple-Falcon-8812", "x7K_q", "BEGIN PRIVATE KEY"];
/// The server logs its secret options and stores them. Its script has a secret, and looks beside its real path.
const TARGET: &str = r#"
max_nodes = 1
options = { db_password = "", api_token = "", panics = false }
client = { protocol = "redis", address = "{{ node.client_ip }}:6379", password = "{{ env.REDIS_PASSWORD }}" }
[node]
command = "sh"
args = ["start.sh"]
files."tls.key" = { copy = "key.pem" }
files."redis.conf" = """
requirepass {{ env.REDIS_PASSWORD }}
bind {{ node.client_ip }}
"""
files."start.sh" = """
set -e
test -s tls.key
echo 'using {{ opt.db_password }} and {{ opt.api_token }}' | tee data/login
{% if opt.panics %}echo 'panic: at the disco'{% endif %}
exec redis-server "$(dirname "$(realpath "$0")")/redis.conf" --dir data
"""
"#;

fn test_dir() -> Option<TestDir> {
    if !targets::target::is_installed("redis-server") {
        skip_missing("redis-server");
        return None;
    }
    let dir = TestDir::new();
    dir.file("db.toml", TARGET);
    dir.file("key.pem", "-----BEGIN PRIVATE KEY-----");
    fs::create_dir(dir.path().join("tmp")).unwrap();
    Some(dir)
}

fn run(dir: &TestDir, sandbox: &str, flags: &str) -> Command {
    let [_, password, token, _] = SECRETS;
    let options = format!("--opt db_password={password} --opt api_token={token}");
    let mut command = dir.run(&format!("./db.toml -f none -r 50 {options} {flags}"));
    command.current_dir(dir.path()).env("REDIS_PASSWORD", IN_FILE);
    command.env("STORMGLASS_SANDBOX", sandbox).env("TMPDIR", dir.path().join("tmp"));
    command
}

fn files_with(dir: &TestDir, secrets: &[&str]) -> String {
    let found = Command::new("grep").args(["-rlF", &secrets.join("\n")]).arg(dir.out()).output().unwrap();
    String::from_utf8_lossy(&found.stdout).into_owned()
}

#[test]
fn live_a_failed_run_keeps_masked_files_and_shrink_asks_for_its_secrets() {
    let Some(dir) = test_dir() else { return };
    let ended = finish(run(&dir, "optional", "-t 300ms --opt panics=true --fail-on-log-errors")).with_code(1);
    let printed = ended.stdout + &ended.stderr;
    assert!(!SECRETS.iter().any(|secret| printed.contains(secret)), "{printed}");
    assert_eq!(files_with(&dir, &SECRETS), "");
    let read = |name: &str| fs::read_to_string(dir.latest().join("nodes/n1").join(name)).unwrap();
    assert!(read("redis.conf").starts_with("requirepass *************\nbind "));
    assert_eq!(read("data/login"), "using ***************** and *****\n");

    let mut shrink = stormglass(["shrink"]);
    shrink.current_dir(dir.path()).env("STORMGLASS_OPT_DB_PASSWORD", SECRETS[1]);
    assert!(finish(shrink).with_code(254).stderr.contains("export STORMGLASS_OPT_API_TOKEN"));
}

#[test]
fn live_a_killed_run_leaves_no_secret() {
    for sandbox in ["optional", "off"] {
        let Some(dir) = test_dir() else { return };
        let mut running = Running::start(run(&dir, sandbox, "-t 1h"));
        running.await_some("an answer", |_| dir.history().iter().any(is_ok).then_some(()));
        assert_eq!(files_with(&dir, &[IN_FILE, SECRETS[3]]), "", "{sandbox}");
        let listed = fs::read_to_string(format!("/proc/{}/cmdline", running.stub())).unwrap();
        assert!(listed.contains("db_password=***") && !listed.contains(SECRETS[2]), "{listed}");

        running.signal(Signal::SIGKILL);
        let _ = running.end_within(LIMIT);
        wait_until(CLEANUP_TIMEOUT, || files_with(&dir, &SECRETS).is_empty().then_some(()));
        assert_eq!(files_with(&dir, &SECRETS), "", "{sandbox}");
        assert_eq!(dir.path().join("tmp").read_dir().unwrap().count(), 0, "{sandbox}");
        dir.assert_nothing_is_left();
    }
}
