//! An nftables table that gives each node additional addresses in the controller's namespace.
//!
//! A server still listens on one address. Packets to an alias are rewritten to the real address, and
//! replies are rewritten back. The destination of a reply identifies the alias, so this needs neither
//! connection tracking nor the kernel's NAT.
//!
//! In `nft` syntax:
//!
//! ```text
//! table ip stormglass {
//!   chain out {
//!     type filter hook output priority -300; policy accept;
//!     ip daddr & 255.255.0.0 == 10.79.0.0  ip daddr set ip daddr & 0.0.255.0 ^ 10.78.0.2
//!   }
//!   chain in {
//!     type filter hook prerouting priority -300; policy accept;
//!     ip saddr & 255.255.0.0 == 10.78.0.0 \
//!       ip daddr & 255.255.0.128 == 10.78.0.128  ip saddr set ip daddr & 0.0.255.255 ^ 10.79.0.0
//!   }
//! }
//! ```

use std::net::Ipv4Addr;

use super::message::Message;
use super::nftables::{
    ACCEPT, APPEND, BEFORE_OTHERS, CREATE, DELETE_TABLE, EQUAL, NETWORK_HEADER, NEW_CHAIN, NEW_RULE,
    NEW_TABLE, OUTPUT_HOOK, commit, expression, message, number,
};
use super::{Netlink, NetlinkError};
use crate::address::FIRST_LANE;

const TABLE: &str = "stormglass";

// From linux/netfilter.h and nf_tables.h.
const IPV4_FAMILY: u8 = 2;
const PREROUTING_HOOK: u32 = 0;
/// The offset of the checksum in the IPv4 header.
const CHECKSUM_AT: u32 = 10;
const CHECKSUM_OF_HEADER: u32 = 1;
/// Also update the TCP or UDP checksum, which covers the addresses.
const CHECKSUM_OF_ADDRESSES: u32 = 1;

const SOURCE_AT: u32 = 12;
const DESTINATION_AT: u32 = 16;
const LOADED: u32 = 1;
const CHANGED: u32 = 2;

/// The operands of `address & mask ^ rest`.
#[derive(Clone, Copy)]
struct Pattern {
    mask: [u8; 4],
    rest: [u8; 4],
}

/// Owns the table and deletes it on drop.
#[derive(Debug)]
pub(crate) struct Aliases {
    netlink: Netlink,
}

impl Aliases {
    /// Creates the table in the calling thread's network namespace.
    pub(crate) fn install() -> Result<Self, NetlinkError> {
        let mut aliases = Self { netlink: Netlink::open_netfilter()? };
        // A process that was killed outside the sandbox may have left its table behind.
        aliases.remove();
        let to_node = Pattern { mask: [255, 255, 0, 0], rest: [10, 79, 0, 0] };
        let true_node = Pattern { mask: [0, 0, 255, 0], rest: [10, 78, 0, 2] };
        let to_lane = Pattern { mask: [255, 255, 0, FIRST_LANE], rest: [10, 78, 0, FIRST_LANE] };
        let node_on_lane = Pattern { mask: [0, 0, 255, 255], rest: [10, 79, 0, 0] };
        // A reply from a peer address belongs to a connection without an alias.
        let from_control = Pattern { mask: [255, 255, 0, 0], rest: [10, 78, 0, 0] };
        let messages = vec![
            named(NEW_TABLE, CREATE, &[]),
            chain("out", OUTPUT_HOOK),
            chain("in", PREROUTING_HOOK),
            rule("out", None, to_node, true_node, DESTINATION_AT),
            rule("in", Some(from_control), to_lane, node_on_lane, SOURCE_AT),
        ];
        commit(&mut aliases.netlink, "add client addresses with nftables", messages)?;
        Ok(aliases)
    }

    fn remove(&mut self) {
        let _ = commit(&mut self.netlink, "", vec![named(DELETE_TABLE, 0, &[])]);
    }
}

impl Drop for Aliases {
    fn drop(&mut self) {
        // Free the name now, because the next network may be created in the same sandbox.
        self.remove();
    }
}

fn chain(name: &str, hook: u32) -> Message {
    let mut message = named(NEW_CHAIN, CREATE, &[]);
    message.text(3, name);
    message.nest(4, |attributes| {
        number(attributes, 1, hook);
        number(attributes, 2, BEFORE_OTHERS as u32);
    });
    number(&mut message, 5, ACCEPT);
    message.text(7, "filter");
    message
}

/// Builds a rule for packets whose source matches `from` and whose destination matches `to`. The rule
/// transforms the destination with `into` and writes the result at offset `at`.
fn rule(chain: &str, from: Option<Pattern>, to: Pattern, into: Pattern, at: u32) -> Message {
    let mut message = named(NEW_RULE, CREATE | APPEND, &[chain]);
    message.nest(4, |list| {
        for (field, like) in from.map(|from| (SOURCE_AT, from)).into_iter().chain([(DESTINATION_AT, to)]) {
            expression(list, "payload", |load| {
                number(load, 1, LOADED);
                header_field(load, field);
            });
            change(list, Pattern { rest: [0; 4], ..like });
            expression(list, "cmp", |compare| {
                number(compare, 1, CHANGED);
                number(compare, 2, EQUAL);
                compare.nest(3, |data| data.attribute(1, &like.rest));
            });
        }
        change(list, into);
        expression(list, "payload", |write| {
            header_field(write, at);
            number(write, 5, CHANGED);
            number(write, 6, CHECKSUM_OF_HEADER);
            number(write, 7, CHECKSUM_AT);
            number(write, 8, CHECKSUM_OF_ADDRESSES);
        });
    });
    message
}

/// Selects the address at offset `at` of the IP header.
fn header_field(payload: &mut Message, at: u32) {
    number(payload, 2, NETWORK_HEADER);
    number(payload, 3, at);
    number(payload, 4, Ipv4Addr::BITS / 8);
}

fn change(list: &mut Message, Pattern { mask, rest }: Pattern) {
    expression(list, "bitwise", |change| {
        number(change, 1, LOADED);
        number(change, 2, CHANGED);
        number(change, 3, Ipv4Addr::BITS / 8);
        change.nest(4, |data| data.attribute(1, &mask));
        change.nest(5, |data| data.attribute(1, &rest));
    });
}

/// Starts a message about the table or an object in it.
fn named(kind: u16, flags: u16, names: &[&str]) -> Message {
    let mut message = message(IPV4_FAMILY, kind, flags);
    message.text(1, TABLE);
    for name in names {
        message.text(2, name);
    }
    message
}
