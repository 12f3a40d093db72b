//! An nftables table that cuts the links of a bridge and counts their traffic.
//!
//! In `nft` syntax:
//!
//! ```text
//! table bridge stormglass {
//!   set cut      { type ifname . ifname; }
//!   set dropped  { type ifname . ifname; counter; elements = every link }
//!   set passed   { type ifname . ifname; counter; elements = every link }
//!   set nonces   { type nonce; flags dynamic; }
//!   counter carried {}
//!   counter probes {}
//!   chain links {
//!     type filter hook forward priority -300; policy accept;
//!     iifname . oifname @cut  <begins like a probe>  add @nonces { <its nonce> }
//!     iifname . oifname @cut  iifname . oifname @dropped  drop
//!     iifname . oifname @passed  counter name carried
//!     <begins like a probe or sample>  counter name probes
//!   }
//! }
//! ```
//!
//! Applying a partition replaces the elements of `cut` in one transaction. Unlike the rest of netlink,
//! nftables uses big-endian numbers.

use nix::errno::Errno;

use super::message::{HEADER_BYTES, Message, attribute};
use super::{Netlink, NetlinkError};
use crate::datagram;

/// Interface names in keys are zero-padded to this length.
const NAME_BYTES: usize = 16;
/// Keeps the length of an attribute within 16 bits.
const ELEMENTS_PER_MESSAGE: usize = 500;
/// The maximum number of dropped probes recorded between two partition changes.
const MAX_DROPPED_PROBES: u32 = 65_535;
const TABLE: &str = "stormglass";
const CARRIED: &str = "carried";
const PROBES: &str = "probes";

// From linux/netfilter/nfnetlink.h and nf_tables.h.
const BATCH_BEGIN: u16 = 16;
const BATCH_END: u16 = 17;
const NFTABLES: u16 = 10;
pub(super) const NEW_TABLE: u16 = 0;
pub(super) const DELETE_TABLE: u16 = 2;
pub(super) const NEW_CHAIN: u16 = 3;
pub(super) const NEW_RULE: u16 = 6;
const NEW_SET: u16 = 9;
const NEW_ELEMENTS: u16 = 12;
const GET_ELEMENTS: u16 = 13;
const DELETE_ELEMENTS: u16 = 14;
const GET_GENERATION: u16 = 16;
pub(super) const NEW_OBJECT: u16 = 18;
pub(super) const GET_OBJECT: u16 = 19;

const BRIDGE_FAMILY: u8 = 7;
const FORWARD_HOOK: u32 = 2;
pub(super) const OUTPUT_HOOK: u32 = 3;
pub(super) const BEFORE_OTHERS: i32 = -300;
const DYNAMIC_SET: u32 = 0x20;
pub(super) const COUNTER_OBJECT: u32 = 1;
const INPUT_NAME: u32 = 6;
const OUTPUT_NAME: u32 = 7;
pub(super) const NETWORK_HEADER: u32 = 1;
pub(super) const EQUAL: u32 = 0;
pub(super) const ACCEPT: u32 = 1;
pub(super) const DROP: u32 = 0;
const VERDICT_REGISTER: u32 = 0;
/// Registers of 16 bytes each; a name takes one.
const FIRST: u32 = 1;
const SECOND: u32 = 2;
const THIRD: u32 = 3;
/// Only affects how `nft` prints the keys.
const INTERFACE_NAME_TYPE: u32 = 41;

/// The value of an nftables counter.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Counter {
    pub(crate) frames: u64,
    pub(crate) bytes: u64,
}

/// Selects one of the sets that have per-link counters.
#[derive(Debug, Clone, Copy)]
pub(crate) enum CounterSet {
    Dropped,
    Passed,
}

/// Owns the table and deletes it on drop.
#[derive(Debug)]
pub(crate) struct Filter {
    netlink: Netlink,
}

/// The interface names of a source port and a destination port.
pub(crate) type Ports = (String, String);

