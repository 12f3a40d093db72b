//! Partition shapes, including those that change while they are active.

use std::collections::BTreeSet;
use std::time::Duration;

use network::{CLIENTS, Partition, client_name};
use rand::Rng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

/// The range of times between two changes of a flapping partition.
const FLAP_MS: std::ops::RangeInclusive<u64> = 50..=600;
/// The maximum number of changes of a flapping partition. More would only add noise.
const MAX_MOVES: usize = 200;

/// The shape of a randomly drawn partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PartitionKind {
    /// Isolates one random node.
    One,
    /// Splits the cluster as evenly as possible.
    Halves,
    /// Separates a minority of random size from the majority.
    Majority,
    /// Lets every node see a different majority (Jepsen's majorities-ring).
    MajoritiesRing,
    /// Splits the cluster into two halves that can both reach one bridge node.
    Bridge,
    /// Separates fewer than a third of the nodes from the rest.
    MinorityThird,
    /// Isolates each node that is primary at injection.
    Primaries,
    /// Puts the node that is primary at injection into a minority with random other nodes.
    PrimaryMinority,
    /// Like [`PartitionKind::PrimaryMinority`], but moves to each newly elected primary without healing
    /// in between.
    Rolling,
    /// Cuts either all incoming or all outgoing links of one node.
    OneWay,
    /// Cuts off and reconnects a minority a few times per second.
    Flapping,
    /// Isolates some nodes one by one, then reconnects them one by one in another order.
    Swizzle,
    /// Cuts one node off from all clients, but not from other nodes.
    Unreachable,
    /// Cuts all clients off from all nodes.
    NoClients,
    /// Cuts one client off from all nodes.
    OneClient,
}

impl PartitionKind {
    /// All shapes, in documentation order.
    pub const ALL: [PartitionKind; 15] = [
        PartitionKind::One,
        PartitionKind::Halves,
        PartitionKind::Majority,
        PartitionKind::MajoritiesRing,
        PartitionKind::Bridge,
        PartitionKind::MinorityThird,
        PartitionKind::Primaries,
        PartitionKind::PrimaryMinority,
        PartitionKind::Rolling,
        PartitionKind::OneWay,
        PartitionKind::Flapping,
        PartitionKind::Swizzle,
        PartitionKind::Unreachable,
        PartitionKind::NoClients,
        PartitionKind::OneClient,
    ];

    /// Returns the name used on the command line and in files.
    pub const fn name(self) -> &'static str {
        match self {
            PartitionKind::One => "one",
            PartitionKind::Halves => "halves",
            PartitionKind::Majority => "majority",
            PartitionKind::MajoritiesRing => "majorities-ring",
            PartitionKind::Bridge => "bridge",
            PartitionKind::MinorityThird => "minority-third",
            PartitionKind::Primaries => "primaries",
            PartitionKind::PrimaryMinority => "primary-minority",
            PartitionKind::Rolling => "rolling",
            PartitionKind::OneWay => "one-way",
            PartitionKind::Flapping => "flapping",
            PartitionKind::Swizzle => "swizzle",
            PartitionKind::Unreachable => "unreachable",
            PartitionKind::NoClients => "no-clients",
            PartitionKind::OneClient => "one-client",
        }
    }

    /// Returns the smallest cluster size at which this shape cuts a link.
    pub const fn min_nodes(self) -> usize {
        match self {
            PartitionKind::MajoritiesRing | PartitionKind::MinorityThird => 4,
            PartitionKind::Bridge
            | PartitionKind::PrimaryMinority
            | PartitionKind::Rolling
            | PartitionKind::Swizzle => 3,
            PartitionKind::Unreachable | PartitionKind::NoClients | PartitionKind::OneClient => 1,
            _ => 2,
        }
    }

    /// Returns whether the links to cut depend on which nodes are primary at injection.
    pub const fn depends_on_primaries(self) -> bool {
        matches!(self, PartitionKind::Primaries | PartitionKind::PrimaryMinority | PartitionKind::Rolling)
    }

    /// Returns whether the shape may be drawn when none was named. Client partitions are excluded
    /// because they cannot make servers disagree.
    pub const fn is_drawn(self) -> bool {
        !matches!(self, PartitionKind::Unreachable | PartitionKind::NoClients | PartitionKind::OneClient)
    }

    /// Looks up a shape by name.
    pub fn named(name: &str) -> Option<Self> {
        PartitionKind::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Draws a partition of this shape for the given nodes and number of clients. Returns `None` for
    /// shapes that depend on the primaries.
    pub fn draw(self, nodes: &[String], clients: u32, rng: &mut ChaCha8Rng) -> Option<Partition> {
        self.draw_beside(nodes, &[], clients, rng)
    }

    /// Like [`draw`](Self::draw), in a cluster that also has the `spared` nodes. They stay on the larger side.
    pub(super) fn draw_beside(
        self,
        nodes: &[String],
        spared: &[String],
        clients: u32,
        rng: &mut ChaCha8Rng,
    ) -> Option<Partition> {
        let mut order: Vec<&str> = nodes.iter().map(String::as_str).collect();
        order.shuffle(rng);
        order.extend(spared.iter().map(String::as_str));
        let n = order.len();
        let sides = |at: usize| {
            let (smaller, larger) = order.split_at(at.min(nodes.len()));
            Partition::between(smaller, larger)
        };
        Some(match self {
            PartitionKind::One => sides(1),
            PartitionKind::Halves => sides(n / 2),
            PartitionKind::Majority => sides(rng.random_range(1..=((n - 1) / 2).max(1))),
            // Strictly fewer than a third, and at least one.
            PartitionKind::MinorityThird => sides(n.div_ceil(3).saturating_sub(1).max(1)),
            PartitionKind::MajoritiesRing => majorities_ring(&order),
            PartitionKind::Bridge => {
                let middle = (n / 2).min(nodes.len());
                Partition::between(&order[..middle], &order[middle + 1..])
            }
            PartitionKind::OneWay => {
                let (one, others) = order.split_at(1);
                if rng.random() { Partition::one_way(one, others) } else { Partition::one_way(others, one) }
            }
            PartitionKind::Flapping => sides(rng.random_range(1..=((n - 1) / 2).max(1))),
            PartitionKind::Swizzle => {
                let count = rng.random_range(2..n).min(nodes.len());
                let some: Vec<String> = order[..count].iter().map(|node| (*node).to_owned()).collect();
                Partition::isolate(&some, &[nodes, spared].concat())
            }
            PartitionKind::Unreachable => Partition::between(&order[..1], &[CLIENTS]),
            PartitionKind::NoClients => Partition::between(&order, &[CLIENTS]),
            PartitionKind::OneClient => {
                let client = client_name(rng.random_range(0..clients.max(1)));
                Partition::between(&order, &[&client])
            }
            PartitionKind::Primaries | PartitionKind::PrimaryMinority | PartitionKind::Rolling => {
                return None;
            }
        })
    }
}

