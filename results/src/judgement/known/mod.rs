//! Which failures the `[[known]]` tables of a suite or a hunt accept.
//!
//! | module | contents |
//! |---|---|
//! | `issue` | what the results keep of a table, and its expiry |
//! | `acceptance` | whether the tables accept a whole run of a suite |
//! | `wanted` | the table that would accept a failure |

pub(crate) mod acceptance;
pub(crate) mod consequences;
pub(crate) mod issue;
pub(crate) mod wanted;

use std::collections::BTreeSet;

use checkers::registry::anomaly_matches;

use crate::judgement::failure::Failure;
use crate::judgement::kind::FailureKind;
use issue::KnownIssue;

/// The variety of a run without faults.
pub const NO_FAULTS: &str = "none";

const LITERAL_STAR: &str = "\\*";

/// The field in which a table names its failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KnownName {
    /// An anomaly or a kind of failure.
    Anomaly,
    /// The same, or a fingerprint in which `*` stands for any text.
    Finding,
}

/// One `[[known]]` table.
#[derive(Clone, Debug)]
pub struct Known {
    /// What `issue.anomaly` is.
    pub name: KnownName,
    /// The names of the cases in which it applies, if not in all.
    pub cases: Option<BTreeSet<String>>,
    /// Classes or varieties, of which one must have preceded the failure. An empty list accepts any run.
    pub faults: Vec<String>,
    /// Its other fields.
    pub issue: KnownIssue,
}

/// A failure, and where it was seen.
#[derive(Clone, Copy, Debug)]
pub struct Seen<'a> {
    /// Its fingerprint.
    pub fingerprint: &'a str,
    /// Those of earlier versions.
    pub aliases: &'a [String],
    /// Those of the strongest anomaly in its run, if it is a weaker one.
    pub follows: &'a [String],
    /// The varieties that took effect before it.
    pub faults: &'a [String],
    /// The name of its case.
    pub case: &'a str,
}

impl Known {
    /// Returns whether it is about this failure, even if it has expired.
    pub fn covers(&self, seen: &Seen<'_>) -> bool {
        self.names(seen) && self.applies_in(seen.case) && self.allows(seen.faults)
    }

    /// Returns the issue as a suite lists it. With its faults in its name, it matches no run by the name alone.
    pub fn listed(&self) -> KnownIssue {
        let mut issue = self.issue.clone();
        if !self.faults.is_empty() {
            issue.anomaly += &format!(" (faults: {})", self.faults.join(", "));
        }
        issue
    }

    fn names(&self, seen: &Seen<'_>) -> bool {
        let text = self.issue.anomaly.as_str();
        let mut fingerprints = seen.aliases.iter().map(String::as_str).chain([seen.fingerprint]);
        match self.name {
            KnownName::Anomaly => fingerprints.any(|fingerprint| has_name(fingerprint, text)),
            // One defect causes several anomalies, and the files of version 0.3 name only the strongest.
            KnownName::Finding => {
                let of_run = seen.follows.iter().map(String::as_str);
                fingerprints.chain(of_run).any(|fingerprint| matches(text, fingerprint))
            }
        }
    }

    /// Returns whether it applies in the case with this name.
    pub fn applies_in(&self, case: &str) -> bool {
        self.cases.as_ref().is_none_or(|cases| cases.contains(case))
    }

    fn allows(&self, faults: &[String]) -> bool {
        let has = |wanted: &String| match faults {
            [] => wanted == NO_FAULTS,
            _ => faults.iter().any(|variety| variety == wanted || variety.split(':').next() == Some(wanted)),
        };
        self.faults.is_empty() || self.faults.iter().any(has)
    }
}

impl<'a> Seen<'a> {
    /// Describes a failure of a run.
    pub fn of(failure: &'a Failure, faults: &'a [String], case: &'a str) -> Self {
        Seen {
            fingerprint: &failure.fingerprint,
            aliases: &failure.aliases,
            follows: &failure.follows,
            faults,
            case,
        }
    }

