//! Holds a percentile of the latencies during the load against its limit, by nearest rank.

use super::requests::Request;
use super::stalls::Stalls;
use super::{Judged, Run, beside, nanoseconds};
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
    let counts = |request: &&Request<'_>| {
        request.from < load_end && request.is_timed && !request.is_blocking && !request.is_first_success
    };
    let latencies = |latency: &dyn Fn(&Request<'_>) -> u64| -> Vec<(u64, usize)> {
        let timed = run.requests.0.iter().enumerate().filter(|(_, request)| counts(request));
        // Fast failures would make a system look quick when it is down.
        let kept = timed.filter(|(_, request)| request.is_served || latency(request) > limit);
        kept.map(|(index, request)| (latency(request), index)).collect()
    };
    let mut measured = latencies(&|request| request.to - request.from);
    let Some((latency, index)) = at_rank(&mut measured, percentile) else {
        let warning =
            format!("the load had no operation whose latency counts for the limit on p{percentile}");
        return untested().saying(warning, Vec::new());
    };
    let status = if latency <= limit {
        LimitStatus::Kept
    } else {
        let stalls = Stalls::of(run.log, limit);
        let mut unstalled = latencies(&|request| stalls.remainder(request.from, request.to));
        let is_proven = at_rank(&mut unstalled, percentile).is_some_and(|(latency, _)| latency > limit);
        if is_proven { LimitStatus::Broken } else { LimitStatus::Stalled }
    };
    let request = &run.requests.0[index];
    let latency = beside(latency, limit);
    let text = format!("p{percentile} latency {latency} (limit {})", stated(ms));
    let judged = Judged::new(stated_limit, status, text).over(request.from, request.to);
    if status == LimitStatus::Kept {
        return judged;
    }
    let sentence = format!(
        "the p{percentile} latency was {latency}, and {} of {} took longer than the limit of {}",
        number(measured.iter().filter(|(latency, _)| *latency > limit).count() as u64),
        counted(measured.len() as u64, "operation"),
        stated(ms)
    );
    judged.saying(sentence, vec![request.call])
}

fn at_rank(latencies: &mut [(u64, usize)], percentile: f64) -> Option<(u64, usize)> {
    let last = latencies.len().checked_sub(1)?;
    let share = ((percentile * 1e4).round() as u64).min(MILLION);
    let rank = (latencies.len() as u64 * share).div_ceil(MILLION) as usize;
    Some(*latencies.select_nth_unstable(rank.saturating_sub(1).min(last)).1)
}
