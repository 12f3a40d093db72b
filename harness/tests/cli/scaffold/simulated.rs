//! Programs that the simulator steps, in the projects of `stormglass new --simulated`.

mod claims;
mod damage;
mod folders;
mod renamed;
mod replay;
mod spreading;

use std::fs;
use std::path::PathBuf;

use nix::sys::signal::Signal;
use serde_json::Value as Json;

use super::{edit, execute, have};
use crate::program::{Ended, LIMIT, Running, TestDir, wait_until};

const SHORT: &str = "-n 3 -t 1s -r 40 --fault-interval 200ms";

const PRIMARY: &str = r#"
workloads = ["register", "queue", "own"]
[options]
factor = 1.5
hasty = false
careless = false
[simulation]
command = ["python3", "primary.py"]
cas = false
leader = true
membership = true
roles = ["primary", "spare"]
fsync = "explicit"
[workload.own]
check = "unique-ids"
load = [{ f = "generate" }]
"#;

struct Project {
    path: PathBuf,
    _dir: TestDir,
}

impl Project {
    fn new(language: &str) -> Self {
        let dir = TestDir::new();
        execute(dir.path(), &format!("stormglass new a --simulated {language}")).with_code(0);
        Project { path: dir.path().join("a"), _dir: dir }
    }

    /// The Python register, with the option `trouble`.
    fn troubled() -> Self {
        let project = Project::new("python");
        project.write("troubled.py", include_str!("clients/troubled.py"));
        project.edit("target.toml", "register.py", "troubled.py");
        project.edit("target.toml", "[options]", "[options]\ntrouble = \"none\"");
        project
    }

    /// A program whose clients ask for unique ids, with these options and fields of `[simulation]`.
    fn with_ids(program: &str, options: &str, fields: &str) -> Self {
        let project = Project::new("python");
        project.write("ids.py", program);
        let target = format!(
            "workloads = ['ids']\noptions = {{ {options} }}\n\
             workload.ids = {{ check = 'unique-ids', load = [{{ f = 'generate' }}] }}\n\
             [simulation]\ncommand = 'python3 ids.py'\n{fields}"
        );
        project.write("target.toml", &target);
        project
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.path.join(file), text).unwrap();
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path.join(file)).unwrap()
    }

    fn edit(&self, file: &str, old: &str, new: &str) {
        edit(&self.path.join(file), old, new);
    }

    fn execute(&self, line: &str) -> Ended {
        execute(&self.path, line)
    }

    fn explore(&self, flags: &str) -> Json {
        self.execute(&format!("stormglass explore target.toml --jobs 1 --json {SHORT} {flags}")).json()
    }

    #[track_caller]
    fn assert_valid(&self, flags: &str) {
        let found = self.explore(flags);
        assert!(found["failed"] == 0 && found["valid"] != 0, "{found:#}");
    }

    /// Asserts that the reason of a failure has all these parts.
    #[track_caller]
    fn assert_fails(&self, flags: &str, failure: &str, parts: &[&str]) {
        let found = self.explore(flags);
        let reason = found["failures"][failure]["reason"].as_str();
        assert!(reason.is_some_and(|it| parts.iter().all(|part| it.contains(part))), "{flags}: {found:#}");
    }

    #[track_caller]
    fn assert_invalid(&self, flags: &str) {
        let found = self.explore(&format!("--seeds 20 --first {flags}"));
        assert!(found["failures"].as_object().unwrap().values().any(|it| it["exit_code"] == 1), "{found:#}");
    }
}

#[test]
fn the_python_register_is_valid_and_repeats_but_not_with_a_minority() {
    let project = Project::troubled();
    project.assert_valid("--seeds 2 --twice -f partition,kill");
    project.assert_invalid("--opt trouble=minority -f partition");
    let log = project.read("runs/latest/nodes/n2/server.log");
    assert!(log.contains("printed by n2") && !log.contains("printed by n1"), "{log}");
}

#[test]
fn try_refuses_a_program_for_the_simulator() {
    let ended = Project::new("python").execute("stormglass try target.toml").with_code(254);
    assert!(ended.stderr.contains("use `run` or `hunt`"), "{}", ended.stderr);
}

#[test]
fn a_program_that_misbehaves_is_reported_with_its_seed_node_and_event() {
    let project = Project::troubled();
    for (trouble, failure, text) in [
        ("exit", "harness-failure", "last words"),
        ("print", "harness-failure", "printed `hello` into the protocol"),
        ("clock", "not-repeatable", "real clock"),
        ("hang", "harness-failure", "did not answer within 1s"),
    ] {
        if trouble == "hang" {
            project.edit("target.toml", "cas = false", "cas = false\ntimeout = 1");
        }
        // On a busy machine, the short timeout can expire at an earlier event.
        let mut parts = vec!["seed 1", "at n", "with the event `{", text];
        if trouble == "hang" {
            parts.push("`--replay RUN/events.jsonl NODE`");
        }
        project.assert_fails(&format!("--seeds 1 -f none --opt trouble={trouble}"), failure, &parts);
    }
}

