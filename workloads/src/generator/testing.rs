//! Helpers for testing combinators.

use super::simulate::{Response, Simulation, Trace};
use super::{Generator, GeneratorExt, source};
use crate::client::Op;

/// Simulates a run in which every operation succeeds after 10 ms.
pub(super) fn run(clients: u32, mut generator: impl Generator) -> Trace {
    Simulation::with_clients(clients).run(&mut generator, |_, _| Response::ok_after_ms(10))
}

/// Returns the invocations of [`run`] as text.
pub(super) fn calls(clients: u32, generator: impl Generator) -> Vec<String> {
    run(clients, generator).calls()
}

/// Emits `name 1`, `name 2`, and so on forever.
pub(super) fn count(name: &'static str) -> impl Generator {
    let mut n = 0;
    source::from_fn(move |_| {
        n += 1;
        Op::new(name, n)
    })
}

/// Emits `name 1` to `name n`.
pub(super) fn count_to(name: &'static str, n: u64) -> Box<dyn Generator> {
    count(name).limit(n).boxed()
}

/// Counts the invocations of `f`.
pub(super) fn number_of(trace: &Trace, f: &str) -> usize {
    trace.invocations().filter(|event| event.f == *f).count()
}
