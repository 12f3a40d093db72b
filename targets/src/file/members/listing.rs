//! Finds the nodes in a list of members, and the list that the cluster has agreed on.
//!
//! One server's list proves nothing. A server that is cut off has an old one, and a leader that is cut off has a change
//! that it cannot commit. A node that was wiped on such a word would return as a voter that has forgotten its votes.

use std::collections::{BTreeMap, BTreeSet};

use checkers::Name;
use minijinja::Value;

/// The nodes that the cluster lists.
#[derive(Clone, Debug, Default)]
pub(in crate::file) struct Listed {
    pub(super) voters: BTreeSet<Name>,
    /// Includes learners.
    pub(super) all: BTreeSet<Name>,
    /// The entry of each in the output of the user's command.
    pub(super) entries: BTreeMap<Name, Value>,
}

impl Listed {
    /// Entries can differ between servers, for example in who they take for the leader.
    pub(super) fn has_members_of(&self, other: &Listed) -> bool {
        self.voters == other.voters && self.all == other.all
    }
}

/// Returns whether `peer` is in the text, and not only as a part of a longer name or address.
pub(super) fn names(text: &str, peer: &str) -> bool {
    text.match_indices(peer).any(|(at, _)| {
        let before = text[..at].chars().rev();
        let after = text[at + peer.len()..].chars();
        !continues(peer.chars().next(), before) && !continues(peer.chars().next_back(), after)
    })
}

/// Returns whether the characters beside one end of a name belong to the same word.
fn continues(end: Option<char>, mut beside: impl Iterator<Item = char>) -> bool {
    let is_word = |c: Option<char>| c.is_some_and(char::is_alphanumeric);
    is_word(end)
        && match beside.next() {
            Some('.' | '-' | '_') => is_word(beside.next()),
            next => is_word(next),
        }
}

/// Returns the list that a majority of its own voters have given, and those voters.
///
/// An empty server can take itself for a cluster of one. So the members that agree must also be as many as a majority
/// of the `earlier` voters, less the one that may have left. They need not vote: dqlite demotes one of two members,
/// and two late removals can leave a single one.
pub(super) fn agreed(answers: &[(Name, Listed)], earlier: usize) -> Option<(Listed, Vec<Name>)> {
    answers.iter().find_map(|(_, list)| {
        let agrees = |(_, other): &&(Name, Listed)| other.has_members_of(list);
        let mut witnesses = Vec::from_iter(answers.iter().filter(agrees).map(|(node, _)| node.clone()));
        let is_widespread = 2 * witnesses.len() > earlier.saturating_sub(1);
        witnesses.retain(|node| list.voters.contains(node));
        (is_widespread && 2 * witnesses.len() > list.voters.len()).then(|| (list.clone(), witnesses))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_found_only_as_a_whole() {
        for (text, peer) in [
            ("8e9e05c5, started, n1, http://10.0.0.1:2380, false", "http://10.0.0.1:2380"),
            ("server.1=10.0.0.1:2888:3888:participant", "server.1"),
            ("2dc17185|10.0.0.1:9001|voter", "10.0.0.1"),
            ("n10 n1.", "n1"),
            ("server.1=n1:2888", "server.1="),
        ] {
            assert!(names(text, peer), "{text}");
        }
        for (text, peer) in
            [("10.0.0.10", "10.0.0.1"), ("n1-0", "n1"), ("2 10.0.0.1:9001", "1"), ("én1", "n1"), ("", "n1")]
        {
            assert!(!names(text, peer), "{text}");
        }
    }

    /// Each answer is a node and the voters that it lists, with one letter for each.
    fn agreement(answers: &[(char, &str)], earlier: usize) -> Option<String> {
        let name = |letter: char| Name::from(letter.to_string().as_str());
        let answer = |(node, voters): &(char, &str)| {
            let voters = BTreeSet::from_iter(voters.chars().map(name));
            (name(*node), Listed { all: voters.clone(), voters, ..Listed::default() })
        };
        let (list, _) = agreed(&Vec::from_iter(answers.iter().map(answer)), earlier)?;
        Some(list.voters.iter().map(Name::as_str).collect())
    }

    #[test]
    fn only_a_majority_confirms_a_list() {
        assert_eq!(agreement(&[('a', "ab"), ('b', "ab")], 3).as_deref(), Some("ab"));
        let cut_off_leader = [('a', "ab"), ('b', "abc"), ('c', "abc")];
        assert_eq!(agreement(&cut_off_leader, 3).as_deref(), Some("abc"));
        assert_eq!(agreement(&[('a', "ab"), ('c', "ab")], 3), None);
        let empty_server = [('c', "c")];
        assert_eq!(agreement(&empty_server, 3), None);
        assert_eq!(agreement(&[('a', "c"), ('c', "c")], 3).as_deref(), Some("c"));
        assert_eq!(agreement(&[('a', "a")], 2).as_deref(), Some("a"));
        assert_eq!(agreement(&[('a', ""), ('b', "")], 3), None);
    }

    #[test]
    fn a_cluster_may_demote_a_voter_when_another_leaves() {
        let set = |names: &[&str]| names.iter().map(|name| Name::from(*name)).collect();
        let list = Listed { voters: set(&["n1"]), all: set(&["n1", "n2"]), ..Listed::default() };
        let answers = ["n1", "n2"].map(|node| (Name::from(node), list.clone()));
        assert_eq!(agreed(&answers, 3).unwrap().1, [Name::from("n1")]);
        assert!(agreed(&answers[..1], 3).is_none() && agreed(&answers[1..], 3).is_none());
    }
}
