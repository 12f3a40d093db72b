//! Follows the starts and ends of a member's container, and says what each end means.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::crash_cause::CrashCause;
use nix::sys::signal::Signal;
use targets::internal::RestartPolicy;
use tokio::time::Instant;

use super::platform::Member;
use crate::nodes::ServerState;

/// A shell and a container runtime report the signal N as this exit code plus N.
const SIGNAL_BASE: i32 = 128;
/// No fault sends these.
const FATAL_SIGNALS: [Signal; 6] =
    [Signal::SIGSEGV, Signal::SIGABRT, Signal::SIGBUS, Signal::SIGILL, Signal::SIGFPE, Signal::SIGTRAP];

/// What the run knows about a member.
#[derive(Clone, Debug, Default)]
pub(super) struct Life {
    pub(super) member: Member,
    /// The number of starts that the run has seen. It stands for a pid, which is 1 in every container.
    pub(super) starts: i32,
    /// How the container has ended, unless it runs.
    pub(super) end: Option<End>,
    /// The start that a fault is ending.
    pub(super) doomed: Option<i32>,
    /// Whether a fault keeps it down, so that the platform will not start it.
    pub(super) is_held: bool,
    /// Whether it was a step that runs once, and has succeeded.
    pub(super) is_finished: bool,
    /// Whether such a step has ended during the test.
    pub(super) has_finished_late: bool,
    /// When the platform last ceased to delay a restart.
    pub(super) delayed_until: Option<Instant>,
    pub(super) has_listened: bool,
    pub(super) is_under_test: bool,
    /// The addresses that it had last.
    pub(super) addresses: BTreeMap<String, Vec<IpAddr>>,
    latest: String,
}

#[derive(Clone, Debug)]
pub(super) struct End {
    pub(super) start: i32,
    pub(super) cause: CrashCause,
    pub(super) is_ours: bool,
    pub(super) at: Instant,
}

impl Life {
    /// Takes in the platform's latest description. Returns an end that no fault has asked for.
    pub(super) fn update(&mut self, member: Member, restart: Option<RestartPolicy>) -> Option<End> {
        let is_new = !member.life.is_empty() && member.life != self.latest;
        let mut unexpected = None;
        if self.is_running() && (is_new || !member.is_running) {
            unexpected = self.note_end(&member, restart);
        }
        if is_new {
            self.starts += 1;
            self.latest.clone_from(&member.life);
            self.end = None;
            if !member.is_running {
                unexpected = self.note_end(&member, restart).or(unexpected);
            }
        }
        if !member.addresses.is_empty() {
            self.addresses.clone_from(&member.addresses);
        }
        if self.member.is_backing_off && !member.is_backing_off {
            self.delayed_until = Some(Instant::now());
        }
        self.member = member;
        unexpected
    }

    fn note_end(&mut self, member: &Member, restart: Option<RestartPolicy>) -> Option<End> {
        // A pod that is gone has no exit code.
        let cause = member.last_exit.map_or_else(|| CrashCause::signal(Signal::SIGKILL.as_str()), cause_of);
        let is_ours = self.doomed == Some(self.starts);
        let stays_down = !restart.is_some_and(|policy| policy.after_success);
        self.is_finished = member.last_exit == Some(0) && stays_down && !is_ours && !self.has_listened;
        self.has_finished_late |= self.is_finished && self.is_under_test;
        // The platform reports an end late, so a fault can aim at a container that has just crashed. A panic shows in
        // the log, but these signals may leave no other trace.
        let has_crashed = FATAL_SIGNALS.iter().any(|signal| cause == CrashCause::signal(signal.as_str()));
        let end = End { start: self.starts, cause, is_ours, at: Instant::now() };
        self.end = Some(end.clone());
        (has_crashed || !is_ours && !self.is_finished).then_some(end)
    }

    pub(super) fn is_running(&self) -> bool {
        self.starts > 0 && self.end.is_none()
    }

    /// Returns whether the platform starts the container again by itself.
    pub(super) fn will_restart(&self, restart: Option<RestartPolicy>) -> bool {
        let has_succeeded = self.end.as_ref().is_some_and(|end| end.cause == CrashCause::Exit { code: 0 });
        !self.is_held && restart.is_some_and(|policy| policy.after_success || !has_succeeded)
    }

    pub(super) fn state(&self) -> ServerState {
        // A finished step is not down, and no fault finds it.
        let end = self.end.as_ref().filter(|_| !self.is_finished);
        ServerState {
            pid: Some(self.starts),
            running: self.is_running() || self.is_finished,
            stopped: false,
            end: end.map(|end| end.cause.to_string()),
            ended_by_us: end.is_some_and(|end| end.is_ours),
        }
    }

    /// Says why the member is not ready. It completes "the server …".
    pub(super) fn problem(&self) -> Option<String> {
        match (&self.end, &self.member.unready) {
            _ if self.is_finished => None,
            (Some(end), _) if !end.is_ours => Some(format!("exited ({})", end.cause)),
            (_, Some(unready)) => Some(unready.clone()),
            (_, None) => (!self.is_running()).then(|| "is not running".to_owned()),
        }
    }
}

fn cause_of(code: i32) -> CrashCause {
    match Signal::try_from(code.saturating_sub(SIGNAL_BASE)) {
        Ok(signal) => CrashCause::signal(signal.as_str()),
        Err(_) => CrashCause::Exit { code },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(life: &str, is_running: bool, last_exit: Option<i32>) -> Member {
        Member { life: life.to_owned(), is_running, last_exit, ..Member::default() }
    }

    #[test]
    fn a_restart_between_two_descriptions_is_an_end_unless_a_fault_asked_for_it() {
        let mut life = Life::default();
        assert!(life.update(member("a", true, None), None).is_none());
        let end = life.update(member("b", true, Some(139)), None).unwrap();
        assert_eq!((end.start, end.cause.to_string().as_str()), (1, "killed by SIGSEGV"));
        life.doomed = Some(2);
        assert!(life.update(member("b", false, Some(137)), None).is_none());
        assert!(life.state().ended_by_us);
        assert!(life.update(member("c", false, Some(1)), None).is_some());
        assert_eq!(life.problem().as_deref(), Some("exited (exit code 1)"));
    }

    #[test]
    fn a_fault_hides_no_fatal_signal() {
        for (code, is_crash) in [(139, true), (134, true), (137, false), (143, false), (2, false), (0, false)]
        {
            for next in [member("a", false, Some(code)), member("b", true, Some(code))] {
                let mut life = Life { doomed: Some(1), ..Life::default() };
                life.update(member("a", true, None), None);
                assert_eq!(life.update(next, None).is_some(), is_crash, "{code}");
            }
        }
    }

    #[test]
    fn only_a_container_without_ports_can_finish() {
        for has_listened in [false, true] {
            let mut life = Life { has_listened, ..Life::default() };
            life.update(member("a", true, None), None);
            assert_eq!(life.update(member("a", false, Some(0)), None).is_some(), has_listened);
            assert_eq!(life.state().running, !has_listened);
        }
    }
}
