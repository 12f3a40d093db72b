//! Secret options that are given as `env:NAME` or `file:PATH`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::program::{Ended, LIMIT, Running, TestDir, stormglass};

const SECRET: &str = "open-sesame-42";
const SHORT: &str = "-t 300ms -r 50 -f none";
/// The server starts only with the right secret in its configuration. It logs the secret, and stores it.
const LOGIN: &str = "import os, sys
key = open('key.conf').read()
print('my key is', key, flush=True)
open(os.path.join(sys.argv[3], 'key'), 'w').write(key)
assert key[::-1] == '24-emases-nepo', 'wrong key'
if os.environ['PANICS'] == 'true': print('panic: at the disco', flush=True)
";

#[track_caller]
fn execute(dir: &Path, args: &str) -> Ended {
    let words = shlex::split(args).unwrap();
    let mut command = stormglass(words.iter().map(String::as_str));
    command.current_dir(dir).env("WORD", SECRET).env("INDIRECT", "env:WORD");
    let ended = Running::start(command).end_within(LIMIT * 10);
    assert!(
        !ended.stdout.contains(SECRET) && !ended.stderr.contains(SECRET),
        "{}{}",
        ended.stdout,
        ended.stderr
    );
    ended
}

/// Creates a project whose option `key` has this default. The file `private/word` has the secret.
fn project(dir: &TestDir, default: &str) -> PathBuf {
    let _ = execute(dir.path(), "new store --ci none").with_code(0);
    let project = dir.path().join("store");
    let read = |name: &str| fs::read_to_string(project.join(name)).unwrap();
    let node = format!(
        "key = {{ default = '{default}', secret = true }}\npanics = false\n[node]\nenv.PANICS = '{{{{ opt.panics }}}}'\n"
    );
    let target = read("target.toml").replace("[node]\n", &node);
    let target = target.replace("files = { ", "files = { 'key.conf' = '{{ opt.key }}', ");
    fs::write(project.join("target.toml"), target).unwrap();
    fs::write(project.join("store.py"), format!("{LOGIN}{}", read("store.py"))).unwrap();
    fs::create_dir(project.join("private")).unwrap();
    fs::write(project.join("private/word"), format!("{SECRET}\n")).unwrap();
    project
}

#[track_caller]
fn assert_no_file_has_it(project: &Path) {
    let found = Command::new("grep").args(["-rl", SECRET, "."]).current_dir(project).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&found.stdout), "./private/word\n");
}

#[test]
fn live_a_server_gets_the_secret_no_file_keeps_it_and_the_run_can_be_repeated() {
    let dir = TestDir::new();
    let project = project(&dir, "");
    for reference in ["env:WORD", "file:private/word"] {
        let run = execute(&project, &format!("run target.toml {SHORT} --opt key={reference} --json"))
            .without_violation();
        let plan = &run.json()["plan"];
        assert_eq!(plan["options"][0], format!("key={reference}"));
        let (_, again) = plan["rerun"].as_str().unwrap().split_once(' ').unwrap();
        // A failed run keeps its data.
        let _ = execute(&project, &format!("{again} --opt panics=true --fail-on-log-errors")).with_code(1);
        let stored = fs::read_to_string(project.join("runs/latest/nodes/n1/data/key")).unwrap();
        assert_eq!(stored, "*".repeat(SECRET.len()));
    }
    assert_no_file_has_it(&project);
}

#[test]
fn live_a_path_in_a_file_starts_at_that_file() {
    let dir = TestDir::new();
    let project = project(&dir, "file:private/word");
    let _ = execute(dir.path(), &format!("run store/target.toml {SHORT}")).without_violation();
    fs::write(project.join("private/options.toml"), "key = 'file:word'").unwrap();
    let run = format!("run store/target.toml {SHORT} --opt-file store/private/options.toml");
    let _ = execute(dir.path(), &run).without_violation();
}

#[test]
fn live_a_missing_secret_is_bad_input_and_a_secret_is_never_a_reference() {
    let dir = TestDir::new();
    let project = project(&dir, "env:UNSET_WORD");
    for (flags, error) in [
        ("", "--opt key=env:UNSET_WORD: the variable UNSET_WORD is not set"),
        ("--opt key=file:absent", "--opt key=file:absent: cannot read the secret: No such file"),
        ("--opt key=file:private", "cannot read the secret"),
    ] {
        let said = execute(&project, &format!("run target.toml {SHORT} {flags}")).with_code(254).stderr;
        assert!(said.contains(error), "{said}");
    }
    let ended = execute(&project, &format!("run target.toml {SHORT} --opt key=env:INDIRECT")).with_code(255);
    assert!(ended.stdout.contains("wrong key"), "{}", ended.stdout);
}

#[test]
fn live_a_role_gets_the_secret_from_its_target_file_or_from_the_service() {
    let dir = TestDir::new();
    let project = project(&dir, "file:private/word");
    for options in ["", "options.key = 'env:WORD'"] {
        dir.file(
            "service.toml",
            &format!("client.role = 'db'\n[role.db]\ntarget = 'store/target.toml'\n{options}"),
        );
        let _ =
            execute(dir.path(), &format!("run service.toml {SHORT} --out store/runs")).without_violation();
    }
    assert_no_file_has_it(&project);
}

#[test]
fn live_a_finding_is_confirmed_in_its_folder_without_a_copy_of_the_secret() {
    let dir = TestDir::new();
    let project = project(&dir, "");
    let flags = "--opt key=file:private/word --opt panics=true --runs 1 --no-shrink --budget 1h --json";
    let hunt = execute(&project, &format!("hunt target.toml {SHORT} {flags}")).with_code(1).json();
    let folder = hunt["findings"][0]["folder"].as_str().unwrap();
    let folder = project.join(hunt["directory"].as_str().unwrap()).join(folder);
    assert!(execute(&folder, "confirm .").with_code(1).stdout.contains("not fixed"));
    assert_no_file_has_it(&project);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn try_suites_and_shrink_take_references() {
    let dir = TestDir::new();
    let project = project(&dir, "");
    let _ = execute(&project, "try target.toml -w set --opt key=env:WORD").with_code(0);
    let case = "name = 'a'\nrun = 'target.toml -t 2s -r 50 -f none --opt key=env:WORD'\nexpect = 'valid'";
    fs::write(project.join("own.toml"), format!("title = 'a'\n[[case]]\n{case}")).unwrap();
    let _ = execute(&project, "suite own.toml").with_code(0);

    let run =
        format!("run target.toml {SHORT} --opt key=file:private/word --opt panics=true --fail-on-log-errors");
    let _ = execute(&project, &run).with_code(1);
    let _ = execute(dir.path(), "shrink store/runs/latest --out store/small --budget 20s").with_code(0);
    assert!(execute(&project, "confirm small").with_code(1).stdout.contains("not fixed"));
    assert_no_file_has_it(&project);
}
