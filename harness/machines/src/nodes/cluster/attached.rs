//! The start of a test on containers or pods, which their platform has started.

mod progress;

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::try_join_all;
use serde::de::DeserializeOwned;
use targets::internal::attached::{Activity, Attachment, Inside, Invocation, Starting, Unready};
use tokio::time::sleep;

use super::deploy::apart;
use super::{Cluster, ClusterError, DeployEvent, DeployOptions, NodeHandle, futures_all};
use crate::nodes::node::{Answer, MemberTask, Task};
use progress::{Progress, START_LIMIT};

const SEARCH_INTERVAL: Duration = Duration::from_millis(200);
/// With any limit above zero, a member gets the time that its health check needs.
const LAST_CHANCE: Duration = Duration::from_millis(1);

impl Cluster {
    pub(super) async fn adopt(
        &self,
        target: &dyn Attachment,
        options: &DeployOptions,
    ) -> Result<(), ClusterError> {
        let mut progress = Progress::new();
        self.await_members(&mut progress).await?;
        progress.begin_stage();
        let warnings = loop {
            let activities = self.observe(&mut progress).await?;
            let quiet = progress.quiet();
            let start = Starting { cluster: &self.addresses, activities: &activities, quiet, inside: self };
            let found = target.find_servers(&start, &self.options).await;
            // A container that has exited explains any failure.
            self.await_members(&mut progress).await?;
            match found {
                Ok(warnings) => break warnings,
                Err(Unready::NotYet(reason)) if quiet < progress::QUIET_LIMIT => {
                    progress.announce(options, "the servers", &reason);
                    sleep(SEARCH_INTERVAL).await;
                }
                Err(Unready::NotYet(reason) | Unready::Never(reason)) => return Err(apart(reason)),
                Err(Unready::Refused(reason)) => return Err(ClusterError::Unusable { reason }),
            }
        };
        for warning in warnings {
            (options.report)(DeployEvent::Warning(warning));
        }
        self.await_answers(options).await?;
        self.await_primary().await?;
        try_join_all(
            self.nodes.iter().map(|handle| handle.node.perform(Task::Member(MemberTask::BeginTest))),
        )
        .await?;
        Ok(())
    }

    /// Returns the activity of each node, and notes what is new in it and in the logs.
    async fn observe(&self, progress: &mut Progress) -> Result<Vec<Option<Activity>>, ClusterError> {
        let activities = try_join_all(self.nodes.iter().map(NodeHandle::activity)).await?;
        for (handle, activity) in self.nodes.iter().zip(&activities) {
            progress.note(&handle.address.name, &handle.log, activity.as_ref());
        }
        Ok(activities)
    }

    async fn await_members(&self, progress: &mut Progress) -> Result<(), ClusterError> {
        let all_within = async |limit| {
            let ready = self.nodes.iter().map(async |handle| match handle.await_member(limit).await {
                Some(problem) => Err(handle.with_log(problem).await),
                None => Ok(()),
            });
            try_join_all(ready).await.map(drop)
        };
        let stalled = async {
            while progress.quiet() < progress::QUIET_LIMIT {
                sleep(SEARCH_INTERVAL).await;
                self.observe(progress).await?;
            }
            Ok::<_, ClusterError>(())
        };
        tokio::select! {
            biased;
            ready = all_within(START_LIMIT) => return Ok(ready?),
            stalled = stalled => stalled?,
        }
        Ok(all_within(LAST_CHANCE).await?)
    }

    /// A container may exit and be restarted until those that it needs are up.
    async fn await_answers(&self, options: &DeployOptions) -> Result<(), ClusterError> {
        let mut progress = Progress::new();
        for handle in &self.nodes {
            while let Err(reason) = self.target.status(&handle.address).await {
                self.await_members(&mut progress).await?;
                if let Some(reason) = self.target.lifecycle().misconfigured() {
                    return Err(handle.error(reason).into());
                }
                self.observe(&mut progress).await?;
                let reason = format!("{reason}{}", handle.open_ports().await);
                progress.announce(options, &handle.address.name, &reason);
                if progress.quiet() >= progress::QUIET_LIMIT {
                    let seconds = progress.waited().as_secs();
                    return Err(handle
                        .with_log(format!("did not answer within {seconds} s ({reason})"))
                        .await
                        .into());
                }
                sleep(SEARCH_INTERVAL).await;
            }
        }
        Ok(())
    }

