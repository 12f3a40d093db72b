//! An nftables table that partitions a host from its peers and counts dropped packets. Other tables are
//! never modified.
//!
//! In `nft` syntax:
//!
//! ```text
//! table inet stormglass-5f3a9c01 {
//!   flags owner                       # deleted when its process exits
//!   counter from-10.0.0.2 {}
//!   chain in {
//!     type filter hook input priority -300; policy accept;
//!     ip saddr 10.0.0.9 tcp sport 51234 tcp dport 22 accept
//!     ip saddr 10.0.0.2 counter name "from-10.0.0.2" drop
//!     ip saddr 10.0.0.3 numgen random mod 65536 < 6553 counter name "from-10.0.0.3" drop
//!     ip saddr 10.0.0.4 queue flags bypass to 7             # link conditions; see `host_queue`
//!   }
//!   chain out { … }
//! }
//! ```

use std::net::{IpAddr, SocketAddr};

use nix::errno::Errno;

use super::message::Message;
use super::nftables::{
    self, APPEND, BEFORE_OTHERS, COUNTER_OBJECT, CREATE, Counter, DELETE_TABLE, EQUAL, GET_OBJECT,
    NETWORK_HEADER, NEW_CHAIN, NEW_OBJECT, NEW_RULE, NEW_TABLE, OUTPUT_HOOK, expression, find, number,
};
use super::{Netlink, NetlinkError};

// From linux/netfilter/nf_tables.h. Constants shared with other tables are in `nftables`.
const DELETE_RULE: u16 = 8;
const ANY_FAMILY: u8 = 1;
const TABLE_HAS_OWNER: u32 = 2;
const INPUT_HOOK: u32 = 1;
const TRANSPORT_HEADER: u32 = 2;
const NETWORK_PROTOCOL: u32 = 15;
const TRANSPORT_PROTOCOL: u32 = 16;
const IPV4: u8 = 2;
const IPV6: u8 = 10;
const TCP: u8 = 6;
const LESS: u32 = 2;
const RANDOM: u32 = 1;
const QUEUE_BYPASS: u16 = 1;
const TO_NETWORK_ORDER: u32 = 1;
const REGISTER: u32 = 1;
/// The denominator of drop probabilities.
const PARTS: u32 = 1 << 16;
const TCP_FLAGS_OFFSET: u32 = 13;
/// FIN with ACK, RST, and RST with ACK. A last segment with data also has PSH.
const BARE_ENDS: [u8; 3] = [0x11, 0x04, 0x14];

/// A filter rule for packets from or to one address.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rule {
    /// Whether the rule matches incoming or outgoing packets.
    pub direction: Direction,
    /// The address of the other machine.
    pub peer: IpAddr,
    /// What to do with matching packets.
    pub action: Action,
}

/// What a rule does with matching packets.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    /// Drop each packet with this probability, from 0 to 1.
    Drop(f64),
    /// Send packets to the NFQUEUE with this number. They pass if no process listens on it.
    Queue(u16),
}

/// The direction of a packet, relative to this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Packets that arrive from the peer.
    From,
    /// Packets sent to the peer.
    To,
}

/// A TCP connection that is exempt from all network faults, such as the controller's SSH session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExemptConnection {
    /// The remote address and port.
    pub there: SocketAddr,
    /// The local port.
    pub port: u16,
}

impl ExemptConnection {
    /// Parses the value of `SSH_CONNECTION`: remote address, remote port, local address, local port.
    pub fn from_ssh(text: &str) -> Option<Self> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let [address, there, _, here] = words.as_slice() else { return None };
        // A link-local IPv6 address has an interface suffix.
        let address: IpAddr = address.split('%').next()?.parse().ok()?;
        Some(Self { there: SocketAddr::new(address, there.parse().ok()?), port: here.parse().ok()? })
    }
}

/// An nftables table that filters this host's traffic by peer address.
#[derive(Debug)]
pub struct HostFilter {
    netlink: Netlink,
    table: String,
    exempt: Option<ExemptConnection>,
    /// Whether the kernel deletes the table when the socket closes.
    is_owned: bool,
    /// Whether to use the iptables NFQUEUE target. Some kernels have it but lack the `queue` expression.
    uses_xt_queue: bool,
    /// Whether the next rules spare the outgoing segments that only end a connection.
    pub(super) spares_ends: bool,
}

