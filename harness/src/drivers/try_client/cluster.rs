//! The cluster of `try`. It comes from the backend of a run, but has no load, no schedule and no history.

use std::cell::Cell;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use machines::backend::Environment;
use machines::interrupt::Interrupt;
use machines::nodes::cluster::{DeployEvent, DeployOptions};
use machines::nodes::{Cluster, ClusterError, OnCrash};
use machines::output;
use results::text::visible;
use tokio::task::LocalSet;

use super::report::Report;
use crate::engine::backend::PreparedBackend;
use crate::engine::plan::Plan;
use crate::engine::secrets::custody::Custody;

/// Starts the cluster of the first plan with its logs in `dir`, tests the clients, and removes the cluster.
pub(crate) fn test_clients(
    backend: PreparedBackend,
    plans: &[Plan],
    dir: &Path,
    report: &mut Report,
) -> Result<(), Box<dyn std::error::Error>> {
    let (plan, interrupt) = (&plans[0], Interrupt::default());
    interrupt.listen(|| output::err("interrupted: stopping the cluster"))?;
    let nodes: Vec<_> = plan.nodes.iter().map(|name| (name.clone(), dir.join(name))).collect();
    nodes.iter().try_for_each(|(_, dir)| fs::create_dir(dir))?;
    let custody = Custody::begin(dir, Path::new("."), plan.known_secrets(), &plan.precautions)?;
    report.print(&format!(
        "stormglass: starting {} on {}",
        visible(plan.target.name()),
        plan.nodes.join(", ")
    ));
    let runtime = backend.runtime()?;
    let target = Arc::clone(&plan.target);
    let on_crash: OnCrash = Arc::new(move |node, end, _| {
        // A part with a restart policy may exit when the trial stops what it depends on.
        if target.restart_policies(node).is_empty() {
            output::note(&format!("warning: the server of {node} ended ({})", end.status()));
        }
    });
    let (Environment { seats, links, keeper, .. }, _) = backend.create(
        (&plan.keeping, plan.target.roles()),
        &nodes,
        &on_crash,
        &runtime,
        &interrupt,
        std::time::Instant::now(),
    )?;
    let cluster = Arc::new(Cluster::of_adapter(Arc::clone(&plan.target), plan.options.clone(), seats));
    let on_event = |event| match event {
        DeployEvent::Notice(line) => output::note(&visible(&line)),
        DeployEvent::Warning(text) => output::note(&format!("warning: {}", visible(&text))),
        DeployEvent::Restored(_) => output::err("started from the kept cluster; --fresh sets up a new one"),
        _ => {}
    };
    let deploy = DeployOptions {
        fresh: plan.keeping.fresh,
        log: Some(dir.join("setup.log")),
        report: Box::new(on_event),
    };
    let is_unusable = Cell::new(false);
    let tried = interrupt.or(async {
        cluster
            .deploy_with(&deploy)
            .await
            .inspect_err(|error| is_unusable.set(matches!(error, ClusterError::Unusable { .. })))
            .map_err(|error| format!("deploying {} failed: {error}", plan.target.name()))?;
        report.secrets = plan.secrets();
        super::try_clients(plans, &cluster, &links, dir, report).await.map_err(|error| error.to_string())?;
        super::try_membership(&cluster, report).await;
        Ok::<_, String>(())
    });
    let tried = LocalSet::new().block_on(&runtime, tried);
    runtime.block_on(cluster.teardown());
    let closed = runtime.block_on(keeper.close());
    custody.end()?;
    let secrets = plan.secrets();
    match tried.and(closed.map_err(Into::into)).map_err(|error| secrets.mask_error(error)) {
        // Masking keeps only the text of an error.
        Err(error) if is_unusable.get() => Err(ClusterError::Unusable { reason: error.to_string() }.into()),
        other => other,
    }
}
