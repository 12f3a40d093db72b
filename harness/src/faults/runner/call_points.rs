//! Holds a network call, so that a fault strikes exactly there.
//!
//! | part | place |
//! |---|---|
//! | The syntax of a point, the names of calls, and the traps | `targets/calls/src/` |
//! | Holding TCP segments, in the switch and in a container's packet queue | `harness/network/src/switch/{flows,watched}.rs`, `harness/network/src/netlink/host_calls.rs` |
//! | Holding the bytes of a client | `targets/src/io/proxy/connection.rs` |
//! | The calls and outages that a hunt tries next, and the runs that go on beside its jobs | `harness/src/drivers/hunt/own_code/`, `harness/src/drivers/hunt/lanes.rs` |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use calls::{CallPoint, Caught, Ends, Fate, Order, Prelude, Report, Stage, Trap, Watch};
use network::client_number;
use results::internal::{CaughtCall, NETWORK_CALL};
use results::nemesis::events::{Action, EventOutcome, FaultEvent};
use serde_json::{Value as Json, json};
use targets::proxy::Proxy;
use tokio::sync::watch;
use tokio::time::Instant;

use super::FaultRunner;
use super::clients::Victim;
use super::events::{POINT, RESTART, prelude_event};
use super::journal::{Journal, Mark};
use super::outcome::{Healing, Injection};
use super::variations::Variation;
use super::write_points::Writes;
use crate::faults::call_links::{CallLinks, is_of_client};
use crate::faults::kinds::network::{DEFAULT_STATUS, LATE, RESET};
use crate::faults::kinds::network_fault::{AtCall, NetworkFault};
use crate::faults::{Fault, NodeSelector, Step, Trigger};

/// The file of a run that says how often each call was made during the load.
pub(crate) const NETWORK_CALLS: &str = "network-calls.json";
/// The name of the resets that `@reconnect` begins with. They must not count as the requested fault.
const RECONNECT: &str = "reconnect";
/// Only the fault waits for this. The call is held at once.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_NAMED_CALLS: usize = 10;

#[derive(Default)]
pub(super) struct CallPoints {
    /// That of the switch and the proxy. Each agent has its own.
    watch: Watch,
    /// Unset if the run watches no calls.
    links: OnceLock<CallLinks>,
    /// Why the calls between roles cannot be seen.
    obstacle: OnceLock<String>,
    secrets: OnceLock<Vec<String>>,
    pub(super) journal: Mutex<Journal>,
    pub(super) writes: Mutex<Writes>,
    /// By the ids of their steps.
    pub(super) variations: Mutex<BTreeMap<u64, Variation>>,
}

impl FaultRunner {
    /// Begins to watch calls. Connections that are older may have no names.
    pub(crate) async fn watch_calls(&self, links: CallLinks, proxy: Option<&Proxy>, secrets: Vec<String>) {
        self.call_points.secrets.get_or_init(|| secrets);
        let CallPoints { watch, obstacle, .. } = &self.call_points;
        if let Some(proxy) = proxy {
            let nodes = links.nodes.clone();
            let test = self.outside_client;
            proxy.watch_calls(watch.clone(), move |link| {
                // A workload in the background must not take the fault that a test has set for its own call.
                if test.is_some_and(|test| link.client != test) {
                    return None;
                }
                Some(Ends {
                    caller: network::client_name(link.client),
                    callee: nodes.get(link.server?)?.clone(),
                })
            });
        }
        let between_roles = links.between_roles();
        if !between_roles.is_empty()
            && let Err(error) = self.link_faults.links.watch_calls(watch, between_roles).await
        {
            obstacle.get_or_init(|| format!("the calls between roles cannot be seen: {}", error.reason()));
        }
        self.call_points.links.get_or_init(|| links);
    }

    /// A container that has just started again serves before its new agent watches.
    pub(super) async fn await_watching_agents(&self, step: &Step) {
        let has_agents = self.cluster.adapter().capabilities().attachment.is_some();
        if has_agents && (step.call_point().is_some() || step.fault.kind() == RESET) {
            // After a failure, the step sees no call, and says so.
            let _ = self
                .link_faults
                .links
                .watch_calls(&self.call_points.watch, self.call_links().between_roles())
                .await;
        }
    }

