//! Storms with a name: which faults, how often, and how many at once.

use clap::ValueEnum;

use super::class::FaultClass;
use super::spec::{FaultSpec, NodeFaultSpec};

/// A storm that somebody has thought about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Profile {
    /// What happens in a good week: slow links and machines, a restart now and then, one at a time
    Gentle,
    /// Partitions, kills and pauses
    Default,
    /// Everything that this run can do, twice as often
    Brutal,
    /// Wrong clocks, with partitions and kills
    Clock,
    /// Disks that forget and fail, with kills
    Disk,
}

impl Profile {
    /// Its faults.
    pub fn faults(self) -> Vec<FaultSpec> {
        use FaultClass::{Clock, Disk, Kill, Network, Pause, Slow, Terminate};
        let specs = |classes: &[FaultClass]| -> Vec<FaultSpec> {
            classes.iter().map(|class| FaultSpec::Strike(NodeFaultSpec::any(*class))).collect()
        };
        let with_partition = |classes: &[FaultClass]| {
            let mut faults = vec![FaultSpec::AnyPartition];
            faults.extend(specs(classes));
            faults
        };
        match self {
            Profile::Gentle => specs(&[Network, Slow, Terminate]),
            Profile::Default => with_partition(&[Kill, Pause]),
            Profile::Brutal => every_class(),
            Profile::Clock => with_partition(&[Kill, Clock]),
            Profile::Disk => specs(&[Kill, Disk]),
        }
    }

    /// How much more often faults come than with the plain interval.
    pub const fn frequency_factor(self) -> f64 {
        match self {
            Profile::Gentle => 0.5,
            Profile::Brutal => 2.0,
            _ => 1.0,
        }
    }

    /// How many faults there may be at once, where that is limited.
    pub const fn most_at_once(self) -> Option<usize> {
        match self {
            Profile::Gentle => Some(1),
            _ => None,
        }
    }

    /// The name on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}

/// A fault of each class.
pub fn every_class() -> Vec<FaultSpec> {
    let spec = |class: FaultClass| match class {
        FaultClass::Partition => FaultSpec::AnyPartition,
        _ => FaultSpec::Strike(NodeFaultSpec::any(class)),
    };
    FaultClass::ALL.into_iter().map(spec).collect()
}
