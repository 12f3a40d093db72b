//! The first start of a cluster: start order, setup, barrier and the wait for a primary.

use std::path::PathBuf;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures_util::future::{BoxFuture, try_join_all};
use serde_json::json;
use targets::formation::Formation;
use tokio::time::{Instant, sleep};

use super::error::PRIMARY_LIMIT;
use super::{Cluster, ClusterError, EXIT_INTERVAL, FailedStart, POLL_INTERVAL, Readiness};

/// What a deployment tells the run.
pub enum DeployEvent {
    /// The cluster has started from a copy that an earlier run left in this directory.
    Restored(PathBuf),
    /// The cluster is new, and this directory now has a copy.
    Stored(PathBuf),
    /// A problem that does not stop the deployment.
    Warning(String),
    /// A step of the setup keeps failing.
    Notice(String),
    /// Whether a server that exits now is replaced before the load, so that its exit says nothing about the run.
    Tentative(bool),
}

/// How a run deploys its cluster.
pub struct DeployOptions {
    /// Whether to ignore `keep`.
    pub fresh: bool,
    /// The file for the output of the setup and the barrier.
    pub log: Option<PathBuf>,
    /// Receives the events of the deployment.
    pub report: Box<dyn Fn(DeployEvent) + Send + Sync>,
}

/// Asks whether a deployment may wait past a limit, and for how long.
pub type LongerWait = Arc<dyn Fn() -> BoxFuture<'static, Option<Duration>> + Send + Sync>;

/// The time within which a starting cluster must reach a state. It can be extended once.
pub(super) struct StartLimit {
    length: Duration,
    is_extended: bool,
}

impl StartLimit {
    pub(super) fn of(length: Duration) -> Self {
        StartLimit { length, is_extended: false }
    }

    pub(super) fn has_passed(&self, waited: Duration) -> bool {
        waited >= self.length
    }

    /// Returns whether the wait that `began` goes on, for at least its length once more.
    pub(super) async fn extend(&mut self, cluster: &Cluster, began: Instant) -> bool {
        let Some(ask) = cluster.longer_wait().filter(|_| !self.is_extended) else { return false };
        self.is_extended = true;
        let Some(more) = ask().await else { return false };
        self.length = began.elapsed().saturating_add(more.max(self.length));
        true
    }
}

impl Cluster {
    /// Sets the function that may grant more time when a server is not ready, or no primary is elected.
    #[doc(hidden)]
    pub fn set_longer_wait(&self, ask: Option<LongerWait>) {
        *self.longer_wait.lock().unwrap_or_else(PoisonError::into_inner) = ask;
    }

