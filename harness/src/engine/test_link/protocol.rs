//! The messages between a test library and its run. `harness/testing/PROTOCOL.md` documents them.

use serde::Deserialize;

pub(crate) const VERSION: u64 = 1;

/// Unknown fields are ignored, so that a later library can add some.
#[derive(Debug, Deserialize)]
#[serde(tag = "op", rename_all = "kebab-case")]
pub(crate) enum Operation {
    Start {
        protocol: u64,
        /// The processes without which the run ends, besides its parent.
        #[serde(default)]
        watch: Vec<i32>,
    },
    Begin {
        name: String,
    },
    Address {
        name: Option<String>,
    },
    Inject {
        fault: String,
        when: Option<String>,
    },
    Heal {
        /// `None` stands for all.
        fault: Option<u64>,
        /// Whether an error has left the block of this fault.
        #[serde(default)]
        aborted: bool,
    },
    Recover,
    Block {
        /// Without it, the calls get resets, and the other faults only if no reset ends the block.
        faults: Option<String>,
        #[serde(default)]
        spelling: Spelling,
    },
    Leave {
        error: Option<String>,
    },
    Trial {
        failure: Option<ReportedFailure>,
        #[serde(default)]
        hung: bool,
    },
    Verdict,
    End {
        failure: Option<ReportedFailure>,
        #[serde(default)]
        stop: bool,
        /// The complaints that the test has caught on purpose. The libraries of 0.5.0 do not say.
        expected: Option<Vec<usize>>,
    },
    Stop,
}

/// The code of a library that a remedy quotes.
#[derive(Debug, Deserialize)]
#[serde(default)]
pub(crate) struct Spelling {
    /// The condition that a block has succeeded.
    pub(crate) succeeded: String,
    /// How a test asks for resets alone.
    pub(crate) resets_only: String,
}

impl Default for Spelling {
    fn default() -> Self {
        Spelling { succeeded: "block.succeeded".to_owned(), resets_only: r#"faults="reset""#.to_owned() }
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ReportedFailure {
    pub(crate) message: String,
    pub(crate) file: Option<String>,
    pub(crate) line: Option<u64>,
    /// The faults that were healed because this failure left their blocks.
    pub(crate) during: Vec<u64>,
    /// Whether it is an uncaught error, which would have ended the application's process.
    pub(crate) is_crash: bool,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Request {
    pub(crate) id: u64,
    #[serde(flatten)]
    pub(crate) operation: Operation,
}

impl Operation {
    /// Returns whether its answer needs the end of the run.
    pub(crate) fn ends_run(&self) -> bool {
        matches!(self, Operation::Verdict | Operation::Stop | Operation::End { stop: true, .. })
    }
}
