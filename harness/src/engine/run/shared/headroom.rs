//! Watches the room on each server, records what happens to it, and says when the run must slow down or stop.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use checkers::{Event, Value};
use futures_util::future::join_all;
use machines::backend::attached::Allowance;
use machines::interrupt::Interrupt;
use results::internal::{RoomEvent, size};
use results::nemesis::events::EvictionEvent;
use targets::endpoints::{Footprint, Kind};
use targets::internal::{Evictions, Gauge, NoReading, Reading, StoreState};
use tokio::task::JoinSet;
use tokio::time::sleep;
use workloads::Capability;

use super::budget::{AMPLE, Advance, Allowed, Budget, Sent};
use super::occupancy::Occupancy;
use crate::engine::plan::Plan;
use crate::faults::Fault;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;

/// The time between readings of a server with little room, of any other, and of one that never stops a run.
const CLOSE_WATCH: Duration = Duration::from_millis(100);
const WATCH: Duration = Duration::from_secs(1);
const LOOSE_WATCH: Duration = Duration::from_secs(5);
/// A full Redis gets this many close readings to show that other clients make it evict.
const CACHE_READINGS: usize = 20;
/// One timeout must not get a run refused.
const FIRST_LOOKS: usize = 3;

type SharedGauge = Arc<tokio::sync::Mutex<Gauge>>;

/// The room on the servers of a run.
pub(super) struct Headroom {
    footprint: Arc<Footprint>,
    recorder: Arc<Recorder>,
    clients: u32,
    time_limit: Duration,
    may_overfill: bool,
    may_be_unmeasured: bool,
    /// Whether a fault of the run can promote a replica.
    can_promote: bool,
    /// The policies `volatile-*` evict only such keys.
    has_expiring_keys: bool,
    state: Mutex<State>,
    occupancy: Option<Arc<Occupancy>>,
    /// Raised when a server has no room for any further phase.
    exhausted: Interrupt,
}

#[derive(Default)]
struct State {
    gauges: BTreeMap<String, SharedGauge>,
    /// The bytes of memory that the container of a node may use.
    memory_limits: BTreeMap<String, u64>,
    servers: BTreeMap<String, Server>,
    /// The time limit of the load on the run's clock.
    load_end: Option<u64>,
    sent: Sent,
}

struct Server {
    first: Reading,
    last: Reading,
    budget: Option<Budget>,
    /// Whether it evicts in normal use.
    is_cache: bool,
    allowed: Allowed,
}

impl Server {
    fn new(first: Reading, is_cache: bool) -> Self {
        // The first reading is then noted like one with a new limit.
        let last = Reading { limit: None, ..first.clone() };
        Server { first, last, budget: None, is_cache, allowed: Allowed::Pace(Duration::ZERO) }
    }

    fn free(&self) -> u64 {
        self.last.limit.unwrap_or(0).saturating_sub(self.last.used)
    }

    /// Estimates what a cache can take before it has no key left to evict. `None` if it can evict every key.
    fn room_by_eviction(&self, reading: &Reading) -> Option<u64> {
        // The run's small keys would lower a later average.
        let bytes_per_key = evictions(&self.first)?.bytes_per_key;
        let evictable = evictions(reading)?.candidates?.saturating_mul(bytes_per_key);
        Some(reading.limit?.saturating_sub(reading.used).saturating_add(evictable))
    }

    /// Estimates the bytes that all clients have added to a cache, including those that it has evicted for them.
    fn displaced(&self) -> u64 {
        let Some((first, last)) = evictions(&self.first).zip(evictions(&self.last)) else { return 0 };
        let evicted = last.keys.saturating_sub(first.keys).saturating_mul(first.bytes_per_key);
        evicted.saturating_add(self.last.used).saturating_sub(self.first.used)
    }

    fn runs_out_of_evictable_keys(&self) -> bool {
        let rooms = self.room_by_eviction(&self.first).zip(self.room_by_eviction(&self.last));
        rooms.is_some_and(|(first, last)| last < AMPLE.min(first / 3))
    }
}

fn evictions(reading: &Reading) -> Option<&Evictions> {
    match &reading.store {
        StoreState::Redis(evictions) => Some(evictions),
        StoreState::Etcd { .. } => None,
    }
}

fn is_replica(reading: &Reading) -> bool {
    evictions(reading).is_some_and(|it| it.is_replica)
}

