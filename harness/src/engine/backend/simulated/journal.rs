//! Writes what a simulation has recorded as `messages.jsonl`.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use results::internal::{CLIENT, Claim, Entry, Kind};
use serving::simulator::{self, Happening, Party};

/// A recording with more entries loses its idle repeats. Servers that disagree can retransmit without end.
const MAX_WHOLE: usize = 200_000;
/// How often the same message on the same link is stored in any case.
const KEPT_REPEATS: u32 = 3;
const OMISSION: &str = "from here on, the messages that this server repeats without effect are not stored";

pub(super) fn write(path: &Path, names: &[String], recorded: Vec<simulator::Entry>) -> io::Result<()> {
    let name = |party| match party {
        Party::Server(server) => names[server].clone(),
        Party::Client(number) => format!("{CLIENT}{number}"),
        _ => "harness".to_owned(),
    };
    let mut out = BufWriter::new(File::create(path)?);
    Entry::write_header(&mut out)?;
    for (simulator::Entry { time, place, event, text, after }, id) in select(recorded, MAX_WHOLE) {
        let after = after.into_iter().map(u64::from).collect();
        let mut entry = Entry { id, time: time * 1000, node: name(place), text, after, ..Entry::default() };
        match event {
            Happening::Message { to, message_type, fate, is_copy } => {
                entry.to = name(to);
                entry.message_type = message_type;
                entry.copy = is_copy;
                match fate {
                    Some(Ok(at)) => entry.arrived = Some(at * 1000),
                    Some(Err(reason)) => reason.clone_into(&mut entry.lost),
                    None => {}
                }
            }
            Happening::State { changes, leads } => {
                entry.event = Kind::State;
                entry.state.extend(changes);
                entry.leads = leads;
            }
            Happening::Log { undoes } => {
                entry.event = Kind::Log;
                entry.undoes = undoes;
            }
            Happening::Stated { contradicts, topic, value, origin } => {
                entry.origin = origin.map(u64::from);
                entry.event = if contradicts { Kind::Conflict } else { Kind::Fact };
                entry.claim = Some(Box::new(Claim { topic, value }));
            }
            Happening::Named(kind) => entry.event = serde_json::from_value(kind.into())?,
        }
        entry.write(&mut out)?;
    }
    out.flush()
}

/// Returns the entries to store, with their ids. A server's first omitted message becomes a line that says so.
fn select(
    recorded: Vec<simulator::Entry>,
    max_whole: usize,
) -> impl Iterator<Item = (simulator::Entry, u64)> {
    let is_idle = if recorded.len() > max_whole { idle_repeats(&recorded) } else { Vec::new() };
    let mut noted = HashSet::new();
    recorded.into_iter().enumerate().filter_map(move |(position, mut entry)| {
        if is_idle.get(position) == Some(&true) {
            if !noted.insert(entry.place) {
                return None;
            }
            (entry.event, entry.text, entry.after) =
                (Happening::Log { undoes: false }, OMISSION.to_owned(), Vec::new());
        }
        Some((entry, position as u64 + 1))
    })
}

/// Marks the messages between servers that repeat earlier ones and caused nothing.
fn idle_repeats(recorded: &[simulator::Entry]) -> Vec<bool> {
    let mut counts: HashMap<_, u32> = HashMap::new();
    let mut is_idle = Vec::with_capacity(recorded.len());
    for entry in recorded {
        for cause in entry.after.iter().filter_map(|id| (*id as usize).checked_sub(1)) {
            if let Some(is_idle) = is_idle.get_mut(cause) {
                *is_idle = false;
            }
        }
        is_idle.push(match (entry.place, &entry.event) {
            (Party::Server(from), Happening::Message { to: Party::Server(to), message_type, .. }) => {
                let count = counts.entry((from, *to, message_type, entry.text.as_str())).or_default();
                *count += 1;
                *count > KEPT_REPEATS
            }
            _ => false,
        });
    }
    is_idle
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(from: Party, text: &str, after: &[u32]) -> simulator::Entry {
        let event = Happening::Message {
            to: Party::Server(1),
            message_type: String::new(),
            fate: None,
            is_copy: false,
        };
        simulator::Entry { time: 0, place: from, event, text: text.to_owned(), after: after.to_vec() }
    }

    #[test]
    fn only_a_large_recording_loses_repeats_and_only_those_without_effect() {
        let mut recorded = vec![message(Party::Server(0), "Vote", &[]); 8];
        recorded.push(message(Party::Server(0), "Commit", &[6]));
        recorded.extend(vec![message(Party::Client(0), "read", &[]); 5]);
        assert!(select(recorded.clone(), 14).map(|(_, id)| id).eq(1..=14));

        let kept: Vec<_> = select(recorded, 13).collect();
        assert!(kept.iter().map(|(_, id)| *id).eq([1, 2, 3, 4, 6].into_iter().chain(9..=14)));
        assert_eq!((kept[3].0.text.as_str(), kept[4].0.text.as_str()), (OMISSION, "Vote"));
    }
}
