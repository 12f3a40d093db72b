//! Verifies network faults by sending datagrams between sockets in the nodes' namespaces.
//!
//! The controller owns the sockets at both ends, so the result does not depend on the servers, which may
//! be paused, killed or faulty.
//! * `probe`, `cuts`: verify partitions
//! * `observer`, `link_monitor`, `symptoms`: verify link conditions
//! * `holds`: verifies held links

mod cuts;
mod holds;
mod link_monitor;
pub(super) mod observer;
pub(super) mod probe;
mod symptoms;

pub use cuts::{Evidence, EvidenceSummary, Finding, LinkEvidence};
pub use holds::HoldEvidence;
pub use symptoms::{ConditionEvidence, ConditionSummary, LinkSymptoms, Symptom};
