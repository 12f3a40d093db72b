//! Addresses, credentials and TLS.

use crate::fixtures::Redis;
use crate::program::{TestDir, finish, stormglass};

#[test]
fn existing_redis_is_tested_and_left_unchanged() {
    let Some(redis) = Redis::start(&["--requirepass", "secret"]) else { return };
    redis.request("set mine 1");
    let dir = TestDir::new();
    let address = redis.address();
    let run = |more: &[&str]| {
        let mut command = stormglass(["run", "redis", "--endpoint", &address, "--time-limit", "2s"]);
        command.args(more).arg("--out").arg(dir.out()).env("STORE_PASSWORD", "secret");
        finish(command)
    };
    let result = run(&["--opt", "password=env:STORE_PASSWORD", "--json"]).with_code(0);
    let json = result.json();
    assert_eq!(json["verdict"], "valid", "{}", json["reason"]);
    assert!(
        json["plan"]["impossible"][0].as_str().unwrap().contains("faults cannot be injected"),
        "{}",
        json["plan"]
    );
    assert!(json["plan"]["rerun"].as_str().unwrap().contains("--opt password=env:STORE_PASSWORD"));
    assert_eq!((redis.request("keys *"), redis.request("get mine")), ("mine".to_owned(), "1".to_owned()));

    // The password itself is never stored.
    run(&["--opt", "password=secret"]).with_code(0);
    let plan = std::fs::read_to_string(dir.latest().join("plan.json")).unwrap();
    assert!(plan.contains("password=***") && !plan.contains("password=secret"), "{plan}");

    let error = run(&["--opt", "password=wrong"]).with_code(255).stdout;
    assert!(error.contains("the client cannot use the system") && error.contains("WRONGPASS"), "{error}");
    let error = run(&["--faults", "kill"]).with_code(254).stderr;
    assert!(error.contains("--faults: faults cannot be injected"), "{error}");
}

#[test]
fn unsupported_target_lists_those_that_support_endpoints() {
    let ended = finish(stormglass(["run", "raft-kv", "--endpoint", "127.0.0.1:1"])).with_code(254);
    assert!(ended.stderr.contains("--endpoint supports redis and etcd, not raft-kv"), "{}", ended.stderr);
}
