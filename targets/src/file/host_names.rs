//! Finds the host names of nodes in a target file.

use crate::types::NodeAddress;

/// Returns whether a value in the file contains a literal node name such as `n2`.
pub(super) fn names_a_node(source: &str) -> bool {
    let is_name = |word: &str| word.strip_prefix('n').is_some_and(|it| it.parse::<u16>().is_ok());
    let lines =
        source.lines().map(str::trim_start).filter(|it| !it.starts_with('#') && !it.starts_with("[nodes."));
    lines.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && !"_-".contains(c))).any(is_name)
}

/// Returns whether the file appears to use node names as host names.
pub(super) fn are_used(source: &str) -> bool {
    let mut variables =
        source.match_indices(".name").map(|(at, it)| (&source[..at], &source[at + it.len()..]));
    names_a_node(source)
        || variables.any(|(before, after)| {
            let before = before.trim_end_matches(|c: char| c.is_alphanumeric() || "{ []".contains(c));
            before.ends_with('@') || before.ends_with("//") || after.trim_start().starts_with("}}:")
        })
}

/// Replaces the node's name in `NAME:PORT` by its client address. That works on every backend, and keeps
/// a client on the link that a partition of this one client cuts.
pub(super) fn resolve(address: String, node: &NodeAddress) -> String {
    let port = address.strip_prefix(node.name.as_str()).and_then(|rest| rest.strip_prefix(':')?.parse().ok());
    port.map_or(address, |port| std::net::SocketAddr::new(node.client, port).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tells_host_names_from_other_uses_of_node_names() {
        for used in
            ["join = 'n1:7000'", "rabbit@{{ n.name }}", "{{peer.name}}:7000", "http://{{ nodes[0].name }}/"]
        {
            assert!(are_used(used), "{used}");
        }
        for other in ["# n1 starts first", "[nodes.n1]", "{{ peer.name }}=http://{{ peer.ip }}:1", "tail -n1"]
        {
            assert!(!are_used(other), "{other}");
        }
    }
}
