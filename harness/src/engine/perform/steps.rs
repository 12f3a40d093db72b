//! The steps from a plan to a verdict.

use std::sync::Arc;

use checkers::History;
use machines::backend::TeardownError;
use machines::backend::attached::AttachError;
use machines::backend::endpoints::with_proxy;
use machines::exit::Exit;
use machines::interrupt::{Interrupt, Interrupted};
use machines::nodes::ClusterError;
use results::compose::RunError;
use results::internal::{EarlyEnd, WithCause};
use results::nemesis::events::{HarnessFailureEvent, StrictString};
use serving::simulator::Trace;
use tokio::runtime::Runtime;

use super::storage::{AnyError, Storage};
use crate::engine::backend::{Backend, PreparedBackend};
use crate::engine::check::{CheckInput, CheckOutput, check_history_with};
use crate::engine::patience::{Controls, Patience};
use crate::engine::plan::Plan;
use crate::engine::run::execute::{ExecuteError, crash_recorder, execute};
use crate::faults::runner::expected_crashes::ExpectedCrashes;
use crate::faults::runner::record_event;
use crate::recorder::RecorderError;

/// A run that has been checked.
pub(crate) struct Performed {
    pub(crate) history: Arc<History>,
    pub(crate) checked: CheckOutput,
    /// Empty for a real run.
    pub(crate) trace: Trace,
    /// What could not be fetched or removed afterwards. It does not change the verdict.
    pub(super) cleanup: Result<(), TeardownError>,
    /// Dropping the runtime waits for its blocking tasks, so it is kept until the results are stored.
    _runtime: Runtime,
}

/// Refuses a run that lacks its faults, and sets up the backend. Call it before the program starts a second thread.
///
/// # Errors
/// Fails if the backend cannot be set up, if the run cannot do without a fault that is unavailable, or if
/// `require_faults` is set and a host lacks a fault.
pub(crate) fn prepare(plan: &mut Plan, require_faults: bool) -> Result<PreparedBackend, (Exit, AnyError)> {
    let missing = plan.backend.missing(&plan.fault_classes).map_err(|error| (Exit::HarnessFailure, error))?;
    plan.add_unavailable_faults(missing, require_faults).map_err(|error| (Exit::BadInput, error.into()))?;
    if let Some(reason) = &plan.refusal {
        return Err((Exit::BadInput, reason.as_str().into()));
    }
    if let Backend::Attached(options) = &mut plan.backend {
        options.check().map_err(AnyError::from).map_err(|error| (exit_after(&error), error))?;
    }
    plan.keeping.prepare(plan.target.as_ref(), &plan.options);
    plan.take_precautions().map_err(|error| {
        (
            Exit::HarnessFailure,
            format!("cannot start the process that masks the files of a killed run: {error}").into(),
        )
    })?;
    let backend = plan.backend.prepare(&plan.out).map_err(|error| (Exit::HarnessFailure, error))?;
    plan.precautions.is_in_sandbox = matches!(backend, PreparedBackend::Sandbox(..));
    Ok(backend)
}

