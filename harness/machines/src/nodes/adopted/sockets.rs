//! Reads the TCP sockets of this network namespace from `/proc`.

use std::collections::BTreeSet;

use targets::internal::attached::Activity;

use crate::nodes::socket_table::{self, ESTABLISHED, LISTENING, Socket};

const MAX_PEERS: usize = 10_000;

/// `own` has the inodes of the container's sockets, if they are known.
pub(super) fn read(own: Option<&BTreeSet<u64>>) -> Activity {
    activity(socket_table::from_proc("tcp"), own)
}

fn activity(sockets: Vec<Socket>, own: Option<&BTreeSet<u64>>) -> Activity {
    let mut listening = BTreeSet::new();
    let mut listening_here = BTreeSet::new();
    let mut peers = BTreeSet::new();
    for Socket { local, remote, state, inode, .. } in sockets {
        if state == LISTENING && !local.ip().is_loopback() {
            listening.insert(local.port());
            listening_here.extend(own.is_none_or(|own| own.contains(&inode)).then_some(local.port()));
        } else if state == ESTABLISHED && !remote.ip().is_loopback() {
            peers.insert(remote);
        }
    }
    let peers = peers.into_iter().take(MAX_PEERS).collect();
    let listening_elsewhere = listening.difference(&listening_here).copied().collect();
    Activity { listening: Vec::from_iter(listening), listening_elsewhere, peers, ..Activity::default() }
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
            activity(targets::internal::socket_table::parse(table), Some(&BTreeSet::from([71])));
        assert_eq!(listening_elsewhere, [26379]);
        assert_eq!(listening, [6379, 26379]);
        assert_eq!(
            Vec::from_iter(peers.iter().map(ToString::to_string)),
            ["172.18.0.1:50000", "172.18.0.3:6379"]
        );
    }
}
