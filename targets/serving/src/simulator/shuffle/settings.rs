//! A shuffle and its moves, as a schedule stores them.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::describe::server;

/// The settings of the fault `shuffle`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Shuffle {
    /// The time that the system takes to replace a leader. Drawn moves last from a fraction of it to a few times as
    /// long, unless they go by a timer.
    pub failover_ms: u64,
    /// What the system promises to survive.
    pub may: Vec<Deed>,
    /// The longest usual delay of a message.
    #[serde(default)]
    pub latency_us: u64,
    /// The longest delay of an fsync.
    #[serde(default)]
    pub fsync_us: u64,
    /// The longest time that a client's request waits for a step of its server, which it then follows at once.
    #[serde(default)]
    pub request_us: u64,
    /// The share of all messages that are lost.
    #[serde(default)]
    pub loss_percent: u8,
    /// Whether it draws moves from the run's seed, besides the written ones.
    #[serde(default)]
    pub draws: bool,
    /// Whether the drawn moves can go by timers. A schedule of 0.4.0 lacks it, and so draws the moves that it had.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub themes: bool,
    /// Whether the themes include those with bare quorums. A schedule of 0.5.0 lacks it, for the same reason.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub quorums: bool,
    /// The written moves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<Move>,
}

/// What a move does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Deed {
    /// Keeps the messages of links waiting, in their order.
    Hold,
    /// The same for one type, which the others overtake.
    Reorder,
    /// Drops messages silently.
    Lose,
    /// Delivers an earlier message again.
    Repeat,
    /// Ends connections, with the messages on their way.
    Cut,
    /// Keeps servers from taking any step.
    Pause,
    /// Ends their processes.
    Kill,
    /// Also drops their unsynced writes.
    LoseUnsynced,
    /// Also drops some of them.
    Torn,
    /// Keeps their fsyncs from ending.
    SlowFsync,
}

impl Deed {
    /// All deeds, each with its name in schedules and in `--faults`.
    pub const NAMED: [(&str, Deed); 10] = [
        ("hold", Deed::Hold),
        ("reorder", Deed::Reorder),
        ("lose", Deed::Lose),
        ("repeat", Deed::Repeat),
        ("cut", Deed::Cut),
        ("pause", Deed::Pause),
        ("kill", Deed::Kill),
        ("lose-unsynced", Deed::LoseUnsynced),
        ("torn", Deed::Torn),
        ("slow-fsync", Deed::SlowFsync),
    ];
    /// The deeds that stop servers, which start again at the end of the move.
    pub const CRASHES: [Deed; 3] = [Deed::Kill, Deed::LoseUnsynced, Deed::Torn];

    /// Returns its name in schedules and in `--faults`.
    pub fn name(self) -> &'static str {
        Deed::NAMED[self as usize].0
    }

    /// Returns whether it acts on messages, and so needs no control of the servers.
    pub fn is_on_links(self) -> bool {
        matches!(self, Deed::Hold | Deed::Reorder | Deed::Lose | Deed::Repeat | Deed::Cut)
    }
}

/// The index of a server, which a schedule writes as its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seat(pub usize);

impl Serialize for Seat {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&server(self.0))
    }
}

impl<'de> Deserialize<'de> for Seat {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        let number = name.strip_prefix('n').and_then(|number| number.parse::<usize>().ok());
        let index = number.and_then(|number| number.checked_sub(1));
        index
            .map(Seat)
            .ok_or_else(|| serde::de::Error::custom(format!("`{name:.40}` is no node; write `n1`")))
    }
}

/// Which links between the nodes and the peers of a move it affects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Way {
    /// All.
    #[default]
    Both,
    /// Those from the nodes.
    Out,
    /// Those to the nodes.
    In,
}

/// A fault that begins at one step of one server. Unlike a time, that step survives the removal of other moves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Move {
    /// The server that takes the step.
    pub when: Seat,
    /// The kind of step, such as `ask_vote: put vote, send vote`.
    pub step: String,
    /// Which of that server's steps of this kind it is, from 1.
    pub nth: u32,
    /// What happens.
    pub does: Deed,
    /// The servers to which it happens.
    pub nodes: Vec<Seat>,
    /// The other ends of the links.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<Seat>,
    /// The direction of the links.
    #[serde(default, skip_serializing_if = "is_default")]
    pub way: Way,
    /// The type of the messages, unless it affects all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<String>,
    /// Which of the link's messages of this type is repeated, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
    /// Whether it holds only the next message of its type, with the retries of that message.
    #[serde(default, skip_serializing_if = "is_default")]
    pub single: bool,
    /// Whether it ends the earlier moves, except those on a few links or for one type of message.
    #[serde(default, skip_serializing_if = "is_default")]
    pub alone: bool,
    /// How long it lasts.
    #[serde(default)]
    pub for_us: u64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Move {
    pub(super) fn has_link(&self, from: usize, to: usize) -> bool {
        let joins = |node, peer| self.nodes.contains(&Seat(node)) && self.peers.contains(&Seat(peer));
        self.way != Way::In && joins(from, to) || self.way != Way::Out && joins(to, from)
    }

    /// Returns whether it stops its nodes, or separates them from half of the servers or more.
    pub(super) fn is_broad(&self, servers: usize) -> bool {
        !self.does.is_on_links() || self.only.is_none() && 2 * self.peers.len() >= servers
    }

    pub(super) fn cuts_off(&self, server: usize, servers: usize) -> bool {
        self.does.is_on_links() && self.is_broad(servers) && self.nodes.contains(&Seat(server))
    }

    /// Returns every server that it names.
    pub fn seats(&self) -> impl Iterator<Item = Seat> {
        self.nodes.iter().chain(&self.peers).copied().chain([self.when])
    }

    fn links(&self) -> String {
        let nodes = listed(&self.nodes);
        let peers = listed(&self.peers);
        match self.way {
            Way::Both => format!("between {nodes} and {peers}"),
            Way::Out => format!("from {nodes} to {peers}"),
            Way::In => format!("from {peers} to {nodes}"),
        }
    }
}

fn listed(seats: &[Seat]) -> String {
    Vec::from_iter(seats.iter().map(|seat| server(seat.0))).join("+")
}

/// Says what happens, as in `the links between n1 and n2+n3 are cut for 412 ms`.
impl fmt::Display for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = listed(&self.nodes);
        let links = self.links();
        let messages =
            self.only.as_ref().map_or("the messages".to_owned(), |it| format!("the `{it}` messages"));
        if self.alone {
            f.write_str("the earlier moves end, and ")?;
        }
        match self.does {
            Deed::Reorder if self.single => write!(f, "one of {messages} {links} is held with its retries"),
            Deed::Hold | Deed::Reorder => write!(f, "{messages} {links} are held"),
            Deed::Lose => write!(f, "{messages} {links} are lost"),
            Deed::Repeat => {
                return write!(f, "number {} of {messages} {links} arrives again", self.number.unwrap_or(0));
            }
            Deed::Cut => write!(f, "the links {links} are cut"),
            Deed::Pause => write!(f, "a pause stops {nodes}"),
            Deed::Kill => write!(f, "a kill stops {nodes}"),
            Deed::LoseUnsynced | Deed::Torn => write!(f, "a power failure stops {nodes}"),
            Deed::SlowFsync => write!(f, "the fsyncs of {nodes} hang"),
        }?;
        write!(f, " for {} ms", self.for_us.div_ceil(1000))
    }
}
