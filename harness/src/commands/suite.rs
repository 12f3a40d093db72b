//! `stormglass suite` and `stormglass merge`.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Component, Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use results::suite::SuiteResults;

use crate::cli::args::{MergeArgs, SuiteArgs};
use crate::commands::{print_error, print_json};
use crate::exit::Exit;
use crate::output;
use crate::suite::limits::Size;
use crate::suite::order::keep_shard;
use crate::suite::progress::SuiteProgress;
use crate::suite::stored::{self, StoredError, result_dir};
use crate::suite::{Runner, Suite};

/// The environment variable that names the job summary file in GitHub Actions.
const STEP_SUMMARY: &str = "GITHUB_STEP_SUMMARY";

/// Runs the cases of a suite file and prints a table of the results.
pub fn suite(args: &SuiteArgs) -> ExitCode {
    let mut suite = match Suite::read(&args.file, SystemTime::now()) {
        Ok(suite) => suite,
        Err(error) => return print_error(Exit::BadInput, &error).into(),
    };
    if !args.only.is_empty() {
        suite.cases.retain(|case| args.only.iter().any(|pattern| pattern.matches(&case.name)));
        if suite.cases.is_empty() {
            return print_error(Exit::BadInput, &"--only: no case matches").into();
        }
    }
    let mut size = Size::default();
    for case in &mut suite.cases {
        case.controls = args.controls.filter(|_| !case.control.is_empty()).unwrap_or(case.controls);
        let runs = args.runs.unwrap_or(case.seeds.len()).saturating_mul(args.repeat.unwrap_or(case.repeat));
        if let Err(reason) = size.add(1, runs, case.controls) {
            return print_error(Exit::BadInput, &format_args!("--runs, --repeat, --controls: {reason}"))
                .into();
        }
        if let Some(runs) = args.runs {
            case.with_runs(runs);
        }
        if let Some(times) = args.repeat {
            case.repeated(times);
        }
    }
    if let Some(shard) = args.shard {
        keep_shard(&mut suite, shard);
    }
    if args.list {
        for case in &suite.cases {
            let missing = case.missing.as_ref().map_or(String::new(), |why| format!(" (skipped: {why})"));
            output::out(format_args!("{}: {} runs, {}{missing}", case.name, case.runs(), case.expected));
        }
        return Exit::Valid.into();
    }
    let program = std::env::current_exe().unwrap_or_else(|_| PathBuf::from("stormglass"));
    let progress = SuiteProgress::start(args.jobs);
    let out = result_dir(&args.out, &args.file);
    let runner = Runner {
        program,
        out: out.clone(),
        jobs: args.jobs,
        keep: args.keep,
        retry_harness: args.retry_harness,
        budget: args.budget,
        resume: args.resume,
        shard: args.shard,
        watcher: &|event| progress.update(&event),
    };
    let ran = runner.run(&suite);
    progress.stop();
    match ran {
        Ok(results) => print_results(&results, &out, args.json),
        Err(error) => print_error(Exit::HarnessFailure, &error).into(),
    }
}

/// Combines the results of a suite's shards.
pub fn merge(args: &MergeArgs) -> ExitCode {
    if let Some(part) = args.results.iter().find(|part| overlap(part, &args.out)) {
        let problem =
            format!("--out {} overlaps {}; choose another directory", args.out.display(), part.display());
        return print_error(Exit::BadInput, &problem).into();
    }
    let parts = args.results.iter().enumerate();
    let read: Result<Vec<SuiteResults>, _> = parts.map(|(number, path)| part(number, path)).collect();
    let merged = match read.map(SuiteResults::merge) {
        Ok(Ok(merged)) => merged,
        Ok(Err(error)) => return print_error(Exit::BadInput, &error).into(),
        Err(error) => return print_error(Exit::BadInput, &error).into(),
    };
    let written = std::fs::create_dir_all(&args.out)
        .map_err(|error| error.to_string())
        .and_then(|()| copy_runs(&args.results, &args.out).map_err(|error| error.to_string()))
        .and_then(|()| stored::write(&args.out, &merged).map_err(|error| error.to_string()));
    match written {
        Ok(()) => print_results(&merged, &args.out, args.json),
        Err(error) => print_error(Exit::HarnessFailure, &format!("{}: {error}", args.out.display())).into(),
    }
}

/// Returns whether the shard's directory contains `out` or is inside it.
fn overlap(part: &Path, out: &Path) -> bool {
    // The parent of a bare file name is empty, so make the paths absolute first.
    let (Ok(part), Ok(out)) = (std::path::absolute(part), std::path::absolute(out)) else { return false };
    let dir = if part.is_dir() { Some(part.as_path()) } else { part.parent() };
    let Some(Ok(part)) = dir.map(Path::canonicalize) else { return false };
    let out = resolve(&out);
    part.starts_with(&out) || out.starts_with(&part)
}

/// Resolves symlinks and `..` in an absolute path that may not exist yet.
fn resolve(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(component);
            resolved = resolved.canonicalize().unwrap_or(resolved);
        }
    }
    resolved
}

/// Returns the subdirectory for a shard's runs. Shards that start together give their runs the same
/// names.
fn shard_runs_dir(number: usize) -> String {
    format!("runs/{}", number + 1)
}

/// Reads a shard's results and points their run paths to the merged directory.
fn part(number: usize, path: &Path) -> Result<SuiteResults, StoredError> {
    let mut results = stored::read(path)?;
    let runs = results.cases.iter_mut().flat_map(|case| case.runs.iter_mut().chain(&mut case.controls));
    for dir in runs.filter_map(|run| run.folder.as_mut()) {
        *dir = dir.replacen("runs", &shard_runs_dir(number), 1);
    }
    Ok(results)
}

/// Copies the runs that the shards kept, so that the links on the merged page work.
fn copy_runs(parts: &[PathBuf], out: &Path) -> std::io::Result<()> {
    for (number, part) in parts.iter().enumerate() {
        let from = if part.is_dir() { part.join("runs") } else { part.with_file_name("runs") };
        if from.is_dir() {
            copy(&from, &out.join(shard_runs_dir(number)))?;
        }
    }
    Ok(())
}

fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let (kind, target) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() {
            copy(&entry.path(), &target)?;
        } else if kind.is_file() {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// Prints the results and appends them to the GitHub job summary, if there is one.
fn print_results(results: &SuiteResults, out: &Path, json: bool) -> ExitCode {
    if json {
        print_json(results);
    } else {
        output::out(results.markdown().trim_end());
        output::out(format_args!("\nresults  {}", out.join("index.html").display()));
    }
    if let Some(page) = std::env::var_os(STEP_SUMMARY).filter(|page| !page.is_empty()) {
        let opened = OpenOptions::new().append(true).create(true).open(&page);
        if let Err(error) = opened.and_then(|mut file| writeln!(file, "{}", results.markdown())) {
            output::err(format_args!("warning: {}: {error}", Path::new(&page).display()));
        }
    }
    ExitCode::from(results.exit_code())
}
