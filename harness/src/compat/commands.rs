//! Former names in the commands, plans, runs and suites.

pub(crate) mod root {
    #[deprecated(note = "use `host_info`")]
    pub use crate::host_info as surroundings;
    #[deprecated(note = "use `output`")]
    pub use crate::output as say;

    #[deprecated(note = "use `check`")]
    pub mod judge {
        pub type Case<'a> = crate::check::CheckInput<'a>;
        pub type Judged = crate::check::CheckOutput;
        pub use crate::check::check_history as judge;
    }
}

pub(crate) mod cli {
    #[deprecated(note = "use `harness::nearest`")]
    pub use crate::nearest;
}

pub(crate) mod run {
    pub use super::progress::Voice;
    #[deprecated(note = "use `harness::interrupt`")]
    pub use crate::interrupt::{self, Interrupt, Interrupted};
    #[deprecated(note = "use `cpu_usage`")]
    pub use crate::run::cpu_usage as effort;
    #[deprecated(note = "use `monitor`")]
    pub use crate::run::monitor as witness;
}

pub(crate) mod args {
    #[deprecated(note = "use `harness::backend::BackendKind`")]
    pub use crate::backend::BackendKind as Place;
    #[deprecated(note = "use `AgentStartArgs`")]
    pub type AgentLife = crate::cli::args::AgentStartArgs;
    #[deprecated(note = "use `OutputFormat`")]
    pub use crate::cli::args::OutputFormat as Written;
}

pub(crate) mod progress {
    #[deprecated(note = "use `Verbosity`")]
    pub use crate::run::progress::Verbosity as Voice;
}

pub(crate) mod suite {
    #[deprecated(note = "use `SuiteEvent`")]
    pub use crate::suite::runner::SuiteEvent as Seen;
}

pub(crate) mod order {
    #[deprecated(note = "use `by_priority`")]
    pub use crate::suite::order::by_priority as by_worth;
}

pub(crate) mod stored {
    #[deprecated(note = "use `result_dir`")]
    pub use crate::suite::stored::result_dir as folder;
    #[deprecated(note = "use `resumable_runs`")]
    pub use crate::suite::stored::resumable_runs as cut_off;
}

impl crate::run::Progress {
    #[doc(hidden)]
    #[deprecated(note = "use `unwatch`")]
    pub fn look_away(&self) {
        self.unwatch();
    }

    #[doc(hidden)]
    #[deprecated(note = "use `println`")]
    pub fn say(&self, line: &str) {
        self.println(line);
    }

    #[doc(hidden)]
    #[deprecated(note = "use `deferred_println`")]
    pub fn saying(&self, line: &'static str) -> impl FnOnce() + Send + 'static {
        self.deferred_println(line)
    }
}

impl crate::suite::progress::SuiteProgress {
    #[doc(hidden)]
    #[deprecated(note = "use `update`")]
    pub fn see(&self, event: &crate::suite::SuiteEvent<'_>) {
        self.update(event);
    }
}

impl crate::plan::Plan {
    #[doc(hidden)]
    #[deprecated(note = "use `add_unavailable_faults`")]
    pub fn takes_note(
        &mut self,
        missing: Vec<(crate::nemesis::FaultClass, String)>,
        required: bool,
    ) -> Result<(), crate::plan::PlanError> {
        self.add_unavailable_faults(missing, required)
    }
}
