//! Names that earlier releases exported. See `docs/about/compatibility.md`.
//!
//! Each inner module holds the former items of one module, which re-exports them with a glob.
#![allow(deprecated, missing_docs)]

pub(crate) mod ring {
    #[deprecated(note = "use `ring_hash`")]
    pub use crate::ring::ring_hash as place;
}

pub(crate) mod version {
    #[deprecated(note = "use `VersionVector`")]
    pub type Clock = crate::version::VersionVector;
}
