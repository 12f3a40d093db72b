//! What is seen from inside the nodes, by datagrams between sockets of ours.
//!
//! The controller holds both ends of every datagram, so a link is judged without
//! any help of the processes on it, which may be stopped, killed or lying.
//!
//! * `socket`: those sockets, and what is sent between them
//! * `probe`, `cuts`: who reaches whom
//! * `observer`, `monitor`, `symptoms`: what conditions look like; `kernel`: what it rejects

mod cuts;
pub(super) mod kernel;
mod link_monitor;
pub(super) mod observer;
pub(super) mod probe;
mod symptoms;

pub use cuts::{Evidence, EvidenceSummary, Finding, LinkEvidence};
pub use symptoms::{ConditionEvidence, ConditionSummary, LinkSymptoms, Symptom};
