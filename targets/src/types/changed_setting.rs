//! How the configuration of a run differs from the server's own.

use serde::Serialize;

/// A setting of the server that the target changes, for the results of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ChangedSetting {
    name: String,
    value: String,
    default: String,
}

impl ChangedSetting {
    /// Returns `None` if `value` is the default, or is empty because the setting is left alone.
    pub(crate) fn new(name: &str, value: &str, default: &str) -> Option<Self> {
        (!value.is_empty() && value != default).then(|| ChangedSetting {
            name: name.to_owned(),
            value: value.to_owned(),
            default: default.to_owned(),
        })
    }
}
