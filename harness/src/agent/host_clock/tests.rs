//! A machine's clock set wrong and right, on a machine that is none.

use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};

use clap::Parser;

use super::*;
use crate::cli::args::{AgentArgs, AgentCommand, Cli, Command};

/// What its clock shows beyond the time since its start, when it is right.
const BOOT_TIME_NS: i64 = 1_700_000_000 * 1_000 * MS;

/// A machine that has been up for an hour, always, with a service that keeps its clock right.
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

/// The clock of such a machine, on which this process sets it as well.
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
fn a_clock_goes_wrong_and_right_again_and_what_was_stopped_is_remembered() {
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
    // Undone from the last line to the first: the clock is right before anybody looks after it again.
    let undo = undo_list(&dir);
    assert_eq!(undo.len(), 2);
    assert_eq!(undo[0], ["systemctl", "start", "chrony.service"]);
    match Cli::try_parse_from(&undo[1]).expect("a command of ours").command {
        Command::Agent(AgentArgs { command: Some(AgentCommand::MendClock { ahead_ns, .. }), .. }) => {
            assert_eq!(ahead_ns, BOOT_TIME_NS);
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn whoever_cleans_up_puts_the_clock_right_unless_the_machine_has_started_anew() {
    let (mut clock, machine, _dir) = clock("chronyd");
    clock.set(Some(ClockFault::Strobe { delta_ms: 700, period_ms: 50 })).unwrap();
    drop(clock);
    restore_on(&*machine, false, BOOT_TIME_NS).unwrap();
    assert_eq!(machine.wall_ns() - machine.uptime_ns() - BOOT_TIME_NS, 700 * MS);
    restore_on(&*machine, true, BOOT_TIME_NS).unwrap();
    assert_eq!(machine.wall_ns() - machine.uptime_ns(), BOOT_TIME_NS);
}

#[test]
fn a_clock_that_somebody_else_sets_is_left_alone() {
    let (mut clock, machine, _dir) = clock("ntpd");
    let refused = clock.set(Some(ClockFault::Freeze));
    assert!(matches!(refused, Err(FaultError::Cannot(reason)) if reason.contains("ntpd")));
    assert_eq!(machine.wall_ns() - machine.uptime_ns(), BOOT_TIME_NS);
}

#[test]
fn each_fault_takes_its_course() {
    let ahead_ms = |fault| [0, 1, 99, 100, 1000].map(|after| ahead_ns(fault, after * MS) / MS);
    assert_eq!(ahead_ms(ClockFault::Offset { offset_ms: -5 }), [-5; 5]);
    assert_eq!(ahead_ms(ClockFault::Jump { by_ms: 10, every_ms: 100 }), [10, 10, 10, 20, 110]);
    assert_eq!(ahead_ms(ClockFault::Strobe { delta_ms: 7, period_ms: 100 }), [7, 7, 7, 0, 7]);
    assert_eq!(ahead_ms(ClockFault::Drift { ppm: 1_000_000 }), [0, 1, 99, 100, 1000]);
    assert_eq!(ahead_ms(ClockFault::Freeze), [0, -1, -99, -100, -1000]);
}
