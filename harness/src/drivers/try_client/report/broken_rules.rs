//! Turns the violations and failed assertions of a client program into findings.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use results::nemesis::events::BrokenRuleEvent;
use targets::internal::BrokenRule;

use super::{Section, problem};
use crate::engine::gather::broken_rules::event_of;

/// The most rules that one test shows of each kind.
const MAX_RULES: usize = 5;

/// The first report of each rule since the last test ended.
#[derive(Clone, Default)]
pub(crate) struct BrokenRules(Arc<Mutex<BTreeMap<Kind, BTreeMap<String, BrokenRuleEvent>>>>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Violation,
    Assertion,
    LateAssertion,
}

impl BrokenRules {
    pub(crate) fn add(&self, rule: &BrokenRule) {
        let kind = match rule {
            BrokenRule { is_assertion: false, .. } => Kind::Violation,
            BrokenRule { is_late: false, .. } => Kind::Assertion,
            _ => Kind::LateAssertion,
        };
        let mut kinds = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let rules = kinds.entry(kind).or_default();
        if rules.len() < MAX_RULES {
            let event = event_of(rule);
            rules.entry(event.rule()).or_insert(event);
        }
    }

    pub(in crate::drivers::try_client) fn move_to(&self, section: &mut Section) {
        // The tests of the workloads come first, and all later ones inject a fault.
        let has_fault = section.workload.is_none();
        let kinds = std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        for (kind, rules) in kinds {
            let problem = match kind {
                Kind::Assertion if has_fault => &problem::ASSERTS_UNDER_FAULT,
                Kind::LateAssertion => &problem::ASSERTS_UNDER_FAULT,
                Kind::Violation | Kind::Assertion => &problem::BROKEN_RULE,
            };
            let details: Vec<String> = rules.values().map(BrokenRuleEvent::to_string).collect();
            section.find(problem, &details.join("\n"));
        }
    }
}
