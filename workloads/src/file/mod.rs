//! Workloads written in TOML, as `docs/own/workloads-and-models.md` describes them. Start at [`Definition`].
//!
//! ```
//! use workloads::Workload;
//! use workloads::file::Definition;
//!
//! let text = r#"
//!     check = "set"
//!     load = [{ f = "add", value = "$unique" }]
//!     final = [{ f = "read" }]
//! "#;
//! let workload = Definition::parse("adds", "adds.toml", text)?.build();
//! assert_eq!(workload.validate(5, false), Ok(()));
//! # Ok::<(), workloads::file::FileError>(())
//! ```

mod assign;
mod capabilities;
mod check;
mod clients;
mod compile;
mod dollar;
mod draw;
mod error;
pub(crate) mod field;
mod generate;
mod interned;
mod options;
mod power;
mod soundness;
mod step;
mod template;
mod workload;
mod wrappers;

pub use capabilities::Requests;
pub use check::Program;
pub use error::FileError;
pub use workload::{Definition, FileWorkload};

pub use crate::document::parse::paste_hint;
