//! Names that earlier releases exported. See `docs/about/compatibility.md`.
//!
//! Each inner module holds the former items of one module, which re-exports them with a glob.
#![allow(deprecated, missing_docs)]

pub(crate) mod server {
    use crate::server::{Options, ServerError};

    #[deprecated(note = "use `Options::run`")]
    pub fn run_with(options: Options) -> Result<(), ServerError> {
        options.run()
    }
}

pub(crate) mod storage {
    #[deprecated(note = "use `StorageFaults`")]
    pub type Mischief = crate::storage::StorageFaults;
}
