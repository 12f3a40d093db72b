//! Real servers on a machine that forbids namespaces.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::errno::Errno;
use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use crate::driver::Driver;
use crate::program::{
    LIMIT, Running, TestDir, finish, refuse_system_call, send, skip_missing, stormglass, wait_until,
};

mod hardened;
mod shared_memory;

fn confined(mut command: Command) -> Command {
    command.env_remove("STORMGLASS_SANDBOX");
    // SAFETY: the closure only makes system calls.
    unsafe { command.pre_exec(|| refuse_system_call(libc::SYS_unshare, Errno::EPERM)) };
    command
}

fn consenting(command: Command) -> Command {
    let mut command = confined(command);
    command.env("STORMGLASS_SANDBOX", "optional");
    command
}

fn drive(dir: &TestDir, line: &str) -> Driver {
    let mut command = consenting(stormglass(["drive"].into_iter().chain(line.split(' '))));
    command.arg("--out").arg(dir.out());
    Driver::of(command).begin()
}

fn has_redis() -> bool {
    let is_installed = targets::target::is_installed("redis-server");
    if !is_installed {
        skip_missing("redis-server");
    }
    is_installed
}

/// Writes a target whose nodes run this script, and then Redis with these further arguments.
fn own_redis(dir: &TestDir, port: u16, script: &str, args: &str) -> String {
    let text = format!(
        "[node]\ncommand = 'sh'\nargs = ['-c', '''{script}\nexec redis-server --port {port} --protected-mode no \
         --bind {{{{ node.ip }}}} {{{{ node.client_ip }}}} --repl-diskless-sync-delay 0 {args}''']\n\
         [client]\nprotocol = 'redis'\naddress = '{{{{ node.client_ip }}}}:{port}'\n"
    );
    dir.file("target.toml", &text)
}

#[test]
fn live_a_correct_cluster_is_valid_and_a_seeded_bug_is_found() {
    let dir = TestDir::new();
    let run = dir.run("raft-kv -n 3 -r 100 -t 6s -f partition:one,kill@one --seed 1");
    let stderr = finish(confined(run)).with_code(0).stderr;
    assert!(stderr.contains("no sandbox: "), "{stderr}");
    let run = dir.raft(&[
        "--bug",
        "raft.leader-reads-locally",
        "-f",
        "partition:primaries",
        "-t",
        "300s",
        "--fault-interval",
        "2s",
    ]);
    let stdout = Running::start(confined(run)).end_within(5 * LIMIT).with_code(1).stdout;
    let is_stale = ["Stale read", "Read went back"].iter().any(|title| stdout.contains(title));
    assert!(is_stale, "{stdout}");
    dir.assert_nothing_is_left();
}

#[test]
fn what_needs_a_sandbox_or_consent_is_refused_before_the_start() {
    let dir = TestDir::new();
    let own = own_redis(&dir, 6390, "", "");
    let open =
        dir.file("open.toml", &std::fs::read_to_string(&own).unwrap().replace("{{ node.ip }}", "0.0.0.0"));
    for (args, reason) in [
        ("raft-kv -f kill,disk", "`disk`"),
        ("raft-kv -f kill,network:loss", "`network:loss`"),
        ("raft-kv --mtu 1000", "--mtu"),
        (&own, "STORMGLASS_SANDBOX=optional"),
        (&open, "every address"),
    ] {
        let stderr = finish(confined(dir.run(args))).with_code(254).stderr;
        assert!(stderr.contains(reason) && stderr.contains("--backend docker"), "{stderr}");
    }
    assert!(!dir.latest().exists());
}

