//! Adds steps to the schedule in place of those that had no effect.

use super::{MAX_RETRIES, Pacer, awaits_event, end_ms};
use crate::faults::schedule::Step;

/// A required class whose last step was skipped gets so many further ones. They have the system to themselves.
pub(super) const MAX_SECOND_TRIES: usize = 2;

impl Pacer {
    /// Plans a skipped step once more: one of the first round at once, and any other if its fault would be missing.
    pub(super) fn try_again(&mut self, step: Step) {
        // Links that had no traffic while the step ran alone will have none at the next try.
        if step.is_in_first_round() && !self.is_redrawn(&step) && !step.has_fixed_partition() {
            // If no job has begun in all that time, none may come.
            self.pending.push_front(Step { id: self.unused_id, after: None, ..step });
            return self.count_redrawn();
        }
        // After the other steps, nothing would cause the event that it waits for.
        if !step.fault.is_standard() || awaits_event(&step) || !self.is_last_for_its_fault(&step) {
            return;
        }
        let tries = self.second_tries.entry(step.fault.class()).or_default();
        if *tries < MAX_SECOND_TRIES {
            *tries += 1;
            self.append(step);
        }
    }

    /// Returns whether the step has a required fault that has not taken effect, and for which no other is planned.
    fn is_last_for_its_fault(&self, step: &Step) -> bool {
        let is_planned = |name: &String| self.pending.iter().chain(&self.running).any(|it| it.is_named(name));
        self.pacing.required.iter().any(|name| step.is_named(name) && !is_planned(name))
    }

    /// Plans a required fault once more, unless the schedule is explicit or has another step for it. The new id
    /// gives it other random choices.
    pub(super) fn redraw(&mut self, step: Step) {
        if self.pacing.requires_every_step
            || self.redrawn >= MAX_RETRIES
            || !self.is_last_for_its_fault(&step)
        {
            return;
        }
        // It begins after the others, because one of them may have stopped the traffic.
        self.append(step);
    }

    pub(super) fn append(&mut self, step: Step) {
        let last_end = self.pending.iter().chain(&self.running).chain([&step]).map(end_ms).max();
        let at_ms = last_end.unwrap_or_default().saturating_add(1);
        self.pending.push_back(Step { id: self.unused_id, at_ms, ..step });
        self.count_redrawn();
    }

    fn count_redrawn(&mut self) {
        self.unused_id = self.unused_id.saturating_add(1);
        self.redrawn += 1;
    }

    pub(super) fn is_redrawn(&self, step: &Step) -> bool {
        step.id >= self.unused_id - self.redrawn as u64
    }

    /// Returns the number of steps that were added to the schedule.
    pub(in crate::faults::runner) fn redrawn(&self) -> usize {
        self.redrawn
    }
}
