//! The agent's directory, and cleanup of everything that an agent changes on its host.
//!
//! The directory records the agent's processes, undo commands and firewall table. This lets the guard,
//! the next run or an operator clean up after an agent that was killed.

use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::mount::{MntFlags, umount2};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};
use targets::RESERVED;
use thiserror::Error;

use super::processes::kill_all;
use crate::nodes::proc_scan::{ProcessId, ProcessInfo};

/// Lists the agent's processes and marks the directory as an agent's.
const PID_FILE: &str = ".stormglass/agent.json";
/// The name of the agent's host, since several hosts may share a home directory.
const HOST: &str = ".stormglass/host";
/// Commands that undo changes to the host, one per line. They run in reverse order.
const UNDO: &str = ".stormglass/undo.jsonl";
/// Exists while there may be an nftables table that outlives the agent.
const TABLE: &str = ".stormglass/nftables";
/// How long an agent may take to exit after SIGTERM.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);
/// How long killed processes may take to exit.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// An error from claiming or cleaning an agent's directory.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum HomeError {
    /// The directory contains unrelated files.
    #[error("{dir} contains files that do not belong to an agent; choose a new or empty directory", dir = .0.display())]
    Strange(PathBuf),
    /// Another agent is using the directory.
    #[error(
        "an agent is already running in {dir}; wait for its controller to exit, or stop it with \
         `stormglass agent clean --dir {dir}`",
        dir = .0.display()
    )]
    Taken(PathBuf),
    /// The directory cannot be created or written.
    #[error("cannot use the directory {dir}: {source}", dir = .dir.display())]
    Folder {
        /// The agent's directory.
        dir: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// An earlier agent's changes cannot be cleaned up.
    #[error("cannot finish cleaning up {dir}: {}", .left.join("; "), dir = .dir.display())]
    Dirty {
        /// The agent's directory.
        dir: PathBuf,
        /// A description of each remaining item.
        left: Vec<String>,
    },
}

/// An agent's directory.
#[derive(Clone, Debug)]
pub(super) struct Home {
    dir: PathBuf,
}

/// The agent's processes, with their IDs in the host's PID namespace.
#[derive(Debug, Serialize, Deserialize)]
struct PidFile {
    /// The boot ID, because process IDs are meaningless after a reboot.
    boot: String,
    guard: ProcessId,
    /// The guard's child. This is either the agent, whose session contains all servers, or the init of
    /// the PID namespace, whose exit kills them.
    #[serde(rename = "ward")]
    child: ProcessId,
}

