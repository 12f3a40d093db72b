//! Names that earlier releases exported. See `docs/about/compatibility.md`.
//!
//! Each inner module holds the former items of one module, which re-exports them with a glob.
#![allow(deprecated, missing_docs)]

pub(crate) mod failures;

pub(crate) mod compose {
    #[deprecated(note = "use `RunError`")]
    pub use crate::compose::RunError as Trouble;

    #[deprecated(note = "use `RunResults::harness_failure`")]
    pub fn trouble_told(reason: &str) -> &str {
        super::failures::harness_failure(reason)
    }
}

pub(crate) mod coverage {
    #[deprecated(note = "use `Requirements`")]
    pub type Demands = crate::coverage::Requirements;
}

pub(crate) mod evidence;
pub(crate) mod messages;
pub(crate) mod report;
mod suite_reports;
pub(crate) mod unplanned;

pub(crate) mod nemesis {
    #[deprecated(note = "use `HarnessCpu`")]
    pub type Effort = crate::nemesis::HarnessCpu;
}

pub(crate) mod run_results {
    use crate::compose::{Overall, RunError};
    use crate::run_results::{CheckerResults, Recovery, RunResults};

    #[deprecated(note = "use `RunResults::new`")]
    #[derive(Clone, Debug, PartialEq)]
    pub struct RunFindings {
        pub overall: Overall,
        pub headline: Option<crate::headline::Headline>,
        pub checkers: CheckerResults,
        pub coverage: crate::coverage::Coverage,
        pub stats: crate::stats::Stats,
        pub recovery: Recovery,
        pub seed: Option<u64>,
        pub plan: serde_json::Value,
    }

    #[doc(hidden)]
    impl From<RunFindings> for RunResults {
        fn from(findings: RunFindings) -> Self {
            let RunFindings { overall, headline, checkers, coverage, stats, recovery, seed, plan } = findings;
            let Overall { verdict, exit_code, reason } = overall;
            let rest = RunResults::new(checkers, coverage, recovery, &RunError::None);
            RunResults { verdict, exit_code, reason, headline, stats, seed, plan, ..rest }
        }
    }

    #[deprecated(note = "use `Counterexample`")]
    pub type SmallestPart = crate::run_results::Counterexample;
}

pub(crate) mod service {
    #[deprecated(note = "use `ProgressMeasure`")]
    pub use crate::service::ProgressMeasure as Measure;

    impl crate::service::Service {
        #[doc(hidden)]
        #[deprecated(note = "use `check_result`")]
        pub fn judgement(&self) -> checkers::CheckResult {
            self.check_result()
        }
    }
}

pub(crate) mod store {
    #[deprecated(note = "use `write_atomic`")]
    pub use crate::store::write_atomic as write_whole;
    use crate::store::{RunDir, StoreError, StoredRun};

    impl RunDir {
        #[doc(hidden)]
        #[deprecated(note = "use `load_for_check`")]
        pub fn load_for_judging(&self) -> Result<(StoredRun, Vec<StoreError>), StoreError> {
            self.load_for_check()
        }
    }
}

pub(crate) mod suite {
    #[deprecated(note = "use `RunOutcome`")]
    pub use crate::suite::RunOutcome as Standing;
    use crate::suite::{CaseResult, KnownIssue, RunOutcome, SuiteResults, SuiteRun};

    #[doc(hidden)]
    impl CaseResult {
        #[deprecated(note = "use `outcome`")]
        pub fn standing(&self, run: &SuiteRun) -> RunOutcome {
            self.outcome(run)
        }

        #[deprecated(note = "use `valid_controls`")]
        pub fn clean(&self) -> usize {
            self.valid_controls()
        }

        #[deprecated(note = "use `meets_minimum`")]
        pub fn is_shown(&self) -> bool {
            self.meets_minimum()
        }

        #[deprecated(note = "use `tolerates`")]
        pub fn forgives(&self, outcome: RunOutcome) -> bool {
            self.tolerates(outcome)
        }

        #[deprecated(note = "use `missing_known_issues`")]
        pub fn vanished(&self) -> impl Iterator<Item = &KnownIssue> {
            self.missing_known_issues()
        }

        #[deprecated(note = "use `most_frequent_anomaly`")]
        pub fn named(&self) -> Option<String> {
            self.most_frequent_anomaly()
        }
    }

    impl SuiteResults {
        #[doc(hidden)]
        #[deprecated(note = "use `summary_line`")]
        pub fn in_a_line(&self) -> String {
            self.summary_line()
        }
    }
}
