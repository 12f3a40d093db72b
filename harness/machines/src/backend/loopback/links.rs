//! Partitions, delays and held links, as rules of the relays.
//!
//! A probe would only show that a relay follows its rule. The evidence is what the rule did to the servers' own traffic,
//! and that none of it went another way.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use calls::{Ends, Watch};
use model::names::NO_EFFECT;
use network::{Conditions, Partition, client_number};
use serde_json::{Value as Json, json};
use targets::NodeAddress;
use targets::internal::unsandboxed::Row;
use targets::proxy::Proxy;

use super::Options;
use super::callers::{CLIENTS, HARNESS, UNKNOWN, lone_client};
use super::detours::{self, Detour, Fleeting};
use super::relays::Relays;
use super::rules::{Treatment, Way, WayRule};
use crate::nodes::links::{
    ESCAPED, LinkCheck, LinkConditions, LinkError, LinkHolds, Links, NO_MESSAGES, NO_PACKETS,
};

const DETOUR_INTERVAL: Duration = Duration::from_millis(250);
const FLEETING_INTERVAL: Duration = Duration::from_millis(10);
/// Fewer connections without a known caller can be the last ones of a killed server.
const HABIT: u64 = 3;
/// The faults on connections use the ids of their steps.
const FIRST_RULE: u64 = 1 << 62;

pub(super) struct RelayLinks {
    relays: Arc<Relays>,
    names: Vec<String>,
    options: Options,
    state: Arc<Mutex<State>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Layer {
    Partition,
    Conditions,
}

#[derive(Default)]
struct State {
    active: BTreeMap<(Layer, Way), Active>,
    rules_made: u64,
    /// The result of the last search.
    detours: BTreeSet<Detour>,
    has_fleeting_detours: bool,
}

struct Active {
    id: u64,
    treatment: Treatment,
    has_detour: bool,
    /// Their number when it began.
    unknown_callers: u64,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Marks the active faults that traffic goes around. This blocks.
fn note_detours(relays: &Relays, state: &Mutex<State>) {
    let found = detours::find(relays);
    let State { active, detours: earlier, has_fleeting_detours, .. } = &mut *lock(state);
    for ((_, way), active) in active.iter_mut().filter(|((_, way), _)| way.from.max(way.to) < HARNESS) {
        let ends = [way.from as usize, way.to as usize];
        active.has_detour |= *has_fleeting_detours
            || found.iter().any(|detour| match *detour {
                Detour::Open(one, other) => ends == [one, other] || ends == [other, one],
                Detour::Closed(_, node) => ends.contains(&node) && !earlier.contains(detour),
            });
    }
    *earlier = found;
}

impl RelayLinks {
    pub(super) fn start(relays: Arc<Relays>, names: Vec<String>, options: &Options) -> Arc<Self> {
        // The closed connections of an earlier run in this block do not count.
        let state = Arc::new(Mutex::new(State { detours: detours::find(&relays), ..State::default() }));
        let links = Arc::new(RelayLinks { relays, names, options: options.clone(), state });
        let watched = Arc::clone(&links);
        links.relays.repeat(DETOUR_INTERVAL, move || {
            if !lock(&watched.state).active.is_empty() {
                note_detours(&watched.relays, &watched.state);
            }
        });
        if links.relays.has_users_servers {
            let watched = Arc::clone(&links);
            let fleeting = Arc::new(Mutex::new(Fleeting::default()));
            links.relays.repeat(FLEETING_INTERVAL, move || {
                let mut fleeting = fleeting.lock().unwrap_or_else(PoisonError::into_inner);
                fleeting.look(&watched.relays);
                lock(&watched.state).has_fleeting_detours = fleeting.is_seen;
            });
        }
        links
    }

    fn caller(&self, name: &str) -> Result<u32, LinkError> {
        let client = client_number(name).map(lone_client).or((name == network::CLIENTS).then_some(CLIENTS));
        let node = || self.names.iter().position(|node| node == name).map(|node| node as u32);
        let caller = client.filter(|client| self.relays.lanes.contains(client)).or_else(node);
        caller.ok_or_else(|| LinkError::Cannot(format!("`{name}` has no relay of its own")))
    }

    fn way(&self, from: &str, to: &str) -> Result<Way, LinkError> {
        Ok(Way { from: self.caller(from)?, to: self.caller(to)? })
    }