    pub(crate) fn call_links(&self) -> &CallLinks {
        self.call_points.links.get_or_init(CallLinks::default)
    }

    pub(super) fn call_obstacle(&self) -> Option<&str> {
        self.call_points.obstacle.get().map(String::as_str)
    }

    /// Gives an order to every watch, and joins their reports.
    pub(super) async fn order(&self, order: Order) -> Report {
        let mut joined = self.call_points.watch.perform(&order);
        for report in self.link_faults.links.order_calls(&order).await {
            joined.caught = joined.caught.or(report.caught);
            joined.resets += report.resets;
            joined.counts.extend(report.counts);
            joined.trace.extend(report.trace);
            joined.omitted += report.omitted;
            joined.used.extend(report.used);
        }
        joined.mask(self.call_points.secrets.get().map_or(&[], Vec::as_slice));
        joined
    }

    pub(super) fn trap_of(&self, step: &Step, point: &CallPoint) -> Trap {
        Trap {
            needs_http: step.network_fault() == Some(NetworkFault::Status),
            takes_waiting: self.watchers.has(step.id),
            yields: self.variation(step.id) == Some(Variation::Yielding),
            ..Trap::new(point.clone(), self.call_links().of_step(step, point))
        }
    }

    /// Waits until a call reaches the point, and aims the step's fault at it. The error skips the step.
    pub(super) async fn catch_call(
        &self,
        step: &mut Step,
        point: &CallPoint,
        stop: &watch::Receiver<bool>,
    ) -> Result<Caught, Injection> {
        let links = self.call_links();
        let mut trap = self.trap_of(step, point);
        if let Some(obstacle) =
            self.call_points.obstacle.get().filter(|_| !trap.links.iter().any(is_of_client))
        {
            return Err(Injection::Refused(obstacle.clone()));
        }
        if point.prelude == Prelude::Restart {
            self.restart_caller(step, &mut trap).await?;
        }
        let armed_at = if self.watchers.has(step.id) { Some(self.mark_journal().await) } else { None };
        let Some(caught) = self.await_call(step, &trap, stop).await else {
            return Err(Injection::Skipped(format!(
                "the trigger `{point}` did not occur on {}; {}",
                links.describe(&trap.links),
                self.other_calls(&trap, armed_at).await
            )));
        };
        aim(step, &caught.ends, links);
        if point.name.is_empty() {
            self.name_point(step.id, point, &caught);
        }
        let is_on_client = matches!(step.fault, Fault::KillClient(_) | Fault::PauseClient(_));
        if !is_on_client && !step.fault.mechanism().strikes_waiting_server() {
            self.order(Order::Resolve(step.id, Fate::Pass)).await;
        }
        Ok(caught)
    }

    /// Says which calls were made instead. A caller who waits for the step cannot read the file yet.
    async fn other_calls(&self, trap: &Trap, armed_at: Option<Mark>) -> String {
        let Some(armed_at) = armed_at else { return format!("{NETWORK_CALLS} lists the calls") };
        self.mark_journal().await;
        let journal = self.journal();
        let calls =
            Vec::from_iter(journal.since(armed_at).iter().filter(|call| trap.links.contains(&call.ends)));
        let point = &trap.point;
        let meant = calls
            .iter()
            .filter(|it| point.names(&it.call) && !it.is_preparation)
            .nth(point.occurrence as usize - 1);
        let hint = match meant {
            _ if calls.is_empty() => return "no call was made".to_owned(),
            _ if trap.needs_http => "; only HTTP/1 without TLS can get a status",
            Some(call) if call.is_one_way => "; that call has no answer, so use `before:`",
            Some(_) if point.stage != Stage::Before => "; no final answer came",
            _ if calls.iter().any(|call| call.is_uncertain) => {
                "; TLS and unknown protocols have no other names. A driver may choose TLS by itself; turn that off \
                 with its option, such as `sslmode=disable` or `ssl_disabled=True`"
            }
            _ if point.name.is_empty() && point.occurrence == 1 => {
                "; a handshake or a heartbeat counts only if the point names it"
            }
            _ => "",
        };
        let names = BTreeSet::from_iter(calls.iter().map(|caught| format!("`{}`", caught.call)));
        format!("the calls were {}{hint}", Vec::from_iter(names.into_iter().take(MAX_NAMED_CALLS)).join(", "))
    }

