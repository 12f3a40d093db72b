//! The fault runner, which executes a schedule.
//!
//! The runner records a fault as installed only after observing its effect, and as healed only after
//! observing that the effect is gone.
//!
//! | module | contents |
//! |---|---|
//! | `pacer`, `uptime`, `dispatch` | when each step begins, given how fast the system recovers |
//! | `parts` | makes each client and worker work again before the next fault |
//! | `turns` | one fault at a time on containers that have other users |
//! | `load` | what the load and the nemesis report to each other |
//! | `step` | injects, holds and heals the fault of one step |
//! | `on_demand`, `watchers`, `journal` | the steps and the calls of the user's own tests |
//! | `selection` | resolves node selectors at injection |
//! | `triggers` | waits for elections, restarts, log lines and traffic |
//! | `file_points` | stops servers at a file operation |
//! | `call_points`, `variations` | holds a network call; what a trial of `each_call` adds to its fault |
//! | `write_points` | chooses the call for a kill of the first round |
//! | `requests` | takes the point of a step from the scenarios |
//! | `first_start` | stops a server before the load, while it creates its files |
//! | `effect` | waits until a fault has had its effect |
//! | `kept_data` | copies the files that a crash has left |
//! | `partitions`, `link_faults` | active partitions and link conditions |
//! | `connections` | the same faults on the connections of clients and between roles |
//! | `processes`, `named_processes` | killed and paused servers, and single processes of a node |
//! | `node_faults` | throttling, limits, clock skew and disk conditions |
//! | `clock_offsets` | records the skew for the report |
//! | `membership` | removes and adds cluster members |
//! | `commands`, `drills`, `rolling` | the user's commands, the target's drills, rolling restarts |
//! | `restarts` | restart policies, and the crashes that are left to them |
//! | `job_gate` | holds a worker inside a job |
//! | `clients` | killed and paused client processes |
//! | `shuffles` | begins and ends a shuffle |
//! | `failpoints` | crashes servers at named points |
//! | `final_healing` | ends every fault after the load |
//! | [`expected_crashes`] | which crashes a fault explains |
//! | `outcome`, `events` | the results of injecting and healing, and their history events |

mod call_points;
mod clients;
mod clock_offsets;
mod commands;
mod connections;
mod disk_evidence;
mod dispatch;
mod drills;
mod effect;
mod events;
pub mod expected_crashes;
mod failover;
mod failpoints;
mod file_points;
mod final_healing;
mod first_start;
mod job_gate;
pub(crate) mod journal;
mod kept_data;
mod link_faults;
mod load;
mod membership;
mod named_processes;
mod node_faults;
mod on_demand;
mod outcome;
mod pacer;
mod partitions;
pub(crate) mod parts;
mod processes;
mod requests;
mod restarts;
mod rolling;
mod selection;
mod shuffles;
mod step;
mod triggers;
mod turns;
mod uptime;
pub(crate) mod variations;
mod watchers;
mod withholding;
mod write_points;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use machines::nodes::links::{LinkError, Links};
use machines::nodes::{Cluster, Task};
use network::Partition;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use results::nemesis::events::{Action, EventOutcome};
use serde::Serialize;
use serde_json::{Value as Json, json};
use targets::TargetOptions;
use targets::fault_command::FaultCommand;
use targets::proxy::Proxy;
use tokio::sync::watch;
use tokio::task::JoinError;
use tokio::time::Instant;

