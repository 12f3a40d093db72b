//! Finds until when the clients in a piece of evidence held a lock, by the rules of `lock-safety`.

use checkers::encoding::View;
use checkers::evidence::QuotedOperation;
use checkers::{EventRef, EventType, OpStatus, Process, ValueRef};
use serde_json::{Value as Json, json};

use super::source::Object;
use crate::account::holder_stall::HolderStall;
use crate::account::wording::{field, word};

/// A hold is followed for at most this many events.
const MAX_EVENTS: usize = 500_000;

/// The evidence of this anomaly has only the two writes. Their holds show how the first token became stale.
const STALE_TOKEN: &str = "stale-token-accepted";

struct Hold {
    process: Process,
    call: usize,
    from: usize,
    /// The first event after the hold.
    until: usize,
    /// The end in ticks. A lease ends between two events.
    to: u64,
    end: &'static str,
}

/// Adds the holds and the stall of a holder to the scene. Returns further operations to draw: a release by another
/// client during the first hold.
pub(super) fn add(
    scene: &mut Json,
    object: &Object<'_>,
    problem: &str,
    operations: &[QuotedOperation],
    last: &QuotedOperation,
) -> Vec<Json> {
    let source = object.source;
    let mut holds: Vec<Hold> = Vec::new();
    let reentrant = problem != "held-twice";
    for grant in operations.iter().filter(|it| it.fate == "ok" && (it.f == "acquire" || it.f == "renew")) {
        let continues =
            |hold: &Hold| hold.process.number() == Some(grant.process) && grant.ret < Some(hold.until);
        if !(holds.iter().any(continues) && (reentrant || grant.f == "renew")) {
            holds.extend(hold(object, grant.call, reentrant));
        }
    }
    for write in operations.iter().filter(|_| problem == STALE_TOKEN) {
        let grant = latest_acquire(object, source.history.event(write.call).process, write.call);
        let grant = grant.filter(|call| holds.iter().all(|it| it.call != *call));
        holds.extend(grant.and_then(|call| hold(object, call, reentrant)));
    }
    let mut added = Vec::new();
    let mut stall = HolderStall::leading_to(source.history, last.call);
    let granted = last.ret.unwrap_or(last.call);
    let current: Vec<&Hold> = holds.iter().filter(|it| (it.from..it.until).contains(&granted)).collect();
    if current.len() > 1
        && matches!(problem, "two-holders" | "too-many-holders" | "reader-with-writer" | "held-twice")
    {
        let to = current.iter().map(|it| it.to).min();
        scene["overlap"] = json!({"from": source.at(granted), "to": to, "holders": current.len()});
    }
    if let Some(first) = current.iter().find(|it| it.from < granted && problem == "two-holders") {
        // Once the lock has been granted again, later releases belong to the new holders and explain nothing.
        let is_grant = |at: &usize| {
            let event = source.history.event(*at);
            event.event_type == EventType::Ok
                && event.f == "acquire"
                && event.process != first.process
                && source.history.partner(*at).is_some_and(|call| object.has(call))
        };
        let taken = (first.from..granted).find(is_grant).unwrap_or(granted);
        let during = object.before(taken).rev().take_while(|it| it.call > first.from);
        let mut foreign = during.filter(|it| it.process() != first.process && it.status() == OpStatus::Ok);
        if let Some(release) = foreign.find(|it| it.invocation.f == "release") {
            added.push(source.drawn(&object.quote(release.call), "foreign"));
            stall = HolderStall::leading_to(source.history, release.call).or(stall);
            let own = latest_acquire(object, release.process(), release.call);
            let own = own.filter(|call| holds.iter().all(|it| it.call != *call));
            holds.extend(own.and_then(|call| hold(object, call, reentrant)));
        }
    }
    let shown = |hold: &Hold| {
        let request = object.without_key(source.history.event(hold.call).value);
        json!({
            "grant": source.drawn(&object.quote(hold.call), "context"),
            "shared": matches!(field(request, "mode").and_then(word), Some("read" | "shared")),
            "from": source.at(hold.from),
            "to": hold.to,
            "end": hold.end,
        })
    };
    scene["holds"] = holds.iter().map(shown).collect();
    if let Some(HolderStall { process, from, to, .. }) = stall {
        scene["stall"] = json!({"process": process, "from": source.at(from), "to": source.at(to)});
    }
    added
}

