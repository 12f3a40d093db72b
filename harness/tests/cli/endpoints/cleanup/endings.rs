//! Fifty runs on five systems, each system with ten different endings.

use nix::sys::signal::Signal::{SIGCONT, SIGHUP, SIGINT, SIGKILL, SIGSTOP, SIGTERM};

use super::{await_writes, clean, keys, kill_with_caretaker};
use crate::fixtures::{Etcd, Redis, SYSTEM, Server};
use crate::program::{LIMIT, Running, TestDir, is_installed, wait_until};

/// A client program for `set` that stores its elements under a name of its own.
const PROGRAM: &str = r#"
import json, subprocess, sys
hello = json.loads(input())["value"]
key = "program:" + hello["prefix"]
print(json.dumps({"id": 0, "type": "ok", "value": {"keys": [key]}}), flush=True)
for request in map(json.loads, sys.stdin):
    words = ["sadd", key, str(request["value"])] if request["f"] == "add" else ["smembers", key]
    try:
        found = [int(word) for word in subprocess.check_output(["redis-cli", "-c", "-u", hello["url"], *words]).split()]
        answer = {"type": "ok", "value": request["value"] if request["f"] == "add" else found}
    except (ValueError, subprocess.CalledProcessError):
        answer = {"type": "info", "error": "no answer"}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
"#;

#[derive(Clone, Copy, Debug)]
enum Ending {
    TimeLimit,
    Interrupt,
    TwoInterrupts,
    Hangup,
    Kill,
    LostMachine,
    WhileServerHangs,
    TwoInterruptsUnderDelay,
    KillUnderPartition,
    AfterDrill,
}

use Ending::*;

const ENDINGS: [Ending; 10] = [
    TimeLimit,
    Interrupt,
    TwoInterrupts,
    Hangup,
    Kill,
    LostMachine,
    WhileServerHangs,
    TwoInterruptsUnderDelay,
    KillUnderPartition,
    AfterDrill,
];
const REDIS_WORKLOADS: [&str; 8] = [
    "register",
    "set",
    "counter",
    "append",
    "program",
    "queue --opt queue=stream",
    "lock",
    "queue --opt delivery=at-least-once",
];

struct System<'a> {
    /// The target and its endpoints.
    args: String,
    workloads: Vec<&'a str>,
    /// A drill, or another fault if the system has none.
    drill: &'a str,
    /// A server that stores keys.
    server: &'a Server,
    /// Returns all keys and leases.
    contents: &'a dyn Fn() -> String,
}

impl System<'_> {
    fn assert_every_ending_leaves_nothing(&self) {
        let before = (self.contents)();
        for (ending, workload) in ENDINGS.into_iter().zip(self.workloads.iter().cycle()) {
            let dir = TestDir::new();
            let stderr = self.run(&dir, ending, workload);
            let is_clean = wait_until(LIMIT, || ((self.contents)() == before).then_some(())).is_some();
            assert!(is_clean, "{} {workload} {ending:?}: {}\n{stderr}", self.args, (self.contents)());
            dir.assert_nothing_is_left();
            println!("nothing left: {}, {workload}, {ending:?}", self.args);
        }
    }

    fn run(&self, dir: &TestDir, ending: Ending, workload: &str) -> String {
        let fault = match ending {
            TwoInterruptsUnderDelay => "network:late",
            KillUnderPartition => "partition",
            AfterDrill => self.drill,
            _ => "none",
        };
        let time = if matches!(ending, TimeLimit) { "3s" } else { "2m" };
        let name = workload.replace("program", "set");
        let mut command = dir.run(&format!(
            "{} -w {name} -c 3 --rate 200 -t {time} --faults {fault} --fault-interval 2s",
            self.args
        ));
        if workload == "program" {
            command.arg("--client").arg(format!("python3 {}", dir.file("client.py", PROGRAM)));
        }
        let mut running = Running::start(command);
        await_writes(dir, &mut running);
        if let Some(class) = fault.split(':').next().filter(|class| *class != "none") {
            running.await_some(fault, |_| {
                dir.history().iter().any(|event| is_installed(event, class)).then_some(())
            });
        }
        match ending {
            TimeLimit => {}
            Interrupt => running.signal(SIGINT),
            AfterDrill => running.signal(SIGTERM),
            Hangup => running.signal(SIGHUP),
            Kill | KillUnderPartition => running.signal(SIGKILL),
            TwoInterrupts | TwoInterruptsUnderDelay => {
                // Two equal signals can arrive as one.
                running.signal(SIGINT);
                running.signal(SIGTERM);
            }
            LostMachine => {
                kill_with_caretaker(running);
                return clean(&self.args).with_code(0).stdout;
            }
            WhileServerHangs => {
                self.server.signal(SIGSTOP);
                running.signal(SIGTERM);
                running.await_stderr("s  heal");
                self.server.signal(SIGCONT);
            }
        }
        running.end_within(LIMIT).stderr
    }
}

fn check_redis(servers: &[Redis], args: String, workloads: Vec<&str>, drill: &str) {
    // The tag selects the first node of a cluster.
    assert_eq!(servers[0].request("set {b}mine 1"), "OK");
    let contents = &|| {
        let all: std::collections::BTreeSet<_> = servers.iter().map(keys).collect();
        all.into_iter().collect()
    };
    System { args, workloads, drill, server: &servers[0].server, contents }
        .assert_every_ending_leaves_nothing();
}

/// Returns the workloads in another order for each topology.
fn redis_workloads(first: usize) -> Vec<&'static str> {
    [&REDIS_WORKLOADS[first..], &REDIS_WORKLOADS[..first]].concat()
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn single_redis() {
    let Some(redis) = Redis::start(&[]) else { return };
    let args = format!("redis --endpoint {}", redis.address());
    check_redis(&[redis], args, redis_workloads(0), "network:half-open");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn sentinel() {
    let Some(servers) = Redis::replicated(SYSTEM, 2, &[]) else { return };
    let Some(sentinel) = servers[0].sentinel(SYSTEM, "main", &[]) else { return };
    let args = format!("redis --endpoint {} --opt sentinel=main", sentinel.address());
    check_redis(&servers, args, redis_workloads(2), "drill:sentinel-failover");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn cluster() {
    let Some(servers) = Redis::cluster(SYSTEM, 3, 3, &[]) else { return };
    let args = format!("redis --endpoint {}", servers[0].address());
    check_redis(&servers, args, redis_workloads(7), "drill:cluster-failover");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn redlock() {
    let Some(servers) = (0..3).map(|_| Redis::start(&[])).collect::<Option<Vec<_>>>() else { return };
    let addresses: Vec<_> = servers.iter().map(Redis::address).collect();
    check_redis(
        &servers,
        format!("redis-lock --endpoint {}", addresses.join(",")),
        vec!["lock"],
        "network:reset",
    );
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn etcd() {
    let Some(members) = Etcd::cluster(SYSTEM, 3, None, &[]) else { return };
    members[0].request("put mine 1");
    let system = System {
        args: format!("etcd --endpoint {}", members[0].address()),
        workloads: vec![
            "register",
            "set",
            "lock",
            "append",
            "lock --opt locks=service",
            "election",
            "watch",
            "counter",
        ],
        drill: "drill:move-leader",
        server: &members[0].server,
        contents: &|| members[1].request("get ! --from-key") + &members[1].request("lease list"),
    };
    system.assert_every_ending_leaves_nothing();
}
