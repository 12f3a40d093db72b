//! Links between nodes that only note what they are told.

use std::sync::Mutex as StdMutex;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use tokio::sync::Notify;

use super::*;
use crate::nodes::NodeError;

/// A node that does as it is told, but for one time.
#[derive(Default)]
struct RecordingNode {
    rules: StdMutex<Vec<Rules>>,
    fails_once: AtomicBool,
    /// Whether it waits before it answers, until `go_on`.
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

/// Three nodes, whose addresses for clients are in another network.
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
        prober: Sounder::open(0).await.expect("a socket"),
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

fn grudge(text: &str) -> Grudge {
    text.parse().expect(text)
}

/// Has this grudge hold, without a look at the links, which are none.
async fn impose(links: &AgentLinks, wanted: &Grudge) -> Result<(), LinkError> {
    links.change(|now, _| now.clone_from(wanted)).await.map(drop)
}

fn last(node: &RecordingNode) -> Option<Rules> {
    node.rules.lock().unwrap().last().cloned()
}

#[tokio::test]
async fn a_cut_names_every_address_of_a_node() {
    let (links, nodes) = links().await;
    impose(&links, &grudge("n2:n1")).await.expect("a cut");
    let cut: Vec<IpAddr> = last(&nodes[1]).expect("orders").into_keys().collect();
    assert_eq!(cut, [address(10, 0), address(192, 0)]);
    assert_eq!(last(&nodes[2]), None, "nothing changes there");
}

#[tokio::test]
async fn a_healing_that_a_node_did_not_hear_is_told_again() {
    let (links, nodes) = links().await;
    impose(&links, &grudge("n2:n1;n3:n1")).await.expect("a cut");
    nodes[1].fails_once.store(true, SeqCst);
    assert!(matches!(impose(&links, &Grudge::default()).await, Err(LinkError::Failed(_))));
    assert_ne!(last(&nodes[1]), Some(Rules::new()));
    impose(&links, &Grudge::default()).await.expect("a healed network");
    assert_eq!(last(&nodes[1]), Some(Rules::new()));
    assert_eq!(nodes[2].rules.lock().unwrap().len(), 2, "it knew already");
}

#[tokio::test]
async fn a_cut_that_nobody_waits_for_is_healed_all_the_same() {
    let (links, nodes) = links().await;
    nodes[1].waits.store(true, SeqCst);
    {
        let cut = grudge("n2:n1");
        let abandoned = impose(&links, &cut);
        tokio::pin!(abandoned);
        // Given up as soon as the node has its orders.
        while last(&nodes[1]).is_none() {
            tokio::select! {
                biased;
                done = &mut abandoned => panic!("{done:?}"),
                () = tokio::task::yield_now() => {}
            }
        }
    }
    nodes[1].go_on.notify_one();
    impose(&links, &Grudge::default()).await.expect("a healed network");
    assert_eq!(last(&nodes[1]), Some(Rules::new()));
}

#[tokio::test]
async fn nodes_that_share_their_address_with_clients_are_not_cut() {
    let (mut links, nodes) = links().await;
    Arc::get_mut(&mut links.mesh).expect("ours alone").controller_host = Some(0);
    for refused in ["n2:n1", "n1:n3", "n2:clients"] {
        let refused = impose(&links, &grudge(refused)).await;
        assert!(matches!(refused, Err(LinkError::Cannot(reason)) if reason.contains("machine of n1")));
    }
    impose(&links, &grudge("n2:n3")).await.expect("a cut between others");
    assert_eq!(last(&nodes[1]).expect("orders").len(), 2);
}

#[tokio::test]
async fn what_clients_hear_is_judged_only_where_nodes_can_ask_or_answer() {
    let (mut links, _) = links().await;
    let mesh = Arc::get_mut(&mut links.mesh).expect("ours alone");
    mesh.hosts.truncate(1);
    mesh.clients = vec![ClientLink { known_as: Some(address(192, 8)), probes_controller: false }];
    let counts = || Counts { hosts: vec![Sounding::default()], clients: Sounding::default() };
    let checked =
        |text| mesh.link_evidence(&grudge(text), &counts(), &counts(), &counts()).expect(text).len();
    assert_eq!(checked("n1:clients;clients:n1"), 1, "a node that hears nobody has nothing to answer");
    assert_eq!(checked("clients:n1"), 2);
}
