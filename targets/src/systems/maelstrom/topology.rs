//! The neighbors that the `topology` message suggests to each node.

use serde_json::Value as Json;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topology {
    /// Rows of ⌈√n⌉ nodes.
    Grid,
    Line,
    Total,
    /// A tree with this many children, filled level by level.
    Tree(usize),
}

impl Topology {
    pub(super) const ALL: [(&str, Topology); 7] = [
        ("grid", Topology::Grid),
        ("line", Topology::Line),
        ("total", Topology::Total),
        ("tree", Topology::Tree(2)),
        ("tree2", Topology::Tree(2)),
        ("tree3", Topology::Tree(3)),
        ("tree4", Topology::Tree(4)),
    ];

    fn joins(self, nodes: usize, one: usize, other: usize) -> bool {
        let (low, high) = (one.min(other), one.max(other));
        let side = (1..).find(|side| side * side >= nodes).unwrap_or(1);
        low != high
            && match self {
                Topology::Grid => high - low == side || high - low == 1 && high % side != 0,
                Topology::Line => high - low == 1,
                Topology::Total => true,
                Topology::Tree(children) => (high - 1) / children == low,
            }
    }

    /// Returns an object with the neighbors of each node.
    pub(super) fn json(self, names: &[String]) -> Json {
        let neighbors = |node: usize| -> Json {
            let mut others: Vec<_> =
                (0..names.len()).filter(|other| self.joins(names.len(), node, *other)).collect();
            if self == Topology::Grid {
                // Some programs use only the first neighbors, so this is Maelstrom's order: down, up, right, left.
                others.sort_by_key(|other| (other.abs_diff(node) == 1, *other < node));
            }
            others.into_iter().map(|at| names[at].as_str()).collect()
        };
        names.iter().enumerate().map(|(node, name)| (name.as_str(), neighbors(node))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_topology_has_its_number_of_links() {
        let links = |topology: Topology, nodes: usize| {
            (0..nodes)
                .flat_map(|one| (0..one).filter(move |other| topology.joins(nodes, one, *other)))
                .count()
        };
        assert_eq!(Topology::ALL.map(|(_, topology)| links(topology, 25)), [40, 24, 300, 24, 24, 24, 24]);
        assert_eq!([1, 2, 5].map(|nodes| links(Topology::Grid, nodes)), [0, 1, 5]);
        let names: Vec<String> = (0..6).map(|n| format!("n{n}")).collect();
        assert_eq!(Topology::Grid.json(&names)["n1"], serde_json::json!(["n4", "n2", "n0"]));
        assert_eq!(Topology::Tree(4).json(&names)["n1"], serde_json::json!(["n0", "n5"]));
    }
}
