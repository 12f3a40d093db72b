//! `stormglass confirm`: says how sure it is that a fix has removed a failure.

use std::cell::Cell;
use std::io::IsTerminal;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::SystemTime;

use machines::exit::{self, Exit};
use machines::interrupt::Interrupt;
use machines::output::{self, display_path, print_error};
use results::internal::{Operations, Purpose, Refutation};
use results::store::file::REPORT;
use results::suite::Expectation;
use results::text::visible;

use crate::commands::cli::ConfirmArgs;
use crate::drivers::failure_search::pool::{self, Order};
use crate::drivers::failure_search::sample::{Sample, Sampler, store_simulated};
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::failure_search::serial::{Baseline, Change, has_refusal};
use crate::drivers::failure_search::shrink::case::{CASE, ORIGINAL, serial_lines};
use crate::drivers::failure_search::shrink::origin::Origin;
use crate::drivers::suite::Suite;
use crate::drivers::suite::file::{Case, Rated};
use crate::drivers::suite::home;
use crate::drivers::suite::shrunk::RUN;
use crate::engine::flags::RunArgs;
use crate::engine::flags::defaults::compose_files;
use crate::engine::lookup::is_file_name;
use crate::engine::secrets::{STARS, give_again};

/// Runs that prove nothing end the command once they are this many more than the clean ones.
const MAX_INCONCLUSIVE: u32 = 10;
/// The report of the run has the rest.
const MAX_OTHER_FAILURES: usize = 3;
/// A very small case tests nothing with hundreds of seeds.
const MAX_UNCOUNTED_LINES: u32 = 3;
/// A small simulated case that needs more clean runs leaves the decision to the case before shrinking.
const MAX_RUNS_OF_SMALL_CASE: u32 = 5000;

const REMOVED_OPERATION: &str = "if the fix has removed the file operation or the network call that the case \
    waits for, the case tests nothing. Run `stormglass hunt` again, which tries the new ones.";

const NO_BASELINE: &str = "this case has neither `serial` lines nor its stored run, so a fix that changes what \
    the requests do serially can pass.";

const AFTER_REFUSAL: &str = "whether a refused request releases what it holds, such as a lock. The serial trials \
    would have that leak too; check that the object still works after a refusal.";

