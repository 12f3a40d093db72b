//! Gives the reads at each address a baseline, if the load seldom sends one.

use checkers::Event;
use results::internal::thresholds::baseline::RARE_READS;
use workloads::{Capability, Context, Generator, Next, Op, Thread};

use crate::engine::plan::Plan;

/// The load keeps so many turns between two reads, because its changes need a baseline too.
const TURNS_OF_LOAD: u32 = 3;

/// Returns the read that a run adds to its load, if it does.
pub(super) fn rare_read(plan: &Plan) -> Option<Op> {
    let is_rare = plan.custom.is_none() && plan.workload.requires() == [Capability::Set];
    // A database that others use too gets no more than `--rate`.
    let may_add = plan.has_own_code() || !plan.backend.kind().capabilities().is_shared();
    let read = plan.workload.operations().into_iter().find(|it| is_rare && may_add && it.read_only)?;
    Some(read.example)
}

/// Puts a few reads for each address among the first operations of a load.
pub(in crate::engine) struct WithFirstReads<G> {
    load: G,
    read: Option<Op>,
    /// How many each address has had. Clients get their addresses in turn.
    sent: Vec<u32>,
    turns_of_load: u32,
}

impl<G> WithFirstReads<G> {
    pub(in crate::engine) fn new(load: G, plan: &Plan, addresses: usize) -> Self {
        let read = rare_read(plan).filter(|_| plan.gathers_evidence);
        WithFirstReads { load, read, sent: vec![0; addresses.max(1)], turns_of_load: 0 }
    }

    fn next_read(&mut self, ctx: &Context<'_>) -> Option<Next> {
        let read = self.read.as_ref().filter(|_| self.turns_of_load >= TURNS_OF_LOAD)?;
        let with_address = |thread: &Thread| match thread {
            Thread::Client(client) => Some((*thread, *client as usize % self.sent.len())),
            Thread::Nemesis => None,
        };
        let (thread, address) = ctx.free.iter().filter_map(with_address).min_by_key(|it| self.sent[it.1])?;
        if self.sent[address] >= RARE_READS {
            return None;
        }
        self.sent[address] += 1;
        self.turns_of_load = 0;
        Some(Next::Invoke(thread, read.clone()))
    }
}

impl<G: Generator> Generator for WithFirstReads<G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        self.next_read(ctx).unwrap_or_else(|| {
            let next = self.load.next(ctx);
            let is_turn = matches!(next, Next::Invoke(..));
            self.turns_of_load = self.turns_of_load.saturating_add(u32::from(is_turn));
            next
        })
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.load.update(thread, event);
    }
}

#[cfg(test)]
mod tests {
    use checkers::{Process, Value};
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;
    use workloads::generator::repeat;

    use super::*;

    #[test]
    fn each_address_gets_its_reads_and_the_load_keeps_most_turns() {
        let load = repeat(Op::new("add", Value::Nil));
        let read = Some(Op::new("read", Value::Nil));
        let mut generator = WithFirstReads { load, read, sent: vec![0; 2], turns_of_load: 0 };
        let threads = Vec::from_iter((0..4).map(Thread::Client));
        let rng = &mut ChaCha8Rng::seed_from_u64(1);
        let process_of = &|_| Process::NEMESIS;
        let mut ctx = Context { time: 0, free: &threads, threads: &threads, process_of, rng };
        let reads = (0..100).filter_map(|turn| match generator.next(&mut ctx) {
            Next::Invoke(Thread::Client(client), op) if op.f == "read" => Some((turn, client % 2)),
            _ => None,
        });
        assert_eq!(Vec::from_iter(reads), [(3, 0), (7, 1), (11, 0), (15, 1), (19, 0), (23, 1)]);
    }
}
