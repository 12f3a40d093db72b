//! A process outside the sandbox that masks the files of a run if the run ends without doing so.

use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use machines::backend::docker::cleanup::detach;
use machines::sandbox::exit_now;
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, dup2_stderr, fork};
use serde::{Deserialize, Serialize};

use super::{Secrets, Values};

/// The time for the servers to die with the run.
const LAST_WRITES: Duration = Duration::from_millis(300);

/// The files of a run.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Files {
    pub(super) run: PathBuf,
    /// The parent of the nodes' directories, relative to `run`.
    pub(super) nodes: PathBuf,
    /// The mode that this parent gets once its files are masked.
    pub(super) mode: u32,
    /// The directory of the files with secrets, if it would outlive the run.
    pub(super) temporary: Option<PathBuf>,
}

#[derive(Serialize, Deserialize)]
enum Message {
    Files(Files),
    Secrets(Values),
    Done,
}

/// The connection to the process.
pub(crate) struct Caretaker(UnixStream);

impl Caretaker {
    /// Call this before the sandbox is entered, while the program has one thread.
    pub(crate) fn start() -> io::Result<Self> {
        let (own, other) = UnixStream::pair()?;
        // SAFETY: the only other thread can be a name lookup that timed out. It waits inside the C library, which
        // resets its locks in the child.
        match unsafe { fork() }? {
            ForkResult::Parent { child } => {
                let _ = waitpid(child, None);
                Ok(Caretaker(own))
            }
            ForkResult::Child => {
                // A guardian would kill a descendant of the run.
                // SAFETY: this process has one thread.
                if unsafe { fork() }.is_ok_and(ForkResult::is_child) {
                    detach();
                    close_all_but(&other);
                    watch(&other);
                }
                exit_now(0)
            }
        }
    }

    pub(super) fn tell_files(&self, files: Files) {
        self.send(&Message::Files(files));
    }

    pub(super) fn tell_secrets(&self, secrets: &Secrets) {
        self.send(&Message::Secrets(secrets.values.clone()));
    }

    /// Ends the process, because the run has masked its files.
    pub(super) fn dismiss(&self) {
        self.send(&Message::Done);
        let _ = (&self.0).read_to_end(&mut Vec::new());
    }

    /// A run masks its files without the process too, so a failure does not end it.
    fn send(&self, message: &Message) {
        if let Ok(line) = serde_json::to_string(message) {
            let _ = writeln!(&self.0, "{line}");
        }
    }
}

/// The process must not keep the ports and pipes of the run open.
fn close_all_but(kept: &UnixStream) {
    if let Ok(null) = File::options().write(true).open("/dev/null") {
        let _ = dup2_stderr(&null);
    }
    let entries = fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
    let open: Vec<i32> = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    for number in
        open.into_iter().filter(|number| *number > libc::STDERR_FILENO && *number != kept.as_raw_fd())
    {
        // SAFETY: the process exits without using or dropping the values that own these descriptors.
        unsafe { libc::close(number) };
    }
}

fn watch(run: &UnixStream) {
    let mut files = None;
    let mut values = Values::new();
    for line in BufReader::new(run).lines().map_while(Result::ok) {
        match serde_json::from_str(&line) {
            // A suite may move the directory of a run that it has killed.
            Ok(Message::Files(told)) => files = std::env::set_current_dir(&told.run).ok().map(|()| told),
            Ok(Message::Secrets(told)) => values = told,
            Ok(Message::Done) => return,
            Err(_) => {}
        }
    }
    let Some(Files { nodes, mode, temporary, .. }) = files else { return };
    if let Some(dir) = temporary {
        let _ = fs::remove_dir_all(dir);
    }
    let secrets = Secrets::of_values(values);
    let mask = || secrets.mask_record(Path::new(".")).and(secrets.mask_nodes(&nodes));
    let _ = mask();
    std::thread::sleep(LAST_WRITES);
    if mask().is_ok() {
        let _ = fs::set_permissions(&nodes, Permissions::from_mode(mode));
    }
}
