//! Cycle detection and shortest cycles.

use std::collections::VecDeque;

use super::super::history::NONE;

/// A directed graph that can enumerate the predecessors of a node.
pub(crate) trait Predecessors {
    /// Returns the number of nodes.
    fn nodes(&self) -> usize;
    /// Returns the next predecessor of `node`. `cursor` starts at 0 and is otherwise opaque.
    fn next_before(&self, node: u32, cursor: &mut u32) -> Option<u32>;
}

/// A list of predecessors for each node.
impl Predecessors for Vec<Vec<u32>> {
    fn nodes(&self) -> usize {
        self.len()
    }

    fn next_before(&self, node: u32, cursor: &mut u32) -> Option<u32> {
        *cursor += 1;
        self[node as usize].get(*cursor as usize - 1).copied()
    }
}

/// Returns a short cycle from the smallest cyclic component, if there is one. Ignores lone self-loops.
pub(crate) fn find_cycle(graph: &impl Predecessors) -> Option<Vec<u32>> {
    components(graph)
        .iter()
        .min_by_key(|component| component.len())
        .map(|component| shortest(graph, component))
}

/// Returns the strongly connected components with more than one node, using an iterative form of
/// Tarjan's algorithm (SIAM J. Comput. 1972).
pub(crate) fn components(graph: &impl Predecessors) -> Vec<Vec<u32>> {
    let nodes = graph.nodes();
    let mut found = Vec::new();
    // The visit number of each node, starting at 1. It is 0 before the visit and `u32::MAX` once the
    // node has a component.
    let mut number = vec![0u32; nodes];
    let mut stack: Vec<u32> = Vec::new();
    let mut path: Vec<(u32, u32, u32)> = Vec::new();
    let mut next = 1;
    for root in 0..nodes as u32 {
        if number[root as usize] != 0 {
            continue;
        }
        number[root as usize] = next;
        path.push((root, 0, next));
        stack.push(root);
        next += 1;
        while let Some((node, cursor, low)) = path.last_mut() {
            if let Some(before) = graph.next_before(*node, cursor) {
                match number[before as usize] {
                    0 => {
                        number[before as usize] = next;
                        path.push((before, 0, next));
                        stack.push(before);
                        next += 1;
                    }
                    u32::MAX => {}
                    other => *low = (*low).min(other),
                }
                continue;
            }
            let (node, low) = (*node, *low);
            path.pop();
            if let Some((_, _, parent)) = path.last_mut() {
                *parent = (*parent).min(low);
            }
            if number[node as usize] == low {
                let begins = stack.iter().rposition(|other| *other == node).unwrap_or(0);
                if stack.len() - begins > 1 {
                    found.push(stack[begins..].to_vec());
                }
                for member in stack.drain(begins..) {
                    number[member as usize] = u32::MAX;
                }
            }
        }
    }
    found
}

/// The number of edge visits after which the search settles for the shortest cycle so far.
const MAX_VISITS: usize = 4_000_000;

/// Returns the shortest cycle in a component, with each node preceding the next. In a large component,
/// returns the shortest cycle through the start nodes that were tried.
fn shortest(graph: &impl Predecessors, component: &[u32]) -> Vec<u32> {
    let mut local = vec![NONE; graph.nodes()];
    for (at, node) in component.iter().enumerate() {
        local[*node as usize] = at as u32;
    }
    let mut best: Vec<u32> = Vec::new();
    let mut visits = 0;
    let mut from = vec![NONE; component.len()];
    let mut reached = vec![NONE; component.len()];
    let mut queue = VecDeque::new();
    for start in 0..component.len() as u32 {
        if visits > MAX_VISITS && !best.is_empty() || best.len() == 2 {
            break;
        }
        queue.clear();
        queue.push_back((start, 1));
        reached[start as usize] = start;
        'search: while let Some((at, length)) = queue.pop_front() {
            if !best.is_empty() && length >= best.len() {
                break;
            }
            let node = component[at as usize];
            let mut cursor = 0;
            while let Some(before) = graph.next_before(node, &mut cursor) {
                visits += 1;
                let other = local[before as usize];
                if other == NONE {
                    continue;
                }
                if other == start {
                    best.clear();
                    let mut step = at;
                    loop {
                        best.push(component[step as usize]);
                        if step == start {
                            break;
                        }
                        step = from[step as usize];
                    }
                    break 'search;
                }
                if reached[other as usize] != start {
                    reached[other as usize] = start;
                    from[other as usize] = at;
                    queue.push_back((other, length + 1));
                }
            }
        }
    }
    // The search follows edges backwards and `best` retraces it, so `best` is in edge order.
    best
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_components_and_shortest_cycle() {
        let graph: Vec<Vec<u32>> = vec![vec![1], vec![2], vec![3, 4], vec![0], vec![2], vec![0]];
        let found = components(&graph);
        assert_eq!(found.len(), 1);
        let mut members = found[0].clone();
        members.sort_unstable();
        assert_eq!(members, [0, 1, 2, 3, 4]);
        let mut cycle = shortest(&graph, &found[0]);
        cycle.sort_unstable();
        assert_eq!(cycle, [2, 4]);
        assert!(components(&vec![vec![1], vec![2], vec![]]).is_empty());
    }

    #[test]
    fn cycle_is_in_edge_order() {
        let graph: Vec<Vec<u32>> = vec![vec![2], vec![0], vec![1]];
        let cycle = shortest(&graph, &components(&graph)[0]);
        assert_eq!(cycle.len(), 3);
        for (at, node) in cycle.iter().enumerate() {
            let next = cycle[(at + 1) % cycle.len()];
            assert!(graph[next as usize].contains(node), "{cycle:?}");
        }
    }
}
