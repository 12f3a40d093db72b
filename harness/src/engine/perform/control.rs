//! Repeats the operations of a run on a fresh system without faults, if only the reads of its list have failed.
//!
//! That run is a child process, because it needs a sandbox of its own. Only its counts are kept.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use checkers::History;
use machines::interrupt::Interrupt;
use results::internal::FailingList;
use results::nemesis::NemesisLog;
use results::store::RunDir;
use results::store::file::LATEST;

use super::storage::AnyError;
use crate::engine::flags::{RunArgs, rerun};
use crate::engine::patience::TERMS_VARIABLE;
use crate::engine::plan::Plan;
use crate::engine::progress::Progress;
use crate::engine::run::context::SUITE_VARIABLE;
use crate::faults::runner::{MAX_EXTENSION, record_event};
use crate::recorder::Recorder;

const NO_FAULTS: &str = "none";
const SHORTEST: Duration = Duration::from_secs(1);
/// The time that the run has beside its load.
const OVERHEAD: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Records the outcome, if the run needs the experiment. The run's own cluster must be gone.
pub(super) fn record(plan: &Plan, recorder: &Recorder, progress: &Progress, interrupt: &Interrupt) {
    // Reading the history takes time, which a healthy run need not spend.
    let has_broken_part = recorder.ledger(|ledger| ledger.has_broken_part(0)) == Some(true);
    if !has_broken_part || plan.backend.kind().has_virtual_time() || interrupt.is_raised() {
        return;
    }
    let Some(history) = recorder.history() else { return };
    let Some(list) = FailingList::of(&history, &NemesisLog::of(&history)) else { return };
    let mut control = None;
    let is_fresh = !plan.backend.kind().capabilities().is_shared() && plan.driven.is_none();
    if is_fresh && (plan.schedule.steps.is_empty() || plan.args.faults.as_deref() == Some(NO_FAULTS)) {
        // A run without faults is its own control. That also keeps a control from starting another.
        control = Some(history);
    } else if is_fresh {
        progress.println(&format!(
            "only the reads of a list fail; repeating {} operations on a fresh system without faults",
            list.operations
        ));
        match perform(&without_faults(&plan.args, &list), &recorder.beside(""), interrupt) {
            Ok(history) => control = history,
            Err(error) => progress.warn(recorder, &format!("the run without faults failed: {error}")),
        }
    }
    if control.is_some() || list.may_be_too_long {
        record_event(recorder, &list.compare(control.as_ref()));
    }
}

fn without_faults(args: &RunArgs, list: &FailingList) -> RunArgs {
    RunArgs {
        faults: Some(NO_FAULTS.to_owned()),
        profile: None,
        max_faults: None,
        when: None,
        schedule: None,
        replayed: None,
        grudge: Vec::new(),
        at_elections: false,
        fault_interval: Duration::ZERO,
        require_faults: false,
        limits: Default::default(),
        keep_going: true,
        // The load goes on past its time limit until it has the operations, but only for so long.
        time_limit: Duration::from_secs(list.took.saturating_sub(MAX_EXTENSION / 2).as_secs()).max(SHORTEST),
        // A few may fail, and some reads must follow.
        min_operations: Some(list.operations + list.operations / 10),
        recovery_limit: SHORTEST,
        ..args.clone()
    }
}

fn perform(args: &RunArgs, dir: &Path, interrupt: &Interrupt) -> Result<Option<History>, AnyError> {
    let out = tempfile::Builder::new().prefix("control-").tempdir_in(dir)?;
    let words = rerun::arguments(&RunArgs { out: out.path().to_owned(), ..args.clone() });
    let mut child = Command::new(rerun::THIS_PROGRAM)
        .arg0(rerun::program())
        .arg("run")
        .args(words)
        .args(args.containers.yes.then_some("--yes"))
        .env_remove(TERMS_VARIABLE)
        .env_remove(SUITE_VARIABLE)
        .env_remove("GITHUB_STEP_SUMMARY")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let deadline = Instant::now() + args.time_limit + OVERHEAD;
    while child.try_wait()?.is_none() {
        if interrupt.is_raised() || Instant::now() >= deadline {
            child.kill()?;
            child.wait()?;
            return Ok(None);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(RunDir::open(&out.path().join(LATEST))?.read_history()?.map(|(history, _)| history))
}
