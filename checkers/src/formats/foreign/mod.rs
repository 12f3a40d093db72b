//! The formats of other tools, and the table of all formats.
//!
//! A new format needs a file, and entries here and in the parent module. A test requires a sample in
//! `checkers/tests/suite/formats_fuzz.rs`.

pub mod awdit;
pub mod charset;
pub mod csv;
pub mod dbcop;
pub mod edn;
pub(crate) mod events;
mod fields;
pub mod histgen;
pub mod jepsen_log;
pub mod json;
pub mod kv;
mod operation;
mod order;
mod outcome;
pub mod plume;
mod sessions;
mod source;
mod timestamp;
mod words;

use std::fmt;
use std::io::{self, BufRead};
use std::str::FromStr;

#[cfg(feature = "jsonl")]
use crate::formats::native::jsonl;
use crate::record::history::{History, HistoryError};
pub use source::MAX_EVENT_BYTES;

/// Defines [`Format`] and [`read`] from rows of `Variant: name, reader, file extensions, summary;`.
macro_rules! formats {
    ($($variant:ident: $name:literal, $read:path, $extensions:expr, $summary:literal;)*) => {
        /// A history file format.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Format {
            $(#[doc = concat!("`", $name, "`: ", $summary, ".")] $variant,)*
        }

        impl Format {
            /// Returns all supported formats.
            pub const fn all() -> &'static [Format] {
                &[$(Format::$variant),*]
            }

            /// Returns the name that selects this format, such as `edn`.
            pub const fn name(self) -> &'static str {
                match self { $(Format::$variant => $name,)* }
            }

            pub(crate) const fn summary(self) -> &'static str {
                match self { $(Format::$variant => $summary,)* }
            }

            fn extensions(self) -> &'static [&'static str] {
                match self { $(Format::$variant => &$extensions,)* }
            }
        }

        /// Reads a history in the given format.
        ///
        /// # Errors
        /// Fails if the input is unreadable, is not in that format, or holds an ill-formed history.
        pub fn read(format: Format, mut input: impl BufRead) -> Result<History, FormatError> {
            read_from(format, &mut input)
        }

        /// Not generic, so that the readers get this crate's level of optimisation, not the caller's.
        fn read_from(format: Format, input: &mut dyn BufRead) -> Result<History, FormatError> {
            match format { $(Format::$variant => $read(input),)* }
        }
    };
}

