//! The duties of a run on existing servers: their headroom, the record of its keys, their removal, and that of
//! the keys of aborted runs.

mod budget;
mod fitted;
mod headroom;
pub(crate) mod journal;
mod occupancy;
mod reattach;

use std::sync::Arc;

use machines::backend::docker::owner::ControllerState;
use machines::interrupt::{DelayedExit, Interrupt};
use machines::nodes::Cluster;
use machines::output;
use results::internal::RoomEvent;
use results::text::visible;
use targets::endpoints::Footprint;
use targets::internal::{Removal, Requests};
use tokio::runtime::{Handle, Runtime};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::failure::ExecuteError;
use crate::engine::flags::shell::shell_words;
use crate::engine::plan::Plan;
use crate::engine::progress::Progress;
use crate::faults::Fault;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;
pub(super) use fitted::Fitted;
use headroom::Headroom;

/// The existing servers of a run. While this value exists, a second Ctrl-C waits for the keys' removal.
pub(super) struct SharedServers<'a> {
    plan: &'a Plan,
    footprint: Arc<Footprint>,
    recorder: Arc<Recorder>,
    headroom: Arc<Headroom>,
    tasks: Mutex<JoinSet<()>>,
    exit: DelayedExit,
}

impl<'a> SharedServers<'a> {
    /// Returns `None` if the run starts its own servers.
    pub(super) fn of(plan: &'a Plan, recorder: &Arc<Recorder>, interrupt: &Interrupt) -> Option<Self> {
        let footprint = plan.target.existing_servers().footprint(&plan.options)?;
        let exit = interrupt.delay_exit(match footprint.named_data() {
            Some(data) => format!("a background process is still removing {data}; if it fails, remove that by hand"),
            None => format!(
                "a background process is still removing the keys with the prefix `{}`; if it fails, remove them with: {}",
                visible(&footprint.record().prefix),
                clean_command(plan, &run_dir(recorder))
            ),
        });
        let recorder = Arc::clone(recorder);
        let headroom = Arc::new(Headroom::new(plan, Arc::clone(&footprint), Arc::clone(&recorder)));
        Some(SharedServers { plan, footprint, recorder, headroom, tasks: Mutex::default(), exit })
    }

    /// Refuses servers that lack room or forbid the run's keys. Otherwise returns the warnings about them and starts
    /// the background work. The connections belong to `runtime`, so that they outlive the load.
    pub(super) async fn enter(
        &self,
        cluster: &Cluster,
        runtime: &Handle,
    ) -> Result<Vec<String>, ExecuteError> {
        self.headroom.confine(cluster.memory_limits().await);
        let requests = match (&self.plan.client, &self.plan.custom) {
            (Some(_), _) => Requests::Unknown,
            (None, Some(_)) => Requests::Like(self.plan.similar_workload()),
            (None, None) => Requests::Of(self.plan.workload.name()),
        };
        let footprint = Arc::clone(&self.footprint);
        let headroom = Arc::clone(&self.headroom);
        let preflight = runtime.spawn(async move {
            // Even the probes and the list of keys can be too much for a full server.
            let unreadable = headroom.admit().await?;
            let mut warnings = footprint.try_commands(requests).await?;
            warnings.extend(unreadable);
            Ok(warnings)
        });
        let admitted = preflight.await?.inspect_err(|_| self.footprint.withdraw());
        let mut warnings = admitted.map_err(ExecuteError::Workload)?;
        warnings.extend(self.harmful_drills());
        let footprint = Arc::clone(&self.footprint);
        let headroom = Arc::clone(&self.headroom);
        let recorder = Arc::clone(&self.recorder);
        let work = async move {
            let heartbeat = async { record_removal(&recorder, footprint.keep_alive().await) };
            tokio::join!(footprint.renew(), heartbeat, headroom.watch());
        };
        self.tasks.lock().await.spawn_on(work, runtime);
        Ok(warnings)
    }

    /// Removes the keys of the earlier runs whose heartbeat has expired.
    pub(super) async fn remove_aborted_runs(
        &self,
        runtime: &Handle,
        progress: &Progress,
        interrupt: &Interrupt,
    ) {
        // A user who may not store a record may not read the others either.
        if !self.footprint.is_on_servers() {
            return;
        }
        let footprint = Arc::clone(&self.footprint);
        let removals = async move {
            let mut outcomes = Vec::new();
            let aborted =
                footprint.aborted_runs(|record| journal::controller(record) != ControllerState::Lives);
            for record in aborted.await {
                outcomes.push((record.id().to_owned(), footprint.remove_aborted(&record).await));
            }
            outcomes
        };
        let mut task = JoinSet::new();
        task.spawn_on(removals, runtime);
        let outcomes = tokio::select! {
            biased;
            () = interrupt.raised() => return,
            joined = task.join_next() => joined.and_then(Result::ok).unwrap_or_default(),
        };
        for (run, outcome) in outcomes {
            match outcome {
                Ok(keys) => progress.println(&format!("the aborted run {run} had left keys; removed {keys}")),
                Err(error) => {
                    let command = clean_command(self.plan, &run);
                    let warning =
                        format!("the aborted run {run} has left keys ({error}); remove them with: {command}");
                    progress.warn(&self.recorder, &warning);
                }
            }
        }
    }

