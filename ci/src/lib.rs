//! Checks on the repository itself, and the programs that produce the measurements in the docs.
//!
//! | file | purpose |
//! |---|---|
//! | `ci/setup.sh` | installs the Debian packages that the tests need |
//! | `ci/quick-test` | runs the tests that need no root and no packages |
//! | `ci/test` | runs those, all other tests, format checks and lints |
//! | `ci/nightly`, `ci/stages.toml` | the long tests, in stages |
//! | `ci/api/` | keeps the released exports, and reports new ones |
//! | `src/stormglass.rs` | runs the binary for measurements |
//! | `src/bin/presets.rs` | measures the presets of quorum-kv for `docs/about/measurements.md` |
//! | `src/bin/soak/` | repeats every fault many times and looks for leaks |
//! | `tests/tidy.rs` | checks layers, import cycles, licences, file sizes and wording |
//! | `tests/test_*.py` | tests the scripts above, and the version in image tags |

mod compat;
mod stormglass;

pub use stormglass::{Run, Stormglass};
