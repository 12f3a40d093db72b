//! Resolves the parts of a fault that depend on the state of the cluster at injection.

use std::collections::BTreeSet;
use std::time::Duration;

use machines::nodes::Cluster;
use network::Partition;
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use crate::faults::fault::Fault;
use crate::faults::kinds::network::has_only_clients;
use crate::faults::place::cut_off;
use crate::faults::schedule::Step;
use crate::faults::selector::NodeSelector;
use crate::faults::shape::PartitionKind;

/// How often the cluster is polled for a new primary.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A server counts as recovering for this long after its start.
const RECOVERY_WINDOW: Duration = Duration::from_secs(2);

/// A node's claim to be primary. The latest term sorts first, because an isolated primary may still
/// claim an older one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Claim {
    term: std::cmp::Reverse<Option<u64>>,
    name: String,
}

/// Returns the current claims, latest term first.
pub(super) async fn claims(cluster: &Cluster) -> BTreeSet<Claim> {
    let statuses = cluster.statuses().await.into_iter();
    let claims = statuses.filter_map(|(name, status)| {
        let status = status.ok().filter(|status| status.primary)?;
        Some(Claim { term: std::cmp::Reverse(status.term), name })
    });
    claims.collect()
}

/// Waits for a claim that is not in `before` and returns the node's name.
pub(super) async fn new_primary(cluster: &Cluster, before: &BTreeSet<Claim>) -> String {
    loop {
        if let Some(claim) = claims(cluster).await.difference(before).next() {
            return claim.name.clone();
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Fills in the nodes or links of a fault. They are empty if no node matches.
pub(super) async fn resolve(cluster: &Cluster, step: &Step, fault: Fault) -> Fault {
    let isolated = step.among.as_ref().and_then(|place| place.isolated);
    let fronts = cluster.adapter().inspection().fronts();
    match fault {
        // The connections of the clients reach the primary only through these.
        Fault::Network { nodes: None, .. }
            if !fronts.is_empty() && fault.selector() == Some(NodeSelector::Primaries) =>
        {
            fault.on(fronts)
        }
        Fault::Partition { kind, grudge: None } if let Some(selector) = isolated => {
            let selected = select(cluster, step, selector).await;
            Fault::Partition { kind, grudge: Some(cut_off(&selected, cluster.names())) }
        }
        Fault::Partition { kind, grudge: None } => {
            let primaries = select(cluster, step, NodeSelector::Primaries).await;
            let names = candidates(cluster, step);
            let partition = partition_around(&primaries, names, spared(step), &kind, step.id, &[]);
            Fault::Partition { kind, grudge: Some(partition) }
        }
        fault => match (fault.selector(), fault.nodes()) {
            (Some(selector), None) => fault.on(select(cluster, step, selector).await),
            (Some(selector), Some(clients))
                if selector.is_resolved_at_injection() && has_only_clients(clients) =>
            {
                let mut ends = select(cluster, step, selector).await;
                if !ends.is_empty() {
                    ends.extend_from_slice(clients);
                }
                fault.on(ends)
            }
            _ => fault,
        },
    }
}

/// Returns the nodes for a selector that is resolved at injection.
pub(super) async fn select(cluster: &Cluster, step: &Step, selector: NodeSelector) -> Vec<String> {
    let candidates = candidates(cluster, step);
    let mut nodes = match selector {
        NodeSelector::Recovering => cluster.just_started(RECOVERY_WINDOW),
        _ => selected(selector, primaries(cluster).await, candidates),
    };
    nodes.retain(|node| candidates.contains(node));
    nodes
}

/// Returns the nodes that the step's fault may affect.
pub(super) fn candidates<'a>(cluster: &'a Cluster, step: &'a Step) -> &'a [String] {
    step.among.as_ref().map_or(cluster.names(), |place| &place.nodes)
}

/// Returns the nodes that stay on the larger side of the step's partition.
pub(super) fn spared(step: &Step) -> &[String] {
    step.among.as_ref().map_or(&[], |place| &place.spared)
}

pub(super) async fn primaries(cluster: &Cluster) -> Vec<String> {
    claims(cluster).await.into_iter().map(|claim| claim.name).collect()
}

fn selected(selector: NodeSelector, primaries: Vec<String>, names: &[String]) -> Vec<String> {
    match selector {
        // Without a known primary, any unresponsive node could be the primary.
        NodeSelector::Followers if primaries.is_empty() => Vec::new(),
        NodeSelector::Followers => names.iter().filter(|name| !primaries.contains(name)).cloned().collect(),
        _ => primaries,
    }
}

/// Builds a partition around the primaries. `turn` seeds the choice of the other nodes in the minority,
/// and nodes in `avoided` are chosen last. The `spared` nodes stay on the other side.
pub(super) fn partition_around(
    primaries: &[String],
    names: &[String],
    spared: &[String],
    kind: &str,
    turn: u64,
    avoided: &[String],
) -> Partition {
    match PartitionKind::named(kind) {
        Some(PartitionKind::PrimaryMinority | PartitionKind::Rolling) => {
            let mut order = names.to_vec();
            // `turn` derives from the step id, so a replay chooses the same nodes.
            order.shuffle(&mut ChaCha8Rng::seed_from_u64(turn));
            order.sort_by_key(|name| avoided.contains(name));
            let size = (names.len() + spared.len()).saturating_sub(1) / 2;
            if size > names.len() && !primaries.is_empty() {
                return cut_off(names, &[names, spared].concat());
            }
            order.extend_from_slice(spared);
            // Only the latest primary counts. Primaries of older terms are treated as ordinary nodes.
            Partition::minority_around(primaries.get(..1).unwrap_or_default(), &order)
        }
        _ => Partition::isolate(primaries, &[names, spared].concat()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn a_primary_is_cut_off_from_spared_nodes_too() {
        let all = Vec::from_iter((1..=9).map(|i| format!("n{i}")));
        for (kind, free, cut) in [("primaries", 2, 1), ("rolling", 8, 4), ("primary-minority", 3, 3)] {
            let (nodes, spared) = all.split_at(free);
            let partition = partition_around(&nodes[..1], nodes, spared, kind, 0, &[]);
            let minority = partition.smaller_side();
            assert_eq!(partition, cut_off(&minority, &all), "{kind}");
            assert_eq!((minority.len(), &minority[0]), (cut, &nodes[0]), "{kind}");
            assert!(minority.iter().all(|node| nodes.contains(node)), "{kind}");
        }
    }

    #[test]
    fn selects_no_followers_without_a_primary() {
        let all = names(&["n1", "n2", "n3"]);
        assert!(selected(NodeSelector::Followers, Vec::new(), &all).is_empty());
        assert_eq!(selected(NodeSelector::Followers, names(&["n2"]), &all), ["n1", "n3"]);
        assert_eq!(selected(NodeSelector::Primaries, names(&["n2"]), &all), ["n2"]);
    }

    #[test]
    fn minority_has_latest_primary_and_avoids_the_last_minority() {
        let all = names(&["n1", "n2", "n3", "n4", "n5"]);
        for turn in 0..20 {
            let partition =
                partition_around(&names(&["n3", "n1"]), &all, &[], "rolling", turn, &names(&["n1", "n2"]));
            let side = partition.smaller_side();
            assert_eq!(side.len(), 2);
            assert!(side.contains(&"n3".to_owned()), "{side:?}");
            assert!(!side.contains(&"n1".to_owned()) && !side.contains(&"n2".to_owned()), "{side:?}");
        }
    }
}
