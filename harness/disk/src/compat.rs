//! Names that earlier releases exported from `harness::disk`. See `docs/about/compatibility.md`.
#![allow(deprecated, missing_docs)]

mod probe;

pub use probe::probe;

#[deprecated(note = "use `Attempts`")]
pub type Struck = crate::Attempts;

#[doc(hidden)]
impl crate::DiskCounts {
    #[deprecated(note = "use `affected`")]
    pub fn suffered(self) -> u64 {
        self.affected()
    }
}
