//! What a run leaves behind: its files, its verdict, its report.
//!
//! From a history and the checkers' judgements follow [coverage](coverage::Coverage), the
//! [statistics](stats::Stats) and the [verdict of the whole](compose::compose); together they are
//! the [`RunResults`](run_results::RunResults) of `results.json`, and the report and the summary
//! show them. Start at [`run_results`].
//!
//! | module | what lives there |
//! |---|---|
//! | [`run_results`] | `results.json`, the whole of it |
//! | [`compose`] | verdict and exit code of a run, one table |
//! | [`coverage`] | whether the run tried enough |
//! | [`service`] | what succeeded during the load and under each class of faults |
//! | [`stats`] | counts, latencies, errors, availability, as `checkers` computes them |
//! | [`nemesis`] | faults, phases and crashes, read from the history |
//! | [`headline`] | of a broken promise: what, where and when, in a few words |
//! | [`impact`] | what each fault did to the clients |
//! | [`store`] | the folder of a run, written and read back |
//! | [`report`] | `report.html` |
//! | [`summary`] | the same in short, for a terminal and as Markdown |
//! | [`catalog`], [`site`] | all runs below a folder, and the page that shows them |
//! | [`suite`] | many runs, each with what was expected of it |
//! | [`text`] | text from outside, made fit to be shown |
//!
//! ```
//! use std::time::Duration;
//!
//! use checkers::{CheckResult, jsonl::{self, TornTail}};
//! use results::compose::{RunError, compose};
//! use results::coverage::{Coverage, Requirements};
//! use results::report::{ReportInput, render};
//! use results::run_results::{CheckerResult, CheckerResults, Recovery, RunFindings, RunResults};
//! use results::stats::Stats;
//! use results::summary::{Color, Summary};
//!
//! let lines = br#"{"time":10,"process":0,"type":"invoke","f":"write","value":["k",1]}
//! {"time":20,"process":0,"type":"ok","f":"write","value":["k",1]}
//! "#;
//! let history = jsonl::read(&lines[..], TornTail::Refuse)?.history;
//!
//! let check_result = CheckerResult::new(CheckResult::valid("wgl"), Duration::from_millis(3));
//! let checkers = CheckerResults(vec![("linearizable".to_owned(), check_result)]);
//! let coverage = Coverage::of(&history, &Requirements::of_file());
//! let recovery = Recovery::default();
//! let results = RunResults::from(RunFindings {
//!     overall: compose(&checkers, &coverage, &recovery, &RunError::None),
//!     stats: Stats::of(&history),
//!     seed: None,
//!     plan: serde_json::Value::Null,
//!     checkers,
//!     coverage,
//!     recovery,
//!     headline: None,
//! });
//! assert_eq!(results.exit_code, 0);
//!
//! let page = render(&ReportInput::of_history(&results, &history));
//! assert!(page.starts_with("<!DOCTYPE html>"));
//! let summary = Summary { results: &results, report: None }.terminal(Color::Off);
//! assert!(summary.starts_with("✓ VALID"));
//! # Ok::<(), checkers::jsonl::ReadError>(())
//! ```

pub mod catalog;
mod compat;
pub mod compose;
pub mod coverage;
pub mod headline;
pub mod impact;
mod lanes;
pub mod nemesis;
mod page;
pub mod report;
pub mod run_results;
pub mod service;
pub mod site;
pub mod stats;
pub mod store;
pub mod suite;
pub mod summary;
pub mod text;

#[cfg(test)]
mod testing;
