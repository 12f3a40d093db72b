//! What a system guarantees to its clients, and thus what a workload may do and check.

use crate::types::{OptionError, TargetOptions};

/// A system whose guarantees differ from those that the workloads assume.
pub trait Guarantees: Send + Sync {
    /// Returns the settings of a workload that match the system's guarantees. The user can override them. The
    /// values of `--opt` are not validated yet.
    fn workload_defaults(&self, workload: &str, options: &TargetOptions) -> Vec<WorkloadDefault>;

    /// Checks that a workload suits the values of `--opt`, which include those of the workload.
    ///
    /// # Errors
    /// Names the option to change.
    fn validate_workload(&self, _workload: &str, _options: &TargetOptions) -> Result<(), OptionError> {
        Ok(())
    }

    /// Returns whether the system supports compare-and-set. If not, workloads omit that operation.
    fn compares_and_sets(&self, _options: &TargetOptions) -> bool {
        true
    }

    /// Returns whether the system executes a request once if it arrives again with the same
    /// [`request_number`](crate::clients::request_number).
    fn deduplicates(&self, _options: &TargetOptions) -> bool {
        false
    }

    /// Returns whether the guarantees hold when servers restart. If not, profiles restart none.
    #[doc(hidden)]
    fn survives_restarts(&self, _options: &TargetOptions) -> bool {
        true
    }
}

/// The value of a workload's setting unless the user chooses another.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkloadDefault {
    /// The name of the setting, such as `promise`.
    pub name: String,
    /// The value, as it would be written after `--opt NAME=`.
    pub value: String,
    /// Why the value applies.
    pub basis: Basis,
}

impl WorkloadDefault {
    /// Creates a default.
    pub fn new(name: &str, value: &str, basis: Basis) -> Self {
        WorkloadDefault { name: name.to_owned(), value: value.to_owned(), basis }
    }
}

/// What a [`WorkloadDefault`] follows from. Of two defaults for one setting, the later variant wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Basis {
    /// The design of the system. The value must not depend on the options.
    Design,
    /// How the target's own clients use the system. The value does not apply to client programs.
    OwnClients,
    /// The configuration of the servers. A run prints a guarantee that is chosen this way.
    Configuration,
}
