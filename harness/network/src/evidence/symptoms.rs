//! The observed effects of link conditions.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::conditions::Conditions;
use crate::endpoint::Endpoint;

/// The maximum number of mismatches in a summary.
const EXAMPLES: usize = 4;

/// An effect of link conditions that the receiver can observe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Symptom {
    /// Datagrams arrived late.
    Delay,
    /// Datagrams did not arrive, and the switch recorded them as lost.
    Loss,
    /// Datagrams arrived twice.
    Duplicate,
    /// Datagrams arrived out of order.
    Reorder,
    /// The receiver's kernel dropped datagrams as corrupt.
    Corrupt,
    /// Datagrams arrived with a modified payload.
    Tamper,
    /// Datagrams arrived no faster than the rate limit allows.
    Rate,
}

impl Symptom {
    /// Every symptom, in declaration order.
    pub const ALL: [Self; 7] =
        [Self::Delay, Self::Loss, Self::Duplicate, Self::Reorder, Self::Corrupt, Self::Tamper, Self::Rate];

    /// Returns whether `conditions` eventually cause this symptom.
    pub fn is_caused_by(self, conditions: &Conditions) -> bool {
        // If every frame is dropped, no other symptom can appear.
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

    /// Returns whether every affected link must show this symptom. The other symptoms are probabilistic
    /// and only have to appear on one link.
    pub(super) fn is_deterministic(self) -> bool {
        matches!(self, Self::Delay | Self::Rate)
    }
}

/// The observations on one directed link.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct LinkSymptoms {
    /// The sender of the datagrams.
    pub source: Endpoint,
    /// The intended receiver.
    pub destination: Endpoint,
    /// The conditions that the link should have.
    pub expected: Conditions,
    /// The number of datagrams sent.
    pub sent: u64,
    /// The number of datagrams that arrived.
    pub arrived: u64,
    /// The median time from sending a datagram to reading it.
    pub median_us: Option<u64>,
    /// The number of datagrams that showed each symptom.
    pub seen: BTreeMap<Symptom, u64>,
}

/// The result of sampling links with and without conditions.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct ConditionEvidence {
    /// The sampled links. Cut links are excluded.
    pub links: Vec<LinkSymptoms>,
    /// The symptoms that should appear.
    pub expected: Vec<Symptom>,
    /// Whether the switch has the expected configuration for all links, sampled or not.
    pub rules_agree: bool,
    /// The time spent sampling.
    pub took_us: u64,
}

/// A compact form of [`ConditionEvidence`] for the history.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct ConditionSummary {
    /// The number of links sampled.
    pub links: usize,
    /// The number of datagrams sent.
    pub sent: u64,
    /// The number of datagrams that arrived.
    pub arrived: u64,
    /// The number of datagrams that showed each symptom.
    pub seen: BTreeMap<Symptom, u64>,
    /// The expected symptoms that did not appear.
    pub unseen: Vec<Symptom>,
    /// Whether the switch has the expected configuration for all links, sampled or not.
    pub rules_agree: bool,
    /// The median of the median latencies of the delayed links.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay_us: Option<u64>,
    /// The first few links that did not behave as expected.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub examples: Vec<LinkSymptoms>,
    /// The time spent sampling.
    pub took_us: u64,
}

impl LinkSymptoms {
    /// Returns whether the link showed all its deterministic symptoms and no unexpected ones.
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
    /// Returns whether exactly the expected symptoms appeared.
    pub fn holds(&self) -> bool {
        self.rules_agree && self.unseen().next().is_none() && self.links.iter().all(LinkSymptoms::holds)
    }

    /// Returns the totals and the first few mismatches.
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

/// Returns the upper median.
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
    fn delay_must_appear_on_every_link_and_loss_on_one() {
        use Symptom::{Delay, Loss, Tamper};
        let asked = [Delay, Loss];
        assert!(evidence(vec![late(0, &[Delay, Loss]), late(1, &[Delay])], &asked).holds());
        assert!(!evidence(vec![late(0, &[Delay, Loss]), late(1, &[Loss])], &asked).holds());
        assert!(!evidence(vec![late(0, &[Delay]), late(1, &[Delay])], &asked).holds());
        assert!(!evidence(vec![late(0, &[Delay, Loss, Tamper])], &asked).holds());
        assert!(!evidence(Vec::new(), &asked).holds());
    }

    #[test]
    fn normal_link_must_deliver_datagrams() {
        let normal = LinkSymptoms { expected: Conditions::default(), ..late(0, &[]) };
        assert!(evidence(vec![normal.clone()], &[]).holds());
        assert!(!evidence(vec![LinkSymptoms { arrived: 0, ..normal }], &[]).holds());
    }

    #[test]
    fn total_loss_hides_delay() {
        let gone = Conditions { loss: Some(Loss { share: 1.0, burst: 0.0 }), ..late(0, &[]).expected };
        assert!(Symptom::Loss.is_caused_by(&gone) && !Symptom::Delay.is_caused_by(&gone));
    }

    #[test]
    fn summary_lists_missing_symptoms() {
        let evidence = evidence(vec![late(0, &[Symptom::Delay])], &[Symptom::Delay, Symptom::Loss]);
        assert_eq!(
            serde_json::to_string(&evidence.summary()).unwrap(),
            r#"{"links":1,"sent":16,"arrived":14,"seen":{"delay":2},"unseen":["loss"],"rules_agree":true,"delay_us":5100,"took_us":900}"#
        );
    }
}
