//! Installs the hooks in a process's vDSO.
//!
//! Installation has two steps to keep the pause short. One thread maps the pages while the others run.
//! Then all threads stop while the jumps are written.

use std::fs::File;

use nix::errno::Errno;

use super::super::ClockError;
use super::code::{CODE, SIGNATURE};
use super::control::{Control, PAGE};
use super::memory::{self, Region};
use super::prologue::{clock_gettime_trampoline, destination, diversion, diversion_size};
use super::session::{BorrowedThread, PtraceSession};
use super::vdso::{Function, Vdso};

/// The hook code and control page, mapped into a process.
pub struct Prepared {
    pub control: Control,
    /// The address of the hook code. The control page follows it.
    pub code: u64,
    /// The jumps still to write, by address. Empty if the process was already patched.
    jumps: Vec<(u64, Vec<u8>)>,
}

/// Maps the hook code and the control page, using one thread. If an earlier controller installed the
/// hooks, only the control page is replaced.
///
/// Returns `None` if the caller should retry.
///
/// # Errors
/// Fails if the vDSO is unsupported or an injected system call fails.
pub fn prepare(session: &PtraceSession) -> Result<Option<Prepared>, ClockError> {
    let pid = session.pid();
    let unusable = |reason| ClockError::Vdso { pid, reason };
    let map = memory::map(pid).map_err(ClockError::system("read the memory map of the process"))?;
    let region = map.iter().find(|region| region.name == "[vdso]");
    let region = region.ok_or(unusable("it is missing (was the machine booted with `vdso=0`?)"))?;
    let image = memory::read(pid, region.start, (region.end - region.start) as usize)
        .map_err(ClockError::system("read the vDSO of the process"))?;
    let vdso = Vdso::read(&image).map_err(unusable)?;
    let instruction =
        region.start + vdso.system_call().ok_or(unusable("it contains no syscall instruction"))? as u64;

    let mut entries = Vec::new();
    for (name, hook) in CODE.hooks() {
        let Function { offset, size } = vdso.function(name).ok_or(unusable("it lacks a time function"))?;
        if size < diversion_size(&image[offset..]) {
            return Err(unusable("a function is too short for a jump"));
        }
        entries.push((region.start + offset as u64, hook as u64, &image[offset..]));
    }
    let (entry, _, function) = entries[0];

    let Some(mut worker) = session.borrow()? else { return Ok(None) };
    if let Some(code) = patched_before(pid, entry, function)? {
        let control = share_page(&mut worker, instruction, code, entry)?;
        return Ok(Some(Prepared { control, code, jumps: Vec::new() }));
    }
    let code = match map_pages(&mut worker, instruction, &map, region) {
        // Another thread mapped that address first.
        Err(ClockError::Refused { source: Errno::EEXIST, .. }) => return Ok(None),
        code => code?,
    };
    let mut install = || {
        session
            .write(code, &CODE.at(code, |location| clock_gettime_trampoline(location, entry, function)))?;
        let jumps = entries
            .iter()
            .map(|&(entry, hook, function)| Some((entry, diversion(entry, function, code + hook)?)));
        let jumps = jumps.collect::<Option<_>>().ok_or(unusable("there is no free address range near it"))?;
        let control = share_page(&mut worker, instruction, code, entry)?;
        Ok(Prepared { control, code, jumps })
    };
    let installed = install();
    if installed.is_err() {
        let arguments = [code, 2 * PAGE as u64, 0, 0, 0, 0];
        let _ = worker.system_call("unmap memory", instruction, libc::SYS_munmap, arguments);
    }
    installed.map(Some)
}

impl Prepared {
    /// Returns whether the jumps still have to be written.
    pub fn is_unfinished(&self) -> bool {
        !self.jumps.is_empty()
    }

