//! Shapes of partitions, and those that change while they last.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::Rng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::grudge::{CLIENTS, Grudge, client_name};

/// The shortest and the longest time that a flapping partition stays as it is, ms.
const FLAP_MS: std::ops::RangeInclusive<u64> = 50..=600;
/// More moves than this would be noise.
const MAX_MOVES: usize = 200;

/// Shapes of partitions that are drawn from the seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PartitionKind {
    /// One random node against all others.
    One,
    /// Two sides as equal as can be.
    Halves,
    /// A majority against a minority of random size.
    Majority,
    /// Every node sees a majority, no two the same one (Jepsen's majorities-ring).
    MajoritiesRing,
    /// Two halves that one node still joins.
    Bridge,
    /// Fewer than a third of the nodes against the others.
    MinorityThird,
    /// Each primary alone, chosen when the fault begins.
    Primaries,
    /// The primaries in a minority with random company, chosen when the fault begins.
    PrimaryMinority,
    /// As [`PartitionKind::PrimaryMinority`], and whenever the others have elected another
    /// primary, the cut moves to it, without a moment of peace.
    Rolling,
    /// One node hears nobody, or nobody hears it: one direction only.
    OneWay,
    /// A minority that is cut off and joined again several times a second or so.
    Flapping,
    /// Some nodes are cut off one by one, and joined again one by one in another order.
    Swizzle,
    /// One node that clients do not reach, while the others do.
    Unreachable,
    /// No client reaches any node.
    NoClients,
    /// One client reaches no node, while the others do.
    OneClient,
}

impl PartitionKind {
    /// All kinds, in the order of documentation.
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

    /// The name on the command line and in files.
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

    /// The fewest nodes with which this shape cuts anything.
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

    /// Whether it is known only when the fault begins.
    pub const fn depends_on_primaries(self) -> bool {
        matches!(self, PartitionKind::Primaries | PartitionKind::PrimaryMinority | PartitionKind::Rolling)
    }

    /// Whether it is drawn where no shape was named. The others make clients wait, not servers quarrel.
    pub const fn is_drawn(self) -> bool {
        !matches!(self, PartitionKind::Unreachable | PartitionKind::NoClients | PartitionKind::OneClient)
    }

    /// The kind of this name.
    pub fn named(name: &str) -> Option<Self> {
        PartitionKind::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// The grudge of this shape between these nodes and so many clients, drawn from `rng`; `None` for
    /// those that depend on who is primary, which is known only when the fault begins.
    pub fn draw(self, nodes: &[String], clients: u32, rng: &mut ChaCha8Rng) -> Option<Grudge> {
        let mut order: Vec<&str> = nodes.iter().map(String::as_str).collect();
        order.shuffle(rng);
        let n = order.len();
        let sides = |at: usize| Grudge::between(&order[..at], &order[at..]);
        Some(match self {
            PartitionKind::One => sides(1),
            PartitionKind::Halves => sides(n / 2),
            PartitionKind::Majority => sides(rng.random_range(1..=((n - 1) / 2).max(1))),
            // Strictly fewer than a third, and at least one.
            PartitionKind::MinorityThird => sides(n.div_ceil(3).saturating_sub(1).max(1)),
            PartitionKind::MajoritiesRing => majorities_ring(&order),
            PartitionKind::Bridge => {
                let middle = n / 2;
                Grudge::between(&order[..middle], &order[middle + 1..])
            }
            PartitionKind::OneWay => {
                let (one, others) = order.split_at(1);
                if rng.random() { Grudge::deaf(one, others) } else { Grudge::deaf(others, one) }
            }
            PartitionKind::Flapping => sides(rng.random_range(1..=((n - 1) / 2).max(1))),
            PartitionKind::Swizzle => {
                let some: Vec<String> =
                    order[..rng.random_range(2..n)].iter().map(|node| (*node).to_owned()).collect();
                Grudge::isolate(&some, nodes)
            }
            PartitionKind::Unreachable => Grudge::between(&order[..1], &[CLIENTS]),
            PartitionKind::NoClients => Grudge::between(&order, &[CLIENTS]),
            PartitionKind::OneClient => {
                let client = client_name(rng.random_range(0..clients.max(1)));
                Grudge::between(&order, &[&client])
            }
            PartitionKind::Primaries | PartitionKind::PrimaryMinority | PartitionKind::Rolling => {
                return None;
            }
        })
    }
}

/// Each node keeps the nodes nearest to it on a ring, just enough for a majority.
fn majorities_ring(order: &[&str]) -> Grudge {
    let n = order.len();
    let majority = n / 2 + 1;
    let mut grudge = Grudge::default();
    for (i, node) in order.iter().enumerate() {
        // As many to the left as to the right; with an even majority one more to the right.
        let start = i + n - (majority - 1) / 2;
        let kept: BTreeSet<&str> = (0..majority).map(|k| order[(start + k) % n]).collect();
        let refused = order.iter().filter(|other| !kept.contains(*other)).map(|o| (*o).to_owned());
        grudge.0.insert((*node).to_owned(), refused.collect());
    }
    grudge
}

/// How a partition of this kind changes while it lasts: what is cut from when on, counted from its
/// beginning. The first is what it begins with; most kinds have no other.
pub fn moves(kind: &str, whole: &Grudge, lasts: Duration, rng: &mut ChaCha8Rng) -> Vec<(Duration, Grudge)> {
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
                moves.push((at, if cut { whole.clone() } else { Grudge::default() }));
            }
            moves
        }
        Some(PartitionKind::Swizzle) => swizzle(whole, lasts, rng),
        _ => vec![(Duration::ZERO, whole.clone())],
    }
}

