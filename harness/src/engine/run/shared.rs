//! The duties of a run on existing servers: warnings, the record of its keys, and their removal.

pub(crate) mod journal;
mod reattach;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use machines::interrupt::{DelayedExit, Interrupt};
use machines::output;
use results::nemesis::events::EvictionEvent;
use results::text::visible;
use targets::endpoints::Footprint;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::Mutex;
use tokio::task::{JoinError, JoinSet};
use workloads::Capability;

use crate::engine::flags::shell::shell_words;
use crate::engine::plan::Plan;
use crate::faults::Fault;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;

const EVICTION_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The existing servers of a run. While this value exists, a second Ctrl-C waits for the keys' removal.
pub(super) struct SharedServers<'a> {
    plan: &'a Plan,
    evictions: Arc<Evictions>,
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
        let is_lock = |needed: &Capability| matches!(needed, Capability::Lock | Capability::NamedLocks);
        let evictions = Evictions {
            footprint,
            recorder: Arc::clone(recorder),
            has_expiring_keys: plan.client.is_some() || plan.workload.requires().iter().any(is_lock),
            counts: Mutex::default(),
        };
        Some(SharedServers { plan, evictions: Arc::new(evictions), tasks: Mutex::default(), exit })
    }

    /// Returns the warnings about the servers and starts the background work. The connections belong to
    /// `runtime`, so that they outlive the load.
    pub(super) async fn enter(&self, runtime: &Handle) -> Result<Vec<String>, JoinError> {
        let workload = self.plan.client.is_none().then(|| self.plan.similar_workload());
        let evictions = Arc::clone(&self.evictions);
        let preflight = runtime.spawn(async move {
            let warnings = evictions.footprint.preflight(workload).await;
            evictions.poll().await;
            warnings
        });
        let mut warnings = preflight.await?;
        warnings.extend(self.harmful_drills());
        let evictions = Arc::clone(&self.evictions);
        let work = async move {
            tokio::join!(evictions.footprint.renew(), evictions.watch());
        };
        self.tasks.lock().await.spawn_on(work, runtime);
        Ok(warnings)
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
        if self.plan.has_unknown_keys() && self.evictions.footprint.lacks_declared_keys() {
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
        self.evictions.footprint.is_prepared()
    }

    /// Waits for a second Ctrl-C.
    pub(super) async fn exit_requested(&self) {
        self.exit.requested.raised().await;
    }

    /// Removes the run's keys. The error ends with the command that tries again.
    pub(super) fn leave(&self, runtime: &Runtime) -> Result<(), String> {
        let Evictions { footprint, recorder, .. } = &*self.evictions;
        let left = runtime.block_on(async {
            let left = self.plan.target.existing_servers().leave(&self.plan.options).await;
            // The removal has found the current primaries.
            if !self.exit.requested.is_raised() {
                self.evictions.poll().await;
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

/// Records the evictions that may have hit the run's keys.
struct Evictions {
    footprint: Arc<Footprint>,
    recorder: Arc<Recorder>,
    /// The policies `volatile-*` evict only such keys.
    has_expiring_keys: bool,
    /// The last counter of each server.
    counts: Mutex<BTreeMap<String, u64>>,
}

impl Evictions {
    async fn watch(&self) {
        loop {
            tokio::time::sleep(EVICTION_POLL_INTERVAL).await;
            self.poll().await;
        }
    }

    async fn poll(&self) {
        let mut counts = self.counts.lock().await;
        let is_first = counts.is_empty();
        for server in self.footprint.memory().await.into_iter().flatten() {
            // A primary that appears later was a replica, and replicas do not evict.
            let initial = if is_first || server.policy == "noeviction" { server.evicted } else { 0 };
            let before = counts.insert(server.address.clone(), server.evicted).unwrap_or(initial);
            // A restart resets the counter.
            let keys = server.evicted.checked_sub(before).unwrap_or(server.evicted);
            if keys > 0 && (self.has_expiring_keys || !server.policy.starts_with("volatile")) {
                record_event(&self.recorder, &EvictionEvent::new(server.address, keys));
            }
        }
    }
}
