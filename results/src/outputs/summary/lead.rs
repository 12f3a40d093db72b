//! What every form of the summary begins with: the explanation, its time and the context of the run.

use std::borrow::Cow;

use checkers::Verdict;

use super::FullSummary;
use crate::account::explanation::{Explanation, Outcome};
use crate::account::room::damage_lines;
use crate::judgement::failures::passes_with_log_error;
use crate::judgement::low_service::LowService;
use crate::record::context::Context;
use crate::record::exit_code;
use crate::record::start_failure::StartFailure;
use crate::text::words::moment;

/// How a result is marked.
pub(super) struct Mark {
    pub(super) word: &'static str,
    pub(super) icon: char,
    pub(super) emoji: &'static str,
    /// The ANSI code.
    pub(super) color: u8,
}

impl FullSummary<'_> {
    pub(super) fn explanation(&self) -> Cow<'_, Explanation> {
        match self.overview.explanation() {
            known if known.title.is_empty() => Cow::Owned(Explanation::of_results(self.results)),
            known => Cow::Borrowed(known),
        }
    }

    /// Only a system that was consistent, served requests and recovered is green.
    pub(super) fn mark(&self) -> Mark {
        let results = self.results;
        let warning = |word| Mark { word, icon: '!', emoji: "⚠️", color: 33 };
        match results.verdict {
            Verdict::Invalid => Mark { word: "invalid", icon: '✕', emoji: "❌", color: 31 },
            _ if StartFailure::of(results).is_some() => warning("not started"),
            _ if results.stayed_down() && results.exit_code <= exit_code::NOT_RECOVERED => {
                warning("not recovered")
            }
            Verdict::Unknown => Mark { word: "unknown", icon: '?', emoji: "❔", color: 33 },
            Verdict::Valid if LowService::of(results).is_some() || passes_with_log_error(results) => {
                warning("valid")
            }
            Verdict::Valid if !damage_lines(results).is_empty() => warning("valid"),
            Verdict::Valid => Mark { word: "valid", icon: '✓', emoji: "✅", color: 32 },
        }
    }

    /// Returns whether the run ended before the load, so that checkers and coverage have nothing to add.
    pub(super) fn never_began(&self) -> bool {
        self.results.exit_code > exit_code::NOT_RECOVERED && self.results.stats.operations.all.count == 0
    }

    /// Returns the moment of the violation or failure, and the server that revealed it.
    pub(super) fn when(&self, explanation: &Explanation) -> Option<String> {
        let (time, clock) = (explanation.time.filter(|_| !self.never_began())?, self.overview.clock);
        let node = explanation.node.as_ref().filter(|_| explanation.outcome == Outcome::Violation);
        let mut parts = vec![format!("{} into the run", moment(time))];
        parts.extend(clock.0.map(|_| clock.time_of_day(time)));
        parts.extend(node.map(|node| format!("seen on {node}")));
        parts.extend(explanation.onset().map(|onset| format!("but {onset}")));
        Some(parts.join(", "))
    }

    pub(super) fn frequency(&self) -> Option<String> {
        Some(Context::of_results(self.results).frequency?.sentence)
    }

    /// Renders the title, sentence, time and fault on one line.
    pub fn line(&self) -> String {
        let explanation = self.explanation();
        let mut parts = vec![explanation.line()];
        parts.extend(explanation.invariant.clone());
        parts.extend(self.when(&explanation).map(|when| format!("When: {when}.")));
        parts.extend(explanation.fault_sentence.iter().chain(&explanation.notes).cloned());
        if let Some(last) = explanation.log_tail.last()
            && !explanation.sentence.contains(last.trim())
        {
            parts.push(format!("The {} ends with \"{}\".", explanation.log_name(), last.trim()));
        }
        parts.join(" ")
    }
}

/// Returns the sentence, followed by the extent.
pub(super) fn paragraph(explanation: &Explanation) -> String {
    match &explanation.extent {
        Some(extent) => format!("{} {extent}", explanation.sentence),
        None => explanation.sentence.clone(),
    }
}
