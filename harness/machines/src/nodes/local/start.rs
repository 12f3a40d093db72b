//! Starts one process of a local node, and keeps track of its `init` command.

use std::io;
use std::path::Path;
use std::sync::Arc;

use serde_json::json;
use targets::target::Launch;

use super::supervised::{Outcome, Pause, Supervised};
use super::{LocalNode, State};
use crate::nodes::clocks::ServerClock;
use crate::nodes::limits::OriginalLimits;
use crate::nodes::node::{Answer, DATA};
use crate::nodes::process::{Crashed, ProcessError, ServerProcess, SpawnOptions, log_tail};
use crate::nodes::shelter;
use crate::nodes::throttle::Throttle;
use crate::nodes::user::{self, User};

impl LocalNode {
    /// Starts a process. The evidence has no pid if it is an `init` command that need not run.
    pub(super) async fn start(&self, state: &mut State, launch: &Launch, in_container: bool) -> Outcome {
        let blocks = |it: &&Supervised| {
            it.name == launch.name || it.name == Launch::INIT || it.pauses.contains(&Pause::Node)
        };
        if let Some(pid) = state.processes.running().find(blocks).map(|it| it.process.pid()) {
            return Ok(Answer::Nothing(format!("the server is already running with pid {pid}")));
        }
        if state.processes.all.iter().any(|it| it.name == launch.name && it.held_by.is_some()) {
            return Ok(Answer::Nothing("a fault keeps the process down".to_owned()));
        }
        let (data, is_init) = (self.data(), launch.name == Launch::INIT);
        let is_down = state.processes.running().next().is_none();
        let unusable = |error| format!("cannot prepare the directory {}: {error}", data.display());
        std::fs::create_dir_all(&data).map_err(unusable)?;
        if is_init && !(is_down && self.needs_init(state).await.map_err(unusable)?) {
            return Ok(Answer::Done(json!({})));
        }
        if is_down {
            state.disk.prepare(&data).await?;
            state.processes.all.retain(|it| it.held_by.is_some());
        }
        let write = || {
            let mut files =
                launch.spec.files.iter().filter(|it| !(is_init && Path::new(&it.path).starts_with(DATA)));
            files.try_for_each(|file| {
                let failed = |error| format!("cannot write {} for the server: {error}", file.path);
                shelter::write(file, &self.config.dir, is_down).map_err(failed)
            })
        };
        state.disk.write_as_harness(write)?;
        shelter::link_neighbours(&self.config.dir);
        state.given_files.extend(launch.spec.files.iter().map(|file| self.config.dir.join(&file.path)));
        state.is_initializing = is_init;
        let user = match User::of(launch, in_container) {
            User::Mapped if self.roster.is_some() => User::Lowered,
            user => user,
        };
        self.spawn(state, launch, user)
    }

    /// Completes or discards the work of the last `init` command, and returns whether one must run.
    async fn needs_init(&self, state: &mut State) -> io::Result<bool> {
        let succeeded = state.processes.all.iter().any(|it| it.state().has_initialized());
        let (data, was_running, may_lose) =
            (self.data(), state.is_initializing, state.disk.mounted().is_some());
        let needed = tokio::task::spawn_blocking(move || match (succeeded, was_running) {
            (true, true) if may_lose => sync_tree(&data).map(|()| false),
            (true, _) => Ok(false),
            (false, true) => empty(&data).map(|()| true),
            (false, false) => Ok(std::fs::read_dir(&data)?.next().is_none()),
        });
        let needed = needed.await??;
        state.is_initializing = false;
        Ok(needed)
    }

