use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use std::collections::BTreeSet;

use async_trait::async_trait;
use machines::nodes::links::{LinkCheck, LinkConditions};
use machines::nodes::{Answer, Limits, LocalNode, Node, NodeError};

use super::*;
use crate::faults::fake::{FakeTarget, cluster_of, done};
use crate::faults::mechanism::NodeFault;

/// Links that record every change.
#[derive(Default)]
struct FakeLinks {
    imposed: Mutex<Vec<Partition>>,
    link_conditions: Mutex<Vec<LinkConditions>>,
    /// Whether probes contradict the requested state.
    fails_probes: AtomicBool,
}

impl FakeLinks {
    fn imposed(&self) -> Vec<String> {
        self.imposed.lock().unwrap().iter().map(Partition::to_string).collect()
    }
}

#[async_trait]
impl Links for FakeLinks {
    async fn impose(&self, partition: &Partition) -> Result<LinkCheck, LinkError> {
        self.imposed.lock().unwrap().push(partition.clone());
        Ok(LinkCheck { holds: !self.fails_probes.load(SeqCst), evidence: json!({"links": 6}) })
    }

    async fn change_weather(&self, link_conditions: &LinkConditions) -> Result<LinkCheck, LinkError> {
        self.link_conditions.lock().unwrap().push(link_conditions.clone());
        Ok(LinkCheck {
            holds: !self.fails_probes.load(SeqCst),
            evidence: json!({"links": link_conditions.len()}),
        })
    }
}

struct Fixture {
    runner: Arc<FaultRunner>,
    links: Arc<FakeLinks>,
    recorder: Arc<Recorder>,
    dir: tempfile::TempDir,
}

impl Fixture {
    /// Creates three running nodes without faults.
    async fn new() -> Self {
        Fixture::of(|node| Arc::new(node)).await
    }

    /// Like `new`, but wraps each node with `make`.
    async fn of(make: impl Fn(LocalNode) -> Arc<dyn Node>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (cluster, _) = cluster_of(FakeTarget::default(), 3, dir.path(), make);
        cluster.deploy().await.unwrap();
        let recorder = Arc::new(Recorder::create(&dir.path().join("history.jsonl")).unwrap());
        let links = Arc::new(FakeLinks::default());
        let runner = FaultRunner::new(
            cluster,
            Arc::clone(&links) as Arc<dyn Links>,
            Arc::clone(&recorder),
            Arc::default(),
        );
        Fixture { runner: Arc::new(runner), links, recorder, dir }
    }

    /// Starts all faults at once and runs until they end or `enough` returns true.
    async fn run(&self, faults: &[(u64, Fault)], enough: impl Fn() -> bool) {
        let step =
            |(id, (for_ms, fault)): (usize, &(u64, Fault))| Step::new(id as u64, 0, *for_ms, fault.clone());
        let steps = faults.iter().enumerate().map(step).collect();
        let (stop_tx, stop) = watch::channel(false);
        let running = tokio::spawn(Arc::clone(&self.runner).run_schedule(Schedule::new(steps), stop, None));
        let waited = async {
            while !enough() && !running.is_finished() {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), waited).await.expect("the awaited state");
        // The receiver is gone if every step has ended.
        let _ = stop_tx.send(true);
        tokio::time::timeout(Duration::from_secs(20), running)
            .await
            .expect("the runner stops")
            .unwrap()
            .unwrap();
    }

    /// Returns each recorded event as `f action outcome`, with its reason if it has one.
    async fn events(self) -> Vec<(String, String)> {
        self.runner.cluster.teardown().await;
        self.recorder.close().unwrap();
        let text = std::fs::read_to_string(self.dir.path().join("history.jsonl")).unwrap();
        let events = text.lines().map(|line| serde_json::from_str::<Json>(line).unwrap());
        let word = |json: &Json| json.as_str().unwrap_or_default().to_owned();
        let events = events.map(|event| {
            let what = [&event["f"], &event["value"]["action"], &event["outcome"]].map(word).join(" ");
            (what, word(&event["evidence"]["reason"]))
        });
        events.collect()
    }
}

fn cut(partition: &str) -> Fault {
    Fault::Partition { kind: "custom".to_owned(), grudge: Some(partition.parse().unwrap()) }
}

