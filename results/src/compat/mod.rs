//! Names that earlier releases exported. See `docs/about/compatibility.md`.
//!
//! Each inner module holds the former items of one module, which re-exports them with a glob.
#![allow(deprecated, missing_docs)]

pub(crate) mod compose {
    #[deprecated(note = "use `RunError`")]
    pub use crate::record::early_end::RunError as Trouble;

    #[deprecated(note = "use `RunResults::harness_failure`")]
    pub fn trouble_told(reason: &str) -> &str {
        crate::record::upgrade::sentences::harness_failure(reason)
    }
}

pub(crate) mod coverage {
    #[deprecated(note = "use `Requirements`")]
    pub type Demands = crate::judgement::rules::coverage::Requirements;
}

pub(crate) mod paths;
mod reasons;
pub(crate) mod report;
mod suite_reports;

pub(crate) mod nemesis {
    #[deprecated(note = "use `HarnessCpu`")]
    pub type Effort = crate::record::nemesis::HarnessCpu;
}

pub(crate) mod run_results {
    use crate::judgement::verdict::Overall;
    use crate::record::check_results::{CheckerResults, Recovery};
    use crate::record::early_end::RunError;
    use crate::record::run_results::RunResults;

    #[deprecated(note = "use `RunResults::new`")]
    #[derive(Clone, Debug, PartialEq)]
    pub struct RunFindings {
        pub overall: Overall,
        pub headline: Option<crate::record::headline::Headline>,
        pub checkers: CheckerResults,
        pub coverage: crate::record::coverage::Coverage,
        pub stats: crate::record::stats::Stats,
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
    pub type SmallestPart = crate::record::check_results::Counterexample;
}

pub(crate) mod service {
    #[deprecated(note = "use `ProgressMeasure`")]
    pub use crate::evidence::measure::ProgressMeasure as Measure;

    impl crate::judgement::rules::progress::Service {
        #[doc(hidden)]
        #[deprecated(note = "use `check_result`")]
        pub fn judgement(&self) -> checkers::CheckResult {
            self.check_result()
        }
    }
}

pub(crate) mod store {
    #[deprecated(note = "use `write_atomic`")]
    pub use crate::record::store::write_atomic as write_whole;
    use crate::record::store::{RunDir, StoreError, StoredRun};

    impl RunDir {
        #[doc(hidden)]
        #[deprecated(note = "use `load_for_check`")]
        pub fn load_for_judging(&self) -> Result<(StoredRun, Vec<StoreError>), StoreError> {
            self.load_for_check()
        }
    }
}

pub(crate) mod suite {
    use crate::account::suite_run::SuiteRun;
    #[deprecated(note = "use `RunOutcome`")]
    pub use crate::collections::suite::RunOutcome as Standing;
    use crate::collections::suite::{CaseResult, KnownIssue, RunOutcome, SuiteResults};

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
