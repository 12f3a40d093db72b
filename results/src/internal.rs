//! Items for the other crates of Stormglass. They can change in any release.

pub use crate::service::locks::lease;
pub use crate::suite_run::reported_anomalies;

/// The key in a check result's details that lists further names of the same violations.
pub const IMPLIED: &str = crate::headline::IMPLIED;
/// The key in an install event's evidence for the time that the injection took.
pub const CONFIRMED_AFTER: &str = crate::nemesis::CONFIRMED_AFTER;
