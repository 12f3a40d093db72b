//! Warns of successful responses for which an expression of the target file, such as `value`, is undefined.
//!
//! A correct server gives such responses if it leaves out a field or reports an error with status 200. One that looks
//! like the answer to another request is not among them: its client reports it, and `corrupt_answers` judges it.

use checkers::{CheckResult, EventType, History};
use model::answer::{UNFIT, code};

use super::broken_rules::{self, WARNING};
use crate::record::run_results::RunResults;
use crate::text::words::{clean, counted};

/// The name of this check in the results.
pub(crate) const NAME: &str = "unfit-answers";
const MAX_ERROR_BYTES: usize = 300;

/// Returns `None` if there is no such response.
pub(crate) fn check(history: &History) -> Option<CheckResult> {
    let mut unfit = history.events().filter(|event| event.extra.and_then(code) == Some(UNFIT));
    let first = unfit.next()?;
    let count = 1 + unfit.filter(|event| event.f == first.f).count();
    let fitting = history.events().filter(|event| event.event_type == EventType::Ok && event.f == first.f);
    let warning = format!(
        "{} to `{}` had a status of success, but did not fit the target file; {} did. The first, at {:.1} s: {}. \
         Nothing in such an answer was checked. If the server may answer so, describe that with \
         `unknown` or `| default(none)`",
        counted(count as u64, "answer"),
        first.f.as_str(),
        counted(fitting.count() as u64, "other"),
        first.time as f64 / 1e9,
        clean(first.error()?.as_str()?, MAX_ERROR_BYTES),
    );
    Some(CheckResult::valid("none").with("unfit_count", count).with(WARNING, warning))
}

/// Returns the warning of an excused assertion or of unfit answers. Either may hide a failure, so commands that pass
/// the run repeat it.
pub fn repeated_warning(results: &RunResults) -> Option<String> {
    let warning = |name| Some(results.checker(name)?.details.get(WARNING)?.as_str()?.to_owned());
    warning(broken_rules::NAME).or_else(|| warning(NAME))
}