fn on_n1(fault: fn(NodeSelector, Option<Vec<String>>) -> Fault) -> Fault {
    fault(NodeSelector::One, Some(vec!["n1".to_owned()]))
}

fn kill(aim: NodeSelector, nodes: Option<Vec<String>>) -> Fault {
    Fault::Kill { aim, nodes }
}

fn pause(aim: NodeSelector, nodes: Option<Vec<String>>) -> Fault {
    Fault::Pause { aim, nodes }
}

#[tokio::test]
async fn skips_fault_on_stopped_server() {
    let fixture = Fixture::new().await;
    done(&fixture.runner.cluster, "n1", Task::Kill).await.expect("a running server");
    fixture.run(&[(0, on_n1(kill)), (0, on_n1(pause))], || false).await;
    assert!(fixture.runner.active_faults().is_empty());
    let mut events = fixture.events().await;
    events.sort();
    let expected = [
        ("kill install skipped", "none of the nodes has a running server"),
        ("pause install skipped", "all of the servers are down or already paused"),
    ]
    .map(|(what, why)| (what.to_owned(), why.to_owned()));
    assert_eq!(events, expected, "skipped faults are not healed");
}

#[tokio::test]
async fn unconfirmed_partition_is_indeterminate() {
    let fixture = Fixture::new().await;
    fixture.links.fails_probes.store(true, SeqCst);
    fixture.run(&[(0, cut("n1:n2"))], || false).await;
    assert_eq!(fixture.links.imposed(), ["n1:n2", ""], "an indeterminate fault is still healed");
    let events = fixture.events().await;
    let expected = [
        ("partition install indeterminate", "the probe results do not match the partition"),
        ("partition heal indeterminate", "the probe results do not match the partition"),
    ];
    assert_eq!(events, expected.map(|(what, why)| (what.to_owned(), why.to_owned())));
}

#[tokio::test]
async fn stopping_heals_active_faults() {
    let fixture = Fixture::new().await;
    const LONG: u64 = 600_000;
    let faults = [(LONG, cut("n1:n2")), (LONG, on_n1(pause))];
    fixture.run(&faults, || fixture.runner.active_faults().len() == 2).await;
    assert!(fixture.runner.active_faults().is_empty());
    assert_eq!(fixture.links.imposed(), ["n1:n2", ""]);
    let resumed = done(&fixture.runner.cluster, "n1", Task::Resume).await.expect("a running server");
    assert_eq!(resumed["state"], "running");
    let events: BTreeSet<_> = fixture.events().await.into_iter().map(|(what, _)| what).collect();
    let expected = [
        "partition install installed",
        "partition heal healed",
        "pause install installed",
        "pause heal healed",
    ];
    assert_eq!(events, expected.map(str::to_owned).into());
}

#[tokio::test]
async fn no_step_begins_after_stop() {
    let fixture = Fixture::new().await;
    let (stop_tx, stop) = watch::channel(true);
    let steps = vec![Step::new(0, 600_000, 1, cut("n1:n2"))];
    Arc::clone(&fixture.runner).run_schedule(Schedule::new(steps), stop, None).await.unwrap();
    drop(stop_tx);
    assert_eq!(fixture.links.imposed(), [""; 0]);
    assert_eq!(fixture.events().await, []);
}

#[tokio::test]
async fn overlapping_partitions_combine_and_heal_separately() {
    let fixture = Fixture::new().await;
    let partitions = &fixture.runner.partitions;
    let begin = |id, partition: &str| partitions.begin(id, partition.parse().unwrap());
    assert!(matches!(begin(1, "n1:n2").await, Injection::Installed(_)));
    assert!(matches!(begin(2, "n1:n2,n3;n2:n1").await, Injection::Installed(_)));
    assert!(matches!(begin(3, "n1:n3").await, Injection::Skipped(_)), "that link is cut already");
    let healed = partitions.end(1).await;
    assert_eq!(healed.evidence["links_still_cut_by_other_partitions"], 1);
    assert_eq!(partitions.end(2).await.error, None);
    let union = "n1:n2,n3;n2:n1";
    // The link that both had cut stays cut until both are healed.
    assert_eq!(fixture.links.imposed(), ["n1:n2", union, union, ""]);
    let _ = fixture.events().await;
}