type AnyError = Box<dyn std::error::Error>;
/// The first word of the answer for a case, and its text.
type Answer = (&'static str, String);

/// Which cases of the file can prove a fix, because they have failed with new seeds.
#[derive(Clone, Copy)]
struct Provers {
    has_any: bool,
    has_original: bool,
}

/// Runs each case that has a rate. Stops at the first that is not confirmed.
pub fn confirm(args: &ConfirmArgs) -> Exit {
    let file = if args.case.is_dir() { args.case.join(CASE) } else { args.case.clone() };
    if args.case.is_dir() && !file.exists() {
        let message = format!(
            "{} has no {CASE}; give the folder of a finding, or make a case from a run with `stormglass shrink`",
            args.case.display()
        );
        return print_error(Exit::BadInput, &message);
    }
    let cases = match Suite::read_rated(&file, SystemTime::now()) {
        Ok(cases) if cases.is_empty() => {
            let message =
                format!("{}: no case has a `rate`; create one with `stormglass shrink`", file.display());
            return print_error(Exit::BadInput, &message);
        }
        Ok(cases) => cases,
        Err(error) => {
            let reason =
                home::missing_project(&file.with_file_name(RUN)).unwrap_or_else(|| error.to_string());
            return print_error(Exit::BadInput, &reason);
        }
    };
    let origin = Origin::of(&file);
    if let Err(error) = cases.iter().try_for_each(|Rated { case, .. }| origin.check_target(case)) {
        return print_error(Exit::BadInput, &error);
    }
    if let Some(warning) = cases.iter().find_map(|Rated { case, .. }| origin.warning_of_copies(case)) {
        say("warning", &warning);
    }
    let interrupt = Interrupt::default();
    if let Err(error) = interrupt.listen(|| {}) {
        return print_error(Exit::HarnessFailure, &error);
    }
    let provers = Provers {
        has_any: cases.iter().any(|Rated { rate, .. }| rate.failures > 0),
        has_original: cases
            .iter()
            .any(|Rated { case, rate, .. }| rate.failures > 0 && case.name.ends_with(ORIGINAL)),
    };
    // A later case can still fail, so no case is called confirmed before all have run.
    let mut answers = Vec::new();
    let mut operations = Operations::default();
    for rated in &cases {
        match confirm_case(args, &file, rated, provers, &interrupt, &mut operations) {
            Ok(ControlFlow::Continue(answer)) => answers.push(answer),
            Ok(ControlFlow::Break(exit)) => return exit,
            Err((exit, error)) => return print_error(exit, &error),
        }
    }
    // A small case may try an operation too rarely for any one run to miss its success.
    if let Some(reason) = operations.without_success() {
        say("unknown", &format!("the failure did not recur, but {reason}."));
        return Exit::Unknown;
    }
    answers.iter().for_each(|(verdict, text)| say(verdict, text));
    if cases.iter().any(|Rated { serial, .. }| has_refusal(serial)) {
        say("not tested", AFTER_REFUSAL);
    }
    // The case of a scenario has fewer requests, but their timing is not shrunk.
    let has_scenarios = |case: &Case| {
        Scenario::parse(&case.run).is_ok_and(|run| run.plan().is_ok_and(|plan| plan.scenarios.is_some()))
    };
    if !cases.iter().any(|Rated { case, .. }| case.name.ends_with(ORIGINAL) || has_scenarios(case)) {
        say(
            "warning",
            "this file lacks the scenario from before shrinking. A change of timing, such as a longer timeout, \
             can hide a shrunk failure without fixing it; also repeat the original run, or shrink it again.",
        );
    }
    Exit::Valid
}

fn say(verdict: &str, text: &str) {
    output::out(output::wrapped(&format!("{verdict}: "), 2, &visible(text)));
}

/// Continues with the answer for a case that passed, or else prints the answer and breaks.
///
/// A case that failed only with its own seeds proves no fix, unless it leaves that to one of the `provers`.
fn confirm_case(
    args: &ConfirmArgs,
    file: &Path,
    Rated { case, rate, failure, serial }: &Rated,
    provers: Provers,
    interrupt: &Interrupt,
    operations: &mut Operations,
) -> Result<ControlFlow<Exit, Answer>, (Exit, String)> {
    let bad = |error| (Exit::BadInput, error);
    let mut base = Scenario::parse(&case.run).map_err(bad)?;
    give_again(&mut base.args.opt)
        .map_err(|error| bad(format!("{error}, or replace the stars in the case's file")))?;
    if base.args.client.as_ref().is_some_and(|command| command.contains(STARS)) {
        return Err(bad(
            "the --client of the case had a secret; replace the stars in the case's file".to_owned()
        ));
    }
    base.args.out.clone_from(&args.out);
    if args.without_bugs {
        base.args.bug.clear();
    }
    let is_shared = base.args.containers.is_shared();
    let jobs = Scenario { args: consented(&base.args) }.jobs(args.jobs).map_err(bad)?;
    if is_shared {
        ask_consent(&mut base)?;
    }
    // With enough time, shrinking reaches a simulated case that hardly any other seed fails, or even tests.
    let can_defer = provers.has_original && !case.name.ends_with(ORIGINAL) && base.repeats_exactly();
    let for_proof = rate.clean_runs_for(1.0 - args.confidence / 100.0);
    let is_too_rare = rate.failures == 0 || can_defer && for_proof > MAX_RUNS_OF_SMALL_CASE;
    let needed = if is_too_rare { 0 } else { for_proof };
    let name = visible(&case.name);
    // The listed seeds were chosen because they fail, so they come first and add to the others.
    let listed = case.seeds.iter().copied().filter(|_| base.repeats_exactly());
    let needed_with_listed = (needed + listed.clone().count() as u32).max(1);
    output::note(&format!("stormglass: {name} {}; trying {needed_with_listed}", rate.describe()));
    if is_file_name(&base.args.target) {
        let path = std::path::absolute(&base.args.target).unwrap_or_else(|_| (&base.args.target).into());
        output::note(&format!("stormglass: the target is {}", visible(&path.display().to_string())));
    }
    for path in compose_files(&base.args).iter().filter(|_| !is_shared) {
        let path = path.canonicalize().unwrap_or_else(|_| path.clone());
        output::note(&format!("stormglass: the project is {}", visible(&path.display().to_string())));
    }
    // Containers with other users get no further fault after a run that leaves a doubt.
    let max_inconclusive = |clean: u32| if is_shared { 1 } else { clean + MAX_INCONCLUSIVE };
    let mut seeds = listed.chain((1..).filter(|seed| !base.repeats_exactly() || !case.seeds.contains(seed)));
    let wanted = match (&case.expected, failure) {
        (Expectation::Invalid(names), None) => names.clone(),
        _ => Vec::from_iter(failure.clone()),
    };
    let baseline = Baseline::of(&base, serial, &file.with_file_name(RUN)).filter(|_| failure.is_none());
    if baseline.as_ref().is_some_and(|it| it.outcomes.is_empty()) {
        say("warning", NO_BASELINE);
    }
    let mut change = None;
    let mut clean = 0;
    let mut inconclusive = 0;
    let mut last = None;
    let decided = Interrupt::default();
    let sampler =
        Sampler { stop_at: &wanted, scratch: &args.out, interrupt, is_cancelled: &|| decided.is_raised() };
    let mut uncounted = 0;
    let mut has_warned = false;
    let work = |scenario: &Scenario| sampler.take(scenario);
    // No run starts that a success would not wait for, because its failure would be lost.
    let to_start = Cell::new(needed_with_listed);
    let runs = std::iter::from_fn(|| {
        to_start.set(to_start.get().checked_sub(1)?);
        seeds.next().map(|seed| base.with_seed(seed))
    });
    // The order of arrival would favor the runs that end early.
    pool::each(runs, jobs, Order::Fixed(jobs), work, |scenario, sample| {
        let Some(sample) = sample else { return ControlFlow::Break(()) };
        if !sample.failures.iter().any(|it| it.kind.blames_system()) && !interrupt.is_raised() {
            change =
                baseline.as_ref().zip(sample.files.as_ref()).and_then(|(it, (run, _))| it.change_in(run));
        }
        let has_failed = !sample.failures.is_empty() || change.is_some();
        let is_clean = !has_failed && sample.tested.counts_for(Purpose::Proof);
        operations.add(&sample.tested.operations);
        sample.damage.iter().for_each(|damage| say("warning", &damage.line("the run")));
        if let Some(warning) = sample.excused_assertion.as_ref().filter(|_| !has_warned) {
            say("warning", &format!("{name}, seed {}: {warning}.", scenario.seed()));
            has_warned = true;
        }
        to_start.set(to_start.get() + u32::from(!is_clean));
        if !is_clean && !has_failed {
            uncounted += 1;
            if uncounted <= MAX_UNCOUNTED_LINES {
                say("not counted", &format!("{name}, seed {}: {}", scenario.seed(), sample.why_untested()));
            }
        }
        *(if is_clean { &mut clean } else { &mut inconclusive }) += 1;
        if !is_clean {
            last = Some((scenario, sample));
        }
        let is_over = has_failed || clean >= needed_with_listed || inconclusive >= max_inconclusive(clean);
        if is_over || interrupt.is_raised() {
            decided.raise();
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    if uncounted > MAX_UNCOUNTED_LINES {
        say("not counted", &format!("{name}, {uncounted} runs in all"));
    }
    match last {
        _ if let Some(change) = change => Ok(ControlFlow::Break(show_change(&change, file))),
        _ if clean >= needed_with_listed && is_too_rare && provers.has_any => {
            let text = format!("{name} did not fail, but it is too rare to prove a fix.");
            Ok(ControlFlow::Continue(("passed", text)))
        }
        _ if clean >= needed_with_listed && is_too_rare => {
            say(
                "unknown",
                "the case no longer fails. It failed only with its own seed, so any change of timing can hide \
                 the failure; run `stormglass explore` with the flags of the original run.",
            );
            Ok(ControlFlow::Break(Exit::Unknown))
        }
        _ if clean >= needed_with_listed => {
            let luck = rate.luck(needed) * 100.0;
            let text = format!(
                "{clean} runs without {name}. If nothing had changed, the probability of that would be {luck:.2} %."
            );
            Ok(ControlFlow::Continue(("confirmed", text)))
        }
        Some((_, sample))
            if can_defer && clean > 0 && sample.failures.is_empty() && !interrupt.is_raised() =>
        {
            let text =
                format!("{name} did not fail, but too few of its runs tested the system to prove a fix.");
            Ok(ControlFlow::Continue(("passed", text)))
        }
        Some((scenario, sample)) if !interrupt.is_raised() => {
            let same = wanted.iter().find_map(|name| sample.shown(name));
            let main = same.or(sample.failures.first());
            let refutation = Refutation::of(
                sample.exit_code,
                same.map(|it| it.kind),
                sample.failures.first().map(|it| it.kind),
            );
            if refutation == Refutation::HarnessFailure && sample.files.is_none() {
                return Err((Exit::HarnessFailure, sample.reason));
            }
            let reason = match main {
                Some(failure) if same.is_none() => format!("{}: {}", failure.name, failure.sentence),
                Some(failure) => failure.sentence.clone(),
                None => sample.why_untested().to_owned(),
            };
            say(
                refutation.words(),
                &format!("{name}, seed {}, after {clean} clean runs: {reason}", scenario.seed()),
            );
            let others = sample.failures.iter().filter(|it| main.is_some_and(|main| main.kind != it.kind));
            others.take(MAX_OTHER_FAILURES).for_each(|failure| say("also", &failure.sentence));
            let has_points =
                scenario.plan().is_ok_and(|plan| plan.schedule.steps.iter().any(|step| step.has_point()));
            if main.is_none() && sample.tested.has_skipped_fault() && has_points {
                say("next", REMOVED_OPERATION);
            }
            let report = keep(&scenario, &sample, &args.out)
                .map_err(|error| (Exit::HarnessFailure, error.to_string()))?;
            output::out(format_args!("report: {}", visible(&report)));
            Ok(ControlFlow::Break(exit::with_code(refutation.exit_code())))
        }
        _ => Ok(ControlFlow::Break(Exit::Interrupted)),
    }
}

fn show_change(change: &Change, file: &Path) -> Exit {
    say(Refutation::Changed.words(), "the requests now have other outcomes when they are sent serially.");
    change.differences.iter().for_each(|clause| output::out(output::wrapped("  ", 4, &visible(clause))));
    say(
        "next",
        &format!(
            "if that is intended, these lines replace any `serial` lines at the end of {}",
            display_path(file)
        ),
    );
    output::out(serial_lines(&change.now).trim_end());
    exit::with_code(Refutation::Changed.exit_code())
}

fn consented(args: &RunArgs) -> RunArgs {
    let mut args = args.clone();
    args.containers.yes = true;
    args
}

/// Asks before the runs on containers that have other users. A file cannot consent for the person who runs it.
fn ask_consent(scenario: &mut Scenario) -> Result<(), (Exit, String)> {
    if !std::io::stdin().is_terminal() {
        let reason = "this case injects faults into containers that have other users, and no terminal can confirm \
                      that; run it in a terminal, or repeat it on a private copy, with --compose";
        return Err((Exit::BadInput, reason.to_owned()));
    }
    scenario.args.containers.yes = false;
    scenario.args.containers.dry_run = false;
    let plan = scenario.plan().map_err(|error| (Exit::BadInput, error.to_string()))?;
    plan.ask_consent(&scenario.args)?;
    scenario.args = consented(&scenario.args);
    Ok(())
}

/// Stores a run under `out`, and returns the path of its report.
fn keep(scenario: &Scenario, sample: &Sample, out: &Path) -> Result<String, AnyError> {
    let Some((files, _)) = &sample.files else {
        return Ok(display_path(&store_simulated(scenario)?.dir.join(REPORT)));
    };
    let kept = out.join(files.file_name().unwrap_or_default());
    std::fs::rename(files, &kept)?;
    Ok(display_path(&kept.join(REPORT)))
}
