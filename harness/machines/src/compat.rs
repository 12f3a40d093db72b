//! Methods that earlier releases exported from `harness`. See `docs/about/compatibility.md`.
#![allow(missing_docs)]

use crate::agent::{AgentError, AgentNode};
use crate::backend::docker::leftovers::RunResources;
use crate::backend::docker::owner::ControllerState;
use crate::nodes::process_tree::Threads;
use crate::nodes::{Cluster, NodeError, ServerState};

#[doc(hidden)]
impl AgentNode {
    #[deprecated(note = "use `with_display_command`")]
    pub fn run_by(self, program: String) -> Self {
        self.with_display_command(program)
    }

    #[deprecated(note = "use `with_command`")]
    pub fn started_by(self, words: Vec<String>) -> Self {
        self.with_command(words)
    }

    #[deprecated(note = "use `shut_down`")]
    pub async fn leave(&self) -> Result<(), AgentError> {
        self.shut_down().await
    }
}

impl Cluster {
    #[doc(hidden)]
    #[deprecated(note = "use `server_state`")]
    pub async fn look(&self, name: &str) -> Result<ServerState, NodeError> {
        self.server_state(name).await
    }

    #[doc(hidden)]
    #[deprecated(note = "use `set_joining`")]
    pub fn let_join(&self, name: &str, joins: bool) {
        self.set_joining(name, joins);
    }
}

impl Threads {
    #[doc(hidden)]
    #[deprecated(note = "use `are_halted`")]
    pub fn stand_still(&self) -> bool {
        self.are_halted()
    }
}

impl RunResources {
    #[doc(hidden)]
    #[deprecated(note = "use `controller_state`")]
    pub fn life(&self) -> ControllerState {
        self.controller_state()
    }
}