use super::class::FaultClass;
use super::fault::Fault;
use super::mechanism::Mechanism;
use super::schedule::{Schedule, Step};
use super::selector::NodeSelector;
use super::shape::{PartitionKind, moves};
use crate::recorder::Recorder;
use call_points::CallPoints;
pub(crate) use call_points::NETWORK_CALLS;
use clients::{Clients, Victim};
use commands::Commands;
use connections::ConnectionFaults;
use events::describe;
pub use events::record;
pub(crate) use events::{POINT, record_event};
use expected_crashes::{CrashScope, ExpectedCrashes};
pub(crate) use file_points::{CALL, FILE_OPERATIONS};
pub use final_healing::Unhealed;
pub(crate) use first_start::FirstStart;
use job_gate::JobGate;
pub(crate) use kept_data::{KEPT_DATA, copy_data};
use link_faults::LinkFaults;
pub(crate) use load::{Delays, Handover, LoadStatus};
use membership::Members;
pub(crate) use membership::preparation::{Rehearsal, rehearse_membership};
use named_processes::NamedProcesses;
use node_faults::NodeFaults;
pub(crate) use on_demand::Demanded;
use outcome::{Healing, Injection, failure};
pub(crate) use pacer::{FIRST_ROUND_LIMIT, MAX_EXTENSION, Pacing};
use partitions::Partitions;
use parts::Parts;
use processes::Processes;
use restarts::Restarts;
use rolling::Upgrades;
use turns::Turns;
pub(crate) use watchers::{Problem, StepState};

/// The time before a rolling partition cuts off a new primary. It is long enough to replicate inherited
/// entries but few new ones, which is the scenario in figure 8 of the Raft paper.
const ROLL_AFTER: Duration = Duration::from_millis(4);

const NO_PRIMARY: &str = "no node reports being primary";

/// A fault that is starting or healing.
#[derive(Clone)]
struct Change {
    fault: String,
    doing: &'static str,
}

/// Injects faults into a cluster and heals them.
pub struct FaultRunner {
    cluster: Arc<Cluster>,
    recorder: Arc<Recorder>,
    partitions: Partitions,
    link_faults: LinkFaults,
    /// Takes the place of `partitions` and `link_faults` if clients use the proxy.
    connections: Option<ConnectionFaults>,
    /// Injects only the faults on connections, for servers that the run has started.
    own_connections: Option<ConnectionFaults>,
    processes: Arc<Processes>,
    pub(crate) restarts: Restarts,
    pub(crate) jobs: JobGate,
    call_points: CallPoints,
    pub(crate) requests: requests::Requests,
    pub(crate) parts: Arc<Parts>,
    named_processes: NamedProcesses,
    node_faults: NodeFaults,
    members: Members,
    commands: Commands,
    clients: Clients,
    upgrades: Upgrades,
    turns: Option<Turns>,
    watchers: watchers::Watchers,
    outside_client: Option<u32>,
    expected_crashes: Arc<ExpectedCrashes>,
    /// The labels of the active faults by step id, for the status line.
    active_faults: Mutex<BTreeMap<u64, String>>,
    /// The same for faults that are being injected or healed.
    changing_faults: Mutex<BTreeMap<u64, Change>>,
    waiting: Mutex<Option<pacer::Wait>>,
    /// The steps that have begun, with their actual times.
    begun: Mutex<Vec<Step>>,
    /// Whether the nodes have simulated disks, which count the servers' file operations.
    counts_calls: AtomicBool,
    /// What each node has counted during the deployment.
    first_calls: OnceLock<Vec<Json>>,
    load: OnceLock<Arc<LoadStatus>>,
    /// Once raised, every step ends where it is, without healing.
    pub(crate) frozen: machines::interrupt::Interrupt,
}

