//! Holds a percentile of the latencies during the load against its limit, by nearest rank. The requests that were due
//! count too, if they raise it.

use super::{Judged, Run, beside, nanoseconds, unsent};
use crate::judgement::service::stalls::Stalls;
use crate::record::limits::{Limit, stated};
use crate::record::measurements::LimitStatus;
use crate::record::nemesis::events::phase;
use crate::text::words::{counted, number};

/// A percentile has at most four decimals, so that its rank is exact.
const MILLION: u64 = 1_000_000;

pub(super) fn judge(run: &Run<'_>, percentile: f64, ms: f64) -> Judged {
    let limit = nanoseconds(ms);
    let stated_limit = Limit::MaxLatency { percentile, ms };
    let untested =
        || Judged::new(stated_limit.clone(), LimitStatus::Untested, format!("p{percentile} not measured"));
    // An interrupted run heals too, but does not go on. The missing operations could have lowered the percentile.
    let has_gone_on = run.log.start_of(phase::RECOVERY).is_some();
    let Some(load_end) = run.log.start_of(phase::HEAL).filter(|_| has_gone_on) else { return untested() };
    let requests = run.service.requests();
    let sent = &requests[..requests.partition_point(|request| request.from < load_end)];
    let unsent = unsent::of(run, sent);
    let measure = |length: &dyn Fn(u64, u64) -> u64| {
        let timed =
            sent.iter().enumerate().filter(|(_, it)| it.is_timed && !it.is_blocking && !it.is_first_success);
        // Fast failures would make a system look quick when it is down.
        let kept = timed.filter(|(_, it)| it.is_served() || length(it.from, it.to) > limit);
        let mut latencies = Vec::from_iter(kept.map(|(index, it)| (length(it.from, it.to), index)));
        let (of_sent, index) = at_rank(&mut latencies, percentile)?;
        let count = latencies.len();
        latencies.extend(unsent.iter().map(|it| (length(it.due, it.answered), it.witness)));
        let due = at_rank(&mut latencies.clone(), percentile).filter(|(latency, _)| *latency > of_sent);
        latencies.truncate(if due.is_some() { usize::MAX } else { count });
        let slow = latencies.iter().filter(|(latency, _)| *latency > limit).count();
        Some(Percentile { sent: (of_sent, index), due, slow, count: latencies.len() })
    };
    let Some(measured) = measure(&|from, to| to - from) else {
        let warning =
            format!("the load had no operation whose latency counts for the limit on p{percentile}");
        return untested().saying(warning, Vec::new());
    };
    let (latency, index) = measured.worst();
    let status = if latency <= limit {
        LimitStatus::Kept
    } else {
        let stalls = Stalls::of(run.log, limit);
        let unstalled = measure(&|from, to| stalls.remainder(from, to));
        if unstalled.is_some_and(|it| it.worst().0 > limit) {
            LimitStatus::Broken
        } else {
            LimitStatus::Stalled
        }
    };
    let latency = beside(latency, limit);
    let text = format!("p{percentile} latency {latency} (limit {})", stated(ms));
    let request = &sent[measured.sent.1];
    let mut judged = Judged::new(stated_limit, status, text).over(request.from, request.to);
    judged.measurement.due_ms = measured.due.map(|(latency, _)| latency as f64 / 1e6);
    judged.measurement.span = Some((sent[index].from, sent[index].to));
    if status == LimitStatus::Kept {
        return judged;
    }
    let mut sentence = format!(
        "the p{percentile} latency was {latency}, and {} of {} took longer than the limit of {}",
        number(measured.slow as u64),
        counted(measured.count as u64, "operation"),
        stated(ms)
    );
    if measured.due.is_some() {
        let unsent = number(unsent.len() as u64);
        sentence +=
            &format!(". These counts include {unsent} that were due while the clients waited for answers");
    }
    judged.saying(sentence, vec![sent[index].call])
}

/// Each latency comes with the index of a request that shows it.
struct Percentile {
    sent: (u64, usize),
    /// With the requests that were due, if they raise it.
    due: Option<(u64, usize)>,
    /// How many exceed the limit, and of how many.
    slow: usize,
    count: usize,
}

impl Percentile {
    fn worst(&self) -> (u64, usize) {
        self.due.unwrap_or(self.sent)
    }
}

fn at_rank(latencies: &mut [(u64, usize)], percentile: f64) -> Option<(u64, usize)> {
    let last = latencies.len().checked_sub(1)?;
    let share = ((percentile * 1e4).round() as u64).min(MILLION);
    let rank = (latencies.len() as u64 * share).div_ceil(MILLION) as usize;
    Some(*latencies.select_nth_unstable(rank.saturating_sub(1).min(last)).1)
}