/// Queries the ruleset generation, which succeeds only if nftables is available.
pub(crate) fn generation() -> Result<(), NetlinkError> {
    let message = message(BRIDGE_FAMILY, GET_GENERATION, 0);
    let answer = Netlink::open_netfilter()?.exchange([message]);
    answer.map(drop).map_err(|source| NetlinkError::new("query nftables", source))
}

impl Filter {
    /// Creates the table in the calling thread's network namespace, with all links open.
    pub(crate) fn install(links: &[Ports]) -> Result<Self, NetlinkError> {
        let mut filter = Self { netlink: Netlink::open_netfilter()? };
        // A process that was killed outside the sandbox may have left its table behind.
        let _ = filter.commit("", vec![named(DELETE_TABLE, 0, &[TABLE])]);
        let mut messages = vec![named(NEW_TABLE, CREATE, &[TABLE]), chain()];
        messages.extend([counter(CARRIED), counter(PROBES)]);
        messages.push(link_set("cut", 1, false));
        messages.push(link_set("dropped", 2, true));
        messages.push(link_set("passed", 3, true));
        messages.push(nonce_set());
        messages.extend(rules());
        filter.commit("create an nftables table (requires Linux 5.7)", messages)?;
        // One transaction per message, to stay within the socket's send buffer.
        for elements in elements("dropped", links).into_iter().chain(elements("passed", links)) {
            filter.commit("add links to an nftables set", vec![elements])?;
        }
        Ok(filter)
    }

    /// Atomically replaces the set of cut links.
    pub(crate) fn cut(&mut self, links: &[Ports]) -> Result<(), NetlinkError> {
        // A delete request that names no elements flushes the set.
        let mut messages =
            vec![named(DELETE_ELEMENTS, 0, &[TABLE, "cut"]), named(DELETE_ELEMENTS, 0, &[TABLE, "nonces"])];
        messages.extend(elements("cut", links));
        self.commit("cut links of the bridge", messages)
    }

    /// Returns the traffic that a link has passed or dropped.
    pub(crate) fn counted(&mut self, ports: &Ports, what: CounterSet) -> Result<Counter, NetlinkError> {
        let set = match what {
            CounterSet::Dropped => "dropped",
            CounterSet::Passed => "passed",
        };
        let answer = self.element(set, &key(ports));
        let answer = answer.map_err(|source| NetlinkError::new("read an nftables counter", source))?;
        // The attribute path is list, element, expression, data.
        Ok(find(&answer, &[3, 1, 7, 2]).map(Counter::parse).unwrap_or_default())
    }

    /// Returns the total traffic of all links, excluding probes.
    pub(crate) fn carried(&mut self) -> Result<Counter, NetlinkError> {
        // Read the probe counter first, so that a concurrent probe cannot make the difference negative.
        let probes = self.total(PROBES)?;
        let all = self.total(CARRIED)?;
        Ok(Counter { frames: all.frames - probes.frames, bytes: all.bytes - probes.bytes })
    }

    fn total(&mut self, counter: &str) -> Result<Counter, NetlinkError> {
        let mut request = named(GET_OBJECT, 0, &[TABLE, counter]);
        number(&mut request, 3, COUNTER_OBJECT);
        let answer = self.netlink.exchange([request]);
        let answer = answer.map_err(|source| NetlinkError::new("read an nftables counter", source))?;
        Ok(find(&answer, &[4]).map(Counter::parse).unwrap_or_default())
    }

    /// Returns whether this probe was dropped since the last partition change.
    pub(crate) fn has_dropped(&mut self, nonce: u64) -> bool {
        self.element("nonces", &nonce.to_be_bytes()).is_ok()
    }

    /// Looks an element up; `ENOENT` if it is not there.
    fn element(&mut self, set: &str, key: &[u8]) -> Result<Vec<u8>, Errno> {
        let mut request = named(GET_ELEMENTS, 0, &[TABLE, set]);
        request.nest(3, |list| element(list, key));
        self.netlink.exchange([request])
    }

