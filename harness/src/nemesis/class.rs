//! Fault classes and their varieties.

use std::fmt;

use serde::{Deserialize, Serialize};

pub use super::kinds::variety::{Unit, Variety};
use super::kinds::{clock, disk, limit, membership, network};

/// A class of faults, as named in `--faults`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultClass {
    /// Messages between nodes are dropped.
    Partition,
    /// Server processes receive SIGKILL and are restarted.
    Kill,
    /// Server processes receive SIGSTOP, and later SIGCONT.
    Pause,
    /// Messages are delayed, lost, duplicated, reordered or corrupted.
    Network,
    /// Server processes run for only a fraction of the time.
    Slow,
    /// Server processes receive SIGTERM and are restarted.
    Terminate,
    /// Server processes are killed repeatedly, shortly after each start.
    CrashLoop,
    /// Server processes get a tight limit on memory or open files.
    Limit,
    /// The wall clocks of server processes are skewed.
    Clock,
    /// Disks lose data, return errors, fill up or corrupt files.
    Disk,
    /// Servers crash at a named point in their code.
    Failpoint,
    /// Nodes leave and rejoin the cluster.
    Membership,
}

impl FaultClass {
    /// All classes, in documentation order.
    pub const ALL: [FaultClass; 12] = [
        FaultClass::Partition,
        FaultClass::Kill,
        FaultClass::Pause,
        FaultClass::Network,
        FaultClass::Slow,
        FaultClass::Terminate,
        FaultClass::CrashLoop,
        FaultClass::Limit,
        FaultClass::Clock,
        FaultClass::Disk,
        FaultClass::Failpoint,
        FaultClass::Membership,
    ];

    /// Returns the name used on the command line, in schedules and in histories.
    pub const fn name(self) -> &'static str {
        match self {
            FaultClass::Partition => "partition",
            FaultClass::Kill => "kill",
            FaultClass::Pause => "pause",
            FaultClass::Network => "network",
            FaultClass::Slow => "slow",
            FaultClass::Terminate => "terminate",
            FaultClass::CrashLoop => "crash-loop",
            FaultClass::Limit => "limit",
            FaultClass::Clock => "clock",
            FaultClass::Disk => "disk",
            FaultClass::Failpoint => "failpoint",
            FaultClass::Membership => "membership",
        }
    }

    /// Looks up a class by name.
    pub fn named(name: &str) -> Option<Self> {
        FaultClass::ALL.into_iter().find(|class| class.name() == name)
    }

    /// Returns a one-line description for `stormglass list faults`.
    pub const fn summary(self) -> &'static str {
        match self {
            FaultClass::Partition => "silently drops packets on directed links between nodes",
            FaultClass::Kill => "kills servers with SIGKILL, then restarts them on the same data",
            FaultClass::Pause => "pauses servers with SIGSTOP, then resumes them with SIGCONT",
            FaultClass::Network => "adds delay, loss, reordering or a rate limit to the links of some nodes",
            FaultClass::Slow => "lets servers run for only a fraction of the time",
            FaultClass::Terminate => {
                "stops servers with SIGTERM (SIGKILL after a grace period), then restarts them"
            }
            FaultClass::CrashLoop => "kills servers repeatedly while they recover",
            FaultClass::Limit => "limits a server's memory or open files to slightly more than it uses now",
            FaultClass::Clock => "skews the wall clock of servers; monotonic clocks are not affected",
            FaultClass::Disk => "simulates power failures, I/O errors, full or slow disks, and corruption",
            FaultClass::Failpoint => "crashes a server at a named point in its code, then restarts it",
            FaultClass::Membership => "removes nodes from the cluster and adds them back",
        }
    }

    /// Returns the varieties of this class. Some classes have none.
    pub const fn varieties(self) -> &'static [Variety] {
        match self {
            FaultClass::Network => network::VARIETIES,
            FaultClass::Clock => clock::VARIETIES,
            FaultClass::Disk => disk::VARIETIES,
            FaultClass::Limit => limit::VARIETIES,
            FaultClass::Membership => membership::VARIETIES,
            FaultClass::Partition
            | FaultClass::Kill
            | FaultClass::Pause
            | FaultClass::Slow
            | FaultClass::Terminate
            | FaultClass::CrashLoop
            | FaultClass::Failpoint => &[],
        }
    }

    /// Returns the unit of the amount in `class=amount`, for classes without varieties.
    pub const fn amount(self) -> Option<Unit> {
        match self {
            FaultClass::Slow => Some(Unit::Share),
            FaultClass::Terminate | FaultClass::CrashLoop => Some(Unit::Time),
            FaultClass::Partition
            | FaultClass::Kill
            | FaultClass::Pause
            | FaultClass::Network
            | FaultClass::Limit
            | FaultClass::Clock
            | FaultClass::Disk
            | FaultClass::Failpoint
            | FaultClass::Membership => None,
        }
    }
}

impl fmt::Display for FaultClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn class_and_variety_names_are_unique() {
        for class in FaultClass::ALL {
            assert_eq!(FaultClass::named(class.name()), Some(class));
            let mut names: Vec<_> = class.varieties().iter().map(|variety| variety.name).collect();
            names.sort_unstable();
            names.dedup();
            assert_eq!(names.len(), class.varieties().len());
            assert!(names.iter().all(|name| super::super::NodeSelector::named(name).is_none()));
        }
    }
}
