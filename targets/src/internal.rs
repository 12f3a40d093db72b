//! Items for the other crates of Stormglass. They can change in any release.

pub use crate::types::assertions::{assertion_variables, holds_assertions};
pub use crate::types::masking::spellings;
