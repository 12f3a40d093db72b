//! Faults in the host's clock, for programs that per-process clock faults cannot reach. They affect
//! every process on the host, so the user must allow them.
//!
//! The true time is derived from `CLOCK_BOOTTIME`, which cannot be set, so cleanup can restore the clock
//! at any later time. Time synchronization services are stopped first and restarted afterwards.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use clock::ClockFault;
use nix::errno::Errno;
use nix::sys::time::{TimeSpec, TimeValLike};
use nix::time::{ClockId, clock_gettime, clock_settime};
use serde_json::json;

use super::firewall::FaultError;
use super::home::{Home, boot, run};
use crate::nodes::Answer;

/// Time synchronization services, as (systemd unit, process name).
const SERVICES: [(&str, &str); 5] = [
    ("chrony.service", "chronyd"),
    ("chronyd.service", "chronyd"),
    ("ntp.service", "ntpd"),
    ("ntpsec.service", "ntpd"),
    ("systemd-timesyncd.service", "systemd-timesyn"),
];
/// How often the clock is set for faults other than a constant offset.
const ADJUST_INTERVAL: Duration = Duration::from_millis(5);
/// The maximum difference between the measured and expected offsets.
const TOLERANCE_NS: i64 = 50_000_000;

/// When clock faults may change the host's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum HostClockUse {
    /// Only if the server's clock cannot be changed on its own.
    Needed,
    /// For every clock fault.
    Always,
}

impl HostClockUse {
    /// Returns the command-line value.
    pub const fn name(self) -> &'static str {
        match self {
            HostClockUse::Needed => "needed",
            HostClockUse::Always => "always",
        }
    }
}

/// The user's permission to change the host's clock.
#[derive(Clone, Debug)]
pub struct HostClockPermit {
    pub(super) when: HostClockUse,
    /// The time synchronization processes that were running at startup.
    time_daemons: Vec<&'static str>,
}

impl HostClockPermit {
    /// Creates the permit. Call this before entering a PID namespace, which hides the host's processes.
    pub fn new(when: HostClockUse) -> Self {
        let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| std::fs::read_to_string(entry.path().join("comm")).ok());
        let names: BTreeSet<String> = names.map(|name| name.trim().to_owned()).collect();
        let time_daemons = SERVICES.iter().map(|(_, process)| *process);
        HostClockPermit {
            when,
            time_daemons: time_daemons.filter(|process| names.contains(*process)).collect(),
        }
    }
}

/// Access to a host's clock and services. Tests use a fake, because they must not set the real clock.
pub(super) trait Machine: Send + Sync {
    /// Returns the wall clock time since the Unix epoch.
    fn wall_ns(&self) -> i64;
    fn uptime_ns(&self) -> i64;
    fn set_time(&self, ns: i64) -> Result<(), Errno>;
    fn run(&self, command: &[&str]) -> Result<(), String>;
}

/// The real host.
pub(super) struct ThisMachine;

impl Machine for ThisMachine {
    fn wall_ns(&self) -> i64 {
        read(ClockId::CLOCK_REALTIME)
    }

    fn uptime_ns(&self) -> i64 {
        read(ClockId::CLOCK_BOOTTIME)
    }

    fn set_time(&self, ns: i64) -> Result<(), Errno> {
        clock_settime(ClockId::CLOCK_REALTIME, TimeSpec::nanoseconds(ns))
    }

    fn run(&self, command: &[&str]) -> Result<(), String> {
        run(&command.iter().map(|&word| word.to_owned()).collect::<Vec<_>>())
    }
}

fn read(clock: ClockId) -> i64 {
    // Every supported kernel has both clocks.
    clock_gettime(clock).map_or(0, |time| time.num_nanoseconds())
}

/// Controls the host's clock from the first fault onwards.
pub(super) struct HostClock {
    machine: Arc<dyn Machine>,
    home: Home,
    permit: Option<HostClockPermit>,
    /// The true wall clock time minus the uptime.
    boot_time_ns: Option<i64>,
    driver: Option<ClockDriver>,
}