impl HostFilter {
    /// Creates an empty table in the calling thread's network namespace.
    pub fn install(table: &str, exempt: Option<ExemptConnection>) -> Result<Self, NetlinkError> {
        let netlink = Netlink::open_netfilter()?;
        let table = table.to_owned();
        let mut filter =
            Self { netlink, table, exempt, is_owned: true, uses_xt_queue: false, spares_ends: false };
        let action = "create an nftables table";
        let chains = |table| [table, filter.chain(Direction::From), filter.chain(Direction::To)];
        let (owned, plain) = (chains(filter.new_table(TABLE_HAS_OWNER)), chains(filter.new_table(0)));
        match nftables::commit(&mut filter.netlink, action, owned) {
            // Tables cannot have an owner before Linux 5.12. The agent's guard process deletes them
            // instead.
            Err(error) if matches!(error.errno(), Errno::EINVAL | Errno::EOPNOTSUPP) => {
                nftables::commit(&mut filter.netlink, action, plain)?;
                filter.is_owned = false;
            }
            made => made?,
        }
        Ok(filter)
    }

    /// Returns whether the kernel deletes the table when this process exits.
    pub fn is_deleted_on_exit(&self) -> bool {
        self.is_owned
    }

    /// Atomically replaces all rules.
    pub fn set(&mut self, rules: &[Rule]) -> Result<(), NetlinkError> {
        let queues = rules.iter().any(|rule| matches!(rule.action, Action::Queue(_)));
        match self.commit(rules) {
            Err(error) if error.errno() == Errno::ENOENT && queues && !self.uses_xt_queue => {
                self.uses_xt_queue = true;
                self.commit(rules).map_err(|_| {
                    self.uses_xt_queue = false;
                    error
                })
            }
            set => set,
        }
    }

    fn commit(&mut self, rules: &[Rule]) -> Result<(), NetlinkError> {
        let mut messages = Vec::new();
        for direction in [Direction::From, Direction::To] {
            // A delete request that names no rule flushes the chain.
            messages.push(self.named(DELETE_RULE, 0, direction.chain()));
            messages.extend(self.exempt.map(|exempt| self.exempt_rule(direction, exempt)));
        }
        if self.spares_ends {
            messages.extend(BARE_ENDS.map(|flags| self.end_rule(flags)));
        }
        for rule in rules {
            let mut counter = self.named(NEW_OBJECT, CREATE, &counter_name(rule.direction, rule.peer));
            number(&mut counter, 3, COUNTER_OBJECT);
            counter.nest(4, |_| {});
            messages.extend([counter, self.write(rule)]);
        }
        nftables::commit(&mut self.netlink, "update the packet filter", messages)
    }

    /// Returns the number of packets dropped so far, or 0 if there never was such a rule.
    pub fn dropped(&mut self, direction: Direction, peer: IpAddr) -> u64 {
        let mut request = self.named(GET_OBJECT, 0, &counter_name(direction, peer));
        number(&mut request, 3, COUNTER_OBJECT);
        let answer = self.netlink.exchange([request]).unwrap_or_default();
        find(&answer, &[4]).map_or(0, |counter| Counter::parse(counter).frames)
    }

    fn new_table(&self, flags: u32) -> Message {
        let mut message = nftables::message(ANY_FAMILY, NEW_TABLE, CREATE);
        message.text(1, &self.table);
        number(&mut message, 2, flags);
        message
    }

    fn chain(&self, direction: Direction) -> Message {
        let mut message = nftables::message(ANY_FAMILY, NEW_CHAIN, CREATE);
        message.text(1, &self.table);
        message.text(3, direction.chain());
        message.nest(4, |hook| {
            number(hook, 1, if direction == Direction::From { INPUT_HOOK } else { OUTPUT_HOOK });
            number(hook, 2, BEFORE_OTHERS as u32);
        });
        number(&mut message, 5, nftables::ACCEPT);
        message.text(7, "filter");
        message
    }

    fn write(&self, rule: &Rule) -> Message {
        self.rule(rule.direction, |list| {
            compare_address(list, rule.direction, rule.peer);
            let share = match rule.action {
                Action::Drop(share) => share,
                Action::Queue(queue) if self.uses_xt_queue => {
                    // `struct xt_NFQ_info_v3`: queue number, queue count and flags, in native byte order
                    // and padded to a whole word.
                    let info = [queue, 1, QUEUE_BYPASS, 0].map(u16::to_ne_bytes).concat();
                    expression(list, "target", |target| {
                        target.text(1, "NFQUEUE");
                        number(target, 2, 3);
                        target.attribute(3, &info);
                    });
                    return;
                }
                Action::Queue(queue) => {
                    expression(list, "queue", |expression| {
                        expression.attribute(1, &queue.to_be_bytes());
                        expression.attribute(2, &1_u16.to_be_bytes());
                        expression.attribute(3, &QUEUE_BYPASS.to_be_bytes());
                    });
                    return;
                }
            };
            if share < 1.0 {
                match_probability(list, share);
            }
            expression(list, "objref", |reference| {
                number(reference, 1, COUNTER_OBJECT);
                reference.text(2, &counter_name(rule.direction, rule.peer));
            });
            verdict(list, nftables::DROP);
        })
    }

