//! Writes what a simulation has recorded as `messages.jsonl`.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use results::internal::{CLIENT, Entry, Kind};
use serving::simulator::{self, Happening, Party};

pub(super) fn write(path: &Path, names: &[String], recorded: Vec<simulator::Entry>) -> io::Result<()> {
    let name = |party| match party {
        Party::Server(server) => names[server].clone(),
        Party::Client(number) => format!("{CLIENT}{number}"),
        _ => "harness".to_owned(),
    };
    let mut out = BufWriter::new(File::create(path)?);
    for (simulator::Entry { time, place, event, text, after }, id) in recorded.into_iter().zip(1..) {
        let after = after.into_iter().map(u64::from).collect();
        let mut entry = Entry { id, time: time * 1000, node: name(place), text, after, ..Entry::default() };
        match event {
            Happening::Message { to, fate, is_copy } => {
                let end = entry.text.find([' ', '(']).unwrap_or(entry.text.len());
                entry.message_type = entry.text.drain(..end).collect();
                entry.text.drain(..entry.text.len() - entry.text.trim_start().len());
                (entry.to, entry.copy) = (name(to), is_copy);
                match fate {
                    Some(Ok(at)) => entry.arrived = Some(at * 1000),
                    Some(Err(reason)) => reason.clone_into(&mut entry.lost),
                    None => {}
                }
            }
            Happening::State(changes) => {
                entry.event = Kind::State;
                entry.state.extend(changes);
            }
            Happening::Named(kind) => entry.event = serde_json::from_value(kind.into())?,
        }
        entry.write(&mut out)?;
    }
    out.flush()
}
