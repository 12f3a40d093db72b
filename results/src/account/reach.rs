//! What a run has left untried: the roles that no fault broke, faults longer than its longest, and more clients.

use serde::Serialize;

use crate::record::clients::{ClientsEvent, Overload};
use crate::record::fault_classes::Effect;
use crate::record::nemesis::{Attempt, NemesisLog, Outcome};
use crate::record::stored_plan::{StoredPlan, StoredRole};
use crate::text::words::{clean, counted, duration, list, sentence};

const MAX_NAMED: usize = 8;

/// None of this makes a run `unknown`.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Reach {
    /// The roles on which no fault took effect.
    pub(crate) never_broken: Vec<String>,
    /// The other roles that no fault stopped.
    never_killed: Vec<String>,
    /// `None` if no fault took effect.
    longest_fault_ms: Option<u64>,
    /// Set if the run added fewer clients than it would have.
    #[serde(skip_serializing_if = "Option::is_none")]
    fewer_clients: Option<ClientsEvent>,
}

impl Reach {
    pub(crate) fn of(log: &NemesisLog, plan: &StoredPlan) -> Self {
        let installed = || log.attempts.iter().filter(|attempt| attempt.outcome == Outcome::Installed);
        let length = |attempt: &Attempt| {
            let end = log.cut_short_at(attempt).unwrap_or(attempt.heal.as_ref()?.time);
            Some(end.saturating_sub(attempt.time))
        };
        let mut reach = Reach {
            longest_fault_ms: installed().filter_map(length).max().map(|ns| ns / 1_000_000),
            fewer_clients: ClientsEvent::of(log).filter(|event| Some(event.count) < plan.concurrency),
            ..Reach::default()
        };
        for role in &plan.roles {
            let faults = Vec::from_iter(installed().filter(|attempt| breaks(attempt, role)));
            if faults.is_empty() {
                reach.never_broken.push(role.name.clone());
            } else if !faults.into_iter().any(stops) {
                reach.never_killed.push(role.name.clone());
            }
        }
        reach
    }

    pub(crate) fn sentence(&self) -> Option<String> {
        let phrases = self.phrases();
        (!phrases.is_empty()).then(|| sentence(&phrases.join("; ")))
    }

    /// Returns a phrase for each fact. A run without faults says that elsewhere.
    pub(crate) fn phrases(&self) -> Vec<String> {
        let mut phrases = Vec::new();
        if let Some(ms) = self.longest_fault_ms {
            phrases.push(format!("the longest fault lasted {}", duration(ms * 1_000_000)));
            phrases.extend(named("never broken", &self.never_broken));
            phrases.extend(named("never killed", &self.never_killed));
        }
        if let Some(ClientsEvent { count, stopped_by }) = self.fewer_clients {
            let reason = match stopped_by {
                Some(Overload::Timeouts) => "more had timeouts",
                Some(Overload::RateLimit) => "a rate limit refused requests",
                Some(Overload::Unavailable) => "more were turned away",
                None => "too few quick answers came at the start",
            };
            phrases.push(format!("only {}, because {reason}", counted(count.into(), "client")));
        }
        phrases
    }
}

fn breaks(attempt: &Attempt, role: &StoredRole) -> bool {
    // A partition with two equal sides names neither.
    let is_on_a_side =
        |node: &String| attempt.nodes.is_empty() && !attempt.value["grudge"][node.as_str()].is_nil();
    role.nodes.iter().any(|node| attempt.nodes.contains(node) || is_on_a_side(node))
}

fn stops(attempt: &Attempt) -> bool {
    Effect::of(&attempt.class) == Effect::Stops || attempt.is_power_failure() || attempt.class == "crash-loop"
}

fn named(what: &str, roles: &[String]) -> Option<String> {
    let mut names = Vec::from_iter(roles.iter().take(MAX_NAMED).map(|name| clean(name, 40)));
    if roles.len() > MAX_NAMED {
        names.push(format!("{} more", roles.len() - MAX_NAMED));
    }
    (!names.is_empty()).then(|| format!("{what}: {}", list(&names)))
}
