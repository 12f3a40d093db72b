//! Checks on the repository itself, and the programs that produce the measurements in the docs.
//!
//! | file | purpose |
//! |---|---|
//! | `src/stormglass.rs` | runs the binary for measurements |
//! | `src/bin/presets.rs` | measures the presets of quorum-kv for `ci/measure/README.md` |
//! | `src/bin/soak/` | repeats every fault many times and looks for leaks |
//! | `tests/tidy.rs` | checks layers, import cycles, licences, file sizes and wording |
//! | `tests/test_*.py` | tests the scripts of `ci/README.md`, and the version in image tags |

mod compat;
mod stormglass;

pub use stormglass::{Run, Stormglass};