impl Home {
    /// Creates the directory, cleaning up after a dead agent first if necessary.
    pub(super) fn claim(dir: &Path) -> Result<Self, HomeError> {
        let io_error = |source| HomeError::Folder { dir: dir.to_owned(), source };
        let dir = std::path::absolute(dir).map_err(io_error)?;
        if dir.join(PID_FILE).exists() {
            let before = Home { dir: dir.clone() };
            if before.pid_file().is_some_and(|pid_file| pid_file.guard.is_alive()) {
                return Err(HomeError::Taken(dir));
            }
            clean(&dir)?;
        }
        std::fs::create_dir_all(&dir).map_err(io_error)?;
        if std::fs::read_dir(&dir).map_err(io_error)?.next().is_some() {
            return Err(HomeError::Strange(dir));
        }
        let dir = dir.canonicalize().map_err(io_error)?;
        // Under root, a server may change its own user, and must still reach its files.
        if !nix::unistd::geteuid().is_root() {
            let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
            std::fs::set_permissions(&dir, private).map_err(io_error)?;
        }
        std::fs::create_dir(dir.join(RESERVED)).map_err(io_error)?;
        std::fs::write(dir.join(PID_FILE), "null\n").map_err(io_error)?;
        let host = nix::unistd::gethostname().unwrap_or_default();
        std::fs::write(dir.join(HOST), host.as_encoded_bytes()).map_err(io_error)?;
        Ok(Home { dir })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the name of the agent's nftables table or iptables chain.
    pub(super) fn table(&self) -> String {
        let hash = crc32fast::hash(self.dir.as_os_str().as_encoded_bytes());
        // iptables allows 28 characters.
        format!("stormglass-{hash:08x}")
    }

    pub(super) fn write_pid_file(&self, guard: Pid, child: Pid) -> io::Result<()> {
        let identity = |pid: Pid| ProcessInfo::now(pid.as_raw()).map(|seen| seen.identity);
        // A process that has already exited needs no cleanup.
        let (Some(guard), Some(child)) = (identity(guard), identity(child)) else { return Ok(()) };
        let pid_file = PidFile { boot: boot(), guard, child };
        std::fs::write(self.dir.join(PID_FILE), serde_json::to_vec(&pid_file)?)
    }

    /// Records the command that undoes a change. Call this before making the change.
    pub(super) fn record_undo(&self, undo: &[&str]) -> io::Result<()> {
        let mut line = serde_json::to_string(undo)?;
        line.push('\n');
        let mut file = std::fs::OpenOptions::new().create(true).append(true).open(self.dir.join(UNDO))?;
        file.write_all(line.as_bytes())
    }

    /// Creates or removes the marker for an nftables table.
    pub(super) fn expect_table(&self, is_expected: bool) -> io::Result<()> {
        let marker = self.dir.join(TABLE);
        if is_expected { std::fs::write(marker, self.table()) } else { std::fs::remove_file(marker) }
    }

    /// Undoes all changes to the host and removes the directory. Returns `left` plus anything else that
    /// could not be cleaned up. If anything remains, the directory is kept for the next attempt.
    pub(super) fn clean_up(&self, mut left: Vec<String>) -> Vec<String> {
        left.extend(self.undo());
        if self.dir.join(TABLE).exists() {
            match network::remove_host_filter(&self.table()) {
                // A stale marker is harmless, because deleting a missing table succeeds.
                Ok(()) => drop(self.expect_table(false)),
                Err(error) => left.push(format!("the nftables table {} ({error})", self.table())),
            }
        }
        detach_mounts(&self.dir);
        if !left.is_empty() {
            return left;
        }
        if let Err(error) = std::fs::remove_dir_all(&self.dir)
            && error.kind() != io::ErrorKind::NotFound
            // A mount point can be emptied but not removed.
            && std::fs::read_dir(&self.dir).is_ok_and(|mut entries| entries.next().is_some())
        {
            left.push(format!("the directory {} ({error})", self.dir.display()));
        }
        left
    }

    fn undo(&self) -> Vec<String> {
        let file = self.dir.join(UNDO);
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        let (mut failed, mut again) = (Vec::new(), String::new());
        for line in text.lines().rev() {
            // An incomplete line means that its change was never made.
            let Ok(command) = serde_json::from_str::<Vec<String>>(line) else { continue };
            if let Err(reason) = run(&command) {
                failed.push(reason);
                again.insert_str(0, &format!("{line}\n"));
            }
        }
        // If this fails, the commands run again later, which is harmless.
        let _ = if again.is_empty() { std::fs::remove_file(file) } else { std::fs::write(file, again) };
        failed
    }

    fn pid_file(&self) -> Option<PidFile> {
        let text = std::fs::read(self.dir.join(PID_FILE)).ok()?;
        let pid_file: Option<PidFile> = serde_json::from_slice(&text).ok()?;
        pid_file.filter(|pid_file| pid_file.boot == boot())
    }
}

/// Stops any agent running in `dir` and cleans up after it. Returns a description of what was found.
///
/// # Errors
/// Fails if the directory does not belong to an agent, or if something cannot be cleaned up.
pub fn clean(dir: &Path) -> Result<String, HomeError> {
    let dir = std::path::absolute(dir).map_err(|source| HomeError::Folder { dir: dir.to_owned(), source })?;
    let has_pid_file = dir.join(PID_FILE).exists();
    if !has_pid_file && std::fs::read_dir(&dir).is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(HomeError::Strange(dir));
    }
    let home = Home { dir: dir.canonicalize().unwrap_or(dir) };
    let mut found = String::new();
    let mut left = Vec::new();
    if let Some(pid_file) = home.pid_file() {
        if pid_file.guard.is_alive() {
            found.push_str("a running agent, ");
            terminate(pid_file.guard);
        }
        match kill_all(|seen| pid_file.include(seen), KILL_TIMEOUT) {
            Ok(0) => {}
            Ok(killed) => {
                let _ = write!(found, "{killed} processes, ");
            }
            Err(pid) => left.push(format!("process {pid} (could not be killed)")),
        }
    }
    found.push_str(if home.dir.exists() { "a directory" } else { "no directory" });
    let left = home.clean_up(left);
    if left.is_empty() { Ok(found) } else { Err(HomeError::Dirty { dir: home.dir, left }) }
}

