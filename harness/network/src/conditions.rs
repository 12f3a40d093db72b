//! Link conditions: delay, loss, duplication, reordering, corruption and rate limits.

use serde::{Deserialize, Serialize};
use thiserror::Error;

const MAX_DELAY_US: u64 = 60_000_000;

/// The conditions of a directed link. The default is a healthy link.
///
/// Probabilities range from 0 to 1. They are sampled per frame, from the seed of the run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Conditions {
    /// The latency added to each frame.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<Delay>,
    /// The rate and pattern of frame loss.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<Loss>,
    /// The probability that a frame arrives twice.
    #[serde(skip_serializing_if = "is_none")]
    pub duplicate: f64,
    /// The probability that a frame is held back for a few milliseconds so that later frames overtake
    /// it. If this is nonzero, jitter can also reorder frames. Otherwise the link preserves their order.
    #[serde(skip_serializing_if = "is_none")]
    pub reorder: f64,
    /// The probability that a bit is flipped without updating the checksums. The receiver's kernel drops
    /// such a frame, so programs see it as loss.
    #[serde(skip_serializing_if = "is_none")]
    pub corrupt: f64,
    /// The probability that the payload is changed and the checksums are updated, so that the receiving
    /// program sees the change (a Byzantine fault). Applies only to TCP and UDP payloads.
    #[serde(skip_serializing_if = "is_none")]
    pub tamper: f64,
    /// The rate limit in kilobits per second. Excess frames are queued, and dropped when the queue is
    /// full.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate_kbit: Option<u32>,
}

/// The latency that a link adds to each frame.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Delay {
    /// The mean delay in microseconds.
    pub mean_us: u64,
    /// The spread in microseconds, as defined by the [`Distribution`]. With 0, the delay is constant.
    #[serde(default)]
    pub jitter_us: u64,
    /// The distribution that delays are drawn from.
    #[serde(default)]
    pub distribution: Distribution,
}

/// The distribution of delays around their mean. Negative delays are clamped to zero.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Distribution {
    /// Uniform within the mean plus or minus the jitter.
    #[default]
    Uniform,
    /// The jitter is the standard deviation.
    Normal,
    /// Heavy-tailed: a few frames are very late and the rest slightly early. The jitter is the standard
    /// deviation.
    Pareto,
}

/// The error for invalid link conditions.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConditionsError {
    /// A probability is outside the range 0 to 1.
    #[error("{name} {share} is not a probability; use a number from 0 to 1")]
    Share {
        /// The name of the condition.
        name: &'static str,
        /// The rejected value.
        share: String,
    },
    /// The delay or jitter exceeds one minute.
    #[error("delay {0} us exceeds the maximum of {MAX_DELAY_US} us")]
    Delay(u64),
    /// The rate limit is zero.
    #[error("a rate of 0 kbit/s blocks all traffic; use a partition instead")]
    NoRate,
}

/// The rate and pattern of frame loss.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Loss {
    /// The long-run fraction of frames that are lost.
    pub share: f64,
    /// The mean number of consecutive losses (Gilbert-Elliott model). With 1 or less, losses are
    /// independent.
    #[serde(default)]
    pub burst: f64,
}

impl Conditions {
    /// Returns whether no condition is set.
    pub fn is_normal(&self) -> bool {
        *self == Self::default()
    }

    /// Validates the conditions.
    ///
    /// # Errors
    ///
    /// Fails if a probability is outside 0 to 1, a delay exceeds one minute, or the rate is 0.
    pub fn check(&self) -> Result<(), ConditionsError> {
        let shares = [
            ("loss", self.loss.map_or(0.0, |loss| loss.share)),
            ("duplicate", self.duplicate),
            ("reorder", self.reorder),
            ("corrupt", self.corrupt),
            ("tamper", self.tamper),
        ];
        if let Some((name, share)) = shares.into_iter().find(|(_, share)| !(0.0..=1.0).contains(share)) {
            return Err(ConditionsError::Share { name, share: share.to_string() });
        }
        let longest = self.delay.map_or(0, |delay| delay.mean_us.max(delay.jitter_us));
        if longest > MAX_DELAY_US {
            return Err(ConditionsError::Delay(longest));
        }
        if self.rate_kbit == Some(0) {
            return Err(ConditionsError::NoRate);
        }
        Ok(())
    }

    /// Combines two sets of conditions, taking the worse value of each kind.
    #[must_use]
    pub fn and(&self, other: &Self) -> Self {
        let worse = |a: f64, b: f64| a.max(b);
        Self {
            delay: [self.delay, other.delay].into_iter().flatten().max_by_key(|delay| delay.mean_us),
            loss: [self.loss, other.loss].into_iter().flatten().max_by(|a, b| a.share.total_cmp(&b.share)),
            duplicate: worse(self.duplicate, other.duplicate),
            reorder: worse(self.reorder, other.reorder),
            corrupt: worse(self.corrupt, other.corrupt),
            tamper: worse(self.tamper, other.tamper),
            rate_kbit: [self.rate_kbit, other.rate_kbit].into_iter().flatten().min(),
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_none(share: &f64) -> bool {
    *share == 0.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn combining_takes_the_worse_of_each_kind() {
        let slow = Conditions {
            delay: Some(Delay { mean_us: 9, jitter_us: 1, distribution: Distribution::Normal }),
            rate_kbit: Some(100),
            ..Conditions::default()
        };
        let lossy = Conditions {
            loss: Some(Loss { share: 0.1, burst: 1.0 }),
            rate_kbit: Some(50),
            ..Conditions::default()
        };
        let both = slow.and(&lossy);
        assert_eq!((both.delay, both.loss, both.rate_kbit), (slow.delay, lossy.loss, Some(50)));
        assert_eq!(both.and(&Conditions::default()), both);
        assert!(!both.is_normal() && Conditions::default().is_normal());
    }

    #[test]
    fn rejects_invalid_conditions() {
        let check = |conditions: Conditions| conditions.check().map_err(|error| error.to_string());
        assert_eq!(check(Conditions::default()), Ok(()));
        let loss = |share| Conditions { loss: Some(Loss { share, burst: 0.0 }), ..Conditions::default() };
        assert_eq!(check(loss(1.0)), Ok(()));
        assert_eq!(
            check(loss(10.0)),
            Err("loss 10 is not a probability; use a number from 0 to 1".to_owned())
        );
        assert!(check(Conditions { tamper: f64::NAN, ..Conditions::default() }).is_err());
        assert!(check(Conditions { rate_kbit: Some(0), ..Conditions::default() }).is_err());
        let delay = Delay { mean_us: 1, jitter_us: u64::MAX, distribution: Distribution::Normal };
        assert!(check(Conditions { delay: Some(delay), ..Conditions::default() }).is_err());
    }

    #[test]
    fn default_values_are_not_serialized() {
        let text = serde_json::to_string(&Conditions { corrupt: 0.5, ..Conditions::default() }).unwrap();
        assert_eq!(text, r#"{"corrupt":0.5}"#);
        assert!(serde_json::from_str::<Conditions>(r#"{"lag":1}"#).is_err());
    }
}
