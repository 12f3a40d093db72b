//! Sets and verifies the resource limits of a running server.

use std::collections::BTreeMap;
use std::io;

use serde_json::{Value as Json, json};

use super::node::{Answer, Limits};
use super::proc_scan::{ProcessId, Resource, prlimit};

/// A resource's name in the evidence, its rlimit, and a function that returns a process's current usage.
type Limited = (&'static str, Resource, fn(i32) -> io::Result<u64>);

const MEMORY: Limited = ("address_space_bytes", libc::RLIMIT_AS, address_space);
const FILES: Limited = ("open_files", libc::RLIMIT_NOFILE, open_files);

/// The soft limits that a server's processes had before the fault.
#[derive(Default)]
pub(super) struct OriginalLimits(BTreeMap<Resource, BTreeMap<i32, u64>>);

impl OriginalLimits {
    /// Sets the requested soft limits relative to each process's current usage, or restores the original
    /// limits if none is requested. Returns the main process's new limits as evidence.
    ///
    /// # Errors
    /// Fails if the kernel rejects a limit or reports a different one afterwards.
    pub(super) fn set(&mut self, processes: &[ProcessId], wanted: Limits) -> io::Result<Answer> {
        let Some(first) = processes.first() else { return Err(io::ErrorKind::NotFound.into()) };
        if wanted == Limits::default() {
            return self.restore(processes);
        }
        let mut evidence = json!({"pid": first.pid, "processes": processes.len()});
        let wanted = [(MEMORY, wanted.more_memory_mb.map(|more| more << 20)), (FILES, wanted.more_files)];
        for ((name, resource, usage), more) in wanted {
            let Some(more) = more else { continue };
            let before = self.0.entry(resource).or_default();
            for (at, member) in processes.iter().enumerate() {
                let mut limit = || -> io::Result<u64> {
                    let original = soft(member.pid, resource)?;
                    let original = *before.entry(member.pid).or_insert(original);
                    // Never raise a limit above its original value.
                    set_soft(member.pid, resource, usage(member.pid)?.saturating_add(more).min(original))
                };
                match limit() {
                    Ok(limit) if at == 0 && Some(&limit) == before.get(&member.pid) => {
                        let reason =
                            format!("the server is already limited to {limit} {name}; use a smaller amount");
                        // The other limit may already be set.
                        self.restore(processes)?;
                        return Ok(Answer::Cannot(reason));
                    }
                    Ok(limit) if at == 0 => evidence[name] = as_json(limit),
                    Err(error) if at == 0 || member.is_alive() => return Err(error),
                    _ => {}
                }
            }
        }
        Ok(Answer::Done(evidence))
    }

    fn restore(&mut self, processes: &[ProcessId]) -> io::Result<Answer> {
        if self.0.is_empty() {
            return Ok(Answer::Nothing("the server's limits were not changed".to_owned()));
        }
        let first = processes[0].pid;
        let mut evidence = json!({"pid": first, "processes": processes.len()});
        for (name, resource, _) in [MEMORY, FILES] {
            let Some(before) = self.0.get(&resource) else { continue };
            for member in processes {
                // Processes forked during the fault inherited the lowered limit.
                let Some(original) = before.get(&member.pid).or_else(|| before.get(&first)) else { continue };
                match set_soft(member.pid, resource, *original) {
                    Ok(limit) if member.pid == first => evidence[name] = as_json(limit),
                    Err(error) if member.is_alive() => return Err(error),
                    _ => {}
                }
            }
        }
        self.0.clear();
        Ok(Answer::Done(evidence))
    }
}

/// Converts a limit to JSON, with `null` for unlimited.
fn as_json(limit: u64) -> Json {
    json!((limit != libc::RLIM_INFINITY).then_some(limit))
}

fn soft(pid: i32, resource: Resource) -> io::Result<u64> {
    exchange(pid, resource, None).map(|limit| limit.rlim_cur)
}

/// Sets one soft limit, and returns it as read back.
fn set_soft(pid: i32, resource: Resource, soft: u64) -> io::Result<u64> {
    let now = exchange(pid, resource, None)?;
    // A server may lower its hard limit during the fault, as Redis does when it starts.
    let soft = soft.min(now.rlim_max);
    exchange(pid, resource, Some(libc::rlimit { rlim_cur: soft, rlim_max: now.rlim_max }))?;
    let found = exchange(pid, resource, None)?.rlim_cur;
    if found == soft {
        Ok(found)
    } else {
        Err(io::Error::other(format!("a limit was set to {soft} but reads back as {found}")))
    }
}

/// Returns the current limit and replaces it with `new`, if given.
fn exchange(pid: i32, resource: Resource, new: Option<libc::rlimit>) -> io::Result<libc::rlimit> {
    match prlimit(pid, resource, new) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            super::user::as_owner_of(pid, || prlimit(pid, resource, new))
        }
        exchanged => exchanged,
    }
}