#[tokio::test]
async fn resolves_primary_at_injection() {
    let fixture = Fixture::new().await;
    let around = Fault::Partition { kind: "primaries".to_owned(), grudge: None };
    fixture.run(&[(0, around)], || false).await;
    assert_eq!(fixture.links.imposed(), ["n1:n2,n3;n2:n1;n3:n1", ""]);
    let _ = fixture.events().await;
}

#[tokio::test]
async fn heal_all_starts_and_resumes_every_server() {
    let fixture = Fixture::new().await;
    let cluster = &fixture.runner.cluster;
    done(cluster, "n1", Task::Kill).await.expect("a running server");
    done(cluster, "n2", Task::Pause).await.expect("a running server");
    fixture.runner.partitions.begin(7, "n1:n2".parse().unwrap()).await;
    assert_eq!(fixture.runner.heal_all().await, Unhealed::default());
    assert_eq!(fixture.links.imposed(), ["n1:n2", ""]);
    let started = cluster.start("n1").await.unwrap();
    assert_eq!(started["already_running"], true);
    fixture.links.fails_probes.store(true, SeqCst);
    let still = ["links are still blocked after healing", "links are still degraded after healing"];
    assert_eq!(fixture.runner.heal_all().await.ours, still);
    let events: Vec<_> = fixture.events().await.into_iter().map(|(what, _)| what).collect();
    assert_eq!(events, ["heal heal healed", "heal heal indeterminate"]);
}

#[tokio::test]
async fn reports_pause_that_a_kill_ended_early() {
    let fixture = Fixture::new().await;
    let (processes, n1) = (&fixture.runner.processes, ["n1".to_owned()]);
    assert!(matches!(processes.pause(1, &n1).await, Injection::Installed(_)));
    assert!(matches!(processes.pause(2, &n1).await, Injection::Skipped(_)), "it is stopped already");
    assert!(matches!(processes.bring_down(3, &n1, &Task::Kill).await, Injection::Installed(_)));
    assert_eq!(processes.restart(3).await.error, None);
    let resumed = processes.resume(1).await;
    assert_eq!(resumed.evidence["ended_early"][0]["found"], "restarted meanwhile");
    assert!(matches!(processes.pause(4, &n1).await, Injection::Installed(_)));
    assert!(processes.resume(4).await.evidence.get("ended_early").is_none());
}

#[tokio::test]
async fn step_restarts_only_servers_that_it_killed() {
    let fixture = Fixture::new().await;
    let (processes, both) = (&fixture.runner.processes, ["n1".to_owned(), "n2".to_owned()]);
    processes.bring_down(1, &both[..1], &Task::Kill).await;
    processes.bring_down(2, &both, &Task::Kill).await;
    processes.restart(2).await;
    let running = async |node| fixture.runner.cluster.server_state(node).await.unwrap().running;
    assert!(!running("n1").await, "step 1 still holds it down");
    assert!(running("n2").await);
    processes.restart(1).await;
    assert!(running("n1").await);
}

#[tokio::test]
async fn injects_and_heals_node_and_link_faults() {
    let fixture = Fixture::new().await;
    const LONG: u64 = 600_000;
    let n1 = || Some(vec!["n1".to_owned()]);
    let conditions = network::Conditions { duplicate: 0.5, ..network::Conditions::default() };
    let limits = machines::nodes::Limits { more_files: Some(3), ..Limits::default() };
    let faults = [
        (LONG, Fault::Slow { aim: NodeSelector::One, nodes: n1(), share: 0.5 }),
        (
            LONG,
            Fault::Network { kind: "duplicate".to_owned(), aim: NodeSelector::One, nodes: n1(), conditions },
        ),
        (LONG, Fault::Limit { kind: "files".to_owned(), aim: NodeSelector::One, nodes: n1(), limits }),
        (
            LONG,
            Fault::Terminate { aim: NodeSelector::One, nodes: Some(vec!["n2".to_owned()]), grace_ms: 1000 },
        ),
    ];
    fixture.run(&faults, || fixture.runner.active_faults().len() == 4).await;
    let link_conditions = fixture.links.link_conditions.lock().unwrap().clone();
    assert_eq!(
        link_conditions.iter().map(LinkConditions::len).collect::<Vec<_>>(),
        [4, 0],
        "both ways between n1 and two others"
    );
    assert!(fixture.runner.cluster.server_state("n2").await.unwrap().running, "it was started again");
    let events: BTreeSet<_> = fixture.events().await.into_iter().map(|(what, _)| what).collect();
    let expected = ["slow", "network", "limit", "terminate"]
        .into_iter()
        .flat_map(|class| [format!("{class} install installed"), format!("{class} heal healed")]);
    assert_eq!(events, expected.collect());
}

