//! Errors in the entries of `--faults`.

use thiserror::Error;
use workloads::nearest::did_you_mean;

use crate::faults::kinds::client::CLIENTS;
use crate::faults::selector::NodeSelector;

/// An error in parsing an entry of `--faults`.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum FaultError {
    /// A class, variety, shape or selector has an unknown name.
    #[error("unknown {what} `{given}`{hint}; expected one of: {known}")]
    Unknown {
        /// The sort of name that was expected, such as `fault`.
        what: String,
        /// The unknown name.
        given: String,
        /// A suggestion of a similar name, or an empty string.
        hint: String,
        /// The valid names, separated by commas.
        known: String,
    },
    /// An amount or another parameter is invalid.
    #[error("`{given}`: {reason}")]
    Amount {
        /// The whole entry, as the user wrote it.
        given: String,
        /// The problem and how to fix it.
        reason: String,
    },
}

/// The words of Jepsen and Toxiproxy for our classes.
const SYNONYMS: [(&str, &str); 7] = [
    ("clock", "skew bump strobe scrambler time"),
    ("partition", "partitions partitioner split isolate netsplit"),
    ("pause", "hammer freeze sigstop suspend"),
    ("kill", "killer sigkill"),
    ("network", "packet latency delay loss bandwidth"),
    ("disk", "bitflip corrupt corruption truncate lazyfs"),
    ("membership", "member members join"),
];

fn our_word(given: &str, known: &[&str]) -> Option<&'static str> {
    let is_meant = |ours: &str, theirs: &str| {
        given.split(['-', '_']).any(|it| it == ours || theirs.split(' ').any(|word| word == it))
    };
    SYNONYMS
        .into_iter()
        .find(|(ours, theirs)| known.contains(ours) && is_meant(ours, theirs))
        .map(|(ours, _)| ours)
}

impl FaultError {
    pub(crate) fn unknown(what: impl Into<String>, given: &str, known: &[&str]) -> Self {
        FaultError::Unknown {
            what: what.into(),
            given: given.to_owned(),
            hint: did_you_mean(our_word(given, known).unwrap_or(given), known),
            known: known.join(", "),
        }
    }
}

/// Looks up a selector, or returns the error that lists them.
pub(crate) fn parse_selector(name: &str) -> Result<NodeSelector, FaultError> {
    let known: Vec<&str> = NodeSelector::ALL.iter().map(|aim| aim.name()).chain([CLIENTS]).collect();
    NodeSelector::named(name).ok_or_else(|| FaultError::unknown("node selector", name, &known))
}
