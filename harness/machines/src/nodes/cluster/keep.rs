//! Starts a cluster from a kept copy, and makes that copy if there is none.
//!
//! The run that makes the copy also starts from it, so all runs begin in the same state.

use futures_util::future::try_join_all;
use nix::sys::signal::Signal;
use serde_json::Value as Json;
use targets::formation::{Formation, Keep, StartOrder};

use super::deploy::{DeployEvent, DeployOptions, apart};
use super::{Cluster, ClusterError, futures_all};
use crate::nodes::keep_task::{Action, KeepTask};
use crate::nodes::kept::cache::{Cache, Entry, Manifest};
use crate::nodes::kept::fingerprint;
use crate::nodes::process::describe_signal;
use crate::nodes::{Answer, NodeError, Task};

type AnyError = Box<dyn std::error::Error + Send + Sync>;

struct Keeper<'a> {
    cluster: &'a Cluster,
    formation: &'a dyn Formation,
    keep: &'a Keep,
    options: &'a DeployOptions,
}

impl Cluster {
    pub(super) async fn deploy_kept(
        &self,
        formation: &dyn Formation,
        keep: &Keep,
        options: &DeployOptions,
    ) -> Result<(), ClusterError> {
        Keeper { cluster: self, formation, keep, options }.deploy().await
    }
}

