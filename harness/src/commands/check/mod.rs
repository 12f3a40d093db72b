//! `stormglass check`: checks a stored run or a history file.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use checkers::History;
use checkers::formats::Format;
use checkers::initial::Initial;
use machines::exit::Exit;
use machines::output;
use results::compose::RunError;
use results::internal::StoredPlan;
use results::nemesis::NemesisLog;
use results::nemesis::events::phase;
use results::overview::Overview;
use results::run_results::RunResults;
use results::store::RunDir;
use results::text::visible;
use serde_json::{Value as Json, json};

use crate::commands::cli::CheckArgs;
use crate::commands::run::print_results;
pub use crate::compat::cli::functions::{check, check_with};
use crate::drivers::suite::junit::JunitFile;
use crate::engine::check::server_output::ServerOutput;
use crate::engine::check::{CheckInput, CheckOutput, Detail, Options, check_history_with};
use crate::engine::memory;
use crate::engine::plan::initial;

mod choice;
mod custom;
pub(super) mod file;
mod flags;
mod maelstrom;
mod outputs;
mod stored;

use choice::{Chosen, choose};
use file::Input;
use outputs::Outputs;

type AnyError = Box<dyn std::error::Error>;

/// The default of `--check-limit`. With less time a check may find less evidence than the run has stored.
const DEFAULT_LIMIT: Duration = Duration::from_secs(5 * 60);

/// Checks the history, prints the result, and returns the exit code of the verdict.
pub(crate) fn command(args: &CheckArgs) -> ExitCode {
    let junit = match JunitFile::begin(args.junit.as_deref(), "stormglass check") {
        Ok(junit) => junit,
        Err(exit) => return exit.into(),
    };
    memory::guard(args.json);
    match Subject::of(args).and_then(|subject| subject.check(args, &junit)) {
        Ok(exit) => {
            memory::finish(exit.code());
            exit.into()
        }
        Err(error) => junit.error(Exit::BadInput, &error).into(),
    }
}

/// Returns the results of `stormglass check` with these arguments, without printing or storing them.
#[cfg(test)]
pub(crate) fn results_of(words: &[String]) -> Result<RunResults, AnyError> {
    use crate::commands::cli;

    let line = ["stormglass", "check"].into_iter().chain(words.iter().map(String::as_str));
    let cli::Command::Check(args) = cli::parse(line)? else { unreachable!() };
    let mut subject = Subject::of(&args)?;
    let initial = subject.validated_initial(&args)?;
    let options = Options { detail: Detail::Summary, initial, is_inline: true, ..Options::default() };
    Ok(subject.judge(args.check_limit, options).results)
}

/// A history and the checkers selected for it.
struct Subject {
    path: PathBuf,
    history: Arc<History>,
    chosen: Chosen,
    plan: Json,
    run: Option<RunDir>,
    /// Whether the history is judged as a run: it must have finished, and have had enough service.
    is_run: bool,
    /// The results stored in the run.
    stored: Option<RunResults>,
}

impl Subject {
    fn of(args: &CheckArgs) -> Result<Self, AnyError> {
        match file::find(&args.path)? {
            Input::Run => Self::of_run(args),
            Input::File(path) => Self::of_file(args, path),
        }
    }

    fn of_run(args: &CheckArgs) -> Result<Self, AnyError> {
        if args.format.is_some_and(|format| format != Format::Jsonl) {
            return Err("--format is for history files; a run's history is always `jsonl`".into());
        }
        let run = RunDir::open(&args.path)?;
        let (stored, unreadable) = run.load_for_check()?;
        let incomplete = stored.incomplete().filter(|_| unreadable.is_empty() || stored.torn_bytes > 0);
        for note in unreadable.iter().map(ToString::to_string).chain(incomplete) {
            output::err(format_args!("note: {}", visible(&note)));
        }
        let history = stored.history.ok_or("this run has no history.jsonl, so there is nothing to check")?;
        let plan = stored.plan.unwrap_or_default();
        let chosen = choose(args, &plan, false)?;
        let (path, run) = (args.path.clone(), Some(run));
        Ok(Subject { path, history: history.into(), chosen, plan, run, is_run: true, stored: stored.results })
    }

    fn of_file(args: &CheckArgs, path: PathBuf) -> Result<Self, AnyError> {
        let history = file::read(&path, args.format)?;
        let origin = maelstrom::Origin::of(&path, &history);
        let args = &origin.complete(args);
        let history = file::fit_names(file::fit_keys(history, args)?, args);
        let is_exported = NemesisLog::of(&history).phases.iter().any(|it| it.name == phase::LOAD);
        let mut plan = json!({});
        StoredPlan::edit(&mut plan, |plan| {
            plan.file = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            plan.warnings = history.warnings().to_vec();
        });
        let history = maelstrom::fit_shapes(history, args)?;
        let mut chosen = choose(args, &plan, is_exported)?;
        origin.fit_checkers(&mut chosen, &history);
        StoredPlan::edit(&mut plan, |plan| origin.fit_plan(plan, &chosen));
        if !is_exported && args.workload.as_deref() == Some("counter") {
            chosen.fit_single_counter(&history);
        }
        let is_run = is_exported && chosen.is_workload;
        Ok(Subject { path, history: history.into(), chosen, plan, run: None, is_run, stored: None })
    }

