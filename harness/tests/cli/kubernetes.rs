//! `suite --on kubernetes` without a cluster. `ci/engines` has the tests against a real one.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::program::{Ended, TestDir, finish, stormglass};

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Runs in `dir`, which is also the only place where kubectl is looked up.
fn suite(dir: &Path, args: &str) -> Ended {
    let image = concat!("--image=registry.example.org/stormglass:", env!("CARGO_PKG_VERSION"));
    let mut command = stormglass(["suite", "--on=kubernetes", image]);
    command.args(shlex::split(args).unwrap()).current_dir(dir).env_clear().env("PATH", dir);
    finish(command)
}

fn project(run: &str) -> TestDir {
    let dir = TestDir::new();
    dir.file(
        "night.toml",
        &format!("title = 'Night'\n[[case]]\nname = '$(HOME): a'\nrun = '{run}'\nexpect = 'valid'\n"),
    );
    dir
}

#[track_caller]
fn assert_refused(dir: &TestDir, args: &str, words: &str) -> Ended {
    let ended = suite(dir.path(), &format!("night.toml {args}")).with_code(254);
    assert!(ended.stderr.contains(words) && ended.stdout.is_empty(), "{args}: {}", ended.stderr);
    ended
}

fn paths(manifest: &str) -> Vec<&str> {
    manifest.lines().filter_map(|line| line.trim().strip_prefix("path: tree/")).collect()
}

#[test]
fn the_shipped_manifest_is_current() {
    let args = "nightly.toml --workdir /suites --shards 4 --jobs 2 --budget 80m --retry-harness 1 --print --schedule '0 2 * * *'";
    let printed = suite(&Path::new(REPOSITORY).join("ci/suites"), args).with_code(0).stdout;
    let file = Path::new(REPOSITORY).join("ci/pipelines/kubernetes.yaml");
    if std::env::var_os("UPDATE_MANIFEST").is_some() {
        fs::write(&file, &printed).unwrap();
    }
    assert_eq!(fs::read_to_string(file).unwrap(), printed, "run this test with UPDATE_MANIFEST=1");
}

#[test]
fn pods_get_a_workload_file_and_its_programs() {
    let dir = project("raft-kv --workload w.toml:a");
    dir.file(
        "w.toml",
        "[workload.a]\nload = [{ f = 'add', value = 1 }]\ncheck.command = ['/bin/sh', 'c.sh']",
    );
    dir.file("c.sh", "");
    fs::create_dir(dir.path().join("ci")).unwrap();
    for file in ["../night.toml".into(), dir.path().join("night.toml")] {
        let ended = suite(&dir.path().join("ci"), &format!("{} --print", file.display())).with_code(0);
        assert_eq!(paths(&ended.stdout), ["c.sh", "night.toml", "w.toml"]);
    }
}

#[test]
fn pods_get_the_files_that_the_suite_refers_to() {
    let dir = project("../store.toml --workload set");
    let target = r#"
        ports.client = 7000
        node = { command = "./server", args = ["--config={{ here }}/a.conf"], files.seed.copy = "seed" }
        client = { protocol = "json-lines", address = "{{ node.client_ip }}:7000", command = ["/bin/sh", "client.sh"] }
    "#;
    dir.file("store.toml", target);
    fs::create_dir_all(dir.path().join("ci/lib")).unwrap();
    for name in ["a.conf", "seed", "client.sh", "unrelated.txt", "ci/lib/more.sh", "ci/lib/.hidden"] {
        dir.file(name, "text\n");
    }
    fs::set_permissions(dir.file("server", "\x7f"), fs::Permissions::from_mode(0o755)).unwrap();
    let printed = suite(&dir.path().join("ci"), "../night.toml --print --include lib --only '$(HOME): *'")
        .with_code(0)
        .stdout;
    assert_eq!(
        paths(&printed),
        ["a.conf", "ci/lib/more.sh", "client.sh", "night.toml", "seed", "server", "store.toml"]
    );
    for line in ["workingDir: /stormglass/work/ci", "mode: 493", "server: fw==", r#"- "--only=$$(HOME): *""#]
    {
        assert!(printed.contains(line), "{line} in\n{printed}");
    }
}

#[test]
fn a_password_is_sent_only_on_request() {
    let dir = project("redis --opt-file staging.toml");
    dir.file("staging.toml", "endpoint = './redis.sock'\npassword = 'swordfish'\n");
    assert!(!assert_refused(&dir, "--print", "--include staging.toml").stderr.contains("swordfish"));
    let other = project("raft-kv");
    other.file("unused.toml", "env.PGPASSWORD = 'swordfish'");
    assert_refused(&other, "--print --include .", "--env-secret");
    suite(dir.path(), "night.toml --print --include staging.toml").with_code(0);
    assert_refused(
        &project("redis --endpoint ./redis.sock --opt password=swordfish"),
        "--print",
        "--env-secret",
    );
}

#[test]
fn bad_input_is_refused_with_a_remedy() {
    assert_refused(&project("raft-kv --workload none"), "", "night.toml:4");
    let dir = project("raft-kv");
    dir.file("large", &"x".repeat(1 << 20));
    for (args, words) in [
        ("", "install kubectl"),
        ("--kubeconfig absent", "correct the path"),
        ("--shards 0", "--shards"),
        ("--shard 1/2", "cannot be used with"),
        ("--memory 512m", "`512Mi`"),
        ("--namespace Tests", "lowercase"),
        ("--schedule @daily", "--print"),
        ("--print --schedule @daily --campaign one", "cannot be used with"),
        ("--resume", "--campaign"),
        ("--budget 8h", "--deadline"),
        ("--include absent", "--include"),
        ("--include large", "--workdir"),
    ] {
        assert_refused(&dir, args, words);
    }
}

#[test]
fn without_a_configured_server_kubectl_makes_no_request() {
    let dir = project("raft-kv");
    // `kubectl config` then runs the script `config`, and any other verb fails.
    std::os::unix::fs::symlink("/bin/sh", dir.path().join("kubectl")).unwrap();
    for (config, words) in [
        (r#"{"contexts": null, "current-context": ""}"#, "set KUBECONFIG"),
        (
            r#"{"contexts": [{"name": "a", "context": {"cluster": "gone"}}], "current-context": "a"}"#,
            "no server",
        ),
    ] {
        dir.file("config", &format!("echo '{config}'"));
        assert_refused(&dir, "", words);
    }
}
