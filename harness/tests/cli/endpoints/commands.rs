//! Faults that run the user's commands.

use std::fs;
use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use crate::fixtures::{Redis, eventually};
use crate::program::{LIMIT, Running, TestDir, finish, schedule, stormglass};

/// A fault whose effect is a file.
const MARK: &str = "begin = 'touch mark'\nseen = 'test -e mark'\nend = 'rm mark'\n";
const LIGHT: &str = "-w register -c 2 --rate 200";

/// Returns a run that injects the fault with these fields once, for `for_ms`.
fn once(dir: &TestDir, redis: &Redis, fields: &str, for_ms: u64) -> Command {
    let faults = dir.file("faults.toml", &format!("[fault.mine]\n{fields}"));
    let step = json!({"id": 0, "at_ms": 50, "for_ms": for_ms, "fault": {"class": "command", "name": "mine"}});
    let steps = dir.file("steps.json", &schedule(&[step]));
    let (address, limit) = (redis.address(), for_ms + 700);
    dir.run(&format!(
        "redis --endpoint {address} {LIGHT} -t {limit}ms --fault-file {faults} --schedule {steps}"
    ))
}

#[track_caller]
fn event(dir: &TestDir, action: &str) -> Json {
    let found =
        dir.history().into_iter().find(|event| event["f"] == "command" && event["value"]["action"] == action);
    found.expect(action)
}

fn has(dir: &TestDir, file: &str) -> bool {
    dir.path().join(file).exists()
}

fn await_exit(dir: &TestDir, pid_file: &str) {
    let stat = format!("/proc/{}/stat", fs::read_to_string(dir.path().join(pid_file)).unwrap().trim());
    eventually("the end of the command", || {
        fs::read_to_string(&stat).ok().is_none_or(|stat| stat.contains(") Z "))
    });
}

#[test]
fn live_restarted_server_loses_writes_and_outlives_the_run() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    // The server keeps the command's standard output. `dir` finds it by its path and kills it.
    let fields = r#"
        begin = '''
        redis-cli -h "$STORMGLASS_HOST" -p "$STORMGLASS_PORT" shutdown nosave
        redis-server --bind 127.0.0.1 --port "$STORMGLASS_PORT" --set-proc-title no --dir "$PWD" &
        '''
        seen.changes = 'redis-cli -h "$STORMGLASS_HOST" -p "$STORMGLASS_PORT" info server | grep run_id'"#;
    let faults = dir.file("faults.toml", &format!("[fault.restart]{fields}"));
    let run = format!(
        "redis --endpoint {} -w set --rate 200 -t 500ms --faults command:restart=300ms",
        redis.address()
    );
    let ended = finish(dir.run(&format!("{run} --fault-file {faults} --json"))).with_code(1);
    assert!(ended.stdout.contains("missing from the final read"), "{}", ended.stderr);
    let seen = &event(&dir, "install")["evidence"]["nodes"][0];
    assert_ne!(seen["before"]["stdout"], seen["seen"]["stdout"]);
    let ping =
        Command::new("redis-cli").args(["-p", &redis.port.number.to_string(), "ping"]).output().unwrap();
    assert_eq!(ping.stdout, b"PONG\n");
}

#[test]
fn live_background_process_can_write_after_the_run() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    let writer =
        "(for i in $(seq 1200); do test -e go && break; sleep 0.05; done; seq 99999 && touch wrote) &";
    finish(once(&dir, &redis, &format!("begin = '{writer}'"), 10)).with_code(2);
    dir.file("go", "");
    eventually("the write", || has(&dir, "wrote"));
}

#[test]
fn live_unobserved_fault_is_never_installed() {
    let Some(redis) = Redis::start(&[]) else { return };
    for (fields, outcome, reason) in [
        ("begin = 'true'", "indeterminate", "has no `seen` command"),
        ("begin = 'true'\nseen = 'false'", "indeterminate", "no effect was seen"),
        ("begin = 'echo denied >&2; exit 3'\nseen = 'false'", "indeterminate", "status 3: denied"),
        ("begin = 'touch began'\nseen = 'true'", "skipped", "succeeds before `begin`"),
        ("begin = 'touch began'\nseen = 'no-such-program'", "skipped", "status 127"),
        ("begin = 'touch began'\nseen.changes = 'echo $$'", "skipped", "changes before `begin`"),
    ] {
        let dir = TestDir::new();
        finish(once(&dir, &redis, &format!("{fields}\nend = 'touch ended'\nseen_within = '10ms'"), 10))
            .with_code(2);
        let event = event(&dir, "install");
        assert_eq!(event["outcome"], outcome, "{event}");
        assert!(event["evidence"]["reason"].as_str().unwrap().contains(reason), "{event}");
        assert_eq!((has(&dir, "began"), has(&dir, "ended")), (false, outcome != "skipped"), "{fields}");
    }
}

#[test]
fn live_hung_command_is_killed_and_its_output_is_cut() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    let fields = "begin = 'trap \"\" TERM; sleep 99 & echo $! > pid; yes'\ntimeout = '1s'";
    finish(once(&dir, &redis, fields, 10)).with_code(2);
    let event = event(&dir, "install").to_string();
    assert!(event.contains("killed after its timeout") && event.len() < 3000, "{event}");
    await_exit(&dir, "pid");
}

#[test]
fn live_fault_that_end_does_not_heal_is_reported() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    let fields = MARK.replace("rm mark", "true") + "seen_within = '10ms'";
    let ended = finish(once(&dir, &redis, &fields, 10)).with_code(255);
    assert!(dir.json("results.json").to_string().contains("may still be active"), "{}", ended.stdout);
}

