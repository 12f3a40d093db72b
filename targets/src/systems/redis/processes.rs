//! The processes of a node: its server, and its Sentinel if it has one.

use std::sync::{Arc, PoisonError};

use super::Redis;
use super::config::Topology;
use crate::adapter::Processes;
use crate::types::{Launch, NodeFile, ProcessSpec, Program, READY_WITHIN, Stage};

const SENTINEL: &str = "sentinel";

/// Returns the stages of a node whose `files` are the configurations of its server and its Sentinel. `server_flags`
/// override the first.
pub(super) fn with_sentinel(binary: &str, files: &[NodeFile], server_flags: &[String]) -> Arc<[Stage]> {
    let processes = [(Launch::SERVER, server_flags.to_vec()), (SENTINEL, vec!["--sentinel".to_owned()])];
    let stage = |(config, (name, flags)): (&NodeFile, (&str, Vec<String>))| {
        let args = [vec![config.path.clone()], flags].concat();
        let spec =
            ProcessSpec { files: files.to_vec(), ..ProcessSpec::new(Program::Path(binary.into()), args) };
        Stage {
            launch: Launch { name: name.to_owned(), ..Launch::server(spec) },
            within: READY_WITHIN,
            ready: None,
        }
    };
    files.iter().zip(processes).map(stage).collect()
}

impl Processes for Redis {
    fn stages(&self, node: &str) -> Option<Arc<[Stage]>> {
        self.stages.lock().unwrap_or_else(PoisonError::into_inner).get(node).cloned()
    }

    fn process_names(&self, _node: &str) -> Vec<String> {
        match self.topology() {
            // A listing has no options, and describes the default.
            Some(Topology::Sentinel) | None => vec![Launch::SERVER.to_owned(), SENTINEL.to_owned()],
            Some(Topology::Single | Topology::Replicas | Topology::Cluster) => Vec::new(),
        }
    }
}
