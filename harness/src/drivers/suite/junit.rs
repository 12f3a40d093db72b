//! Writes the `--junit` file of `run` and `check`, and the report of a suite that ends in an error.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::time::Instant;

use machines::exit::{self, Exit};
use machines::output::print_error;
use results::internal::{Failure, ServiceLevel, promise};
use results::overview::Overview;
use results::run_results::RunResults;
use results::store::write_atomic;
use results::suite::SuiteRun;
use results::summary::Summary;

use crate::drivers::suite::stored::JUNIT;
use crate::engine::flags::shell::shell_words;
use crate::engine::secrets::without_secrets;

/// A JUnit report with one test. Without `--junit`, it writes nothing.
pub(crate) struct JunitFile {
    /// The path, and its directory, which stays open because the sandbox hides some directories.
    file: Option<(PathBuf, File)>,
    class: &'static str,
    name: String,
    began: Instant,
}

impl JunitFile {
    /// Writes an error at once, so that a killed process leaves neither no report nor an old success.
    pub(crate) fn begin(path: Option<&Path>, class: &'static str) -> Result<Self, Exit> {
        let mut junit = JunitFile { file: None, class, name: String::new(), began: Instant::now() };
        let Some(path) = path else { return Ok(junit) };
        // The file's name is known even if the arguments are invalid, and differs between the runs of a job.
        junit.name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        junit.file = Some((
            path.to_owned(),
            open_directory(path).map_err(|error| unwritable(Exit::BadInput, path, &error))?,
        ));
        let reason = "Stormglass ended without a result: it was killed or ran out of memory.";
        junit.write(SuiteRun::failed(0, reason.to_owned()), None, &[])?;
        Ok(junit)
    }

    /// Prints and records an error that prevented a verdict, and returns its exit code.
    pub(crate) fn error(&self, exit: Exit, error: &dyn Display) -> Exit {
        let exit_code = print_error(exit, error).code();
        self.finish(SuiteRun { exit_code, reason: error.to_string(), ..SuiteRun::default() }, None, &[])
    }

    /// Records a verdict and returns the exit code. Without `rerun`, the body has this process's command.
    pub(crate) fn verdict(
        &self,
        results: &RunResults,
        overview: &Overview,
        rerun: Option<&str>,
        folder: Option<String>,
    ) -> Exit {
        let mut run = SuiteRun::from(results);
        // The reason of a start failure has the end of the server's log, which the summary's line lacks.
        if ServiceLevel::of(results) != ServiceLevel::NotStarted {
            run.reason = Summary { results, report: None }.with(overview).line();
        }
        let run = SuiteRun { rerun: rerun.unwrap_or_default().to_owned(), folder, ..run };
        self.finish(run, promise(results).as_deref(), &overview.judgement().failures)
    }

    /// If the file cannot be replaced, it keeps its first error.
    fn finish(&self, run: SuiteRun, promise: Option<&str>, failures: &[Failure]) -> Exit {
        let verdict = exit::with_code(run.exit_code);
        self.write(run, promise, failures).err().unwrap_or(verdict)
    }

    fn write(&self, mut run: SuiteRun, promise: Option<&str>, failures: &[Failure]) -> Result<(), Exit> {
        let Some((path, _)) = &self.file else { return Ok(()) };
        run.took = self.began.elapsed().as_secs_f64();
        if run.rerun.is_empty() {
            let words: Vec<_> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
            run.rerun = shell_words(&without_secrets(&words));
        }
        self.replace(
            &run.junit_with(self.class, &self.name, promise, failures)
                .map_err(|error| unwritable(Exit::HarnessFailure, path, &error))?,
        )
    }

    /// Replaces the report by a whole one.
    pub(crate) fn replace(&self, xml: &str) -> Result<(), Exit> {
        let Some((path, dir)) = &self.file else { return Ok(()) };
        let dir = PathBuf::from(format!("/proc/self/fd/{}", dir.as_raw_fd()));
        write_atomic(&dir, &path.file_name().unwrap_or_default().to_string_lossy(), xml.as_bytes())
            .map_err(|error| unwritable(Exit::HarnessFailure, path, &error))
    }
}

/// Prints an error and puts it into the `junit.xml` in `dir`, where a passing report could otherwise stay.
pub(crate) fn report_error(dir: &Path, exit: Exit, error: &dyn Display) -> Exit {
    let path = dir.join(JUNIT);
    // Removal also works on a full disk.
    let _ = fs::remove_file(&path);
    let file = open_directory(&path).ok().map(|dir| (path, dir));
    JunitFile { file, class: "campaign", name: "all cases".to_owned(), began: Instant::now() }
        .error(exit, error);
    exit
}

/// Creates and opens the directory of `path`, unless a report there would replace something else.
fn open_directory(path: &Path) -> io::Result<File> {
    let found = fs::symlink_metadata(path);
    if found.as_ref().is_ok_and(|found| !found.is_file()) || path.to_string_lossy().ends_with('/') {
        return Err(io::Error::other("this is not a regular file"));
    }
    let mut head = Vec::new();
    if found.is_ok() {
        File::open(path)?.take(200).read_to_end(&mut head)?;
    }
    if !head.is_empty() && !String::from_utf8_lossy(&head).contains("<testsuite") {
        return Err(io::Error::other("this file exists and is not a JUnit report"));
    }
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    fs::create_dir_all(dir)?;
    tempfile::tempfile_in(dir)?;
    File::open(dir)
}

fn unwritable(exit: Exit, path: &Path, error: &dyn Display) -> Exit {
    print_error(
        exit,
        &format_args!("cannot write the JUnit report {}: {error}; choose another path", path.display()),
    )
}
