//! Fault classes and their varieties.

use std::fmt;

use serde::{Deserialize, Serialize};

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

/// A variety of a fault class, such as `strobe` in `clock:strobe`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Variety {
    /// The name after the colon.
    pub name: &'static str,
    /// A short description for `stormglass list faults`.
    pub summary: &'static str,
    /// The unit of the amount after `=`, if the variety takes one.
    pub amount: Option<Unit>,
    /// Whether the variety may be drawn when only its class was requested. This requires that a correct
    /// system tolerates it and that it needs no special setup.
    pub fair: bool,
}

/// The unit of a fault's amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Milliseconds; written `200ms`, `-5s`, `1h`.
    Time,
    /// A fraction between 0 and 1; written `10%`.
    Share,
    /// Kilobits per second; written `500kbit`, `2mbit`.
    Rate,
    /// Parts per million; written `50000ppm`.
    PartsPerMillion,
    /// A plain number.
    Count,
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
            _ => &[],
        }
    }

    /// Returns the unit of the amount in `class=amount`, for classes without varieties.
    pub const fn amount(self) -> Option<Unit> {
        match self {
            FaultClass::Slow => Some(Unit::Share),
            FaultClass::Terminate | FaultClass::CrashLoop => Some(Unit::Time),
            _ => None,
        }
    }
}

impl fmt::Display for FaultClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Unit {
    /// Parses an amount with its unit suffix.
    pub fn parse(self, text: &str) -> Option<f64> {
        let split = text.find(|c: char| !c.is_ascii_digit() && !matches!(c, '.' | '-' | '+'));
        let (number, unit) = text.split_at(split.unwrap_or(text.len()));
        let number: f64 = number.parse().ok().filter(|number: &f64| number.is_finite())?;
        let factor = match (self, unit) {
            (Unit::Time, "ms")
            | (Unit::Rate, "kbit")
            | (Unit::PartsPerMillion, "ppm")
            | (Unit::Count, "") => 1.0,
            (Unit::Time, "s") | (Unit::Rate, "mbit") => 1000.0,
            (Unit::Time, "m") => 60_000.0,
            (Unit::Time, "h") => 3_600_000.0,
            (Unit::Share, "%") => 0.01,
            _ => return None,
        };
        Some(number * factor)
    }

    /// Returns an example of the syntax, for error messages.
    pub const fn example(self) -> &'static str {
        match self {
            Unit::Time => "`200ms` or `5s`",
            Unit::Share => "`10%`",
            Unit::Rate => "`500kbit` or `2mbit`",
            Unit::PartsPerMillion => "`50000ppm`",
            Unit::Count => "a number",
        }
    }

    /// Returns whether `amount` is in the valid range.
    pub fn allows(self, amount: f64) -> bool {
        const DAY_MS: f64 = 86_400_000.0;
        match self {
            Unit::Time => amount != 0.0 && amount.abs() <= 36_500.0 * DAY_MS,
            Unit::Share => amount > 0.0 && amount <= 1.0,
            Unit::Rate => (1.0..=10_000_000.0).contains(&amount),
            Unit::PartsPerMillion => amount != 0.0 && amount.abs() <= 10_000_000.0,
            Unit::Count => (1.0..=1_000_000_000.0).contains(&amount),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_amounts_with_units() {
        for (unit, text, amount) in [
            (Unit::Time, "200ms", Some(200.0)),
            (Unit::Time, "-5s", Some(-5000.0)),
            (Unit::Time, "5", None),
            (Unit::Share, "12.5%", Some(0.125)),
            (Unit::Share, "0.1", None),
            (Unit::Rate, "2mbit", Some(2000.0)),
            (Unit::PartsPerMillion, "-100ppm", Some(-100.0)),
            (Unit::Count, "64", Some(64.0)),
            (Unit::Count, "", None),
            (Unit::Time, "1e9s", None),
        ] {
            assert_eq!(unit.parse(text), amount, "{text}");
        }
    }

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