/// Connects each node to just enough of its nearest neighbours on a ring to form a majority.
fn majorities_ring(order: &[&str]) -> Partition {
    let n = order.len();
    let majority = n / 2 + 1;
    let mut partition = Partition::default();
    for (i, node) in order.iter().enumerate() {
        // Keep equally many neighbours on each side, or one more on the right if the majority is even.
        let start = i + n - (majority - 1) / 2;
        let kept: BTreeSet<&str> = (0..majority).map(|k| order[(start + k) % n]).collect();
        let refused = order.iter().filter(|other| !kept.contains(*other)).map(|o| (*o).to_owned());
        partition.0.insert((*node).to_owned(), refused.collect());
    }
    partition
}

/// Returns the successive states of a partition, each with its time since injection. Most shapes have
/// only the initial state.
pub fn moves(
    kind: &str,
    whole: &Partition,
    lasts: Duration,
    rng: &mut ChaCha8Rng,
) -> Vec<(Duration, Partition)> {
    match PartitionKind::named(kind) {
        Some(PartitionKind::Flapping) => {
            let mut moves = vec![(Duration::ZERO, whole.clone())];
            let mut at = Duration::ZERO;
            while moves.len() < MAX_MOVES {
                at += Duration::from_millis(rng.random_range(FLAP_MS));
                if at >= lasts {
                    break;
                }
                let cut = moves.len() % 2 == 0;
                moves.push((at, if cut { whole.clone() } else { Partition::default() }));
            }
            moves
        }
        Some(PartitionKind::Swizzle) => swizzle(whole, lasts, rng),
        _ => vec![(Duration::ZERO, whole.clone())],
    }
}

