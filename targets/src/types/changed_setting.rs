//! How the configuration of a run differs from the server's own.

/// A setting of the server that the target changes, for the results of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChangedSetting {
    /// The server's name for the setting.
    pub name: String,
    /// The value in the run.
    pub value: String,
    /// The server's own value.
    pub default: String,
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
