//! Keeps the load within the room on existing servers.

use std::sync::Arc;
use std::time::Duration;

use checkers::Event;
use workloads::{Context, Generator, Next, Thread};

use super::SharedServers;
use super::budget::Allowed;
use super::headroom::Headroom;

/// A slower load would test too little under each fault, so it ends early instead.
const SLOWEST: Duration = Duration::from_millis(50);
/// Timers are coarse, so the load may catch up on this much, in ns.
const CATCH_UP: u64 = 10_000_000;
/// A load counts as slowed once it was held back for this long, in ns. Its careful start takes less.
const NOTABLE_DELAY: u64 = 1_000_000_000;
/// Other clients take room for a moment too, so the load ends only if it lacks room for this long, in ns.
const LASTING_LACK: u64 = 2_000_000_000;

/// Tells a lasting lack of room from a short peak.
#[derive(Default)]
struct Lack {
    since: Option<u64>,
}

impl Lack {
    fn note(&mut self, allowed: Option<Allowed>, now: u64) {
        let since = self.since.unwrap_or(now);
        self.since = (allowed == Some(Allowed::NoLoad)).then_some(since);
    }

    fn has_lasted(&self, now: u64) -> bool {
        self.since.is_some_and(|since| now >= since + LASTING_LACK)
    }
}

/// Slows a load, or ends it, when a server has little room.
pub(in crate::engine::run) struct Fitted<G> {
    load: G,
    /// `None` if the run has started its servers.
    headroom: Option<Arc<Headroom>>,
    missing_operations: u64,
    next_at: u64,
    /// How long the load was held back, in ns.
    delay: u64,
    /// The time between operations at `--rate`, in ns.
    planned_pace: u64,
    lack: Lack,
    is_over: bool,
}

impl<G> Fitted<G> {
    /// `end` is the time limit on the run's clock.
    pub(in crate::engine::run) fn new(load: G, servers: Option<&SharedServers<'_>>, end: u64) -> Self {
        let headroom = servers.map(|servers| Arc::clone(&servers.headroom));
        let rate = servers.map(|servers| servers.plan.rate).filter(|rate| *rate > 0.0);
        Fitted {
            load,
            headroom: headroom.inspect(|headroom| headroom.begin_load(end)),
            missing_operations: servers.map_or(0, |servers| servers.plan.min_operations),
            next_at: 0,
            delay: 0,
            planned_pace: rate.map_or(0, |rate| (1e9 / rate) as u64),
            lack: Lack::default(),
            is_over: false,
        }
    }
}

impl<G: Generator> Generator for Fitted<G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let Some(headroom) = &self.headroom else { return self.load.next(ctx) };
        let allowed = headroom.allowed();
        self.lack.note(allowed, ctx.time);
        let pace = match allowed {
            _ if self.is_over => return Next::Done,
            None => 0,
            Some(Allowed::Pace(pace)) => pace.min(SLOWEST).as_nanos() as u64,
            Some(Allowed::NoLoad) if !self.lack.has_lasted(ctx.time) => SLOWEST.as_nanos() as u64,
            Some(Allowed::NoLoad | Allowed::Nothing) => {
                headroom.record_stop(self.missing_operations);
                self.is_over = true;
                return Next::Done;
            }
        };
        if pace <= self.planned_pace {
            return self.load.next(ctx);
        }
        if ctx.time < self.next_at {
            return Next::Pending(Some(self.next_at));
        }
        let next = self.load.next(ctx);
        if let Next::Invoke(..) = next {
            self.next_at = self.next_at.max(ctx.time.saturating_sub(CATCH_UP)) + pace;
            let was_notable = self.delay >= NOTABLE_DELAY;
            self.delay += self.next_at.saturating_sub(ctx.time);
            if !was_notable && self.delay >= NOTABLE_DELAY {
                headroom.record_slowing();
            }
        }
        next
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.missing_operations = self.missing_operations.saturating_sub(u64::from(!event.is_invoke()));
        match &self.headroom {
            Some(headroom) if event.is_invoke() => headroom.note_sent(&event.value),
            Some(headroom) => headroom.note_completion(event),
            None => {}
        }
        self.load.update(thread, event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_peaks_do_not_add_up_to_a_lasting_lack() {
        let mut lack = Lack::default();
        for (millisecond, allowed, has_lasted) in [
            (0, Allowed::NoLoad, false),
            (1900, Allowed::NoLoad, false),
            (2000, Allowed::Pace(Duration::ZERO), false),
            (2100, Allowed::NoLoad, false),
            (4000, Allowed::NoLoad, false),
            (4100, Allowed::NoLoad, true),
        ] {
            let now = millisecond * 1_000_000;
            lack.note(Some(allowed), now);
            assert_eq!(lack.has_lasted(now), has_lasted, "at {millisecond} ms");
        }
    }
}
