//! Runs the `stormglass` program from a test. Start at [`Run`], which returns an [`Outcome`].
//!
//! ```no_run
//! use stormglass_test::Run;
//!
//! let outcome = Run::new("my-store/target.toml").faults("kill").run()?;
//! outcome.assert_valid();
//! println!("{} events", outcome.history()?.len());
//! # Ok::<(), stormglass_test::Error>(())
//! ```

mod error;
mod outcome;
mod run;

pub use checkers::{self, Evidence, History, Verdict};
pub use error::Error;
pub use outcome::Outcome;
pub use run::Run;