/// Isolates nodes one by one and reconnects them in another order, like FoundationDB's
/// "swizzle-clogging".
fn swizzle(whole: &Partition, lasts: Duration, rng: &mut ChaCha8Rng) -> Vec<(Duration, Partition)> {
    let nodes: Vec<String> = whole.0.keys().cloned().collect();
    let mut cut = whole.smaller_side();
    let steps = u32::try_from(cut.len()).unwrap_or(1).max(1);
    // Cut during the first half and reconnect during the second. Healing reconnects the last node.
    let step = lasts / (2 * steps);
    let mut moves = Vec::new();
    cut.shuffle(rng);
    for count in 1..=steps {
        moves.push((step * (count - 1), Partition::isolate(&cut[..count as usize], &nodes)));
    }
    cut.shuffle(rng);
    for count in 1..steps {
        moves.push((step * (steps + count - 1), Partition::isolate(&cut[count as usize..], &nodes)));
    }
    moves
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    /// Counts, for each node, the nodes that it reaches in both directions, including itself.
    fn reachable_counts(partition: &Partition, nodes: &[String]) -> Vec<usize> {
        let blocked: BTreeSet<(&str, &str)> = partition.blocked().collect();
        let receives = |a: &String, b: &String| !blocked.contains(&(b.as_str(), a.as_str()));
        nodes
            .iter()
            .map(|a| nodes.iter().filter(|b| a == *b || (receives(a, b) && receives(b, a))).count())
            .collect()
    }

    fn nodes(n: usize) -> Vec<String> {
        (1..=n).map(|i| format!("n{i}")).collect()
    }

    #[test]
    fn shapes_have_the_expected_sides() {
        for seed in 0..50 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            for n in 2..9 {
                let nodes = nodes(n);
                let mut sorted = |kind: PartitionKind| {
                    let mut sizes = reachable_counts(&kind.draw(&nodes, 4, &mut rng).unwrap(), &nodes);
                    sizes.sort_unstable();
                    sizes
                };
                assert_eq!(sorted(PartitionKind::One)[0], 1);
                let halves = sorted(PartitionKind::Halves);
                assert_eq!((halves[0], halves[n - 1]), (n / 2, n - n / 2));
                assert!(sorted(PartitionKind::Majority)[n - 1] >= n.div_ceil(2));
                if n >= 4 {
                    let ring = sorted(PartitionKind::MajoritiesRing);
                    assert!(ring[0] >= 2 && ring[n - 1] <= n / 2 + 1, "{ring:?} of {n}");
                    let third = sorted(PartitionKind::MinorityThird);
                    assert!(third[0] * 3 < n || third[0] == 1);
                }
                if n >= 3 {
                    assert_eq!(sorted(PartitionKind::Bridge)[n - 1], n, "the bridge reaches all nodes");
                }
            }
        }
    }

    #[test]
    fn a_spared_node_keeps_a_majority_and_does_not_link_both_sides() {
        let shapes = PartitionKind::ALL.into_iter().filter(|it| it.is_drawn() && !it.depends_on_primaries());
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for shape in shapes.filter(|it| *it != PartitionKind::MajoritiesRing) {
            for (size, free) in [(3, 2), (5, 4), (5, 2), (7, 3)] {
                let all = nodes(size);
                let (nodes, spared) = all.split_at(free);
                for _ in (0..20).filter(|_| free >= shape.min_nodes()) {
                    let partition = shape.draw_beside(nodes, spared, 1, &mut rng).unwrap();
                    let reached = reachable_counts(&partition, &all);
                    let (of_nodes, of_spared) = reached.split_at(free);
                    let has_minority = of_nodes.iter().any(|count| count * 2 < size);
                    assert!(has_minority || shape == PartitionKind::Bridge, "{shape:?}: {partition}");
                    let keeps_majority = of_spared.iter().all(|count| count * 2 > size);
                    assert!(keeps_majority || shape == PartitionKind::Swizzle, "{shape:?}: {partition}");
                }
            }
        }
    }

    #[test]
    fn odd_ring_is_symmetric_and_gives_each_node_a_majority() {
        let nodes = nodes(5);
        let order: Vec<&str> = nodes.iter().map(String::as_str).collect();
        assert_eq!(reachable_counts(&majorities_ring(&order), &nodes), [3, 3, 3, 3, 3]);
        assert_eq!(majorities_ring(&order).to_string(), "n1:n3,n4;n2:n4,n5;n3:n1,n5;n4:n1,n2;n5:n2,n3");
    }

    #[test]
    fn one_way_cuts_one_direction() {
        let nodes = nodes(5);
        for seed in 0..20 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let partition = PartitionKind::OneWay.draw(&nodes, 4, &mut rng).unwrap();
            let blocked: BTreeSet<_> = partition.blocked().collect();
            assert_eq!(blocked.len(), 4);
            assert!(blocked.iter().all(|(a, b)| !blocked.contains(&(b, a))));
        }
    }

    #[test]
    fn one_client_is_cut_off_from_every_node() {
        let nodes = nodes(3);
        let mut seen = BTreeSet::new();
        for seed in 0..50 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let partition = PartitionKind::OneClient.draw(&nodes, 4, &mut rng).unwrap();
            assert_eq!(partition.blocked().count(), 6);
            let lone = partition.lone_clients().unwrap();
            assert_eq!(lone.len(), 1);
            seen.extend(lone);
        }
        assert_eq!(seen, (0..4).collect());
    }

    #[test]
    fn swizzle_cuts_and_reconnects_one_node_at_a_time() {
        let nodes = nodes(5);
        for seed in 0..50 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let whole = PartitionKind::Swizzle.draw(&nodes, 4, &mut rng).unwrap();
            let moves = moves("swizzle", &whole, Duration::from_secs(4), &mut rng);
            let cut: Vec<usize> = moves.iter().map(|(_, partition)| partition.smaller_side().len()).collect();
            let max = *cut.iter().max().unwrap();
            assert_eq!(cut[0], 1);
            assert_eq!(cut.len(), 2 * max - 1, "{cut:?}");
            assert_eq!(&moves[max - 1].1, &whole);
            assert!(
                moves.is_sorted_by_key(|(at, _)| *at) && moves.last().unwrap().0 < Duration::from_secs(4)
            );
        }
    }

    #[test]
    fn flapping_alternates_between_cut_and_open() {
        let whole: Partition = "n1:n2;n2:n1".parse().unwrap();
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let moves = moves("flapping", &whole, Duration::from_secs(5), &mut rng);
        assert!(moves.len() > 5);
        for (at, (_, partition)) in moves.iter().enumerate() {
            assert_eq!(partition.is_empty(), at % 2 == 1);
        }
    }
}
