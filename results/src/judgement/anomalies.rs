//! Names the anomalies that the checkers have found in a run.

use std::collections::BTreeSet;

use checkers::Verdict;

use crate::record::check_results::{CheckerResult, FAILURES};
use crate::record::evidence::{NOT_LINEARIZABLE, anomaly};
use crate::record::headline::SYMPTOMS;
use crate::record::run_results::RunResults;

/// Returns one name for each kind of violation in a run, without those that only expectations match.
pub fn reported_anomalies(results: &RunResults) -> Vec<String> {
    anomalies(results, &[SYMPTOMS])
}

/// Returns the distinct names of the anomalies in a run's evidence and in these `lists` of its details.
pub(crate) fn anomalies(results: &RunResults, lists: &[&str]) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    let invalid = results.checkers.0.iter().map(|(_, it)| it).filter(|it| it.verdict == Verdict::Invalid);
    // Printed results have their checkers by name. The anomalies of the history come first all the same.
    let (of_servers, of_history): (Vec<_>, Vec<_>) =
        invalid.partition(|it| it.details.contains_key(FAILURES));
    for result in of_history.into_iter().chain(of_servers) {
        names.extend(anomalies_of(result, lists));
    }
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    names
}

/// The same for one checker, with repetitions.
pub(crate) fn anomalies_of(result: &CheckerResult, lists: &[&str]) -> Vec<String> {
    let list = |name: &str| result.details.get(name)?.as_array().filter(|list| !list.is_empty());
    let listed = lists.iter().filter_map(|name| list(name)).flatten();
    let listed = listed.filter_map(|name| Some(name.as_str()?.to_owned()));
    let named = result.evidence.iter().map(|evidence| anomaly(evidence).to_owned());
    // Symptoms, if present, already name every register violation.
    listed.chain(named.filter(|name| list(SYMPTOMS).is_none() || name != NOT_LINEARIZABLE)).collect()
}
