//! Reads the last lines of the logs of a run.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use machines::nodes::local::LOG;
use results::store::file as stored;
use results::text::{shorten, visible};
use serde_json::{Value, json};

use crate::drivers::serve::guard::open_inside;

const MAX_NODES: usize = 64;
const MAX_LINES: usize = 20;
const MAX_LINE_CHARS: usize = 400;
const TAIL_BYTES: u64 = 16 << 10;

/// Returns the name, file and last lines of each log that is not empty.
pub(super) fn tails(root: &Path, dir: &Path) -> Vec<Value> {
    let nodes = fs::read_dir(dir.join(stored::NODES)).into_iter().flatten().flatten().take(MAX_NODES);
    let names = nodes.filter_map(|node| node.file_name().into_string().ok());
    let logs = names.map(|name| (format!("{}/{name}/{LOG}", stored::NODES), name));
    let logs = logs.chain([(stored::LOG.to_owned(), "stormglass".to_owned())]);
    logs.filter_map(|(file, name)| {
        let lines = tail(&open_inside(root, &dir.join(&file))?).filter(|lines| !lines.is_empty())?;
        Some(json!({"name": name, "file": file, "lines": lines}))
    })
    .collect()
}

fn tail(file: &fs::File) -> Option<Vec<String>> {
    let from = file.metadata().ok()?.len().saturating_sub(TAIL_BYTES);
    let mut bytes = vec![0; TAIL_BYTES as usize];
    let length = file.read_at(&mut bytes, from).ok()?;
    let text = format!("{}{}", if from > 0 { "…" } else { "" }, String::from_utf8_lossy(&bytes[..length]));
    let text = results::internal::without_colors(&text);
    let shown = |line: &str| visible(&shorten(&line.replace('\t', " "), MAX_LINE_CHARS)).into_owned();
    let mut lines: Vec<String> = text.lines().rev().take(MAX_LINES).map(shown).collect();
    lines.reverse();
    Some(lines)
}
