//! Per-thread state with constant-time lookup.

use checkers::{Event, EventType};

use super::Thread;

/// A map from threads to values, which start at their default.
#[derive(Clone, Debug, Default)]
pub(super) struct ByThread<T> {
    nemesis: T,
    clients: Vec<T>,
}

impl<T: Default> ByThread<T> {
    pub(super) fn get(&self, thread: Thread) -> Option<&T> {
        match thread {
            Thread::Nemesis => Some(&self.nemesis),
            Thread::Client(n) => self.clients.get(n as usize),
        }
    }

    pub(super) fn get_mut(&mut self, thread: Thread) -> Option<&mut T> {
        match thread {
            Thread::Nemesis => Some(&mut self.nemesis),
            Thread::Client(n) => self.clients.get_mut(n as usize),
        }
    }

    /// Returns the value of a thread, inserting the default if needed.
    pub(super) fn entry(&mut self, thread: Thread) -> &mut T {
        match thread {
            Thread::Nemesis => &mut self.nemesis,
            Thread::Client(n) => {
                let n = n as usize;
                if n >= self.clients.len() {
                    self.clients.resize_with(n + 1, T::default);
                }
                &mut self.clients[n]
            }
        }
    }
}

/// The state of the operation assigned to a thread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Progress {
    #[default]
    None,
    Emitted,
    Invoked,
}

/// Tracks the incomplete operations of one generator, since a thread may also run operations from
/// others.
#[derive(Clone, Debug, Default)]
pub(super) struct Outstanding(ByThread<Progress>);

impl Outstanding {
    /// Records that the generator assigned an operation to `thread`.
    pub(super) fn emitted(&mut self, thread: Thread) {
        *self.0.entry(thread) = Progress::Emitted;
    }

    /// Returns whether this event completes one of the generator's operations.
    ///
    /// The first event after an emission counts as the invocation regardless of its type, because a
    /// nemesis may record the start of a fault as `info`, as Jepsen's does.
    pub(super) fn completes(&mut self, thread: Thread, event: &Event) -> bool {
        let Some(progress) = self.0.get_mut(thread) else { return false };
        match (*progress, event.event_type) {
            (Progress::None, _) => false,
            (Progress::Emitted, _) | (Progress::Invoked, EventType::Invoke) => {
                *progress = Progress::Invoked;
                false
            }
            (Progress::Invoked, _) => {
                *progress = Progress::None;
                true
            }
        }
    }
}
