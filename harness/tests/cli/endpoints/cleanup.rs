//! Removing the keys of a run.

mod aborted;
mod endings;

use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::sys::signal::Signal::{SIGCONT, SIGHUP, SIGINT, SIGKILL, SIGSTOP, SIGTERM};
use serde_json::{Value as Json, json};

use super::shared::command_stats;
use crate::fixtures::{Etcd, Redis, SYSTEM, eventually};
use crate::program::{Ended, LIMIT, Running, TestDir, finish, is_ok, send, stormglass};

/// Starts a run that lasts until the test ends it.
pub(super) fn start(dir: &TestDir, args: &str) -> Running {
    Running::start(dir.run(&format!("{args} -t 2m")))
}

fn writes(dir: &TestDir) -> usize {
    dir.history().iter().filter(|event| is_ok(event) && event["f"] != "read").count()
}

/// Waits for some more successful writes.
pub(super) fn await_writes(dir: &TestDir, running: &mut Running) {
    let before = writes(dir);
    running.await_some("writes", |_| (writes(dir) >= before + 5).then_some(()));
}

fn start_writing(dir: &TestDir, args: &str) -> Running {
    let mut running = start(dir, &format!("{args} --rate 200"));
    await_writes(dir, &mut running);
    running
}

fn terminate(running: Running) -> Ended {
    running.signal(SIGTERM);
    running.end_within(LIMIT).with_code(130)
}

/// Ends a run as the loss of its machine does.
pub(super) fn kill_with_caretaker(running: Running) {
    let children = std::fs::read_to_string(format!("/proc/{0}/task/{0}/children", running.stub())).unwrap();
    let is_caretaker = |pid: &&str| {
        std::fs::read_to_string(format!("/proc/{pid}/comm"))
            .is_ok_and(|name| name.trim() == "storm-caretaker")
    };
    send(children.split_whitespace().find(is_caretaker).unwrap().parse().unwrap(), SIGKILL);
}

pub(super) fn clean(args: &str) -> Ended {
    finish(stormglass(["clean"].into_iter().chain(args.split_whitespace())))
}

pub(super) fn keys(redis: &Redis) -> String {
    let found = redis.request("keys *");
    let mut names: Vec<_> = found.lines().collect();
    names.sort_unstable();
    names.join(" ")
}

#[test]
fn live_the_keys_of_a_workload_file_are_removed_or_never_written() {
    let (Some(redis), dir) = (Redis::start(&[]), TestDir::new()) else { return };
    redis.request("set mine 1");
    let writes = ["mine", "k40000000"].map(|key| format!("{{ f = 'write', value = ['{key}', 2] }}"));
    let file = dir.file("w.toml", &format!("load = [{}]\ncheck.command = ['true']", writes.join(",")));
    let ended =
        finish(dir.run(&format!(
            "redis --endpoint {} -w {file} -t 300ms --min-operations 50 --json",
            redis.address()
        )));
    assert!(ended.with_code(2).stdout.contains("number them consecutively"));
    assert_eq!((keys(&redis).as_str(), redis.request("get mine").trim()), ("mine", "1"));
}

#[test]
fn live_a_prefix_in_use_is_safe_and_nothing_is_scanned() {
    let (Some(redis), Some(etcd)) = (Redis::start(&[]), Etcd::start(SYSTEM, &[])) else { return };
    redis.request("mset a[*/r0 mine a[*/r1 mine a[*/stormglass-runs mine");
    etcd.request("put a[*/r0 mine");
    for (target, address) in [("redis", redis.address()), ("etcd", etcd.address())] {
        let dir = TestDir::new();
        let ended = finish(
            dir.run(&format!("{target} --endpoint {address} --opt prefix=a[*/ -t 500ms --min-operations 50")),
        )
        .with_code(0);
        assert!(!ended.stderr.contains("may remain"), "{}", ended.stderr);
        let log = std::fs::read_to_string(dir.latest().join("stormglass.log")).unwrap();
        assert!(!log.contains("data directory"), "{log}");
        dir.assert_nothing_is_left();
    }
    assert_eq!(command_stats(&redis, &["calls"], |name| name == "scan" || name == "keys"), 0);
    assert_eq!(redis.request(&format!("mget {}", keys(&redis))), "mine\nmine\nmine");
    assert_eq!(etcd.request("get a --prefix"), "a[*/r0\nmine");
}

