//! Finds when the failures began from which a system did not recover. Their cause is in the logs of that time.

use std::collections::BTreeMap;

use checkers::EventType;
use checkers::internal::cold;

use super::faults::{healed_at, injected};
use super::record::Record;
use crate::evidence::answers::is_served;
use crate::evidence::thresholds::clients::REFUSALS_OF_READ_ONLY;
use crate::record::nemesis::events::phase;
use crate::record::reader::ReaderEvent;
use crate::record::recovery_wait::{ClientsSeen, PartSeen};

/// A request that succeeded or failed. A refusal by the application's rules shows neither.
struct Request<'a> {
    f: &'a str,
    sent: u64,
    has_failed: bool,
}

/// Returns when the lasting failures of `part` began, or those of the whole service.
pub(super) fn failing_since(record: &Record<'_>, part: Option<&PartSeen>) -> Option<u64> {
    let requests = requests(record, part);
    let lasting = first_of_lasting(&requests);
    if !record.plan.endpoints.is_empty() {
        return lasting.or_else(|| after_longest_calm(record, &requests));
    }
    // A part that fails only at times may end with a few failures in a row by chance.
    let recurring = part.and_then(|_| fault_before_relapses(record, &requests));
    lasting.into_iter().chain(recurring).min()
}

fn requests<'a>(record: &Record<'a>, part: Option<&PartSeen>) -> Vec<Request<'a>> {
    let end = record.log.start_of(phase::FINAL_READS).unwrap_or(u64::MAX);
    let operation = part.and_then(|part| part.operation.as_deref());
    let address = part.filter(|part| !part.is_shard).and_then(|part| part.address.as_ref());
    let layout = ClientsSeen::of(record.log).and_then(|seen| seen.counted).map(|counted| counted.layout);
    let is_at_address = |process: u32| {
        let Some((address, layout)) = address.zip(layout.as_ref()) else { return true };
        let client = (process % layout.clients.max(1)) as usize;
        layout.addresses.get(client % layout.addresses.len().max(1)) == Some(address)
    };
    let mut requests = Vec::new();
    for it in record.history.operations().filter(|it| it.invocation.time < end) {
        let Some(completion) = it.completion_event() else { continue };
        let f = completion.f.as_str();
        let is_of_part = completion.process.number().is_some_and(is_at_address)
            && operation.is_none_or(|operation| operation == f);
        let has_failed = completion.event_type != EventType::Ok;
        let is_refusal = has_failed && is_served(&completion);
        if is_of_part && !is_refusal {
            requests.push(Request { f, sent: it.invocation.time, has_failed });
        }
    }
    requests
}

/// Returns the first request of an operation that never succeeded again.
fn first_of_lasting(requests: &[Request<'_>]) -> Option<u64> {
    let mut unbroken = BTreeMap::<&str, Vec<u64>>::new();
    for request in requests {
        let times = unbroken.entry(request.f).or_default();
        if request.has_failed {
            times.push(request.sent);
        } else {
            times.clear();
        }
    }
    let lasting = unbroken.values().filter(|times| times.len() as u64 >= REFUSALS_OF_READ_ONLY);
    lasting.map(|times| times[0]).min()
}

/// Returns the start of the earliest fault since which requests have failed in every time without faults.
///
/// Only the later half of such a time counts, because a healthy system needs a moment too.
fn fault_before_relapses(record: &Record<'_>, requests: &[Request<'_>]) -> Option<u64> {
    let faults = Vec::from_iter(injected(record));
    let mut calm_until = requests.last()?.sent;
    let mut onset = None;
    for fault in faults.iter().rev() {
        let healed = healed_at(fault).unwrap_or(u64::MAX);
        if healed < calm_until {
            let first = requests.partition_point(|it| it.sent < healed.midpoint(calm_until));
            let mut later_half = requests[first..].iter().take_while(|it| it.sent <= calm_until);
            if !later_half.any(|it| it.has_failed) {
                break;
            }
            onset = Some(fault.time);
        }
        calm_until = calm_until.min(fault.time);
    }
    onset
}

/// Returns the first failure after the longest time without one, also at a reader. No fault of the run dates the
/// failures of running servers, so if no request has failed, the cause can lie anywhere in the load.
fn after_longest_calm(record: &Record<'_>, requests: &[Request<'_>]) -> Option<u64> {
    let mut failures = vec![record.log.start_of(phase::LOAD)?];
    failures.extend(requests.iter().filter(|it| it.has_failed).map(|it| it.sent));
    let reads = ReaderEvent::of(record.log).map(|reader| reader.reads).unwrap_or_default();
    failures.extend(reads.iter().filter(|read| read.error.is_some()).map(|read| read.from));
    cold::sort_by_key(&mut failures, |time| *time);
    let longest = failures.windows(2).max_by_key(|pair| pair[1].saturating_sub(pair[0]));
    longest.map(|pair| pair[1]).or(failures.first().copied())
}
