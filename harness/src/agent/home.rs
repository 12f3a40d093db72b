//! The folder of an agent, and everything that an agent may leave behind.
//!
//! Whatever an agent changes on its machine can be found by its folder: the processes that live
//! there, how its changes are undone, the name of its table. So a guard, the next run or a person can
//! clean up after one that was killed.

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
use crate::nodes::census::{Identity, Seen};

/// Says who lives in the folder; without it a folder is not ours.
const PID_FILE: &str = ".stormglass/agent.json";
/// Commands that undo what was done to the machine, one a line, the last one first.
const UNDO: &str = ".stormglass/undo.jsonl";
/// There while the machine's packet filter may have a table of ours that outlives us.
const TABLE: &str = ".stormglass/nftables";
/// How long an agent that was asked to end may take.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);
/// How long killed processes may take to vanish.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a folder cannot be an agent's.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum HomeError {
    /// There is something in it.
    #[error("{dir} has files that are not an agent's; name another folder, or an empty one", dir = .0.display())]
    Strange(PathBuf),
    /// An agent lives there.
    #[error(
        "an agent lives in {dir}; it ends by itself when its controller is gone, or by \
         `stormglass agent clean --dir {dir}`",
        dir = .0.display()
    )]
    Taken(PathBuf),
    /// It cannot be made or written.
    #[error("cannot use the folder {dir}: {source}", dir = .dir.display())]
    Folder {
        /// The folder.
        dir: PathBuf,
        /// The operating system's word.
        source: io::Error,
    },
    /// What an earlier agent left there cannot be cleaned up.
    #[error("{dir} was left dirty: {}", .left.join("; "), dir = .dir.display())]
    Dirty {
        /// The folder.
        dir: PathBuf,
        /// What is left.
        left: Vec<String>,
    },
}

/// An agent's folder.
#[derive(Clone, Debug)]
pub(super) struct Home {
    dir: PathBuf,
}

/// Who lives in a folder, as the machine counts processes.
#[derive(Debug, Serialize, Deserialize)]
struct PidFile {
    /// Numbers of processes mean nothing after another start of the machine.
    boot: String,
    guard: Identity,
    /// What the guard watches over: the agent, whose session all servers are in, or the first process
    /// of a process namespace, with which everything in it dies.
    #[serde(rename = "ward")]
    child: Identity,
}

impl Home {
    /// Makes the folder, or takes over that of a dead agent and cleans it.
    pub(super) fn claim(dir: &Path) -> Result<Self, HomeError> {
        let io_error = |source| HomeError::Folder { dir: dir.to_owned(), source };
        let dir = std::path::absolute(dir).map_err(io_error)?;
        if dir.join(PID_FILE).exists() {
            let before = Home { dir: dir.clone() };
            if before.pid_file().is_some_and(|pid_file| pid_file.guard.lives()) {
                return Err(HomeError::Taken(dir));
            }
            clean(&dir)?;
        }
        std::fs::create_dir_all(&dir).map_err(io_error)?;
        if std::fs::read_dir(&dir).map_err(io_error)?.next().is_some() {
            return Err(HomeError::Strange(dir));
        }
        let dir = dir.canonicalize().map_err(io_error)?;
        std::fs::create_dir(dir.join(RESERVED)).map_err(io_error)?;
        std::fs::write(dir.join(PID_FILE), "null\n").map_err(io_error)?;
        Ok(Home { dir })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The name of whatever an agent adds to the machine's packet filter.
    pub(super) fn table(&self) -> String {
        let hash = crc32fast::hash(self.dir.as_os_str().as_encoded_bytes());
        // iptables allows 28 characters.
        format!("stormglass-{hash:08x}")
    }

    /// Remembers who lives here.
    pub(super) fn write_pid_file(&self, guard: Pid, child: Pid) -> io::Result<()> {
        let identity = |pid: Pid| Seen::now(pid.as_raw()).map(|seen| seen.identity);
        // One that has ended already needs no finding.
        let (Some(guard), Some(child)) = (identity(guard), identity(child)) else { return Ok(()) };
        let pid_file = PidFile { boot: boot(), guard, child };
        std::fs::write(self.dir.join(PID_FILE), serde_json::to_vec(&pid_file)?)
    }

    /// Remembers how a change to the machine is undone; to be called before it is made.
    pub(super) fn record_undo(&self, undo: &[&str]) -> io::Result<()> {
        let mut line = serde_json::to_string(undo)?;
        line.push('\n');
        let mut file = std::fs::OpenOptions::new().create(true).append(true).open(self.dir.join(UNDO))?;
        file.write_all(line.as_bytes())
    }

    /// Remembers that there may be a table of nftables from now on, or that there is none after all.
    pub(super) fn expect_table(&self, is_expected: bool) -> io::Result<()> {
        let marker = self.dir.join(TABLE);
        if is_expected { std::fs::write(marker, self.table()) } else { std::fs::remove_file(marker) }
    }

    /// Undoes what was done to the machine, and removes the folder, unless something is left: then it is
    /// what the next who tries goes by. `left` is what is known to be. Returns all of it.
    pub(super) fn clean_up(&self, mut left: Vec<String>) -> Vec<String> {
        left.extend(self.undo());
        if self.dir.join(TABLE).exists() {
            match crate::net::remove_host_filter(&self.table()) {
                // The folder goes anyway, or the table is not there when it is looked for again.
                Ok(()) => drop(self.expect_table(false)),
                Err(error) => left.push(format!("the table {} of nftables ({error})", self.table())),
            }
        }
        detach_mounts(&self.dir);
        if !left.is_empty() {
            return left;
        }
        if let Err(error) = std::fs::remove_dir_all(&self.dir)
            && error.kind() != io::ErrorKind::NotFound
            // A folder that was mounted for us can only be emptied.
            && std::fs::read_dir(&self.dir).is_ok_and(|mut entries| entries.next().is_some())
        {
            left.push(format!("the folder {} ({error})", self.dir.display()));
        }
        left
    }

    fn undo(&self) -> Vec<String> {
        let file = self.dir.join(UNDO);
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        let (mut failed, mut again) = (Vec::new(), String::new());
        for line in text.lines().rev() {
            // A line that is not whole was not written when its change was to be made.
            let Ok(command) = serde_json::from_str::<Vec<String>>(line) else { continue };
            if let Err(reason) = run(&command) {
                failed.push(reason);
                again.insert_str(0, &format!("{line}\n"));
            }
        }
        // If it cannot be written everything is undone again, which does no harm.
        let _ = if again.is_empty() { std::fs::remove_file(file) } else { std::fs::write(file, again) };
        failed
    }

    fn pid_file(&self) -> Option<PidFile> {
        let text = std::fs::read(self.dir.join(PID_FILE)).ok()?;
        let pid_file: Option<PidFile> = serde_json::from_slice(&text).ok()?;
        pid_file.filter(|pid_file| pid_file.boot == boot())
    }
}

/// Ends the agent of a folder, if it lives, and cleans up whatever one has left. Returns what was
/// found, in words.
///
/// # Errors
/// When the folder is not an agent's, or something cannot be cleaned up.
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
        if pid_file.guard.lives() {
            found.push_str("a living agent, ");
            terminate(pid_file.guard);
        }
        match kill_all(|seen| pid_file.include(seen), KILL_TIMEOUT) {
            Ok(killed) => {
                let _ = write!(found, "{killed} processes, ");
            }
            Err(pid) => left.push(format!("process {pid}, which does not die")),
        }
    }
    found.push_str(if home.dir.exists() { "a folder" } else { "no folder" });
    let left = home.clean_up(left);
    if left.is_empty() { Ok(found) } else { Err(HomeError::Dirty { dir: home.dir, left }) }
}

