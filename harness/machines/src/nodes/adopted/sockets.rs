//! Reads the TCP sockets of this network namespace from `/proc`.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use data_encoding::HEXUPPER;
use targets::internal::attached::Activity;

const ESTABLISHED: &str = "01";
const LISTENING: &str = "0A";
const INODE_COLUMN: usize = 9;
const MAX_PEERS: usize = 10_000;

/// `own` has the inodes of the container's sockets, if they are known.
pub(super) fn read(own: Option<&BTreeSet<u64>>) -> Activity {
    let tables =
        ["tcp", "tcp6"].map(|name| std::fs::read_to_string(format!("/proc/net/{name}")).unwrap_or_default());
    parse(&tables.concat(), own)
}

fn parse(table: &str, own: Option<&BTreeSet<u64>>) -> Activity {
    let mut listening = BTreeSet::new();
    let mut listening_here = BTreeSet::new();
    let mut peers = BTreeSet::new();
    for line in table.lines() {
        let fields = Vec::from_iter(line.split_whitespace());
        match fields[..] {
            [_, local, _, LISTENING, ..] => {
                let port = address(local).filter(|local| !local.ip().is_loopback()).map(|local| local.port());
                let inode = fields.get(INODE_COLUMN).and_then(|inode| inode.parse().ok());
                let is_own = own.zip(inode).is_none_or(|(own, inode)| own.contains(&inode));
                listening.extend(port);
                listening_here.extend(port.filter(|_| is_own));
            }
            [_, _, other, ESTABLISHED, ..] => {
                peers.extend(address(other).filter(|other| !other.ip().is_loopback()))
            }
            _ => {}
        }
    }
    let peers = peers.into_iter().take(MAX_PEERS).collect();
    let listening_elsewhere = listening.difference(&listening_here).copied().collect();
    Activity { listening: Vec::from_iter(listening), listening_elsewhere, peers, ..Activity::default() }
}

/// The kernel prints each 32-bit word of an address in the machine's byte order.
fn address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.split_once(':')?;
    let printed = HEXUPPER.decode(host.as_bytes()).ok()?;
    let (words, _) = printed.as_chunks::<4>();
    let bytes = Vec::from_iter(words.iter().flat_map(|word| u32::from_be_bytes(*word).to_ne_bytes()));
    let ip = <[u8; 4]>::try_from(&bytes[..])
        .map(IpAddr::from)
        .or(<[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from));
    Some(SocketAddr::new(ip.ok()?.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_sockets_that_other_machines_can_use_count() {
        let table = "  sl  local_address rem_address   st\n\
            0: 0B00007F:9A0B 00000000:0000 0A\n\
            1: 00000000:18EB 00000000:0000 0A 0:0 0:0 0 999 0 71\n\
            2: 020012AC:18EB 010012AC:C350 01\n\
            3: 00000000000000000000000000000000:670B 00000000000000000000000000000000:0000 0A 0:0 0:0 0 999 0 72\n\
            4: 0000000000000000FFFF0000020012AC:670B 0000000000000000FFFF0000030012AC:18EB 01\n\
            5: ZZ:1 1 01\n";
        let Activity { listening, listening_elsewhere, peers, .. } =
            parse(table, Some(&BTreeSet::from([71])));
        assert_eq!(listening_elsewhere, [26379]);
        assert_eq!(listening, [6379, 26379]);
        assert_eq!(
            Vec::from_iter(peers.iter().map(ToString::to_string)),
            ["172.18.0.1:50000", "172.18.0.3:6379"]
        );
    }
}
