//! Waits for the completions of a generator, and can end it at an outcome.

use checkers::{Event, EventType, Value};

use super::{Context, Generator, Next, Thread};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Until {
    Ok,
    Fail,
    Empty,
}

/// Shows a generator only its own events, and ends when its operations have completed. A barrier for all
/// threads would not do, because the other steps of a mix may never leave them all idle.
pub(crate) struct Awaited {
    generator: Box<dyn Generator>,
    until: Option<Until>,
    in_flight: Vec<Thread>,
    is_done: bool,
}

/// Lets a generator see the completions of its last operations before the next one begins.
pub(crate) fn awaited(generator: Box<dyn Generator>) -> Box<dyn Generator> {
    Awaited::of(generator, None)
}

impl Awaited {
    pub(crate) fn of(generator: Box<dyn Generator>, until: Option<Until>) -> Box<dyn Generator> {
        Box::new(Awaited { generator, until, in_flight: Vec::new(), is_done: false })
    }
}

impl Generator for Awaited {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        // Concurrent attempts could all succeed.
        let is_trying = self.until == Some(Until::Ok) && !self.in_flight.is_empty();
        if !self.is_done && !is_trying {
            match self.generator.next(ctx) {
                Next::Done => self.is_done = true,
                Next::Invoke(thread, op) => {
                    self.in_flight.push(thread);
                    return Next::Invoke(thread, op);
                }
                pending => return pending,
            }
        }
        if self.in_flight.is_empty() { Next::Done } else { Next::Pending(None) }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        let Some(index) = self.in_flight.iter().position(|own| *own == thread) else { return };
        if !event.is_invoke() {
            self.in_flight.swap_remove(index);
        }
        self.is_done |= match (self.until, event.event_type) {
            (Some(Until::Ok), EventType::Ok) | (Some(Until::Fail), EventType::Fail) => true,
            (Some(Until::Empty), EventType::Ok) => is_empty(&event.value),
            _ => false,
        };
        self.generator.update(thread, event);
    }
}

/// Returns whether an answer has no data apart from keys, as in `[key, null]` or `[["poll", {}]]`.
fn is_empty(answer: &Value) -> bool {
    match answer {
        Value::List(items) => match &items[..] {
            [Value::Str(_) | Value::Int(_), value] => is_empty(value),
            items => items.iter().all(is_empty),
        },
        Value::Map(entries) => entries.iter().all(|(_, value)| is_empty(value)),
        other => other.is_nil(),
    }
}