#[test]
fn live_end_runs_however_the_run_ends() {
    let Some(redis) = Redis::start(&[]) else { return };
    let hanging = MARK.replace("touch mark", "echo $$ > pid; touch mark; sleep 99");
    for (fields, second) in
        [(MARK, None), (&hanging, Some(Signal::SIGINT)), (&hanging, Some(Signal::SIGKILL))]
    {
        let dir = TestDir::new();
        let mut run = Running::start(once(&dir, &redis, fields, 600_000));
        run.await_some("`begin`", |_| has(&dir, "mark").then_some(()));
        run.signal(Signal::SIGINT);
        if let Some(second) = second {
            run.await_stderr("interrupted");
            run.signal(second);
            await_exit(&dir, "pid");
        }
        run.end_within(LIMIT);
        eventually("`end`", || !has(&dir, "mark"));
    }
}

#[test]
fn live_end_waits_for_a_slow_effect_after_a_lost_connection_and_ctrl_c() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    let slow = MARK.replace("touch mark", "(sleep 3; touch mark appeared) & touch began; exit 255");
    let mut run = Running::start(once(&dir, &redis, &slow, 600_000));
    run.await_some("`begin`", |_| has(&dir, "began").then_some(()));
    run.signal(Signal::SIGINT);
    run.end_within(LIMIT);
    assert!(has(&dir, "appeared") && !has(&dir, "mark"));
}

#[test]
fn live_values_stay_text_and_runs_store_no_secret_or_command() {
    let password = "$(touch${IFS}ran);sesame";
    let Some(redis) = Redis::start(&["--requirepass", password]) else { return };
    let dir = TestDir::new();
    let fields = MARK.replace("touch mark", "echo $STORMGLASS_OPT_PASSWORD $API_TOKEN | tee mark given");
    let mut run = once(&dir, &redis, &fields, 10);
    run.args(["--opt", "password=env:WORD"]).env("WORD", password).env("API_TOKEN", "other-sesame");
    finish(run).without_violation();
    assert_eq!(fs::read_to_string(dir.path().join("given")).unwrap(), format!("{password} other-sesame\n"));
    assert!(!has(&dir, "ran"));
    assert_eq!(event(&dir, "install")["evidence"]["nodes"][0]["begin"]["stdout"], "*** ***");
    for file in fs::read_dir(dir.latest()).unwrap().flatten() {
        let text = fs::read_to_string(file.path()).unwrap_or_default();
        assert!(!text.contains("sesame") && !text.contains("tee mark"), "{file:?}");
    }
}

#[test]
fn live_no_command_begins_while_a_server_is_down() {
    let Some(servers) = Redis::replicated(crate::fixtures::SYSTEM, 1, &[]) else { return };
    let dir = TestDir::new();
    let cli = format!("redis-cli -s {}", servers[1].socket());
    let faults =
        dir.file("faults.toml", &format!("[fault.stop]\nbegin = '{cli} shutdown'\nseen = '! {cli} ping'"));
    let run = format!("redis --endpoint {} {LIGHT} -t 10m --fault-interval 100ms", servers[0].address());
    let mut run = Running::start(dir.run(&format!("{run} --fault-file {faults} --faults command:stop")));
    let skipped = run.await_some("a skipped fault", |_| {
        dir.history().into_iter().find(|event| event["outcome"] == "skipped")
    });
    assert!(skipped.to_string().contains("n2 does not respond"), "{skipped}");
}

#[test]
fn schedule_cannot_define_a_command() {
    let dir = TestDir::new();
    for (fault, error) in [
        (json!({"class": "command", "name": "mine"}), "--fault-file"),
        (json!({"class": "command", "name": "mine", "begin": "true"}), "unknown field `begin`"),
    ] {
        let steps =
            dir.file("steps.json", &schedule(&[json!({"id": 0, "at_ms": 0, "for_ms": 1, "fault": fault})]));
        let ended = finish(dir.raft(&["--schedule", &steps])).with_code(254);
        assert!(ended.stderr.contains(error), "{}", ended.stderr);
    }
}

#[test]
fn live_suite_passes_its_faults_to_runs() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    let run = format!("redis --endpoint {} {LIGHT} -t 2s --faults command:mine", redis.address());
    let suite =
        format!("title = 't'\n[[case]]\nname = 'c'\nrun = '{run}'\nexpect = 'valid'\n[fault.mine]\n{MARK}");
    let suite = dir.file("suite.toml", &(suite + "aim = 'primaries'"));
    finish(stormglass(["suite", &suite, "--out", dir.out().to_str().unwrap()])).with_code(0);
}

#[test]
fn live_harness_restarts_its_own_server_after_a_command_stopped_it() {
    let Some(binary) = Redis::binary(crate::fixtures::SYSTEM) else { return };
    let dir = TestDir::new();
    let target = r#"
        [node]
        command = "BINARY"
        args = ["--protected-mode", "no", "--appendonly", "yes", "--dir", "{{ node.data }}"]
        [client]
        protocol = "redis"
        address = "{{ node.client_ip }}:6379"
        [fault.stop]
        aim = "one"
        begin = 'redis-cli -h "$STORMGLASS_HOST" -p "$STORMGLASS_PORT" shutdown'
        seen = '! redis-cli -h "$STORMGLASS_HOST" ping'"#;
    let target = dir.file("mine.toml", &target.replace("BINARY", &binary));
    finish(dir.run(&format!("{target} -n 1 {LIGHT} -t 1s --faults command:stop=600ms"))).without_violation();
    assert_eq!(event(&dir, "install")["outcome"], "installed");
    assert_eq!(event(&dir, "heal")["evidence"]["restarted"][0]["node"], "n1");
    assert!(
        dir.history()
            .iter()
            .filter(|event| event["f"] == "crash")
            .all(|crash| crash["value"]["excuse"].is_string())
    );
    dir.assert_nothing_is_left();
}
