//! Words a violation in scenarios for the authors of an application, who need neither clients nor leaders.

use checkers::internal::AnomalyFacts;
use checkers::internal::scenarios::Case;

use super::Explanation;
use super::titles::anomaly_title;
use crate::account::scenarios;
use crate::text::words::{clean, sentence};

pub(super) fn amend(explanation: &mut Explanation, case: &Case) {
    explanation.title = format!("{} ({})", anomaly_title(&case.anomaly), clean(&case.subject, 200));
    explanation.extent = Some(scenarios::extent(case));
    explanation.comparison = scenarios::table(case);
    explanation.notes.extend(case.acceptance.iter().map(|line| clean(line, 400)));
    explanation.log_step = None;
    let system = checkers::internal::System { has_replicas: false, has_disk: true, has_leaders: false };
    explanation.next_step =
        AnomalyFacts::of(&case.anomaly).map(|it| sentence(&format!("Check {}", it.advice(system))));
}
