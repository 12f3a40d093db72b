//! Sends elements before the load, until one has passed through the whole service.
//!
//! A worker without a port counts as started long before it works. Faults would then test nothing, and the first
//! elements would seem late or lost.

use std::sync::Arc;

use checkers::{Event, EventType, Value};
use workloads::{Context, Generator, Next, Op, Thread};

use crate::faults::runner::parts::{Delivery, Parts};

/// The load counts from 0 and its final phase from a billion. All ids fit in 32 bits.
const FIRST_PROBE: i64 = 1_500_000_001;
/// Further elements follow at this interval, so that a service that loses the first one is still tested.
const SEND_INTERVAL: u64 = 1_000_000_000;
/// The pause after each operation.
const PAUSE: u64 = 50_000_000;

/// How the wait before the load has ended.
#[derive(Clone, Copy)]
pub(in crate::engine) struct BeforeLoad {
    pub(in crate::engine) has_delivered: bool,
    /// This element and the higher ones are free for later probes.
    pub(in crate::engine) unused: i64,
}

pub(in crate::engine) struct FirstDelivery {
    delivery: Delivery,
    parts: Arc<Parts>,
    /// The next element.
    unused: i64,
    send_at: u64,
    /// `None` during an operation.
    ready_at: Option<u64>,
    /// Each failure passes the turn to the next client, because its node may be a replica.
    turn: usize,
    has_mistake: bool,
}

impl FirstDelivery {
    pub(in crate::engine) fn new(delivery: Delivery, parts: Arc<Parts>) -> Self {
        FirstDelivery {
            delivery,
            parts,
            unused: FIRST_PROBE,
            send_at: 0,
            ready_at: Some(0),
            turn: 0,
            has_mistake: false,
        }
    }

    pub(in crate::engine) fn outcome(&self) -> BeforeLoad {
        BeforeLoad { has_delivered: self.parts.work().has_begun(), unused: self.unused }
    }
}

impl Generator for FirstDelivery {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        if self.has_mistake || self.parts.work().has_begun() {
            return Next::Done;
        }
        let thread = ctx.threads[self.turn % ctx.threads.len()];
        let is_ready = self.ready_at.is_some_and(|time| time <= ctx.time) && ctx.free.contains(&thread);
        let op = match self.delivery.look() {
            _ if !is_ready => None,
            _ if ctx.time >= self.send_at => Some(Op::new(self.delivery.send(), self.unused)),
            look => look.map(|f| Op::new(f, Value::Nil)),
        };
        op.map_or(Next::Pending(Some(ctx.time + PAUSE / 2)), |op| Next::Invoke(thread, op))
    }

    fn update(&mut self, _thread: Thread, event: &Event) {
        self.ready_at = (!event.is_invoke()).then_some(event.time + PAUSE);
        let is_sending = event.f == *self.delivery.send();
        match event.event_type {
            EventType::Invoke => self.unused += i64::from(is_sending),
            EventType::Ok if is_sending => self.send_at = event.time + SEND_INTERVAL,
            EventType::Ok => {}
            EventType::Fail | EventType::Info => {
                self.turn += 1;
                self.ready_at = Some(event.time + 4 * PAUSE);
                let error = event.extra.as_ref().and_then(|extra| extra.error.as_ref()?.as_str());
                self.has_mistake = error.and_then(model::answer::mistake).is_some();
            }
        }
    }
}
