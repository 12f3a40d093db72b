//! The address, product, version and role of each server over time.

use checkers::internal::cold;
use serde::Serialize;

use super::WallClock;
use crate::nemesis::NemesisLog;
use crate::nemesis::events::{FromValue, ServerEvent};

const MAX_SERVERS: usize = 1000;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Server {
    pub(crate) node: String,
    pub(crate) address: Option<String>,
    /// What the server first reported, followed by each change.
    pub(crate) states: Vec<State>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct State {
    time: u64,
    seen_at: Option<String>,
    product: String,
    version: Option<String>,
    role: Option<String>,
}

pub(super) fn all(log: &NemesisLog, clock: WallClock) -> Vec<Server> {
    let mut servers: Vec<Server> = Vec::new();
    for mark in log.marks_of::<ServerEvent>() {
        let ServerEvent { node, address, product, version, role } = ServerEvent::read(&mark.value);
        let (time, seen_at) = (mark.time, clock.timestamp(mark.time));
        let state = product.map(|product| State { time, seen_at, product, version, role });
        if let Some(server) = servers.iter_mut().find(|server| server.node == node) {
            server.states.extend(state);
        } else if servers.len() < MAX_SERVERS {
            servers.push(Server { node, address, states: state.into_iter().collect() });
        }
    }
    cold::sort_by_key(&mut servers, |server| (server.node.len(), server.node.clone()));
    servers
}

impl Server {
    pub(crate) fn name(&self) -> &str {
        self.address.as_deref().unwrap_or(&self.node)
    }

    /// Returns each product and version, such as `Redis 8.0.2`, with the time when it was first seen.
    pub(crate) fn versions(&self) -> Vec<(u64, String)> {
        let known = self.changes(|state| Some(format!("{} {}", state.product, state.version.as_ref()?)));
        match self.states.first() {
            _ if !known.is_empty() => known,
            Some(state) => vec![(state.time, format!("{}, version unknown", state.product))],
            None => vec![(0, "version unknown".to_owned())],
        }
    }

    /// Returns each role with the time when it was first seen.
    pub(crate) fn roles(&self) -> Vec<(u64, String)> {
        self.changes(|state| state.role.clone())
    }

    fn changes(&self, text: impl Fn(&State) -> Option<String>) -> Vec<(u64, String)> {
        let mut all: Vec<_> =
            self.states.iter().filter_map(|state| Some((state.time, text(state)?))).collect();
        all.dedup_by(|later, earlier| later.1 == earlier.1);
        all
    }
}
