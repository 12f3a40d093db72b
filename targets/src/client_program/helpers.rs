//! The helper files, which implement the client protocol for programs in other languages.
//! `targets/helpers/README.md` describes them.

/// `stormglass.py`.
pub static PYTHON: &str = include_str!("../../helpers/python/stormglass.py");
/// `stormglass/stormglass.go`.
pub static GO: &str = include_str!("../../helpers/go/stormglass/stormglass.go");
/// `stormglass.mjs`.
pub static NODE: &str = include_str!("../../helpers/node/stormglass.mjs");
/// `Stormglass.java`.
pub static JAVA: &str = include_str!("../../helpers/java/Stormglass.java");
