//! Writes `metrics.json` and the `--metrics-file` while a run goes on.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Once};
use std::thread::JoinHandle;
use std::time::{Duration, UNIX_EPOCH};

use machines::exit::Exit;
use machines::output;
use results::overview::Overview;
use results::run_results::FORMAT;
use results::store::file::METRICS;

use super::Exposition;
use super::text::read_last_run;
use crate::engine::plan::Plan;
use crate::recorder::Recorder;
use crate::recorder::tally::{LastRun, Snapshot};

const INTERVAL: Duration = Duration::from_secs(1);
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Publishes the metrics of one run.
pub(crate) struct Exporter {
    file: Option<Arc<TextFile>>,
    writer: Option<(mpsc::Sender<LastRun>, JoinHandle<()>)>,
    result: LastRun,
}

impl Exporter {
    /// Checks that the metrics file, if any, can be replaced. Starts no thread, so the sandbox can follow.
    pub(crate) fn new(path: Option<&Path>) -> Result<Self, String> {
        let open = |path: &Path| {
            TextFile::open(path).map_err(|error| format!("--metrics-file {}: {error}", path.display()))
        };
        Ok(Exporter {
            file: path.map(open).transpose()?.map(Arc::new),
            writer: None,
            result: LastRun::default(),
        })
    }

    /// Writes the recorder's counts every second from now on.
    pub(crate) fn follow(&mut self, recorder: &Arc<Recorder>, plan: &Plan) -> io::Result<()> {
        let (recorder, file) = (Arc::clone(recorder), self.file.clone());
        let (target, workload) = (plan.target.name().to_owned(), plan.workload.name().to_owned());
        let write = move |result| {
            let (target, workload) = (target.clone(), workload.clone());
            let snapshot =
                Snapshot { format: FORMAT, target, workload, updated: now(), result, ..recorder.snapshot() };
            // The recorder reports it if the run's directory cannot be written.
            let _ = replace(&recorder.beside(METRICS), &serde_json::to_vec(&snapshot).unwrap_or_default());
            if let Some(file) = &file {
                file.write(Some(&snapshot), result);
            }
        };
        let (sender, receiver) = mpsc::channel();
        let thread = std::thread::Builder::new().name("metrics".to_owned()).spawn(move || {
            loop {
                write(None);
                match receiver.recv_timeout(INTERVAL) {
                    Err(RecvTimeoutError::Timeout) => {}
                    result => return write(result.ok()),
                }
            }
        })?;
        self.writer = Some((sender, thread));
        Ok(())
    }

    pub(crate) fn set_outages(&mut self, overview: &Overview) {
        self.result.outages = Some(overview.outage_count() as f64);
        self.result.longest_outage = Some(overview.longest_outage());
    }

    /// Writes the result, also for a run that could not start: monitoring must not keep an old success.
    pub(crate) fn finish(self, exit: Exit) {
        let exit_code = Some(f64::from(exit.code()));
        let result = LastRun { exit_code, ended: Some(now()), ..self.result };
        if let Some((sender, thread)) = self.writer {
            let _ = sender.send(result);
            let _ = thread.join();
        } else if let Some(file) = self.file {
            file.write(None, Some(result));
        }
    }
}

fn now() -> f64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as f64 / 1e3
}

/// A file for the textfile collector of node_exporter.
struct TextFile {
    path: PathBuf,
    /// Stays open because the sandbox hides `/run`, where such files often are.
    dir: File,
    /// The result of the previous run, which stays visible until this one has ended.
    previous: LastRun,
    warning: Once,
}

impl TextFile {
    fn open(path: &Path) -> Result<Self, String> {
        let mut earlier = Vec::new();
        match fs::symlink_metadata(path) {
            Ok(found) if found.is_file() => {
                let read =
                    File::open(path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut earlier));
                read.map_err(|error| error.to_string())?;
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.to_string()),
            Err(_) if !path.to_string_lossy().ends_with('/') => {}
            _ => return Err("this is not a regular file; name a file such as stormglass.prom".to_owned()),
        }
        if !earlier.is_empty() && !earlier.starts_with(b"# HELP stormglass_") {
            return Err(
                "Stormglass did not write this file and would replace it; choose another name".to_owned()
            );
        }
        let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let dir = tempfile::tempfile_in(dir).and_then(|_| File::open(dir)).map_err(|error| {
            format!(
                "cannot create files in {} ({}); create the directory or choose another",
                dir.display(),
                error.kind()
            )
        })?;
        let previous = read_last_run(&String::from_utf8_lossy(&earlier));
        Ok(TextFile { path: path.to_owned(), dir, previous, warning: Once::new() })
    }

    fn write(&self, snapshot: Option<&Snapshot>, result: Option<LastRun>) {
        // node_exporter rejects a series that occurs in two files, so the file's name is a label.
        let test = self.path.file_stem().unwrap_or_default().to_string_lossy();
        let mut exposition = Exposition::default();
        if let Some(snapshot) = snapshot {
            exposition.add_run(&test, snapshot, result.is_none());
        }
        exposition.add_last_run(&test, result.unwrap_or(self.previous));
        let dir = PathBuf::from(format!("/proc/self/fd/{}", self.dir.as_raw_fd()));
        let path = dir.join(self.path.file_name().unwrap_or_default());
        let Err(error) = replace(&path, exposition.render().as_bytes()) else { return };
        let problem = format!("cannot write {}: {}", self.path.display(), error.kind());
        if result.is_some() {
            output::lose_result(&problem);
        } else {
            self.warning.call_once(|| output::err(format_args!("warning: {problem}")));
        }
    }
}

/// Replaces a file atomically. An fsync every second would slow down servers on the same disk.
fn replace(path: &Path, contents: &[u8]) -> io::Result<()> {
    let dir = path.parent().unwrap_or(path);
    // The default mode would hide the file from a collector that runs as another user.
    let mut file = tempfile::Builder::new().permissions(Permissions::from_mode(0o666)).tempfile_in(dir)?;
    file.write_all(contents)?;
    file.persist(path)?;
    Ok(())
}
