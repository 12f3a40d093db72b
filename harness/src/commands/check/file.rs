//! Locates and reads a history given on the command line.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};

use checkers::History;
use checkers::formats::{self, DETECT_BYTES, Format, FormatError, charset};
use checkers::jsonl::ReadError;
use machines::output;
use results::store::file as stored;

use crate::commands::cli::CheckArgs;
use crate::engine::file_kind::FileKind;

mod compressed;
mod keys;

pub(super) use keys::fit_keys;

/// The path that stands for standard input.
const STDIN: &str = "-";
const BUFFER_BYTES: usize = 1 << 20;

/// The kind of input at a path.
#[derive(Debug, PartialEq, Eq)]
pub enum Input {
    /// A Stormglass run directory.
    Run,
    /// A history file.
    File(PathBuf),
}

/// Determines whether `path` is a file, a Stormglass run, or a test in Jepsen's store.
pub fn find(path: &Path) -> Result<Input, Box<dyn std::error::Error>> {
    if !path.is_dir() {
        return Ok(Input::File(path.to_owned()));
    }
    if path.join(stored::HISTORY).exists() || path.join(stored::PLAN).exists() {
        return Ok(Input::Run);
    }
    let names = ["history.edn", "history.edn.gz"];
    if let Some(jepsen) = names.iter().map(|name| path.join(name)).find(|file| file.exists()) {
        return Ok(Input::File(jepsen));
    }
    let binary = path.join("test.jepsen").exists() || path.join("jepsen.history").exists();
    let why = if binary {
        "only Jepsen's binary history; write history.edn with Jepsen's own `jepsen.store` and check that"
    } else {
        "neither history.jsonl (a Stormglass run) nor history.edn (a Jepsen test); specify a run, a \
         test or a file"
    };
    Err(format!("{} is a directory with {why}", path.display()).into())
}

/// Reads a history. Without `format`, detects the format from the first bytes.
pub fn read(path: &Path, format: Option<Format>) -> Result<History, Box<dyn std::error::Error>> {
    let shown =
        if path == Path::new(STDIN) { "standard input".to_owned() } else { path.display().to_string() };
    let input: Box<dyn Read> = if path == Path::new(STDIN) {
        Box::new(io::stdin().lock())
    } else {
        Box::new(File::open(path).map_err(|error| format!("cannot open {shown}: {error}"))?)
    };
    let unreadable = |error| format!("cannot read {shown}: {error}");
    let mut input = compressed::expand(input).and_then(charset::decode).map_err(unreadable)?;
    let mut head = Vec::new();
    input.by_ref().take(DETECT_BYTES as u64).read_to_end(&mut head).map_err(unreadable)?;
    let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let format = match format.or_else(|| formats::detect(&head, name.trim_end_matches(".gz"))) {
        Some(format) => format,
        // An empty file is an empty history in any format.
        None if head.trim_ascii().is_empty() => Format::Jsonl,
        None => {
            if let Some(kind) = FileKind::of_file(path) {
                return Err(format!("{shown}: {}", kind.advice(path)).into());
            }
            let known: Vec<&str> = Format::all().iter().map(|format| format.name()).collect();
            return Err(format!(
                "{shown}: line 1 does not match any known history format; specify one with --format: {}",
                known.join(", ")
            )
            .into());
        }
    };
    let whole: Box<dyn BufRead> =
        Box::new(BufReader::with_capacity(BUFFER_BYTES, Cursor::new(head).chain(input)));
    let history =
        formats::read(format, whole).map_err(|error| format!("{shown}: {error}{}", hint(format, &error)))?;
    for warning in history.warnings() {
        output::err(format_args!("warning: {shown}: {warning}"));
    }
    Ok(history)
}

/// Gives the operations on registers their usual names, by which violations are named and explained.
pub(super) fn fit_names(mut history: History, args: &CheckArgs) -> History {
    let name = args.model.as_ref().or(args.checker.as_ref()).or(args.workload.as_ref());
    let name = name.map_or("", |name| name.trim_start_matches("per-key-"));
    if matches!(name, "register" | "cas-register" | "staleness") {
        for (other, usual) in [("get", "read"), ("set", "write"), ("put", "write")] {
            history.rename_function(other, usual);
        }
    }
    history
}

/// Returns a hint for an error that a different `--format` may avoid.
fn hint(format: Format, error: &FormatError) -> String {
    match error {
        FormatError::Jsonl(
            ReadError::Syntax { .. } | ReadError::Index { .. } | ReadError::History { .. },
        ) => " (if Stormglass did not record this file, try the more lenient `--format json`)".to_owned(),
        FormatError::Syntax { .. } => format!(" (read as {format})"),
        _ => String::new(),
    }
}