    fn commit(&mut self, action: &str, messages: Vec<Message>) -> Result<(), NetlinkError> {
        commit(&mut self.netlink, action, messages)
    }
}

/// Sends the messages as one atomic transaction.
pub(super) fn commit(
    netlink: &mut Netlink,
    action: &str,
    messages: impl Into<Vec<Message>>,
) -> Result<(), NetlinkError> {
    let mut messages = messages.into();
    if let Some(last) = messages.last_mut() {
        last.request_ack();
    }
    let frame = |kind| {
        let mut message = Message::new(kind, libc::NLM_F_REQUEST as u16);
        message.body(&[0, 0]);
        message.body(&NFTABLES.to_be_bytes());
        message
    };
    let batch = [frame(BATCH_BEGIN)].into_iter().chain(messages).chain([frame(BATCH_END)]);
    netlink.exchange(batch).map(drop).map_err(|source| NetlinkError::new(action, source))
}

impl Drop for Filter {
    fn drop(&mut self) {
        // Free the name now, because the next network may be created in the same sandbox.
        let _ = self.commit("", vec![named(DELETE_TABLE, 0, &[TABLE])]);
    }
}

impl Counter {
    pub(super) fn parse(counter: &[u8]) -> Self {
        let number = |kind| {
            let value: Option<[u8; 8]> = attribute(counter, kind).and_then(|value| value.try_into().ok());
            value.map_or(0, u64::from_be_bytes)
        };
        Self { bytes: number(1), frames: number(2) }
    }
}

pub(super) const CREATE: u16 = libc::NLM_F_CREATE as u16;
pub(super) const APPEND: u16 = libc::NLM_F_APPEND as u16;

fn chain() -> Message {
    let mut message = named(NEW_CHAIN, CREATE, &[TABLE]);
    message.text(3, "links");
    message.nest(4, |hook| {
        number(hook, 1, FORWARD_HOOK);
        number(hook, 2, BEFORE_OTHERS as u32);
    });
    number(&mut message, 5, ACCEPT);
    message.text(7, "filter");
    message
}

fn counter(name: &str) -> Message {
    let mut message = named(NEW_OBJECT, CREATE, &[TABLE, name]);
    number(&mut message, 3, COUNTER_OBJECT);
    message.nest(4, |_| {});
    message
}

/// A set of links, with a counter for each if `is_counting`.
fn link_set(name: &str, id: u32, is_counting: bool) -> Message {
    let mut message = named(NEW_SET, CREATE, &[TABLE, name]);
    number(&mut message, 3, 0);
    number(&mut message, 4, INTERFACE_NAME_TYPE << 6 | INTERFACE_NAME_TYPE);
    number(&mut message, 5, 2 * NAME_BYTES as u32);
    number(&mut message, 10, id);
    if is_counting {
        message.nest(17, |expression| {
            expression.text(1, "counter");
            expression.nest(2, |_| {});
        });
    }
    message
}

fn nonce_set() -> Message {
    let mut message = named(NEW_SET, CREATE, &[TABLE, "nonces"]);
    number(&mut message, 3, DYNAMIC_SET);
    number(&mut message, 4, 0);
    number(&mut message, 5, 8);
    message.nest(9, |description| number(description, 1, MAX_DROPPED_PROBES));
    number(&mut message, 10, 4);
    message
}

fn elements(set: &str, links: &[Ports]) -> Vec<Message> {
    let message = |links: &[Ports]| {
        let mut message = named(NEW_ELEMENTS, CREATE, &[TABLE, set]);
        message.nest(3, |list| links.iter().for_each(|ports| element(list, &key(ports))));
        message
    };
    links.chunks(ELEMENTS_PER_MESSAGE).map(message).collect()
}

fn element(list: &mut Message, key: &[u8]) {
    list.nest(1, |element| element.nest(1, |data| data.attribute(1, key)));
}

fn key((source, destination): &Ports) -> [u8; 2 * NAME_BYTES] {
    let mut key = [0; 2 * NAME_BYTES];
    key[..source.len()].copy_from_slice(source.as_bytes());
    key[NAME_BYTES..NAME_BYTES + destination.len()].copy_from_slice(destination.as_bytes());
    key
}

