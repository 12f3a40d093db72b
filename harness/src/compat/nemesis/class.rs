//! Fault classes and their varieties.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::faults;
pub use crate::faults::kinds::variety::{Unit, Variety};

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

    /// Returns the program's class.
    pub(crate) const fn current(self) -> faults::FaultClass {
        match self {
            FaultClass::Partition => faults::FaultClass::Partition,
            FaultClass::Kill => faults::FaultClass::Kill,
            FaultClass::Pause => faults::FaultClass::Pause,
            FaultClass::Network => faults::FaultClass::Network,
            FaultClass::Slow => faults::FaultClass::Slow,
            FaultClass::Terminate => faults::FaultClass::Terminate,
            FaultClass::CrashLoop => faults::FaultClass::CrashLoop,
            FaultClass::Limit => faults::FaultClass::Limit,
            FaultClass::Clock => faults::FaultClass::Clock,
            FaultClass::Disk => faults::FaultClass::Disk,
            FaultClass::Failpoint => faults::FaultClass::Failpoint,
            FaultClass::Membership => faults::FaultClass::Membership,
        }
    }

    /// Converts the program's class, unless this type lacks it.
    pub(crate) fn of(class: faults::FaultClass) -> Option<Self> {
        FaultClass::ALL.into_iter().find(|released| released.current() == class)
    }

    /// Returns the name used on the command line, in schedules and in histories.
    pub const fn name(self) -> &'static str {
        self.current().name()
    }

    /// Looks up a class by name.
    pub fn named(name: &str) -> Option<Self> {
        faults::FaultClass::named(name).and_then(FaultClass::of)
    }

    /// Returns a one-line description for `stormglass list faults`.
    pub const fn summary(self) -> &'static str {
        self.current().summary()
    }

    /// Returns the varieties of this class. Some classes have none.
    pub const fn varieties(self) -> &'static [Variety] {
        self.current().varieties()
    }

    /// Returns the unit of the amount in `class=amount`, for classes without varieties.
    pub const fn amount(self) -> Option<Unit> {
        self.current().amount()
    }
}

impl fmt::Display for FaultClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
