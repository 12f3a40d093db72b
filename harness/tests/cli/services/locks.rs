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
fn waiters_are_killed_while_a_holder_keeps_the_lock() {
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