fn rules() -> [Message; 4] {
    let rule = |expressions: fn(&mut Message)| {
        let mut message = named(NEW_RULE, CREATE | APPEND, &[TABLE, "links"]);
        message.nest(4, |list| {
            for (register, name) in [(FIRST, INPUT_NAME), (SECOND, OUTPUT_NAME)] {
                expression(list, "meta", |meta| {
                    number(meta, 1, register);
                    number(meta, 2, name);
                });
            }
            expressions(list);
        });
        message
    };
    [
        rule(|list| {
            is_in(list, "cut");
            begins(list, &datagram::MAGIC);
            load(list, datagram::PROBE_IN_PACKET + datagram::MAGIC.len(), 8);
            expression(list, "dynset", |add| {
                add.text(1, "nonces");
                number(add, 3, 0);
                number(add, 4, THIRD);
            });
        }),
        rule(|list| {
            is_in(list, "cut");
            is_in(list, "dropped");
            expression(list, "immediate", |verdict| {
                number(verdict, 1, VERDICT_REGISTER);
                verdict.nest(2, |data| data.nest(2, |code| number(code, 1, DROP)));
            });
        }),
        rule(|list| {
            is_in(list, "passed");
            count(list, CARRIED);
        }),
        rule(|list| {
            begins(list, &datagram::PROBE_PREFIX);
            count(list, PROBES);
        }),
    ]
}

/// Matches if the link is in the set, and updates the link's counter in that set.
fn is_in(list: &mut Message, set: &str) {
    expression(list, "lookup", |lookup| {
        lookup.text(1, set);
        number(lookup, 2, FIRST);
    });
}

/// Matches if the UDP payload starts with the given bytes.
fn begins(list: &mut Message, like: &[u8]) {
    load(list, datagram::PROBE_IN_PACKET, like.len());
    expression(list, "cmp", |compare| {
        number(compare, 1, THIRD);
        number(compare, 2, EQUAL);
        compare.nest(3, |data| data.attribute(1, like));
    });
}

/// Loads a few bytes of a packet into the third register; a packet that is too
/// short ends the rule.
fn load(list: &mut Message, offset: usize, bytes: usize) {
    expression(list, "payload", |load| {
        number(load, 1, THIRD);
        number(load, 2, NETWORK_HEADER);
        number(load, 3, offset as u32);
        number(load, 4, bytes as u32);
    });
}

fn count(list: &mut Message, counter: &str) {
    expression(list, "objref", |reference| {
        number(reference, 1, COUNTER_OBJECT);
        reference.text(2, counter);
    });
}

pub(super) fn expression(list: &mut Message, name: &str, fill: impl FnOnce(&mut Message)) {
    list.nest(1, |expression| {
        expression.text(1, name);
        expression.nest(2, fill);
    });
}

pub(super) fn number(message: &mut Message, kind: u16, value: u32) {
    message.attribute(kind, &value.to_be_bytes());
}

/// Starts a message about an object in a table. `names` become attributes 1, 2 and so on.
fn named(kind: u16, flags: u16, names: &[&str]) -> Message {
    let mut message = message(BRIDGE_FAMILY, kind, flags);
    for (at, name) in names.iter().enumerate() {
        message.text(at as u16 + 1, name);
    }
    message
}

pub(super) fn message(family: u8, kind: u16, flags: u16) -> Message {
    let mut message = Message::new(NFTABLES << 8 | kind, libc::NLM_F_REQUEST as u16 | flags);
    // struct nfgenmsg: family, version, resource.
    message.body(&[family, 0, 0, 0]);
    message
}

/// Follows a path of nested attributes in a reply.
pub(super) fn find<'a>(answer: &'a [u8], path: &[u16]) -> Option<&'a [u8]> {
    path.iter().try_fold(answer.get(HEADER_BYTES + 4..)?, |bytes, &kind| attribute(bytes, kind))
}
