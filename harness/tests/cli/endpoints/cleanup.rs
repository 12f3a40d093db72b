//! Removing the keys of a run.
