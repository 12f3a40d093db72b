//! Repeats the final reads that no node has answered. A lost key can show as an error.

use std::collections::BTreeMap;

use checkers::{Event, EventType, Name, Value};
use workloads::{Context, Generator, Next, Op, Thread};

/// The pause after a repetition that has failed, in ns.
const PAUSE: u64 = 200_000_000;
const MAX_FAILURES_IN_A_ROW: u32 = 25;

type Read = (Name, Value);

/// Passes the reads through, and then sends each failed one until it succeeds.
pub(super) struct Repeated<G> {
    /// `None` once they have all been answered.
    reads: Option<G>,
    open: BTreeMap<Thread, Read>,
    is_served: BTreeMap<Read, bool>,
    failures_in_a_row: u32,
    due: u64,
}

impl<G> Repeated<G> {
    pub(super) fn new(reads: G) -> Self {
        Repeated {
            reads: Some(reads),
            open: BTreeMap::new(),
            is_served: BTreeMap::new(),
            failures_in_a_row: 0,
            due: 0,
        }
    }
}

impl<G: Generator> Generator for Repeated<G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        match self.reads.as_mut().map_or(Next::Done, |reads| reads.next(ctx)) {
            Next::Done if self.open.is_empty() => self.reads = None,
            Next::Done => return Next::Pending(None),
            next => return next,
        }
        while self.is_served.first_key_value().is_some_and(|(_, is_served)| *is_served) {
            self.is_served.pop_first();
        }
        let read = self.is_served.keys().next().filter(|_| self.failures_in_a_row < MAX_FAILURES_IN_A_ROW);
        let Some((f, value)) = read else { return Next::Done };
        if ctx.time < self.due {
            return Next::Pending(Some(self.due));
        }
        ctx.free
            .first()
            .map_or(Next::Pending(None), |thread| Next::Invoke(*thread, Op::new(f.clone(), value.clone())))
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        if let Some(reads) = &mut self.reads {
            reads.update(thread, event);
        }
        if event.is_invoke() {
            self.open.insert(thread, (event.f.clone(), event.value.clone()));
            return;
        }
        let Some(read) = self.open.remove(&thread) else { return };
        let is_ok = event.event_type == EventType::Ok;
        *self.is_served.entry(read).or_default() |= is_ok;
        if is_ok {
            self.failures_in_a_row = 0;
        } else if self.reads.is_none() {
            self.failures_in_a_row += 1;
            self.due = event.time + PAUSE;
        }
    }
}

#[cfg(test)]
mod tests {
    use workloads::generator::ops;
    use workloads::generator::simulate::{Response, Simulation};

    use super::*;

    #[test]
    fn a_failed_read_is_repeated_until_it_succeeds_or_has_failed_too_often() {
        for (mut failures, expected) in [(0, 3), (4, 7), (u32::MAX, 3 + MAX_FAILURES_IN_A_ROW as usize)] {
            let mut reads = Repeated::new(ops([1, 2, 3].map(|key| Op::new("read", key))));
            let trace = Simulation::with_clients(2).run(&mut reads, |call, _| {
                if call.op.value.as_int() != Some(2) || failures == 0 {
                    return Response::ok_after_ms(1);
                }
                failures -= 1;
                Response::fail_after_ms(1)
            });
            assert_eq!(trace.invocations().count(), expected);
        }
    }
}
