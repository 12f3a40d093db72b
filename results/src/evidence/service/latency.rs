//! The percentiles of the latencies during the load, by nearest rank. The requests that were due count too, if they
//! raise one.

use super::unsent::{self, Freezes, Unsent};
use super::{Request, ServiceRecord};
use crate::record::nemesis::events::phase;

/// A percentile has at most four decimals, so that its rank is exact.
const MILLION: u64 = 1_000_000;

/// The requests of the load.
pub(crate) struct Latencies<'a> {
    pub(crate) sent: &'a [Request<'a>],
    pub(crate) unsent: Vec<Unsent>,
}

/// Each latency is in ns, and comes with the index of a sent request that shows it.
pub(crate) struct Percentile {
    pub(crate) sent: (u64, usize),
    /// With the requests that were due, if they raise it.
    pub(crate) due: Option<(u64, usize)>,
    /// How many are slow, and of how many.
    pub(crate) slow: usize,
    pub(crate) count: usize,
}

impl Percentile {
    pub(crate) fn worst(&self) -> (u64, usize) {
        self.due.unwrap_or(self.sent)
    }
}

impl<'a> Latencies<'a> {
    /// Returns `None` if the load was cut short, because the missing operations could have lowered a percentile.
    pub(crate) fn of(record: &'a ServiceRecord<'a>, freezes: Freezes) -> Option<Self> {
        // An interrupted run heals too, but does not go on.
        record.log.start_of(phase::RECOVERY)?;
        let load_end = record.log.start_of(phase::HEAL)?;
        let requests = record.requests();
        let sent = &requests[..requests.partition_point(|request| request.from < load_end)];
        Some(Latencies { sent, unsent: unsent::of(record, sent, freezes) })
    }

    /// A failure counts only if it took longer than `slow`. Fast ones would make a system look quick when it is down.
    pub(crate) fn at(&self, percentile: f64, slow: u64) -> Option<Percentile> {
        self.measured_by(&|from, to| to - from, percentile, slow)
    }

    /// Like [`Self::at`], where `length` gives the latency between two times.
    pub(crate) fn measured_by(
        &self,
        length: &dyn Fn(u64, u64) -> u64,
        percentile: f64,
        slow: u64,
    ) -> Option<Percentile> {
        let all = self.sent.iter().enumerate();
        let timed = all.filter(|(_, it)| it.has_latency());
        let kept = timed.filter(|(_, it)| it.is_served() || length(it.from, it.to) > slow);
        let mut latencies = Vec::from_iter(kept.map(|(index, it)| (length(it.from, it.to), index)));
        let sent = at_rank(&mut latencies, percentile)?;
        let count = latencies.len();
        latencies.extend(self.unsent.iter().map(|it| (length(it.due, it.answered), it.witness)));
        let due = at_rank(&mut latencies.clone(), percentile).filter(|(latency, _)| *latency > sent.0);
        latencies.truncate(if due.is_some() { usize::MAX } else { count });
        let slow = latencies.iter().filter(|(latency, _)| *latency > slow).count();
        Some(Percentile { sent, due, slow, count: latencies.len() })
    }
}

fn at_rank(latencies: &mut [(u64, usize)], percentile: f64) -> Option<(u64, usize)> {
    let last = latencies.len().checked_sub(1)?;
    let share = ((percentile * 1e4).round() as u64).min(MILLION);
    let rank = (latencies.len() as u64 * share).div_ceil(MILLION) as usize;
    Some(*latencies.select_nth_unstable(rank.saturating_sub(1).min(last)).1)
}
