//! Former names of the agent.

pub(crate) mod functions {
    #[deprecated(note = "use `restore_clock`")]
    pub use crate::agent::restore_clock as mend_clock;
    #[deprecated(note = "use `run`")]
    pub use crate::agent::run as live;
}
