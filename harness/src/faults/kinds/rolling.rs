//! Rolling restarts and upgrades.

use serde::{Deserialize, Serialize};

/// Restarts servers one at a time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RollingFault {
    pub(crate) kind: Roll,
    /// The order of the restarts, except that primaries go last.
    pub(crate) nodes: Vec<String>,
    /// The number of upgrades before this one. It selects the values of the options.
    #[serde(default, skip_serializing_if = "is_first")]
    pub(crate) stage: usize,
}

fn is_first(stage: &usize) -> bool {
    *stage == 0
}

impl RollingFault {
    pub(crate) fn new(kind: Roll, stage: usize) -> Self {
        RollingFault { kind, nodes: Vec::new(), stage }
    }

    /// Returns the name of the variety. Each further upgrade has its own, such as `upgrade-2`, so that all of them
    /// must take effect.
    pub(crate) fn name(&self) -> String {
        match self.stage {
            0 => self.kind.name().to_owned(),
            stage => format!("{}-{}", self.kind.name(), stage.saturating_add(1)),
        }
    }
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