impl FaultRunner {
    /// Creates a runner with no active faults. `expected_crashes` is shared with the code that records
    /// crashes.
    pub fn new(
        cluster: Arc<Cluster>,
        links: Arc<dyn Links>,
        recorder: Arc<Recorder>,
        expected_crashes: Arc<ExpectedCrashes>,
    ) -> Self {
        let processes = Arc::new(Processes::new(Arc::clone(&cluster), Arc::clone(&expected_crashes)));
        FaultRunner {
            partitions: Partitions::new(Arc::clone(&links)),
            connections: links.proxy().map(|proxy| ConnectionFaults::new(proxy, &links, &cluster)),
            own_connections: None,
            restarts: Restarts::new(Arc::clone(&cluster), Arc::clone(&processes)),
            jobs: JobGate::default(),
            call_points: CallPoints::default(),
            requests: Default::default(),
            parts: Arc::default(),
            link_faults: LinkFaults::new(links, cluster.adapter().about().has_independent_servers),
            node_faults: NodeFaults::new(
                Arc::clone(&cluster),
                Arc::clone(&processes),
                Arc::clone(&expected_crashes),
            ),
            members: Members::new(
                Arc::clone(&cluster),
                Arc::clone(&processes),
                Arc::clone(&expected_crashes),
            ),
            commands: Commands::new(
                Arc::clone(&cluster),
                Arc::clone(&processes),
                Arc::clone(&expected_crashes),
            ),
            clients: Clients::default(),
            named_processes: NamedProcesses::new(Arc::clone(&cluster), Arc::clone(&processes)),
            upgrades: Upgrades::default(),
            turns: None,
            watchers: Default::default(),
            outside_client: None,
            processes,
            cluster,
            recorder,
            expected_crashes,
            active_faults: Mutex::default(),
            changing_faults: Mutex::default(),
            waiting: Mutex::default(),
            begun: Mutex::default(),
            counts_calls: AtomicBool::default(),
            first_calls: OnceLock::new(),
            load: OnceLock::new(),
            frozen: Default::default(),
        }
    }

    /// Makes partitions separate this many clients too, for servers that do not talk to each other.
    pub(crate) fn with_partitioned_clients(mut self, clients: u32) -> Self {
        self.partitions.include_clients(clients, self.cluster.names());
        self
    }

    /// Makes each fault wait until no other is active and every member is ready.
    pub(crate) fn taking_turns(self, takes_turns: bool) -> Self {
        FaultRunner { turns: takes_turns.then(Turns::default), ..self }
    }

    /// Sets what must work again after each fault.
    pub(crate) fn with_parts(self, parts: Parts) -> Self {
        FaultRunner { parts: Arc::new(parts), ..self }
    }

    /// Sets the client programs that client faults affect.
    pub(crate) fn with_programs(mut self, programs: Arc<targets::clients::external::Programs>) -> Self {
        self.clients.programs = programs;
        self
    }

    /// Supplies what a schedule only names: the user's commands and the options after each upgrade.
    pub(crate) fn with_definitions(
        mut self,
        commands: &[FaultCommand],
        upgrades: Vec<TargetOptions>,
    ) -> Self {
        self.commands.define(commands);
        FaultRunner { upgrades: Upgrades::new(upgrades), ..self }
    }

    /// Sets the proxy through which clients reach the servers that the run has started, if they use one.
    pub(crate) fn with_proxy(self, proxy: Option<&Arc<Proxy>>) -> Self {
        let own_connections =
            proxy.map(|proxy| ConnectionFaults::new(proxy, &self.link_faults.links, &self.cluster));
        FaultRunner { own_connections, ..self }
    }

    /// Applies the target's restart policies until the future is dropped, or the run is frozen.
    pub(crate) async fn supervise(self: Arc<Self>) {
        self.restarts.expect_exits(&self.expected_crashes);
        tokio::select! {
            biased;
            () = self.frozen.raised() => {}
            () = self.restarts.supervise() => {}
        }
    }

    /// Returns what injects a partition or a `network` fault, unless the links do.
    fn connections_for(&self, fault: &Fault) -> Option<&ConnectionFaults> {
        self.connections.as_ref().or(self.own_connections.as_ref().filter(|_| fault.acts_on_connections()))
    }

    /// Returns whether clients keep their library objects after errors.
    pub(crate) fn keeps_clients(&self) -> bool {
        self.clients.programs.keeps_clients()
    }

    /// Returns a label for each active fault.
    pub fn active_faults(&self) -> Vec<String> {
        self.active_faults.lock().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }

    /// Like [`FaultRunner::active_faults`], and also names the faults that are starting or healing.
    pub(crate) fn fault_states(&self) -> Vec<String> {
        let changing = self.changing_faults.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut states = self.active_faults.lock().unwrap_or_else(PoisonError::into_inner).clone();
        states.extend(
            changing.into_iter().map(|(id, Change { fault, doing })| (id, format!("{fault} ({doing})"))),
        );
        states.into_values().collect()
    }

