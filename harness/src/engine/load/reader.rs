//! Reads at a reader endpoint beside the load, as a small application would.
//!
//! These reads may be stale, so they are no operations of the workload, and no checker sees them.

use std::cell::RefCell;
use std::time::Duration;

use futures_util::future::{OptionFuture, join_all};
use machines::interrupt::Interrupt;
use results::internal::{Limit, ReaderEvent, ReaderRead};
use targets::internal::{Heartbeat, Reader, ReaderConnection};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};
use workloads::generator::per_second;

use crate::engine::plan::Plan;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;

/// Several clients tell a frozen server from one slow read.
const CLIENTS: u32 = 4;
/// The reads of all clients in a second, unless `--rate` is lower.
const MAX_RATE: f64 = 10.0;
/// A balancer can send a new connection elsewhere.
const READS_PER_CONNECTION: u32 = 5;
const READS_PER_EVENT: usize = 50;
/// Above every number of a load.
const LAST_NUMBER: u64 = 1 << 48;
/// So many new connections miss one of three servers in 4 of 100 runs.
const LAST_FRESH_READS: u32 = 8;

pub(in crate::engine) struct ReaderLoad<'a> {
    reader: &'a Reader,
    plan: &'a Plan,
    recorder: &'a Recorder,
    pace: Duration,
    /// When each number from 1 on was acknowledged, if it was.
    written: RefCell<Vec<Option<u64>>>,
    reads: RefCell<Vec<ReaderRead>>,
}

impl<'a> ReaderLoad<'a> {
    pub(in crate::engine) fn new(reader: &'a Reader, plan: &'a Plan, recorder: &'a Recorder) -> Self {
        let pace = per_second(if plan.rate > 0.0 { plan.rate.min(MAX_RATE) } else { MAX_RATE });
        ReaderLoad { reader, plan, recorder, pace, written: RefCell::default(), reads: RefCell::default() }
    }

    /// Reads until `stop`, and then waits for the reads that are under way.
    pub(in crate::engine) async fn run(&self, stop: &Interrupt) {
        let writes = OptionFuture::from(self.max_lag().map(|_| self.write(self.reader.heartbeat())));
        tokio::select! {
            biased;
            _ = join_all((0..CLIENTS).map(|client| self.read(client, stop))) => {}
            Some(()) = writes => {}
        }
        self.flush();
    }

    /// Follows one more write until it arrives or is too late. A lag can still be growing when the load ends.
    pub(in crate::engine) async fn follow_last_write(&self) {
        let Some(limit) = self.max_lag() else { return };
        if !self.reader.heartbeat().write(LAST_NUMBER).await {
            return;
        }
        let written = self.recorder.now();
        let mut fresh = 0;
        let mut late = 0;
        while fresh < LAST_FRESH_READS && late < LAST_FRESH_READS {
            sleep(self.pace).await;
            let from = self.recorder.now();
            late += u32::from(from - written > limit);
            // Other evidence tells of a reader that fails.
            let Ok(number) = self.reader.read(&mut ReaderConnection::default(), self.plan.op_timeout).await
            else {
                continue;
            };
            fresh = if number == LAST_NUMBER { fresh + 1 } else { 0 };
            if fresh == 0 {
                let to = self.recorder.now();
                let read =
                    ReaderRead { client: 0, from, to, is_new: true, error: None, lag: Some(from - written) };
                self.reads.replace(vec![read]);
            }
        }
        self.flush();
    }

    /// In ns.
    fn max_lag(&self) -> Option<u64> {
        self.plan.limits.iter().find_map(|limit| match limit {
            Limit::MaxReaderLag { ms } => Some((ms * 1e6) as u64),
            _ => None,
        })
    }

    async fn write(&self, mut heartbeat: Heartbeat) {
        for number in 1..u64::MAX {
            let is_written = heartbeat.write(number).await;
            self.written.borrow_mut().push(is_written.then(|| self.recorder.now()));
            sleep(self.pace).await;
        }
    }

    async fn read(&self, client: u32, stop: &Interrupt) {
        let mut turns = interval_at(Instant::now() + self.pace * client, self.pace * CLIENTS);
        turns.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut connection = ReaderConnection::default();
        for count in client.. {
            tokio::select! {
                biased;
                () = stop.raised() => return,
                _ = turns.tick() => {}
            }
            if count % READS_PER_CONNECTION == 0 {
                connection = ReaderConnection::default();
            }
            let is_new = !connection.is_open();
            let from = self.recorder.now();
            // Like the clients of the workload, it gives up before the timeout of an operation.
            let answer = self.reader.read(&mut connection, self.plan.op_timeout.mul_f64(0.75)).await;
            let lag = answer.as_ref().ok().and_then(|number| lag(&self.written.borrow(), *number, from));
            let read = ReaderRead { client, from, to: self.recorder.now(), is_new, error: answer.err(), lag };
            self.reads.borrow_mut().push(read);
            if self.reads.borrow().len() >= READS_PER_EVENT {
                self.flush();
            }
        }
    }

    fn flush(&self) {
        record_event(
            self.recorder,
            &ReaderEvent { address: self.reader.address.clone(), reads: self.reads.take() },
        );
    }
}

/// Returns for how long before `sent` a later number than the one that was read had been acknowledged.
fn lag(written: &[Option<u64>], number: u64, sent: u64) -> Option<u64> {
    let (earlier, later) = written.split_at(written.len().min(usize::try_from(number).ok()?));
    // A write without an answer can take effect late, and then replaces a later number.
    if earlier.last() == Some(&None) {
        return None;
    }
    let missed = later.iter().flatten().next().map(|time| sent.saturating_sub(*time));
    missed.or((number > 0).then_some(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_counts_from_the_first_write_that_a_read_lacks() {
        let written = [Some(10), None, Some(30), Some(40)];
        let lags = [0, 1, 2, 3, 4, 5].map(|number| lag(&written, number, 100));
        assert_eq!(lags, [Some(90), Some(70), None, Some(60), Some(0), Some(0)]);
        assert_eq!(lag(&[None], 0, 100), None);
    }
}
