//! Tests the tasks that agents perform for a controller.

use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::Arc;

use harness::agent::AgentNode;
use harness::backend::agents::{AgentHandle, Agents};
use harness::backend::{AgentHost, AgentLinks, LinkError, Links, Teardown};
use harness::net::{Conditions, Delay, Distribution, Loss, Partition};
use harness::nodes::cluster::NodeHandle;
use harness::nodes::{Answer, Cluster, Limits, Node, Task};
use targets::{NodeAddress, ProcessSpec, Program, TargetOptions};

use crate::Skip;
use crate::machines::{Machines, pipe, program, runtime};

const NAMES: [&str; 3] = ["n1", "n2", "n3"];

/// Deploys a cluster on agents, injects network and process faults, and tears it down.
pub fn cluster() -> Result<(), Skip> {
    let machines = Machines::new(NAMES.len());
    runtime().block_on(async {
        let (mut handles, mut hosts, mut agents) = (Vec::new(), Vec::new(), Vec::new());
        for (at, name) in NAMES.into_iter().enumerate() {
            let (node, _) = machines.node(at, name).await;
            let node = Arc::new(node);
            let machine = machines.network.node(at);
            let (peer, client) = (machine.peer_addr().into(), machine.ctl_addr().into());
            let dir = machines.dir.path().join("here").join(name);
            let address = NodeAddress { name: name.into(), peer, client, log: None };
            handles.push(NodeHandle {
                bound: address.clone(),
                address,
                data_dir: node.hello().dir.join("data"),
                log: dir.join("server.log"),
                node: Arc::clone(&node) as Arc<dyn Node>,
            });
            hosts.push(AgentHost {
                name: name.to_owned(),
                node: Arc::clone(&node) as Arc<dyn Node>,
                peer,
                client,
            });
            agents.push(AgentHandle { node, dir });
        }
        let target = targets::all().into_iter().find(|target| target.name() == "raft-kv").expect("raft-kv");
        let cluster = Cluster::new(target, TargetOptions::default(), handles);
        cluster.deploy().await.expect("a cluster that serves");
        let links = AgentLinks::open(hosts).await.expect("links");

        partitions(&links).await;
        link_conditions(&links).await;
        processes(&cluster).await;

        cluster.teardown().await;
        assert!(machines.crashes.lock().unwrap().is_empty(), "{:?}", machines.crashes);
        Box::new(Agents(agents)).close().await.expect("clean machines");
    });
    for name in NAMES {
        assert!(!machines.agent_dir(name).exists(), "the directory of {name} still exists");
        let log = std::fs::read_to_string(machines.dir.path().join("here").join(name).join("server.log"));
        assert!(!log.expect("a log that was fetched").is_empty());
        let data = machines.dir.path().join("here").join(name).join("data");
        assert!(data.read_dir().expect("data that was fetched").next().is_some());
    }
    Ok(())
}

async fn partitions(links: &AgentLinks) {
    // Each partition, with the number of the 12 directed links that it cuts.
    for (partition, cut) in [
        ("n1:n2,n3;n2:n1;n3:n1", 4),
        ("n1:n2", 1),
        ("n1:clients", 1),
        ("clients:n2", 1),
        ("n3:clients,n1;clients:n3", 3),
    ] {
        let check = links.impose(&partition.parse::<Partition>().unwrap()).await.expect(partition);
        assert!(check.holds, "{partition}: {}", check.evidence);
        assert_eq!(check.evidence["not_arrived"], cut, "{partition}: {}", check.evidence);
        assert_eq!(check.evidence["reached"], 12 - cut, "{partition}: {}", check.evidence);
        assert!(check.evidence["frames_dropped_so_far"].as_u64() > Some(0), "{}", check.evidence);
    }
    let healed = links.impose(&Partition::default()).await.expect("a healed network");
    assert!(healed.holds && healed.evidence["reached"] == 12, "{}", healed.evidence);
    let unknown = links.impose(&"n1:n9".parse().unwrap()).await;
    assert!(matches!(unknown, Err(LinkError::Cannot(reason)) if reason.contains("n9")));
}

