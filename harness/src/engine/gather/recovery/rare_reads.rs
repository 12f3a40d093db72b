//! Adds reads to a load that seldom sends one, until the reads at each address have shown whether they work.

use checkers::Event;
use workloads::{Context, Generator, Next, Op, Thread};

use super::until_settled::Claims;

/// A read returns the whole set, so this bounds the history, in ns.
const INTERVAL: u64 = 100_000_000;
/// The first reads do not wait for it, so that a healthy run ends soon.
const PROMPT_READS: u32 = 30;
const TURN_OF_OTHERS: u32 = 4;

pub(super) struct WithRareReads<'a, G> {
    load: G,
    claims: Claims<'a>,
    /// `None` if the load reads often enough.
    read: Option<Op>,
    due: u64,
    sent: u32,
    /// The load keeps every second operation.
    is_turn_of_load: bool,
}

impl<'a, G> WithRareReads<'a, G> {
    pub(super) fn new(load: G, claims: Claims<'a>) -> Self {
        let operations = claims.run.plan.workload.operations();
        let read = operations.into_iter().find(|it| claims.questions.adds_reads && it.read_only);
        WithRareReads {
            load,
            claims,
            read: read.map(|it| it.example),
            due: 0,
            sent: 0,
            is_turn_of_load: false,
        }
    }

    fn next_read(&mut self, ctx: &Context<'_>) -> Option<Next> {
        let read = self.read.as_ref().filter(|_| !self.is_turn_of_load && ctx.time >= self.due)?;
        let needs_read = |thread: &&Thread| match thread {
            Thread::Client(client) => {
                self.claims.run.recorder.ledger(|it| it.lacks_reads_of(*client)) == Some(true)
            }
            Thread::Nemesis => false,
        };
        let in_need = ctx.free.iter().find(needs_read)?;
        self.sent += 1;
        // Reads at a broken address alone would look like an outage of all reads.
        let other =
            ctx.free.iter().find(|thread| self.sent.is_multiple_of(TURN_OF_OTHERS) && !needs_read(thread));
        let thread = other.unwrap_or(in_need);
        if self.sent >= PROMPT_READS {
            self.due = ctx.time + INTERVAL;
        }
        self.is_turn_of_load = true;
        Some(Next::Invoke(*thread, read.clone()))
    }
}

impl<G: Generator> Generator for WithRareReads<'_, G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        self.next_read(ctx).unwrap_or_else(|| {
            let next = self.load.next(ctx);
            self.is_turn_of_load &= !matches!(next, Next::Invoke(..));
            next
        })
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.load.update(thread, event);
    }
}
