//! Gives each answer its class. Whatever judges service, during a run or after it, asks here.

use std::collections::HashMap;

use checkers::{EventRef, EventType, Extra};

use super::measure::ProgressRules;
use super::wording::{self, Wording};
use crate::record::server_reports::connection_errors::names_lost_connection;
use crate::record::upgrade::contention::{is_client_down, is_contention};

/// These fail in normal use, and a client program may say so in its own words.
pub(crate) const CONDITIONAL: [&str; 3] = ["cas", "renew", "release"];
/// Payment required, conflict, gone, precondition failed and unprocessable content.
const STATUSES_OF_RULES: [u16; 5] = [402, 409, 410, 412, 422];
const MAX_WORDINGS: usize = 1024;

/// What an answer says about the system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// The operation succeeded.
    Served,
    /// The application refused it by its own rules.
    Refused,
    /// It had no effect, and the client has not said whether that is a refusal or a failure.
    Unmarked,
    /// A rate limit rejected it.
    Throttled,
    /// It got any other error, or no answer.
    Failed,
}

impl Class {
    pub(crate) fn is_served(self) -> bool {
        matches!(self, Class::Served | Class::Refused)
    }
}

/// Returns whether the client itself counts the operation as served.
pub(crate) fn is_served(completion: &EventRef<'_>) -> bool {
    completion.event_type == EventType::Ok || is_contention(completion.event_type, completion.extra)
}

/// Returns whether the operation was served, or its status says that the application's rules refused it.
pub(crate) fn is_answered(completion: &EventRef<'_>) -> bool {
    let is_of_rules =
        || Wording::of(completion.extra).status().is_some_and(|it| STATUSES_OF_RULES.contains(&it));
    is_served(completion) || completion.event_type == EventType::Fail && is_of_rules()
}

/// Remembers the class of each error that may be a refusal, because reading its words is slow.
#[derive(Default)]
pub(crate) struct Classifier(HashMap<Wording, Class>);

impl Classifier {
    /// Returns `None` if the system was not asked, because the client program was not running.
    pub(crate) fn class(
        &mut self,
        rules: &ProgressRules,
        f: &str,
        is_change: bool,
        status: EventType,
        fields: Option<&Extra>,
    ) -> Option<Class> {
        if status == EventType::Ok {
            return Some(Class::Served);
        }
        if is_contention(status, fields) {
            return Some(Class::Refused);
        }
        if is_client_down(fields) {
            return None;
        }
        let wording = Wording::of(fields);
        if wording.is_rate_limit() {
            return Some(Class::Throttled);
        }
        let has_rules = CONDITIONAL.contains(&f) || rules.declared.custom && is_change;
        if status != EventType::Fail || !has_rules {
            return Some(Class::Failed);
        }
        if let Some(class) = self.0.get(&wording) {
            return Some(*class);
        }
        let class = match wording.status() {
            Some(status) if STATUSES_OF_RULES.contains(&status) => Class::Refused,
            Some(408 | 500..) => Class::Failed,
            _ if names_lost_connection(&wording::text(fields)) => Class::Failed,
            _ => Class::Unmarked,
        };
        if self.0.len() < MAX_WORDINGS {
            self.0.insert(wording, class);
        }
        Some(class)
    }
}
