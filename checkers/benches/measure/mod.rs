//! Row selection, timing and output for all benches.
//!
//! CPU time covers all threads of the process (`CLOCK_PROCESS_CPUTIME_ID`), because other work on the
//! machine affects it least. The allocator counts memory. The resident set size would be misleading,
//! because the heap keeps its pages after it shrinks.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};

/// The maximum number of samples per row.
const MAX_RUNS: usize = 25;
/// A row is repeated for at least this long, and at least three times.
const MIN_TOTAL: Duration = Duration::from_secs(1);
/// A row is not repeated after this time, even if it has fewer than three samples.
const MAX_TOTAL: Duration = Duration::from_secs(5);
/// Shorter work is run in a loop until one sample takes this long.
const MIN_SAMPLE: Duration = Duration::from_millis(5);

/// The clock that times a row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum BenchClock {
    /// CPU time of all threads.
    Cpu,
    /// Wall-clock time, which shows the benefit of several threads.
    Wall,
}

/// Selects, measures and prints the rows of one bench.
pub struct Bench {
    words: Vec<String>,
}

impl Bench {
    /// Reads the filter words from the command line and prints the table heading.
    pub fn from_args() -> Self {
        let words = std::env::args().skip(1).filter(|word| !word.starts_with("--")).collect();
        println!("{:>11} {:>9} {:>9} {:>9}  {:<66} result", "CPU ms", "kop/s", "held MB", "peak MB", "row");
        Bench { words }
    }

    /// Returns whether the row's name contains all filter words.
    pub fn wants(&self, name: &str) -> bool {
        self.words.iter().all(|word| name.contains(word.as_str()))
    }

    /// Prepares and measures a row if it is selected. Prints the median time, the memory in use before
    /// the work (mostly the history), and the peak memory.
    ///
    /// `prepare` returns the work, which performs `count` operations and returns a summary of its
    /// result.
    pub fn row<W: FnMut() -> String>(&self, name: &str, count: usize, prepare: impl FnOnce() -> W) {
        self.row_by(BenchClock::Cpu, name, count, prepare);
    }

    /// Like [`Bench::row`], with a choice of clock.
    pub fn row_by<W: FnMut() -> String>(
        &self,
        clock: BenchClock,
        name: &str,
        count: usize,
        prepare: impl FnOnce() -> W,
    ) {
        if !self.wants(name) {
            return;
        }
        let mut work = prepare();
        let held = LIVE.load(Ordering::Relaxed);
        PEAK.store(held, Ordering::Relaxed);
        let mut times: Vec<Duration> = Vec::new();
        let mut result = String::new();
        let begin = Instant::now();
        loop {
            let before = now(clock);
            let mut done = 0;
            while done == 0 || now(clock) - before < MIN_SAMPLE {
                result = work();
                done += 1;
            }
            times.push((now(clock) - before) / done);
            let passed = begin.elapsed();
            let enough = times.len() >= 3 && passed >= MIN_TOTAL || times.len() >= MAX_RUNS;
            if enough || passed >= MAX_TOTAL {
                break;
            }
        }
        times.sort_unstable();
        let median = times[times.len() / 2].as_secs_f64() * 1e3;
        let name = if clock == BenchClock::Wall { format!("{name} (wall time)") } else { name.to_owned() };
        println!(
            "{median:>11.3} {:>9.0} {:>9.1} {:>9.1}  {name:<66} {result}",
            count as f64 / median.max(1e-6),
            held as f64 / 1e6,
            PEAK.load(Ordering::Relaxed) as f64 / 1e6,
        );
    }
}

fn now(clock: BenchClock) -> Duration {
    let id = match clock {
        BenchClock::Cpu => ClockId::CLOCK_PROCESS_CPUTIME_ID,
        BenchClock::Wall => ClockId::CLOCK_MONOTONIC,
    };
    clock_gettime(id).map(Duration::from).expect("Linux provides this clock")
}

struct Counting;

static LIVE: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);

impl Counting {
    fn grew(bytes: usize) {
        let live = LIVE.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if live > PEAK.load(Ordering::Relaxed) {
            PEAK.fetch_max(live, Ordering::Relaxed);
        }
    }
}

// SAFETY: every call is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        Counting::grew(layout.size());
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.alloc(layout) }
    }
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        Counting::grew(layout.size());
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.alloc_zeroed(layout) }
    }
    unsafe fn dealloc(&self, ptr: *mut u8, layout: Layout) {
        LIVE.fetch_sub(layout.size(), Ordering::Relaxed);
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.dealloc(ptr, layout) }
    }
    unsafe fn realloc(&self, ptr: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        Counting::grew(size);
        LIVE.fetch_sub(layout.size(), Ordering::Relaxed);
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.realloc(ptr, layout, size) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;
