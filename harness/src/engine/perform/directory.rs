//! A run with its own directory, log, progress display and result files.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use checkers::History;
use machines::exit::Exit;
use machines::interrupt::Interrupt;
use machines::output::{self, display_path};
use results::compose::RunError;
use results::internal::StoredPlan;
use results::overview::Overview;
use results::run_results::RunResults;
use results::store::{RunDir, RunName};
use results::text::visible;
use serde_json::Value as Json;
use serving::simulator::Trace;
use targets::adapter::Basis;
use tracing::subscriber::DefaultGuard;

use super::steps::perform;
use super::storage::{AnyError, Storage};
use crate::engine::backend::PreparedBackend;
use crate::engine::backend::simulated::{self, Simulation};
use crate::engine::check::Options;
use crate::engine::check::server_output::ServerOutput;
use crate::engine::flags::rerun::program;
use crate::engine::flags::shell::shell_words;
use crate::engine::inputs;
use crate::engine::metrics::Exporter;
use crate::engine::plan::Plan;
use crate::engine::progress::{Progress, Verbosity};
use crate::engine::result_files::write_results;
use crate::engine::run::context;
use crate::engine::run::shared::journal::KeyRemover;
use crate::engine::run::stop::StopWatcher;
use crate::engine::secrets::Secrets;
use crate::engine::secrets::custody::Custody;
use crate::faults::runner::KEPT_DATA;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;
use machines::nodes::local::DATA;

/// The message for the first Ctrl-C.
const INTERRUPTED: &str =
    "interrupted: healing faults and checking the history; press Ctrl-C again to exit without checking";

/// Whether a run has the process to itself, with its signals and its terminal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Command { is_quiet: bool, is_verbose: bool },
    PartOfSearch,
}

/// A run whose results are in its directory.
pub(crate) struct Stored {
    pub(crate) dir: RunDir,
    pub(crate) results: RunResults,
    pub(crate) overview: Overview,
    pub(crate) history: Arc<History>,
}

/// Performs a run in a new directory under the plan's `out`, and writes its results there.
pub(crate) fn perform_stored(
    plan: &Plan,
    backend: PreparedBackend,
    role: Role,
    metrics: &mut Exporter,
) -> Result<Stored, AnyError> {
    let name = RunName {
        target: plan.target.name(),
        workload: plan.workload.name(),
        seed: plan.seed,
        began: SystemTime::now(),
    };
    let dir = RunDir::create_unlinked(&plan.out, name)?;
    // The run of a test is kept only if it fails.
    if plan.driven.is_none() {
        dir.link_as_latest()?;
    }
    let _log = start_log(&dir, role)?;
    let key_remover = KeyRemover::start(plan, &backend, &dir)
        .map_err(|error| format!("cannot prepare the removal of the run's keys: {error}"))?;
    let mut custody = take_custody(plan, &dir)?;
    let is_shown = matches!(role, Role::Command { is_quiet: false, .. });
    let mut progress = Progress::start(if is_shown { Verbosity::Normal } else { Verbosity::Quiet });
    let interrupt = Interrupt::default();
    let check = shell_words(&[program(), "check".to_owned(), display_path(dir.path())]);
    interrupt.before_exit(progress.deferred_stop(format!(
        "stopped without a verdict; the history is kept. To check it, run `{}`",
        visible(&check)
    )));
    let _stop = StopWatcher::start(dir.path(), &interrupt, &progress)?;
    if role != Role::PartOfSearch {
        interrupt.listen(progress.deferred_println(INTERRUPTED))?;
    }
    if let Some(driven) = &plan.driven {
        driven.link.listen(&interrupt)?;
    }
    announce(plan, &progress);

    let mut run = perform(
        plan,
        backend,
        &mut Directory {
            dir: &dir,
            progress: &progress,
            interrupt: &interrupt,
            key_remover,
            custody: custody.as_mut(),
            metrics,
        },
    )?;
    // A later `check` takes the context from plan.json.
    if context::add_frequency(&mut run.checked.results, dir.path())
        && let Err(error) = dir.write_plan(&run.checked.results.plan)
    {
        tracing::warn!(%error, "cannot update the plan");
    }
    super::scripts::write(plan, &dir, &run.checked.results);
    let overview = Overview::of_stored(dir.path(), &run.checked.results, &run.history);
    metrics.set_outages(&overview);
    let results = match write_results(&dir, &run.checked, &overview, &run.history) {
        Ok(()) => run.checked.results,
        Err(error) => handle_write_error(&dir, run.checked.results, &error)?,
    };
    if results.exit_code == Exit::Valid.code() && overview.judgement().failures.is_empty() {
        discard_data(plan, &dir);
    }
    custody.map(Custody::end).transpose()?;
    progress.stop();
    // A failed cleanup does not change the verdict, but the user must act on it.
    if let Err(left) = &run.cleanup {
        output::note(&format!("warning: after the run, {left}"));
    }
    Ok(Stored { dir, results, overview, history: run.history })
}

