//! Gates around the project: what a person would check by hand before each landing, as tests; and the
//! programs that measure what the documents say.
//!
//! | file | what |
//! |---|---|
//! | `ci/setup.sh` | installs what the tests need from Debian's packages |
//! | `ci/test` | everything: format, lints, tests, canaries |
//! | `ci/canary` | one seeded bug that must be caught, one correct run that must be valid |
//! | `src/stormglass.rs` | the binary as the measurements drive it |
//! | `src/bin/presets.rs` | what each preset of quorum-kv keeps and costs: see `docs/measurements.md` |
//! | `src/bin/soak/` | every fault many times in a row, and the machine as it was |
//! | `tests/tidy.rs` | the floors of the house, licences, sizes of files |

mod compat;
mod stormglass;

pub use stormglass::{Run, Stormglass};
