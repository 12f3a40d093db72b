//! Checks that the evidence of a disk fault reflects its effect on the server.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use harness::disk::{Damage, DiskConditions, NameRule, PowerFailure};
use harness::nodes::{Answer, DiskOptions, LocalNode, LocalNodeConfig, Node, Task};
use serde_json::Value as Json;
use targets::{ProcessSpec, Program};

use crate::scenario::wait_until;

/// How long a shell may take for its next step.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Writes durable data, then writes again once the fault is active.
const SERVER: &str = "echo kept > data/log && sync data/log && echo > up
while [ ! -e bad ]; do sleep 0.01; done
echo lost >> data/log || echo > failed
exec sleep 1000";

pub fn run(directory: &Path) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    runtime.expect("a runtime").block_on(inject_faults(directory));
}

async fn inject_faults(directory: &Path) {
    let config = LocalNodeConfig { name: "n1".to_owned(), dir: directory.to_owned(), netns: None };
    let node = LocalNode::new(config, Arc::new(|_, _, _| {})).with_disk(DiskOptions {
        seed: 1,
        keeps_copies: false,
        names: NameRule::Journaled,
    });
    let perform = async |task| node.perform(task).await.expect("an answer");
    let shell = |script: &str| {
        let arguments = vec!["-c".to_owned(), script.to_owned()];
        Task::Start(ProcessSpec::new(Program::Path("/bin/sh".into()), arguments))
    };
    let fails = DiskConditions { write_error: 1.0, ..DiskConditions::default() };
    let await_file = |name: &str| {
        wait_until(TIMEOUT, || directory.join(name).exists().then_some(())).expect("the server's next step");
    };

    done(perform(shell("exec sleep 1000")).await);
    for task in [Task::Disk(fails), Task::PowerFailure(PowerFailure::Torn)] {
        refused(perform(task).await, "the server has never written to");
    }
    done(perform(Task::Kill).await);

    done(perform(shell(SERVER)).await);
    await_file("up");
    done(perform(Task::Disk(fails)).await);
    std::fs::write(directory.join("bad"), "").expect("a file");
    await_file("failed");
    let healed = done(perform(Task::Disk(DiskConditions::default())).await);
    assert_eq!(healed["server"]["suffered"], 1, "{healed}");
    assert_eq!(healed["server"]["counts"]["failed_writes"], 1, "{healed}");

    let flip = |files: &str| Task::Damage(Damage::Flip { files: files.to_owned(), bits: 1 });
    refused(perform(flip("*.wal")).await, "no non-empty file matches `*.wal`");
    let damaged = done(perform(flip("l*")).await);
    assert_eq!(damaged["damaged"]["files"][0], "log", "{damaged}");
    assert!(damaged["pid"].is_i64(), "the killed process is reported so that it can be restarted: {damaged}");
}

fn done(answer: Answer) -> Json {
    match answer {
        Answer::Done(seen) => seen,
        other => panic!("not done: {other:?}"),
    }
}

fn refused(answer: Answer, expected: &str) {
    assert!(matches!(&answer, Answer::Cannot(reason) if reason.contains(expected)), "{answer:?}");
}