#[test]
fn live_every_signal_leaves_no_keys() {
    let Some(redis) = Redis::start(&[]) else { return };
    for signals in [&[SIGTERM][..], &[SIGHUP, SIGHUP], &[SIGINT, SIGTERM], &[SIGKILL]] {
        let dir = TestDir::new();
        let running = start_writing(&dir, &format!("redis --endpoint {}", redis.address()));
        signals.iter().for_each(|signal| running.signal(*signal));
        let ended = running.end_within(LIMIT);
        if signals == [SIGKILL] {
            std::fs::remove_dir_all(dir.out()).unwrap();
            eventually("the removal", || keys(&redis).is_empty());
        } else {
            ended.with_code(130);
            assert_eq!(keys(&redis), "", "{signals:?}");
        }
        dir.assert_nothing_is_left();
    }
}

#[test]
fn live_the_removal_outlasts_a_run_that_exits_while_the_server_hangs() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    let mut running = start_writing(&dir, &format!("redis --endpoint {} --op-timeout 50s", redis.address()));
    redis.server.signal(SIGSTOP);
    running.signal(SIGINT);
    running.await_stderr("interrupted");
    running.signal(SIGINT);
    running.signal(SIGTERM);
    let stderr = running.end_within(LIMIT).with_code(130).stderr;
    assert!(stderr.contains("still removing") && stderr.contains(" clean redis --endpoint"), "{stderr}");
    redis.server.signal(SIGCONT);
    eventually("the removal", || keys(&redis).is_empty());
}

#[test]
fn live_closing_the_terminal_ends_the_run_cleanly() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    let flags = nix::fcntl::OFlag::O_RDWR | nix::fcntl::OFlag::O_NOCTTY | nix::fcntl::OFlag::O_CLOEXEC;
    let terminal = nix::pty::posix_openpt(flags).unwrap();
    nix::pty::unlockpt(&terminal).unwrap();
    let path = nix::pty::ptsname_r(&terminal).unwrap();
    let mut command = dir.run(&format!("redis --endpoint {} -t 2m --rate 200 --verbose", redis.address()));
    let attach = move || {
        nix::unistd::setsid()?;
        // The first terminal that a session leader opens becomes its controlling terminal.
        let file = nix::fcntl::open(path.as_str(), nix::fcntl::OFlag::O_RDWR, nix::sys::stat::Mode::empty())?;
        nix::unistd::dup2_stdout(&file)?;
        Ok(nix::unistd::dup2_stderr(&file)?)
    };
    // SAFETY: the closure makes only system calls and does not allocate.
    unsafe { command.pre_exec(attach) };
    let mut running = Running::start(command);
    await_writes(&dir, &mut running);
    drop(terminal);
    running.end_within(LIMIT).with_code(130);
    assert_eq!((keys(&redis), &dir.json("results.json")["exit_code"]), (String::new(), &json!(130)));
}

#[test]
fn live_a_run_under_nohup_ignores_sighup() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    let run = dir.run(&format!("redis --endpoint {} -t 500ms", redis.address()));
    let mut command = Command::new("nohup");
    command.arg(run.get_program()).args(run.get_args());
    let mut running = Running::start(command);
    running.await_stderr("deploy");
    running.signal(SIGHUP);
    running.end_within(LIMIT).without_violation();
}

