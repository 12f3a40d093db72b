//! The varieties of each class of faults, and how their parameters are drawn. One class per file.

pub mod clock;
pub mod disk;
pub mod limit;
pub mod membership;
pub mod network;

use rand::Rng;
use rand_chacha::ChaCha8Rng;

/// A magnitude between two, every order of magnitude as likely.
fn log_uniform(rng: &mut ChaCha8Rng, min: f64, max: f64) -> f64 {
    (rng.random_range(min.ln()..=max.ln())).exp()
}

/// Ahead or behind.
fn random_sign(rng: &mut ChaCha8Rng, amount: f64) -> f64 {
    if rng.random() { amount } else { -amount }
}