    /// Returns whether the fault of another step is in force, or is starting or healing.
    fn has_other_fault(&self, step: u64) -> bool {
        let is_other = |id: &u64| *id != step;
        let is_active =
            self.active_faults.lock().unwrap_or_else(PoisonError::into_inner).keys().any(is_other);
        is_active || self.changing_faults.lock().unwrap_or_else(PoisonError::into_inner).keys().any(is_other)
    }

    /// Names the faults whose injection or healing is in progress. An interrupted run must wait for them.
    pub(crate) fn unfinished_faults(&self) -> Vec<String> {
        let changing = self.changing_faults.lock().unwrap_or_else(PoisonError::into_inner);
        changing.values().map(|change| change.fault.clone()).collect()
    }

    /// Runs the schedule, starting now. If `stop` becomes true, heals the active faults early.
    ///
    /// Without a `load`, returns when every step has ended. With one, steps wait until the system is available,
    /// and only `stop` ends the call.
    ///
    /// # Errors
    /// Fails if a step panicked, in which case the state of its fault is unknown.
    pub(crate) async fn run_schedule(
        self: Arc<Self>,
        schedule: Schedule,
        stop: watch::Receiver<bool>,
        load: Option<Arc<LoadStatus>>,
    ) -> Result<Delays, JoinError> {
        let clocks = schedule.faults().any(|fault| fault.class() == FaultClass::Clock).then(|| {
            let runner = Arc::clone(&self);
            tokio::spawn(async move { runner.watch_clocks().await })
        });
        if let Some(load) = &load {
            self.load.get_or_init(|| Arc::clone(load));
        }
        let has_disks = self.watches_files(&schedule);
        if has_disks {
            self.count_calls().await;
        }
        if schedule.watches_writes() {
            self.watch_writes().await;
        }
        let steps = schedule.steps.into_iter().filter(|step| !step.is_at_first_start()).collect();
        self.count_network_calls().await;
        let result = self.dispatch(steps, &stop, load.as_deref()).await;
        self.store_network_calls().await;
        if has_disks {
            self.store_calls().await;
        }
        if let Some(clocks) = clocks {
            clocks.abort();
            self.record_clock_offsets(&mut BTreeMap::new()).await;
        }
        result
    }

    /// Keeps a fault active until `end`, driving crash loops and moving partitions. `again` counts
    /// repeated kills.
    async fn hold_until(&self, end: Instant, step: &Step, fault: &Fault, again: &mut u64) {
        let holding = async {
            match fault {
                Fault::Partition { kind, grudge: Some(first) } if kind == PartitionKind::Rolling.name() => {
                    self.roll(step, kind, first).await;
                }
                Fault::Partition { kind, grudge: Some(whole) } => self.follow_moves(step, kind, whole).await,
                Fault::CrashLoop { up_ms, .. } => {
                    self.processes.crash_again(step.id, Duration::from_millis(*up_ms), again).await;
                }
                _ => {}
            }
            std::future::pending::<()>().await;
        };
        let _ = tokio::time::timeout_at(end, holding).await;
    }

    /// Returns the successive states of a partition. They depend only on the step, so a replay repeats
    /// them.
    fn moves(step: &Step, kind: &str, whole: &Partition) -> Vec<(Duration, Partition)> {
        let mut rng = ChaCha8Rng::seed_from_u64(step.seed());
        moves(kind, whole, Duration::from_millis(step.for_ms), &mut rng)
    }

    async fn follow_moves(&self, step: &Step, kind: &str, whole: &Partition) {
        let began = Instant::now();
        for (at, partition) in Self::moves(step, kind, whole).into_iter().skip(1) {
            tokio::time::sleep_until(began + at).await;
            self.shift(step.id, kind, partition).await;
        }
    }

