//! Whose a container or a network is, written on it: labels that outlive us.

use std::collections::HashMap;
use std::io;

use nix::errno::Errno;
use nix::sys::signal::kill;
use nix::unistd::Pid;

#[doc(hidden)]
pub use crate::compat::faults::owner::*;

/// The label that everything of a run carries, and nothing else on the engine.
pub(super) const RUN: &str = "stormglass.run";
const PID: &str = "stormglass.pid";
const BEGAN: &str = "stormglass.began";
const NAMESPACE: &str = "stormglass.pid-namespace";
const BOOT: &str = "stormglass.boot";

/// A run, and the process that it belongs to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owner {
    /// The run's name on the engine.
    pub run: String,
    /// The process that controls it.
    pub pid: u32,
    /// When the process began, clock ticks since the machine did: a later one of the same number
    /// began later.
    began: u64,
    /// The process namespace in which the number means that process.
    namespace: String,
    /// The start of the machine that it belongs to.
    boot: String,
}

/// Whether a run's controller is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControllerState {
    /// It runs.
    Lives,
    /// It does not run any more.
    Gone,
    /// It ran in another container, on another machine, or as another user: nobody can tell from here.
    Elsewhere,
}

impl Owner {
    /// A new run of this process.
    pub(super) fn new() -> io::Result<Self> {
        let pid = std::process::id();
        Ok(Owner {
            run: format!("{:08x}", rand::random::<u32>()),
            pid,
            began: began(pid).ok_or_else(|| io::Error::other("/proc does not tell when we began"))?,
            namespace: pid_namespace()?,
            boot: boot_id()?,
        })
    }

    /// What everything of the run is labelled with.
    pub(super) fn labels(&self) -> HashMap<String, String> {
        let labels = [
            (RUN, self.run.clone()),
            (PID, self.pid.to_string()),
            (BEGAN, self.began.to_string()),
            (NAMESPACE, self.namespace.clone()),
            (BOOT, self.boot.clone()),
        ];
        labels.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// Reads the labels back; `None` if there is no run among them.
    pub(super) fn of(labels: &HashMap<String, String>) -> Option<Self> {
        let text = |name: &str| labels.get(name).cloned().unwrap_or_default();
        let run = labels.get(RUN)?.clone();
        let (pid, began) = (text(PID).parse().unwrap_or(0), text(BEGAN).parse().unwrap_or(0));
        Some(Owner { run, pid, began, namespace: text(NAMESPACE), boot: text(BOOT) })
    }

    /// Whether the run's controller lives. `active` says whether a container of it runs: with a
    /// controller elsewhere that is the only sign of life, since containers do not survive theirs.
    pub(super) fn controller_state(&self, active: bool) -> ControllerState {
        let same_boot = boot_id().is_ok_and(|boot| boot == self.boot);
        let same_namespace = pid_namespace().is_ok_and(|namespace| namespace == self.namespace);
        match (same_boot, same_namespace) {
            (true, true) => match began(self.pid) {
                Some(began) if began == self.began => ControllerState::Lives,
                // Some machines hide the processes of others.
                None if exists(self.pid) => ControllerState::Elsewhere,
                _ => ControllerState::Gone,
            },
            (false, _) if !active => ControllerState::Gone,
            _ => ControllerState::Elsewhere,
        }
    }
}

fn boot_id() -> io::Result<String> {
    Ok(std::fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

fn pid_namespace() -> io::Result<String> {
    Ok(std::fs::read_link("/proc/self/ns/pid")?.to_string_lossy().into_owned())
}

/// When a process began, clock ticks since the machine did; `None` if there is none of that number.
fn began(pid: u32) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name in parentheses may hold anything; the third field follows it, and this is the 22nd.
    stat.rsplit_once(") ")?.1.split(' ').nth(22 - 3)?.parse().ok()
}

/// Whether there is a process of that number, even if nothing of it may be read.
fn exists(pid: u32) -> bool {
    i32::try_from(pid).is_ok_and(|pid| kill(Pid::from_raw(pid), None) != Err(Errno::ESRCH))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_lives_as_long_as_its_process() {
        let owner = Owner::new().unwrap();
        assert_eq!(Owner::of(&owner.labels()).as_ref(), Some(&owner));
        assert_eq!(owner.controller_state(true), ControllerState::Lives);
        assert_eq!(owner.controller_state(false), ControllerState::Lives);
        let number_taken_over = Owner { began: owner.began - 1, ..owner.clone() };
        assert_eq!(number_taken_over.controller_state(true), ControllerState::Gone);
        let before_a_restart = Owner { boot: "another".to_owned(), ..owner.clone() };
        assert_eq!(before_a_restart.controller_state(false), ControllerState::Gone);
        assert_eq!(before_a_restart.controller_state(true), ControllerState::Elsewhere);
        let in_a_container = Owner { namespace: "pid:[1]".to_owned(), ..owner };
        assert_eq!(in_a_container.controller_state(false), ControllerState::Elsewhere);
    }

    #[test]
    fn what_has_no_label_of_ours_has_no_owner() {
        assert_eq!(Owner::of(&HashMap::from([("maintainer".to_owned(), "somebody".to_owned())])), None);
    }
}