    /// Writes the jumps. All threads must be stopped. Returns `false` if one would resume inside a jump;
    /// the caller should let them run briefly and retry.
    ///
    /// # Errors
    /// Fails if the process has exited or called exec.
    pub fn finish(&self, session: &PtraceSession) -> Result<bool, ClockError> {
        // A thread that resumes at the first byte is safe, because it takes the jump.
        let insides: Vec<_> =
            self.jumps.iter().map(|(entry, jump)| entry + 1..entry + jump.len() as u64).collect();
        if session.would_resume_in(&insides)? {
            return Ok(false);
        }
        for (entry, jump) in &self.jumps {
            session.write(*entry, jump)?;
        }
        Ok(true)
    }
}

/// Returns the address of the hooks that an earlier controller installed, if any.
fn patched_before(pid: i32, entry: u64, function: &[u8]) -> Result<Option<u64>, ClockError> {
    let code = destination(entry, function).map(|to| to.wrapping_sub(CODE.clock_gettime as u64));
    let constant = CODE.constant();
    let Some((code, found)) =
        code.and_then(|code| Some((code, memory::read(pid, code, constant.len()).ok()?)))
    else {
        return Ok(None);
    };
    if found == constant {
        Ok(Some(code))
    } else if found.starts_with(SIGNATURE) {
        let reason = "another version of Stormglass has patched it; restart the process";
        Err(ClockError::Vdso { pid, reason })
    } else {
        Ok(None)
    }
}

/// Maps two readable, executable pages near the vDSO.
fn map_pages(
    worker: &mut BorrowedThread,
    instruction: u64,
    map: &[Region],
    vdso: &Region,
) -> Result<u64, ClockError> {
    let size = 2 * PAGE as u64;
    let location = memory::gap_near(map, vdso.start, size);
    let location = location
        .ok_or(ClockError::Vdso { pid: worker.pid(), reason: "there is no free address range near it" })?;
    // Many services forbid memory that is both writable and executable. ptrace can write to it anyway.
    let protection = (libc::PROT_READ | libc::PROT_EXEC) as u64;
    let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE) as u64;
    let arguments = [location, size, protection, flags, u64::MAX, 0];
    worker.system_call("map executable memory", instruction, libc::SYS_mmap, arguments)
}

/// Creates the shared control page after the hook code at `code`.
fn share_page(
    worker: &mut BorrowedThread,
    instruction: u64,
    code: u64,
    entry: u64,
) -> Result<Control, ClockError> {
    let mut create = |flags| {
        let arguments = [code, u64::from(flags), 0, 0, 0, 0];
        worker.system_call("create shared memory", instruction, libc::SYS_memfd_create, arguments)
    };
    // Kernels before 6.3 reject MFD_NOEXEC_SEAL. Later ones warn if it is missing.
    let descriptor = match create(libc::MFD_CLOEXEC | libc::MFD_NOEXEC_SEAL) {
        Err(ClockError::Refused { source: Errno::EINVAL, .. }) => create(libc::MFD_CLOEXEC),
        descriptor => descriptor,
    }?;
    let mut share = || {
        let path = format!("/proc/{}/fd/{descriptor}", worker.tid);
        let file = File::options().read(true).write(true).open(path);
        let file = file.map_err(|error| error.raw_os_error().map_or(Errno::EIO, Errno::from_raw));
        let control = file.and_then(|file| Control::make(&file, entry));
        let control = control.map_err(ClockError::system("share memory with the process"))?;
        let protection = (libc::PROT_READ | libc::PROT_WRITE) as u64;
        let flags = (libc::MAP_SHARED | libc::MAP_FIXED) as u64;
        let location = [code + PAGE as u64, PAGE as u64, protection, flags, descriptor, 0];
        worker.system_call("map shared memory", instruction, libc::SYS_mmap, location)?;
        Ok(control)
    };
    let control = share();
    let _ = worker.system_call("close a file", instruction, libc::SYS_close, [descriptor, 0, 0, 0, 0, 0]);
    control
}
