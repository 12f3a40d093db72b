//! Tests with fake nodes that only record their rules.

use std::sync::Mutex as StdMutex;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use tokio::sync::Notify;

use super::*;
use crate::nodes::NodeError;

/// A node that records its rules, and can fail or block once.
#[derive(Default)]
struct RecordingNode {
    rules: StdMutex<Vec<Rules>>,
    fails_once: AtomicBool,
    /// Whether the next answer waits for `go_on`.
    waits: AtomicBool,
    go_on: Notify,
}

#[async_trait]
impl Node for RecordingNode {
    async fn perform(&self, task: Task) -> Result<Answer, NodeError> {
        let Task::Incoming(rules) = task else { panic!("{task:?}") };
        if self.fails_once.swap(false, SeqCst) {
            return Err(NodeError { node: "n2".to_owned(), reason: "no answer".to_owned() });
        }
        self.rules.lock().unwrap().push(rules);
        if self.waits.swap(false, SeqCst) {
            self.go_on.notified().await;
        }
        Ok(Answer::Done(json!({})))
    }
}

/// Creates three nodes with client addresses in a separate network.
async fn links() -> (AgentLinks, Vec<Arc<RecordingNode>>) {
    let nodes: Vec<Arc<RecordingNode>> = (0..3).map(|_| Arc::default()).collect();
    let host = |(at, node): (usize, &Arc<RecordingNode>)| AgentHost {
        name: format!("n{}", at + 1),
        node: Arc::clone(node) as Arc<dyn Node>,
        peer: address(10, at),
        client: address(192, at),
    };
    let mesh = Mesh {
        hosts: nodes.iter().enumerate().map(host).collect(),
        prober: Arc::new(Prober::open(0).await.expect("a socket")),
        paths: None,
        connections: BTreeMap::new(),
        clients: vec![ClientLink { known_as: Some(address(192, 8)), probes_controller: true }; 3],
        controller_host: None,
        secondary_links: BTreeSet::new(),
    };
    let applied = AppliedState { rules: vec![Some(Rules::new()); 3], ..AppliedState::default() };
    (AgentLinks { mesh: Arc::new(mesh), applied: Arc::new(Mutex::new(applied)) }, nodes)
}

fn address(network: u8, at: usize) -> IpAddr {
    IpAddr::from([network, 0, 0, at as u8 + 1])
}

fn partition(text: &str) -> Partition {
    text.parse().expect(text)
}

/// Applies a partition without probing, since there are no real links.
async fn impose(links: &AgentLinks, wanted: &Partition) -> Result<(), LinkError> {
    links.change(|now, _| now.clone_from(wanted)).await.map(drop)
}

fn last(node: &RecordingNode) -> Option<Rules> {
    node.rules.lock().unwrap().last().cloned()
}

#[tokio::test]
async fn cut_covers_every_address_of_a_node() {
    let (links, nodes) = links().await;
    impose(&links, &partition("n2:n1")).await.expect("a cut");
    let cut: Vec<IpAddr> = last(&nodes[1]).expect("rules").into_keys().collect();
    assert_eq!(cut, [address(10, 0), address(192, 0)]);
    assert_eq!(last(&nodes[2]), None, "n3 is unaffected");
}

#[tokio::test]
async fn resends_rules_after_failed_healing() {
    let (links, nodes) = links().await;
    impose(&links, &partition("n2:n1;n3:n1")).await.expect("a cut");
    nodes[1].fails_once.store(true, SeqCst);
    assert!(matches!(impose(&links, &Partition::default()).await, Err(LinkError::Failed(_))));
    assert_ne!(last(&nodes[1]), Some(Rules::new()));
    impose(&links, &Partition::default()).await.expect("a healed network");
    assert_eq!(last(&nodes[1]), Some(Rules::new()));
    assert_eq!(nodes[2].rules.lock().unwrap().len(), 2, "n3 was already up to date");
}

#[tokio::test]
async fn heals_a_cut_whose_caller_was_cancelled() {
    let (links, nodes) = links().await;
    nodes[1].waits.store(true, SeqCst);
    {
        let cut = partition("n2:n1");
        let abandoned = impose(&links, &cut);
        tokio::pin!(abandoned);
        // Cancel the call as soon as the node has its rules.
        while last(&nodes[1]).is_none() {
            tokio::select! {
                biased;
                done = &mut abandoned => panic!("{done:?}"),
                () = tokio::task::yield_now() => {}
            }
        }
    }
    nodes[1].go_on.notify_one();
    impose(&links, &Partition::default()).await.expect("a healed network");
    assert_eq!(last(&nodes[1]), Some(Rules::new()));
}

#[tokio::test]
async fn rejects_cut_of_node_that_shares_the_clients_address() {
    let (mut links, nodes) = links().await;
    Arc::get_mut(&mut links.mesh).expect("no other reference").controller_host = Some(0);
    for refused in ["n2:n1", "n1:n3", "n2:clients"] {
        let refused = impose(&links, &partition(refused)).await;
        assert!(matches!(refused, Err(LinkError::Cannot(reason)) if reason.contains("machine of n1")));
    }
    impose(&links, &partition("n2:n3")).await.expect("a cut between others");
    assert_eq!(last(&nodes[1]).expect("rules").len(), 2);
}

#[tokio::test]
async fn link_to_clients_is_checked_only_if_observable() {
    let (mut links, _) = links().await;
    let mesh = Arc::get_mut(&mut links.mesh).expect("no other reference");
    mesh.hosts.truncate(1);
    mesh.clients = vec![ClientLink { known_as: Some(address(192, 8)), probes_controller: false }];
    let counts = || Counts { hosts: vec![ProbeResult::default()], clients: ProbeResult::default() };
    let checked =
        |text| mesh.link_evidence(&partition(text), &counts(), &counts(), &counts()).expect(text).len();
    assert_eq!(checked("n1:clients;clients:n1"), 1, "a node that receives no probes sends no replies");
    assert_eq!(checked("clients:n1"), 2);
}

#[tokio::test]
async fn a_connection_proves_a_cut_only_with_a_counted_drop() {
    let (mut links, _) = links().await;
    let mesh = Arc::get_mut(&mut links.mesh).expect("no other reference");
    let path = Path { from: address(10, 0), to: address(10, 1) };
    mesh.connections.insert((0, 1), Admitted { path, port: 6379 });
    // `dropper` has dropped a packet of the other host.
    let counts = |dropper: Option<usize>| {
        let of_host = |at: usize| {
            let from = BTreeMap::from([(address(10, 1 - at), u64::from(dropper == Some(at)))]);
            ProbeResult { dropped: Some(Dropped { from, ..Dropped::default() }), ..ProbeResult::default() }
        };
        Counts { hosts: vec![of_host(0), of_host(1)], clients: ProbeResult::default() }
    };
    let holds = |cut: &Partition, is_answered: bool, dropper| {
        let answered = BTreeMap::from_iter(is_answered.then_some(((0, 1), 100)));
        mesh.connection_evidence(cut, &counts(None), &answered, &counts(dropper))[0].holds()
    };
    assert!(holds(&Partition::default(), true, None));
    assert!(!holds(&Partition::default(), false, None));
    for (cut, receiver) in [(partition("n2:n1"), 1), (partition("n1:n2"), 0)] {
        assert!(holds(&cut, false, Some(receiver)));
        assert!(!holds(&cut, false, Some(1 - receiver)));
        assert!(!holds(&cut, false, None), "a policy can cause silence too");
        assert!(!holds(&cut, true, Some(receiver)));
    }
}
