//! A run: deploy, load under faults, heal, recover, read at the end, tear down.
//!
//! | module | what lives there |
//! |---|---|
//! | [`load`] | the loop that owns the load, and its workers |
//! | [`mod@execute`] | the phases, in order |
//! | `pacing` | what the load reports to the nemesis, and when it ends |
//! | [`cpu_usage`] | what the harness takes for itself |
//! | [`recovery`] | whether the system serves again |
//! | `settle` | whether failovers are complete before the final reads |
//! | [`monitor`] | who was primary, and when logs were written |
//! | [`progress`] | what a person sees meanwhile |

pub mod cpu_usage;
pub mod execute;
pub mod load;
pub mod monitor;
pub mod opener;
mod pacing;
pub mod progress;
pub mod recovery;
mod settle;

pub use execute::{ExecuteError, execute};
pub use progress::{Progress, Verbosity};

#[doc(hidden)]
pub use crate::compat::commands::run::*;
