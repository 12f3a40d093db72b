//! Rolling restarts and upgrades.

use serde::{Deserialize, Serialize};

/// Restarts servers one at a time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RollingFault {
    pub(crate) kind: Roll,
    /// The order of the restarts, except that primaries go last.
    pub(crate) nodes: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Roll {
    Restart,
    Upgrade,
}

impl Roll {
    pub(crate) const ALL: [Roll; 2] = [Roll::Restart, Roll::Upgrade];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Roll::Restart => "restart",
            Roll::Upgrade => "upgrade",
        }
    }
}