fn latest_acquire(object: &Object<'_>, process: Process, before: usize) -> Option<usize> {
    let mut own = object.before(before).rev().take(MAX_EVENTS).filter(|it| it.process() == process);
    own.find(|it| it.invocation.f == "acquire" && it.status() == OpStatus::Ok).map(|it| it.call)
}

/// Returns a duration in the answer or else the request of an operation, in nanoseconds.
fn duration(object: &Object<'_>, call: usize, name: &str) -> Option<u64> {
    let operation = object.operation(call);
    [operation.completion_event()?, operation.invocation].iter().find_map(|event| {
        match field(object.without_key(event.value), name)?.view() {
            View::Int(ms) => Some(u64::try_from(ms).unwrap_or(0).saturating_mul(1_000_000)),
            View::Float(ms) => Some((ms * 1e6) as u64),
            _ => None,
        }
    })
}

/// Returns what a nemesis event says about the client's program.
fn notice<'h>(object: &Object<'h>, event: &EventRef<'h>, process: Process) -> Option<&'h str> {
    if !event.process.is_nemesis() || event.f != "client" {
        return None;
    }
    let mut locks = event.value.get("locks").and_then(ValueRef::as_list).into_iter().flatten();
    let applies = event.value.get("process")?.as_int() == process.number().map(i64::from)
        && object.key.is_none_or(|key| locks.any(|lock| lock == key));
    event.value.get("state")?.as_str().filter(|_| applies)
}

/// Follows the grant invoked at `call`. Returns `None` if it proves no hold.
fn hold(object: &Object<'_>, call: usize, reentrant: bool) -> Option<Hold> {
    let (source, history) = (object.source, object.source.history);
    let (process, from) = (history.event(call).process, history.partner(call)?);
    let lease_of = |call: usize| duration(object, call, "lease_ms");
    let mut lease = lease_of(call).or_else(|| lease_of(latest_acquire(object, process, call + 1)?));
    let (mut expiry, mut paused, mut answered, mut depth) = (None::<u64>, None, from, 1_usize);
    let ended =
        |until: usize, to, end| (until > from).then_some(Hold { process, call, from, until, to, end });
    let limit = history.len().min(from + MAX_EVENTS);
    for position in call + 1..limit {
        let event = history.event(position);
        if let Some(expiry) = expiry.filter(|expiry| *expiry <= event.time) {
            let is_late = expiry <= history.event(from).time;
            return ended(position, source.ticks(expiry), "lease").filter(|_| !is_late);
        }
        let here = |end| ended(position, source.at(position), end);
        match notice(object, &event, process) {
            Some("paused") if lease.is_some() => paused = Some(position),
            Some("paused") => return here("paused"),
            Some("killed" | "lost") => return here("lost"),
            Some("exited") => return ended(answered, source.at(answered), "lost"),
            _ => {}
        }
        let invoked = if event.is_invoke() { Some(position) } else { history.partner(position) };
        let Some(invoked) = invoked.filter(|at| event.process == process && object.has(*at)) else {
            continue;
        };
        match (event.event_type, event.f.as_str()) {
            (EventType::Invoke, "release") if depth == 1 => return here("release"),
            (EventType::Invoke, "release") => depth -= 1,
            (EventType::Invoke, f) => {
                let answer = object.operation(invoked).completion_event().map(|it| it.event_type);
                if f == "crash" || f != "use" && answer == Some(EventType::Info) {
                    return here("lost");
                }
            }
            (EventType::Ok, f @ ("acquire" | "renew")) => {
                let is_nested = f == "acquire" && position > from;
                depth += usize::from(is_nested && reentrant);
                lease = lease_of(invoked).or(lease);
                let granted = if is_nested { lease_of(invoked).filter(|_| reentrant) } else { lease };
                let waited = duration(object, invoked, "waited_ms").filter(|_| paused < Some(invoked));
                let start = history.event(invoked).time.saturating_add(waited.unwrap_or(0));
                expiry = expiry.max(granted.map(|lease| start.saturating_add(lease)));
                answered = position;
            }
            (EventType::Ok, _) => answered = position,
            _ => {}
        }
    }
    ended(limit, source.at(limit - 1), "open")
}
