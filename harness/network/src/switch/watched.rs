//! The links of the switch whose calls are watched.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use calls::{Ends, Side, Watch};

use super::connections::{Hop, Outgoing};
use super::flows::{Flows, Release};

/// Until it has a watch, it costs a frame one atomic read.
#[derive(Default)]
pub(crate) struct WatchedLinks(OnceLock<Mutex<State>>);

struct State {
    /// By the numbers of the caller and the callee.
    links: BTreeMap<(usize, usize), Ends>,
    flows: Flows<Hop>,
}

impl std::fmt::Debug for WatchedLinks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WatchedLinks").finish_non_exhaustive()
    }
}

impl WatchedLinks {
    pub(crate) fn begin(&self, watch: Watch, links: BTreeMap<(usize, usize), Ends>) {
        self.0.get_or_init(|| Mutex::new(State { links, flows: Flows::new(watch) }));
    }

    fn state(&self) -> Option<MutexGuard<'_, State>> {
        Some(self.0.get()?.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns whether a trap takes the frame, which is then not forwarded.
    pub(super) fn intercept(&self, hop: Hop, frame: &[u8]) -> bool {
        let Some(mut state) = self.state() else { return false };
        let State { links, flows } = &mut *state;
        flows.intercept(hop, frame, |sender| {
            let call = if sender == Side::Caller { hop } else { hop.reversed() };
            links.get(&(call.source, call.destination)).cloned()
        })
    }

    pub(super) fn is_holding(&self) -> bool {
        self.state().is_some_and(|state| state.flows.is_holding())
    }

    pub(super) fn take_due(&self) -> Vec<Outgoing> {
        let Some(mut state) = self.state() else { return Vec::new() };
        let mut due = Vec::new();
        for Release { packet: hop, onward, back } in state.flows.take_due() {
            due.extend(onward.map(|frame| Outgoing::on(hop, frame)));
            due.extend(back.map(|frame| Outgoing::on(hop.reversed(), frame)));
        }
        due
    }
}
