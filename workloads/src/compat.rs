//! Names that earlier releases exported. See `docs/about/compatibility.md`.
//!
//! Each inner module holds the former items of one module, which re-exports them with a glob.
#![allow(deprecated, missing_docs)]

pub(crate) mod generator {
    pub use super::workers::Roster;
    use crate::generator::Context;
    #[deprecated(note = "use `workers`")]
    pub use crate::generator::workers as roster;

    impl Context<'_> {
        #[doc(hidden)]
        #[deprecated(note = "use `without_free_threads`")]
        pub fn with_nobody_free(&mut self) -> Context<'_> {
            self.without_free_threads()
        }
    }
}

pub(crate) mod watch {
    #[deprecated(note = "use `WatchWorkload`")]
    pub type Watch = crate::watch::WatchWorkload;
}

pub(crate) mod workers {
    #[deprecated(note = "use `Workers`")]
    pub type Roster = crate::generator::Workers;
}
