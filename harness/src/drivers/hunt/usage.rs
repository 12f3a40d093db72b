//! Measures how much of the machine a real run uses. Such runs mostly wait, so several share a core.

use std::time::{Duration, Instant};

use crate::drivers::failure_search::pool;

/// A shorter sample has too few of the kernel's ticks.
const INTERVAL: Duration = Duration::from_millis(500);
/// A sample counts half as much after this many seconds, because the runs of a hunt change.
const HALF_LIFE: f64 = 10.0;
/// In seconds. One start fills the machine for less than this.
const RECENT: f64 = 3.0;
/// No run is added while a smaller share of the memory is available.
const MIN_FREE_MEMORY: f64 = 0.3;
const MAX_RUNS_PER_CORE: usize = 8;
/// The same if the hunt has only some of the machine's cores, so that the idle time may not be its own.
const MAX_RUNS_PER_LIMITED_CORE: usize = 3;

pub(super) fn max_runs_per_core() -> usize {
    if has_all_cores() { MAX_RUNS_PER_CORE } else { MAX_RUNS_PER_LIMITED_CORE }
}

pub(super) fn has_all_cores() -> bool {
    let stat = std::fs::read_to_string("/proc/stat").unwrap_or_default();
    // The first line has the sum.
    let cores = stat.lines().skip(1).take_while(|line| line.starts_with("cpu")).count();
    cores <= pool::cores()
}

/// The idle and the total time of the machine. The time of the runs alone would be low on a busy machine, and add runs
/// just where they starve.
#[derive(Clone, Copy)]
struct Ticks {
    idle: f64,
    all: f64,
}

impl Ticks {
    fn now() -> Option<Self> {
        let stat = std::fs::read_to_string("/proc/stat").ok()?;
        let ticks: Vec<f64> =
            stat.lines().next()?.split_whitespace().filter_map(|it| it.parse().ok()).collect();
        // The fourth is idle, and the fifth is idle while a disk works.
        Some(Ticks { idle: ticks.get(3)? + ticks.get(4)?, all: ticks.iter().take(8).sum() })
    }
}

#[derive(Clone, Copy)]
pub(super) struct Sampled {
    /// Of the whole machine, since the last sample.
    pub(super) busy_share: f64,
    /// The same over the last few seconds.
    pub(super) recent_busy_share: f64,
    /// An average over the recent samples.
    pub(super) cores_per_run: f64,
}

pub(super) struct Usage {
    sampled: Instant,
    ticks: Option<Ticks>,
    recent_busy_share: f64,
    busy_core_seconds: f64,
    run_seconds: f64,
}

impl Usage {
    pub(super) fn start() -> Self {
        Usage {
            sampled: Instant::now(),
            ticks: Ticks::now(),
            recent_busy_share: 0.0,
            busy_core_seconds: 0.0,
            run_seconds: 0.0,
        }
    }

    /// Measures the machine with this many runs under way, if it is time for a new sample.
    pub(super) fn sample(&mut self, runs: usize) -> Option<Sampled> {
        let seconds = Some(self.sampled.elapsed()).filter(|it| *it >= INTERVAL)?.as_secs_f64();
        self.sampled = Instant::now();
        let now = Ticks::now()?;
        let before = self.ticks.replace(now)?;
        let busy_share = 1.0 - (now.idle - before.idle) / (now.all - before.all).max(1.0);
        self.recent_busy_share += (busy_share - self.recent_busy_share) * (seconds / RECENT).min(1.0);
        let cores_per_run = self.add(seconds, busy_share * pool::cores() as f64, runs)?;
        Some(Sampled { busy_share, recent_busy_share: self.recent_busy_share, cores_per_run })
    }

    fn add(&mut self, seconds: f64, busy_cores: f64, runs: usize) -> Option<f64> {
        let weight = 0.5_f64.powf(seconds / HALF_LIFE);
        self.busy_core_seconds = self.busy_core_seconds * weight + busy_cores * seconds;
        self.run_seconds = self.run_seconds * weight + runs as f64 * seconds;
        (runs > 0).then(|| self.busy_core_seconds / self.run_seconds)
    }
}

/// Returns whether the machine has the memory for another cluster.
pub(super) fn has_free_memory() -> bool {
    let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let amount = |name: &str| -> Option<f64> {
        text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
    };
    amount("MemAvailable:").zip(amount("MemTotal:")).is_some_and(|(free, all)| free >= MIN_FREE_MEMORY * all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_follows_the_recent_runs() {
        let mut usage = Usage::start();
        assert_eq!(usage.add(1.0, 2.0, 2), Some(1.0));
        let later = (0..60).filter_map(|_| usage.add(1.0, 1.0, 5)).last().unwrap();
        assert!((0.2..0.21).contains(&later), "{later}");
    }
}
