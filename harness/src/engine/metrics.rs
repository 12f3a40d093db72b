//! Metrics of runs for Prometheus.
//!
//! The recorder feeds every event to a tally. The [`Exporter`] stores a snapshot of it in the run's
//! directory every second, so that a scrape never has to read a history.

mod exporter;
mod text;

pub(crate) use exporter::Exporter;
pub(crate) use text::Exposition;