    async fn await_call(&self, step: &Step, trap: &Trap, stop: &watch::Receiver<bool>) -> Option<Caught> {
        let within = step.within_ms.map_or(Duration::MAX, Duration::from_millis);
        let began = self.recorder.now();
        let since = Instant::now();
        let caught = loop {
            let caught = self.order(Order::Arm(step.id, trap.clone())).await.caught;
            self.watchers.note_armed(step.id);
            if caught.is_some() || since.elapsed() >= within || *stop.borrow() {
                break caught;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let last = match &caught {
            Some(caught) => Order::Keep(step.id, caught.ends.clone()),
            None => Order::Resolve(step.id, Fate::Pass),
        };
        let resets = self.order(last).await.resets;
        if resets > 0 {
            let mut callees = self.cluster.names().to_vec();
            callees.retain(|node| trap.links.iter().any(|ends| ends.callee == *node));
            let injection = Injection::Installed(json!({"connections_reset": resets}));
            self.note_prelude(RECONNECT, step, &callees, began, injection);
        }
        caught
    }

    /// Crashes one caller, and narrows the trap to it. Its restart policy starts it again.
    async fn restart_caller(&self, step: &Step, trap: &mut Trap) -> Result<(), Injection> {
        trap.links.retain(|ends| self.restarts.has_policy(&ends.caller));
        let chosen = trap.links.iter().nth(step.seed() as usize % trap.links.len().max(1));
        let callers = Vec::from_iter(chosen.map(|ends| ends.caller.clone()));
        trap.links.retain(|ends| callers.contains(&ends.caller));
        let began = self.recorder.now();
        let injection = self.restarts.crash(step.id, &callers).await;
        if injection.is_skipped() {
            return Err(injection);
        }
        self.note_prelude(RESTART, step, &callers, began, injection);
        Ok(())
    }

    fn note_prelude(&self, name: &str, step: &Step, nodes: &[String], began: u64, injection: Injection) {
        let (outcome, evidence) = injection.into_record();
        let install = FaultEvent { began: Some(began), ..prelude_event(step, Action::Install, nodes) };
        self.note(name, &install, outcome, evidence);
        let heal = prelude_event(step, Action::Heal, nodes);
        self.note(name, &heal, EventOutcome::Healed, json!({"nothing_to_undo": true}));
    }

    /// Lets a replay wait for the same call as a step that took any.
    fn name_point(&self, id: u64, point: &CallPoint, caught: &Caught) {
        if let Some(step) = self.begun().iter_mut().rfind(|step| step.id == id) {
            let named =
                CallPoint { name: caught.call.clone(), occurrence: 1, has_number: false, ..point.clone() };
            step.after = Some(Trigger::Call(named));
        }
    }

    /// Injects a fault that acts on the held call or on its client. Returns `None` for any other.
    pub(super) async fn inject_at_call(&self, step: &Step, caught: &Caught) -> Option<Injection> {
        let victim = || {
            let thread = client_number(&caught.ends.caller)?;
            Some(Victim::Caller { thread, threads: self.call_points.links.get()?.clients })
        };
        let (order, effect) = match &step.fault {
            Fault::KillClient(_) => return Some(self.clients.kill(victim()?).await),
            Fault::PauseClient(_) => return Some(self.clients.pause(step.id, victim()?).await),
            _ if !step.acts_on_one_call() => return None,
            _ => match step.network_fault()?.at_call()? {
                AtCall::Reset => (Order::Resolve(step.id, Fate::Reset), "connections_reset"),
                AtCall::Close if self.variation(step.id) == Some(Variation::ErrorAnswer) => {
                    (Order::Resolve(step.id, Fate::Error), "calls_answered")
                }
                AtCall::Close => (Order::Resolve(step.id, Fate::Close), "connections_closed"),
                AtCall::Status => (
                    Order::Resolve(step.id, Fate::Status(step.status.unwrap_or(DEFAULT_STATUS))),
                    "calls_answered",
                ),
                AtCall::Keep => (Order::Keep(step.id, caught.ends.clone()), "calls_held"),
            },
        };
        self.begin_sequel(step.id, caught).await;
        Some(match self.order(order).await.caught {
            Some(_) => Injection::Installed(json!({ effect: 1 })),
            None => Injection::Skipped(format!("{} ended while the call was held", caught.ends.callee)),
        })
    }

    /// Lets the call go on unless the fault is to hold it, and adds it to the evidence.
    pub(super) async fn release_call(
        &self,
        step: &Step,
        fault: &Fault,
        caught: Caught,
        injection: &mut Injection,
    ) {
        let Ends { caller, callee } = caught.ends;
        let stops = |end: &String| fault.brings_down() && fault.nodes().unwrap_or_default().contains(end);
        // The kernel would still deliver what a dead process has sent.
        let fate = match fault {
            _ if injection.is_skipped() => Fate::Pass,
            Fault::KillClient(_) => Fate::Reset,
            _ if stops(&caller) => Fate::Reset,
            _ if stops(&callee) => Fate::Close,
            _ => Fate::Pass,
        };
        if !step.acts_on_one_call() {
            self.order(Order::Resolve(step.id, fate)).await;
        }
        if let (Some(point), Injection::Installed(Json::Object(evidence))) = (step.call_point(), injection) {
            let call = CaughtCall {
                caller,
                callee,
                name: caught.call,
                was_answered: point.stage != Stage::Before,
                was_partly_delivered: point.stage == Stage::During,
                is_uncertain: caught.is_uncertain,
            };
            evidence.insert(POINT.to_owned(), json!(point));
            evidence.insert(NETWORK_CALL.to_owned(), json!(call));
        }
    }

    /// Heals a fault that acts on one call.
    pub(super) async fn heal_call(&self, id: u64) -> Healing {
        let released = self.order(Order::Resolve(id, Fate::Pass)).await.caught;
        let mut evidence = json!({"calls_released": u8::from(released.is_some())});
        if let Some(resets) = self.end_variation(id).await {
            evidence["further_connections_reset"] = json!(resets);
            self.watchers.note(id, |state| state.further_resets = resets);
        }
        Healing::done(evidence)
    }

    /// Drops the counts of the deployment, since no fault can strike there.
    pub(super) async fn count_network_calls(&self) {
        if self.call_points.links.get().is_some() {
            self.order(Order::TakeCounts).await;
        }
    }

    /// Writes the counts once, if the run watches calls. The verdict does not depend on this file.
    pub(crate) async fn store_network_calls(&self) {
        let path = self.recorder.beside(NETWORK_CALLS);
        if self.call_points.links.get().is_none() || !self.recorder.is_stored() || path.exists() {
            return;
        }
        let counts = json!(self.order(Order::TakeCounts).await.counts);
        if let Err(error) = std::fs::write(path, format!("{counts:#}\n")) {
            tracing::warn!(%error, "cannot write {NETWORK_CALLS}");
        }
    }
}

/// Gives the fault the node of the call, if it is for one node or for one call.
pub(super) fn aim(step: &mut Step, ends: &Ends, links: &CallLinks) {
    let is_for_one = step.acts_on_one_call() || step.fault.selector() == Some(NodeSelector::One);
    let exposed = links.exposed_to(step);
    if let Some(node) =
        [&ends.caller, &ends.callee].into_iter().find(|end| is_for_one && exposed.contains(end))
    {
        step.fault = step.fault.clone().on(vec![node.clone()]);
    }
    if let Fault::Network { kind, conditions, .. } = &step.fault
        && step.acts_on_one_call()
    {
        let held_ms = conditions.delay.map_or(step.for_ms, |delay| delay.mean_us / 1000);
        step.for_ms = if kind == LATE { held_ms } else { 0 };
    }
}
