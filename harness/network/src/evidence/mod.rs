//! What is seen from inside the nodes, by datagrams between sockets of ours.
//!
//! The controller holds both ends of every datagram, so a link is judged without
//! any help of the processes on it, which may be stopped, killed or lying.
//!
//! * `post`: those sockets, and what is sent between them
//! * `probe`, `cuts`: who reaches whom
//! * `observer`, `watch`, `symptoms`: what conditions look like; `kernel`: what it rejects

mod cuts;
pub(super) mod kernel;
pub(super) mod observer;
pub(super) mod post;
pub(super) mod probe;
mod symptoms;
mod watch;

pub use cuts::{Evidence, EvidenceSummary, Finding, LinkEvidence};
pub use symptoms::{ConditionEvidence, ConditionSummary, LinkSymptoms, Symptom};