/// Simulated nodes have no files until their run has ended.
fn take_custody(plan: &Plan, dir: &RunDir) -> Result<Option<Custody>, AnyError> {
    if plan.backend.kind().has_virtual_time() {
        return Ok(None);
    }
    plan.nodes.iter().try_for_each(|node| dir.node_dir(node).map(drop))?;
    let nodes = Path::new(results::store::file::NODES);
    Ok(Some(Custody::begin(dir.path(), nodes, plan.known_secrets(), &plan.precautions)?))
}

fn announce(plan: &Plan, progress: &Progress) {
    // Servers that have other users must be able to spare it.
    let rate = match plan.rate {
        _ if !plan.backend.kind().capabilities().is_shared() || plan.driven.is_some() => String::new(),
        0.0 => " · as many operations as the servers take".to_owned(),
        rate => format!(" · {rate} operations a second"),
    };
    progress.println(&format!(
        "stormglass: {} · {} · seed {}{rate}",
        plan.target.name(),
        plan.workload.name(),
        plan.seed
    ));
    // `valid` means less than usual if the target has lowered the guarantee.
    for (name, value) in
        plan.target.workload_defaults(plan.workload.name(), &plan.options, Basis::Configuration)
    {
        if ["isolation", "promise"].contains(&&*name) && plan.settings.contains(&format!("{name}={value}")) {
            progress
                .println(&format!("guarantee to check: {}; --opt promise selects another", visible(&value)));
        }
    }
    for message in &plan.impossible {
        progress.println(message);
    }
}

struct Directory<'a> {
    dir: &'a RunDir,
    progress: &'a Progress,
    interrupt: &'a Interrupt,
    key_remover: Option<KeyRemover>,
    custody: Option<&'a mut Custody>,
    metrics: &'a mut Exporter,
}

impl Storage for Directory<'_> {
    fn progress(&self) -> &Progress {
        self.progress
    }

    fn interrupt(&self) -> &Interrupt {
        self.interrupt
    }

    fn start_recorder(&mut self, plan: &Plan) -> Result<Arc<Recorder>, AnyError> {
        let recorder = Arc::new(Recorder::create(&self.dir.join(results::store::file::HISTORY))?);
        plan.warnings.iter().for_each(|warning| self.progress.warn(&recorder, warning));
        if !plan.backend.kind().has_virtual_time() {
            record_event(&recorder, &recorder.wall_clock());
        }
        self.metrics.follow(&recorder, plan)?;
        Ok(recorder)
    }

    fn node_dir(&self, node: &str) -> Result<PathBuf, AnyError> {
        Ok(std::path::absolute(self.dir.node_dir(node)?)?)
    }

    fn describe(&self, plan: &Plan, network: &str, sandbox: &Json) -> StoredPlan {
        StoredPlan { context: Some(context::collect()), ..plan.record(network, sandbox) }
    }

    fn begin(
        &self,
        plan: &Plan,
        record: &StoredPlan,
        simulation: Option<&Simulation>,
    ) -> Result<(), AnyError> {
        if let Some(simulation) = simulation {
            simulation.keep_journal();
        }
        self.dir.write_plan(&record.to_json())?;
        self.dir.write_schedule(&serde_json::to_value(&plan.schedule)?)?;
        if let Err(error) = inputs::keep(
            self.dir.path(),
            &plan.inputs,
            &Secrets::new(&plan.all_secrets()),
            &plan.referred,
            plan.home.clone(),
        ) {
            tracing::warn!(%error, "cannot keep copies of the input files");
        }
        Ok(())
    }

    fn end(
        &mut self,
        plan: &Plan,
        record: &mut StoredPlan,
        recorder: &Recorder,
        simulated: Option<(&Simulation, &Trace)>,
    ) -> Result<(), AnyError> {
        if let Some((simulation, trace)) = simulated {
            let summary = simulated::summary(trace);
            record.simulation = Some(summary.clone());
            simulation.write_logs(self.dir)?;
            simulation.write_journal(self.dir)?;
            self.dir.write_plan(&record.to_json())?;
            // The events have the secret options, and an error after them would skip the masking.
            if let Err(error) = Simulation::write_events(self.dir) {
                tracing::warn!(%error, "cannot keep the events for a replay");
            }
            let seconds = recorder.now() as f64 / 1e9;
            self.progress.println(&format!("simulated {seconds:.1} s; trace {}", summary.trace));
        }
        if let Some(driven) = plan.driven.as_ref().filter(|driven| driven.has_workload()) {
            // As in any run, `valid` then needs operations under these faults.
            record.faults = driven.link.notes().classes.iter().map(|class| (*class).to_owned()).collect();
            self.dir.write_plan(&record.to_json())?;
        }
        if let Some(&outcome) = plan.keeping.outcome.get() {
            record.kept_cluster = Some(outcome.to_owned());
            if let Err(error) = self.dir.write_plan(&record.to_json()) {
                tracing::warn!(%error, "cannot update the plan");
            }
        }
        if let Some(key_remover) = self.key_remover.take() {
            key_remover.stop();
        }
        Ok(())
    }

    fn mask(&mut self, secrets: &Secrets) -> Result<(), AnyError> {
        let collected = self.custody.as_mut().map_or(Ok(()), |custody| custody.collect());
        Ok(secrets.mask_record(self.dir.path()).and(collected)?)
    }

    fn history(&self, _: &Recorder) -> Result<History, AnyError> {
        let Some((history, _)) = self.dir.read_history()? else {
            let dir = self.dir.path().display();
            return Err(format!(
                "the history in {dir} was deleted during the run, so there is nothing to check"
            )
            .into());
        };
        Ok(history)
    }

    fn check_options(&mut self, plan: &Plan) -> Options {
        Options {
            server_output: ServerOutput::read(self.dir.path(), plan.log_rules.clone()),
            ..Options::default()
        }
    }
}

