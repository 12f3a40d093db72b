//! Varieties of the `network` fault.

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::log_uniform;
use crate::nemesis::class::{Unit, Variety};
use crate::net::{Conditions, Delay, Distribution, Loss};

const fn variety(name: &'static str, summary: &'static str, amount: Option<Unit>) -> Variety {
    Variety { name, summary, amount, fair: true }
}

/// The varieties of `network`.
pub const VARIETIES: &[Variety] = &[
    variety("delay", "delays packets by the amount on average, with jitter", Some(Unit::Time)),
    variety("lag", "delays every packet by exactly the amount", Some(Unit::Time)),
    variety("loss", "drops the given share of packets independently", Some(Unit::Share)),
    variety("burst-loss", "drops the given share of packets in bursts", Some(Unit::Share)),
    variety("duplicate", "duplicates the given share of packets", Some(Unit::Share)),
    variety("reorder", "reorders the given share of packets", Some(Unit::Share)),
    variety("corrupt", "corrupts the given share of packets, which checksums detect", Some(Unit::Share)),
    Variety {
        name: "tamper",
        summary: "modifies the given share of packets and fixes their checksums (Byzantine)",
        amount: Some(Unit::Share),
        fair: false,
    },
    variety("rate", "limits the bandwidth to the amount", Some(Unit::Rate)),
    variety("foul", "combines delay, loss, duplication and reordering", None),
];

/// Draws conditions of the given variety, with a random amount if `amount` is `None`.
pub fn draw(variety: &str, amount: Option<f64>, rng: &mut ChaCha8Rng) -> Conditions {
    let calm = Conditions::default();
    let share = |rng: &mut ChaCha8Rng, max: f64| amount.unwrap_or_else(|| log_uniform(rng, 0.02, max));
    match variety {
        "delay" => Conditions { delay: Some(delay(amount, rng)), ..calm },
        "lag" => {
            let Delay { mean_us, .. } = delay(amount, rng);
            let constant = Delay { mean_us, jitter_us: 0, distribution: Distribution::default() };
            Conditions { delay: Some(constant), ..calm }
        }
        "loss" => Conditions { loss: Some(Loss { share: share(rng, 0.3), burst: 1.0 }), ..calm },
        "burst-loss" => {
            let burst = rng.random_range(3.0..=20.0);
            Conditions { loss: Some(Loss { share: share(rng, 0.3), burst }), ..calm }
        }
        "duplicate" => Conditions { duplicate: share(rng, 0.5), ..calm },
        "reorder" => Conditions { reorder: share(rng, 0.5), ..calm },
        "corrupt" => Conditions { corrupt: share(rng, 0.2), ..calm },
        "tamper" => Conditions { tamper: share(rng, 0.05), ..calm },
        "rate" => {
            let rate = amount.unwrap_or_else(|| log_uniform(rng, 200.0, 5000.0));
            Conditions { rate_kbit: Some(rate as u32), ..calm }
        }
        _ => Conditions {
            delay: Some(delay(None, rng)),
            loss: Some(Loss { share: share(rng, 0.1), burst: 1.0 }),
            duplicate: share(rng, 0.1),
            reorder: share(rng, 0.2),
            ..calm
        },
    }
}

fn delay(amount_ms: Option<f64>, rng: &mut ChaCha8Rng) -> Delay {
    let mean_us = (amount_ms.unwrap_or_else(|| log_uniform(rng, 5.0, 200.0)) * 1000.0).abs() as u64;
    let distribution = match rng.random_range(0..3) {
        0 => Distribution::Uniform,
        1 => Distribution::Normal,
        _ => Distribution::Pareto,
    };
    Delay { mean_us, jitter_us: mean_us / 4, distribution }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn delay_has_jitter_and_lag_has_none() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut drawn = |variety| draw(variety, Some(50.0), &mut rng).delay.unwrap();
        assert_eq!((drawn("lag").mean_us, drawn("lag").jitter_us), (50_000, 0));
        assert!(drawn("delay").jitter_us > 0);
    }
}
