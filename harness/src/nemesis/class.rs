//! Classes of faults, and the varieties of each.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::kinds::{clock, disk, limit, membership, network};

/// A class of faults, as `--faults` names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultClass {
    /// Messages between nodes are dropped.
    Partition,
    /// Server processes get SIGKILL, and are started again.
    Kill,
    /// Server processes get SIGSTOP, and SIGCONT later.
    Pause,
    /// Messages are late, lost, doubled, out of order or damaged.
    Network,
    /// Server processes get little time to run.
    Slow,
    /// Server processes get SIGTERM, and are started again.
    Terminate,
    /// Server processes are killed again as soon as they come up.
    CrashLoop,
    /// Server processes may take no more memory or files.
    Limit,
    /// The wall clocks of server processes go wrong.
    Clock,
    /// Disks forget, fail, fill up or lie.
    Disk,
    /// Servers die at a place of their program that was named before.
    Failpoint,
    /// Members leave and come back.
    Membership,
}

/// A variety within a class: `strobe` of `clock`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Variety {
    /// The name after the colon.
    pub name: &'static str,
    /// What it does, in a few words.
    pub summary: &'static str,
    /// What may follow the `=`.
    pub amount: Option<Unit>,
    /// Whether it may be drawn where none was named: a system that keeps its promises should live
    /// through it, and nothing must be prepared for it.
    pub fair: bool,
}

/// What an amount is measured in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Milliseconds; written `200ms`, `-5s`, `1h`.
    Time,
    /// A share between 0 and 1; written `10%`.
    Share,
    /// Kilobits per second; written `500kbit`, `2mbit`.
    Rate,
    /// Parts per million; written `50000ppm`.
    PartsPerMillion,
    /// A plain number.
    Count,
}

impl FaultClass {
    /// All classes, in the order of documentation.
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

    /// The name on the command line, in schedules and in histories.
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

    /// The class of this name.
    pub fn named(name: &str) -> Option<Self> {
        FaultClass::ALL.into_iter().find(|class| class.name() == name)
    }

    /// One sentence for `stormglass list faults`.
    pub const fn summary(self) -> &'static str {
        match self {
            FaultClass::Partition => {
                "drops frames on directed links between nodes; nothing is refused, all is silence"
            }
            FaultClass::Kill => "SIGKILL to server processes, then a restart on the same data",
            FaultClass::Pause => "SIGSTOP to server processes, then SIGCONT",
            FaultClass::Network => "makes the links of some nodes late, lossy, disorderly or narrow",
            FaultClass::Slow => "lets server processes run for a part of the time only",
            FaultClass::Terminate => {
                "SIGTERM to server processes, SIGKILL if they take too long, then a restart"
            }
            FaultClass::CrashLoop => "kills servers again and again while they recover",
            FaultClass::Limit => "lets server processes have little more than they have",
            FaultClass::Clock => "sets the wall clock of server processes wrong; monotonic clocks stay right",
            FaultClass::Disk => "power failures, errors, no room, slow and lying disks",
            FaultClass::Failpoint => "lets a server die at a named place of its program, then restarts it",
            FaultClass::Membership => "removes members, and adds them again",
        }
    }

    /// Its varieties; none for classes that differ only in whom they strike.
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

    /// What may follow the `=` where there are no varieties.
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
    /// Reads an amount with its unit.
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

    /// How it is written, for messages.
    pub const fn example(self) -> &'static str {
        match self {
            Unit::Time => "`200ms` or `5s`",
            Unit::Share => "`10%`",
            Unit::Rate => "`500kbit` or `2mbit`",
            Unit::PartsPerMillion => "`50000ppm`",
            Unit::Count => "a number",
        }
    }

    /// Whether an amount makes sense.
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
    fn amounts_carry_their_unit() {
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
    fn every_class_and_variety_has_a_name_of_its_own() {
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