    /// Returns the table that covers it, preferably one that has not expired.
    pub fn entry_among<'k>(&self, all: &'k [Known]) -> Option<&'k Known> {
        all.iter().filter(|known| known.covers(self)).min_by_key(|known| known.issue.expired)
    }

    /// Returns the words that set it apart from the known finding with its fingerprint, if it may have another cause.
    /// `has_faults` says whether other runs of the hunt have faults.
    pub fn distinction(&self, all: &[Known], has_faults: bool) -> Option<&'static str> {
        let naming = || all.iter().filter(|known| known.names(self) && !known.issue.expired);
        naming().next()?;
        let is_covered = naming().any(|known| known.covers(self));
        let is_anomaly = FailureKind::of_name(self.fingerprint) == FailureKind::Anomaly;
        match self.faults {
            _ if !naming().any(|known| known.applies_in(self.case)) => Some("in another case"),
            // The fingerprint of an anomaly says nothing about its cause.
            [] if !is_covered || is_anomaly && has_faults => Some("without faults"),
            _ if !is_covered => Some("under other faults"),
            _ => None,
        }
    }
}

fn has_name(fingerprint: &str, name: &str) -> bool {
    // The name of a checker program's anomaly can have a colon itself.
    fingerprint.match_indices(": ").any(|(end, _)| anomaly_matches(name, &fingerprint[..end]))
}

/// Returns whether the pattern is the fingerprint or its name. A `*` stands for any text, and `\*` for a star.
fn matches(pattern: &str, fingerprint: &str) -> bool {
    // Version 0.4 had no escape, so its reading of the pattern counts too.
    let escaped = || has_parts(&pattern.replace(LITERAL_STAR, "\0"), &fingerprint.replace('*', "\0"));
    fingerprint.split(':').next() == Some(pattern)
        || has_parts(pattern, fingerprint).or_else(escaped).is_some()
}

/// Takes each part between two stars at its first place, which leaves the most room for the others.
fn has_parts(pattern: &str, text: &str) -> Option<()> {
    let Some((first, others)) = pattern.split_once('*') else { return (pattern == text).then_some(()) };
    let (middle, last) = others.rsplit_once('*').unwrap_or(("", others));
    let between = text.strip_prefix(first)?.strip_suffix(last)?;
    middle.split('*').try_fold(between, |rest, part| Some(rest.split_once(part)?.1)).map(drop)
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
            ("*index*bad*", false),
            ("log-error: [ERROR] bad*bad index #?", false),
            ("log", false),
            ("log-error: [ERROR]", false),
            ("", false),
        ] {
            assert_eq!(matches(pattern, fingerprint), is_accepted, "{pattern}");
        }
    }

    #[test]
    fn a_finding_covers_a_weaker_anomaly_only_in_its_own_run() {
        let issue = KnownIssue {
            anomaly: "lost".to_owned(),
            link: String::new(),
            until: String::new(),
            always: false,
            expired: false,
        };
        let covers = |name, follows: &[String]| {
            let known = Known { name, cases: None, faults: Vec::new(), issue: issue.clone() };
            known.covers(&Seen {
                fingerprint: "overtaken: set",
                aliases: &[],
                follows,
                faults: &[],
                case: "",
            })
        };
        let loss = ["lost: set".to_owned()];
        assert!(covers(KnownName::Finding, &loss));
        assert!(!covers(KnownName::Finding, &[]));
        assert!(!covers(KnownName::Anomaly, &loss));
    }

    #[test]
    fn an_escaped_star_matches_only_a_star() {
        assert!(matches(r"assertion: a \* b in *", "assertion: a * b in c.py"));
        assert!(!matches(r"assertion: a \* b in *", "assertion: a == b in c.py"));
        assert!(matches(r"log-error: C:\*", r"log-error: C:\data"));
    }
}