/// After FoundationDB's "swizzle-clogging": some nodes lose their links one by one, and get them back
/// one by one in another order.
fn swizzle(whole: &Grudge, lasts: Duration, rng: &mut ChaCha8Rng) -> Vec<(Duration, Grudge)> {
    let nodes: Vec<String> = whole.0.keys().cloned().collect();
    let mut cut = whole.smaller_side();
    let steps = u32::try_from(cut.len()).unwrap_or(1).max(1);
    // Half of the time for cutting, half for joining; the last one is joined by the end of the fault.
    let step = lasts / (2 * steps);
    let mut moves = Vec::new();
    cut.shuffle(rng);
    for count in 1..=steps {
        moves.push((step * (count - 1), Grudge::isolate(&cut[..count as usize], &nodes)));
    }
    cut.shuffle(rng);
    for count in 1..steps {
        moves.push((step * (steps + count - 1), Grudge::isolate(&cut[count as usize..], &nodes)));
    }
    moves
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::nemesis::grudge::circles;

    fn nodes(n: usize) -> Vec<String> {
        (1..=n).map(|i| format!("n{i}")).collect()
    }

    #[test]
    fn shapes_cut_what_their_names_say() {
        for seed in 0..50 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            for n in 2..9 {
                let nodes = nodes(n);
                let mut sorted = |kind: PartitionKind| {
                    let mut sizes = circles(&kind.draw(&nodes, 4, &mut rng).unwrap(), &nodes);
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
                    assert_eq!(sorted(PartitionKind::Bridge)[n - 1], n, "the bridge hears everybody");
                }
            }
        }
    }

    #[test]
    fn a_ring_of_odd_size_is_symmetric_and_leaves_everyone_a_majority() {
        let nodes = nodes(5);
        let order: Vec<&str> = nodes.iter().map(String::as_str).collect();
        assert_eq!(circles(&majorities_ring(&order), &nodes), [3, 3, 3, 3, 3]);
        assert_eq!(majorities_ring(&order).to_string(), "n1:n3,n4;n2:n4,n5;n3:n1,n5;n4:n1,n2;n5:n2,n3");
    }

    #[test]
    fn one_way_cuts_one_direction() {
        let nodes = nodes(5);
        for seed in 0..20 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let grudge = PartitionKind::OneWay.draw(&nodes, 4, &mut rng).unwrap();
            let blocked: BTreeSet<_> = grudge.blocked().collect();
            assert_eq!(blocked.len(), 4);
            assert!(blocked.iter().all(|(a, b)| !blocked.contains(&(b, a))));
        }
    }

    #[test]
    fn one_client_of_all_is_cut_off_from_every_node() {
        let nodes = nodes(3);
        let mut seen = BTreeSet::new();
        for seed in 0..50 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let grudge = PartitionKind::OneClient.draw(&nodes, 4, &mut rng).unwrap();
            assert_eq!(grudge.blocked().count(), 6);
            let lone = grudge.lone_clients().unwrap();
            assert_eq!(lone.len(), 1);
            seen.extend(lone);
        }
        assert_eq!(seen, (0..4).collect());
    }

    #[test]
    fn a_swizzle_cuts_one_by_one_and_joins_one_by_one() {
        let nodes = nodes(5);
        for seed in 0..50 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let whole = PartitionKind::Swizzle.draw(&nodes, 4, &mut rng).unwrap();
            let moves = moves("swizzle", &whole, Duration::from_secs(4), &mut rng);
            let cut: Vec<usize> = moves.iter().map(|(_, grudge)| grudge.smaller_side().len()).collect();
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
    fn flapping_opens_and_cuts_by_turns() {
        let whole: Grudge = "n1:n2;n2:n1".parse().unwrap();
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let moves = moves("flapping", &whole, Duration::from_secs(5), &mut rng);
        assert!(moves.len() > 5);
        for (at, (_, grudge)) in moves.iter().enumerate() {
            assert_eq!(grudge.is_empty(), at % 2 == 1);
        }
    }
}
