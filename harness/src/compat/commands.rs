//! Former names in the commands, plans, runs and suites.

pub(crate) mod root {
    #[deprecated(note = "use `host_info`")]
    pub use crate::host_info as surroundings;
    #[deprecated(note = "use `output`")]
    pub use crate::output as say;
}

pub(crate) mod cli {
    #[deprecated(note = "use `harness::nearest`")]
    pub use crate::nearest;
}

pub(crate) mod run {
    #[deprecated(note = "use `harness::interrupt`")]
    pub use crate::interrupt::{self, Interrupt, Interrupted};
}
