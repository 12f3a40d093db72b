//! What the scenarios need to know about their run.

use std::sync::Arc;
use std::time::Duration;

use checkers::internal::scenarios::Terms;

use super::nemesis::Nemesis;

/// What a run gives its scenarios.
pub struct Conditions {
    /// The fault runner.
    pub nemesis: Arc<dyn Nemesis>,
    /// The number of faults that wait for points inside requests. With none, pairs are sent concurrently.
    pub faults_inside: usize,
    /// Whether the run injects any fault.
    pub has_faults: bool,
    /// Whether a fault changes a clock.
    pub has_clock_faults: bool,
    /// The number of nodes that serve clients.
    pub nodes: u32,
    /// Requests per second, or 0 for no limit.
    pub rate: f64,
    /// How long the service may take to work again.
    pub recovery_limit: Duration,
    /// How long it may keep accepted work before it tries that again.
    pub redelivers_within: Duration,
    /// Makes `fresh` differ between runs, since a service may keep the objects of an earlier one.
    pub nonce: u32,
}

impl Conditions {
    /// Returns what the check needs of them.
    pub(super) fn terms(&self) -> Terms {
        Terms {
            limit_ms: self.recovery_limit.saturating_add(self.redelivers_within).as_millis() as u64,
            has_delay: !self.redelivers_within.is_zero(),
            has_faults: self.has_faults,
            has_clock_faults: self.has_clock_faults,
            edition: Terms::EDITION,
        }
    }
}
