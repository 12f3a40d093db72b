//! Connects the deployment of a cluster to the output and the records of a run.

use std::sync::Arc;
use std::time::Instant;

use machines::nodes::Cluster;
use machines::nodes::cluster::{DeployEvent, DeployOptions};
use results::internal::LateStepsEvent;
use results::nemesis::events::WarningEvent;
use results::text::visible;

use crate::engine::plan::Plan;
use crate::engine::progress::Progress;
use crate::faults::runner::expected_crashes::ExpectedCrashes;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;

const SETUP_LOG: &str = "setup.log";

pub(crate) fn options(
    plan: &Plan,
    recorder: &Arc<Recorder>,
    progress: &Progress,
    crashes: &Arc<ExpectedCrashes>,
) -> DeployOptions {
    let (log, began, print) = (recorder.beside(SETUP_LOG), Instant::now(), progress.printer());
    let (keeping, recorder, crashes) = (Arc::clone(&plan.keeping), Arc::clone(recorder), Arc::clone(crashes));
    let report = move |event| {
        let seconds = began.elapsed().as_secs_f64();
        let line = match event {
            DeployEvent::Tentative(is_tentative) => return crashes.ignore_all(is_tentative),
            DeployEvent::Notice(line) => line,
            DeployEvent::Warning(text) => {
                record_event(&recorder, &WarningEvent::new(&text));
                format!("warning: {text}")
            }
            DeployEvent::Restored(dir) => {
                keeping.outcome.get_or_init(|| "restored");
                format!(
                    "started in {seconds:.1} s from the kept cluster in {}; --fresh sets up a new one",
                    dir.display()
                )
            }
            DeployEvent::Stored(dir) => {
                keeping.outcome.get_or_init(|| "stored");
                format!(
                    "set up the cluster in {seconds:.1} s and kept it for later runs in {}",
                    dir.display()
                )
            }
        };
        print(&visible(&line));
    };
    DeployOptions { fresh: plan.keeping.fresh, log: Some(log), report: Box::new(report) }
}

/// Records the setup steps that ran during the test, because the check cannot blame the system for what they changed.
pub(super) async fn note_late_steps(cluster: &Cluster, recorder: &Recorder, progress: &Progress) {
    let nodes = cluster.late_steps().await;
    if nodes.is_empty() {
        return;
    }
    let warning = format!(
        "the setup step {} ran during the test, so a violation would be `unknown`; let a service wait for it with \
         `condition: service_completed_successfully`",
        nodes.join(", ")
    );
    progress.warn(recorder, &warning);
    record_event(recorder, &LateStepsEvent { nodes });
}