#[test]
fn a_flood_is_refused_at_its_limit() {
    let project = Project::troubled();
    for trouble in ["flood", "chatter"] {
        project
            .execute(&format!("stormglass run target.toml {SHORT} -f none --opt trouble={trouble}"))
            .with_code(255);
        assert!(project.read("runs/latest/results.json").contains("limit of 256 KiB for each step"));
    }
}

#[test]
fn a_broken_invariant_has_both_values_and_the_messages_that_were_handled() {
    let project = Project::troubled();
    project.execute(&format!("stormglass run target.toml {SHORT} -f none --seed 1 --opt trouble=disagree"));
    let journal = project.read("runs/latest/messages.jsonl");
    let entries: Vec<Json> = journal.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let side =
        |event: &str| entries.iter().find(|it| it["event"] == event && it["claim"]["topic"] == "colour 7");
    let sentence = side("conflict").unwrap()["text"].as_str().unwrap();
    assert!(
        ["painted wall 7", r#"["red"]"#, r#"["blue"]"#].iter().all(|it| sentence.contains(it)),
        "{sentence}"
    );
    assert_ne!(side("fact").unwrap()["claim"]["value"], side("conflict").unwrap()["claim"]["value"]);
    let results: Json = serde_json::from_str(&project.read("runs/latest/results.json")).unwrap();
    let cause = results["explanation"]["cause"].to_string();
    assert!(cause.contains(": query ") && cause.contains("client "), "{cause}");
}

#[test]
fn clients_that_all_wait_at_the_old_leader_test_nothing_unless_they_spread() {
    let project = Project::new("python");
    project.write("primary.py", include_str!("clients/stalling.py"));
    project.write("target.toml", PRIMARY);
    let line = "stormglass run target.toml -w own -n 3 -t 3s -r 100 -f partition:primaries --fault-interval 1s \
                --op-timeout 9s --seed 1";
    project.execute(line).with_code(2);
    assert!(project.read("runs/latest/results.json").contains("although a majority had a new primary"));
    project.edit("target.toml", "leader = true", "leader = true\nspread_clients = true");
    project.execute(line).with_code(0);
}

#[test]
fn a_hung_program_behind_a_shell_does_not_survive_sigkill() {
    let project = Project::troubled();
    project.write("start.sh", "python3 troubled.py; exit");
    project.write(
        "target.toml",
        "options = { timeout-ms = 300, trouble = 'hang' }\n\
         simulation = { command = 'sh start.sh', timeout = 3600, cas = false }",
    );
    let mut run = crate::program::stormglass(["run", "target.toml"]);
    run.current_dir(&project.path);
    let mut running = Running::start(run);
    let pid: u32 = running
        .await_some("the hang", |_| fs::read_to_string(project.path.join("hung")).ok()?.trim().parse().ok());
    running.signal(Signal::SIGKILL);
    let _ = running.end_within(LIMIT);
    let is_gone = || fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default().is_empty();
    assert!(wait_until(LIMIT, || is_gone().then_some(())).is_some());
}

#[test]
fn two_answers_and_an_early_exception_get_their_remedies() {
    let project = Project::troubled();
    for (trouble, remedy) in [("twice", "answer each request once"), ("early", "correct the code")] {
        project.execute(&format!(
            "stormglass run target.toml {SHORT} -f none --recovery-limit 1s --opt trouble={trouble}"
        ));
        let results = project.read("runs/latest/results.json");
        assert!(results.contains(remedy), "{results}");
    }
}

#[test]
fn a_run_does_not_blame_the_harness_for_its_program() {
    let line = format!("stormglass run target.toml {SHORT} -f none --opt trouble=print");
    let said = Project::troubled().execute(&line).with_code(255).stdout;
    assert!(said.contains("The simulated program failed") && !said.contains("doctor"), "{said}");
}

#[test]
fn a_failure_that_a_new_process_does_not_repeat_is_reported() {
    let flags = "--seeds 20 --first -f partition --opt trouble=state";
    Project::troubled().assert_fails(flags, "not-repeatable", &["and a new process"]);
}

#[test]
fn a_hunt_ends_at_a_program_that_exits_or_does_not_repeat() {
    let project = Project::troubled();
    for (trouble, text) in [("exit", "exit status: 7"), ("clock", "the program first answered")] {
        let line = format!("stormglass hunt target.toml -n 3 -t 1s -r 40 --jobs 1 --opt trouble={trouble}");
        let said = project.execute(&line).with_code(255).stderr;
        assert!(said.contains(text) && said.contains("run again"), "{said}");
    }
}

#[test]
fn an_exception_has_its_line_and_no_fault_excuses_it() {
    let flags = "--seeds 1 -f disk:write-error=1%@all --recovery-limit 1s --opt trouble=exception";
    let project = Project::troubled();
    project.assert_fails(flags, "server-crash", &["KeyError at troubled.py:"]);
    assert!(project.read("runs/latest/results.json").contains("KeyError at troubled.py:"));
}

#[test]
fn a_program_has_roles_members_connections_its_own_operations_and_fsync() {
    let project = Project::new("python");
    project.write("primary.py", include_str!("clients/primary.py"));
    project.write("target.toml", PRIMARY);
    project.assert_valid("--seeds 1 -w own -f none");
    project.assert_fails("--seeds 1 -w queue -f none --opt settle=0", "lost", &[]);
    project.assert_valid("--seeds 1 -f membership@followers");
    let faults = "-f disk:lose-unsynced@primaries,disk:slow-fsync@primaries";
    project.assert_valid(&format!("--seeds 2 {faults}"));
    project.assert_invalid(&format!("--opt hasty=true {faults}"));
    let log = project.read("runs/latest/nodes/n2/server.log");
    assert!(log.contains("connected to n3") && log.contains("disconnected from n1"), "{log}");
}

#[test]
fn a_program_may_crash_at_a_failed_fsync_but_not_ignore_it() {
    let project = Project::new("python");
    project.write("primary.py", include_str!("clients/primary.py"));
    project.write("target.toml", PRIMARY);
    let faults = "-f disk:fsync-error@primaries,disk:lose-unsynced@primaries";
    project.assert_valid(&format!("--seeds 3 {faults}"));
    project.assert_invalid(&format!("--opt careless=true {faults}"));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn every_language_passes_its_test_logs_what_it_prints_and_locates_a_crash() {
    for (language, test, file, old, new) in [
        (
            "python",
            "python3 -m unittest",
            "register.py",
            "# A counter would",
            "print('hello'); assert not request #",
        ),
        (
            "node",
            "node --test",
            "register.mjs",
            "// A counter would",
            "console.log('hello'); request.a.b; //",
        ),
        (
            "go",
            "go test",
            "register.go",
            "// A counter would",
            "println(`hello`); r.io.Assert(false, `no`) //",
        ),
        (
            "rust",
            "cargo test",
            "src/main.rs",
            "// A counter would",
            "println!(\"hello\"); assert!(io.now().is_zero()); //",
        ),
    ] {
        if !have(test.split(' ').next().unwrap()) {
            continue;
        }
        let project = Project::new(language);
        project.execute(test).with_code(0);
        project.assert_valid("--seeds 20 --twice -f all");
        let line = project.read(file).lines().position(|line| line.contains(old)).unwrap() + 1;
        project.edit(file, old, new);
        project.assert_fails("--seeds 1 -f none", "server-crash", &[&format!("at {file}:{line}")]);
        assert!(project.read("runs/latest/nodes/n1/server.log").contains("hello"), "{language}");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn every_language_can_say_what_a_node_did_to_a_fact() {
    for (language, tool, file, call) in [
        ("python", "python3", "register.py", "self.io.agree('wall', 7, [self.io.me], 'painted wall 7') #"),
        ("node", "node", "register.mjs", "this.io.agree('wall', 7, [this.io.me], 'painted wall 7'); //"),
        ("go", "go", "register.go", "r.io.AgreeThat(`wall`, 7, []string{r.io.Me}, `painted wall %d`, 7) //"),
        ("rust", "cargo", "src/main.rs", r#"io.agree_that("wall", 7, [io.me()], "painted wall 7"); //"#),
    ] {
        if !have(tool) {
            continue;
        }
        let project = Project::new(language);
        project.edit(
            file,
            if language == "python" { "# A counter would" } else { "// A counter would" },
            call,
        );
        project.assert_fails("--seeds 1 -f none", "broken-invariant", &["painted wall 7", r#"has ["n"#]);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn async_rust_follows_the_virtual_clock_and_a_panic_in_a_task_is_a_crash() {
    let project = Project::new("rust");
    project.write("src/main.rs", include_str!("clients/paused.rs"));
    project.edit("Cargo.toml", "simulation\" }", "simulation\", features = [\"tokio\"] }\ntokio = \"1\"");
    project.assert_valid("--seeds 20 --twice -f partition,kill,pause --opt timeout-ms=1000000");
    project.assert_fails("--seeds 1 -f none", "server-crash", &["at src/main.rs:", "too old"]);
}
