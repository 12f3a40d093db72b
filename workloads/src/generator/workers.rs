//! Tracks which threads are idle and which process each one runs.

use checkers::Process;
use rand_chacha::ChaCha8Rng;

use super::by_thread::ByThread;
use super::{Context, Generator, Next, Thread};

#[doc(hidden)]
pub use crate::compat::workers::*;

/// The thread state that a runner needs to build a [`Context`].
///
/// Client thread `t` starts as process `t`. Each crash adds `concurrency` to its process number.
#[derive(Clone, Debug)]
pub struct Workers {
    threads: Vec<Thread>,
    processes: ByThread<u64>,
    concurrency: u32,
    /// `free[first..]` holds the idle threads, longest idle first. Earlier entries are stale.
    free: Vec<Thread>,
    first: usize,
}

impl Workers {
    /// Creates idle client threads, followed by the nemesis thread if `nemesis` is true.
    pub fn new(concurrency: u32, nemesis: bool) -> Self {
        let threads: Vec<_> =
            (0..concurrency).map(Thread::Client).chain(nemesis.then_some(Thread::Nemesis)).collect();
        let mut processes = ByThread::default();
        for thread in 0..concurrency {
            *processes.entry(Thread::Client(thread)) = u64::from(thread);
        }
        Workers { free: threads.clone(), threads, processes, concurrency, first: 0 }
    }

    /// Returns all threads, idle or not.
    pub fn threads(&self) -> &[Thread] {
        &self.threads
    }

    /// Returns the idle threads, longest idle first.
    pub fn free(&self) -> &[Thread] {
        &self.free[self.first..]
    }

    /// Returns whether no thread is busy.
    pub fn all_idle(&self) -> bool {
        self.free().len() == self.threads.len()
    }

    /// Returns the current process of a thread.
    ///
    /// # Panics
    /// Panics if the process number exceeds the limit of about four billion.
    pub fn process_of(&self, thread: Thread) -> Process {
        match thread {
            Thread::Nemesis => Process::NEMESIS,
            Thread::Client(_) => {
                let number = self.processes.get(thread).copied().unwrap_or_default();
                Process::client(number).expect("a run has fewer than 2^32 client processes")
            }
        }
    }

    /// Polls a generator. If it returns an operation, the caller must call [`Workers::begin`].
    pub fn ask(&self, generator: &mut (impl Generator + ?Sized), time: u64, rng: &mut ChaCha8Rng) -> Next {
        generator.next(&mut Context {
            time,
            free: self.free(),
            threads: &self.threads,
            process_of: &|thread| self.process_of(thread),
            rng,
        })
    }

    /// Marks a thread as busy. Returns `false` if it was not idle, which indicates a bug in the
    /// generator.
    #[must_use]
    pub fn begin(&mut self, thread: Thread) -> bool {
        let Some(position) = self.free().iter().position(|free| *free == thread) else { return false };
        // The first thread is almost always chosen, and shifting the rest would dominate the cost.
        if position == 0 {
            self.first += 1;
        } else {
            self.free.remove(self.first + position);
        }
        if self.first > self.threads.len() {
            self.free.drain(..self.first);
            self.first = 0;
        }
        true
    }

    /// Marks a thread as idle after `ok` or `fail`. It keeps its process.
    pub fn end(&mut self, thread: Thread) {
        debug_assert!(!self.free().contains(&thread), "{thread:?} ended an operation that it had not begun");
        self.free.push(thread);
    }

    /// Marks a thread as idle after `info`. A client thread gets a new process, but the nemesis does
    /// not.
    pub fn end_crashed(&mut self, thread: Thread) {
        if let Thread::Client(_) = thread {
            *self.processes.entry(thread) += u64::from(self.concurrency);
        }
        self.end(thread);
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::super::{nothing, repeat};
    use super::*;
    use crate::client::Op;

    #[test]
    fn finished_thread_moves_to_the_back_of_the_queue() {
        let (a, b, c, n) = (Thread::Client(0), Thread::Client(1), Thread::Client(2), Thread::Nemesis);
        let mut workers = Workers::new(3, true);
        assert_eq!(workers.free(), [a, b, c, n]);
        assert!(workers.begin(b) && workers.begin(a));
        assert!(!workers.begin(a), "the thread is already busy");
        assert_eq!(workers.free(), [c, n]);
        workers.end(a);
        workers.end_crashed(b);
        assert_eq!(workers.free(), [c, n, a, b]);
        assert!(workers.all_idle());
        assert_eq!(workers.process_of(a), Process::client(0).unwrap());
        assert_eq!(workers.process_of(b), Process::client(4).unwrap());
    }

    #[test]
    fn nemesis_keeps_its_process_after_info() {
        let mut workers = Workers::new(1, true);
        assert!(workers.begin(Thread::Nemesis));
        workers.end_crashed(Thread::Nemesis);
        assert_eq!(workers.process_of(Thread::Nemesis), Process::NEMESIS);
    }

    #[test]
    fn idle_list_stays_bounded() {
        let mut workers = Workers::new(5, false);
        let mut rng = ChaCha8Rng::seed_from_u64(0);
        for time in 0..10_000 {
            let Next::Invoke(thread, _) = workers.ask(&mut repeat(Op::new("a", 1)), time, &mut rng) else {
                panic!("all threads are free")
            };
            assert_eq!(thread, Thread::Client((time % 5) as u32));
            assert!(workers.begin(thread));
            workers.end(thread);
            assert!(workers.free.len() <= 12);
        }
        assert_eq!(workers.ask(&mut nothing(), 0, &mut rng), Next::Done);
    }
}
