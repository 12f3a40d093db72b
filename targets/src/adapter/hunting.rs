//! What `stormglass hunt` may do to a system.

use crate::types::TargetOptions;

/// A system that promises other faults than most, or has options that change its behavior but not its guarantees.
pub trait Hunting: Send + Sync {
    /// Returns the settings, which are those of the `[hunt]` table in a target file.
    fn hunt_settings(&self) -> HuntSettings;

    /// Returns the settings for a hunt with these values of `--opt`, which are not validated yet.
    #[doc(hidden)]
    fn hunt_settings_with(&self, _options: &TargetOptions) -> HuntSettings {
        self.hunt_settings()
    }
}

/// The faults that a system must survive, and the options that a hunt may vary.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HuntSettings {
    /// Entries of `--faults`, or the words `default` and `all`.
    pub survives: Vec<String>,
    /// The most faults that may be active at once.
    pub max_faults: Option<u32>,
    /// The names of options, each with values under which the guarantees hold.
    pub vary: Vec<(String, Vec<String>)>,
    /// Texts that make a line of a server's log a finding.
    pub log_errors: Vec<String>,
    /// Texts that keep a line from being a finding.
    pub log_ignore: Vec<String>,
}

impl HuntSettings {
    /// Creates settings without rules for logs.
    pub fn new(survives: &[&str], vary: &[(&str, &[&str])]) -> Self {
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
        HuntSettings {
            survives: owned(survives),
            max_faults: None,
            vary: vary.iter().map(|(name, values)| ((*name).to_owned(), owned(values))).collect(),
            log_errors: Vec::new(),
            log_ignore: Vec::new(),
        }
    }
}

impl Default for HuntSettings {
    fn default() -> Self {
        HuntSettings::new(&["default"], &[])
    }
}
