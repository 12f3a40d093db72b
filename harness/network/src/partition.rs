//! Network partitions: sets of directed links that are cut.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::endpoint::{CLIENTS, Endpoint, client_number};

/// A map from each receiver to the senders whose packets it does not get. Jepsen calls this a *grudge*.
///
/// Links are directed: `{"n1":["n2"]}` drops packets from `n2` to `n1`, but not from `n1` to `n2`.
/// Besides nodes, a partition can name all clients (`clients`) or a single one (`client-3`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Partition(pub BTreeMap<String, BTreeSet<String>>);

/// Whether a link delivers frames.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum LinkState {
    /// Frames are delivered.
    #[default]
    Open,
    /// Frames are silently dropped.
    Cut,
}

/// The error for an invalid partition.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PartitionError {
    /// The partition names a node that is not in the cluster.
    #[error(
        "the partition names an unknown node `{name}`; use {known}, `clients`, or a single client such \
         as `client-0`"
    )]
    UnknownNode {
        /// The unknown name.
        name: String,
        /// The cluster's nodes, separated by commas.
        known: String,
    },
    /// The partition separates a node from itself.
    #[error("`{name}` cannot be partitioned from itself")]
    Itself {
        /// The name that appears on both sides.
        name: String,
    },
    /// The partition separates clients from each other.
    #[error("`{from}` cannot be partitioned from `{to}`: clients do not connect to each other")]
    BetweenClients {
        /// The sending side.
        from: String,
        /// The receiving side.
        to: String,
    },
    /// The text cannot be parsed.
    #[error(
        "invalid partition `{text}`; for example, `n1:n2,n3;n2:n1` makes n1 drop packets from n2 and \
         n3, and n2 drop packets from n1"
    )]
    Syntax {
        /// The rejected text.
        text: String,
    },
    /// The partition cuts no links.
    #[error("the partition is empty; it must cut at least one link")]
    Empty,
}

impl Partition {
    /// Cuts all links between `left` and `right`, in both directions.
    pub fn between(left: &[&str], right: &[&str]) -> Self {
        let mut partition = Partition::one_way(left, right);
        partition.merge(&Partition::one_way(right, left));
        partition
    }

    /// Cuts the links from `senders` to `receivers`. The opposite direction stays open.
    pub fn one_way(receivers: &[&str], senders: &[&str]) -> Self {
        let senders: BTreeSet<String> = senders.iter().map(|s| (*s).to_owned()).collect();
        if senders.is_empty() {
            return Partition::default();
        }
        Partition(receivers.iter().map(|l| ((*l).to_owned(), senders.clone())).collect())
    }

    /// Separates each node in `isolated` from every other node.
    pub fn isolate(isolated: &[String], nodes: &[String]) -> Self {
        let mut partition = Partition::default();
        for one in isolated {
            let others: Vec<&str> = nodes.iter().filter(|n| *n != one).map(String::as_str).collect();
            partition.merge(&Partition::between(&[one], &others));
        }
        partition
    }

    /// Separates the largest minority that contains `few` from the rest. The minority is filled from the
    /// start of `order`. The result is empty if `few` is empty or not a minority.
    pub fn minority_around(few: &[String], order: &[String]) -> Self {
        let size = (order.len().saturating_sub(1)) / 2;
        if few.is_empty() || few.len() > size {
            return Partition::default();
        }
        let others = order.iter().filter(|node| !few.contains(node));
        let side: Vec<&str> = few.iter().chain(others).take(size).map(String::as_str).collect();
        let rest: Vec<&str> = order.iter().map(String::as_str).filter(|node| !side.contains(node)).collect();
        Partition::between(&side, &rest)
    }

    /// Returns the smaller side of a two-sided partition: the nodes that are cut off from the most
    /// others.
    pub fn smaller_side(&self) -> Vec<String> {
        let most = self.0.values().map(BTreeSet::len).max().unwrap_or(0);
        self.0.iter().filter(|(_, senders)| senders.len() == most).map(|(name, _)| name.clone()).collect()
    }

