//! Options with a sequence of values.

use serde_json::json;

use super::{assert_says, installed, run};
use crate::program::{Ended, TestDir};
use crate::verdicts::dir_with_redis;

fn change(dir: &TestDir, option: &str) -> Ended {
    let target = "max_nodes = 1
        options = { aof = 'no', policy = 'noeviction' }
        client = { protocol = 'redis', address = '{{ node.client_ip }}:6379' }
        [node]
        command = 'redis-server'
        args = ['--protected-mode', 'no', '--dir', '{{ node.data }}', '--save', '3600 1',
            '--appendonly', '{{ opt.aof }}', '--maxmemory-policy', '{{ opt.policy }}']";
    dir.file("redis.toml", target);
    run(
        dir,
        &format!("redis.toml -w set --opt {option} --faults rolling:upgrade -t 3s -r 30 --recovery-limit 5s"),
    )
}

#[test]
fn live_setting_that_makes_a_server_ignore_its_data_loses_it() {
    let Some(dir) = dir_with_redis() else { return };
    assert_says(&change(&dir, "aof=no,yes").with_code(1), "after the change to aof=yes");
}

#[test]
fn live_three_values_are_an_upgrade_and_a_rollback() {
    let Some(dir) = dir_with_redis() else { return };
    change(&dir, "policy=noeviction,allkeys-lru,noeviction").with_code(0);
    let changes: Vec<_> =
        installed(&dir, "rolling").iter().map(|it| it["evidence"]["nodes"][0]["options"].clone()).collect();
    assert_eq!(changes, [json!(["policy=allkeys-lru"]), json!(["policy=noeviction"])]);
}

#[test]
fn live_server_that_rejects_its_new_setting_is_a_failed_upgrade() {
    let Some(dir) = dir_with_redis() else { return };
    let ended = change(&dir, "policy=noeviction,unknown").with_code(3);
    assert_says(&ended, "Failed upgrade");
    assert_says(&ended, "policy=unknown");
}
