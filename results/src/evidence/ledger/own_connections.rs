//! Counts the last requests of a recovery apart, once each of them has a connection of its own.
//!
//! They are few, so the answers on the kept connections would cover for their failures in any other part.

use super::Ledger;
use crate::record::recovery_wait::PartSeen;

impl Ledger {
    /// Notes that each request has a connection of its own from this time on.
    pub fn connect_anew(&mut self, time: u64) {
        self.connects_anew_since.get_or_insert(time);
    }

    /// Returns from when on each request has had a connection of its own.
    pub(crate) fn connects_anew_since(&self) -> Option<u64> {
        self.connects_anew_since
    }

    /// Returns the part of those requests, if one of them has failed.
    pub(crate) fn see_own_connections(&self, exempt: &[String], now: u64) -> Option<PartSeen> {
        let part = self.see_since(&self.cells_in_service(exempt), self.connects_anew_since?, now);
        let service_before_faults = part.before_faults;
        let has_failed = part.since_healing.failures() > 0;
        has_failed.then_some(PartSeen { has_own_connections: true, service_before_faults, ..part })
    }
}
