//! The file that lists a run's keys, and the process that removes them if the run is killed.

use std::fs::File;
use std::io::{self, PipeWriter, Read, Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;

use machines::backend::docker::cleanup::detach;
use machines::backend::docker::owner::{ControllerState, Owner};
use machines::sandbox::exit_now;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, dup2_stderr, fork};
use results::store::RunDir;
use targets::endpoints::{Footprint, Record};

use super::reattach;
use crate::engine::backend::{Backend, PreparedBackend};
use crate::engine::plan::Plan;

/// The name of the file in the run's directory. Each line is a version of the run's [`Record`].
pub(crate) const JOURNAL: &str = "keys.jsonl";
/// How much of the end of the file is read.
const MAX_BYTES: u64 = 4 << 20;
/// The time for client programs to die with the run, and for the last requests to arrive.
const LAST_WRITES: Duration = Duration::from_millis(200);

/// Returns the last complete record of a journal.
pub(crate) fn read(mut journal: File) -> io::Result<Record> {
    journal.seek(SeekFrom::Start(journal.metadata()?.len().saturating_sub(MAX_BYTES)))?;
    let mut bytes = Vec::new();
    journal.take(MAX_BYTES).read_to_end(&mut bytes)?;
    let last = String::from_utf8_lossy(&bytes).lines().rev().find_map(|line| Record::parse(line).ok());
    last.ok_or_else(|| io::Error::other("it has no record of a run"))
}

/// Returns the process of the run that has stored a record.
pub(crate) fn owner(record: &Record) -> Owner {
    Owner::of(&record.owner.clone().into_iter().collect()).unwrap_or_default()
}

/// Returns what this machine knows about that process.
pub(crate) fn controller(record: &Record) -> ControllerState {
    owner(record).controller_state(true)
}

/// Returns whether the run in `dir` could not remove its keys.
pub(crate) fn has_leftovers(dir: &Path) -> bool {
    File::open(dir.join(JOURNAL)).and_then(read).is_ok_and(|record| !record.removed)
}

/// A process that removes the run's keys once this value is dropped or the run's process is gone.
pub(crate) struct KeyRemover {
    process: Pid,
    _lifeline: PipeWriter,
}

impl KeyRemover {
    /// Creates the journal and starts the process, if the run uses existing servers.
    ///
    /// This must be called before the run starts threads. The child is a fork, so that it knows the
    /// credentials and the discovered servers without a file or a command line that holds them.
    pub(crate) fn start(plan: &Plan, backend: &PreparedBackend, dir: &RunDir) -> io::Result<Option<Self>> {
        let Some(footprint) = plan.target.existing_servers().footprint(&plan.options) else {
            return Ok(None);
        };
        // Without an owner, `clean` goes by the heartbeat.
        let owner = Owner::new().map(|owner| owner.labels().into_iter().collect()).unwrap_or_default();
        footprint
            .begin(File::create(dir.join(JOURNAL))?, owner, plan.time_limit)
            .map_err(io::Error::other)?;
        // An open file stays readable if the run's directory is deleted.
        let journal = File::open(dir.join(JOURNAL))?;
        let null = File::options().write(true).open("/dev/null")?;
        let (mut watch, lifeline) = io::pipe()?;
        // SAFETY: the only other thread can be a name lookup that timed out. It waits inside the C library,
        // which resets its locks in the child.
        match unsafe { fork() }? {
            ForkResult::Parent { child } => Ok(Some(KeyRemover { process: child, _lifeline: lifeline })),
            ForkResult::Child => {
                drop(lifeline);
                if let PreparedBackend::Attached(prepared) = backend {
                    prepared.close_in_child();
                }
                detach();
                let _ = dup2_stderr(&null);
                let _ = watch.read_to_end(&mut Vec::new());
                if let Err(error) = remove(plan, &footprint, journal) {
                    tracing::error!(%error, "keys of the aborted run may remain");
                }
                exit_now(0)
            }
        }
    }

    /// Ends the process, because the run has removed its keys or will report why it could not.
    pub(crate) fn stop(self) {
        let _ = kill(self.process, Signal::SIGKILL);
        let _ = waitpid(self.process, None);
    }
}

fn remove(plan: &Plan, footprint: &Footprint, journal: File) -> Result<(), Box<dyn std::error::Error>> {
    let record = read(journal)?;
    if record.removed {
        return Ok(());
    }
    std::thread::sleep(LAST_WRITES);
    let keys = match &plan.backend {
        Backend::Attached(options) => {
            reattach::with_servers(plan, options, async || footprint.remove(&record).await)?
        }
        _ => tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?
            .block_on(footprint.remove(&record))?,
    };
    tracing::info!(keys, "removed the keys of the aborted run");
    Ok(())
}