#[test]
fn live_an_interrupted_suite_leaves_no_keys() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    let case = format!(
        "title = 'a'\n[[case]]\nname = 'a'\nexpect = 'valid'\nrun = 'redis --endpoint {} -t 2m'\n",
        redis.address()
    );
    let mut command =
        stormglass(["suite", &dir.file("suite.toml", &case), "--runs", "2", "--jobs", "2", "--out"]);
    command.arg(dir.out()).process_group(0);
    let mut running = Running::start(command);
    running.await_some("two runs", |_| (redis.request("keys */r0").lines().count() == 2).then_some(()));
    nix::sys::signal::killpg(nix::unistd::Pid::from_raw(running.stub() as i32), SIGINT).unwrap();
    running.end_within(LIMIT);
    eventually("the removal", || keys(&redis).is_empty());
}

#[test]
fn live_a_suite_reports_leftover_keys_and_keeps_their_list() {
    let Some(redis) = Redis::start(&[]) else { return };
    redis.request("acl setuser default -del -unlink -hset");
    let dir = TestDir::new();
    let case = format!(
        "title = 'a'\n[[case]]\nname = 'a'\nexpect = 'valid'\nrun = 'redis --endpoint {} -t 300ms --min-operations 50'\n",
        redis.address()
    );
    let mut command =
        stormglass(["suite", &dir.file("suite.toml", &case), "--runs", "1", "--keep", "never", "--out"]);
    command.arg(dir.out());
    let stderr = finish(command).stderr;
    redis.request("acl setuser default +del");
    clean(stderr.lines().find_map(|line| line.split_once(" clean ")).expect(&stderr).1).with_code(0);
    assert_eq!(keys(&redis), "");
}

#[test]
fn live_keys_are_removed_after_a_failover_and_during_a_migration() {
    let Some(nodes) = Redis::cluster(SYSTEM, 2, 1, &[]) else { return };
    let [first, second, replica] = &nodes[..] else { unreachable!() };
    let dir = TestDir::new();
    // The tag puts all keys in slot 3300, which the first node owns.
    let mut running =
        start_writing(&dir, &format!("redis --endpoint {} --opt prefix={{b}}", first.address()));
    assert_eq!(replica.request("cluster failover"), "OK");
    eventually("the failover", || first.request("role").starts_with("slave"));
    await_writes(&dir, &mut running);
    let (from, to) = (replica.request("cluster myid"), second.request("cluster myid"));
    eventually("the import", || second.request(&format!("cluster setslot 3300 importing {from}")) == "OK");
    assert_eq!(replica.request(&format!("cluster setslot 3300 migrating {to}")), "OK");
    for key in [replica.request("keys */r0"), "{b}stormglass-runs".to_owned()] {
        assert_eq!(replica.request(&format!("migrate 127.0.0.1 {} {key} 0 30000", second.port.number)), "OK");
    }
    let stderr = terminate(running).stderr;
    assert_eq!(keys(replica) + &keys(second), "", "{stderr}");
    eventually("replication", || keys(first).is_empty());
}

#[test]
fn live_leftover_keys_are_reported_with_their_cause_and_a_working_command() {
    for rules in ["+@all", "+@all -@hash"] {
        let Some(redis) = Redis::start(&[]) else { return };
        redis.request(&format!("acl setuser sg on >old ~* {rules}"));
        let dir = TestDir::new();
        let login = format!("--opt user=sg --opt password=file:{}", dir.file("password", "old"));
        let args = format!("redis --endpoint {} {login} --opt prefix=a/ --opt cas=false", redis.address());
        let running = start_writing(&dir, &args);
        redis.request("acl setuser sg resetpass >new");
        redis.request("client kill user sg");
        let stderr = terminate(running).stderr;
        let warning = stderr.lines().find(|line| line.contains("may remain")).expect(&stderr);
        assert!(warning.contains("WRONGPASS"), "{warning}");
        let args = warning.split_once(" clean ").unwrap().1;
        assert!(clean(args).with_code(254).stderr.contains("WRONGPASS"));
        dir.file("password", "new");
        // The first writes may all have gone to one key.
        let left =
            keys(&redis).split(' ').filter(|key| !key.ends_with("-runs") && !key.ends_with(".alive")).count();
        let removed = format!(": {left} {}: removed", if left == 1 { "key" } else { "keys" });
        let stdout = clean(args).with_code(0).stdout;
        assert!(stdout.contains(&removed), "{removed} is not in {stdout}");
        assert_eq!(keys(&redis), "");
    }
}