    fn spawn(&self, state: &mut State, launch: &Launch, user: User) -> Outcome {
        let (group, name, dir, log) = (&mut state.processes, &launch.name, &self.config.dir, self.log());
        let mut spec = match launch.resolved() {
            Ok(spec) => spec,
            Err(reason) => return Ok(Answer::Cannot(format!("cannot start `{name}`: {reason}"))),
        };
        spec.env.splice(..0, targets::internal::assertion_variables(dir));
        // Otherwise the segfault of a worker can leave no trace in the log.
        spec.env.insert(0, ("PYTHONFAULTHANDLER".to_owned(), "1".to_owned()));
        if matches!(user, User::Switched | User::Lowered) {
            user::require_capabilities()?;
            // The process may open the log by name.
            std::fs::File::options().create(true).append(true).open(&log)?;
            user::hand_over(dir)?;
            if launch.inherit_env {
                spec.env.insert(0, ("HOME".to_owned(), dir.display().to_string()));
            }
        }
        let on_crash = {
            let (on_crash, node, name, log) =
                (Arc::clone(&self.on_crash), self.config.name.clone(), name.clone(), log.clone());
            move |pid, cause| {
                // A failed `init` is reported as a failed start.
                if name != Launch::INIT {
                    let process = Some(name).filter(|name| name != Launch::SERVER);
                    on_crash(&node, &Crashed { pid, process, cause }, &log_tail(&log));
                }
            }
        };
        let options = SpawnOptions {
            netns: self.config.netns,
            clock: group.clock_fault,
            host_name: self.has_host_name.then(|| self.config.name.clone()),
            log_name: (name != Launch::SERVER).then(|| name.clone()),
            clears_env: !launch.inherit_env,
            user,
            pipes: self.pipes.as_ref().map(|open| open()).transpose()?,
            disk: state.disk.mounted(),
            dies_with_harness: self.pipes.is_some() || self.roster.is_some(),
        };
        // Such a program knows nothing of the data directory, so its relative paths must lead there.
        let dir = &if self.pipes.is_some() { self.data() } else { dir.clone() };
        let log_from = log.metadata().map_or(0, |log| log.len());
        // A relay that gets the first connection waits for this lock.
        let members = self.roster.as_ref().map(|roster| roster.members());
        let (process, clock) = match ServerProcess::spawn_with(&spec, options, dir, &log, on_crash) {
            Err(error @ ProcessError::Spawn { .. }) => return Ok(Answer::Cannot(error.to_string())),
            spawned => spawned?,
        };
        let (pid, handle) = (process.pid(), process.handle());
        if let Some(mut members) = members {
            members.started.push(handle.clone());
        }
        let started = Supervised {
            name: name.clone(),
            process,
            log_from,
            pauses: Vec::new(),
            held_by: None,
            throttle: None,
            clock: None,
            limits: OriginalLimits::default(),
        };
        // After a restart of the node, held processes are listed before they are started.
        let at = group.all.iter().position(|it| it.held_by.is_some());
        let at = group.all.iter().position(|it| it.name == *name).or(at).unwrap_or(group.all.len());
        group.all.retain(|it| it.name != *name);
        group.all.insert(at, started);
        group.all[at].throttle =
            group.share.map(|share| Throttle::start(handle.clone(), share)).transpose()?;
        let clock = clock
            .map(|clock| ServerClock::with_faulty_clock(Arc::new(handle), group.clock_lock.clone(), clock));
        group.all[at].clock = clock.transpose()?;
        Ok(Answer::Done(json!({"pid": pid})))
    }
}

/// Removes the entries of a directory, which may be a mount point.
fn empty(dir: &Path) -> io::Result<()> {
    std::fs::read_dir(dir)?.try_for_each(|entry| {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            std::fs::remove_dir_all(entry.path())
        } else {
            std::fs::remove_file(entry.path())
        }
    })
}

/// Makes a directory tree durable. Otherwise the system would be blamed for files that `init` did not sync.
fn sync_tree(path: &Path) -> io::Result<()> {
    let kind = path.symlink_metadata()?.file_type();
    if kind.is_dir() {
        std::fs::read_dir(path)?.try_for_each(|entry| sync_tree(&entry?.path()))?;
    }
    if kind.is_dir() || kind.is_file() { std::fs::File::open(path)?.sync_all() } else { Ok(()) }
}
