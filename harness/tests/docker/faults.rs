//! Tests faults in containers and their evidence.

use harness::net::Partition;
use harness::nodes::{Answer, Cluster, Task};
use serde_json::Value as Json;

use crate::controller::{Controller, Deployment};
use crate::engine::resources;

pub fn cluster() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let run = Controller::start("faults", dir.path(), 3, None).ready();
    let pid = run.pid();
    let (succeeded, errors) = run.finish();
    assert!(succeeded, "{errors}");
    assert!(resources(pid).is_none(), "the run has ended");
    for node in ["n1", "n2", "n3"] {
        let log = dir.path().join(node).join("server.log");
        assert!(std::fs::metadata(log).is_ok_and(|log| log.len() > 0), "{node} has left no log");
        let data = dir.path().join(node).join("data");
        assert!(
            std::fs::read_dir(data).is_ok_and(|mut data| data.next().is_some()),
            "{node} has left no data"
        );
    }
}

/// Injects and heals a kill, a pause and several partitions.
pub fn run(deployment: Deployment) {
    let Deployment { runtime, cluster, links, teardown } = deployment;
    runtime.block_on(async {
        let killed = done(&cluster, "n1", Task::Kill).await;
        assert_eq!(killed["reaped"], "killed by SIGKILL");
        assert!(!cluster.server_state("n1").await.unwrap().running);
        let started = cluster.start("n1").await.unwrap();
        assert_ne!(started["pid"], killed["pid"]);

        assert_eq!(done(&cluster, "n2", Task::Pause).await["state"], "stopped");
        assert!(cluster.server_state("n2").await.unwrap().stopped);
        let n2 = &cluster.addresses()[1];
        cluster.target().status(n2).await.expect_err("a stopped server does not answer");
        assert_eq!(done(&cluster, "n2", Task::Resume).await["state"], "running");
        cluster.target().status(n2).await.expect("a resumed server answers");

        let cuts = ["n1:n2,n3;n2:n1;n3:n1", "n1:clients;clients:n1", "n3:n2"];
        let cuts = cuts.map(|cut| cut.parse().expect("a partition"));
        for partition in cuts.into_iter().chain([Partition::default()]) {
            let found = links.impose(&partition).await.expect("links that can be cut");
            assert!(found.holds, "{partition:?}: {}", found.evidence);
        }
        cluster.teardown().await;
        teardown.close().await.expect("nothing is left");
    });
}

async fn done(cluster: &Cluster, node: &str, task: Task) -> Json {
    match cluster.perform(node, task).await.expect("a node that answers") {
        Answer::Done(seen) => seen,
        other => panic!("{node}: {other:?}"),
    }
}