    /// Adds the cut links of `other`.
    pub fn merge(&mut self, other: &Partition) {
        for (receiver, senders) in &other.0 {
            self.0.entry(receiver.clone()).or_default().extend(senders.iter().cloned());
        }
    }

    /// Returns the cut links as (from, to).
    pub fn blocked(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().flat_map(|(to, from)| from.iter().map(move |from| (from.as_str(), to.as_str())))
    }

    /// Returns the individually named clients, or `None` if the partition involves no clients at all.
    pub fn lone_clients(&self) -> Option<BTreeSet<u32>> {
        let names: BTreeSet<&str> = self.blocked().flat_map(|(from, to)| [from, to]).collect();
        let lone: BTreeSet<u32> = names.iter().filter_map(|name| client_number(name)).collect();
        (!lone.is_empty() || names.contains(CLIENTS)).then_some(lone)
    }

    /// Returns whether no link is cut.
    pub fn is_empty(&self) -> bool {
        self.blocked().next().is_none()
    }

    /// Validates the partition against the cluster's nodes.
    ///
    /// # Errors
    /// Fails if the partition is empty, or names an unknown node or a link that does not exist.
    pub fn validate(&self, nodes: &[String]) -> Result<(), PartitionError> {
        if self.is_empty() {
            return Err(PartitionError::Empty);
        }
        for (from, to) in self.blocked() {
            let is_client = |name: &str| Endpoint::client(name).is_some();
            for name in [from, to] {
                if !is_client(name) && !nodes.iter().any(|node| node == name) {
                    return Err(PartitionError::UnknownNode {
                        name: name.to_owned(),
                        known: nodes.join(", "),
                    });
                }
            }
            if from == to {
                return Err(PartitionError::Itself { name: from.to_owned() });
            }
            if is_client(from) && is_client(to) {
                return Err(PartitionError::BetweenClients { from: from.to_owned(), to: to.to_owned() });
            }
        }
        Ok(())
    }
}

/// Methods for partitions whose nodes have the standard names `n1`, `n2` and so on.
impl Partition {
    /// Cuts the link from `source` to `destination`. Links from an endpoint to itself or between clients
    /// do not exist and are ignored.
    pub fn cut(&mut self, source: Endpoint, destination: Endpoint) {
        if source != destination && (source.is_node() || destination.is_node()) {
            self.0.entry(destination.to_string()).or_default().insert(source.to_string());
        }
    }

    /// Returns whether a link is cut. A cut that names all clients applies to each of them.
    pub fn cuts(&self, source: Endpoint, destination: Endpoint) -> bool {
        let is_listed = |source: Endpoint, destination: Endpoint| {
            self.0.get(&destination.to_string()).is_some_and(|senders| senders.contains(&source.to_string()))
        };
        is_listed(source, destination)
            || matches!(source, Endpoint::Client(_)) && is_listed(Endpoint::Clients, destination)
            || matches!(destination, Endpoint::Client(_)) && is_listed(source, Endpoint::Clients)
    }

    /// Returns the cut links as (source, destination), skipping those with nonstandard names.
    pub fn links(&self) -> impl Iterator<Item = (Endpoint, Endpoint)> + '_ {
        self.blocked()
            .filter_map(|(from, to)| Endpoint::from_name(from).ok().zip(Endpoint::from_name(to).ok()))
    }

    pub(crate) fn state(&self, source: Endpoint, destination: Endpoint) -> LinkState {
        if self.cuts(source, destination) { LinkState::Cut } else { LinkState::Open }
    }
}

/// Cuts each (source, destination) link.
impl FromIterator<(Endpoint, Endpoint)> for Partition {
    fn from_iter<I: IntoIterator<Item = (Endpoint, Endpoint)>>(links: I) -> Self {
        let mut partition = Self::default();
        for (source, destination) in links {
            partition.cut(source, destination);
        }
        partition
    }
}

/// Parses the command-line syntax, such as `n1:n2,n3;n2:n1`.
impl std::str::FromStr for Partition {
    type Err = PartitionError;