    /// Moves the partition to each new primary until the future is dropped.
    async fn roll(&self, step: &Step, kind: &str, first: &Partition) {
        let mut cut_off = first.smaller_side();
        for turn in 1..u64::MAX {
            let before = selection::claims(&self.cluster).await;
            let new = selection::new_primary(&self.cluster, &before).await;
            tokio::time::sleep(ROLL_AFTER).await;
            // Fill the new minority with nodes that elected this primary. The previous minority then
            // returns with the entries that it wrote meanwhile and can win the next election.
            let names = selection::candidates(&self.cluster, step);
            if !names.contains(&new) {
                continue;
            }
            let turn = step.id.wrapping_mul(1000).wrapping_add(turn);
            let partition =
                selection::partition_around(&[new], names, selection::spared(step), kind, turn, &cut_off);
            cut_off = partition.smaller_side();
            self.shift(step.id, kind, partition).await;
        }
    }

    async fn shift(&self, id: u64, kind: &str, partition: Partition) {
        let moved = Fault::Partition { kind: kind.to_owned(), grudge: Some(partition.clone()) };
        let event = describe(id, Action::Move, &moved);
        let partition = self.partitions.with_clients(kind, &partition);
        let shifted = match &self.connections {
            Some(connections) => Ok(connections.shift(id, &partition)),
            None => self.partitions.shift(id, partition).await,
        };
        let (outcome, evidence) = match shifted {
            Ok(check) if check.holds => (EventOutcome::Installed, check.evidence),
            Ok(check) => (EventOutcome::Indeterminate, check.evidence),
            Err(LinkError::Cannot(reason) | LinkError::Failed(reason)) => {
                (EventOutcome::Indeterminate, failure(reason, None))
            }
        };
        self.note("partition-move", &event, outcome, evidence);
    }

    /// Injects a fault with its mechanism. Updates `fault` with the nodes that the mechanism chose, and `began` if
    /// the mechanism acted only after preparations.
    async fn inject(
        &self,
        step: &Step,
        fault: &mut Fault,
        began: &mut u64,
        deadline: Instant,
        stop: &watch::Receiver<bool>,
    ) -> Injection {
        let id = step.id;
        let nodes = &match self.eligible_nodes(fault) {
            Ok(nodes) => nodes,
            Err(reason) => return Injection::Skipped(reason.to_owned()),
        };
        match fault.mechanism() {
            Mechanism::Partition(whole) => {
                let (kind, whole) = (&fault.kind(), whole.cloned().unwrap_or_default());
                match Self::moves(step, kind, &whole).first().filter(|(_, first)| !first.is_empty()) {
                    Some((_, first)) => {
                        let partition = self.partitions.with_clients(kind, first);
                        match &self.connections {
                            Some(connections) => {
                                connections.cut(step, &partition, stop, &self.watchers).await
                            }
                            None => self.partitions.begin(id, partition).await,
                        }
                    }
                    None => Injection::Skipped(NO_PRIMARY.to_owned()),
                }
            }
            Mechanism::Links(conditions) => match self.connections_for(fault) {
                Some(connections) => connections.degrade(step, nodes, conditions, stop, &self.watchers).await,
                None => self.link_faults.begin(step, nodes, self.cluster.names(), conditions).await,
            },
            Mechanism::Stop(mut task) => {
                if let Task::Terminate { grace_ms } = &mut task {
                    // A server that ignores the signal must not delay the run.
                    *grace_ms = step.for_ms.min(*grace_ms);
                }
                self.stopping(nodes, matches!(task, Task::Kill), self.processes.bring_down(id, nodes, &task))
                    .await
            }
            Mechanism::StopAndAlterFiles { task, may_crash, .. } => {
                let injection =
                    self.stopping(nodes, false, self.stop_and_alter_files(id, nodes, &task)).await;
                if may_crash {
                    let affected = self.processes.brought_down_by(id);
                    self.expected_crashes.begin(id, &affected, "its files were damaged", &CrashScope::Damage);
                }
                injection
            }
            Mechanism::Wipe => self.stopping(nodes, false, self.processes.lose_data(id, nodes)).await,
            Mechanism::Crash => self.stopping(nodes, true, self.restarts.crash(id, nodes)).await,
            Mechanism::Pause => self.processes.pause(id, nodes).await,
            Mechanism::Node(fault) => self.node_faults.begin(id, nodes, fault).await,
            Mechanism::Failpoint(point) => self.arm(id, nodes, point, deadline, stop).await,
            Mechanism::Membership(change) => {
                self.members.begin(id, nodes, change, &|| self.has_other_fault(id)).await
            }
            Mechanism::Command(command) => {
                self.commands.begin(id, command, &self.recorder, began, stop).await
            }
            Mechanism::Drill(drill) => {
                let mut drill = drill.clone();
                let injection = drills::perform(&self.cluster, step, &mut drill).await;
                *fault = Fault::Drill(drill);
                injection
            }
            Mechanism::Rolling(rolling) => self.restart_in_turn(step, rolling, stop).await,
            Mechanism::Shuffle(settings) => shuffles::begin(&*self.link_faults.links, settings),
            Mechanism::Process(process) => {
                self.named_processes.begin(step, process, self.members.sheltered()).await
            }
            Mechanism::PauseClient(client) => self.clients.pause(id, Victim::Drawn(client)).await,
            Mechanism::KillClient(client) => self.clients.kill(Victim::Drawn(client)).await,
        }
    }

