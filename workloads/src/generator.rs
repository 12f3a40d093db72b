//! Generators: pure state machines that decide which operation comes next.
//!
//! A generator has no clock or randomness of its own. The time, the free threads and a seeded RNG come
//! from [`Context`], so tests can run a ten-minute schedule without waiting. The design follows the pure
//! generators of `jepsen.generator`.
//!
//! | Module | Contents |
//! |---|---|
//! | [`source`] | basic generators: [`from_fn`], [`repeat`], [`ops`], [`sleep`], [`log`], [`nothing`] |
//! | [`ext`] | [`GeneratorExt`]: combinators as methods |
//! | [`choice`] | [`mix`], [`any`], [`flip_flop`] |
//! | [`sequence`] | [`concat()`], [`phases`], [`cycle`], barriers |
//! | [`bound`], [`until`] | stopping after a count, a time or an outcome |
//! | `awaited` | waiting for the completions of a generator |
//! | [`pace`] | rate limits: `stagger` and `delay` |
//! | [`on`], [`reserve`](mod@reserve), [`each`] | assigning generators to threads |
//! | [`adapt`] | `map`, `filter`, `inspect` |
//! | [`workers`] | thread and process bookkeeping for runners |
//! | [`simulate`] | running a generator in virtual time |
//!
//! ```
//! use std::time::Duration;
//! use checkers::Value;
//! use workloads::Op;
//! use workloads::generator::{GeneratorExt, any, mix, ops, per_second, repeat};
//!
//! let load = mix(vec![(4, repeat(Op::new("read", Value::Nil))), (3, repeat(Op::new("write", 1)))])
//!     .stagger(per_second(1_000.0))
//!     .time_limit(Duration::from_secs(60));
//! let faults = ops([Op::new("kill", "n1"), Op::new("restart", "n1")]).delay(Duration::from_secs(10));
//! let whole = any(vec![load.on_clients().boxed(), faults.on_nemesis().boxed()]);
//! # let _ = whole;
//! ```

pub mod adapt;
pub(crate) mod awaited;
pub mod bound;
mod by_thread;
pub mod choice;
pub mod each;
pub mod ext;
pub mod on;
pub mod pace;
pub mod reserve;
pub mod sequence;
pub mod simulate;
pub mod source;
#[cfg(test)]
mod testing;
pub mod until;
pub mod workers;

use checkers::{Event, Process};
use rand_chacha::ChaCha8Rng;

use crate::client::Op;

pub use choice::{any, flip_flop, mix};
pub use each::{each_process, each_thread};
pub use ext::GeneratorExt;
pub use pace::per_second;
pub use reserve::reserve;
pub use sequence::{concat, cycle, phases};
pub use source::{from_fn, from_fn_while, log, nothing, ops, repeat, sleep};
pub use workers::Workers;

#[doc(hidden)]
pub use crate::compat::generator::*;

/// A logical worker thread of the runner.
///
/// A thread outlives its processes: after an `info` outcome it continues as a new process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Thread {
    /// A client thread, numbered from 0 to `concurrency` − 1.
    Client(u32),
    /// The thread that injects faults.
    Nemesis,
}

/// The state of the run that a generator sees when it is polled.
pub struct Context<'a> {
    /// Nanoseconds since the run began.
    pub time: u64,
    /// The idle threads, longest idle first.
    pub free: &'a [Thread],
    /// All threads that this generator may use, idle or not. The list never changes.
    pub threads: &'a [Thread],
    /// Returns the current process of a thread.
    pub process_of: &'a dyn Fn(Thread) -> Process,
    /// The only source of randomness that a generator may use.
    pub rng: &'a mut ChaCha8Rng,
}

impl Context<'_> {
    /// Returns this context restricted to the given threads.
    pub fn among<'b>(&'b mut self, free: &'b [Thread], threads: &'b [Thread]) -> Context<'b> {
        Context { time: self.time, free, threads, process_of: self.process_of, rng: self.rng }
    }

    /// Returns this context with no free threads. Polling with it shows whether a generator is done,
    /// without consuming an operation.
    pub fn without_free_threads(&mut self) -> Context<'_> {
        Context {
            time: self.time,
            free: &[],
            threads: self.threads,
            process_of: self.process_of,
            rng: self.rng,
        }
    }

    /// Invokes `op` on the longest-idle thread, or returns `Pending` if no thread is free.
    pub fn invoke_with(&mut self, op: impl FnOnce(&mut Self) -> Op) -> Next {
        match self.free.first() {
            Some(&thread) => Next::Invoke(thread, op(self)),
            None => Next::Pending(None),
        }
    }
}

/// The result of polling a generator.
#[derive(Clone, Debug, PartialEq)]
pub enum Next {
    /// Invoke this operation now on this free thread.
    Invoke(Thread, Op),
    /// No operation is ready. Poll again after the next event, when a thread becomes free, or at the
    /// given time, whichever comes first. The time is in nanoseconds since the run began and must be in
    /// the future.
    Pending(Option<u64>),
    /// The generator will never emit another operation.
    Done,
}

/// A source of operations.
pub trait Generator: Send {
    /// Polls for the next operation. A returned operation counts as invoked. The generator must not emit
    /// one if no thread is free.
    fn next(&mut self, ctx: &mut Context<'_>) -> Next;

    /// Receives each invocation and completion in history order. This includes the start and end of each
    /// fault, which may both be `info` events.
    fn update(&mut self, _thread: Thread, _event: &Event) {}
}

impl<G: Generator + ?Sized> Generator for &mut G {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        (**self).next(ctx)
    }
    fn update(&mut self, thread: Thread, event: &Event) {
        (**self).update(thread, event);
    }
}

impl<G: Generator + ?Sized> Generator for Box<G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        (**self).next(ctx)
    }
    fn update(&mut self, thread: Thread, event: &Event) {
        (**self).update(thread, event);
    }
}

/// Returns the earlier of two wake-up times, where `None` means never.
pub(crate) fn earlier(a: Option<u64>, b: Option<u64>) -> Option<u64> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        (one, other) => one.or(other),
    }
}

/// Converts a duration to the unit of [`Context::time`], saturating on overflow.
pub(crate) fn nanoseconds(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
