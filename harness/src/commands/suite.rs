//! `stormglass suite`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use machines::exit::Exit;
use machines::output::{self, print_error};
use results::suite::Shard;
use results::suite::campaign::CampaignResults;
use results::text::{visible, visible_lines};

pub use crate::compat::cli::functions::{merge, suite, suite_with};
use crate::drivers::flags::SuiteArgs;
use crate::drivers::hunt::{self, file::SuiteHunt};
use crate::drivers::suite::folder::{self, AttemptError};
use crate::drivers::suite::junit::report_error;
use crate::drivers::suite::paths::Beside;
use crate::drivers::suite::plan::Planned;
use crate::drivers::suite::progress::SuiteProgress;
use crate::drivers::suite::runner::Attempted;
use crate::drivers::suite::{Runner, reports, signals};
use crate::engine::flags::rerun::program;
use crate::engine::flags::shell::shell_words;
use crate::engine::secrets::without_secrets;

/// Runs the cases of a suite file and prints a table of the results.
pub(crate) fn command(args: &SuiteArgs) -> ExitCode {
    // Process 1 would miss a signal that arrives during planning.
    if signals::is_init() {
        signals::listen();
    }
    if args.kubernetes.on.is_some() {
        return crate::drivers::kubernetes::run(args);
    }
    if hunt::file::is_hunt(&args.file) {
        return match hunt::file::of_suite(args) {
            Ok(SuiteHunt { words, .. }) if args.list => {
                output::out(visible(&format!("hunt {}", shell_words(&without_secrets(&words)))));
                Exit::Valid.into()
            }
            Ok(SuiteHunt { args: hunt, .. }) => {
                let notes = Beside::suite(&args.file).notes([hunt.run.target.clone()]);
                notes.iter().for_each(|note| output::note(&visible(&format!("stormglass: {note}"))));
                super::hunt::command(&hunt)
            }
            Err(error) => print_error(Exit::BadInput, &error).into(),
        };
    }
    let planned = match Planned::read(args) {
        Ok(planned) => planned,
        Err(error) => return print_error(Exit::BadInput, &error).into(),
    };
    if args.list {
        list(&planned, args.shard);
        return Exit::Valid.into();
    }
    if let Err(error) = planned.check_consent() {
        return print_error(Exit::BadInput, &error).into();
    }
    run_here(args, &planned)
}

/// Prints the cases that have runs in the shard, and the shard's size on standard error.
fn list(planned: &Planned, shard: Option<Shard>) {
    let (mut counts, mut seconds) = (vec![[0_usize; 2]; planned.suite.cases.len()], 0.0);
    for key in planned.runs_of(shard.map_or(1, |shard| shard.index)) {
        counts[key.case][usize::from(key.control)] += 1;
        seconds += planned.seconds(key);
    }
    for (case, [runs, controls]) in planned.suite.cases.iter().zip(&counts) {
        let missing = case.missing.as_ref().map_or(String::new(), |why| format!(" (skipped: {why})"));
        let more =
            if shard.is_some() && *controls > 0 { format!(", {controls} controls") } else { String::new() };
        if runs + controls > 0 {
            let noun = if *runs == 1 { "run" } else { "runs" };
            output::out(visible(&format!("{}: {runs} {noun}, {}{more}{missing}", case.name, case.expected)));
        }
    }
    let (total, digest) = (counts.iter().flatten().sum::<usize>(), planned.plan.digest());
    output::err(format_args!("{total} runs with controls, about {seconds:.0} s with one job, plan {digest}"));
}

fn run_here(args: &SuiteArgs, planned: &Planned) -> ExitCode {
    signals::listen();
    let previous = args.previous.as_deref().and_then(read_previous);
    let jobs = args.jobs.unwrap_or(1);
    crate::engine::backend::sandbox_policy::announce();
    let lacks = std::collections::BTreeSet::from_iter(
        planned.suite.cases.iter().filter_map(|case| case.missing.as_ref()),
    );
    for lack in lacks {
        output::err(format_args!("some cases will be skipped: {}", visible_lines(lack)));
    }
    let progress = SuiteProgress::start(jobs);
    let out = folder::path(&args.out, &args.file, args.campaign.as_deref(), args.shard);
    let runner = Runner {
        // The commands of a suite are pasted on other machines, where the program is in another directory.
        program: Path::new(&program()).file_name().map_or_else(|| "stormglass".into(), PathBuf::from),
        out: out.clone(),
        jobs,
        keep: args.keep,
        retry_harness: args.retry_harness,
        budget: args.budget,
        resume: args.resume,
        shard: args.shard,
        watcher: &|event| progress.update(&event),
    };
    let attempted = runner.attempt(planned, previous.as_ref());
    progress.stop();
    let located = |reason| format!("{}: {reason}", out.display());
    match attempted {
        Ok(mut attempted) => {
            attempted.results.notes.extend(Beside::suite(&args.file).notes(planned.targets()));
            if let Some(previous) = &previous {
                attempted.results.follow(previous);
            }
            report(attempted, &out, args)
        }
        Err(AttemptError::Refused(reason)) => print_error(Exit::BadInput, &located(reason)).into(),
        Err(AttemptError::Storage(reason)) => {
            report_error(&out, Exit::HarnessFailure, &located(reason)).into()
        }
    }
}

/// The first campaign has no predecessor, and a damaged cache must not keep the suite from running.
fn read_previous(path: &Path) -> Option<CampaignResults> {
    let note = |error: String| output::err(format_args!("note: --previous is ignored: {}", visible(&error)));
    CampaignResults::read(path).map_err(|error| note(error.to_string())).ok()
}

fn report(mut attempted: Attempted, out: &Path, args: &SuiteArgs) -> ExitCode {
    if attempted.stopped.is_some() {
        attempted.results.problems.push("a signal stopped the suite; --resume continues it".to_owned());
    }
    if let Some(previous) = &args.previous {
        reports::inherit_trend(previous, out);
    }
    if let Err(error) = reports::write(out, &attempted.results) {
        return report_error(out, Exit::HarnessFailure, &error).into();
    }
    if attempted.stopped.is_some() {
        // Scripts take this file to mean that the suite has finished.
        let _ = std::fs::remove_file(out.join(results::store::file::RESULTS));
    }
    let verdict = reports::print(&attempted.results, out, args.json);
    attempted.stopped.map_or(verdict, ExitCode::from)
}
