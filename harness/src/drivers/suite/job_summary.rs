//! Appends Markdown to the job summary of GitHub Actions.

use std::fs::File;
use std::io::{self, Write};

use machines::output;

/// The environment variable that names the file.
pub(crate) const STEP_SUMMARY: &str = "GITHUB_STEP_SUMMARY";
/// GitHub drops the whole summary of a step that exceeds this size.
const MAX_BYTES: u64 = 1 << 20;

/// The job summary, if there is one. A run opens it early, because the sandbox hides some directories.
pub(crate) struct JobSummary(Option<io::Result<File>>);

impl JobSummary {
    pub(crate) fn open() -> Self {
        let path = std::env::var_os(STEP_SUMMARY).filter(|path| !path.is_empty());
        JobSummary(path.map(|path| File::options().append(true).create(true).open(path)))
    }

    /// Appends a section. A failure is a warning, because it does not affect the verdict.
    pub(crate) fn append(self, markdown: impl FnOnce() -> String) {
        let Some(opened) = self.0 else { return };
        let written = opened.and_then(|mut file| {
            let text = format!("\n{}\n", markdown());
            if file.metadata()?.len() + text.len() as u64 > MAX_BYTES {
                return Err(io::Error::other("it would exceed GitHub's limit of 1 MiB for a step"));
            }
            file.write_all(text.as_bytes())
        });
        if let Err(error) = written {
            output::note(&format!("warning: cannot append to {STEP_SUMMARY}: {error}; see summary.md"));
        }
    }
}