impl PidFile {
    fn include(&self, seen: &ProcessInfo) -> bool {
        // A PID is not reused while a session has that ID. So this is the agent's session unless a
        // different process now leads it.
        let same_session = seen.session == self.child.pid
            && ProcessInfo::now(self.child.pid).is_none_or(|leader| leader.identity == self.child);
        seen.identity == self.guard || seen.identity == self.child || same_session
    }
}

fn terminate(guard: ProcessId) {
    let asked = Instant::now();
    let _ = kill(Pid::from_raw(guard.pid), Signal::SIGTERM);
    while guard.is_alive() && asked.elapsed() < SHUTDOWN_TIMEOUT {
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Returns the kernel's boot ID.
pub(super) fn boot() -> String {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

/// Unmounts all file systems below `dir`, innermost first.
fn detach_mounts(dir: &Path) {
    let text = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let points = text.lines().rev().filter_map(|line| line.split(' ').nth(4)).map(Path::new);
    for point in points.filter(|point| point.starts_with(dir) && *point != dir) {
        // A failure is reported later, when the directory cannot be removed.
        let _ = umount2(point, MntFlags::MNT_DETACH);
    }
}

/// Runs a command. On failure, the error includes its standard error.
pub(super) fn run(command: &[String]) -> Result<(), String> {
    let Some((program, arguments)) = command.split_first() else { return Ok(()) };
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("cannot run `{program}`: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(format!("`{}` failed: {}", command.join(" "), stderr.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_directory_with_unrelated_files() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("thesis.txt"), "years of work").unwrap();
        assert!(matches!(Home::claim(dir.path()), Err(HomeError::Strange(_))));
        assert!(matches!(clean(dir.path()), Err(HomeError::Strange(_))));
        assert!(dir.path().join("thesis.txt").exists());
    }

    #[test]
    fn undo_runs_in_reverse_and_reports_failures() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::claim(&dir.path().join("n1")).unwrap();
        let trace = dir.path().join("trace");
        let append = |word: &str| format!("echo {word} >> {}", trace.display());
        home.record_undo(&["sh", "-c", &append("first")]).unwrap();
        home.record_undo(&["sh", "-c", "echo too bad >&2; exit 1"]).unwrap();
        home.record_undo(&["sh", "-c", &append("last")]).unwrap();
        let failed = home.undo();
        assert_eq!(std::fs::read_to_string(trace).unwrap(), "last\nfirst\n");
        assert_eq!(failed, ["`sh -c echo too bad >&2; exit 1` failed: too bad"]);
    }

    #[test]
    fn failed_undo_is_kept_for_retry() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::claim(&dir.path().join("n1")).unwrap();
        let (trace, obstacle) = (dir.path().join("trace"), dir.path().join("obstacle"));
        std::fs::write(&obstacle, "").unwrap();
        home.record_undo(&["sh", "-c", &format!("test ! -e {}", obstacle.display())]).unwrap();
        home.record_undo(&["sh", "-c", &format!("echo once >> {}", trace.display())]).unwrap();
        assert_eq!(home.clean_up(Vec::new()).len(), 1);
        assert!(matches!(clean(home.dir()), Err(HomeError::Dirty { left, .. }) if left.len() == 1));
        assert!(matches!(Home::claim(home.dir()), Err(HomeError::Dirty { .. })));
        std::fs::remove_file(obstacle).unwrap();
        assert_eq!(clean(home.dir()).unwrap(), "a directory");
        assert!(!home.dir().exists());
        assert_eq!(std::fs::read_to_string(trace).unwrap(), "once\n");
    }

    #[test]
    fn reclaims_directory_of_dead_agent() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::claim(dir.path()).unwrap();
        std::fs::write(home.dir().join("server.log"), "old").unwrap();
        let home = Home::claim(dir.path()).unwrap();
        assert!(!home.dir().join("server.log").exists());
        assert_eq!(clean(dir.path()).unwrap(), "a directory");
        assert_eq!(clean(dir.path()).unwrap(), "no directory");
    }
}