    async fn read<T: DeserializeOwned>(&self, node: &str, task: Task) -> Option<T> {
        let Answer::Done(value) = self.handle(node).ok()?.node.perform(task).await.ok()? else { return None };
        serde_json::from_value(value).ok()
    }

    /// Returns the setup steps that ran during the test. One with an unusual name is known only by its end.
    #[doc(hidden)]
    pub async fn late_steps(&self) -> Vec<String> {
        let Some(target) = self.target.capabilities().attachment else { return Vec::new() };
        let mut steps = Vec::new();
        for (name, handle) in self.names.iter().zip(&self.nodes) {
            let finished = handle.node.perform(Task::Member(MemberTask::FinishedLate)).await;
            if matches!(finished, Ok(Answer::Done(_))) || target.unfinished_steps().contains(name) {
                steps.push(name.clone());
            }
        }
        steps
    }

    /// Returns the bytes of memory that each container with such a limit may use, by its node.
    #[doc(hidden)]
    pub async fn memory_limits(&self) -> BTreeMap<String, u64> {
        let mut limits = BTreeMap::new();
        if self.target.capabilities().attachment.is_none() {
            return limits;
        }
        for (name, handle) in self.names.iter().zip(&self.nodes) {
            if let Ok(Answer::Done(limit)) = handle.node.perform(Task::Member(MemberTask::MemoryLimit)).await
            {
                limits.extend(limit.as_u64().map(|bytes| (name.clone(), bytes)));
            }
        }
        limits
    }

    /// Asks what the members run. Their commands can have secrets.
    #[doc(hidden)]
    pub async fn deployment(&self) -> model::deployment::Deployment {
        let asked = self.nodes.iter().map(|handle| handle.node.perform(Task::Member(MemberTask::Describe)));
        let mut all = model::deployment::Deployment::default();
        for answer in futures_all(asked).await {
            if let Ok(Answer::Done(one)) = answer {
                all.merge(serde_json::from_value(one).unwrap_or_default());
            }
        }
        all
    }

    /// Waits for the restarts that the platform delays. Returns whether it has delayed any in the last `since`.
    #[doc(hidden)]
    pub async fn await_delayed_starts(&self, since: Duration) -> bool {
        if self.target.capabilities().attachment.is_none() {
            return false;
        }
        let task = MemberTask::AwaitDelayedStart { since_ms: since.as_millis() as u64 };
        let answers =
            futures_all(self.nodes.iter().map(|handle| handle.node.perform(Task::Member(task)))).await;
        answers.iter().any(|answer| matches!(answer, Ok(Answer::Done(_))))
    }

    /// Waits until the platform calls every member ready. At `limit`, describes the first that is not.
    #[doc(hidden)]
    pub async fn unready_member(&self, limit: Duration) -> Option<String> {
        self.target.capabilities().attachment?;
        let problems = futures_all(self.nodes.iter().map(|handle| handle.await_member(limit))).await;
        self.names.iter().zip(problems).find_map(|(name, problem)| Some(format!("{name} {}", problem?)))
    }
}

#[async_trait]
impl Inside for Cluster {
    async fn invocation(&self, node: &str) -> Invocation {
        self.read(node, Task::Member(MemberTask::Invocation)).await.unwrap_or_default()
    }

    async fn file(&self, node: &str, path: &str) -> Option<String> {
        self.read(node, Task::ReadFile(path.to_owned())).await
    }
}

impl NodeHandle {
    /// The problem completes "the server …".
    async fn await_member(&self, limit: Duration) -> Option<String> {
        let task = MemberTask::AwaitReady { within_ms: limit.as_millis() as u64 };
        match self.node.perform(Task::Member(task)).await {
            Ok(Answer::Done(_)) => None,
            Ok(Answer::Nothing(problem) | Answer::Cannot(problem)) => Some(problem),
            Err(error) => Some(format!("cannot be inspected ({})", error.reason)),
        }
    }

    /// Returns the words to add to a failure to connect, since a wrong port is its usual cause.
    async fn open_ports(&self) -> String {
        let ports = self.activity().await.ok().flatten().unwrap_or_default().listening;
        let ports = Vec::from_iter(ports.iter().map(u16::to_string));
        if ports.is_empty() { String::new() } else { format!("; it listens on port {}", ports.join(", ")) }
    }

    async fn activity(&self) -> Result<Option<Activity>, ClusterError> {
        Ok(match self.node.perform(Task::Member(MemberTask::Activity)).await? {
            Answer::Done(activity) => serde_json::from_value(activity).ok(),
            Answer::Nothing(_) | Answer::Cannot(_) => None,
        })
    }
}
