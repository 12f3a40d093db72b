//! Follows the role, the term and the progress that each server reports.

use super::steps::Effect;
use crate::simulator::model::Observation;

pub(super) struct Standings {
    /// What each server last reported, and whether it led.
    seen: Vec<Option<(Observation, bool)>>,
    has_leaders: bool,
}

impl Standings {
    pub(super) fn new(servers: usize) -> Self {
        Standings { seen: vec![None; servers], has_leaders: false }
    }

    /// Notes the state of a server, and returns how it has changed.
    pub(super) fn observe(&mut self, server: usize, now: Observation, leads: bool) -> [Option<Effect>; 4] {
        let (before, led) = self.seen[server].replace((now, leads)).unwrap_or((now, leads));
        self.has_leaders |= leads;
        [
            (leads && !led).then_some(Effect::Leads),
            (led && !leads).then_some(Effect::Follows),
            (now.term != before.term).then_some(Effect::NewTerm),
            (now.committed > before.committed).then_some(Effect::Commits),
        ]
    }

    /// Returns whether the servers report their states, and none has ever led. The router gets no reports.
    pub(super) fn is_leaderless(&self) -> bool {
        !self.has_leaders && self.seen.iter().any(Option::is_some)
    }

    /// Returns the server that leads in the latest term.
    pub(super) fn leader(&self) -> Option<usize> {
        let term_if_leading =
            |server: usize| self.seen[server].filter(|(_, leads)| *leads).map(|(it, _)| it.term);
        let leaders = (0..self.seen.len()).filter(|server| term_if_leading(*server).is_some());
        leaders.max_by_key(|server| term_if_leading(*server))
    }

    /// Returns whether the server leads, or else no server has ever led.
    pub(super) fn may_serve(&self, server: usize) -> bool {
        !self.has_leaders || self.seen[server].is_some_and(|(_, leads)| leads)
    }
}
