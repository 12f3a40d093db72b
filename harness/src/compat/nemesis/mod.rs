//! The nemesis: fault definitions, schedules, and the runner that injects and heals faults.
//!
//! These are the paths that releases export for the program's module `faults`. [`Fault`], [`FaultClass`],
//! [`FaultSpec`], [`Schedule`] and the types in them cannot gain variants or fields, so they are copies that
//! convert to the program's types. They have no commands, drills or rolling restarts, and no faults on clients
//! or single processes.

pub mod class;
pub mod fault;
pub mod runner;
pub mod schedule;
pub mod spec;
#[cfg(test)]
mod tests;
mod trigger;

pub use class::FaultClass;
pub use fault::Fault;
pub use runner::FaultRunner;
pub use schedule::{Schedule, ScheduleOptions, Trigger};
pub use selector::NodeSelector;
pub use shape::PartitionKind;
pub use spec::{FaultSpec, NodeFaultSpec, Pattern};

#[doc(hidden)]
#[deprecated(note = "use `net::Partition`")]
pub use network::Partition as Grudge;
#[doc(hidden)]
#[deprecated(note = "use `runner`")]
pub use runner as storm;
#[doc(hidden)]
#[deprecated(note = "use `selector`")]
pub use selector as aim;
#[doc(hidden)]
pub use {runner::Storm, selector::Aim, spec::Strike};

#[doc(hidden)]
#[deprecated(note = "use `net`")]
pub mod grudge {
    pub use network::{
        CLIENTS, Partition as Grudge, PartitionError as GrudgeError, client_name, client_number,
    };
}

/// The varieties of each fault class.
pub mod kinds {
    /// The varieties of `clock`.
    pub mod clock {
        pub use crate::faults::kinds::clock::{VARIETIES, draw, name};
    }

    /// The varieties of `disk`.
    pub mod disk {
        #[doc(hidden)]
        #[deprecated(note = "use `files_error`")]
        pub use crate::faults::kinds::disk::files_error as refuse_files;
        pub use crate::faults::kinds::disk::{
            DiskFault, LOSE_NAMES, VARIETIES, draw, files_error, split_files,
        };
    }

    /// The varieties of `limit`.
    pub mod limit {
        pub use crate::faults::kinds::limit::{VARIETIES, draw};
    }

    /// The varieties of `membership`.
    pub mod membership {
        pub use crate::faults::kinds::membership::{Change, VARIETIES, named};
    }

    /// The varieties of `network`.
    pub mod network {
        pub use crate::faults::kinds::network::{VARIETIES, draw};
    }
}

/// Fault profiles: which faults are injected, how often, and how many at once.
pub mod profile {
    use super::FaultSpec;
    pub use crate::faults::profile::Profile;

    impl Profile {
        /// Returns the faults that the profile requests.
        pub fn faults(self) -> Vec<FaultSpec> {
            self.specs().into_iter().filter_map(FaultSpec::of).collect()
        }

        #[doc(hidden)]
        #[deprecated(note = "use `frequency_factor`")]
        pub const fn haste(self) -> f64 {
            self.frequency_factor()
        }
    }

    /// Returns one unrestricted spec for each fault class.
    pub fn every_class() -> Vec<FaultSpec> {
        crate::faults::profile::standard_specs().into_iter().filter_map(FaultSpec::of).collect()
    }
}

/// Node selectors, which choose the nodes that a fault affects.
pub mod selector {
    use rand_chacha::ChaCha8Rng;

    pub use crate::faults::selector::NodeSelector;
    #[doc(hidden)]
    #[deprecated(note = "use `NodeSelector`")]
    pub use crate::faults::selector::NodeSelector as Aim;

    impl NodeSelector {
        #[doc(hidden)]
        #[deprecated(note = "use `is_resolved_at_injection`")]
        pub const fn is_found_at_the_time(self) -> bool {
            self.is_resolved_at_injection()
        }

        #[doc(hidden)]
        #[deprecated(note = "use `depends_on_primaries`")]
        pub const fn asks_for_primaries(self) -> bool {
            self.depends_on_primaries()
        }

        #[doc(hidden)]
        #[deprecated(note = "use `any_minority`")]
        pub fn any_few(rng: &mut ChaCha8Rng) -> Self {
            Self::any_minority(rng)
        }
    }
}

/// The shapes of partitions.
pub mod shape {
    pub use crate::faults::shape::{PartitionKind, moves};

    impl PartitionKind {
        #[doc(hidden)]
        #[deprecated(note = "use `min_nodes`")]
        pub const fn least_nodes(self) -> usize {
            self.min_nodes()
        }
    }
}
