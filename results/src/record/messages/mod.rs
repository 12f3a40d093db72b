//! The messages, decisions and states of a run, as `messages.jsonl` stores them.
//!
//! Everything after this file is the same for simulations and for the router, and never affects the verdict.
//!
//! | part | place |
//! |---|---|
//! | The journal of a simulation: messages, logs, states and contradicted facts | `targets/serving/src/simulator/journal.rs` |
//! | Both sides of a broken invariant | `targets/serving/src/simulator/disagreement.rs` |
//! | Writing the file | `harness/src/engine/backend/{simulated,routed}/journal.rs` |
//! | Finding the cause, and telling it | `results/src/account/cause/` |
//! | Reading the words of a file from version 0.3 | `upgrade.rs` |
//! | The moves of a partition, and the exact leaders of a simulation | `results/src/record/nemesis/changes.rs` |
//! | Compressing it in chunks for the report | `results/src/outputs/report/messages.rs` |
//! | The diagram and the state panel | `results/report/messages/` |

mod heartbeats;
mod upgrade;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;

use checkers::internal::cold;
use serde::{Deserialize, Serialize};

use crate::record::hash::FastMap;

/// The name of the file in a run's directory.
pub const MESSAGES: &str = "messages.jsonl";
/// How the lane of a client begins. Its number follows.
pub const CLIENT: &str = "client ";

/// The first line of a file. One without it is read as version 0.3 wrote it.
const HEADER: &str = r#"{"format":2}"#;
/// The rest of a longer file is ignored.
const MAX_BYTES: u64 = 1 << 30;
const MAX_LANES: usize = 1000;

/// One line of `messages.jsonl`. Times are in ns since the start of the run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    /// A number that no other entry has.
    pub id: u64,
    /// When the message was sent or the event happened.
    pub time: u64,
    /// The kind of entry.
    pub event: Kind,
    /// The sender of a message, or the server of another event.
    pub node: String,
    /// The recipient of a message.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub to: String,
    /// The type of a message.
    #[serde(rename = "type", skip_serializing_if = "String::is_empty")]
    pub message_type: String,
    /// The content of a message, or what there is to say about another event.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// When the recipient took the message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arrived: Option<u64>,
    /// Why it never did.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub lost: String,
    /// Whether the network made this message as a duplicate.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub copy: bool,
    /// The fields of the state that changed. A field that is gone has no value.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub state: BTreeMap<String, Option<String>>,
    /// Whether the server leads from this state on, if that or its term has changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leads: Option<bool>,
    /// Whether this line of a log reports that a write was discarded or applied again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub undoes: bool,
    /// What the server claimed in a fact or a conflict.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim: Option<Box<Claim>>,
    /// The ids of the entries that caused this one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<u64>,
    /// The id of the message that first took the claimed value to or from the server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<u64>,
    /// Whether this message only shows that its sender is alive. The reader of a file finds that out.
    #[serde(skip)]
    pub is_heartbeat: bool,
}

/// One side of a broken invariant.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Claim {
    /// What the servers must agree on, such as `entry 7`.
    pub topic: String,
    /// The value that this server had.
    pub value: String,
}

/// The kind of an [`Entry`]. `results/report/messages/data.js` has the same order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// A message.
    #[default]
    Message,
    /// A change of a server's state.
    State,
    /// The end of an fsync.
    Fsync,
    /// A start of a server.
    Start,
    /// The end of a server's process.
    Crash,
    /// A server was paused.
    Pause,
    /// A paused server continues.
    Resume,
    /// What a server did that another later contradicted.
    Fact,
    /// That contradiction.
    Conflict,
    /// Nothing later was recorded.
    End,
    /// A line of a server's log, or an event of a later version.
    #[serde(other)]
    Log,
}

impl Entry {
    /// Writes the line that precedes the entries.
    ///
    /// # Errors
    /// Fails if `out` does.
    pub fn write_header(out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{HEADER}")
    }

    /// Appends the entry as a line.
    ///
    /// # Errors
    /// Fails if `out` does.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut line = serde_json::to_vec(self)?;
        line.push(b'\n');
        out.write_all(&line)
    }

    pub(crate) fn is_message(&self) -> bool {
        self.event == Kind::Message
    }

    /// Returns the client that sends or receives this message.
    pub(crate) fn client(&self) -> Option<&str> {
        [&self.node, &self.to].into_iter().find(|name| name.starts_with(CLIENT)).map(String::as_str)
    }

    /// Returns the type and the content of a message.
    pub(crate) fn content(&self) -> String {
        format!("{} {}", self.message_type, self.text).trim().to_owned()
    }
}

/// The entries of a run in order of time. `id`, `after` and `origin` are positions in `entries`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Journal {
    pub(crate) entries: Vec<Entry>,
}

impl Journal {
    /// Reads the file of a run. Unreadable lines are skipped, because a diagram is no part of a verdict.
    pub(crate) fn read(dir: &Path) -> Option<Self> {
        let file = BufReader::new(File::open(dir.join(MESSAGES)).ok()?.take(MAX_BYTES));
        let mut lines = file.split(b'\n').map_while(Result::ok).peekable();
        let has_header = lines.next_if(|line| line.trim_ascii() == HEADER.as_bytes()).is_some();
        let mut entries: Vec<Entry> = lines.filter_map(|line| serde_json::from_slice(&line).ok()).collect();
        if !has_header {
            entries.iter_mut().for_each(upgrade::upgrade);
        }
        let journal = Self::new(entries);
        journal.entries.iter().any(Entry::is_message).then_some(journal)
    }

    pub(crate) fn new(mut entries: Vec<Entry>) -> Self {
        let mut lanes: FastMap<String, ()> = FastMap::default();
        entries.retain(|entry| {
            let mut fits = |name: &String| {
                lanes.contains_key(name)
                    || lanes.len() < MAX_LANES && lanes.insert(name.clone(), ()).is_none()
            };
            !entry.node.is_empty()
                && fits(&entry.node)
                && (!entry.is_message() || !entry.to.is_empty() && fits(&entry.to))
        });
        // Stormglass's own files are in order and numbered from 1, so they need neither sorting nor a map.
        let mut last = (0, 0);
        let is_plain = entries.iter().all(|entry| {
            let (time, id) = std::mem::replace(&mut last, (entry.time, entry.id));
            time <= entry.time && entry.id == id + 1
        });
        let mut positions: FastMap<u64, u64> = FastMap::default();
        if !is_plain {
            cold::sort_by_key(&mut entries, |entry| (entry.time, entry.id));
            positions.extend(entries.iter().map(|entry| entry.id).zip(0..));
        }
        for (entry, position) in entries.iter_mut().zip(0..) {
            entry.id = position;
            // A cause precedes its effect, so no file can make a search go in a circle.
            let link = |id: u64| {
                let found = if is_plain { id.checked_sub(1) } else { positions.get(&id).copied() };
                found.filter(|cause| *cause < position)
            };
            entry.after = std::mem::take(&mut entry.after).into_iter().filter_map(link).collect();
            entry.origin = entry.origin.and_then(link);
        }
        heartbeats::mark(&mut entries);
        Journal { entries }
    }

    /// Returns the position of the first entry at or after `time`.
    pub(crate) fn position_at(&self, time: u64) -> usize {
        self.entries.partition_point(|entry| entry.time < time)
    }
}