    pub(super) fn longer_wait(&self) -> Option<LongerWait> {
        self.longer_wait.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Starts a kept cluster, or sets up a new one. Waits until the servers respond and, if the system elects one,
    /// have a primary.
    ///
    /// # Errors
    /// Returns the first failure. For a server that does not start, it includes the end of the log.
    #[doc(hidden)]
    pub async fn deploy_with(&self, options: &DeployOptions) -> Result<(), ClusterError> {
        let capabilities = self.target.capabilities();
        match (capabilities.attachment, capabilities.service) {
            (Some(attachment), _) => self.adopt(attachment, options).await?,
            (None, Some(service)) => self.deploy_roles(service, options).await?,
            (None, None) => self.deploy_servers(options).await?,
        }
        // The initial start does not count as a recovery.
        self.starts().clear();
        Ok(())
    }

    /// Deploys nodes that all run the same system.
    pub(super) async fn deploy_servers(&self, options: &DeployOptions) -> Result<(), ClusterError> {
        match self.target.capabilities().formation {
            Some(formation) => match formation.keep(&self.addresses, &self.options).map_err(apart)? {
                // Without a sandbox, no later run has the same addresses.
                Some(keep)
                    if !options.fresh
                        && !self.is_part
                        && targets::internal::unsandboxed::password().is_none() =>
                {
                    self.deploy_kept(formation, &keep, options).await
                }
                _ => self.create(formation, options).await,
            },
            None => self.while_running(self.await_service(), options).await,
        }
    }

    /// Forms a cluster from nodes without data.
    pub(super) async fn create(
        &self,
        formation: &dyn Formation,
        options: &DeployOptions,
    ) -> Result<(), ClusterError> {
        formation.set_bootstrap(true);
        let created = async {
            let (groups, log) = (formation.order().groups(&self.names), options.log.as_deref());
            let (first, others) = groups.split_at(groups.len().min(1));
            for (is_first_up, groups) in [(false, first), (true, others)] {
                formation
                    .before_start(is_first_up, &self.addresses, &self.options, log)
                    .await
                    .map_err(apart)?;
                for group in groups {
                    self.start_together(formation, group).await?;
                }
            }
            formation.set_up(&self.addresses, log).await.map_err(apart)?;
            self.complete(formation, options).await
        };
        self.while_running(created, options).await?;
        formation.set_bootstrap(false);
        Ok(())
    }

    /// Starts nodes that have the data of a formed cluster. One alone may wait for a quorum.
    pub(super) async fn resume(
        &self,
        formation: &dyn Formation,
        options: &DeployOptions,
    ) -> Result<(), ClusterError> {
        formation.set_bootstrap(false);
        let resumed = async {
            self.start_together(formation, &self.names).await?;
            self.complete(formation, options).await
        };
        self.while_running(resumed, options).await
    }

    async fn start_together(&self, formation: &dyn Formation, names: &[String]) -> Result<(), FailedStart> {
        try_join_all(names.iter().map(|name| self.start_until(name, Readiness::Up(formation))))
            .await
            .map(drop)
    }

    async fn complete(&self, formation: &dyn Formation, options: &DeployOptions) -> Result<(), ClusterError> {
        formation.await_barrier(&self.addresses, options.log.as_deref()).await.map_err(apart)?;
        try_join_all(self.nodes.iter().map(|handle| self.await_ready(handle, Readiness::Serving, true)))
            .await?;
        self.await_primary().await
    }

    async fn await_service(&self) -> Result<(), ClusterError> {
        // Stop at the first error, because the other servers could wait a long time for the failed one.
        try_join_all(self.names.iter().map(|name| self.start_server(name))).await?;
        self.target.lifecycle().assemble(&self.addresses, &self.options).await.map_err(apart)?;
        self.await_primary().await
    }

    pub(super) async fn await_primary(&self) -> Result<(), ClusterError> {
        let began = Instant::now();
        let mut limit = StartLimit::of(PRIMARY_LIMIT);
        while self.target.about().elects_primary {
            let statuses = self.statuses().await;
            if statuses.iter().any(|(_, status)| status.as_ref().is_ok_and(|s| s.primary)) {
                break;
            }
            if limit.has_passed(began.elapsed()) && !limit.extend(self, began).await {
                let states = statuses.iter().map(|(name, status)| match status {
                    Ok(status) => format!("{name} {}", json!(status)),
                    Err(reason) => format!("{name} {reason}"),
                });
                let advice = self
                    .target
                    .capabilities()
                    .formation
                    .map(|_| "a `barrier` in [cluster] can wait longer".to_owned());
                return Err(ClusterError::NoPrimary {
                    states: states.chain(advice).collect::<Vec<_>>().join("; "),
                });
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Awaits `work`, but fails as soon as a server exits.
    async fn while_running(
        &self,
        work: impl Future<Output = Result<(), ClusterError>>,
        options: &DeployOptions,
    ) -> Result<(), ClusterError> {
        self.starts().clear();
        let watch = async {
            loop {
                sleep(EXIT_INTERVAL).await;
                self.check_running().await?;
                for line in self.target.capabilities().formation.into_iter().flat_map(Formation::take_notices)
                {
                    (options.report)(DeployEvent::Notice(line));
                }
            }
        };
        tokio::select! {
            biased;
            done = work => done,
            exited = watch => exited,
        }
    }

    /// Fails if a server has exited since this attempt started it.
    pub(super) async fn check_running(&self) -> Result<(), ClusterError> {
        for name in self.just_started(Duration::MAX) {
            let handle = self.handle(&name)?;
            let state = handle.server_state().await?;
            if let Some(status) = state.end.filter(|_| !state.ended_by_us) {
                return Err(handle.died_at_start(&status).await.into());
            }
        }
        Ok(())
    }
}

pub(super) fn apart(reason: String) -> ClusterError {
    ClusterError::Apart { reason }
}