/// An active fault. If the offset varies, a thread keeps setting the clock until this is dropped.
#[derive(Default)]
struct ClockDriver {
    end: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl HostClock {
    pub(super) fn new(machine: Arc<dyn Machine>, home: Home, permit: Option<HostClockPermit>) -> Self {
        HostClock { machine, home, permit, boot_time_ns: None, driver: None }
    }

    pub(super) fn permission(&self) -> Option<HostClockUse> {
        self.permit.as_ref().map(|permit| permit.when)
    }

    pub(super) fn has_fault(&self) -> bool {
        self.driver.is_some()
    }

    /// Returns the current offset from the true time.
    pub(super) fn offset_ns(&self) -> i64 {
        self.boot_time_ns.map_or(0, |boot_time| self.machine.wall_ns() - self.machine.uptime_ns() - boot_time)
    }

    /// Injects a fault, or heals it if `fault` is `None`, and verifies the result.
    pub(super) fn set(&mut self, fault: Option<ClockFault>) -> Result<Answer, FaultError> {
        if fault.is_none() && self.driver.is_none() {
            return Ok(Answer::Nothing("the clock has no active fault".to_owned()));
        }
        let boot_time = match self.boot_time_ns {
            Some(boot_time) => boot_time,
            None => self.take_over()?,
        };
        self.driver = None;
        let since = self.machine.uptime_ns();
        let ahead = |at_ns: i64| fault.map_or(0, |fault| ahead_ns(fault, at_ns - since));
        match self.machine.set_time(since + boot_time + ahead(since)) {
            Ok(()) => {}
            Err(Errno::EPERM) => {
                return Err(FaultError::Cannot("setting the host's clock requires root".to_owned()));
            }
            Err(error) => return Err(failed(format!("the host's clock cannot be set: {error}"))),
        }
        if let Some(fault) = fault {
            match ClockDriver::begin(Arc::clone(&self.machine), fault, since, boot_time) {
                Ok(driver) => self.driver = Some(driver),
                Err(error) => {
                    // Without a driver the fault would go untracked, so revert it. The undo log is the
                    // fallback.
                    let _ = self.machine.set_time(self.machine.uptime_ns() + boot_time);
                    return Err(failed(error));
                }
            }
        }
        let before = ahead(self.machine.uptime_ns());
        let offset = self.offset_ns();
        let after = ahead(self.machine.uptime_ns());
        let seen = json!({"offset_ms": offset as f64 / 1e6, "clock": "of the host"});
        if [before, after].iter().all(|expected| (offset - expected).abs() > TOLERANCE_NS) {
            return Err(failed(format!("the host's clock does not have the expected offset: {seen}")));
        }
        Ok(Answer::Done(seen))
    }

    /// Stops time synchronization and records the undo commands. They run in reverse, so the clock is
    /// restored before the services restart.
    fn take_over(&mut self) -> Result<i64, FaultError> {
        let record_undo = |undo: &[&str]| self.home.record_undo(undo).map_err(failed);
        let mut time_daemons = self.permit.as_ref().map_or(Vec::new(), |permit| permit.time_daemons.clone());
        for (service, process) in SERVICES {
            if self.machine.run(&["systemctl", "is-active", "--quiet", service]).is_ok() {
                record_undo(&["systemctl", "start", service])?;
                self.machine.run(&["systemctl", "stop", service]).map_err(FaultError::Cannot)?;
                time_daemons.retain(|daemon| *daemon != process);
            }
        }
        if let Some(process) = time_daemons.first() {
            let reason = "sets the host's clock and cannot be stopped with systemctl; stop it before the run";
            return Err(FaultError::Cannot(format!("{process} {reason}")));
        }
        let boot_time = self.machine.wall_ns() - self.machine.uptime_ns();
        let (ahead, boot) = (boot_time.to_string(), boot());
        let restore = ["agent", "mend-clock", "--boot", &boot, "--ahead-ns", &ahead];
        let program = self_command().map_err(failed)?;
        record_undo(&program.iter().map(String::as_str).chain(restore).collect::<Vec<_>>())?;
        self.boot_time_ns = Some(boot_time);
        Ok(boot_time)
    }
}

/// Returns the command that starts this program. `current_exe` is not enough if the program was started
/// through a dynamic loader.
fn self_command() -> std::io::Result<Vec<String>> {
    let words: Vec<String> = std::env::args().collect();
    match words.iter().position(|word| word == "agent") {
        Some(end) if end > 0 => Ok(words[..end].to_vec()),
        _ => Ok(vec![std::env::current_exe()?.display().to_string()]),
    }
}

fn failed(error: impl std::fmt::Display) -> FaultError {
    FaultError::Failed(error.to_string())
}

impl ClockDriver {
    fn begin(
        machine: Arc<dyn Machine>,
        fault: ClockFault,
        since_ns: i64,
        boot_time_ns: i64,
    ) -> std::io::Result<Self> {
        let mut driver = ClockDriver::default();
        // A constant offset is set only once.
        if !matches!(fault, ClockFault::Offset { .. }) {
            let (end, ended) = channel();
            let drive = move || {
                while ended.recv_timeout(ADJUST_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let now = machine.uptime_ns();
                    // Setting the clock has already worked once, and healing verifies the result.
                    let _ = machine.set_time(now + boot_time_ns + ahead_ns(fault, now - since_ns));
                }
            };
            driver.thread = Some(std::thread::Builder::new().name("host-clock".to_owned()).spawn(drive)?);
            driver.end = Some(end);
        }
        Ok(driver)
    }
}

impl Drop for ClockDriver {
    fn drop(&mut self) {
        drop(self.end.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Returns the clock's offset `elapsed_ns` after injection.
fn ahead_ns(fault: ClockFault, elapsed_ns: i64) -> i64 {
    let periods = |ms: u64| elapsed_ns / i64::try_from(ms).unwrap_or(i64::MAX).saturating_mul(MS).max(1);
    match fault {
        ClockFault::Offset { offset_ms } => offset_ms.saturating_mul(MS),
        ClockFault::Jump { by_ms, every_ms } => {
            by_ms.saturating_mul(MS).saturating_mul(periods(every_ms) + 1)
        }
        ClockFault::Strobe { delta_ms, period_ms } if periods(period_ms) % 2 == 0 => {
            delta_ms.saturating_mul(MS)
        }
        ClockFault::Strobe { .. } => 0,
        ClockFault::Drift { ppm } => (i128::from(elapsed_ns) * i128::from(ppm) / 1_000_000) as i64,
        ClockFault::Freeze => -elapsed_ns,
    }
}

const MS: i64 = 1_000_000;

/// Sets the host's clock to its uptime plus `ahead_ns`. Does nothing if the boot ID is no longer
/// `began`, because a reboot resets the clock.
///
/// # Errors
/// Fails if the clock cannot be set.
pub fn restore(began: &str, ahead_ns: i64) -> Result<(), String> {
    restore_on(&ThisMachine, began == boot(), ahead_ns)
}

fn restore_on(machine: &dyn Machine, is_same_boot: bool, ahead_ns: i64) -> Result<(), String> {
    if !is_same_boot {
        return Ok(());
    }
    let shown = machine.set_time(machine.uptime_ns() + ahead_ns);
    shown.map_err(|error| format!("cannot restore the host's clock: {error}"))
}

#[cfg(test)]
mod tests;