impl Keeper<'_> {
    async fn deploy(&self) -> Result<(), ClusterError> {
        let Keeper { cluster, formation, options, .. } = *self;
        let (cache, key) = match self.key().await.and_then(|key| Ok((Cache::open()?, key))) {
            Ok(found) => found,
            Err(error) => {
                self.warn(format!("the cluster is not kept: {error}"));
                return cluster.create(formation, options).await;
            }
        };
        let found = cache.find(&key);
        cache.trim();
        if let Some(entry) = found {
            (options.report)(DeployEvent::Tentative(true));
            let Err(error) = self.restore(&entry).await else {
                (options.report)(DeployEvent::Tentative(false));
                (options.report)(DeployEvent::Restored(cache.dir));
                return cluster.check_running().await;
            };
            self.on_all(&Task::Kill).await?;
            (options.report)(DeployEvent::Tentative(false));
            self.warn(format!("the kept cluster is unusable and is set up again: {}", one_line(&error)));
            // A parallel run may have removed it already.
            let _ = entry.remove();
            self.clear().await?;
        }

        cluster.create(formation, options).await?;
        // Consul and NATS exit with code 1 after an orderly shutdown. The next start shows whether it was one.
        (options.report)(DeployEvent::Tentative(true));
        self.stop().await?;
        (options.report)(DeployEvent::Tentative(false));
        let packed = self.pack(&cache).await;
        if let Ok((entry, manifest)) = &packed {
            self.unpack(entry, manifest).await?;
        }
        cluster.resume(formation, options).await.inspect_err(|_| {
            self.warn("the cluster formed, but did not start again from its data as `keep` requires; --fresh ignores `keep`".to_owned());
        })?;
        let is_current = self.key().await.is_ok_and(|now| now == key);
        let published = packed.and_then(|(entry, manifest)| {
            if !is_current {
                return Err("a file that the target file names has changed during the setup".into());
            }
            Ok(entry.publish(&key, &manifest)?)
        });
        cache.trim();
        match published {
            Ok(()) => (options.report)(DeployEvent::Stored(cache.dir)),
            Err(error) => self.warn(format!("the cluster is not kept: {error}")),
        }
        Ok(())
    }

    /// The key stays out of the run's files, because it is derived from secrets.
    async fn key(&self) -> Result<String, AnyError> {
        let Keep { texts, node_words, local_words, dir, files, .. } = self.keep;
        let mut parts = texts.clone();
        parts.push(env!("CARGO_PKG_VERSION").to_owned());
        parts.extend([fingerprint::of_words(local_words, Some(dir)), fingerprint::of_trees(files)?]);
        parts.extend(
            self.cluster.nodes.iter().map(|node| format!("{} {}", node.bound.peer, node.bound.client)),
        );
        let on_nodes = self.on_each(|_, _| Action::Fingerprint(node_words.clone())).await?;
        parts.extend(on_nodes.iter().map(Json::to_string));
        Ok(fingerprint::digest(parts))
    }

    async fn restore(&self, entry: &Entry) -> Result<(), AnyError> {
        let manifest = entry.read()?;
        if manifest.nodes.len() != self.cluster.nodes.len() {
            return Err("it has another number of nodes".into());
        }
        self.unpack(entry, &manifest).await?;
        // Otherwise the nodes could have the data of two clusters.
        entry.check_in_place()?;
        self.cluster.resume(self.formation, self.options).await?;
        self.on_each(|at, _| Action::CheckMoved { origin: manifest.nodes[at].origin.clone() }).await?;
        Ok(())
    }

    async fn stop(&self) -> Result<(), ClusterError> {
        let Some(limit) = self.keep.stop_within else {
            // No server may see another one leave.
            self.on_all(&Task::Pause).await?;
            return Ok(self.on_all(&Task::Kill).await?);
        };
        let task = &Task::Terminate { grace_ms: limit.as_millis() as u64 };
        let order = match self.formation.order() {
            StartOrder::Together => StartOrder::Together,
            _ => StartOrder::InOrder,
        };
        for group in order.groups(&self.cluster.names).into_iter().rev() {
            let answers =
                try_join_all(group.iter().map(|name| self.cluster.perform(name, task.clone()))).await?;
            for (name, answer) in group.iter().zip(answers) {
                if matches!(answer, Answer::Done(seen) if seen["reaped"] == describe_signal(Signal::SIGKILL))
                {
                    return Err(apart(format!(
                        "the server on {name} did not shut down within {} s for `keep`; correct `stop` in [node], \
                         or use keep = {{ within = SECONDS }} or keep = {{ kill = true }}",
                        limit.as_secs_f64()
                    )));
                }
            }
        }
        Ok(())
    }

    async fn pack(&self, cache: &Cache) -> Result<(Entry, Manifest), AnyError> {
        let entry = cache.begin()?;
        let state_files = &self.keep.state_files;
        let packed = self.on_each(|_, name| Action::Pack {
            state_files: state_files.clone(),
            archive: entry.archive(name),
        });
        let nodes = serde_json::from_value(Json::Array(packed.await?))?;
        Ok((entry, Manifest { target: self.cluster.target.name().to_owned(), nodes }))
    }

    async fn unpack(&self, entry: &Entry, manifest: &Manifest) -> Result<(), NodeError> {
        self.clear().await?;
        let unpacked = self.on_each(|at, name| Action::Unpack {
            archive: entry.archive(name),
            contents: manifest.nodes[at].clone(),
        });
        unpacked.await.map(drop)
    }

    async fn clear(&self) -> Result<(), NodeError> {
        self.on_each(|_, _| Action::Clear { state_files: self.keep.state_files.clone() }).await.map(drop)
    }

    /// Waits for all nodes even after an error, so that none still writes files afterwards.
    async fn on_each(&self, action: impl Fn(usize, &str) -> Action) -> Result<Vec<Json>, NodeError> {
        let mut tasks = Vec::new();
        for (at, handle) in self.cluster.nodes.iter().enumerate() {
            let task = Task::Keep(KeepTask(action(at, &handle.address.name)));
            tasks.push(async move {
                match handle.node.perform(task).await? {
                    Answer::Done(value) => Ok(value),
                    Answer::Nothing(reason) | Answer::Cannot(reason) => Err(handle.error(reason)),
                }
            });
        }
        futures_all(tasks).await.into_iter().collect()
    }

    async fn on_all(&self, task: &Task) -> Result<(), NodeError> {
        try_join_all(self.cluster.names.iter().map(|name| self.cluster.perform(name, task.clone())))
            .await
            .map(drop)
    }

    fn warn(&self, text: String) {
        (self.options.report)(DeployEvent::Warning(text));
    }
}

fn one_line(error: &AnyError) -> String {
    match error.downcast_ref() {
        Some(ClusterError::Failed(failed)) => failed.line(),
        _ => error.to_string(),
    }
}