// Add new formats at the end, so that the existing variants keep their discriminants.
formats! {
    Jsonl: "jsonl", json::read_lines, ["jsonl", "ndjson"], "Stormglass's history.jsonl, one event per line";
    Edn: "edn", edn::read, ["edn"], "the EDN of Jepsen, Knossos and Elle";
    Json: "json", json::read, ["json"], "Jepsen's operations as JSON, as used by elle-cli";
    JepsenLog: "jepsen-log", jepsen_log::read, ["log"],
        "Jepsen's log lines, including Porcupine's etcd logs";
    Kv: "porcupine-kv", kv::read, [], "Porcupine's key-value test histories";
    Histgen: "histgen", histgen::read, [], "register histories from the benchmark generator";
    Awdit: "awdit", awdit::read, [], "AWDIT's test format";
    Plume: "plume", plume::read, [], "the text format of Plume and PolySI, also read by AWDIT";
    DbcopJson: "dbcop-json", dbcop::read_json, [], "dbcop's JSON format";
    DbcopText: "dbcop-text", dbcop::read_text, ["hist"], "dbcop's text format";
    Csv: "csv", csv::read, ["csv", "tsv"], "comma-separated values with a header row";
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The error for an unknown [`Format`] name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoSuchFormat {
    /// The name that was not recognised.
    pub name: String,
}

impl FromStr for Format {
    type Err = NoSuchFormat;

    fn from_str(name: &str) -> Result<Self, NoSuchFormat> {
        Format::all()
            .iter()
            .copied()
            .find(|format| format.name() == name)
            .ok_or_else(|| NoSuchFormat { name: name.into() })
    }
}

/// The maximum number of bytes that [`detect`] examines.
pub const DETECT_BYTES: usize = 64 << 10;

/// Detects the format of a file, or returns `None` if no format matches.
///
/// `first_bytes` should hold the first [`DETECT_BYTES`] of the file, or all of a shorter file.
/// `file_name` may be empty; it is only used if the content is inconclusive.
pub fn detect(first_bytes: &[u8], file_name: &str) -> Option<Format> {
    let bytes = first_bytes.strip_prefix(charset::BYTE_ORDER_MARK).unwrap_or(first_bytes);
    let bytes = &bytes[..bytes.len().min(DETECT_BYTES)];
    let first_line = || bytes.split(|byte| *byte == b'\n').find(|line| !line.trim_ascii().is_empty());
    let Some(line) = first_line().map(<[u8]>::trim_ascii) else { return by_name(file_name) };
    let lines = || bytes.split(|byte| *byte == b'\n');
    match line[0] {
        // A log may start with a comment, `[INFO]` or `[2024-05-31 12:00:00]`.
        _ if matches!(line, [b'#', b' ', ..] | [b'[', b'0'..=b'9' | b'A'..=b'Z', ..])
            && lines().any(jepsen_log::looks_like) =>
        {
            Some(Format::JepsenLog)
        }
        b'{' | b'[' | b'(' => detect_nested(bytes, line),
        _ if csv::looks_like(bytes) => Some(Format::Csv),
        // JSON with a comment: the JSON reader gives the best error. dbcop's text also has comments, but
        // no objects.
        b'/' if lines().any(|line| matches!(line.trim_ascii(), [b'{', ..] | [b'[', b'{', ..])) => {
            Some(Format::Json)
        }
        b';' | b'#' => detect_nested(bytes, line),
        _ if awdit::looks_like(line) => Some(Format::Awdit),
        _ if plume::looks_like(line) => Some(Format::Plume),
        _ if line.starts_with(b"//") => Some(Format::DbcopText),
        // A log may start with lines that are not operations.
        _ if lines().any(jepsen_log::looks_like) => Some(Format::JepsenLog),
        _ => by_name(file_name),
    }
}

/// Detects the formats that start with a bracket or an EDN comment.
fn detect_nested(bytes: &[u8], line: &[u8]) -> Option<Format> {
    if dbcop::looks_like(line) {
        return Some(Format::DbcopText);
    }
    // Decide by the opening brackets and the first key or value after them.
    let text = skip_comments(bytes);
    let brackets = text
        .iter()
        .take_while(|byte| matches!(byte, b'[' | b'{' | b'(') || byte.is_ascii_whitespace())
        .count();
    let (opening, rest) = text.split_at(brackets);
    let opening: Vec<u8> = opening.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let json_key = rest.first() == Some(&b'"') && key_has_colon(rest);
    match &opening[..] {
        [b'[', b'[', ..] => Some(Format::DbcopJson),
        [b'{'] if json_key && histgen::looks_like(line) => Some(Format::Histgen),
        [b'{'] if json_key && has_sessions(bytes) => Some(Format::DbcopJson),
        // In `history.jsonl`, each line is a complete object with a time and a value.
        [b'{']
            if json_key
                && looks_like_jsonl(line)
                && contains(line, b"\"time\"")
                && contains(line, b"\"value\"") =>
        {
            Some(Format::Jsonl)
        }
        [b'{'] | [b'[', b'{'] if json_key => Some(Format::Json),
        [b'[' | b'(', ..] | [b'{', ..] | [] => {
            let first_map = text.split(|byte| *byte == b'}').next().unwrap_or_default();
            let porcupine = contains(first_map, b":key ") && !contains(first_map, b":time ");
            Some(if porcupine { Format::Kv } else { Format::Edn })
        }
        _ => None,
    }
}

#[cfg(feature = "jsonl")]
fn looks_like_jsonl(line: &[u8]) -> bool {
    jsonl::looks_like(line)
}
#[cfg(not(feature = "jsonl"))]
fn looks_like_jsonl(line: &[u8]) -> bool {
    line.ends_with(b"}")
}

fn skip_comments(mut bytes: &[u8]) -> &[u8] {
    loop {
        bytes = bytes.trim_ascii_start();
        match (bytes.first(), bytes.iter().position(|byte| *byte == b'\n')) {
            (Some(b';'), Some(end)) => bytes = &bytes[end..],
            _ => return bytes,
        }
    }
}

/// Returns whether the string at the start of `bytes` is followed by a colon and a JSON value.
fn key_has_colon(bytes: &[u8]) -> bool {
    let Some(end) = bytes[1..].iter().position(|byte| *byte == b'"') else { return false };
    let Some(value) = bytes[end + 2..].trim_ascii_start().strip_prefix(b":") else { return false };
    // In EDN, the colon after a string may start a keyword.
    match value.trim_ascii_start() {
        [] | [b'"' | b'-' | b'[' | b'{' | b'0'..=b'9', ..] => true,
        value => [&b"true"[..], b"false", b"null"].iter().any(|word| value.starts_with(word)),
    }
}

/// Returns whether `bytes` contains the field names of dbcop's wrapper object.
fn has_sessions(bytes: &[u8]) -> bool {
    contains(bytes, b"\"data\"") && (contains(bytes, b"\"params\"") || contains(bytes, b"\"events\""))
}

fn contains(bytes: &[u8], text: &[u8]) -> bool {
    bytes.windows(text.len()).any(|window| window == text)
}

fn by_name(file_name: &str) -> Option<Format> {
    let extension = file_name.rsplit_once('.')?.1.to_ascii_lowercase();
    Format::all().iter().copied().find(|format| format.extensions().contains(&extension.as_str()))
}

/// An error from reading a history file.
#[derive(Debug)]
#[non_exhaustive]
pub enum FormatError {
    /// The input could not be read.
    Io {
        /// The 1-based number of the line being read.
        line: usize,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The input has invalid syntax or a malformed operation.
    Syntax {
        /// The 1-based line number.
        line: usize,
        /// The 1-based column, in bytes.
        column: usize,
        /// A description of the problem and, where possible, its remedy.
        reason: String,
    },
    /// An event or a line is longer than [`MAX_EVENT_BYTES`].
    TooLong {
        /// The 1-based line on which it starts.
        line: usize,
    },
    /// The file ends inside an event or a list.
    CutOff {
        /// The 1-based line on which the incomplete item starts.
        line: usize,
    },
    /// The events are valid individually but form an ill-formed history.
    History {
        /// The 1-based line on which the offending event starts.
        line: usize,
        /// The rule that the event violates.
        error: HistoryError,
    },
    /// An error from the `history.jsonl` reader.
    #[cfg(feature = "jsonl")]
    Jsonl(jsonl::ReadError),
}

impl FormatError {
    /// An error about an event that has already been read.
    fn at_event(history: &History, position: usize, reason: String) -> Self {
        FormatError::Syntax { line: history.line(position).unwrap_or(position + 1), column: 1, reason }
    }
}

impl fmt::Display for FormatError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FormatError::Io { line, source } => write!(f, "line {line}: cannot be read: {source}"),
            FormatError::Syntax { line, column, reason } => {
                write!(f, "line {line}, column {column}: {reason}")
            }
            FormatError::TooLong { line } => write!(
                f,
                "line {line}: an operation or a line longer than {} MiB begins here; is a bracket or a quote not closed?",
                MAX_EVENT_BYTES >> 20
            ),
            FormatError::CutOff { line } => write!(
                f,
                "line {line}: the file ends in the middle of the entry that starts here; complete the \
                 entry, or remove it to check the rest"
            ),
            FormatError::History { line, error } => write!(f, "line {line}: {error}"),
            #[cfg(feature = "jsonl")]
            FormatError::Jsonl(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for FormatError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            FormatError::Io { source, .. } => Some(source),
            _ => None,
        }
    }
}

