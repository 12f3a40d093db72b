//! Generator combinators as methods.

use std::time::Duration;

use super::adapt::{Filter, Inspect, Map};
use super::bound::{Limit, TimeLimit};
use super::on::On;
use super::pace::Paced;
use super::sequence::{Synchronize, Then};
use super::until::{UntilFailing, UntilOk};
use super::{Generator, Thread, nanoseconds};
use crate::client::Op;

/// Combinators for any generator. Each method wraps the generator on its left.
pub trait GeneratorExt: Generator + Sized {
    /// Emits at most `operations` operations.
    fn limit(self, operations: u64) -> Limit<Self> {
        Limit::new(self, operations)
    }

    /// Emits at most one operation.
    fn once(self) -> Limit<Self> {
        self.limit(1)
    }

    /// Ends `duration` after the first poll, without waiting for operations in flight.
    fn time_limit(self, duration: Duration) -> TimeLimit<Self> {
        TimeLimit::new(self, nanoseconds(duration))
    }

    /// Spaces operations by random intervals, uniform from 0 to twice `mean`, across all threads. See
    /// [`pace`](super::pace) for how it catches up after a stall.
    fn stagger(self, mean: Duration) -> Paced<Self> {
        Paced::stagger(self, mean)
    }

    /// Spaces operations by `interval` across all threads. See [`pace`](super::pace) for how it catches
    /// up after a stall.
    fn delay(self, interval: Duration) -> Paced<Self> {
        Paced::delay(self, interval)
    }

    /// Continues with `next` when this generator is done. Unlike Jepsen's `then`, it has no barrier. Use
    /// `.then(next.synchronize())` or [`phases`](super::phases) to add one.
    fn then<B: Generator>(self, next: B) -> Then<Self, B> {
        Then::new(self, next)
    }

    /// Waits until all threads are idle before it starts.
    fn synchronize(self) -> Synchronize<Self> {
        Synchronize::new(self)
    }

    /// Ends when one of this generator's operations is `ok`. Until then it keeps emitting on all free
    /// threads. Use `.limit(n).until_ok()` to bound the attempts.
    fn until_ok(self) -> UntilOk<Self> {
        UntilOk::new(self)
    }

    /// Ends after `limit` consecutive operations of this generator were not `ok`.
    fn until_failing(self, limit: u32) -> UntilFailing<Self> {
        UntilFailing::new(self, limit)
    }

    /// Transforms each operation. The inner generator receives the events of the transformed operations.
    fn map<F: FnMut(Op) -> Op + Send>(self, change: F) -> Map<Self, F> {
        Map::new(self, change)
    }

    /// Emits only the operations that satisfy `keep`. The inner generator counts dropped operations as
    /// invoked. After 10,000 consecutive drops the filter pauses for a millisecond, so it never hangs
    /// the caller.
    fn filter<F: FnMut(&Op) -> bool + Send>(self, keep: F) -> Filter<Self, F> {
        Filter::new(self, keep)
    }

    /// Calls `observe` for each operation, with its time and thread.
    fn inspect<F: FnMut(u64, Thread, &Op) + Send>(self, observe: F) -> Inspect<Self, F> {
        Inspect::new(self, observe)
    }

    /// Restricts the generator to client threads.
    fn on_clients(self) -> On<Self> {
        On::clients(self)
    }

    /// Restricts the generator to the nemesis thread.
    fn on_nemesis(self) -> On<Self> {
        On::nemesis(self)
    }

    /// Restricts the generator to the threads that satisfy `predicate`, whose result for a thread must
    /// never change.
    fn on_threads(self, predicate: impl Fn(Thread) -> bool + Send + 'static) -> On<Self> {
        On::threads(self, predicate)
    }

    /// Erases the type, so that different generators fit in one list.
    fn boxed(self) -> Box<dyn Generator>
    where
        Self: 'static,
    {
        Box::new(self)
    }
}

impl<G: Generator> GeneratorExt for G {}
