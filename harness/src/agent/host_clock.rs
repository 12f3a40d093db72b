//! The clock of the whole machine, where the user has allowed that it goes wrong: for programs whose own
//! clock cannot be set apart. Whatever else runs there sees it too.
//!
//! What is right is known by the machine's other clock, which counts from its start and which nobody can
//! set. So the time can be put right by whoever cleans up, however late. Services that would put it right
//! too soon are stopped before, and started again after that.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::time::{TimeSpec, TimeValLike};
use nix::time::{ClockId, clock_gettime, clock_settime};
use serde_json::json;

use super::firewall::FaultError;
use super::home::{Home, boot, run};
use crate::clock::ClockFault;
use crate::nodes::Answer;

/// Services that set the clock, as systemd names them, and their processes as the kernel does.
const SERVICES: [(&str, &str); 5] = [
    ("chrony.service", "chronyd"),
    ("chronyd.service", "chronyd"),
    ("ntp.service", "ntpd"),
    ("ntpsec.service", "ntpd"),
    ("systemd-timesyncd.service", "systemd-timesyn"),
];
/// How often a clock is led that does not merely show another time.
const ADJUST_INTERVAL: Duration = Duration::from_millis(5);
/// How far it may be from where it is led.
const TOLERANCE_NS: i64 = 50_000_000;

/// When the machine's own clock may go wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum HostClockUse {
    /// Where that of a process alone cannot.
    Needed,
    /// For every fault of a clock.
    Always,
}

impl HostClockUse {
    /// As it is typed.
    pub const fn name(self) -> &'static str {
        match self {
            HostClockUse::Needed => "needed",
            HostClockUse::Always => "always",
        }
    }
}

/// The user's word that the machine's clock may go wrong.
#[derive(Clone, Debug)]
pub struct HostClockPermit {
    pub(super) when: HostClockUse,
    /// Processes that set it meanwhile.
    time_daemons: Vec<&'static str>,
}

impl HostClockPermit {
    /// To be given before the agent has a namespace of its own, from which it sees no others' processes.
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

/// What it takes to set a machine's clock. A trait, because no test may do that.
pub(super) trait Machine: Send + Sync {
    /// What the clock shows, ns since 1970.
    fn wall_ns(&self) -> i64;
    /// How long the machine has been up, ns.
    fn uptime_ns(&self) -> i64;
    fn set_time(&self, ns: i64) -> Result<(), Errno>;
    fn run(&self, command: &[&str]) -> Result<(), String>;
}

/// This machine.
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
    // Both clocks are there on every Linux that runs us.
    clock_gettime(clock).map_or(0, |time| time.num_nanoseconds())
}

/// The machine's clock, in our hands from the first fault on.
pub(super) struct HostClock {
    machine: Arc<dyn Machine>,
    home: Home,
    permit: Option<HostClockPermit>,
    /// What the clock shows beyond the time since the machine's start, when it is right.
    boot_time_ns: Option<i64>,
    driver: Option<ClockDriver>,
}

/// Leads the clock astray, by a thread if it must, until it is dropped.
#[derive(Default)]
struct ClockDriver {
    end: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl HostClock {
    pub(super) fn new(machine: Arc<dyn Machine>, home: Home, permit: Option<HostClockPermit>) -> Self {
        HostClock { machine, home, permit, boot_time_ns: None, driver: None }
    }

    /// When it may go wrong.
    pub(super) fn permission(&self) -> Option<HostClockUse> {
        self.permit.as_ref().map(|permit| permit.when)
    }

    /// Whether it is wrong by our doing.
    pub(super) fn has_fault(&self) -> bool {
        self.driver.is_some()
    }

    /// By how much it is wrong now.
    pub(super) fn offset_ns(&self) -> i64 {
        self.boot_time_ns.map_or(0, |boot_time| self.machine.wall_ns() - self.machine.uptime_ns() - boot_time)
    }

    /// Makes it go wrong, or mends it, and reads it.
    pub(super) fn set(&mut self, fault: Option<ClockFault>) -> Result<Answer, FaultError> {
        if fault.is_none() && self.driver.is_none() {
            return Ok(Answer::Nothing("its clock is right".to_owned()));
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
                return Err(FaultError::Cannot("the host's clock can be set by root alone".to_owned()));
            }
            Err(error) => return Err(failed(format!("the host's clock cannot be set: {error}"))),
        }
        if let Some(fault) = fault {
            match ClockDriver::begin(Arc::clone(&self.machine), fault, since, boot_time) {
                Ok(driver) => self.driver = Some(driver),
                Err(error) => {
                    // Nobody would know that it is wrong. What cannot be shown now the note mends.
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
            return Err(failed(format!("the host's clock was not found as it should be: {seen}")));
        }
        Ok(Answer::Done(seen))
    }

    /// Sees to it that nobody else sets the clock, and has noted first how everything is undone: the last
    /// line first, so that services find the time right again.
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
            let reason = "sets the host's clock, and systemctl does not stop it; end it for the run";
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

/// The words that start this program. The file that runs may be its loader, which needs more than its name.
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
        // Another time needs no leading.
        if !matches!(fault, ClockFault::Offset { .. }) {
            let (end, ended) = channel();
            let drive = move || {
                while ended.recv_timeout(ADJUST_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let now = machine.uptime_ns();
                    // It was set before; whoever mends it looks whether it is right.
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

/// How far ahead a clock is that has been wrong for so long.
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

/// Puts this machine's clock right, unless it was started anew since: then it is.
///
/// # Errors
/// When the clock cannot be set.
pub fn restore(began: &str, ahead_ns: i64) -> Result<(), String> {
    restore_on(&ThisMachine, began == boot(), ahead_ns)
}

fn restore_on(machine: &dyn Machine, is_same_boot: bool, ahead_ns: i64) -> Result<(), String> {
    if !is_same_boot {
        return Ok(());
    }
    let shown = machine.set_time(machine.uptime_ns() + ahead_ns);
    shown.map_err(|error| format!("the clock is wrong and cannot be set: {error}"))
}

#[cfg(test)]
mod tests;
