//! Reads from `/proc` what a thread has asked for while it waits for the disk.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::time::{Duration, Instant};

use nix::unistd::{SysconfVar, sysconf};

/// How long a thread may take from sending its request to sleeping. A busy machine can preempt it in between.
const SLEEP_LIMIT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_micros(20);

/// The system call that a thread is in.
pub(super) enum SystemCall {
    /// `fsync` or `fdatasync`.
    Fsync,
    /// With its addresses.
    Msync(Range<u64>),
    Other,
}

pub(super) fn system_call(thread: u32) -> io::Result<SystemCall> {
    let began = Instant::now();
    while began.elapsed() < SLEEP_LIMIT {
        let line = std::fs::read_to_string(format!("/proc/{thread}/syscall"))?;
        if !line.starts_with("running") {
            return parse_call(&line).ok_or_else(|| ErrorKind::InvalidData.into());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Err(ErrorKind::TimedOut.into())
}

fn parse_call(line: &str) -> Option<SystemCall> {
    let mut words = line.split_whitespace();
    Some(match words.next()?.parse().ok()? {
        libc::SYS_fsync | libc::SYS_fdatasync => SystemCall::Fsync,
        libc::SYS_msync => {
            let start = hexadecimal(words.next()?)?;
            // The call covers whole pages of memory, which on arm64 can be larger than those of the disk.
            let page = sysconf(SysconfVar::PAGE_SIZE).ok()??.unsigned_abs();
            let length = hexadecimal(words.next()?)?.checked_next_multiple_of(page)?;
            SystemCall::Msync(start..start.saturating_add(length))
        }
        _ => SystemCall::Other,
    })
}

/// Returns the ranges of a file that the thread has mapped at these addresses.
pub(super) fn mapped_ranges(thread: u32, memory: &Range<u64>, inode: u64) -> io::Result<Vec<Range<u64>>> {
    let maps = std::fs::read(format!("/proc/{thread}/maps"))?;
    Ok(String::from_utf8_lossy(&maps).lines().filter_map(|line| mapped_range(line, memory, inode)).collect())
}

/// Reads a line of the form `START-END PERMISSIONS OFFSET DEVICE INODE PATH`.
fn mapped_range(line: &str, memory: &Range<u64>, inode: u64) -> Option<Range<u64>> {
    let mut words = line.split_whitespace();
    let (start, end) = words.next()?.split_once('-')?;
    let mapping = hexadecimal(start)?..hexadecimal(end)?;
    let offset = hexadecimal(words.nth(1)?)?;
    let common = memory.start.max(mapping.start)..memory.end.min(mapping.end);
    if common.is_empty() || words.nth(1)?.parse() != Ok(inode) {
        return None;
    }
    let in_file = |address: u64| address - mapping.start + offset;
    Some(in_file(common.start)..in_file(common.end))
}

fn hexadecimal(word: &str) -> Option<u64> {
    u64::from_str_radix(word.trim_start_matches("0x"), 16).ok()
}