#[tokio::test]
async fn restart_ends_limits_but_not_throttling() {
    let fixture = Fixture::new().await;
    let (runner, n1) = (&fixture.runner, ["n1".to_owned()]);
    let slow = |share| NodeFault::new(Task::Throttle { share }, Task::Throttle { share: 1.0 });
    assert!(matches!(runner.node_faults.begin(1, &n1, slow(0.5)).await, Injection::Installed(_)));
    let second = runner.node_faults.begin(2, &n1, slow(0.1)).await;
    assert!(matches!(second, Injection::Skipped(_)), "healing one would heal both: {second:?}");

    let limits = Limits { more_files: Some(3), ..Limits::default() };
    let limit = NodeFault {
        task: Task::Limit(limits),
        undo: Task::Limit(Limits::default()),
        crash_reason: Some("limited".to_owned()),
        ends_with_server: true,
        needs_server: true,
    };
    runner.processes.bring_down(2, &n1, &Task::Kill).await;
    let without_server = runner.node_faults.begin(3, &n1, limit.clone()).await;
    assert!(matches!(without_server, Injection::Skipped(_)), "{without_server:?}");
    runner.processes.restart(2).await;
    let pid = runner.cluster.server_state("n1").await.unwrap().pid.unwrap();
    let end = |pid| machines::compat::UnexpectedExit { pid, status: "exit code 1".to_owned() };
    assert_eq!(runner.expected_crashes.reason("n1", Some(&end(pid))), None, "the limit was never applied");
    assert!(matches!(runner.node_faults.begin(3, &n1, limit).await, Injection::Installed(_)));
    assert_eq!(runner.expected_crashes.reason("n1", Some(&end(pid))).as_deref(), Some("limited"));
    runner.processes.bring_down(4, &n1, &Task::Kill).await;
    runner.processes.restart(4).await;
    let after = runner.cluster.server_state("n1").await.unwrap().pid.unwrap();
    assert_eq!(
        runner.expected_crashes.reason("n1", Some(&end(after))),
        None,
        "the restarted server has no limit"
    );
    let healed = runner.node_faults.end(3).await;
    assert_eq!(healed.evidence["ended_early"][0]["found"], "restarted meanwhile", "{healed:?}");
    let slowed = runner.node_faults.end(1).await;
    assert_eq!(slowed.evidence["nodes"][0]["pid"], after, "the restarted server was throttled: {slowed:?}");
}

#[tokio::test]
async fn crash_loop_kills_repeatedly_and_ends_with_running_server() {
    let fixture = Fixture::new().await;
    let fault = Fault::CrashLoop { aim: NodeSelector::One, nodes: Some(vec!["n3".to_owned()]), up_ms: 1 };
    let step = Step::new(5, 0, 600, fault);
    let (_calm_down, stop) = watch::channel(false);
    Arc::clone(&fixture.runner).run_schedule(Schedule::new(vec![step]), stop, None).await.unwrap();
    assert!(fixture.runner.cluster.server_state("n3").await.unwrap().running);
    let path = fixture.dir.path().join("history.jsonl");
    let _ = fixture.recorder.close();
    let text = std::fs::read_to_string(path).unwrap();
    let heal: Json = serde_json::from_str(text.lines().last().unwrap()).unwrap();
    assert!(heal["evidence"]["killed_again"].as_u64().unwrap() > 1, "{heal}");
}

