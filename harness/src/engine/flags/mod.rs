//! The flags that describe one run. The command line, suite files and searches all state a run with them.
//!
//! | module | contents |
//! |---|---|
//! | `args`, `options`, `resilience` | the flags, with their help |
//! | `syntax` | parses them |
//! | `defaults` | the number of nodes and the backend, if no flag names them |
//! | `rerun`, `values`, `shell` | turns them back into a command line |
//! | `opt_file` | reads `--opt-file` |

mod args;
pub(crate) mod defaults;
pub(crate) mod opt_file;
mod options;
pub(crate) mod rerun;
mod resilience;
pub(crate) mod shell;
mod syntax;
mod values;

pub use args::{Concurrency, LoginArgs, RunArgs, duration};
pub use options::RunOptions;
pub use resilience::Resilience;
pub(crate) use syntax::with_simulated_backend;
