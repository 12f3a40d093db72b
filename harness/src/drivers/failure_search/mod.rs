//! Runs one command many times: to find a failure, to make it small, and to confirm that it is gone.
//!
//! | module | contents |
//! |---|---|
//! | `scenario` | **start here**: the arguments, schedule and seed of one run |
//! | `sample` | performs a run, in memory or in a child process |
//! | `pool` | performs runs side by side, with results in a fixed order |
//! | `explore`, `guide` | many simulated seeds, and schedules that lead to new states |
//! | `shrink` | the smallest scenario that still fails |

pub(crate) mod explore;
mod guide;
pub(crate) mod pool;
pub(crate) mod sample;
pub(crate) mod scenario;
pub(crate) mod shrink;