    fn from_str(text: &str) -> Result<Self, PartitionError> {
        let syntax = || PartitionError::Syntax { text: text.to_owned() };
        let mut partition = Partition::default();
        for part in text.split(';').map(str::trim).filter(|part| !part.is_empty()) {
            let (receiver, senders) = part.split_once(':').ok_or_else(syntax)?;
            let senders: Vec<&str> = senders.split(',').map(str::trim).collect();
            if receiver.trim().is_empty() || senders.iter().any(|s| s.is_empty()) {
                return Err(syntax());
            }
            partition.merge(&Partition::one_way(&[receiver.trim()], &senders));
        }
        if partition.is_empty() { Err(syntax()) } else { Ok(partition) }
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, (receiver, senders)) in self.0.iter().enumerate() {
            let senders: Vec<&str> = senders.iter().map(String::as_str).collect();
            write!(f, "{}{receiver}:{}", if i == 0 { "" } else { ";" }, senders.join(","))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Endpoint::{Client, Clients, Node};
    use super::*;

    fn nodes(n: usize) -> Vec<String> {
        (1..=n).map(|i| format!("n{i}")).collect()
    }

    #[test]
    fn minority_around_builds_the_largest_minority() {
        let names = nodes(5);
        let few = vec!["n4".to_owned()];
        let partition = Partition::minority_around(&few, &names);
        assert_eq!(partition.smaller_side(), ["n1", "n4"]);
        assert_eq!(partition, Partition::between(&["n1", "n4"], &["n2", "n3", "n5"]));
        assert!(
            Partition::minority_around(&names[..3], &names).is_empty(),
            "three of five are not a minority"
        );
        assert!(Partition::minority_around(&[], &names).is_empty());
    }

    #[test]
    fn parses_formats_and_validates() {
        let partition: Partition = "n1:n2,n3; clients:n1".parse().unwrap();
        assert_eq!(partition.to_string(), "clients:n1;n1:n2,n3");
        assert_eq!(partition.validate(&nodes(3)), Ok(()));
        let error = partition.validate(&nodes(2)).unwrap_err().to_string();
        assert_eq!(
            error,
            "the partition names an unknown node `n3`; use n1, n2, `clients`, or a single client such \
             as `client-0`"
        );
        let alone: Partition = "n1:client-3".parse().unwrap();
        assert_eq!(alone.validate(&nodes(1)), Ok(()));
        assert_eq!((alone.lone_clients(), partition.lone_clients()), (Some([3].into()), Some([].into())));
        assert_eq!("n1:n2".parse::<Partition>().unwrap().lone_clients(), None);
        assert!("n1".parse::<Partition>().is_err());
        assert!("n1:".parse::<Partition>().is_err());
        assert!("".parse::<Partition>().is_err());
        assert!("clients:client-3".parse::<Partition>().unwrap().validate(&nodes(2)).is_err());
        assert!("n1:n1".parse::<Partition>().unwrap().validate(&nodes(2)).is_err());
    }

    #[test]
    fn json_maps_receivers_to_senders() {
        let partition = Partition::from_iter([(Node(1), Node(0)), (Node(2), Node(0)), (Clients, Node(2))]);
        let text = serde_json::to_string(&partition).unwrap();
        assert_eq!(text, r#"{"n1":["n2","n3"],"n3":["clients"]}"#);
        assert_eq!(serde_json::from_str::<Partition>(&text).unwrap(), partition);
    }

    #[test]
    fn between_cuts_only_links_across_sides() {
        let partition = Partition::between(&["n1", "n2"], &["n3"]);
        assert!(partition.cuts(Node(0), Node(2)) && partition.cuts(Node(2), Node(0)));
        assert!(!partition.cuts(Node(0), Node(1)));
        assert_eq!(partition.links().count(), 4);
    }

    #[test]
    fn client_is_partitioned_alone_or_with_all_clients() {
        let alone = Partition::between(&["client-3"], &["n1"]);
        assert!(alone.cuts(Client(3), Node(0)) && alone.cuts(Node(0), Client(3)));
        assert!(!alone.cuts(Client(2), Node(0)) && !alone.cuts(Clients, Node(0)));
        let all = Partition::between(&["clients"], &["n1"]);
        assert!(all.cuts(Client(3), Node(0)) && all.cuts(Node(0), Client(3)));
    }
}