fn has_alarm(reading: &Reading) -> bool {
    matches!(reading.store, StoreState::Etcd { has_alarm: true, .. })
}

/// Returns the refusal of a server that does not show how full it is.
fn unmeasured(address: &str, why: &str, is_etcd: bool) -> String {
    let remedy = if is_etcd {
        "let the user read the status, and give --endpoint the client port of a member that serves /metrics"
    } else {
        "allow INFO for this user (`+info` in its ACL), or give --endpoint a server that answers INFO"
    };
    format!(
        "cannot read how full {address} is ({why}), so the run could not stop in time; {remedy}. {}",
        Allowance::Unmeasured.offer()
    )
}

impl Headroom {
    pub(super) fn new(plan: &Plan, footprint: Arc<Footprint>, recorder: Arc<Recorder>) -> Self {
        let is_lock = |needed: &Capability| matches!(needed, Capability::Lock | Capability::NamedLocks);
        let is_attached = plan.backend.kind().capabilities().is_attached();
        let reaches_servers = |fault: &Fault| is_attached || matches!(fault, Fault::Drill(_));
        Headroom {
            occupancy: Occupancy::of(plan, &footprint).map(Arc::new),
            footprint,
            recorder,
            clients: plan.concurrency,
            time_limit: plan.time_limit,
            may_overfill: plan.may_overfill,
            may_be_unmeasured: plan.may_be_unmeasured || plan.may_overfill,
            can_promote: plan.schedule.faults().any(reaches_servers),
            has_expiring_keys: plan.client.is_some() || plan.workload.requires().iter().any(is_lock),
            state: Mutex::default(),
            exhausted: Interrupt::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the memory limits of the containers, by their nodes. Call it before the first reading.
    pub(super) fn confine(&self, memory_limits: BTreeMap<String, u64>) {
        self.state().memory_limits = memory_limits;
    }

    /// Returns the gauges of all servers, also of those that were found during the run.
    fn gauges(&self) -> BTreeMap<String, SharedGauge> {
        let State { gauges: known, memory_limits, .. } = &mut *self.state();
        for mut gauge in self.footprint.gauges() {
            // The host of a server in a container is its node.
            let node = gauge.address().rsplit_once(':').map(|(host, _)| host);
            if let Some(bytes) = node.and_then(|node| memory_limits.get(node)) {
                gauge.confine(*bytes);
            }
            known.entry(gauge.address().to_owned()).or_insert_with(|| Arc::new(gauge.into()));
        }
        known.clone()
    }

    fn advance(&self) -> Advance {
        let left = self.state().load_end.map(|end| end.saturating_sub(self.recorder.now()));
        Advance {
            operations: self.recorder.counts().ok.load(Relaxed),
            time_left: left.map_or(self.time_limit, Duration::from_nanos),
        }
    }

    /// Measures every server before the first write. Returns the warnings, or the reason for a refusal.
    pub(super) async fn admit(&self) -> Result<Vec<String>, String> {
        let uncounted = match &self.occupancy {
            Some(occupancy) => occupancy.admit().await.map_err(|shortage| shortage.to_string())?,
            None => None,
        };
        let gauges = self.gauges();
        let looks = join_all(gauges.values().map(|gauge| self.first_look(gauge))).await;
        let has_reading = looks.iter().any(Result::is_ok);
        let has_cache = looks.iter().flatten().any(|server| server.is_cache);
        let has_limit = looks.iter().flatten().any(|server| server.first.limit.is_some());
        let is_etcd = self.footprint.kind() == Some(Kind::Etcd);
        let mut unreadable =
            gauges.is_empty().then(|| "the servers' storage (only Redis and etcd show it)".to_owned());
        for (address, look) in gauges.into_keys().zip(looks) {
            let why = match look {
                Ok(server) if !self.counts(&server.first, has_cache) => continue,
                Ok(server) => {
                    self.refusal(&address, &server).map_or(Ok(()), Err)?;
                    let reading = server.first.clone();
                    self.state().servers.insert(address.clone(), server);
                    self.note(&address, &reading);
                    match reading.store {
                        _ if reading.limit.is_some() => continue,
                        StoreState::Redis(_) => "INFO has no maxmemory".to_owned(),
                        StoreState::Etcd { .. } => "its client port serves no quota in /metrics".to_owned(),
                    }
                }
                Err(NoReading::Withheld(why)) => why,
                Err(NoReading::Down(why)) if !has_reading => why,
                Err(_) => continue,
            };
            // Each member of etcd has all data, so one of them shows the growth of all.
            let is_shown_by_others = is_etcd && has_limit;
            if !self.may_be_unmeasured && !is_shown_by_others {
                return Err(unmeasured(&address, &why, is_etcd));
            }
            unreadable.get_or_insert(format!("{address} ({why})"));
            record_event(&self.recorder, &RoomEvent::Unreadable { server: address });
        }
        if self.footprint.has_hidden_members() {
            unreadable.get_or_insert("the other members (a proxy or discover=false hides them)".to_owned());
        }
        let unreadable = unreadable.map(|what| {
            format!("cannot read the headroom of {what}, so the run cannot stop before a server is full or evicts keys")
        });
        Ok(unreadable.into_iter().chain(uncounted).collect())
    }

    /// Any failover makes a replica's limit apply to the run's data. The replicas of a cache are always full, and one
    /// that is over its limit already is endangered by the run only if that promotes it.
    fn counts(&self, reading: &Reading, has_cache: bool) -> bool {
        let has_room = reading.limit.is_some_and(|limit| reading.used < limit);
        let has_limit = reading.limit.is_some_and(|limit| limit > 0);
        !is_replica(reading) || has_limit && !has_cache && (has_room || self.can_promote)
    }

    async fn first_look(&self, gauge: &SharedGauge) -> Result<Server, NoReading> {
        let mut gauge = gauge.lock().await;
        let mut look = self.classify(&mut gauge).await;
        for _ in 1..FIRST_LOOKS {
            // The page with the quota of etcd has a timeout of its own.
            let lacks_limit = look.as_ref().is_ok_and(|server| server.first.limit.is_none());
            if lacks_limit || matches!(look, Err(NoReading::Down(_))) {
                look = self.classify(&mut gauge).await;
            }
        }
        let mut server = look?;
        // The keys that expire can be much smaller or larger than the others, and only they were evicted.
        if let StoreState::Redis(evictions) = &mut server.first.store
            && evictions.keys > 0
            && evictions.candidates.is_some()
            && let Some(bytes) = gauge.size_of_expiring_keys().await
        {
            evictions.bytes_per_key = bytes;
            server.is_cache |= evictions.are_possible && evictions.are_usual();
        }
        Ok(server)
    }

    async fn classify(&self, gauge: &mut Gauge) -> Result<Server, NoReading> {
        let first = gauge.read().await?;
        let Some(before) = evictions(&first).filter(|it| it.are_possible).cloned() else {
            return Ok(Server::new(first, false));
        };
        let is_full = Budget::new(&first, self.clients, self.advance()).is_some_and(|it| it.is_too_small());
        if is_full && before.keys > 0 && !before.are_usual() {
            for _ in 0..CACHE_READINGS {
                sleep(CLOSE_WATCH).await;
                let Ok(later) = gauge.read().await else { break };
                // Our connections cause evictions too, but we have written nothing.
                if evictions(&later).is_some_and(|it| it.keys > before.keys && it.writes > before.writes) {
                    return Ok(Server::new(later, true));
                }
            }
        }
        Ok(Server::new(first, before.are_usual()))
    }

    fn refusal(&self, address: &str, server: &Server) -> Option<String> {
        let first = &server.first;
        if self.may_overfill {
            return None;
        }
        let offer = Allowance::Overfill.offer();
        let make_room = "raise --quota-backend-bytes, or compact and defragment it";
        if has_alarm(first) {
            return Some(format!(
                "etcd has a NOSPACE alarm and rejects writes; {make_room}, then run `etcdctl alarm disarm`"
            ));
        }
        let budget = Budget::new(first, self.clients, self.advance()).filter(Budget::is_too_small)?;
        let can_make_room = server.room_by_eviction(first).is_none_or(|room| room >= budget.needed);
        if server.is_cache && can_make_room {
            return None;
        }
        let (limit, harm, remedy) = match evictions(first) {
            Some(evictions) if evictions.is_confined => (
                "container's memory for data",
                "run out of memory and be killed",
                "raise the container's memory limit",
            ),
            Some(it) if it.are_possible && can_make_room => {
                ("maxmemory", "evict keys, as even a connection can", "raise maxmemory")
            }
            Some(_) => ("maxmemory", "refuse all writes", "raise maxmemory"),
            None => ("quota", "refuse all writes", make_room),
        };
        let when = if is_replica(first) { "After a failover, the" } else { "The" };
        let missing = first.used.saturating_add(budget.needed).saturating_sub(first.limit?);
        Some(format!(
            "{address} uses {} of its {limit} of {}, and this run needs {} more room. {when} run could make it \
             {harm}; {remedy}. {offer}",
            size(first.used),
            size(first.limit?),
            size(missing)
        ))
    }

    /// Reads each server in a task of its own, so that a silent one delays no other.
    pub(super) async fn watch(self: Arc<Self>) {
        let mut tasks = JoinSet::new();
        if let Some(occupancy) = &self.occupancy {
            tasks.spawn(Arc::clone(occupancy).watch(self.exhausted.clone()));
        }
        let mut watched = BTreeMap::new();
        loop {
            for (address, gauge) in self.gauges() {
                let watch = Arc::clone(&self).watch_server(address.clone(), gauge);
                watched.entry(address).or_insert_with(|| tasks.spawn(watch));
            }
            sleep(WATCH).await;
        }
    }

    async fn watch_server(self: Arc<Self>, address: String, gauge: SharedGauge) {
        loop {
            sleep(self.pause(&address)).await;
            if let Err(NoReading::Withheld(_)) = self.read(&gauge).await {
                sleep(LOOSE_WATCH).await;
            }
        }
    }

    fn pause(&self, address: &str) -> Duration {
        let state = self.state();
        // A replica can be promoted at any time.
        let Some(server) = state.servers.get(address) else { return WATCH };
        match server.allowed {
            _ if self.may_overfill => LOOSE_WATCH,
            // An etcd shows its alarm even if it hides its quota.
            _ if server.budget.is_none() && evictions(&server.last).is_none() => WATCH,
            _ if server.budget.is_none() => LOOSE_WATCH,
            _ if server.is_cache && server.room_by_eviction(&server.last).is_none_or(|room| room > AMPLE) => {
                LOOSE_WATCH
            }
            Allowed::Pace(pace) if pace < Duration::from_micros(100) && server.free() > AMPLE => WATCH,
            _ => CLOSE_WATCH,
        }
    }

    async fn read(&self, gauge: &SharedGauge) -> Result<(), NoReading> {
        let mut gauge = gauge.lock().await;
        let reading = gauge.read().await?;
        self.note(gauge.address(), &reading);
        Ok(())
    }

    fn note(&self, address: &str, reading: &Reading) {
        let now = self.advance();
        let mut state = self.state();
        let has_cache = state.servers.values().any(|server| server.is_cache);
        if !state.servers.contains_key(address) && !self.counts(reading, has_cache) {
            return;
        }
        let sent = state.sent;
        let server = state.servers.entry(address.to_owned()).or_insert_with(|| {
            // A promoted replica has not evicted yet, but has the data of its former primary.
            let is_cache =
                evictions(reading).is_some_and(|it| it.are_possible && (has_cache || it.are_usual()));
            let mut first = reading.clone();
            if let StoreState::Redis(it) = &mut first.store
                && it.are_possible
                && reading.limit != Some(0)
                && Budget::new(reading, self.clients, now).is_none_or(|budget| budget.is_too_small())
            {
                // It may have evicted since its promotion.
                it.keys = 0;
            }
            Server::new(first, is_cache)
        });
        let before = std::mem::replace(&mut server.last, reading.clone());
        if let Some(limit) = reading.limit.filter(|_| reading.limit != before.limit) {
            server.budget = Budget::new(reading, self.clients, now);
            let event = RoomEvent::Measured { server: address.to_owned(), used: reading.used, limit };
            record_event(&self.recorder, &event);
        }
        let is_harmed = self.record_harm(address, &before, server);
        server.allowed = match &server.budget {
            _ if self.may_overfill || server.allowed == Allowed::Nothing => return,
            None if has_alarm(reading) => Allowed::Nothing,
            None => Allowed::Pace(Duration::ZERO),
            Some(_) if server.is_cache && server.runs_out_of_evictable_keys() => Allowed::Nothing,
            Some(budget) if server.is_cache => budget.allows_in_cache(sent, server.displaced()),
            Some(_) if is_harmed => Allowed::Nothing,
            Some(budget) => budget.allows(server.free(), now),
        };
        if server.allowed == Allowed::Nothing {
            self.exhausted.raise();
        }
    }

    /// Takes in the argument of an operation. The readings of a cache are too rare to slow large operations in time.
    pub(super) fn note_sent(&self, argument: &Value) {
        let State { servers, sent, .. } = &mut *self.state();
        sent.add(argument);
        for server in servers.values_mut() {
            let is_limited = server.is_cache && !self.may_overfill && server.allowed != Allowed::Nothing;
            if let Some(budget) = server.budget.as_ref().filter(|_| is_limited) {
                server.allowed = budget.allows_in_cache(*sent, server.displaced());
            }
        }
    }

    /// Ends the run if an operation has met a limit on connections that no gauge shows.
    pub(super) fn note_completion(&self, completion: &Event) {
        if self.occupancy.as_ref().is_some_and(|occupancy| occupancy.note_completion(completion)) {
            self.exhausted.raise();
        }
    }

    /// Records the evictions or the alarm since the reading `before`, and returns whether there were any.
    fn record_harm(&self, address: &str, before: &Reading, Server { last, is_cache, .. }: &Server) -> bool {
        let server = address.to_owned();
        if has_alarm(last) && !has_alarm(before) {
            record_event(&self.recorder, &RoomEvent::Alarm { server });
            return true;
        }
        let Some((before, now)) = evictions(before).zip(evictions(last)) else { return false };
        // A restart resets the counter.
        let keys = now.keys.checked_sub(before.keys).unwrap_or(now.keys);
        if keys == 0 {
            return false;
        }
        if self.has_expiring_keys || !now.policy.starts_with("volatile") {
            record_event(&self.recorder, &EvictionEvent::new(server.clone(), keys));
        }
        record_event(&self.recorder, &RoomEvent::Evicted { server, keys, is_cache: *is_cache });
        true
    }

    /// Takes the last readings, after the removal of the run's keys.
    pub(super) async fn conclude(&self) {
        let gauges = self.gauges();
        join_all(gauges.values().map(|gauge| self.read(gauge))).await;
        let revision = |reading: &Reading| match reading.store {
            StoreState::Etcd { revision, .. } => revision,
            StoreState::Redis(_) => None,
        };
        let growth = |Server { first, last, .. }: &Server| {
            Some((revision(last)?.checked_sub(revision(first)?)?, last.used.saturating_sub(first.used)))
        };
        if let Some((count @ 1.., bytes)) = self.state().servers.values().filter_map(growth).max() {
            record_event(&self.recorder, &RoomEvent::Revisions { count, bytes });
        }
    }

    pub(super) fn begin_load(&self, end: u64) {
        self.state().load_end = Some(end);
    }

    /// Returns what the tightest server allows.
    pub(super) fn allowed(&self) -> Option<Allowed> {
        self.allowed_by_size().max(self.occupancy.as_ref().and_then(|occupancy| occupancy.allowed()))
    }

    fn allowed_by_size(&self) -> Option<Allowed> {
        self.state().servers.values().map(|server| server.allowed).max()
    }

    /// Records that the load or the run ends, for lack of bytes or of connections.
    pub(super) fn record_stop(&self, missing_operations: u64) {
        let occupancy = self.occupancy.as_ref().filter(|it| it.allowed() > self.allowed_by_size());
        match occupancy.and_then(|it| it.stop(missing_operations)) {
            Some(event) => record_event(&self.recorder, &event),
            None => self.record(|server, free| RoomEvent::Stopped { server, free, missing_operations }),
        }
    }

    /// Records that the load was held back, unless that was only while the run waited for free connections.
    pub(super) fn record_slowing(&self) {
        if self.allowed_by_size() == self.allowed() {
            self.record(|server, _| RoomEvent::Slowed { server });
        }
    }

    /// Records an event about the tightest server, from its address and its free bytes.
    fn record(&self, event: impl FnOnce(String, u64) -> RoomEvent) {
        if let Some((address, server)) = self.state().servers.iter().max_by_key(|(_, server)| server.allowed)
        {
            record_event(&self.recorder, &event(address.clone(), server.free()));
        }
    }

    /// Waits until the whole run must end, and records that.
    pub(super) async fn exhausted(&self) {
        self.exhausted.raised().await;
        self.record_stop(0);
    }
}
