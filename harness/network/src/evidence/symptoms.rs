//! What was seen of the conditions of links, as data.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::conditions::Conditions;
use crate::endpoint::Endpoint;

/// How many links a summary shows that were other than they should be.
const EXAMPLES: usize = 4;

/// What conditions look like to whoever is at the end of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Symptom {
    /// Datagrams came late.
    Delay,
    /// Datagrams did not come, and the switch says that it lost them.
    Loss,
    /// Datagrams came twice.
    Duplicate,
    /// Datagrams came after others that were sent later.
    Reorder,
    /// Datagrams did not come, since the receiver's kernel found them corrupt.
    Corrupt,
    /// Datagrams came with another content.
    Tamper,
    /// Datagrams came no faster than the rate allows.
    Rate,
}

impl Symptom {
    /// All of them.
    pub const ALL: [Self; 7] =
        [Self::Delay, Self::Loss, Self::Duplicate, Self::Reorder, Self::Corrupt, Self::Tamper, Self::Rate];

    /// Whether these conditions show it, sooner or later.
    pub fn is_caused_by(self, conditions: &Conditions) -> bool {
        // What never arrives shows nothing but that.
        let is_lost = conditions.loss.is_some_and(|loss| loss.share >= 1.0);
        let is_corrupt = conditions.corrupt >= 1.0;
        match self {
            Self::Loss => conditions.loss.is_some_and(|loss| loss.share > 0.0),
            _ if is_lost => false,
            Self::Corrupt => conditions.corrupt > 0.0,
            _ if is_corrupt => false,
            Self::Delay => conditions.delay.is_some_and(|delay| delay.mean_us > 0),
            Self::Duplicate => conditions.duplicate > 0.0,
            Self::Reorder => conditions.reorder > 0.0,
            Self::Tamper => conditions.tamper > 0.0,
            Self::Rate => conditions.rate_kbit.is_some(),
        }
    }

    /// Whether every link that has it must show it at once: the others are a
    /// matter of luck, and it is enough that somebody had it.
    pub(super) fn is_deterministic(self) -> bool {
        matches!(self, Self::Delay | Self::Rate)
    }
}

/// What was seen of one directed link.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct LinkSymptoms {
    /// Who sent.
    pub source: Endpoint,
    /// Who was to receive.
    pub destination: Endpoint,
    /// What the link was to be like.
    pub expected: Conditions,
    /// How many datagrams were sent.
    pub sent: u64,
    /// How many of them arrived.
    pub arrived: u64,
    /// How long they took: the median, until they were read.
    pub median_us: Option<u64>,
    /// How many datagrams showed what.
    pub seen: BTreeMap<Symptom, u64>,
}

/// What a look at links with conditions, and at some without, has shown.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct ConditionEvidence {
    /// The links that were looked at. Links that are cut show nothing.
    pub links: Vec<LinkSymptoms>,
    /// What was to be seen.
    pub expected: Vec<Symptom>,
    /// Whether the switch has these orders for all links, also for those that were
    /// not looked at.
    pub rules_agree: bool,
    /// How long it took.
    pub took_us: u64,
}

/// The same in few words, for the history.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct ConditionSummary {
    /// How many links were looked at.
    pub links: usize,
    /// How many datagrams were sent over them.
    pub sent: u64,
    /// How many of them arrived.
    pub arrived: u64,
    /// How many datagrams showed what.
    pub seen: BTreeMap<Symptom, u64>,
    /// What was to be seen, and was not.
    pub unseen: Vec<Symptom>,
    /// Whether the switch has these orders for all links, also for those that were
    /// not looked at.
    pub rules_agree: bool,
    /// How long datagrams took where they were to be late: the median of medians.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay_us: Option<u64>,
    /// The first few links that were other than they should be.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub examples: Vec<LinkSymptoms>,
    /// How long it took.
    pub took_us: u64,
}

impl LinkSymptoms {
    /// Whether the link showed nothing that it should not, and, where that is
    /// certain, what it should.
    pub fn holds(&self) -> bool {
        let shows = |symptom| self.seen.contains_key(&symptom);
        let is_silent = self.arrived == 0 && self.expected.is_normal();
        !is_silent
            && Symptom::ALL.into_iter().all(|symptom| match symptom.is_caused_by(&self.expected) {
                true => !symptom.is_deterministic() || shows(symptom),
                false => !shows(symptom),
            })
    }
}

