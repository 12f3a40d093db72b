//! What links do to frames beside cutting them, as data.

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Nobody waits longer for a frame.
const MAX_DELAY_US: u64 = 60_000_000;

/// What a directed link does to the frames on it. The default does nothing.
///
/// Shares are between 0 and 1 and are drawn for each frame by itself, from the seed of the run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Conditions {
    /// Frames arrive later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<Delay>,
    /// Frames vanish.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<Loss>,
    /// The share of frames that arrive twice.
    #[serde(skip_serializing_if = "is_none")]
    pub duplicate: f64,
    /// The share of frames that are held back for some milliseconds, so that those behind them
    /// overtake. With it, frames whose delays differ may overtake each other too; without it, a
    /// link keeps their order.
    #[serde(skip_serializing_if = "is_none")]
    pub reorder: f64,
    /// The share of frames with a flipped bit. Checksums stay as they were, so that the receiver's
    /// kernel notices and drops them; programs see that as loss.
    #[serde(skip_serializing_if = "is_none")]
    pub corrupt: f64,
    /// The share of frames whose payload is changed and whose checksums are mended, so that the
    /// receiving program sees the change: a byzantine network. Frames without a payload of TCP or
    /// UDP are left alone.
    #[serde(skip_serializing_if = "is_none")]
    pub tamper: f64,
    /// The most that the link carries, in kilobits per second; what is more waits, and is dropped
    /// when the queue is full.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate_kbit: Option<u32>,
}

/// How much later frames arrive.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Delay {
    /// On the average, microseconds.
    pub mean_us: u64,
    /// How far from that, microseconds: half the width, the standard deviation or the scale of the
    /// tail, as the distribution has it. 0 makes the delay constant.
    #[serde(default)]
    pub jitter_us: u64,
    /// How delays are distributed.
    #[serde(default)]
    pub distribution: Distribution,
}

/// How delays are distributed around their mean. None is below zero.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Distribution {
    /// Everything within the jitter is as likely.
    #[default]
    Uniform,
    /// The jitter is the standard deviation.
    Normal,
    /// The jitter is the standard deviation, and most of it comes from a few frames that are very
    /// late; the others are a little early.
    Pareto,
}

/// Conditions that no link can have.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConditionsError {
    /// A share that is none.
    #[error("{name} {share} is no share of frames; write a number from 0 to 1")]
    Share {
        /// Which of them.
        name: &'static str,
        /// What was asked for.
        share: String,
    },
    /// A delay without end.
    #[error("a delay of {0} us is longer than anybody waits; ask for {MAX_DELAY_US} us at most")]
    Delay(u64),
    /// A link that carries nothing.
    #[error("a rate of 0 kbit/s carries nothing; cut the link instead")]
    NoRate,
}

/// How frames are lost.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Loss {
    /// The share of frames that are lost, over a long time.
    pub share: f64,
    /// How many are lost in a row on the average, after Gilbert and Elliott; 1 or less for losses
    /// that do not know of each other.
    #[serde(default)]
    pub burst: f64,
}

impl Conditions {
    /// Whether frames pass as if there were no conditions.
    pub fn is_normal(&self) -> bool {
        *self == Self::default()
    }

    /// Whether a link can have these conditions.
    ///
    /// # Errors
    ///
    /// When a share is below 0 or above 1, a delay longer than a minute, or the rate 0.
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

    /// Both at once: of each kind the worse one.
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
    fn two_conditions_make_the_worse_of_each_kind() {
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
    fn impossible_conditions_are_refused_with_the_value() {
        let check = |conditions: Conditions| conditions.check().map_err(|error| error.to_string());
        assert_eq!(check(Conditions::default()), Ok(()));
        let loss = |share| Conditions { loss: Some(Loss { share, burst: 0.0 }), ..Conditions::default() };
        assert_eq!(check(loss(1.0)), Ok(()));
        assert_eq!(
            check(loss(10.0)),
            Err("loss 10 is no share of frames; write a number from 0 to 1".to_owned())
        );
        assert!(check(Conditions { tamper: f64::NAN, ..Conditions::default() }).is_err());
        assert!(check(Conditions { rate_kbit: Some(0), ..Conditions::default() }).is_err());
        let delay = Delay { mean_us: 1, jitter_us: u64::MAX, distribution: Distribution::Normal };
        assert!(check(Conditions { delay: Some(delay), ..Conditions::default() }).is_err());
    }

    #[test]
    fn what_is_calm_is_not_written() {
        let text = serde_json::to_string(&Conditions { corrupt: 0.5, ..Conditions::default() }).unwrap();
        assert_eq!(text, r#"{"corrupt":0.5}"#);
        assert!(serde_json::from_str::<Conditions>(r#"{"lag":1}"#).is_err());
    }
}
