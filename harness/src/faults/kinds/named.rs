//! Commands and drills: faults that the user or the target defines.

use serde::{Deserialize, Serialize};

use crate::faults::selector::NodeSelector;

/// Names a command or a drill, and the nodes that it affects.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NamedFault {
    pub(crate) name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) aim: Option<NodeSelector>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) nodes: Option<Vec<String>>,
    /// A random number for choices that depend on the state at injection.
    #[serde(default)]
    pub(crate) choice: u32,
}
