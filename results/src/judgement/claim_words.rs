//! The name of each claim in `results.json`, and the statements that a person reads in its place.

use super::rules::{assertions, availability, broken_rules, invariants, log_errors, stranded_jobs};
use super::rules::{timeouts, user_tests};

/// What a claim is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Topic {
    Consistent,
    /// The claim `consistent`, broken by something else than the data. This says by what.
    Rule(&'static str),
    Recovered,
    NoCrash,
    /// The claim `no crash`, broken by a program that the run has ended for a mistake in its protocol.
    Protocol,
    TestedEnough,
    EveryShard,
    OtherSlots,
    OlderKeys,
    /// A limit on availability, in words that follow `the promise of`.
    Limit(String),
    /// A class of faults that was requested.
    Fault(String),
    /// Something that a run never claims.
    Untested(String),
}

impl Topic {
    /// Returns the topic of a violation that this checker or rule has found.
    pub(super) fn broken_by(checker: &str) -> Self {
        Topic::Rule(match checker {
            assertions::NAME => "an assertion failed",
            availability::NAME => "too few operations succeeded",
            broken_rules::NAME => "a client or worker reported a violation",
            invariants::NAME => "the servers broke an invariant",
            log_errors::NAME => "a server logged an error",
            stranded_jobs::NAME | "jobs" => "jobs did not run as promised",
            timeouts::NAME => "an operation got no answer",
            user_tests::NAME => "a test failed",
            _ => return Topic::Consistent,
        })
    }

    /// Returns the released name.
    pub(super) fn name(&self) -> String {
        let name = match self {
            Topic::Consistent | Topic::Rule(_) => "consistent",
            Topic::Recovered => "recovered",
            Topic::NoCrash | Topic::Protocol => "no crash",
            Topic::TestedEnough => "tested enough",
            Topic::EveryShard => "every shard reached",
            Topic::OtherSlots => "keys on other slots",
            Topic::OlderKeys => "no loss of older keys",
            Topic::Limit(name) | Topic::Untested(name) => name,
            Topic::Fault(class) => return format!("under {class} faults"),
        };
        name.to_owned()
    }

    /// Returns the words that follow `Not tested:`.
    pub(super) fn subject(&self) -> String {
        match self {
            Topic::Consistent => "consistency".to_owned(),
            Topic::EveryShard => "whether every shard was reached".to_owned(),
            Topic::OlderKeys => "whether older keys were lost".to_owned(),
            _ => self.name(),
        }
    }

    /// Says that the claim held, unless the rows on coverage and limits say so with their figures.
    pub(super) fn held(&self) -> Option<String> {
        let statement = match self {
            Topic::Consistent => "data was consistent",
            Topic::Recovered => "the system recovered",
            Topic::NoCrash => "nothing crashed",
            Topic::EveryShard => "every shard was reached",
            Topic::OtherSlots => "keys on other slots were kept",
            _ => return None,
        };
        Some(statement.to_owned())
    }

    pub(super) fn broken(&self) -> String {
        let statement = match self {
            Topic::Consistent => "data was not consistent",
            Topic::Rule(statement) => statement,
            Topic::Recovered => "the system did not recover",
            Topic::NoCrash => "a process crashed",
            Topic::Protocol => "a program broke its protocol",
            Topic::OtherSlots => "keys on other slots were lost",
            _ => return format!("the promise of {} was broken", self.name()),
        };
        statement.to_owned()
    }

    /// Says that the run lacks the evidence for the claim.
    pub(super) fn unknown(&self) -> String {
        let statement = match self {
            Topic::Consistent => "consistency is unknown",
            Topic::Recovered => "recovery is unknown",
            Topic::NoCrash => "a part of a server may have crashed",
            Topic::TestedEnough => "too little was tested",
            Topic::OtherSlots => "keys on other slots may be lost",
            Topic::Fault(class) => return format!("no {class} fault took effect"),
            _ => return format!("the promise of {} is unproven", self.name()),
        };
        statement.to_owned()
    }
}
