//! Runs the checkers of a case within its time limit.

use std::time::Instant;

use checkers::{Budget, History, Judgement, Verdict, check_guarded};
use results::run_results::{CheckerResult, CheckerResults};

use super::Case;
use super::explanation::{explain, is_about_order, with_symptoms};

/// The result of each checker, and the first counterexample. `is_over`: the run reached its end.
pub(super) fn run_checkers(case: &Case<'_>, is_over: bool) -> (CheckerResults, Option<History>) {
    let began = Instant::now();
    let limit = case.limit;
    let stop = move || {
        (began.elapsed() >= limit)
            .then(|| format!("the checkers' time limit of {} s is over", limit.as_secs()))
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let budget = Budget { threads, stop: Some(&stop), ..Budget::default() };

    let mut answers = CheckerResults::default();
    let mut counterexample = None;
    for checker in &case.checkers {
        let began = Instant::now();
        let mut judgement = check_guarded(checker.as_ref(), case.history, &budget);
        if case.is_run && checker.needs_the_end() && judgement.verdict == Verdict::Invalid && !is_over {
            let reason = format!(
                "the run did not come to its end, until when it may come right: {}",
                judgement.reason
            );
            judgement = Judgement::unknown("none", reason);
        }
        let took = began.elapsed();
        let is_about_order = judgement.verdict == Verdict::Invalid && is_about_order(&judgement);
        if is_about_order {
            judgement = with_symptoms(judgement, checker.as_ref(), case.history, &stop);
        }
        let mut result = CheckerResult::new(judgement, took);
        if is_about_order {
            let (part, history) = explain(&result, checker.as_ref(), case.history, &stop).unzip();
            result.smallest = part;
            counterexample = counterexample.or(history);
        }
        answers.0.push((checker.name().to_owned(), result));
    }
    (answers, counterexample)
}
