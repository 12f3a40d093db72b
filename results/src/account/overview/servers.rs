//! The address, product, version, role and restarts of each server over time.

use checkers::internal::cold;
use serde::Serialize;

use super::WallClock;
use crate::record::fault_classes::Effect;
use crate::record::nemesis::events::{FromValue, RestartEvent, ServerEvent};
use crate::record::nemesis::{Attempt, NemesisLog, Outcome};
use crate::text::words::{clean, list};

const MAX_SERVERS: usize = 1000;
/// The number of servers whose restarts get a sentence.
const MAX_RESTARTED: usize = 5;
/// Sentinel and Patroni wait half as long by default.
const LONG_INTERVAL_SECONDS: u64 = 60;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Server {
    pub(crate) node: String,
    pub(crate) address: Option<String>,
    /// What the server first reported, followed by each change.
    pub(crate) states: Vec<State>,
    /// The estimated times at which an existing server started again, in ns.
    restarts: Vec<u64>,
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
            servers.push(Server { node, address, states: state.into_iter().collect(), restarts: Vec::new() });
        }
    }
    for mark in log.marks_of::<RestartEvent>() {
        let RestartEvent { node, started } = RestartEvent::read(&mark.value);
        if let Some(server) = servers.iter_mut().find(|server| server.node == node) {
            server.restarts.push(started.min(mark.time));
        }
    }
    cold::sort_by_key(&mut servers, |server| (server.node.len(), server.node.clone()));
    servers
}

/// Returns sentences about the existing servers that restarted, or that ended the run in another role.
pub(super) fn changes(servers: &[Server], clock: WallClock) -> Vec<String> {
    let name = |server: &Server| clean(server.name(), 100);
    let restart = |server: &Server| {
        let (first, name) = (*server.restarts.first()?, name(server));
        let of_day = clock.0.map(|_| format!(" ({})", clock.time_of_day(first))).unwrap_or_default();
        let when = format!("at about {:.1} s{of_day}", first as f64 / 1e9);
        Some(match server.restarts.len() {
            1 => format!("The server {name} restarted {when}."),
            count => format!("The server {name} restarted at least {count} times, first {when}."),
        })
    };
    let mut sentences: Vec<String> = servers.iter().filter_map(restart).collect();
    if sentences.len() > MAX_RESTARTED {
        let others = sentences.split_off(MAX_RESTARTED - 1).len();
        sentences.push(format!("{others} more servers restarted; see results.json."));
    }
    let mut moves: Vec<(String, Vec<String>)> = Vec::new();
    for server in servers.iter().filter(|server| server.address.is_some()) {
        let roles = server.roles();
        let (Some((_, first)), Some((_, last))) = (roles.first(), roles.last()) else { continue };
        let change = clean(&format!("from {first} to {last}"), 140);
        match moves.iter_mut().find(|(known, _)| *known == change) {
            _ if first == last => {}
            Some((_, names)) => names.push(name(server)),
            None => moves.push((change, vec![name(server)])),
        }
    }
    let moves = moves.iter().map(|(change, names)| format!("The role of {} changed {change}.", list(names)));
    sentences.extend(moves);
    sentences
}

/// Returns a note if there were replicas and faults, but no replica ever took over.
pub(super) fn untested_failover(
    servers: &[Server],
    log: &NemesisLog,
    interval_ms: Option<u64>,
) -> Option<String> {
    let first = &log.primaries.iter().find(|sample| !sample.claims.is_empty())?.claims;
    let was_first = |node: &String| first.iter().any(|(primary, _)| primary == node);
    let has_replica = servers.iter().any(|server| !server.states.is_empty() && !was_first(&server.node));
    let has_changed =
        log.primaries.iter().flat_map(|sample| &sample.claims).any(|(node, _)| !was_first(node));
    let could_cause_one = |attempt: &Attempt| {
        let interrupts = attempt.class == "partition" || !matches!(Effect::of(&attempt.class), Effect::Other);
        interrupts && attempt.outcome == Outcome::Installed
    };
    if !has_replica || has_changed || !log.attempts.iter().any(could_cause_one) {
        return None;
    }
    let mut note = "No replica was seen to become primary.".to_owned();
    if interval_ms.is_none_or(|interval| interval < LONG_INTERVAL_SECONDS * 1000) {
        note += &format!(
            " If the system has a failover, test it with a long fault of the primary: --faults partition@primaries \
             --fault-interval {LONG_INTERVAL_SECONDS}s --time-limit 3m"
        );
    }
    Some(note)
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
