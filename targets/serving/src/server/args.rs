//! The command-line options that all servers share.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use crate::identity::{BadNodeName, Identity, Members, NodeId};

/// The name, addresses, peers and data directory of the server.
#[derive(Debug, Clone, clap::Args)]
pub struct NodeArgs {
    /// Name of this server
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    pub id: NodeId,

    /// Address to listen on for the other servers
    #[arg(long, value_name = "HOST:PORT")]
    pub listen_peer: String,

    /// Address to listen on for clients
    #[arg(long, value_name = "HOST:PORT")]
    pub listen_client: String,

    /// An initial member and its peer address (repeatable; may include this server)
    #[arg(long = "peer", value_name = "NAME=HOST:PORT")]
    pub peer: Vec<PeerAddress>,

    /// Data directory, created if missing
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,

    /// Seed for random choices (default: random)
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,

    /// Let clients arm failpoints, at which this server kills itself
    #[arg(long)]
    pub failpoints: bool,

    /// If the data directory is empty, wait to be added to a running cluster
    #[arg(long)]
    pub join: bool,
}

/// A member and its peer address, written as `n2=10.0.0.2:7000`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerAddress {
    /// The member's ID.
    pub id: NodeId,
    /// The peer address as `host:port`.
    pub address: String,
}

impl FromStr for PeerAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (id, address) =
            text.split_once('=').ok_or_else(|| format!("{text:?} is not of the form NAME=HOST:PORT"))?;
        Ok(PeerAddress { id: id.parse().map_err(|e| format!("{e}"))?, address: address.to_owned() })
    }
}

impl NodeArgs {
    /// Returns the members given with `--peer`.
    pub fn peers(&self) -> Members {
        let pairs = self.peer.iter().map(|p| (p.id, p.address.clone()));
        pairs.collect()
    }

    /// Returns the identity to use if the data directory is empty.
    ///
    /// # Errors
    /// Fails if the name is too long to add a suffix.
    pub fn initial_identity(&self) -> Result<Identity, BadNodeName> {
        if self.join {
            // Ignore `--seed`: a server that rejoins must get a different ID.
            return Ok(Identity { id: self.id.with_suffix(rand::random())?, founders: Members::new() });
        }
        let mut founders = self.peers();
        founders.entry(self.id).or_insert(self.listen_peer.clone());
        Ok(Identity { id: self.id, founders })
    }

    /// Returns this server's address from `--peer`, or else its listen address.
    pub(super) fn own_peer_address(&self, listening: &str) -> String {
        let configured = self.peers().remove(&self.id);
        configured.unwrap_or_else(|| listening.to_owned())
    }

    /// Returns a per-node seed. With a shared seed, all nodes would pick the same timeouts.
    pub fn seed_of_node(&self) -> u64 {
        let salt = u64::from(crc32fast::hash(self.id.as_str().as_bytes()));
        self.seed.unwrap_or_else(rand::random) ^ salt.rotate_left(32)
    }
}

fn parse_name(text: &str) -> Result<NodeId, String> {
    let id: NodeId = text.parse().map_err(|e: BadNodeName| e.to_string())?;
    if id.name() != text {
        return Err(format!("{text:?} contains `#`, which is reserved for the ID suffix of joining servers"));
    }
    Ok(id)
}

/// Parses a duration such as `300ms` or `2s`, between 10 ms and one hour.
///
/// # Errors
/// Returns a message if the text is malformed or out of range.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    durations::parse(text, durations::TIMEOUT).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_need_a_unit_and_a_sensible_size() {
        assert_eq!(parse_duration("300ms"), Ok(Duration::from_millis(300)));
        assert_eq!(parse_duration("2s"), Ok(Duration::from_secs(2)));
        for bad in ["300", "", "s", "-1s", "1ms", "99999999999999999999s"] {
            assert!(parse_duration(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn rejects_name_with_suffix() {
        assert_eq!(parse_name("n1").map(|id| id.to_string()), Ok("n1".to_owned()));
        assert!(parse_name("n1#00000007").is_err());
        assert!(parse_name("").is_err());
    }

    #[test]
    fn parses_peer_address() {
        let peer: PeerAddress = "n2=10.0.0.2:7000".parse().expect("a peer");
        assert_eq!((peer.id.as_str(), &*peer.address), ("n2", "10.0.0.2:7000"));
        assert!("n2".parse::<PeerAddress>().is_err());
        assert!("=x".parse::<PeerAddress>().is_err());
    }
}
