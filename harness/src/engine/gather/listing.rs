//! Asks a client for a list, such as one of the optional lists of jobs.

use checkers::{Event, EventType, Value};
use workloads::{Context, Generator, Next, Op, Thread};

pub(in crate::engine) const PENDING: &str = "pending";
pub(in crate::engine) const EFFECTS: &str = "effects";

const MAX_TRIES: usize = 6;
/// The pause after a failure, in ns.
const PAUSE: u64 = 250_000_000;

/// The tries, one at a time. The clients take turns, because one may be broken.
pub(in crate::engine) struct Listing {
    f: &'static str,
    tries: usize,
    max_tries: usize,
    /// `None` during a try.
    ready_at: Option<u64>,
    is_answered: bool,
}

impl Listing {
    pub(in crate::engine) fn new(f: &'static str) -> Self {
        Listing { f, tries: 0, max_tries: MAX_TRIES, ready_at: Some(0), is_answered: false }
    }

    /// The caller must limit the time.
    pub(in crate::engine) fn until_answered(f: &'static str) -> Self {
        Listing { max_tries: usize::MAX, ..Listing::new(f) }
    }
}

impl Generator for Listing {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        if self.is_answered || self.tries == self.max_tries {
            return Next::Done;
        }
        let thread = ctx.threads[self.tries % ctx.threads.len()];
        match self.ready_at {
            Some(time) if time > ctx.time => Next::Pending(Some(time)),
            Some(_) if ctx.free.contains(&thread) => Next::Invoke(thread, Op::new(self.f, Value::Nil)),
            _ => Next::Pending(None),
        }
    }

    fn update(&mut self, _thread: Thread, event: &Event) {
        self.ready_at = (!event.is_invoke()).then_some(event.time + PAUSE);
        self.tries += usize::from(!event.is_invoke());
        self.is_answered = event.event_type == EventType::Ok;
    }
}
