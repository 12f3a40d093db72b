//! Notices a system that has begun to shed load while the added clients had requests under way.
//!
//! Such a system may refuse everything for a minute, although it would have served the first clients throughout.

use std::collections::BTreeMap;

use checkers::{Event, EventType, Name};
use results::internal::sheds_load;
use targets::clients::backoff::is_refusal;

/// An operation at a node. A system may shed only its writes, or only at one instance.
type Part = (Name, Option<Name>);

/// The refusals of a part since it last served.
struct Shedding {
    began_at: u64,
    /// Whether the first refused request was part of a crowd.
    was_crowded: bool,
    is_latest_shed: bool,
}

pub(super) struct Crowding {
    first_clients: usize,
    /// When each thread sent the request that has no answer yet.
    invoked_at: Vec<Option<u64>>,
    /// When a request last joined a crowd: more requests under way than the first clients could have sent.
    crowded_at: Option<u64>,
    parts: BTreeMap<Part, Shedding>,
}

impl Crowding {
    pub(super) fn new(first_clients: u32, most_clients: u32) -> Self {
        Crowding {
            first_clients: first_clients as usize,
            invoked_at: vec![None; most_clients as usize],
            crowded_at: None,
            parts: BTreeMap::new(),
        }
    }

    /// Takes each event of a client thread.
    pub(super) fn note(&mut self, thread: u32, event: &Event) {
        if event.event_type == EventType::Invoke {
            self.invoked_at[thread as usize] = Some(event.time);
            if self.invoked_at.iter().flatten().count() > self.first_clients {
                self.crowded_at = Some(event.time);
            }
            return;
        }
        let invoked_at = self.invoked_at[thread as usize].take();
        let has_failed = is_refusal(event);
        let is_latest_shed = has_failed && sheds_load(event);
        let part = (event.f.clone(), event.node.clone());
        match self.parts.get_mut(&part) {
            // The requests that it had admitted before the first refusal still succeed.
            Some(shedding) if !has_failed && invoked_at > Some(shedding.began_at) => {
                self.parts.remove(&part);
            }
            Some(shedding) => shedding.is_latest_shed = is_latest_shed,
            None if is_latest_shed => {
                let was_crowded = self.crowded_at >= invoked_at;
                self.parts.insert(part, Shedding { began_at: event.time, was_crowded, is_latest_shed });
            }
            None => {}
        }
    }

    /// Returns whether a part still sheds load, and began to do so in a crowd.
    pub(super) fn explains_refusals(&self) -> bool {
        self.parts.values().any(|shedding| shedding.is_latest_shed && shedding.was_crowded)
    }
}

#[cfg(test)]
mod tests {
    use checkers::{Process, Value};
    use model::answer::ErrorCause;

    use super::*;

    /// In each round, so many of ten clients ask at once, and get these answers in this order.
    fn explains(rounds: &[&[Option<&str>]]) -> bool {
        let mut crowding = Crowding::new(2, 10);
        let mut now = 0;
        let mut event = |event_type| {
            now += 1;
            Event::new(now, Process::NEMESIS, event_type, "read", Value::Nil)
        };
        for errors in rounds {
            (0..errors.len() as u32).for_each(|thread| crowding.note(thread, &event(EventType::Invoke)));
            for (thread, error) in (0..).zip(*errors) {
                let mut completion = event(if error.is_some() { EventType::Fail } else { EventType::Ok });
                completion.extra = error.map(|text| ErrorCause::Unserved.error(text).into_fields());
                crowding.note(thread, &completion);
            }
        }
        crowding.explains_refusals()
    }

    #[test]
    fn only_refusals_that_began_in_a_crowd_and_still_last_are_explained() {
        let shed = Some("HTTP 503");
        assert!(explains(&[&[shed, None, None], &[shed]]));
        assert!(explains(&[&[None, None, shed]]));
        assert!(!explains(&[&[None; 10], &[shed, shed], &[shed; 10]]));
        assert!(!explains(&[&[shed; 10], &[None], &[shed]]));
        assert!(!explains(&[&[shed; 10], &[Some("connection refused")]]));
        assert!(!explains(&[&[Some("HTTP 500"); 10]]));
    }
}
