//! Fault profiles: which faults are injected, how often, and how many at once.

use clap::ValueEnum;

use super::class::FaultClass;
use super::spec::{FaultSpec, NodeFaultSpec};

/// A predefined set of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Profile {
    /// Degraded links, slow servers and occasional restarts, one at a time
    Gentle,
    /// Partitions, kills and pauses
    Default,
    /// Every fault that this run supports, twice as often
    Brutal,
    /// Clock faults, partitions and kills
    Clock,
    /// Disk faults and kills
    Disk,
}

impl Profile {
    /// Returns the faults that the profile requests.
    pub(crate) fn specs(self) -> Vec<FaultSpec> {
        use FaultClass::{Clock, Disk, Kill, Network, Pause, Slow, Terminate};
        let specs = |classes: &[FaultClass]| -> Vec<FaultSpec> {
            classes.iter().map(|class| FaultSpec::OnNodes(NodeFaultSpec::any(*class))).collect()
        };
        let with_partition = |classes: &[FaultClass]| {
            let mut faults = vec![FaultSpec::AnyPartition];
            faults.extend(specs(classes));
            faults
        };
        match self {
            Profile::Gentle => specs(&[Network, Slow, Terminate]),
            Profile::Default => with_partition(&[Kill, Pause]),
            Profile::Brutal => standard_specs(),
            Profile::Clock => with_partition(&[Kill, Clock]),
            Profile::Disk => specs(&[Kill, Disk]),
        }
    }

    /// Returns the factor by which the profile multiplies the frequency of faults.
    pub const fn frequency_factor(self) -> f64 {
        match self {
            Profile::Gentle => 0.5,
            Profile::Brutal => 2.0,
            _ => 1.0,
        }
    }

    /// Returns the maximum number of concurrent faults, if there is one.
    pub const fn most_at_once(self) -> Option<usize> {
        match self {
            Profile::Gentle => Some(1),
            _ => None,
        }
    }

    /// Returns the name used on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}

/// Returns one unrestricted spec for each standard class.
pub(crate) fn standard_specs() -> Vec<FaultSpec> {
    let spec = |class: FaultClass| match class {
        FaultClass::Partition => FaultSpec::AnyPartition,
        _ => FaultSpec::OnNodes(NodeFaultSpec::any(class)),
    };
    FaultClass::standard().map(spec).collect()
}