impl ConditionEvidence {
    /// Whether everything was seen that was to be seen, and nothing else.
    pub fn holds(&self) -> bool {
        self.rules_agree && self.unseen().next().is_none() && self.links.iter().all(LinkSymptoms::holds)
    }

    /// The same in few words.
    pub fn summary(&self) -> ConditionSummary {
        let late = self.links.iter().filter(|link| Symptom::Delay.is_caused_by(&link.expected));
        let mut seen = BTreeMap::new();
        for (&symptom, datagrams) in self.links.iter().flat_map(|link| &link.seen) {
            *seen.entry(symptom).or_default() += datagrams;
        }
        ConditionSummary {
            links: self.links.len(),
            sent: self.links.iter().map(|link| link.sent).sum(),
            arrived: self.links.iter().map(|link| link.arrived).sum(),
            seen,
            unseen: self.unseen().collect(),
            rules_agree: self.rules_agree,
            delay_us: median(late.filter_map(|link| link.median_us).collect()),
            examples: self.links.iter().filter(|link| !link.holds()).take(EXAMPLES).cloned().collect(),
            took_us: self.took_us,
        }
    }

    fn unseen(&self) -> impl Iterator<Item = Symptom> + '_ {
        let is_seen = |symptom| self.links.iter().any(|link| link.seen.contains_key(&symptom));
        self.expected.iter().copied().filter(move |&symptom| !is_seen(symptom))
    }
}

/// The middle one, or the later of the two that are.
pub(crate) fn median(mut numbers: Vec<u64>) -> Option<u64> {
    let middle = numbers.len() / 2;
    (!numbers.is_empty()).then(|| *numbers.select_nth_unstable(middle).1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conditions::{Delay, Loss};

    fn late(source: usize, seen: &[Symptom]) -> LinkSymptoms {
        LinkSymptoms {
            source: Endpoint::Node(source),
            destination: Endpoint::Node(2),
            expected: Conditions {
                delay: Some(Delay { mean_us: 5000, jitter_us: 0, distribution: Default::default() }),
                loss: Some(Loss { share: 0.1, burst: 1.0 }),
                ..Conditions::default()
            },
            sent: 16,
            arrived: 14,
            median_us: Some(5100),
            seen: seen.iter().map(|&symptom| (symptom, 2)).collect(),
        }
    }

    fn evidence(links: Vec<LinkSymptoms>, expected: &[Symptom]) -> ConditionEvidence {
        ConditionEvidence { links, expected: expected.to_vec(), rules_agree: true, took_us: 900 }
    }

    #[test]
    fn every_link_shows_what_is_certain_and_some_link_what_is_luck() {
        use Symptom::{Delay, Loss, Tamper};
        let asked = [Delay, Loss];
        assert!(evidence(vec![late(0, &[Delay, Loss]), late(1, &[Delay])], &asked).holds());
        assert!(!evidence(vec![late(0, &[Delay, Loss]), late(1, &[Loss])], &asked).holds());
        assert!(!evidence(vec![late(0, &[Delay]), late(1, &[Delay])], &asked).holds());
        assert!(!evidence(vec![late(0, &[Delay, Loss, Tamper])], &asked).holds());
        assert!(!evidence(Vec::new(), &asked).holds());
    }

    #[test]
    fn a_calm_link_carries_and_shows_nothing() {
        let normal = LinkSymptoms { expected: Conditions::default(), ..late(0, &[]) };
        assert!(evidence(vec![normal.clone()], &[]).holds());
        assert!(!evidence(vec![LinkSymptoms { arrived: 0, ..normal }], &[]).holds());
    }

    #[test]
    fn what_never_arrives_is_not_expected_to_be_late() {
        let gone = Conditions { loss: Some(Loss { share: 1.0, burst: 0.0 }), ..late(0, &[]).expected };
        assert!(Symptom::Loss.is_caused_by(&gone) && !Symptom::Delay.is_caused_by(&gone));
    }

    #[test]
    fn a_summary_names_what_was_not_seen() {
        let evidence = evidence(vec![late(0, &[Symptom::Delay])], &[Symptom::Delay, Symptom::Loss]);
        assert_eq!(
            serde_json::to_string(&evidence.summary()).unwrap(),
            r#"{"links":1,"sent":16,"arrived":14,"seen":{"delay":2},"unseen":["loss"],"rules_agree":true,"delay_us":5100,"took_us":900}"#
        );
    }
}
