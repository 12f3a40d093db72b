//! Finds that new connections still fail at the end of a run. The kept ones would cover for them in a share.
//!
//! A connection that works carries many requests, and one that fails only a few. So this counts periods, and not requests.

use std::collections::VecDeque;

use crate::evidence::thresholds::ledger::{LAST_OF_LOAD, PERIOD};
use crate::record::recovery_wait::{ClientLayout, Sighting};

const MAX_PERIODS: usize = 512;

/// The changes of one client in one period. It has failed if any of them has.
#[derive(Clone, Copy)]
pub(super) struct Period {
    client: u32,
    pub(super) from: u64,
    pub(super) sighting: Sighting,
}

#[derive(Default)]
pub(super) struct NewConnections {
    pub(super) clients: Vec<u32>,
    pub(super) recovery_began: Option<u64>,
    /// The number of periods before the first failure.
    pub(super) flawless: u64,
    pub(super) last_error: Option<String>,
    periods: VecDeque<Period>,
}

impl NewConnections {
    /// Takes the completion of each change, with the time at which it was sent.
    pub(super) fn note(&mut self, client: u32, from: u64, error: Option<String>) {
        if !self.clients.contains(&client) {
            return;
        }
        let sighting = if error.is_some() { Sighting::Failed } else { Sighting::Served };
        self.last_error = error.or(self.last_error.take());
        match self.periods.iter_mut().rfind(|it| it.client == client).filter(|it| from < it.from + PERIOD) {
            Some(period) if sighting == Sighting::Failed => period.sighting = sighting,
            Some(_) => {}
            None => {
                self.flawless += u64::from(self.last_error.is_none());
                self.periods.push_back(Period { client, from, sighting });
            }
        }
        self.periods.drain(..self.periods.len().saturating_sub(MAX_PERIODS));
    }

    /// Returns the last periods from their first failure on, if each address of these clients has one. A client
    /// may only have lost one of several addresses. At the same address, a round robin can give one all the failures.
    pub(super) fn troubled(&self, healed_at: u64, layout: &ClientLayout) -> Option<Vec<Period>> {
        // A client whose connection hangs opens no other until its timeout.
        let since = self.recovery_began?.saturating_sub(LAST_OF_LOAD + 2 * layout.op_timeout).max(healed_at);
        let late = self.periods.iter().copied().filter(|it| it.from >= since);
        let periods = Vec::from_iter(late.skip_while(|it| it.sighting == Sighting::Served));
        let address = |client: u32| client as usize % layout.addresses.len().max(1);
        let failed = || periods.iter().filter(|it| it.sighting == Sighting::Failed);
        let has_failed = |client: &u32| failed().any(|it| address(it.client) == address(*client));
        (!periods.is_empty() && self.clients.iter().all(has_failed)).then_some(periods)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::thresholds::SECOND;

    #[test]
    fn only_late_failures_at_every_address_count() {
        for (addresses, failing_clients, until, op_timeout, is_troubled) in [
            (2, 2, 100, 0, true),
            (2, 1, 100, 0, false),
            (1, 1, 100, 0, true),
            (2, 2, 70, 0, false),
            (2, 2, 70, SECOND, true),
        ] {
            let mut seen = NewConnections {
                clients: vec![0, 1],
                recovery_began: Some(10 * SECOND),
                ..Default::default()
            };
            for (tenth, client) in (0..100).flat_map(|tenth| [(tenth, 0), (tenth, 1)]) {
                let fails = (30..until).contains(&tenth) && tenth % 10 == 3 && client < failing_clients;
                seen.note(client, tenth * SECOND / 10, fails.then(String::new));
            }
            let layout = ClientLayout { addresses: vec![String::new(); addresses], clients: 4, op_timeout };
            assert_eq!(seen.troubled(0, &layout).is_some(), is_troubled);
        }
    }
}