    pub(super) fn footprint(&self) -> &Footprint {
        &self.footprint
    }

    fn harmful_drills(&self) -> impl Iterator<Item = String> {
        let drills = self.plan.target.drills(&self.plan.options).into_iter();
        drills.filter_map(|drill| {
            let is_it = |fault: &Fault| matches!(fault, Fault::Drill(planned) if planned.name == drill.name);
            let harm = drill.harm.filter(|_| self.plan.schedule.faults().any(is_it))?;
            Some(format!("the drill `{}` {harm}", drill.name))
        })
    }

    /// Fails if the workload may write keys that would stay on the servers.
    pub(super) fn verify_keys(&self) -> Result<(), String> {
        if self.plan.has_unknown_keys() && self.footprint.lacks_declared_keys() {
            return Err(
                "the keys of this workload's own operations could not be removed from Redis; make the \
                        client list them as `keys` in its answer to `hello`"
                    .to_owned(),
            );
        }
        Ok(())
    }

    /// Returns whether the run has created tables or queues, which it does before any client starts.
    pub(super) fn is_prepared(&self) -> bool {
        self.footprint.is_prepared()
    }

    /// Waits until a server has no room for the rest of the run.
    pub(super) async fn out_of_room(&self) {
        self.headroom.exhausted().await;
    }

    /// Waits for a second Ctrl-C.
    pub(super) async fn exit_requested(&self) {
        self.exit.requested.raised().await;
    }

    /// Removes the run's keys. The error ends with the command that tries again.
    pub(super) fn leave(&self, runtime: &Runtime) -> Result<(), String> {
        let SharedServers { footprint, recorder, .. } = self;
        let left = runtime.block_on(async {
            if !self.exit.requested.is_raised()
                && let Some(removal) = footprint.removal().await
            {
                record_removal(recorder, removal);
            }
            if let Some(system) = footprint.system()
                && system.has_primary_outside().await
            {
                record_event(recorder, &RoomEvent::PrimaryOutside);
            }
            let left = self.plan.target.existing_servers().leave(&self.plan.options).await;
            let mut tasks = self.tasks.lock().await;
            let has_entered = !tasks.is_empty();
            tasks.shutdown().await;
            // The removal has found the current primaries.
            if has_entered && !self.exit.requested.is_raised() {
                self.headroom.conclude().await;
            }
            left
        });
        left.map_err(|error| {
            let run = if footprint.is_on_servers() {
                footprint.record().id().to_owned()
            } else {
                run_dir(recorder)
            };
            let message = match footprint.named_data() {
                Some(_) => format!("{}; remove it by hand", visible(&error)),
                None => format!("{}; remove them with: {}", visible(&error), clean_command(self.plan, &run)),
            };
            if self.exit.requested.is_raised() {
                output::err(format_args!("warning: {message}"));
            }
            message
        })
    }
}

fn record_removal(recorder: &Recorder, removal: Removal) {
    record_event(recorder, &RoomEvent::KeysRemoved { has_notice: removal == Removal::Announced });
}

fn run_dir(recorder: &Recorder) -> String {
    recorder.beside("").display().to_string()
}

/// Returns the command that removes the keys of `run`. It takes the connection's flags from the command
/// that repeats the run, in which secrets are masked.
fn clean_command(plan: &Plan, run: &str) -> String {
    let rerun = shlex::split(&plan.rerun).unwrap_or_default();
    let mut words = vec![rerun.first().map_or("stormglass", String::as_str), "clean", plan.target.name()];
    if plan.backend.kind().capabilities().is_attached() {
        words.extend(["--endpoint", "HOST:PORT"]);
    }
    let options = plan.target.options();
    for (flag, value) in rerun.iter().zip(rerun.iter().skip(1)) {
        let is_for_target = options.iter().any(|option| value.split('=').next() == Some(option.name));
        if flag == "--endpoint" || flag == "--opt-file" || flag == "--opt" && is_for_target {
            words.extend([flag.as_str(), value]);
        }
    }
    words.extend(["--run", run]);
    shell_words(&words.into_iter().map(str::to_owned).collect::<Vec<_>>())
}
