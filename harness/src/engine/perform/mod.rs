//! Performs a run. `run`, suites and searches all end up in `perform`, on any backend.
//!
//! | module | contents |
//! |---|---|
//! | `steps` | **start here**: `prepare` and `perform` |
//! | `control` | the same operations on a fresh system without faults, if only the reads of a list fail |
//! | `storage` | what a run needs from the place that keeps its records |
//! | `directory` | a run with its own directory, log, progress display and result files |
//! | `in_memory` | a run that leaves no files, for the many runs of a search |

mod control;
pub(crate) mod directory;
pub(crate) mod in_memory;
mod scripts;
mod steps;
mod storage;

pub(crate) use steps::{Performed, exit_after, prepare};
