//! Forms a cluster as the `[cluster]` table says.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::PoisonError;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep, timeout_at};

use super::FileTarget;
use super::client::Transport;
use super::definition::Definition;
use super::probes::ReadyProbe;
use super::step::{Step, StepContext};
use super::template::Scope;
use crate::formation::{Formation, Keep, StartOrder};
use crate::types::{NodeAddress, TargetOptions};

const PREPARE_WITHIN: Duration = Duration::from_secs(60);
const PREPARE_PAUSE: Duration = Duration::from_millis(100);

impl FileTarget {
    /// Renders a step for each node that it applies to.
    fn instances<'a>(
        &'a self,
        step: &Step,
        cluster: &'a [NodeAddress],
        log: Option<&'a Path>,
    ) -> Result<Vec<StepContext<'a>>, String> {
        let instance = |node: &'a NodeAddress| {
            let scope = &self.last_start(&node.name)?.scope;
            let probe = step.condition.render(&self.templates, scope).map_err(|error| error.to_string())?;
            Ok(StepContext {
                probe,
                node: &node.name,
                dir: &self.base_dir,
                log,
                secrets: self.secrets(scope),
                notices: &self.notices,
            })
        };
        cluster.iter().filter(|node| step.applies_to(node, cluster)).map(instance).collect()
    }

    fn secrets(&self, scope: &Scope) -> Vec<String> {
        let secret = self.definition.options.iter().filter(|option| option.secret);
        secret.filter_map(|option| scope.option(&option.name)).filter(|value| !value.is_empty()).collect()
    }

    /// Lets a built-in protocol create what its clients need. Only one node may be able to, so all are tried.
    async fn prepare(&self, cluster: &[NodeAddress]) -> Result<(), String> {
        let (deadline, mut reasons) = (Instant::now() + PREPARE_WITHIN, BTreeMap::new());
        for node in cluster.iter().cycle() {
            let started = self.last_start(&node.name)?;
            let Transport::Store(protocol) = &started.transport else { break };
            let reason = match timeout_at(deadline, protocol.prepare(&started.address)).await {
                Ok(Ok(())) => break,
                Ok(Err(error)) => error.reason,
                Err(_) => "no response".to_owned(),
            };
            reasons.insert(&node.name, format!("{}: {reason}", node.name));
            if Instant::now() + PREPARE_PAUSE >= deadline {
                return Err(format!(
                    "the client could not create its tables or queues within {} s ({}); check [client], or let a `setup` step in [cluster] wait longer",
                    PREPARE_WITHIN.as_secs(),
                    reasons.into_values().collect::<Vec<_>>().join("; ")
                ));
            }
            sleep(PREPARE_PAUSE).await;
        }
        Ok(())
    }

    /// Asks a node's `ready` condition, unless it has held since the last start.
    pub(super) async fn ask_ready(&self, started: &super::Started) -> Result<(), String> {
        let Some(ready) = started.ready.as_ref().filter(|_| !started.was_ready.load(Relaxed)) else {
            return Ok(());
        };
        let secrets = self.secrets(&started.scope);
        match ready.attempt(started.log.lock().await.as_mut(), &self.base_dir, &secrets).await {
            Ok(attempt) => attempt.outcome?,
            Err(reason) => {
                let reason = format!("the `ready` command: {reason}");
                // At a restart, the command has worked before.
                if self.bootstrap.load(Relaxed) {
                    let _ = self.defect.set(reason.clone());
                }
                return Err(reason);
            }
        }
        started.was_ready.store(true, Relaxed);
        Ok(())
    }
}

#[async_trait]
impl Formation for FileTarget {
    fn order(&self) -> StartOrder {
        self.definition.cluster.order
    }

    fn set_bootstrap(&self, bootstrap: bool) {
        self.bootstrap.store(bootstrap, Relaxed);
    }

    async fn is_up(&self, node: &NodeAddress) -> Result<(), String> {
        // Nothing waits for this state, and the status probe that follows includes it.
        let Definition { cluster, client, .. } = &self.definition;
        if self.order() == StartOrder::Together
            && cluster.steps().next().is_none()
            && client.setup_fields().is_none()
        {
            return Ok(());
        }
        let started = self.last_start(&node.name)?;
        match started.ready {
            Some(_) => self.ask_ready(&started).await,
            None => ReadyProbe::Tcp(started.address.clone()).ask(None, &self.base_dir).await,
        }
    }

    async fn set_up(&self, cluster: &[NodeAddress], log: Option<&Path>) -> Result<(), String> {
        for step in &self.definition.cluster.setup {
            // Most systems accept only one change of their members at a time.
            for instance in self.instances(step, cluster, log)? {
                step.run(&instance).await?;
            }
        }
        self.prepare(cluster).await
    }

    async fn await_barrier(&self, cluster: &[NodeAddress], log: Option<&Path>) -> Result<(), String> {
        let Some(step) = &self.definition.cluster.barrier else { return Ok(()) };
        let mut instances = self.instances(step, cluster, log)?;
        instances.dedup_by(|one, other| one.probe == other.probe);
        try_join_all(instances.iter().map(|instance| step.run(instance))).await.map(drop)
    }

    fn take_notices(&self) -> Vec<String> {
        std::mem::take(&mut self.notices.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn keep(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<Option<Keep>, String> {
        let keep = self.definition.cluster.keep.as_ref().map(|keep| keep.render(self, cluster, options));
        keep.transpose().map_err(|error| error.to_string())
    }
}
