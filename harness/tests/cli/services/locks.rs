//! Locks whose `acquire` blocks.

use super::{assert_says, installed, run};
use crate::verdicts::dir_with_redis;

/// A correct lock without a lease. It ignores the server.
const FILE_LOCK: &str = r#"
import fcntl, json, sys
with open(__file__) as lock:
    for request in map(json.loads, sys.stdin):
        if request["f"] in ("acquire", "release"):
            fcntl.flock(lock, fcntl.LOCK_EX if request["f"] == "acquire" else fcntl.LOCK_UN)
        print(json.dumps({"id": request["id"], "type": "ok"}), flush=True)
"#;

#[test]
fn live_waiters_are_killed_while_a_holder_keeps_the_lock() {
    let Some(dir) = dir_with_redis() else { return };
    dir.file("lock.py", FILE_LOCK);
    let options = "--opt hold=1s --opt renew-one-in=0 --opt crash-one-in=5 --op-timeout 30s";
    let faults = "--faults kill:acquire@clients --fault-interval 500ms";
    let ended =
        run(&dir, &format!("redis -n 1 -w lock -c 4 --client 'python3 lock.py' {options} {faults} -t 4s"));
    let ended = ended.without_violation();
    assert!(!installed(&dir, "kill").is_empty());
    assert_says(&ended, "the option crash-one-in=5 had no effect");
    let timed_out = dir.history().into_iter().find(|event| event["error"].to_string().contains("timeout"));
    assert_eq!(timed_out, None);
}

/// Takes a lease of 300 ms in Redis and renews it, but never tells the holder that a renewal has failed.
const UNAWARE_HOLDER: &str = r#"
import json, os, socket, sys, threading, time

def ask(command):
    with socket.create_connection(address, 30) as link:
        link.sendall(f"{command}\r\n".encode())
        return link.recv(100).startswith(b"+OK")

def renew():
    while True:
        time.sleep(0.05)
        if holds:
            ask(f"SET lock {os.getpid()} XX PX 300")

holds = False
threading.Thread(target=renew, daemon=True).start()
for request in map(json.loads, sys.stdin):
    if request["f"] == "hello":
        address = tuple(request["value"]["address"].rsplit(":", 1))
    elif request["f"] in ("acquire", "release"):
        holds = request["f"] == "acquire" and ask(f"SET lock {os.getpid()} NX PX 300")
    is_refused = request["f"] == "acquire" and not holds
    print(json.dumps({"id": request["id"], "type": "fail" if is_refused else "ok"}), flush=True)
"#;

#[test]
fn live_a_partition_that_waits_for_the_lock_cuts_off_its_holder() {
    let Some(dir) = dir_with_redis() else { return };
    dir.file("lock.py", UNAWARE_HOLDER);
    let step = r#"{"id": 0, "at_ms": 0, "for_ms": 40000, "after": "lock",
        "fault": {"class": "partition", "kind": "one-client", "grudge": {"n1": ["client-2"]}}}"#;
    dir.file("steps.json", &format!(r#"{{"format": 1, "steps": [{step}]}}"#));
    let options = "--opt hold=50s --opt renew-one-in=0 --op-timeout 30s --schedule steps.json";
    let ended =
        run(&dir, &format!("redis -n 1 -w lock -c 3 -r 20 --client 'python3 lock.py' {options} -t 45s"));
    assert_says(&ended.with_code(1), "two-holders");
}