impl PidFile {
    fn include(&self, seen: &Seen) -> bool {
        // A number stays taken for as long as a session has it, so members of it are the same ones
        // unless the number leads somebody else.
        let same_session = seen.session == self.child.pid
            && Seen::now(self.child.pid).is_none_or(|leader| leader.identity == self.child);
        seen.identity == self.guard || seen.identity == self.child || same_session
    }
}

fn terminate(guard: Identity) {
    let asked = Instant::now();
    let _ = kill(Pid::from_raw(guard.pid), Signal::SIGTERM);
    while guard.lives() && asked.elapsed() < SHUTDOWN_TIMEOUT {
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Which start of the machine this is.
pub(super) fn boot() -> String {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

/// Takes file systems off the folder that were mounted below it, the innermost first.
fn detach_mounts(dir: &Path) {
    let text = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let points = text.lines().rev().filter_map(|line| line.split(' ').nth(4)).map(Path::new);
    for point in points.filter(|point| point.starts_with(dir) && *point != dir) {
        // What stays is told when the folder cannot be removed.
        let _ = umount2(point, MntFlags::MNT_DETACH);
    }
}

/// Runs a program that says nothing if all is well.
pub(super) fn run(command: &[String]) -> Result<(), String> {
    let Some((program, arguments)) = command.split_first() else { return Ok(()) };
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("cannot run `{program}`: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(format!("`{}` said: {}", command.join(" "), stderr.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_of_somebody_else_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("thesis.txt"), "years of work").unwrap();
        assert!(matches!(Home::claim(dir.path()), Err(HomeError::Strange(_))));
        assert!(matches!(clean(dir.path()), Err(HomeError::Strange(_))));
        assert!(dir.path().join("thesis.txt").exists());
    }

    #[test]
    fn changes_are_undone_in_reverse_and_failures_are_named() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::claim(&dir.path().join("n1")).unwrap();
        let trace = dir.path().join("trace");
        let append = |word: &str| format!("echo {word} >> {}", trace.display());
        home.record_undo(&["sh", "-c", &append("first")]).unwrap();
        home.record_undo(&["sh", "-c", "echo too bad >&2; exit 1"]).unwrap();
        home.record_undo(&["sh", "-c", &append("last")]).unwrap();
        let failed = home.undo();
        assert_eq!(std::fs::read_to_string(trace).unwrap(), "last\nfirst\n");
        assert_eq!(failed, ["`sh -c echo too bad >&2; exit 1` said: too bad"]);
    }

    #[test]
    fn what_cannot_be_undone_is_remembered_until_it_can() {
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
        assert_eq!(clean(home.dir()).unwrap(), "a folder");
        assert!(!home.dir().exists());
        assert_eq!(std::fs::read_to_string(trace).unwrap(), "once\n");
    }

    #[test]
    fn a_dead_agents_folder_is_taken_over() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::claim(dir.path()).unwrap();
        std::fs::write(home.dir().join("server.log"), "old").unwrap();
        let home = Home::claim(dir.path()).unwrap();
        assert!(!home.dir().join("server.log").exists());
        assert_eq!(clean(dir.path()).unwrap(), "a folder");
        assert_eq!(clean(dir.path()).unwrap(), "no folder");
    }
}
