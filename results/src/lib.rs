//! Stores the results of runs and suites, and renders them as reports.
//!
//! The folders are in the order in which data flows, and each imports only those above it.
//!
//! | folder | contents | public modules |
//! |---|---|---|
//! | `text` | escaping, shortening and wording | [`text`] |
//! | `record` | what a run stored; start at [`RunResults`](run_results::RunResults) | [`store`], [`run_results`], [`nemesis`], [`context`], [`stats`], [`impact`], [`start_failure`] |
//! | `evidence` | what a history shows about recovery and limits | [`service`] |
//! | `judgement` | every rule that decides a verdict | [`compose`], [`coverage`], [`headline`], [`low_service`] |
//! | `account` | what happened, as data | [`overview`], [`explanation`] |
//! | `outputs` | one run for people | [`summary`], [`report`] |
//! | `collections` | suites, hunts and the list of all runs | [`suite`], [`catalog`], [`site`] |
//!
//! ```
//! use std::time::Duration;
//!
//! use checkers::{CheckResult, jsonl::{self, TruncatedTail}};
//! use results::compose::RunError;
//! use results::coverage::{Coverage, Requirements};
//! use results::report::{ReportInput, render};
//! use results::run_results::{CheckerResult, CheckerResults, Recovery, RunResults};
//! use results::stats::Stats;
//! use results::summary::{Color, Summary};
//!
//! let lines = br#"{"time":10,"process":0,"type":"invoke","f":"write","value":["k",1]}
//! {"time":20,"process":0,"type":"ok","f":"write","value":["k",1]}
//! "#;
//! let history = jsonl::read(&lines[..], TruncatedTail::Refuse)?.history;
//!
//! let check_result = CheckerResult::new(CheckResult::valid("wgl"), Duration::from_millis(3));
//! let checkers = CheckerResults(vec![("linearizable".to_owned(), check_result)]);
//! let coverage = Coverage::of(&history, &Requirements::of_file());
//! let results = RunResults {
//!     stats: Stats::of(&history),
//!     ..RunResults::new(checkers, coverage, Recovery::default(), &RunError::None)
//! };
//! assert_eq!(results.exit_code, 0);
//!
//! let page = render(&ReportInput::of_history(&results, &history));
//! assert!(page.starts_with("<!DOCTYPE html>"));
//! let summary = Summary { results: &results, report: None }.terminal(Color::Off);
//! assert!(summary.starts_with("✓ VALID"));
//! # Ok::<(), checkers::jsonl::ReadError>(())
//! ```

mod account;
mod collections;
mod compat;
mod evidence;
#[doc(hidden)]
pub mod internal;
mod judgement;
mod outputs;
mod record;
pub mod text;

pub use crate::compat::paths::*;

#[cfg(test)]
mod testing;