/// Creates the nodes, takes the run through its phases, and checks the history.
///
/// # Errors
/// Fails if a program of the user cannot run, or if there is no history to check. Other failures of the harness
/// are part of the results.
pub(super) fn perform(
    plan: &Plan,
    backend: PreparedBackend,
    storage: &mut dyn Storage,
) -> Result<Performed, AnyError> {
    let runtime = backend.runtime()?;
    // The recorder takes its time from the runtime that is entered when it starts.
    let virtual_time = plan.backend.kind().has_virtual_time().then(|| runtime.enter());
    let recorder = storage.start_recorder(plan)?;
    let known = Arc::new(plan.known_secrets());
    recorder.mask_with(Box::new({
        let known = Arc::clone(&known);
        move |event| known.now().mask_event(event)
    }));
    let crashes = Arc::new(ExpectedCrashes::default());
    let (sandbox, on_crash) = (backend.record(), crash_recorder(&recorder, &crashes));
    let (progress, interrupt) = (storage.progress(), storage.interrupt());

    // `storage.end` and the check must also run after a failure, so errors are kept as values from here on.
    let nodes: Result<Vec<_>, AnyError> =
        plan.nodes.iter().map(|name| Ok((name.clone(), storage.node_dir(name)?))).collect();
    if plan.backend.kind().capabilities().is_attached() {
        progress.phase("containers");
    }
    let created = nodes.and_then(|nodes| {
        backend.create(
            (&plan.keeping, plan.target.roles()),
            &nodes,
            &on_crash,
            &runtime,
            interrupt,
            recorder.began(),
        )
    });
    let (environment, simulation) = match created {
        Ok((environment, simulation)) => (Ok(with_proxy(environment, plan.create_proxy())), simulation),
        Err(error) => (Err(error), None),
    };
    let network = environment.as_ref().map_or("", |environment| &environment.description);
    let mut record = storage.describe(plan, network, &sandbox);

    // The plan is stored even if the nodes could not be created.
    let mut cleanup = Ok(());
    let ran = storage.begin(plan, &record, simulation.as_ref()).and_then(|()| {
        let controls = Controls { interrupt, patience: Arc::new(Patience::new(storage.terms())) };
        let ran;
        (ran, cleanup) = execute(plan, environment?, &runtime, &recorder, crashes, progress, controls);
        ran.map_err(AnyError::from)
    });
    if ran.is_ok() {
        super::control::record(plan, &recorder, progress, interrupt);
    }
    let trace = simulation.as_ref().map(|simulation| simulation.finish(&recorder));
    storage.end(plan, &mut record, &recorder, simulation.as_ref().zip(trace.as_ref()))?;
    drop(simulation);
    // Any other error is a consequence of the defect.
    let defect = trace.as_ref().and_then(|trace| trace.defect.clone());
    let ran = defect.map_or(ran, |defect| Err(ExecuteError::SimulatedProgram(defect).into()));
    if let Some(error) = ran.as_ref().err().filter(|error| !error.is::<Interrupted>()) {
        let event = HarnessFailureEvent { reason: Some(StrictString(error.to_string())) };
        let cause = error.downcast_ref().map_or(EarlyEnd::Harness, ExecuteError::cause);
        record_event(&recorder, &WithCause { event, cause });
    }
    let closed = recorder.close();
    drop(virtual_time);
    let secrets = known.all();
    // Masking an error loses its type.
    let is_bad_input = ran.as_ref().is_err_and(|error| exit_after(error) == Exit::BadInput);
    let ran = storage.mask(&secrets).and(ran).map_err(|error| match secrets.mask_error(error) {
        error if is_bad_input && exit_after(&error) != Exit::BadInput => {
            AttachError::Refused(error.to_string()).into()
        }
        error => error,
    });

    // Bad input gives no results. Any other failure is reported with the verdict on the history so far.
    let run_error = match ran {
        Err(error) if exit_after(&error) == Exit::BadInput && cleanup.is_ok() => return Err(error),
        ran => trouble(ran, closed, storage.interrupt()),
    };
    if let RunError::Failed(reason) = &run_error {
        tracing::error!(reason, "the run ended early");
    }
    storage.progress().phase("checking");
    let history = Arc::new(storage.history(&recorder)?);
    let mut options = storage.check_options(plan);
    options.shared = Some(Arc::clone(&history));
    options.initial = plan.initial.clone();
    let plan_json = record.to_json();
    let input =
        CheckInput::of_run(&history, plan.checkers(&plan_json), plan.check_limit, plan_json, run_error);
    let checked = check_history_with(&options, input);
    Ok(Performed { history, checked, trace: trace.unwrap_or_default(), cleanup, _runtime: runtime })
}

/// Returns the exit code for this error of a run.
pub(crate) fn exit_after(error: &AnyError) -> Exit {
    if let Some(AttachError::Refused(_)) = error.downcast_ref() {
        return Exit::BadInput;
    }
    match error.downcast_ref() {
        Some(ExecuteError::Program(_) | ExecuteError::Workload(_) | ExecuteError::Unsupported(_)) => {
            Exit::BadInput
        }
        Some(ExecuteError::Deploy { source, .. }) if matches!(**source, ClusterError::Unusable { .. }) => {
            Exit::BadInput
        }
        _ => Exit::HarnessFailure,
    }
}

fn trouble(ran: Result<(), AnyError>, closed: Result<(), RecorderError>, interrupt: &Interrupt) -> RunError {
    match (ran, closed) {
        (Err(error), _) if error.is::<Interrupted>() => RunError::Interrupted,
        (Err(error), _) => RunError::Failed(error.to_string()),
        (Ok(()), Err(error)) => RunError::Failed(error.to_string()),
        (Ok(()), Ok(())) if interrupt.is_raised() => RunError::Interrupted,
        (Ok(()), Ok(())) => RunError::None,
    }
}
