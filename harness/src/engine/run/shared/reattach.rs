//! Reaches the containers or pods of a run again after its process has died.

use std::sync::Arc;
use std::time::Duration;

use machines::backend::attached::{self, Needs, Options, Source};
use machines::nodes::cluster::DeployOptions;
use machines::nodes::{Cluster, OnCrash};
use tokio::runtime::Builder;

use crate::engine::plan::Plan;

/// The agents of the dead run hold the members until they end, and killed containers must start again.
const PAUSE: Duration = Duration::from_secs(2);
/// An agent in a pod may end only with its lease, and Kubernetes keeps a record of each attempt.
const PAUSE_FOR_PODS: Duration = Duration::from_secs(6);
/// The sum of all pauses.
const PATIENCE: Duration = Duration::from_secs(24);

type AnyError = Box<dyn std::error::Error>;

/// Performs `work` while the clients of the plan's target can reach their servers. It injects no fault.
pub(super) fn with_servers<T>(
    plan: &Plan,
    options: &Options,
    work: impl AsyncFn() -> Result<T, String>,
) -> Result<T, AnyError> {
    let mut failure = None;
    let pause = if matches!(options.source, Source::Pods(_)) { PAUSE_FOR_PODS } else { PAUSE };
    for _ in 0..PATIENCE.as_secs() / pause.as_secs() {
        std::thread::sleep(pause);
        match attempt(plan, options, &work) {
            Ok(done) => return Ok(done),
            Err(error) => failure = Some(error),
        }
    }
    Err(failure.unwrap_or_else(|| "no attempt was made".into()))
}

fn attempt<T>(
    plan: &Plan,
    options: &Options,
    work: &impl AsyncFn() -> Result<T, String>,
) -> Result<T, AnyError> {
    let prepared = Options { needs: Needs::default(), ..options.clone() }.prepare()?;
    let logs = machines::temporary::directory()?;
    let nodes = Vec::from_iter(plan.nodes.iter().map(|node| (node.clone(), logs.path().join(node))));
    nodes.iter().try_for_each(|(_, dir)| std::fs::create_dir(dir))?;
    let on_crash: OnCrash = Arc::new(|_, _, _| {});
    Builder::new_current_thread().enable_all().build()?.block_on(async {
        let environment = attached::create(prepared, &nodes, &on_crash).await?;
        let cluster = Cluster::of_adapter(Arc::clone(&plan.target), plan.options.clone(), environment.seats);
        let deploy = DeployOptions { fresh: false, log: None, report: Box::new(|_| {}) };
        let done = match cluster.deploy_with(&deploy).await {
            Ok(_) => work().await,
            Err(error) => Err(error.to_string()),
        };
        let _ = environment.keeper.close().await;
        Ok(done?)
    })
}
