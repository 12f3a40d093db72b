//! The final phase of the lock workloads: holders release, then one client per node acquires once more.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use checkers::{Event, EventType, Value};

use crate::client::Op;
use crate::generator::{
    Context, Generator, GeneratorExt, Next, Thread, each_thread, nanoseconds, ops, phases,
};
use crate::workload::WorkloadOptions;

/// The maximum number of attempts to acquire per client.
const TRIES: u32 = 50;
/// The minimum time between attempts. Without it, a non-blocking client would use up its attempts within
/// the lease of a crashed holder.
const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// The acquires that clients have not released, each as the argument of its `release`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Holders(Arc<Mutex<Vec<(Thread, Value)>>>);

impl Holders {
    fn held(&self) -> MutexGuard<'_, Vec<(Thread, Value)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Empties the record and returns a handle for the generator of a new main phase.
    pub(crate) fn reset(&self) -> Self {
        self.held().clear();
        self.clone()
    }

    /// Applies an event of the main phase.
    pub(crate) fn update(&self, thread: Thread, event: &Event) {
        let entry = || (thread, release_argument(&event.value));
        match (event.event_type, event.f.as_str()) {
            (EventType::Ok, "acquire") => self.held().push(entry()),
            (EventType::Invoke, "release") => {
                let (mut held, released) = (self.held(), entry());
                if let Some(at) = held.iter().position(|entry| *entry == released) {
                    held.remove(at);
                }
            }
            (EventType::Info, _) => self.held().retain(|(holder, _)| *holder != thread),
            _ => {}
        }
    }

    /// Returns the final phase, in which `lock` is the argument of `acquire`. It starts with releases
    /// because the main phase stops clients mid-hold, and a self-renewing lock stays held until it is
    /// released.
    pub(crate) fn final_generator(&self, lock: Value, options: &WorkloadOptions) -> Box<dyn Generator> {
        let holders = self.clone();
        let releases = each_thread(move |thread| {
            let held = holders.held();
            let own = held.iter().filter(|(holder, _)| *holder == thread);
            // After an `info` the thread runs a new client, which holds nothing.
            Releases(ops(own.map(|(_, lock)| Op::new("release", lock.clone()))).boxed())
        });
        let turns = each_thread(move |_| Turn { lock: lock.clone(), tries: TRIES, due: 0, holds: false });
        phases(vec![releases.boxed(), turns.on_threads(options.one_thread_per_node()).boxed()]).boxed()
    }
}

/// Returns the argument that releases the lock of an operation with this value.
fn release_argument(value: &Value) -> Value {
    value.as_pair().map_or(Value::Nil, |(name, _)| Value::pair(name.clone(), Value::Nil))
}

/// The releases of one client, which end when it crashes.
struct Releases(Box<dyn Generator>);

impl Generator for Releases {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        self.0.next(ctx)
    }

    fn update(&mut self, _thread: Thread, event: &Event) {
        if event.event_type == EventType::Info {
            self.0 = ops([]).boxed();
        }
    }
}

/// One client tries to acquire, and releases only if it succeeded.
struct Turn {
    lock: Value,
    tries: u32,
    due: u64,
    holds: bool,
}

impl Generator for Turn {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        match (self.holds, self.tries) {
            (true, _) => ctx.invoke_with(|_| Op::new("release", release_argument(&self.lock))),
            (false, 0) => Next::Done,
            _ if ctx.time < self.due => Next::Pending(Some(self.due)),
            _ => ctx.invoke_with(|_| Op::new("acquire", self.lock.clone())),
        }
    }

    fn update(&mut self, _thread: Thread, event: &Event) {
        self.holds = event.event_type == EventType::Ok && event.f == *"acquire";
        if self.holds {
            self.tries = 0;
        } else if event.is_invoke() {
            self.tries = self.tries.saturating_sub(1);
            self.due = event.time + nanoseconds(RETRY_INTERVAL);
        }
    }
}
