//! Many runs from a file, and whether each came to what was expected.
//!
//! | module | what lives there |
//! |---|---|
//! | [`mod@file`], [`matrix`] | what a suite file says, checked |
//! | `limits` | how large a suite may be |
//! | [`order`] | which run comes when, and of which shard |
//! | [`runner`] | carries them out, each a process of its own |
//! | [`stored`] | the results on disk, also of a suite that was cut off |
//! | [`progress`] | what a person sees meanwhile |

pub mod file;
pub(crate) mod limits;
pub mod matrix;
pub mod order;
pub mod progress;
pub mod runner;
pub mod stored;

pub use file::{Case, Suite, SuiteError};
pub use runner::{Keep, Runner, SuiteEvent};

#[doc(hidden)]
pub use crate::compat::commands::suite::*;