    /// Returns the initial state from `--initial` or from the run, after verifying that the checkers
    /// accept both it and the history.
    fn validated_initial(&self, args: &CheckArgs) -> Result<Initial, AnyError> {
        let Chosen { name, checkers, .. } = &self.chosen;
        let given = if args.initial.is_empty() {
            initial::recorded(&StoredPlan::read(&self.plan))?
        } else {
            let typed = initial::parse(&args.initial)?;
            initial::validate(&typed, checkers, name)?;
            typed
        };
        self.chosen.understands(&self.history)?;
        let first = checkers.iter().find_map(|checker| Some((checker, checker.state()?)));
        if let Some((checker, state)) = first.filter(|_| !given.is_empty()) {
            given.prepare(checker.as_ref(), &self.history).map_err(initial::bad)?;
            if let [key, others @ ..] = &given.unused_keys(&state, &self.history)[..] {
                let more =
                    if others.is_empty() { String::new() } else { format!(" or {} more", others.len()) };
                output::err(format_args!(
                    "warning: --initial: no operation uses the key `{}`{more}",
                    visible(key)
                ));
            }
        }
        Ok(given)
    }

    /// Runs the chosen checkers, which uses them up.
    fn judge(&mut self, limit: Duration, mut options: Options) -> CheckOutput {
        if let Some(run) = &self.run {
            let rules = StoredPlan::read(&self.plan).log_rules.unwrap_or_default();
            options.server_output = ServerOutput::read(run.path(), rules);
            self.stored.iter().for_each(|stored| options.server_output.remember(stored));
        }
        // Older histories do not record that the harness failed.
        let failure = self.stored.as_ref().and_then(RunResults::harness_failure);
        let trouble = failure.map_or(RunError::None, |reason| RunError::Failed(reason.to_owned()));
        let checkers = std::mem::take(&mut self.chosen.checkers);
        let mut plan = self.plan.clone();
        StoredPlan::edit(&mut plan, |plan| plan.initial = initial::record(&options.initial));
        let input = match self.run {
            Some(_) => CheckInput::of_run(&self.history, checkers, limit, plan, trouble),
            None => CheckInput::of_history(&self.history, checkers, limit).with_plan(plan),
        };
        let input = input.recorded_by_run(self.is_run);
        check_history_with(&Options { shared: Some(Arc::clone(&self.history)), ..options }, input)
    }

    /// Runs the checkers, writes and prints the results, and returns the exit code.
    fn check(mut self, args: &CheckArgs, junit: &JunitFile) -> Result<Exit, AnyError> {
        let initial = self.validated_initial(args)?;
        let Subject { path, chosen, plan, run, .. } = &mut self;
        for warning in &chosen.ignored {
            output::err(format_args!("warning: {}", visible(warning)));
        }
        if !chosen.left_out.is_empty() {
            let (name, checks) = (visible(&chosen.name), chosen.left_out.join("; "));
            output::err(format_args!(
                "note: no run of the {name} recorded this history; not checked: {checks}"
            ));
            StoredPlan::edit(plan, |plan| plan.left_out.clone_from(&chosen.left_out));
        }
        let outputs = Outputs { args, run: run.as_ref() };
        outputs.validate(path)?;
        let of_run = StoredPlan::read(plan).workload;
        let is_default = |flag: &flags::Flag| {
            let name = workloads::by_name(&flag.value).map_or(flag.value.as_str(), |entry| entry.name);
            flag.name == "--workload" && (of_run == flag.value || of_run == name)
        };
        let given = flags::given(args).into_iter().filter(|flag| !is_default(flag));
        let check_flags: Vec<String> = given.map(|flag| flag.to_arg()).collect();
        let is_original_check =
            check_flags.is_empty() && args.check_limit >= DEFAULT_LIMIT && !outputs.has_dir();
        let detail =
            if is_original_check || args.json || outputs.any() { Detail::Full } else { Detail::Summary };

        let mut checked = self.judge(args.check_limit, Options { detail, initial, ..Options::default() });
        let Subject { history, run, stored, .. } = &self;
        let outputs = Outputs { args, run: run.as_ref() };
        if !is_original_check {
            // A run without plan.json must not look as if it had its original results either.
            if checked.results.plan.is_null() {
                checked.results.plan = json!({});
            }
            StoredPlan::edit(&mut checked.results.plan, |plan| {
                plan.check = Some(check_flags);
                plan.checked_level.clone_from(&self.chosen.level);
            });
        }

        crate::engine::flags::rerun::modernize(&mut checked.results);
        let overview = match run {
            Some(run) => Overview::of_stored(run.path(), &checked.results, history),
            None => Overview::of(&checked.results, history),
        };
        let mut run_report = None;
        match run {
            Some(run) if is_original_check => {
                run_report = stored::refresh(run, stored.as_ref(), &checked, &overview, history)
            }
            Some(_) if !outputs.has_dir() => stored::note_unchanged(stored.as_ref()),
            _ => {}
        }
        Ok(print_outcome(
            args,
            &checked.results,
            &overview,
            outputs.write(&checked, &overview, history).map(|report| report.or(run_report)),
            junit,
        ))
    }
}

/// Prints the verdict even if a requested file was not written.
fn print_outcome(
    args: &CheckArgs,
    results: &RunResults,
    overview: &Overview,
    written: Result<Option<PathBuf>, AnyError>,
    junit: &JunitFile,
) -> Exit {
    let report = written.as_ref().ok().and_then(Option::as_deref).map(Path::to_string_lossy);
    print_results(results, overview, report.as_deref(), Some(&args.path.to_string_lossy()), args.json);
    if let Err(error) = written {
        if results.exit_code == Exit::Valid.code() {
            return junit.error(Exit::HarnessFailure, &error);
        }
        output::lose_result(&error);
    }
    junit.verdict(results, overview, None, None)
}
