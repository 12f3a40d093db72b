//! Limits of a running server, set from outside and read back.

use std::collections::BTreeMap;
use std::io;

use serde_json::{Value as Json, json};

use super::census::Identity;
use super::node::{Answer, Limits};

type Resource = libc::__rlimit_resource_t;

/// What is limited, by its name in the evidence, and how much of it a process uses now.
type Limited = (&'static str, Resource, fn(i32) -> io::Result<u64>);

const MEMORY: Limited = ("address_space_bytes", libc::RLIMIT_AS, address_space);
const FILES: Limited = ("open_files", libc::RLIMIT_NOFILE, open_files);

/// The soft limits that a server's processes had before we touched them.
#[derive(Default)]
pub(super) struct OriginalLimits(BTreeMap<Resource, BTreeMap<i32, u64>>);

impl OriginalLimits {
    /// Sets the soft limits that are wanted, relative to what each process uses now, and leaves the others
    /// alone; if none is wanted, all are as they were. Says what `/proc` then has for the first process.
    ///
    /// # Errors
    /// The kernel's answer, or that the limits read back are others.
    pub(super) fn set(&mut self, processes: &[Identity], wanted: Limits) -> io::Result<Answer> {
        let Some(first) = processes.first() else { return Err(io::ErrorKind::NotFound.into()) };
        if wanted == Limits::default() {
            return self.restore(processes);
        }
        let mut seen = json!({"pid": first.pid, "processes": processes.len()});
        let wanted = [(MEMORY, wanted.more_memory_mb.map(|more| more << 20)), (FILES, wanted.more_files)];
        for ((name, resource, usage), more) in wanted {
            let Some(more) = more else { continue };
            let before = self.0.entry(resource).or_default();
            for (at, member) in processes.iter().enumerate() {
                let mut limit = || -> io::Result<u64> {
                    let original = soft(member.pid, resource)?;
                    let original = *before.entry(member.pid).or_insert(original);
                    // It may have no more than its own limit allows, whatever we say.
                    set_soft(member.pid, resource, usage(member.pid)?.saturating_add(more).min(original))
                };
                match limit() {
                    Ok(limit) if at == 0 && Some(&limit) == before.get(&member.pid) => {
                        let reason =
                            format!("the server may have no more than {limit} {name} anyway; choose less");
                        // Of two limits the other may be set already.
                        self.restore(processes)?;
                        return Ok(Answer::Cannot(reason));
                    }
                    Ok(limit) if at == 0 => seen[name] = as_json(limit),
                    Err(error) if at == 0 || member.lives() => return Err(error),
                    _ => {}
                }
            }
        }
        Ok(Answer::Done(seen))
    }

    fn restore(&mut self, processes: &[Identity]) -> io::Result<Answer> {
        if self.0.is_empty() {
            return Ok(Answer::Nothing("its limits are its own".to_owned()));
        }
        let first = processes[0].pid;
        let mut seen = json!({"pid": first, "processes": processes.len()});
        for (name, resource, _) in [MEMORY, FILES] {
            let Some(before) = self.0.get(&resource) else { continue };
            for member in processes {
                // Who was forked since has inherited what we set.
                let Some(original) = before.get(&member.pid).or_else(|| before.get(&first)) else { continue };
                match set_soft(member.pid, resource, *original) {
                    Ok(limit) if member.pid == first => seen[name] = as_json(limit),
                    Err(error) if member.lives() => return Err(error),
                    _ => {}
                }
            }
        }
        self.0.clear();
        Ok(Answer::Done(seen))
    }
}

/// No limit is `null`.
fn as_json(limit: u64) -> Json {
    json!((limit != libc::RLIM_INFINITY).then_some(limit))
}

fn soft(pid: i32, resource: Resource) -> io::Result<u64> {
    exchange(pid, resource, None).map(|limit| limit.rlim_cur)
}

/// Sets one soft limit, and returns it as read back.
fn set_soft(pid: i32, resource: Resource, soft: u64) -> io::Result<u64> {
    let now = exchange(pid, resource, None)?;
    exchange(pid, resource, Some(libc::rlimit { rlim_cur: soft, rlim_max: now.rlim_max }))?;
    let found = exchange(pid, resource, None)?.rlim_cur;
    if found == soft {
        Ok(found)
    } else {
        Err(io::Error::other(format!("a limit was set to {soft} and is {found}")))
    }
}

/// Reads a limit, and sets a new one if there is one.
fn exchange(pid: i32, resource: Resource, new: Option<libc::rlimit>) -> io::Result<libc::rlimit> {
    let mut old = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    let new = new.as_ref().map_or(std::ptr::null(), std::ptr::from_ref);
    // SAFETY: both pointers are null or lead to an rlimit that outlives the call.
    let answer = unsafe { libc::prlimit(pid, resource, new, &raw mut old) };
    if answer == 0 { Ok(old) } else { Err(io::Error::last_os_error()) }
}

fn address_space(pid: i32) -> io::Result<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/statm"))?;
    let pages = text.split_whitespace().next().and_then(|pages| pages.parse::<u64>().ok());
    // SAFETY: sysconf takes any number and only answers.
    let page = u64::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }).unwrap_or(4096);
    pages.map(|pages| pages * page).ok_or_else(|| io::Error::other("the kernel does not tell its size"))
}

/// One more than the highest descriptor: that is what the limit counts.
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

    /// The soft limits of memory and files.
    fn soft_limits(pid: i32) -> [u64; 2] {
        [libc::RLIMIT_AS, libc::RLIMIT_NOFILE].map(|resource| soft(pid, resource).expect("a limit"))
    }

    /// A group of processes, killed when this is dropped.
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
    fn only_the_limit_that_is_asked_for_is_set_and_put_back_exactly() {
        // Its soft limit is below the hard one, as is usual; and it has a child.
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
        assert!(matches!(set(Limits::default()), Ok(Answer::Nothing(_))), "there is nothing to put back");
        assert!(matches!(set(files(1_000_000)), Ok(Answer::Cannot(_))), "it may not have that many anyway");
        assert_eq!(soft_limits(pid)[1], 900);

        drop(group);
        child.wait().unwrap();
        assert!(set(files(1)).is_err(), "a process that is gone has no limits");
    }
}