/// `list` returns the names of all keys on the server.
fn assert_clean_removes_only_aborted_runs(target: &str, address: &str, list: &dyn Fn() -> String) {
    let endpoint = format!("--endpoint {address}");
    let (aborted, alive) = (TestDir::new(), TestDir::new());
    kill_with_caretaker(start_writing(&aborted, &format!("{target} {endpoint} --seed 1")));
    drop(aborted);
    let running = start_writing(&alive, &format!("{target} {endpoint} --seed 2"));
    let planned = clean(&format!("{endpoint} --dry-run")).with_code(0).stdout;
    assert!(planned.contains("would be removed") && list().contains("stormglass-1-"), "{planned}");
    let done = clean(&endpoint).with_code(0).stdout;
    assert_eq!(done, planned.replace("would be ", ""));
    assert!(done.contains("is running it"), "{done}");
    assert!(!list().contains("stormglass-1-") && list().contains("stormglass-2-"), "{}", list());
    terminate(running);
    assert_eq!(clean(&endpoint).with_code(0).stdout, "nothing to remove\n");
    assert_eq!(list(), "mine");
}

#[test]
fn live_clean_needs_no_run_directory_and_skips_running_runs() {
    let (Some(redis), Some(etcd)) = (Redis::start(&[]), Etcd::start(SYSTEM, &[])) else { return };
    redis.request("set mine 1");
    etcd.request("put mine 1");
    assert_clean_removes_only_aborted_runs("redis", &redis.address(), &|| keys(&redis));
    assert_clean_removes_only_aborted_runs("etcd", &etcd.address(), &|| {
        etcd.request("get ! --from-key --keys-only")
    });
}

#[test]
fn live_etcd_leases_end_with_the_run() {
    let Some(etcd) = Etcd::start(SYSTEM, &[]) else { return };
    let lease = etcd.request("lease grant 600").split(' ').nth(1).unwrap().to_owned();
    let dir = TestDir::new();
    terminate(start_writing(
        &dir,
        &format!("etcd --endpoint {} -w election --op-timeout 20s", etcd.address()),
    ));
    assert_eq!(etcd.request("lease list"), format!("found 1 leases\n{lease}"));
    assert_eq!(etcd.request("get ! --from-key"), "");
}

#[test]
fn live_clean_goes_by_expiry_for_other_machines_and_trusts_no_list() {
    let Some(redis) = Redis::start(&[]) else { return };
    let store = |id: &str, expires: u64, names: Json| {
        let record = json!({"prefix": format!("{id}/"), "owner": {}, "expires": expires, "names": names, "series": {"r": 1}});
        redis.request(&format!("hset stormglass-runs {id} {record}"));
    };
    redis.request("mset mine 1 stormglass-1-a/r0 1 stormglass-2-a/r0 1");
    store("stormglass-1-a", 1, json!([]));
    store("stormglass-2-a", u64::MAX, json!([]));
    store("stormglass-3-a", 1, json!(["mine"]));
    let endpoint = format!("--endpoint {}", redis.address());
    let ended = clean(&endpoint).with_code(0);
    assert!(
        ended.stdout.contains("add `--run stormglass-2-a`") && ended.stderr.contains("`mine`"),
        "{}",
        ended.stdout
    );
    assert_eq!(keys(&redis), "mine stormglass-2-a/r0 stormglass-runs");
    clean(&format!("{endpoint} --all")).with_code(0);
    assert_eq!(keys(&redis), "mine stormglass-runs");
    for (args, expected) in [
        ("--opt prefx=a", "did you mean"),
        ("--opt prefix", "NAME=VALUE"),
        ("--run ./missing", "keys.jsonl"),
        ("--images", "cannot be used with"),
        ("raft-kv", "not raft-kv"),
    ] {
        let stderr = clean(&format!("{endpoint} {args}")).with_code(254).stderr;
        assert!(stderr.contains(expected), "{args}: {stderr}");
    }
}