#[cfg(feature = "jsonl")]
impl From<jsonl::ReadError> for FormatError {
    fn from(error: jsonl::ReadError) -> Self {
        FormatError::Jsonl(error)
    }
}

impl fmt::Display for NoSuchFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = Format::all().iter().map(|format| format.name()).collect::<Vec<_>>().join(", ");
        write!(f, "unknown format `{}`; expected one of {known}", self.name)
    }
}
impl std::error::Error for NoSuchFormat {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_format_from_first_bytes() {
        for (text, name, format) in [
            (
                "{\"index\":0,\"time\":1,\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"value\":null}\n",
                "",
                Format::Jsonl,
            ),
            (
                "\u{feff}{\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"value\":null}\n",
                "x.edn",
                Format::Json,
            ),
            ("\n[{\"process\":0,\"type\":\"invoke\"}", "", Format::Json),
            ("[\n {\"type\" : \"invoke\"}", "", Format::Json),
            ("{\"type\":\"meta\",\"ops\":3}\n", "", Format::Histgen),
            ("{:type :invoke}", "x.json", Format::Edn),
            ("; a comment\n\n[{:type :invoke}", "", Format::Edn),
            ("({:type :invoke})", "", Format::Edn),
            ("{\"type\" :invoke}", "", Format::Edn),
            ("#jepsen.history.Op{:type :invoke}", "", Format::Edn),
            ("[]", "", Format::Edn),
            ("{:process 0, :type :invoke, :f :get, :key \"7\", :value nil}", "c.txt", Format::Kv),
            ("INFO  jepsen.util - 0\t:invoke\t:read\tnil\n", "", Format::JepsenLog),
            ("chatter\nmore\n0\t:invoke\t:read\tnil\n", "", Format::JepsenLog),
            ("w 0 1\n", "", Format::Awdit),
            ("\nr(1,2,3,4)\n", "", Format::Plume),
            ("[[{\"events\":[]}]]", "", Format::DbcopJson),
            ("{\"params\":{\"id\":0},\"data\":[[", "", Format::DbcopJson),
            ("[x:=1 y==?]!\n", "", Format::DbcopText),
            ("// x\n", "", Format::DbcopText),
            ("process,type,f,value\n", "", Format::Csv),
            ("start, end, op\n", "", Format::Csv),
            ("", "a.log", Format::JepsenLog),
            ("\n \n", "a.jsonl", Format::Jsonl),
            ("hello", "a.csv", Format::Csv),
        ] {
            assert_eq!(detect(text.as_bytes(), name), Some(format), "{text}");
        }
        assert_eq!(detect(b"hello", "world"), None);
        assert_eq!(detect(b"", ""), None);
        assert_eq!(detect(b"{", "x"), Some(Format::Edn));
    }

    #[test]
    fn format_names_round_trip() {
        for &format in Format::all() {
            assert_eq!(format.name().parse(), Ok(format));
        }
        let error = "xml".parse::<Format>().unwrap_err().to_string();
        assert!(error.starts_with("unknown format `xml`; expected one of jsonl, edn,"), "{error}");
    }
}