/// Handles a failure to write a result file. A violation is still reported; any other verdict is quoted
/// in the error.
fn handle_write_error(dir: &RunDir, results: RunResults, error: &AnyError) -> Result<RunResults, AnyError> {
    let failure = if dir.join(results::store::file::RESULTS).exists() {
        format!("results.json is complete, but other result files are missing: {error}")
    } else {
        format!("the results are lost: {error}")
    };
    if results.exit_code != Exit::Invalid.code() {
        return Err(format!("{failure}\nthe verdict was {}: {}", results.outcome(), results.reason).into());
    }
    output::lose_result(&failure);
    let RunResults { reason, checkers, coverage, recovery, .. } =
        RunResults::new(results.checkers, results.coverage, results.recovery, &RunError::Failed(failure));
    Ok(RunResults { reason, checkers, coverage, recovery, ..results })
}

/// Removes the data directories. Only a run that has failed needs them as evidence.
fn discard_data(plan: &Plan, dir: &RunDir) {
    for node in &plan.nodes {
        let Ok(node) = dir.node_dir(node) else { continue };
        let copied = plan.schedule.steps.iter().filter(|step| step.keep_data);
        for name in copied.map(|step| format!("{KEPT_DATA}{}", step.id)).chain([DATA.to_owned()]) {
            if let Err(error) = std::fs::remove_dir_all(node.join(name))
                && error.kind() != std::io::ErrorKind::NotFound
            {
                tracing::warn!(%error, "cannot remove a data directory");
            }
        }
    }
}

/// The log of a search's run ends when the result is dropped.
fn start_log(dir: &RunDir, role: Role) -> Result<Option<DefaultGuard>, AnyError> {
    use tracing_subscriber::layer::SubscriberExt;
    use tracing_subscriber::util::SubscriberInitExt;
    use tracing_subscriber::{Layer, filter::LevelFilter, fmt};
    let file = dir.create_log()?;
    let to_file = fmt::layer().with_ansi(false).with_writer(Arc::new(file)).with_filter(LevelFilter::INFO);
    let to_stderr = matches!(role, Role::Command { is_verbose: true, .. }).then(|| {
        fmt::layer()
            .with_target(false)
            .with_writer(|| output::Log)
            .log_internal_errors(false)
            .with_filter(LevelFilter::INFO)
    });
    let subscriber = tracing_subscriber::registry().with(to_file).with(to_stderr);
    if role == Role::PartOfSearch {
        return Ok(Some(subscriber.set_default()));
    }
    subscriber.try_init()?;
    Ok(None)
}
