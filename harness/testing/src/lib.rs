//! Runs the `stormglass` program from a test. Start at [`Storm`] to inject faults between your own assertions.
//!
//! ```no_run
//! # fn is_healthy(_address: &str) -> bool { true }
//! let storm = stormglass_test::Storm::start("redis");
//! let pause = storm.fault("pause");
//! assert!(!is_healthy(&storm.address()));
//! drop(pause);
//! assert!(is_healthy(&storm.address()));
//! ```
//!
//! [`Storm::each_call_with`] makes each call of a block fail in turn.
//! [`Options`] changes the deployment, and [`Shared`] gives one deployment to several tests.
//! [`should_skip`] lets a test return early on macOS and Windows.
//! [`Run`] leaves the clients and the faults to Stormglass, and returns an [`Outcome`].
//!
//! ```no_run
//! use stormglass_test::Run;
//!
//! let outcome = Run::new("my-store/target.toml").faults("kill").run()?;
//! outcome.assert_valid();
//! println!("{} events", outcome.history()?.len());
//! # Ok::<(), stormglass_test::Error>(())
//! ```

mod answers;
mod at_exit;
mod deployment;
mod each_call;
mod error;
mod failure;
mod fault;
mod link;
mod options;
mod outcome;
mod platform;
mod run;
mod running_test;
mod shared;
mod should_panic;
mod storm;

pub use answers::{Effect, Endpoint, Sentinel, WorkloadVerdict};
pub use checkers::{self, Evidence, History, Verdict};
pub use each_call::Trial;
pub use error::{Complaint, Error};
pub use fault::{Fault, FaultGuard};
pub use options::Options;
pub use outcome::Outcome;
pub use platform::should_skip;
pub use run::Run;
pub use shared::Shared;
pub use storm::Storm;
