use std::path::Path;
use std::time::Duration;

use crate::nodes::fake::{FakeTarget, cluster, done};
use crate::nodes::{Cluster, Task};

/// The timeout for every wait in these tests.
const LIMIT: Duration = Duration::from_secs(30);

/// Waits until the server has written a pid to `file` and returns it.
async fn pid_in(file: &Path) -> i32 {
    let written = async {
        loop {
            let text = std::fs::read_to_string(file).unwrap_or_default();
            if text.ends_with('\n') {
                return text.trim().parse().expect("a pid");
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(LIMIT, written).await.expect("a pid")
}

fn state(pid: i32) -> Option<char> {
    std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?.rsplit_once(") ")?.1.chars().next()
}

/// Counts the processes that have `word` as an argument.
fn count_processes(word: &str) -> usize {
    let entries = std::fs::read_dir("/proc").unwrap().flatten();
    let commands = entries.filter_map(|entry| std::fs::read(entry.path().join("cmdline")).ok());
    commands.filter(|command| command.split(|byte| *byte == 0).any(|part| part == word.as_bytes())).count()
}

async fn server_state(cluster: &Cluster) -> crate::nodes::ServerState {
    cluster.server_state("n1").await.unwrap()
}

#[tokio::test]
async fn signals_reach_children_in_other_sessions() {
    let dir = tempfile::tempdir().unwrap();
    let command = &["sh", "-c", "setsid sh -c 'echo $$ > child; exec sleep 600' & wait"];
    let (cluster, _) = cluster(FakeTarget { command, ..FakeTarget::default() }, 1, dir.path());
    cluster.deploy().await.unwrap();
    let child = pid_in(&dir.path().join("n1/child")).await;

    let paused = done(&cluster, "n1", Task::Pause).await.expect("a running server");
    assert_eq!((&paused["processes"], state(child)), (&2.into(), Some('T')), "{paused}");
    done(&cluster, "n1", Task::Resume).await.expect("a running server");
    assert_ne!(state(child), Some('T'));

    done(&cluster, "n1", Task::Throttle { share: 0.2 }).await.expect("a running server");
    let stopped = async {
        while state(child) != Some('T') {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(LIMIT, stopped).await.expect("a slow child");
    done(&cluster, "n1", Task::Throttle { share: 1.0 }).await.expect("a running server");
    assert!(!server_state(&cluster).await.stopped && state(child) != Some('T'));

    done(&cluster, "n1", Task::Kill).await.expect("a running server");
    assert!(matches!(state(child), None | Some('Z')), "{:?}", state(child));
}

#[tokio::test]
async fn throttling_is_confirmed_although_its_stops_are_too_short_to_sample() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, _) = cluster(FakeTarget::default(), 1, dir.path());
    cluster.deploy().await.unwrap();
    for _ in 0..5 {
        let slow = done(&cluster, "n1", Task::Throttle { share: 0.999 }).await.expect("a running server");
        let pid = slow["pid"].as_i64().unwrap().try_into().unwrap();
        let resumed = async {
            while state(pid) == Some('T') {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(LIMIT, resumed).await.expect("a server that runs again");
    }
    cluster.teardown().await;
}

#[tokio::test]
async fn kill_leaves_no_child_of_a_forking_server() {
    let dir = tempfile::tempdir().unwrap();
    // The fraction distinguishes these processes from any other `sleep`.
    let command = &["sh", "-c", "echo $$ > pid; while :; do setsid sleep 600.1234321 & sleep 0.002; done"];
    let (cluster, _) = cluster(FakeTarget { command, ..FakeTarget::default() }, 1, dir.path());
    for _ in 0..3 {
        cluster.start("n1").await.unwrap();
        pid_in(&dir.path().join("n1/pid")).await;
        let forked = async {
            while count_processes("600.1234321") < 5 {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(LIMIT, forked).await.expect("children");
        done(&cluster, "n1", Task::Kill).await.expect("a running server");
        assert_eq!(count_processes("600.1234321"), 0);
    }
}

#[tokio::test]
async fn kill_cuts_the_grace_period_short() {
    let dir = tempfile::tempdir().unwrap();
    let command = &["sh", "-c", "trap 'echo $$ > asked' TERM; echo $$ > ready; while :; do sleep 0.01; done"];
    let (cluster, _) = cluster(FakeTarget { command, ..FakeTarget::default() }, 1, dir.path());
    cluster.deploy().await.unwrap();
    pid_in(&dir.path().join("n1/ready")).await;
    let terminate = done(&cluster, "n1", Task::Terminate { grace_ms: 3_600_000 });
    let kill = async {
        pid_in(&dir.path().join("n1/asked")).await;
        cluster.teardown().await;
    };
    let both = futures_util::future::join(terminate, kill);
    let (ended, ()) = tokio::time::timeout(LIMIT, both).await.expect("the grace period ends early");
    assert_eq!(ended.expect("a running server")["reaped"], "killed by SIGKILL");
}

#[tokio::test]
async fn log_size_is_read_during_a_slow_shutdown() {
    let dir = tempfile::tempdir().unwrap();
    let command = &[
        "sh",
        "-c",
        "trap 'echo bye; echo $$ > stopping' TERM; echo $$ > pid; while :; do sleep 0.01; done",
    ];
    let (cluster, _) = cluster(FakeTarget { command, ..FakeTarget::default() }, 1, dir.path());
    cluster.deploy().await.unwrap();
    pid_in(&dir.path().join("n1/pid")).await;
    let read = async {
        pid_in(&dir.path().join("n1/stopping")).await;
        let read = tokio::time::timeout(LIMIT, done(&cluster, "n1", Task::ReadLog { from: None })).await;
        cluster.teardown().await;
        read.expect("an answer before the server exits").expect("a log")
    };
    let (_, read) = tokio::join!(cluster.perform("n1", Task::Terminate { grace_ms: 600_000 }), read);
    assert!(read["next"].as_u64() >= Some(4) && read["age_ns"].is_u64(), "{read}");
}
