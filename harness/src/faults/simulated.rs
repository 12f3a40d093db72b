//! How faults differ on simulated servers.

use super::class::FaultClass;
use super::fault::Fault;

/// The varieties that change bytes. The simulator passes whole messages and stores whole writes.
pub(crate) const UNSIMULATED: &[(FaultClass, &str)] = &[
    (FaultClass::Network, "tamper"),
    (FaultClass::Disk, "reordered"),
    (FaultClass::Disk, "lose-names"),
    (FaultClass::Disk, "read-error"),
    (FaultClass::Disk, "flip-on-read"),
    (FaultClass::Disk, "flip"),
    (FaultClass::Disk, "truncate"),
    (FaultClass::Disk, "rollback"),
    (FaultClass::Disk, "restore"),
    (FaultClass::Disk, "fail-call"),
    (FaultClass::Disk, "stall-call"),
];
pub(crate) const NO_BYTES: &str = "the simulation has no bytes or files to damage; use real nodes";
const NO_LIMITS: &str = "simulated servers have no memory or files to limit; use real nodes";
pub(crate) const NO_COMMANDS: &str = "a command cannot reach simulated servers; use real nodes";

/// Returns why a fault cannot be simulated, if so.
pub(crate) fn unavailable_reason(class: FaultClass, kind: Option<&str>) -> Option<&'static str> {
    match class {
        FaultClass::Limit => Some(NO_LIMITS),
        _ => UNSIMULATED.contains(&(class, kind?)).then_some(NO_BYTES),
    }
}

/// Returns why a step's fault cannot be simulated, if so.
pub(crate) fn refusal(fault: &Fault) -> Option<&'static str> {
    match fault {
        Fault::Command(_) => Some(NO_COMMANDS),
        _ => unavailable_reason(fault.class(), Some(&fault.kind())),
    }
}
