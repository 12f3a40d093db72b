//! Metrics of runs for Prometheus.
//!
//! The recorder feeds every event to a [`Tally`]. The [`Exporter`] stores a [`Snapshot`] of it in the run's
//! directory every second, so that a scrape never has to read a history.

mod exporter;
mod tally;
mod text;

pub(crate) use exporter::Exporter;
pub(crate) use tally::{LastRun, Snapshot, Tally};
pub(crate) use text::Exposition;