fn address_space(pid: i32) -> io::Result<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/statm"))?;
    let pages = text.split_whitespace().next().and_then(|pages| pages.parse::<u64>().ok());
    // SAFETY: sysconf accepts any argument and has no side effects.
    let page = u64::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }).unwrap_or(4096);
    pages.map(|pages| pages * page).ok_or_else(|| io::Error::other("cannot read the process size from /proc"))
}

/// Returns the highest open descriptor plus one, which is what `RLIMIT_NOFILE` restricts.
fn open_files(pid: i32) -> io::Result<u64> {
    let highest = std::fs::read_dir(format!("/proc/{pid}/fd"))?
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse::<u64>().ok())
        .max();
    Ok(highest.map_or(0, |highest| highest + 1))
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::os::unix::process::CommandExt;
    use std::process::{Command, Stdio};

    use super::*;
    use crate::nodes::process_tree;

    /// Returns the soft limits for memory and open files.
    fn soft_limits(pid: i32) -> [u64; 2] {
        [libc::RLIMIT_AS, libc::RLIMIT_NOFILE].map(|resource| soft(pid, resource).expect("a limit"))
    }

    /// A process group that is killed on drop.
    struct Group(i32);

    impl Drop for Group {
        fn drop(&mut self) {
            let _ = nix::sys::signal::killpg(
                nix::unistd::Pid::from_raw(self.0),
                nix::sys::signal::Signal::SIGKILL,
            );
        }
    }

    #[test]
    fn sets_and_restores_only_the_requested_limit() {
        // The shell has a child and, as is usual, a soft limit below its hard limit.
        let script = "ulimit -S -n 900; sleep 600 & echo; wait";
        let mut command = Command::new("sh");
        command.args(["-c", script]).process_group(0).stdout(Stdio::piped());
        let mut child = command.spawn().expect("a shell");
        BufReader::new(child.stdout.take().expect("a pipe")).read_line(&mut String::new()).expect("a line");
        let pid = i32::try_from(child.id()).unwrap();
        let group = Group(pid);
        let processes = process_tree::find(pid);
        let before: Vec<_> = processes.iter().map(|member| soft_limits(member.pid)).collect();
        assert_eq!((before.len(), before[0][1]), (2, 900));

        let mut originals = OriginalLimits::default();
        let files = |more_files| Limits { more_files: Some(more_files), ..Limits::default() };
        let memory = Limits { more_memory_mb: Some(1), ..Limits::default() };
        let mut set = |wanted| originals.set(&processes, wanted);
        let Answer::Done(tight) = set(files(2)).unwrap() else { panic!("a limit") };
        assert!(tight["open_files"].as_u64() < Some(900) && tight.get("address_space_bytes").is_none());
        for (member, before) in processes.iter().zip(&before) {
            let [memory, files] = soft_limits(member.pid);
            assert!(memory == before[0] && files < 900, "{memory} {files}");
        }
        assert!(matches!(set(memory), Ok(Answer::Done(_))));
        assert!(soft_limits(pid)[0] < before[0][0]);
        assert!(matches!(set(Limits::default()), Ok(Answer::Done(_))));
        let after: Vec<_> = processes.iter().map(|member| soft_limits(member.pid)).collect();
        assert_eq!(after, before);
        assert!(matches!(set(Limits::default()), Ok(Answer::Nothing(_))), "nothing to restore");
        assert!(matches!(set(files(1_000_000)), Ok(Answer::Cannot(_))), "the original limit is lower");
        assert_eq!(soft_limits(pid)[1], 900);
        set(files(2)).unwrap();
        exchange(pid, libc::RLIMIT_NOFILE, Some(libc::rlimit { rlim_cur: 400, rlim_max: 500 })).unwrap();
        set(Limits::default()).unwrap();
        assert_eq!(soft_limits(pid)[1], 500);

        drop(group);
        child.wait().unwrap();
        assert!(set(files(1)).is_err(), "the process has exited");
    }
}
