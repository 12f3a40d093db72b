//! Tests of host clock faults against a fake machine.

use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};

use super::*;

const BOOT_TIME_NS: i64 = 1_700_000_000 * 1_000 * MS;

/// A machine with a constant uptime of one hour and an active chrony service.
struct FakeMachine {
    shown: AtomicI64,
    commands: Mutex<Vec<String>>,
}

impl Machine for FakeMachine {
    fn wall_ns(&self) -> i64 {
        self.shown.load(SeqCst)
    }

    fn uptime_ns(&self) -> i64 {
        3_600_000 * MS
    }

    fn set_time(&self, ns: i64) -> Result<(), Errno> {
        self.shown.store(ns, SeqCst);
        Ok(())
    }

    fn run(&self, command: &[&str]) -> Result<(), String> {
        let command = command.join(" ");
        let is_active = !command.contains("is-active") || command.ends_with("chrony.service");
        self.commands.lock().unwrap().push(command);
        if is_active { Ok(()) } else { Err("inactive".to_owned()) }
    }
}

/// Returns the clock of a fake machine on which `daemon` is running.
fn clock(daemon: &'static str) -> (HostClock, Arc<FakeMachine>, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let home = Home::claim(&dir.path().join("n1")).unwrap();
    let shown = AtomicI64::new(3_600_000 * MS + BOOT_TIME_NS);
    let machine = Arc::new(FakeMachine { shown, commands: Mutex::default() });
    let permit = HostClockPermit { when: HostClockUse::Needed, time_daemons: vec![daemon] };
    (HostClock::new(Arc::clone(&machine) as Arc<dyn Machine>, home, Some(permit)), machine, dir)
}

fn undo_list(dir: &tempfile::TempDir) -> Vec<Vec<String>> {
    let text = std::fs::read_to_string(dir.path().join("n1/.stormglass/undo.jsonl")).unwrap_or_default();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn injects_heals_and_records_undo_commands() {
    let (mut clock, machine, dir) = clock("chronyd");
    assert!(matches!(clock.set(None), Ok(Answer::Nothing(_))));
    assert!(machine.commands.lock().unwrap().is_empty(), "nothing is touched before the first fault");

    let ahead = clock.set(Some(ClockFault::Offset { offset_ms: 60_000 })).unwrap();
    assert!(matches!(ahead, Answer::Done(seen) if seen["offset_ms"] == 60_000.0));
    assert!(clock.has_fault());
    assert!(matches!(clock.set(Some(ClockFault::Offset { offset_ms: -5 })), Ok(Answer::Done(_))));
    assert_eq!(clock.offset_ns(), -5 * MS);
    assert!(matches!(clock.set(None), Ok(Answer::Done(seen)) if seen["offset_ms"] == 0.0));
    assert!(!clock.has_fault());

    let commands = machine.commands.lock().unwrap();
    let stops = commands.iter().filter(|command| command.contains(" stop "));
    assert_eq!(stops.collect::<Vec<_>>(), ["systemctl stop chrony.service"]);
    // Undo runs in reverse, so the clock is restored before chrony restarts.
    let undo = undo_list(&dir);
    assert_eq!(undo.len(), 2);
    assert_eq!(undo[0], ["systemctl", "start", "chrony.service"]);
    assert_eq!(
        undo[1][1..],
        ["agent", "mend-clock", "--boot", &boot(), "--ahead-ns", &BOOT_TIME_NS.to_string()]
    );
}

#[test]
fn cleanup_restores_clock_unless_rebooted() {
    let (mut clock, machine, _dir) = clock("chronyd");
    clock.set(Some(ClockFault::Strobe { delta_ms: 700, period_ms: 50 })).unwrap();
    drop(clock);
    restore_on(&*machine, false, BOOT_TIME_NS).unwrap();
    assert_eq!(machine.wall_ns() - machine.uptime_ns() - BOOT_TIME_NS, 700 * MS);
    restore_on(&*machine, true, BOOT_TIME_NS).unwrap();
    assert_eq!(machine.wall_ns() - machine.uptime_ns(), BOOT_TIME_NS);
}

#[test]
fn rejects_fault_if_time_daemon_cannot_be_stopped() {
    let (mut clock, machine, _dir) = clock("ntpd");
    let refused = clock.set(Some(ClockFault::Freeze));
    assert!(matches!(refused, Err(FaultError::Cannot(reason)) if reason.contains("ntpd")));
    assert_eq!(machine.wall_ns() - machine.uptime_ns(), BOOT_TIME_NS);
}

#[test]
fn each_fault_produces_expected_offsets() {
    let ahead_ms = |fault| [0, 1, 99, 100, 1000].map(|after| ahead_ns(fault, after * MS) / MS);
    assert_eq!(ahead_ms(ClockFault::Offset { offset_ms: -5 }), [-5; 5]);
    assert_eq!(ahead_ms(ClockFault::Jump { by_ms: 10, every_ms: 100 }), [10, 10, 10, 20, 110]);
    assert_eq!(ahead_ms(ClockFault::Strobe { delta_ms: 7, period_ms: 100 }), [7, 7, 7, 0, 7]);
    assert_eq!(ahead_ms(ClockFault::Drift { ppm: 1_000_000 }), [0, 1, 99, 100, 1000]);
    assert_eq!(ahead_ms(ClockFault::Freeze), [0, -1, -99, -100, -1000]);
}