    fn exempt_rule(&self, direction: Direction, exempt: ExemptConnection) -> Message {
        let (source, destination) = match direction {
            Direction::From => (exempt.there.port(), exempt.port),
            Direction::To => (exempt.port, exempt.there.port()),
        };
        self.rule(direction, |list| {
            compare_address(list, direction, exempt.there.ip());
            compare_meta(list, TRANSPORT_PROTOCOL, TCP);
            let ports = [source.to_be_bytes(), destination.to_be_bytes()].concat();
            compare_payload(list, TRANSPORT_HEADER, 0, &ports);
            verdict(list, nftables::ACCEPT);
        })
    }

    fn end_rule(&self, flags: u8) -> Message {
        self.rule(Direction::To, |list| {
            compare_meta(list, TRANSPORT_PROTOCOL, TCP);
            compare_payload(list, TRANSPORT_HEADER, TCP_FLAGS_OFFSET, &[flags]);
            verdict(list, nftables::ACCEPT);
        })
    }

    fn rule(&self, direction: Direction, expressions: impl FnOnce(&mut Message)) -> Message {
        let mut message = self.named(NEW_RULE, CREATE | APPEND, direction.chain());
        message.nest(4, expressions);
        message
    }

    fn named(&self, kind: u16, flags: u16, name: &str) -> Message {
        let mut message = nftables::message(ANY_FAMILY, kind, flags);
        message.text(1, &self.table);
        message.text(2, name);
        message
    }
}

impl Direction {
    fn chain(self) -> &'static str {
        match self {
            Direction::From => "in",
            Direction::To => "out",
        }
    }
}

/// Deletes a table that a dead process may have left behind. A missing table is not an error.
pub fn remove_host_filter(table: &str) -> Result<(), NetlinkError> {
    let mut netlink = Netlink::open_netfilter()?;
    let mut message = nftables::message(ANY_FAMILY, DELETE_TABLE, 0);
    message.text(1, table);
    match nftables::commit(&mut netlink, "delete an nftables table", [message]) {
        Err(error) if error.errno() == Errno::ENOENT => Ok(()),
        deleted => deleted,
    }
}

fn counter_name(direction: Direction, peer: IpAddr) -> String {
    let direction = if direction == Direction::From { "from" } else { "to" };
    format!("{direction}-{peer}")
}

fn compare_address(list: &mut Message, direction: Direction, peer: IpAddr) {
    let is_source = direction == Direction::From;
    let (family, offset, bytes) = match peer {
        IpAddr::V4(address) => (IPV4, if is_source { 12 } else { 16 }, address.octets().to_vec()),
        IpAddr::V6(address) => (IPV6, if is_source { 8 } else { 24 }, address.octets().to_vec()),
    };
    compare_meta(list, NETWORK_PROTOCOL, family);
    compare_payload(list, NETWORK_HEADER, offset, &bytes);
}

fn compare_meta(list: &mut Message, key: u32, value: u8) {
    expression(list, "meta", |meta| {
        number(meta, 1, REGISTER);
        number(meta, 2, key);
    });
    compare(list, EQUAL, &[value]);
}

fn compare_payload(list: &mut Message, header: u32, offset: u32, value: &[u8]) {
    expression(list, "payload", |load| {
        number(load, 1, REGISTER);
        number(load, 2, header);
        number(load, 3, offset);
        number(load, 4, value.len() as u32);
    });
    compare(list, EQUAL, value);
}

fn match_probability(list: &mut Message, share: f64) {
    expression(list, "numgen", |random| {
        number(random, 1, REGISTER);
        number(random, 2, PARTS);
        number(random, 3, RANDOM);
        number(random, 4, 0);
    });
    // The random number is in native byte order, but the comparison is bytewise.
    expression(list, "byteorder", |order| {
        number(order, 1, REGISTER);
        number(order, 2, REGISTER);
        number(order, 3, TO_NETWORK_ORDER);
        number(order, 4, 4);
        number(order, 5, 4);
    });
    compare(list, LESS, &((share * f64::from(PARTS)) as u32).to_be_bytes());
}

fn compare(list: &mut Message, how: u32, value: &[u8]) {
    expression(list, "cmp", |compare| {
        number(compare, 1, REGISTER);
        number(compare, 2, how);
        compare.nest(3, |data| data.attribute(1, value));
    });
}

fn verdict(list: &mut Message, code: u32) {
    expression(list, "immediate", |immediate| {
        number(immediate, 1, 0);
        immediate.nest(2, |data| data.nest(2, |verdict| number(verdict, 1, code)));
    });
}
