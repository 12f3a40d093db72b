//! Formats a cycle on one line in Adya's notation: `T@4 -rw-> T@6 -rw-> T@4 (write skew)`.

use super::super::explain::Explain;
use super::polygraph::{Aux, ExtraOrder, Polygraph};
use super::solve::Forced;

/// The maximum number of transactions shown for a cycle.
const MAX_SHOWN: usize = 8;

/// Each transaction's name with the kind of its edge to the next.
pub(super) struct Shape(Vec<(String, &'static str)>);

fn name(explain: &Explain<'_, '_>, node: u32) -> String {
    explain
        .committed
        .txn
        .get(node as usize)
        .map_or_else(|| explain.name(node), |txn| explain.describe.short_txn(*txn))
}

impl Shape {
    /// `cycle` holds nodes of the graph; the last one leads to the first.
    pub(super) fn of(
        explain: &Explain<'_, '_>,
        extra_order: ExtraOrder,
        graph: &Polygraph,
        cycle: &[u32],
    ) -> Self {
        let committed = explain.committed;
        let mut edges = Vec::new();
        for (at, node) in cycle.iter().enumerate() {
            let Ok(from) = graph.txn_or_aux(*node) else { continue };
            let onward = || cycle[at + 1..].iter().chain(cycle).map(|node| graph.txn_or_aux(*node));
            let Some(to) = onward().find_map(Result::ok).filter(|to| *to != from) else { continue };
            let kind = match onward().next() {
                Some(Err(Aux::Readers { .. })) => "rw",
                Some(Err(Aux::Moment)) => "realtime",
                _ if committed.reads_of(to).iter().any(|read| read.from == from) => "wr",
                _ if extra_order != ExtraOrder::None && committed.in_session_before(from, to) => "process",
                _ if committed.writes_of(from).iter().any(|write| committed.writes_key(to, write.key)) => {
                    "ww"
                }
                // `to` read a list that contains an earlier append by `from`.
                _ => "wr",
            };
            edges.push((name(explain, from), kind));
        }
        Shape(edges)
    }

    /// Formats the cycle that each order of two writes closes. A write skew is listed first.
    pub(super) fn of_both(
        explain: &Explain<'_, '_>,
        extra_order: ExtraOrder,
        graph: &Polygraph,
        both: [&Forced; 2],
    ) -> String {
        let mut cases =
            both.map(|forced| (Shape::of(explain, extra_order, graph, &forced.path), forced.after.last));
        cases.sort_by_key(|(shape, _)| !shape.is_write_skew());
        cases.map(|(shape, first)| format!("{shape} if {} is first", name(explain, first))).join("; ")
    }

    fn is_write_skew(&self) -> bool {
        matches!(self.0[..], [(_, "rw"), (_, "rw")])
    }
}

impl std::fmt::Display for Shape {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Some((first, _)) = self.0.first() else {
            return f.write_str("a transaction that precedes itself");
        };
        for (name, kind) in self.0.iter().take(MAX_SHOWN) {
            write!(f, "{name} -{kind}-> ")?;
        }
        if self.0.len() > MAX_SHOWN {
            write!(f, "({} more) -> ", self.0.len() - MAX_SHOWN)?;
        }
        write!(f, "{first}{}", if self.is_write_skew() { " (write skew)" } else { "" })
    }
}