#[test]
fn a_listener_on_all_addresses_gets_no_request() {
    let dir = TestDir::new();
    let foreign = TcpListener::bind("0.0.0.0:0").unwrap();
    foreign.set_nonblocking(true).unwrap();
    let port = foreign.local_addr().unwrap().port();
    let stderr = finish(consenting(dir.run(&own_redis(&dir, port, "", "")))).with_code(255).stderr;
    assert!(stderr.contains(&format!("cannot use port {port}")), "{stderr}");
    assert_eq!(foreign.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn live_redis_has_a_password_that_no_file_keeps_and_takes_settings() {
    if !has_redis() {
        return;
    }
    let dir = TestDir::new();
    let mut test = drive(&dir, "redis --keep --opt settings=maxclients=77;databases=3");
    assert!(test.ask("", "PING").starts_with("-NOAUTH"));
    let url = test.result(json!({"op": "address"}))["url"].as_str().unwrap().to_owned();
    let password = url.split([':', '@']).nth(2).unwrap();
    let mut client = Command::new("redis-cli");
    client.args(["-u", &url.replace("//:", "//default:"), "config", "get", "databases"]);
    assert_eq!(client.output().unwrap().stdout, b"databases\n3\n");
    test.result(json!({"op": "end", "stop": true}));
    drop(test);
    assert_eq!(Command::new("grep").args(["-r", password]).arg(dir.out()).status().unwrap().code(), Some(1));
}

#[test]
fn live_traffic_around_the_relays_voids_a_partition() {
    if !has_redis() {
        return;
    }
    for is_direct in [false, true] {
        let dir = TestDir::new();
        // The primary publishes an address, as it would to its peers.
        let own = if is_direct { "ip" } else { "announced_ip" };
        let script = format!("echo {{{{ node.{own} }}}} >at; until [ -s ../n1/at ]; do sleep 0.1; done");
        let target = own_redis(
            &dir,
            6390,
            &script,
            "{% if node.index > 1 %}--replicaof $(cat ../n1/at) 6390{% endif %}",
        );
        let mut test = drive(&dir, &format!("{target} -n 2"));
        assert_eq!(test.ask("n1", "SET before 1"), "+OK");
        wait_until(LIMIT, || (test.ask("n2", "EXISTS before") == ":1").then_some(())).unwrap();
        test.inject("partition@n1+n2");
        assert_eq!(test.ask("n1", "SET during 1"), "+OK");
        if is_direct {
            test.assert_refuses(json!({"op": "heal"}), "around the relays");
        } else {
            assert_eq!(test.ask("n2", "EXISTS during"), ":0");
            test.heal();
        }
        wait_until(LIMIT, || (test.ask("n2", "EXISTS during") == ":1").then_some(())).unwrap();
    }
}

#[test]
fn live_a_paused_daemon_does_not_outlive_sigkill() {
    if !has_redis() {
        return;
    }
    let child_of = |pid: u32| std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap();
    for depth in 0..3 {
        let dir = TestDir::new();
        let target = own_redis(&dir, 6390, "(setsid sh -c 'sleep 600; true' {{ node.data }} &)", "");
        let mut test = drive(&dir, &format!("{target} -n 1"));
        test.inject("pause");
        let victim = (0..depth)
            .fold(test.child.id(), |pid, _| child_of(pid).split(' ').next().unwrap().parse().unwrap());
        send(victim, Signal::SIGKILL);
        drop(test);
        dir.assert_nothing_is_left();
    }
}

#[test]
fn doctor_begins_with_what_works() {
    let text = finish(confined(stormglass(["doctor"]))).with_code(0).stdout;
    assert!(text.starts_with("Simulation works, and so do "), "{text}");
    assert!(text.find("kill         yes").unwrap() < text.find("to fix").unwrap(), "{text}");
    assert!(!text.contains("every fault on local nodes"), "{text}");
}

/// Interrupts a hunt once it has saved its plan. Returns its results and its summary.
fn begin_hunt(dir: &TestDir, args: &str) -> (Json, String) {
    let mut command = consenting(stormglass(["hunt", "--json", "-r", "50", "--jobs", "1"]));
    command.args(args.split(' ')).arg("--out").arg(dir.out());
    let mut hunt = Running::start(command);
    let summary = |entry: std::fs::DirEntry| std::fs::read_to_string(entry.path().join("summary.md")).ok();
    let summary =
        hunt.await_some("a summary", |_| std::fs::read_dir(dir.out()).ok()?.flatten().find_map(summary));
    hunt.signal(Signal::SIGINT);
    (hunt.end_within(LIMIT).json(), summary)
}

#[test]
fn live_a_hunt_leaves_out_the_defaults_that_need_a_sandbox() {
    let (hunt, summary) = begin_hunt(&TestDir::new(), "raft-kv");
    assert_eq!(hunt["unavailable"], json!({}));
    let left_out = hunt["left_out"]["left out without a sandbox"].as_array().unwrap();
    assert!(["disk:torn", "network:loss"].iter().all(|name| left_out.contains(&json!(name))), "{left_out:?}");
    assert!(summary.contains("Left out without a sandbox: "), "{summary}");
}

#[test]
fn live_a_hunt_cannot_pass_without_a_fault_that_the_user_has_named() {
    if !has_redis() {
        return;
    }
    for (survives, flags, expected) in [
        ("'default', 'network'", "", &[][..]),
        ("'default', 'disk:torn'", "", &["disk"]),
        ("'kill', 'network:loss'", "", &["network:loss"]),
        ("'default'", " --require-faults", &["disk", "network:loss"]),
    ] {
        let dir = TestDir::new();
        let text = std::fs::read_to_string(own_redis(&dir, 6390, "", "--dir {{ node.data }}")).unwrap();
        let target = dir.file("target.toml", &format!("{text}[hunt]\nsurvives = [{survives}]"));
        let (hunt, _) = begin_hunt(&dir, &format!("{target} -n 2{flags}"));
        let is_missed = |name: &&str| hunt["unavailable"].get(*name).is_some();
        let missed = Vec::from_iter(["disk", "network:loss"].into_iter().filter(is_missed));
        assert_eq!(missed, expected, "{survives}");
    }
}
