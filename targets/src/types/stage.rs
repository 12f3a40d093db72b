//! The stages of a node's start, each with its readiness condition.

use std::fmt::Debug;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

use async_trait::async_trait;

use super::installed::is_installed;
use super::launch::Launch;
use super::node::Program;

/// The condition under which a process is ready. The bounds keep the traits that [`Stage`] was released with.
#[async_trait]
pub(crate) trait Readiness: Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// See [`Stage::ready_line`].
    fn line(&self) -> Option<&str>;

    /// See [`Stage::probe`].
    async fn probe(&self) -> Result<(), String>;
}

/// One command of a node's start.
#[derive(Debug)]
#[non_exhaustive]
pub struct Stage {
    /// The process to start. Every stage lists all files of the node.
    pub launch: Launch,
    /// How long the process may take to become ready, or `init` to finish.
    pub within: Duration,
    pub(crate) ready: Option<Box<dyn Readiness>>,
}

impl Stage {
    /// Returns the text that the process logs when it is ready, if that is its condition.
    pub fn ready_line(&self) -> Option<&str> {
        self.ready.as_ref()?.line()
    }

    /// Tests any other readiness condition once.
    ///
    /// # Errors
    /// The error says why the process is not ready.
    pub async fn probe(&self) -> Result<(), String> {
        match &self.ready {
            Some(ready) => ready.probe().await,
            None => Ok(()),
        }
    }

    /// Returns a message if the program is not installed on this machine.
    pub(crate) fn missing(&self) -> Option<String> {
        match self.launch.resolved().map(|spec| spec.program) {
            Ok(Program::Path(program)) if !is_installed(&program.to_string_lossy()) => {
                Some(format!("cannot find the {} program `{}`", self.launch.name, program.display()))
            }
            resolved => resolved.err(),
        }
    }
}