    async fn replace(&self, layer: Layer, wanted: BTreeMap<Way, Treatment>) -> Result<LinkCheck, LinkError> {
        let is_ending = |(of, way): &(Layer, Way)| *of == layer && !wanted.contains_key(way);
        if lock(&self.state).active.keys().any(is_ending) {
            let relays = Arc::clone(&self.relays);
            let state = Arc::clone(&self.state);
            let search = tokio::task::spawn_blocking(move || note_detours(&relays, &state));
            search.await.map_err(|error| LinkError::Failed(error.to_string()))?;
        }
        let proxy = &self.relays.proxy;
        let State { active, rules_made, .. } = &mut *lock(&self.state);
        for (&way, &treatment) in &wanted {
            let earlier = active.get(&(layer, way));
            if earlier.is_some_and(|it| it.treatment == treatment) {
                continue;
            }
            *rules_made += 1;
            let id = earlier.map_or(FIRST_RULE + *rules_made, |it| it.id);
            proxy.inject(id, Arc::new(WayRule::new(way, treatment, self.options.local.seed ^ *rules_made)));
            active.insert(
                (layer, way),
                Active {
                    id,
                    treatment,
                    has_detour: false,
                    unknown_callers: self.relays.unknown_callers.load(Relaxed),
                },
            );
        }
        let affected = proxy.open_links().into_iter().filter(|link| wanted.keys().any(|way| way.has(*link)));
        let mut evidence = json!({"relayed_links": wanted.len(), "connections_on_them": affected.count()});
        let ended = active.extract_if(.., |key, _| is_ending(key));
        self.end(layer, ended.map(|((_, way), active)| (way, active)).collect(), &mut evidence);
        Ok(LinkCheck { holds: true, evidence })
    }

    fn end(&self, layer: Layer, ended: Vec<(Way, Active)>, evidence: &mut Json) {
        let mut counts = BTreeMap::<&str, u64>::new();
        for (way, active) in &ended {
            let effects = self.relays.proxy.lift(active.id);
            if effects.links.iter().any(|link| link.client != UNKNOWN) {
                effects
                    .counts
                    .into_iter()
                    .for_each(|(name, count)| *counts.entry(name).or_default() += count);
            }
            // The rule has also hit those callers that were on the server's own side.
            let is_habit = self.relays.unknown_callers.load(Relaxed) >= active.unknown_callers + HABIT;
            if is_habit
                && self.relays.has_users_servers
                && effects.links.iter().any(|link| link.client == UNKNOWN)
            {
                evidence[ESCAPED] = json!(true);
                evidence[NO_EFFECT] = json!(
                    "the relays could not tell which nodes made some connections; bind their sources to {{ node.ip }}, \
                     or use a sandbox"
                );
            }
            if active.has_detour {
                let [from, to] = [way.from, way.to].map(|node| &self.names[node as usize]);
                evidence[ESCAPED] = json!(true);
                evidence[NO_EFFECT] = json!(format!(
                    "traffic of {from} or {to} went around the relays; let each server announce {{{{ node.announced_ip }}}}"
                ));
            }
        }
        if !ended.is_empty() {
            let field = if layer == Layer::Partition { "counted_while_cut" } else { "counted_while_bad" };
            evidence[field] = json!({"links": ended.len(), "frames": counts});
        }
    }
}

#[async_trait]
impl Links for RelayLinks {
    async fn impose(&self, partition: &Partition) -> Result<LinkCheck, LinkError> {
        let mut wanted = BTreeMap::new();
        for (from, to) in partition.blocked() {
            wanted.insert(self.way(from, to)?, Treatment::Hold);
        }
        self.replace(Layer::Partition, wanted).await
    }

    async fn change_weather(&self, conditions: &LinkConditions) -> Result<LinkCheck, LinkError> {
        self.degrade(conditions, &LinkHolds::new()).await
    }

    async fn degrade(&self, conditions: &LinkConditions, holds: &LinkHolds) -> Result<LinkCheck, LinkError> {
        let mut wanted = BTreeMap::new();
        for ((from, to), conditions) in conditions {
            let Conditions { delay, rate_kbit, .. } = *conditions;
            if *conditions != (Conditions { delay, rate_kbit, ..Conditions::default() }) {
                return Err(LinkError::Cannot(NO_PACKETS.to_owned()));
            }
            wanted.insert(self.way(from, to)?, Treatment::Slow(*conditions));
        }
        for ((from, to), hold) in holds {
            if !hold.is_total {
                return Err(LinkError::Cannot(NO_MESSAGES.to_owned()));
            }
            wanted.insert(self.way(from, to)?, Treatment::Hold);
        }
        self.replace(Layer::Conditions, wanted).await
    }

    fn relays(&self) -> Option<&Arc<Proxy>> {
        Some(&self.relays.proxy)
    }

    async fn watch_calls(&self, watch: &Watch, links: BTreeSet<Ends>) -> Result<(), LinkError> {
        let names = self.names.clone();
        self.relays.proxy.watch_calls(watch.clone(), move |link| {
            let caller = names.get(link.client as usize)?.clone();
            links.get(&Ends { caller, callee: names.get(link.server?)?.clone() }).cloned()
        });
        Ok(())
    }

    fn nodes_for(&self, client: u32, nodes: &[NodeAddress]) -> Vec<NodeAddress> {
        let lanes = &self.relays.lanes;
        let row = match lanes.iter().position(|caller| *caller == lone_client(client)) {
            _ if lanes.is_empty() || self.options.direct_client == Some(client) => Row::OwnClient,
            lane => Row::Lane(lane.unwrap_or(0) as u8),
        };
        let addressed = |(at, node): (usize, &NodeAddress)| NodeAddress {
            client: self.relays.block.address(row, at).into(),
            ..node.clone()
        };
        nodes.iter().enumerate().map(addressed).collect()
    }
}