#[tokio::test]
async fn faults_wait_for_log_and_recovery_triggers() {
    let fixture = Fixture::new().await;
    let log = fixture.dir.path().join("n1/server.log");
    let step = |id, after, node: &str| {
        let kill = Fault::Kill { aim: NodeSelector::One, nodes: Some(vec![node.to_owned()]) };
        Step { after: Some(after), ..Step::new(id, 0, 20_000, kill) }
    };
    let steps = vec![
        step(0, crate::faults::Trigger::Logged("compacted".to_owned()), "n2"),
        step(1, crate::faults::Trigger::Recovery, "n3"),
    ];
    let (stop_tx, stop) = watch::channel(false);
    let running = tokio::spawn(Arc::clone(&fixture.runner).run_schedule(Schedule::new(steps), stop, None));
    let down = async |node: &str| {
        while fixture.runner.cluster.server_state(node).await.unwrap().running {
            // Repeat both events, because the first ones may occur before the steps begin to wait.
            let mut file = std::fs::OpenOptions::new().append(true).open(&log).unwrap();
            std::io::Write::write_all(&mut file, b"it was compacted\n").unwrap();
            done(&fixture.runner.cluster, "n1", Task::Kill).await;
            fixture.runner.cluster.start("n1").await.unwrap();
        }
    };
    tokio::time::timeout(Duration::from_secs(20), down("n2")).await.expect("the text is seen");
    tokio::time::timeout(Duration::from_secs(20), down("n3")).await.expect("the start is seen");
    let _ = stop_tx.send(true);
    running.await.unwrap().unwrap();
    let _ = fixture.events().await;
}

#[tokio::test]
async fn skips_unsupported_faults_with_a_reason() {
    let fixture = Fixture::new().await;
    let n1 = || Some(vec!["n1".to_owned()]);
    let change = crate::faults::kinds::membership::Change::Remove;
    let faults = [
        (0, Fault::Membership { aim: NodeSelector::One, nodes: n1(), change }),
        (0, Fault::Failpoint { aim: NodeSelector::One, nodes: n1(), point: "there".to_owned() }),
    ];
    fixture.run(&faults, || false).await;
    let events = fixture.events().await;
    for (what, why) in [
        ("membership install skipped", "fake does not support membership changes"),
        ("failpoint install skipped", "fake has no failpoint \"there\""),
    ] {
        assert!(events.contains(&(what.to_owned(), why.to_owned())), "{events:?}");
    }
}

/// A node that fails the first attempt to end throttling.
struct FailsFirstUndo(LocalNode, AtomicBool);

#[async_trait]
impl Node for FailsFirstUndo {
    async fn perform(&self, task: Task) -> Result<Answer, NodeError> {
        if task == (Task::Throttle { share: 1.0 }) && !self.1.swap(true, SeqCst) {
            return Err(NodeError { node: "n1".to_owned(), reason: "not now".to_owned() });
        }
        self.0.perform(task).await
    }
}

#[tokio::test]
async fn heal_all_retries_failed_healing() {
    let fixture = Fixture::of(|node| Arc::new(FailsFirstUndo(node, AtomicBool::new(false)))).await;
    let slow = on_n1(|aim, nodes| Fault::Slow { aim, nodes, share: 0.5 });
    fixture.run(&[(400, slow)], || false).await;
    assert_eq!(fixture.runner.heal_all().await, Unhealed::default());
    let events: Vec<String> = fixture.events().await.into_iter().map(|(what, _)| what).collect();
    assert_eq!(events, ["slow install installed", "slow heal indeterminate", "heal heal healed"]);
}

#[tokio::test]
async fn event_lists_unaffected_nodes_separately() {
    let fixture = Fixture::new().await;
    done(&fixture.runner.cluster, "n2", Task::Kill).await.expect("a running server");
    let all = ["n1", "n2", "n3"].map(str::to_owned).to_vec();
    fixture.run(&[(10, Fault::Kill { aim: NodeSelector::All, nodes: Some(all) })], || false).await;
    fixture.runner.cluster.teardown().await;
    fixture.recorder.close().unwrap();
    let text = std::fs::read_to_string(fixture.dir.path().join("history.jsonl")).unwrap();
    let installed: Json = serde_json::from_str(text.lines().next().unwrap()).unwrap();
    assert_eq!(installed["value"]["nodes"], json!(["n1", "n3"]));
    assert_eq!(installed["value"]["passed_over"], json!(["n2"]));
}
