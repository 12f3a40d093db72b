//! Watches the connections of each server, and says when the run must give its own back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use checkers::Event;
use machines::interrupt::Interrupt;
use results::internal::RoomEvent;
use results::text::visible;
use targets::endpoints::Footprint;
use targets::internal::{ConnectionGauge, Connections, NoCount, is_hidden_limit, is_too_many_connections};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::budget::Allowed;
use crate::engine::plan::Plan;
use crate::engine::plan::connections::{self, Demand, Shortage};

/// The time between readings of a server that is nearly full, of one that could soon be, and of any other.
const CLOSE_WATCH: Duration = Duration::from_millis(250);
const WATCH: Duration = Duration::from_secs(1);
const LOOSE_WATCH: Duration = Duration::from_secs(5);
const AMPLE: u64 = 500;
/// Short connections come and go, so a server with this many left refuses some of them.
const NONE_LEFT: u64 = 1;
/// A burst of another application ends no run.
const LASTING: Duration = Duration::from_secs(1);
const UNLIMITED: Allowed = Allowed::Pace(Duration::ZERO);

/// The connections on the servers of a run.
pub(super) struct Occupancy {
    footprint: Arc<Footprint>,
    demand: Demand,
    clients: u32,
    /// Planning has counted the connections of `--endpoint`. Containers can be asked only once the run has begun.
    is_fitted: bool,
    /// A server that does not show its limit. Only a refusal then shows that the limit is reached.
    hidden: OnceLock<String>,
    /// The servers that have too few connections left.
    crowded: Mutex<BTreeMap<String, Crowded>>,
}

#[derive(Clone, Copy)]
struct Crowded {
    allowed: Allowed,
    free: u64,
}

const REFUSING: Crowded = Crowded { allowed: Allowed::Nothing, free: 0 };

/// Decides from the readings of one server whether the run may keep its connections.
struct Pressure {
    /// The most connections that the run has.
    own: u64,
    full_since: Option<Instant>,
}

impl Pressure {
    fn note(&mut self, connections: Connections, now: Instant) -> Allowed {
        // Leaving would not help if a lowered limit is below what the others use. The run shows that outage instead.
        let could_help = connections.used.saturating_sub(self.own) < connections.limit;
        let is_full = could_help && free_beside_gauge(connections) <= NONE_LEFT;
        self.full_since = is_full.then(|| self.full_since.unwrap_or(now));
        match self.full_since {
            Some(since) if now >= since + LASTING => Allowed::Nothing,
            _ if could_help && free_beside_gauge(connections) < self.own / 2 => Allowed::NoLoad,
            _ => UNLIMITED,
        }
    }
}

fn free_beside_gauge(connections: Connections) -> u64 {
    connections.free().saturating_sub(1)
}

impl Occupancy {
    /// Returns `None` if the servers have no other users, or the run may take all that they have.
    pub(super) fn of(plan: &Plan, footprint: &Arc<Footprint>) -> Option<Self> {
        let must_share = plan.backend.kind().capabilities().is_shared() && !plan.may_overfill;
        must_share.then(|| Occupancy {
            footprint: Arc::clone(footprint),
            demand: plan.connections,
            clients: plan.concurrency,
            is_fitted: !plan.endpoints.is_empty(),
            hidden: OnceLock::new(),
            crowded: Mutex::default(),
        })
    }

    fn crowded(&self) -> MutexGuard<'_, BTreeMap<String, Crowded>> {
        self.crowded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts the connections before any client starts. Returns a warning if a server hides them.
    pub(super) async fn admit(&self) -> Result<Option<String>, Shortage> {
        let counts = connections::count(&self.footprint).await;
        if let Some(shortage) = self.demand.shortage(self.clients, &counts).filter(|_| !self.is_fitted) {
            return Err(shortage);
        }
        let Some(server) = connections::hidden(&counts) else { return Ok(None) };
        Ok(Some(format!(
            "cannot read the connection limit of {}; the run takes up to {} connections, and ends if one is refused",
            visible(self.hidden.get_or_init(|| server.to_owned())),
            self.demand.of_clients(self.clients)
        )))
    }