    /// Returns the selected nodes that can take the fault now, or the reason to skip it. A partition selects
    /// links instead of nodes, and the faults that are not standard check their nodes themselves.
    fn eligible_nodes(&self, fault: &Fault) -> Result<Vec<String>, &'static str> {
        let mut nodes =
            match (fault.selector().filter(|_| fault.is_on_nodes()), fault.nodes().unwrap_or_default()) {
                (None, _) => return Ok(Vec::new()),
                (Some(NodeSelector::Recovering), []) => return Err("no server was started recently"),
                (Some(NodeSelector::Followers), []) => {
                    return Err("no node is a follower of a known primary");
                }
                (Some(_), []) => return Err(NO_PRIMARY),
                (Some(_), nodes) => nodes.to_vec(),
            };
        if fault.class() != FaultClass::Membership {
            let sheltered = self.members.sheltered();
            nodes.retain(|name| !sheltered.contains(name));
        }
        if nodes.is_empty() { Err("its nodes are leaving or joining the cluster") } else { Ok(nodes) }
    }

    async fn heal(&self, id: u64, fault: &Fault) -> Healing {
        match fault.mechanism() {
            Mechanism::Partition(_) | Mechanism::Links(_)
                if let Some(connections) = self.connections_for(fault) =>
            {
                connections.end(id).await
            }
            Mechanism::Partition(_) => self.partitions.end(id).await,
            Mechanism::Links(_) => self.link_faults.end(id).await,
            // Crashes stay expected after damage: a server may reject its files for as long as it has them.
            Mechanism::Stop(_) | Mechanism::StopAndAlterFiles { .. } | Mechanism::Wipe => {
                self.processes.restart(id).await
            }
            Mechanism::Pause => self.processes.resume(id).await,
            Mechanism::Node(_) => self.node_faults.end(id).await,
            Mechanism::Failpoint(_) => {
                let healing = self.processes.restart(id).await;
                self.expected_crashes.end(id);
                healing
            }
            Mechanism::Membership(change) => {
                self.members
                    .end(id, fault.nodes().unwrap_or_default(), change, &|| self.has_other_fault(id))
                    .await
            }
            Mechanism::Command(command) => self.commands.end(id, command).await,
            Mechanism::Shuffle(_) => shuffles::end(&*self.link_faults.links),
            Mechanism::Process(process) => self.named_processes.end(id, process).await,
            Mechanism::PauseClient(_) => self.clients.resume(id).await,
            Mechanism::Crash | Mechanism::Drill(_) | Mechanism::Rolling(_) | Mechanism::KillClient(_) => {
                Healing::done(json!({"nothing_to_undo": true}))
            }
        }
    }

    fn note(&self, f: &str, value: &impl Serialize, outcome: EventOutcome, evidence: Json) {
        record(&self.recorder, f, json!(value), Some(outcome.name()), Some(evidence));
    }
}

#[cfg(test)]
mod tests;
