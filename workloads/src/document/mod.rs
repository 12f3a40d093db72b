//! The reader of users' TOML: target, workload, fault, option and suite files. Each error names the file, the line
//! and the field, and says what was expected.
//!
//! | module | contents |
//! |---|---|
//! | `field` | **start here**: a value with its location, and its conversions |
//! | `parse` | from text to fields, and the hints for syntax errors |
//! | `location` | locations and errors |
//!
//! A new field needs its name in the list of its table, and a conversion from `field.rs`, which words the errors.

mod field;
mod location;
pub(crate) mod parse;
#[cfg(test)]
mod tests;

pub use field::{Data, Field, Text, plain};
pub use location::{FileError, Location, Parsed};
