//! Writes the router's messages to `messages.jsonl`, and prints what `--opt log` asks for.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter};
use std::path::PathBuf;
use std::time::Duration;

use machines::nodes::local::LOG;
use machines::output;
use results::internal::{CLIENT, Entry, Kind, MESSAGES};
use results::text::visible;
use targets::internal::maelstrom::{Journal, Party, Record, Settings};

/// Later messages are left out.
const MAX_MESSAGES: u64 = 300_000;
const MAX_BYTES: usize = 100 << 20;
const FOLLOW_INTERVAL: Duration = Duration::from_millis(50);

/// `nodes` has the name and the directory of each node, which is `nodes/NAME` in the run's directory.
pub(super) fn create(nodes: &[(String, PathBuf)], settings: &Settings) -> io::Result<Journal> {
    let dir = nodes.first().and_then(|(_, dir)| dir.ancestors().nth(2)).ok_or(io::ErrorKind::NotFound)?;
    let mut file = BufWriter::with_capacity(1 << 16, File::create(dir.join(MESSAGES))?);
    Entry::write_header(&mut file)?;
    let mut out = Some(file);
    let logs = |word: &str| settings.log.iter().any(|it| it == word);
    let (prints_sent, prints_received, names) = (logs("send"), logs("recv"), settings.names.clone());
    if logs("stderr") {
        follow_logs(nodes)?;
    }
    let name = move |party| match party {
        Party::Node(node) => names[node].clone(),
        Party::Service(name) => name.to_owned(),
        Party::Client(_, Some(thread)) => format!("{CLIENT}{thread}"),
        Party::Client(_, None) => format!("{CLIENT}setup"),
    };
    let mut bytes = 0;
    Ok(Box::new(move |Record { id, sent, from, to, message_type, text, is_copy, after }, fate| {
        if prints_sent || prints_received && fate.is_ok() {
            let line = format!("{} → {}: {message_type} {text}", name(from), name(to));
            output::err(format_args!(
                "{:.3}s  {}{}",
                sent as f64 / 1e6,
                visible(&line),
                fate.err().map(|why| format!(" (dropped: {why})")).unwrap_or_default()
            ));
        }
        let Some(file) = &mut out else { return };
        bytes += text.len();
        let mut entry = Entry {
            id,
            time: sent * 1000,
            node: name(from),
            to: name(to),
            message_type,
            text,
            copy: is_copy,
            after,
            ..Entry::default()
        };
        match fate {
            Ok(at) => entry.arrived = Some(at * 1000),
            Err(reason) => reason.clone_into(&mut entry.lost),
        }
        let is_last = id > MAX_MESSAGES || bytes > MAX_BYTES;
        if is_last {
            let text = "the recording reached its limit".to_owned();
            entry =
                Entry { id, time: entry.time, node: entry.node, event: Kind::End, text, ..Entry::default() };
        }
        // The verdict does not need the diagram.
        if entry.write(file).is_err() || is_last {
            out = None;
        }
    }))
}

/// Prints the new lines of the nodes' logs until the program ends.
fn follow_logs(nodes: &[(String, PathBuf)]) -> io::Result<()> {
    let open = |(name, dir): &(String, PathBuf)| {
        Ok((
            name.clone(),
            BufReader::new(File::options().read(true).append(true).create(true).open(dir.join(LOG))?),
        ))
    };
    let mut logs: Vec<_> = nodes.iter().map(open).collect::<io::Result<_>>()?;
    let follow = move || loop {
        std::thread::sleep(FOLLOW_INTERVAL);
        for (name, log) in &mut logs {
            for line in log.split(b'\n').map_while(Result::ok).take(10_000) {
                output::err(format_args!("{name}: {}", visible(&String::from_utf8_lossy(&line))));
            }
        }
    };
    std::thread::Builder::new().spawn(follow).map(drop)
}
