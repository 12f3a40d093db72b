//! The modules that releases have at the root of this crate, in terms of the layers.

pub use crate::account::{explanation, overview};
pub use crate::collections::{catalog, site, suite};
pub use crate::judgement::low_service;
pub use crate::outputs::{report, summary};
pub use crate::record::{impact, nemesis, start_failure, stats, store};

/// The overall verdict and exit code of a run.
pub mod compose {
    pub use crate::judgement::verdict::{Overall, compose};
    pub use crate::record::early_end::RunError;
    pub use crate::record::exit_code;

    #[doc(hidden)]
    pub use crate::compat::compose::*;
}

/// Where and why a run was executed: its commit, host, pipeline and suite.
pub mod context {
    pub use crate::account::frequency::{Tally, is_expected_failure};
    pub use crate::record::context::{Context, FIELD, Frequency, Pipeline, SuiteCase};
}

/// Whether a run exercised the system enough for a `valid` verdict.
pub mod coverage {
    pub use crate::judgement::rules::coverage::Requirements;
    pub use crate::record::coverage::{Coverage, CoverageVerdict, FaultCoverage, OperationCounts};

    #[doc(hidden)]
    pub use crate::compat::coverage::*;
}

/// The strongest violation: the anomaly, its key, its time and the active faults.
pub mod headline {
    pub use crate::judgement::headline::is_anomaly_name;
    pub use crate::record::evidence::{NOT_LINEARIZABLE, PROGRAM, anomaly, quoted};
    pub use crate::record::headline::{GENERATOR_PROGRAM, Headline, SYMPTOMS, WORKLOAD_ENDED};
}

/// The schema of `results.json`.
pub mod run_results {
    pub use crate::record::check_results::{
        CheckerResult, CheckerResults, Counterexample, HARNESS, Recovery,
    };
    pub use crate::record::run_results::{FORMAT, RunResults};

    #[doc(hidden)]
    pub use crate::compat::run_results::*;
}

/// The successful operations during the load and under each class of faults.
pub mod service {
    pub use crate::evidence::measure::{ProgressMeasure, ProgressRules};
    pub use crate::judgement::rules::progress::Service;
    pub use crate::record::check_results::SERVICE;

    #[doc(hidden)]
    pub use crate::compat::service::*;
}
