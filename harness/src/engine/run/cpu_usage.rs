//! Measures the CPU usage of the harness, which competes with local servers for the same cores.

use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeVal;
use results::nemesis::HarnessCpu;
use serde_json::{Value as Json, json};

/// Measures the CPU time of all threads of this process, excluding the servers.
pub struct Stopwatch {
    began: Instant,
    used: Option<Duration>,
}

impl Stopwatch {
    /// Starts measuring.
    pub fn start() -> Self {
        Stopwatch { began: Instant::now(), used: used() }
    }

    /// Returns the usage since the start as the value of an `cpu_usage` event, or `null` if it is
    /// unavailable.
    pub fn stop(self) -> Json {
        let Some((before, after)) = self.used.zip(used()) else { return Json::Null };
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        json!(HarnessCpu {
            cpu_seconds: after.saturating_sub(before).as_secs_f64(),
            seconds: self.began.elapsed().as_secs_f64(),
            cores: cores as u32,
        })
    }
}

fn used() -> Option<Duration> {
    let usage = getrusage(UsageWho::RUSAGE_SELF).ok()?;
    let time = |time: TimeVal| Duration::new(time.tv_sec() as u64, time.tv_usec() as u32 * 1000);
    Some(time(usage.user_time()) + time(usage.system_time()))
}