/// Applies delay, loss and tampering, also combined with a partition.
async fn link_conditions(links: &AgentLinks) {
    let delay = Delay { mean_us: 20_000, jitter_us: 1000, distribution: Distribution::Uniform };
    let slow = Conditions { delay: Some(delay), ..Conditions::default() };
    let lossy = Conditions { loss: Some(Loss { share: 0.3, burst: 0.0 }), ..Conditions::default() };
    let tampering = Conditions { tamper: 0.5, rate_kbit: Some(100_000), ..Conditions::default() };
    let link = |from: &str, to: &str, conditions| ((from.to_owned(), to.to_owned()), conditions);
    let link_conditions = [link("n1", "n2", slow), link("n2", "n3", lossy), link("clients", "n3", tampering)];
    let check = match links.change_weather(&link_conditions.into()).await {
        Err(LinkError::Cannot(reason)) => {
            return println!("  link conditions are not supported here: {reason}");
        }
        check => check.expect("link conditions"),
    };
    assert!(check.holds, "{}", check.evidence);
    let seen = |what: &str| check.evidence["seen"][what].as_u64().unwrap_or(0);
    assert!(seen("late") > 0 && seen("lost") > 0 && seen("damaged") > 0, "{}", check.evidence);
    // Only one direction of the round trip is delayed.
    let round_trip = check.evidence["slowest_round_trip_us"].as_u64();
    assert!(round_trip >= Some(19_000), "{}", check.evidence);
    let cut = links.impose(&"n2:n1".parse().unwrap()).await.expect("a cut of a degraded link");
    assert!(cut.holds, "{}", cut.evidence);
    assert!(links.impose(&Partition::default()).await.expect("no cut").holds);

    let twice = Conditions { duplicate: 0.5, ..Conditions::default() };
    let refused = links.change_weather(&[link("n1", "n2", twice)].into()).await;
    assert!(matches!(refused, Err(LinkError::Cannot(reason)) if reason.contains("duplication")));
    let healed = links.change_weather(&Default::default()).await.expect("healed links");
    assert!(healed.holds && healed.evidence["reached"] == 12, "{}", healed.evidence);
}

async fn processes(cluster: &Cluster) {
    let done = async |task: Task| match cluster.perform("n2", task).await.expect("a node that answers") {
        Answer::Done(seen) => seen,
        other => panic!("{other:?}"),
    };
    assert_eq!(done(Task::Pause).await["state"], "stopped");
    assert!(cluster.server_state("n2").await.unwrap().stopped);
    assert_eq!(done(Task::Resume).await["state"], "running");
    assert!(done(Task::Throttle { share: 0.3 }).await["seen_running"].as_f64() < Some(1.0));
    done(Task::Throttle { share: 1.0 }).await;
    done(Task::Limit(Limits { more_files: Some(100), ..Limits::default() })).await;
    assert_eq!(done(Task::Kill).await["reaped"], "killed by SIGKILL");
    assert!(matches!(cluster.perform("n2", Task::Kill).await, Ok(Answer::Nothing(_))));
    assert!(cluster.start("n2").await.expect("a server that comes back")["answers_after_ms"].is_number());
}

/// Tasks run in request order, because a caller may send one without awaiting the previous one.
pub fn order() -> Result<(), Skip> {
    let machines = Machines::new(1);
    runtime().block_on(async {
        let (node, _child) = machines.node(0, "n1").await;
        for _ in 0..25 {
            let sleep = ProcessSpec::new(Program::Path("/bin/sleep".into()), vec!["600".to_owned()]);
            let (started, killed) = tokio::join!(node.perform(Task::Start(sleep)), node.perform(Task::Kill));
            assert!(matches!(started, Ok(Answer::Done(_))), "{started:?}");
            assert!(matches!(killed, Ok(Answer::Done(_))), "{killed:?}");
        }
        node.shut_down().await.expect("a clean machine");
    });
    Ok(())
}

/// An unprivileged agent runs servers and explains why it cannot cut links.
pub fn without_privileges() -> Result<(), Skip> {
    let machines = Machines::new(1);
    let open = std::os::unix::fs::PermissionsExt::from_mode(0o777);
    std::fs::set_permissions(machines.dir.path(), open).expect("new permissions");
    let copy = machines.dir.path().join("stormglass");
    std::fs::copy(program(), &copy).expect("a world-readable copy");
    runtime().block_on(async {
        let mut command = Command::new(&copy);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        command.args(["agent", "--name", "n1", "--dir"]).arg(machines.agent_dir("n1"));
        // This unprivileged uid needs no entry in /etc/passwd. It does not exist in a rootless sandbox,
        // which has only one user.
        command.uid(64_321).gid(64_321);
        let Ok(mut child) = command.spawn() else {
            return Err(Skip("cannot switch to another user".to_owned()));
        };
        let node =
            AgentNode::connect(pipe(&mut child), "n1", machines.on_crash()).await.expect("a handshake");
        let sleep = ProcessSpec::new(Program::Path("/bin/sleep".into()), vec!["600".to_owned()]);
        assert!(matches!(node.perform(Task::Start(sleep)).await, Ok(Answer::Done(_))));
        let cut = harness::nodes::Incoming { cut: true, ..Default::default() };
        let incoming = Task::Incoming([("10.0.0.9".parse().unwrap(), cut)].into());
        match node.perform(incoming).await.expect("an answer") {
            Answer::Cannot(reason) => assert!(reason.contains("needs root"), "{reason}"),
            other => panic!("{other:?}"),
        }
        assert!(matches!(node.perform(Task::Incoming(Default::default())).await, Ok(Answer::Done(_))));
        node.shut_down().await.expect("a clean machine");
        assert!(!machines.agent_dir("n1").exists());
        Ok(())
    })
}
