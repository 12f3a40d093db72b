//! The varieties of each fault class and how their parameters are drawn, with one class per file.

pub mod clock;
pub mod disk;
pub mod limit;
pub mod membership;
pub mod network;

use rand::Rng;
use rand_chacha::ChaCha8Rng;

/// Draws a number from `min` to `max` so that every order of magnitude is equally likely.
fn log_uniform(rng: &mut ChaCha8Rng, min: f64, max: f64) -> f64 {
    (rng.random_range(min.ln()..=max.ln())).exp()
}

fn random_sign(rng: &mut ChaCha8Rng, amount: f64) -> f64 {
    if rng.random() { amount } else { -amount }
}