    /// Returns whether an operation has met a limit that no gauge shows. The run must then give its connections back.
    pub(super) fn note_completion(&self, completion: &Event) -> bool {
        let Some(error) = completion.error().and_then(|error| error.as_str()) else { return false };
        let is_refused =
            is_hidden_limit(error) || self.hidden.get().is_some() && is_too_many_connections(error);
        if is_refused {
            let node = completion.node.as_ref().map_or("a server", |node| node.as_str());
            self.crowded().insert(node.to_owned(), REFUSING);
        }
        is_refused
    }

    /// Reads each server in a task of its own, and raises `exhausted` when one stays full.
    pub(super) async fn watch(self: Arc<Self>, exhausted: Interrupt) {
        let mut tasks = JoinSet::new();
        let mut watched = BTreeSet::new();
        loop {
            for gauge in self.footprint.connection_gauges() {
                if watched.insert(gauge.address().to_owned()) {
                    tasks.spawn(Arc::clone(&self).watch_server(gauge, exhausted.clone()));
                }
            }
            sleep(WATCH).await;
        }
    }

    async fn watch_server(self: Arc<Self>, mut gauge: ConnectionGauge, exhausted: Interrupt) {
        let mut pressure = Pressure { own: self.demand.of_clients(self.clients), full_since: None };
        let server = gauge.address().to_owned();
        let mut pause = LOOSE_WATCH;
        loop {
            match gauge.read().await {
                Ok(connections) => {
                    let allowed = pressure.note(connections, Instant::now());
                    let free = free_beside_gauge(connections);
                    pause = if free < AMPLE { WATCH } else { LOOSE_WATCH };
                    if allowed == UNLIMITED {
                        self.crowded().remove(&server);
                    } else {
                        self.crowded().insert(server.clone(), Crowded { allowed, free });
                        pause = CLOSE_WATCH;
                    }
                    if allowed == Allowed::Nothing {
                        return exhausted.raise();
                    }
                }
                Err(NoCount::Full) if self.hidden.get().is_some() => {
                    self.crowded().insert(server, REFUSING);
                    return exhausted.raise();
                }
                // Each reading takes a new connection then, and so meets the refusals that other applications get.
                Err(NoCount::Withheld) => {
                    self.hidden.get_or_init(|| server.clone());
                    self.crowded().remove(&server);
                    pause = WATCH;
                }
                Err(NoCount::Down | NoCount::Full) => {
                    self.crowded().remove(&server);
                    pressure.full_since = None;
                    pause = pause.max(WATCH);
                }
                Err(NoCount::Unsupported) => return,
            }
            sleep(pause).await;
        }
    }

    /// Returns what the most crowded server allows, or `None` if all have enough connections left.
    pub(super) fn allowed(&self) -> Option<Allowed> {
        self.crowded().values().map(|server| server.allowed).max()
    }

    /// Returns the event of a run that stops for that server.
    pub(super) fn stop(&self, missing_operations: u64) -> Option<RoomEvent> {
        let crowded = self.crowded();
        let (server, Crowded { free, .. }) = crowded.iter().max_by_key(|(_, server)| server.allowed)?;
        Some(RoomEvent::Crowded { server: server.clone(), free: *free, missing_operations })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_gives_way_only_where_that_frees_connections() {
        let began = Instant::now();
        let mut pressure = Pressure { own: 10, full_since: None };
        for (millisecond, used, limit, expected) in [
            (0, 80, 100, UNLIMITED),
            (100, 96, 100, Allowed::NoLoad),
            // A burst
            (200, 99, 100, Allowed::NoLoad),
            (900, 80, 100, UNLIMITED),
            (1300, 99, 100, Allowed::NoLoad),
            // The others alone are over a lowered limit.
            (1400, 99, 50, UNLIMITED),
            (3000, 99, 50, UNLIMITED),
            (3100, 99, 100, Allowed::NoLoad),
            (4100, 98, 100, Allowed::Nothing),
        ] {
            let connections = Connections { used, limit, setting: "maxclients" };
            let now = began + Duration::from_millis(millisecond);
            assert_eq!(pressure.note(connections, now), expected, "at {millisecond} ms");
        }
    }
}
