//! Names that earlier releases exported. See `docs/about/compatibility.md`.
//!
//! Each inner module holds the former items of one module, which re-exports them with a glob.
#![allow(deprecated, missing_docs)]

pub(crate) mod core {
    #[deprecated(note = "use `InitError`")]
    pub use crate::core::InitError as Unfit;
}

pub(crate) mod log {
    #[deprecated(note = "use `Position`")]
    pub type Place = crate::log::Position;
}
