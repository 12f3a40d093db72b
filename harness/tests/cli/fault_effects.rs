//! A fault counts for what it did to the server, and explains only that.

use std::os::unix::process::CommandExt;
use std::process::Command;

use serde_json::{Value as Json, json};

use crate::file_points::lacks_fuse;
use crate::program::{TestDir, finish, refuse_system_call, schedule, stormglass};

const TARGET: &str = r#"
max_nodes = 1
options.design = "msync"

[node]
command = "/usr/bin/python3"
args = ["-S", "{{ here }}/store.py", "{{ node.client_ip }}", "{{ opt.design }}", "{{ here }}"]
files."data/settings" = "written by the harness"

[client]
protocol = "http"
address = "{{ node.client_ip }}:7000"
add = { path = "/{{ element }}" }
elements = { path = "/", value = "json" }
"#;

/// The load lasts until the fault has been healed.
fn run(dir: &TestDir, design: &str, mut fault: Json) -> Command {
    dir.file("store.py", include_str!("fault_effects/store.py"));
    let target = dir.file("target.toml", TARGET);
    fault["aim"] = json!("one");
    fault["nodes"] = json!(["n1"]);
    let steps =
        dir.file("steps.json", &schedule(&[json!({"id": 0, "at_ms": 200, "for_ms": 100, "fault": fault})]));
    dir.run(&format!(
        "{target} --opt design={design} --schedule {steps} -t 600ms -r 400 -c 2 --min-operations 200 --json"
    ))
}

fn disk(kind: &str, effect: Json) -> Json {
    json!({"class": "disk", "kind": kind, "disk": effect})
}

fn power_failure() -> Json {
    disk("lose-unsynced", json!({"power-failure": "lose-unsynced"}))
}

#[test]
fn live_mapped_pages_survive_a_power_failure_only_if_they_were_synced() {
    if lacks_fuse() {
        return;
    }
    for (design, code) in [("unsynced", 1), ("msync", 0), ("syncfs", 0)] {
        let dir = TestDir::new();
        let ended = finish(run(&dir, design, power_failure()));
        if design == "syncfs" && ended.stdout.contains("could not observe `sync`") {
            return println!("skipped: this kernel hides syncfs");
        }
        ended.with_code(code);
    }
}

#[test]
fn live_a_loss_that_an_unobserved_call_could_explain_is_unknown() {
    if lacks_fuse() {
        return;
    }
    let dir = TestDir::new();
    let mut command = run(&dir, "syncfs", power_failure());
    // SAFETY: between fork and exec only system calls are made.
    unsafe { command.pre_exec(imitate_an_old_kernel) };
    let results = finish(command).with_code(2).stdout;
    assert!(results.contains("may have lost durable data, which can explain this"), "{results}");
    assert!(results.contains("use Linux 5.19 or later"), "{results}");
}

/// Makes seccomp(2) fail in this process and its descendants.
fn imitate_an_old_kernel() -> std::io::Result<()> {
    refuse_system_call(libc::SYS_seccomp, nix::errno::Errno::EINVAL)
}

#[test]
fn live_fault_that_touches_nothing_is_skipped() {
    let rollback = json!({"damage": {"kind": "restore", "files": "*.wal"}});
    for (design, fault, reason) in [
        ("elsewhere", json!({"class": "wipe"}), "a wipe would delete nothing"),
        ("elsewhere", power_failure(), "has never written"),
        ("msync", disk("rollback", rollback), "no file that matches `*.wal` has changed"),
        ("unsynced", disk("hang-fsync", json!({"conditions": {"fsync-hangs": true}})), "affected no request"),
    ] {
        if fault["class"] == "disk" && lacks_fuse() {
            continue;
        }
        let dir = TestDir::new();
        let results = finish(run(&dir, design, fault)).with_code(2).json();
        let coverage = &results["coverage"]["faults"][0];
        assert_eq!(coverage["installed"], 0, "{coverage}");
        assert!(coverage["reasons"].to_string().contains(reason), "{coverage}");
    }
}

#[test]
fn wipe_of_a_simulated_program_that_stores_nothing_is_skipped() {
    let dir = TestDir::new();
    let mut new = stormglass("new project --simulated python".split(' '));
    new.current_dir(dir.path());
    finish(new).with_code(0);
    let project = dir.path().join("project");
    let program = std::fs::read_to_string(project.join("register.py")).unwrap();
    std::fs::write(project.join("register.py"), program.replace("self.io.put(key, version)", "pass"))
        .unwrap();
    let run = format!("{}/target.toml -f wipe@all -t 2s -r 40 --seed 1 --json", project.display());
    assert!(finish(dir.run(&run)).with_code(2).stdout.contains("a wipe would delete nothing"));
}

#[test]
fn live_command_can_change_the_files_of_its_node() {
    let dir = TestDir::new();
    let definition = r#"[fault.act]
begin = 'mv "$STORMGLASS_DATA/settings" "$STORMGLASS_DATA/aside"'
seen = 'test -f "$STORMGLASS_DATA/aside"'
end = 'test -f "$STORMGLASS_DATA/settings" || mv "$STORMGLASS_DATA/aside" "$STORMGLASS_DATA/settings"'
"#;
    let mut command = run(&dir, "msync", json!({"class": "command", "name": "act"}));
    command.arg("--fault-file").arg(dir.file("faults.toml", definition));
    finish(command).without_violation();
    assert!(dir.history().iter().any(|event| event["outcome"] == "installed"));
}

#[test]
fn live_command_explains_a_stop_but_no_panic() {
    for (design, begin, code) in [
        ("panic", "touch fail", 2),
        ("exception", "touch fail", 2),
        ("msync", "kill -KILL $(cat pid)", 0),
        ("msync", "kill -ABRT $(cat pid)", 0),
    ] {
        let dir = TestDir::new();
        let definition = format!("[fault.act]\nbegin = '{begin}'\nseen = '! kill -0 $(cat pid)'\n");
        let mut command = run(&dir, design, json!({"class": "command", "name": "act"}));
        command.arg("--fault-file").arg(dir.file("faults.toml", &definition));
        finish(command).with_code(code);
        let crash = dir.history().into_iter().find(|event| event["f"] == "crash").expect("a crash");
        assert_eq!(crash["value"]["excuse"].is_string(), code == 0, "{crash}");
    }
}
