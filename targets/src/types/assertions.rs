//! Where a process that uses an Antithesis SDK writes its assertions.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const PREFIX: &str = "assertions-";
/// The file to which scripts append.
const OF_SCRIPTS: &str = "sdk.jsonl";

/// Returns the variables for a process whose files are in `dir`. Each process gets a new file, because older SDKs
/// truncate it.
pub fn assertion_variables(dir: &Path) -> [(String, String); 2] {
    static STARTS: AtomicU64 = AtomicU64::new(0);
    let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    let file = dir.join(format!("{PREFIX}{}.jsonl", STARTS.fetch_add(1, Relaxed)));
    [("ANTITHESIS_SDK_LOCAL_OUTPUT", file), ("ANTITHESIS_OUTPUT_DIR", dir)]
        .map(|(name, path)| (name.to_owned(), path.to_string_lossy().into_owned()))
}

/// Returns whether a file of this name holds assertions.
pub fn holds_assertions(name: &str) -> bool {
    name == OF_SCRIPTS || name.starts_with(PREFIX) && name.ends_with(".jsonl")
}

/// Recognizes what the Python SDK prints on standard output because of these variables: a line, and an empty one.
#[derive(Default)]
pub(crate) struct Banner {
    has_begun: bool,
}

impl Banner {
    /// Takes each line of a process in turn, and returns whether to skip it.
    pub(crate) fn includes(&mut self, line: &[u8]) -> bool {
        let is_end = self.has_begun && line.trim_ascii().is_empty();
        self.has_begun = line.starts_with(b"Assertion output will be sent to: ");
        self.has_begun || is_end
    }
}
