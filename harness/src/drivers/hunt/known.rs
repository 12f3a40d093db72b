//! Decides which failures the `[[known]]` tables accept.

use results::internal::{Failure, NO_FAULTS};
use results::suite::KnownIssue;

/// One `[[known]]` table.
pub(crate) struct Known {
    /// Its `anomaly` is a pattern of fingerprints.
    pub(super) issue: KnownIssue,
    /// Classes or varieties, of which one must have preceded the failure. An empty list accepts any run.
    pub(super) faults: Vec<String>,
}

impl Known {
    fn names(&self, fingerprint: &str, aliases: &[String]) -> bool {
        let pattern = &self.issue.anomaly;
        matches(pattern, fingerprint) || aliases.iter().any(|alias| matches(pattern, alias))
    }

    fn allows(&self, faults: &[String]) -> bool {
        let has = |wanted: &String| match faults {
            [] => wanted == NO_FAULTS,
            _ => faults.iter().any(|variety| variety == wanted || variety.split(':').next() == Some(wanted)),
        };
        self.faults.is_empty() || self.faults.iter().any(has)
    }
}

/// Returns the table that accepts a failure after these faults, preferably one that has not expired.
pub(super) fn accepting(
    all: &[Known],
    fingerprint: &str,
    aliases: &[String],
    faults: &[String],
) -> Option<KnownIssue> {
    let fitting = all.iter().filter(|known| known.names(fingerprint, aliases) && known.allows(faults));
    fitting.map(|known| &known.issue).min_by_key(|issue| issue.expired).cloned()
}

/// Returns the words that set a failure apart from the known finding with its fingerprint, if it may have another
/// cause. `has_faults` says whether other runs of the hunt have faults.
pub(super) fn distinction(
    all: &[Known],
    failure: &Failure,
    faults: &[String],
    has_faults: bool,
) -> Option<&'static str> {
    let naming: Vec<&Known> =
        all.iter().filter(|it| it.names(&failure.fingerprint, &failure.aliases)).collect();
    let is_allowed = naming.iter().any(|known| known.allows(faults) && !known.issue.expired);
    match faults {
        _ if naming.iter().all(|known| known.issue.expired) => None,
        // The fingerprint of an anomaly says nothing about its cause.
        [] if !is_allowed || failure.is_anomaly() && has_faults => Some("without faults"),
        _ if !is_allowed => Some("under other faults"),
        _ => None,
    }
}

/// Returns whether the pattern is the fingerprint or its name. A `*` stands for any text.
fn matches(pattern: &str, fingerprint: &str) -> bool {
    let parts: Vec<String> =
        pattern.split('*').filter(|part| !part.is_empty()).map(glob::Pattern::escape).collect();
    let star = |has: bool| if has { "*" } else { "" };
    let glob =
        [star(pattern.starts_with('*')), &parts.join("*"), star(pattern.ends_with('*') && !parts.is_empty())];
    fingerprint.split(':').next() == Some(pattern)
        || glob::Pattern::new(&glob.concat()).is_ok_and(|it| it.matches(fingerprint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_a_name_or_a_fingerprint_with_stars() {
        let fingerprint = "log-error: [ERROR] bad index #?";
        for (pattern, is_accepted) in [
            ("log-error", true),
            (fingerprint, true),
            ("log-error: [ERROR]*", true),
            ("**bad**#?", true),
            ("*", true),
            ("log", false),
            ("log-error: [ERROR]", false),
            ("", false),
        ] {
            assert_eq!(matches(pattern, fingerprint), is_accepted, "{pattern}");
        }
    }
}
