//! Names that earlier releases exported. See `docs/about/compatibility.md`.
//!
//! Each inner module holds the former items of one module, which re-exports them with a glob.
#![allow(deprecated, missing_docs)]

#[cfg(feature = "transactions")]
pub(crate) mod consistency;
pub(crate) mod formats_and_invariants;
pub(crate) mod models;
pub(crate) mod sentences;

pub(crate) mod root {
    #[cfg(feature = "invariants")]
    pub use super::formats_and_invariants::invariants::SetPromise;

    #[deprecated(note = "use `CheckResult`")]
    pub type Judgement = crate::CheckResult;
    #[deprecated(note = "use `OpStatus`")]
    pub use crate::OpStatus as Fate;
    #[deprecated(note = "use `encoding`")]
    pub use crate::encoding as tape;
    #[deprecated(note = "use `fast_linearizability`")]
    pub use crate::fast_linearizability as special;
    #[cfg(feature = "invariants")]
    #[deprecated(note = "use `invariants`")]
    pub use crate::invariants as promises;
}

pub(crate) mod history {
    pub use super::root::Fate;

    impl crate::Operation<'_> {
        #[doc(hidden)]
        #[deprecated(note = "use `status`")]
        pub fn fate(&self) -> crate::OpStatus {
            self.status()
        }
    }
}

#[cfg(feature = "transactions")]
pub(crate) mod transactions {
    #[deprecated(note = "use `isolation`")]
    pub use crate::transactions::isolation as weak;
}

pub(crate) mod verdict {
    pub use super::root::Judgement;
}
