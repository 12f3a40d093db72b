use std::time::Duration;

use checkers::{Extra, Process, Value};
use workloads::Op;
use workloads::generator::repeat;
use workloads::generator::simulate::{Response, Simulation};

use super::*;
use crate::engine::load::rate::Rate;

/// An event as its time, the client, the type, the operation and the error.
type Step = (u64, u32, EventType, &'static str, &'static str);

fn event((time, client, kind, f, error): Step) -> (Thread, Event) {
    let event = Event::new(time, Process::client(client.into()).unwrap(), kind, f, Value::Nil);
    let extra = Extra { error: Some(error.into()), ..Extra::default() };
    (Thread::Client(client), Event { extra: Some(Box::new(extra)), ..event })
}

/// Returns whether two nodes count as recovered after a wait from time 10 to time 20.
fn has_recovered(load: &[Step], recovery: &[Step]) -> bool {
    let mut holders = Holders::default();
    load.iter().map(|step| event(*step)).for_each(|(thread, event)| holders.update(thread, &event));
    let mut serving =
        UntilServing::new(workloads::generator::nothing(), 0..2).taking_turns(2).with_holders(holders);
    let steps = [(10, 1, EventType::Invoke, "acquire", "")].into_iter().chain(recovery.iter().copied());
    steps.map(event).for_each(|(thread, event)| serving.update(thread, &event));
    serving.accept_held_locks(20);
    serving.served_at().is_some()
}

#[test]
fn a_refusal_is_service_only_while_the_lock_is_in_use() {
    use EventType::{Fail, Info, Invoke, Ok};
    let (grant, renewal) = ((1, 0, Ok, "acquire", ""), (11, 0, Ok, "renew", ""));
    let release = |time| (time, 0, Invoke, "release", "");
    let held = |client| (19, client, Fail, "acquire", "held by another client");
    assert!(has_recovered(&[grant], &[renewal, held(1)]));
    assert!(has_recovered(&[grant], &[held(1)]), "a holder need not renew");
    assert!(has_recovered(&[grant], &[renewal, release(18), held(1)]), "the lock is changing hands");
    assert!(!has_recovered(&[grant, release(2)], &[held(0), held(1)]), "the lock never came back");
    assert!(!has_recovered(&[grant], &[renewal, release(12), held(1)]));
    assert!(!has_recovered(&[grant, (2, 0, Info, "crash", "")], &[held(0), held(1)]));
    assert!(!has_recovered(&[grant], &[renewal, held(1), (20, 1, Info, "acquire", "timeout")]));
    assert!(!has_recovered(&[grant], &[(11, 0, Fail, "renew", "no leader"), held(1)]));
}

#[test]
fn a_crashed_holder_keeps_the_lock_for_its_lease() {
    let (thread, grant) = event((0, 0, EventType::Ok, "acquire", ""));
    let mut holders = Holders::default();
    holders.update(thread, &Event { value: checkers::object!({"lease_ms": 1}), ..grant });
    holders.update(thread, &event((5, 0, EventType::Info, "crash", "")).1);
    assert!(holders.was_held_since("", 1_000_005) && !holders.was_held_since("", 1_000_006));
}

#[test]
fn waiting_for_the_rate_does_not_count_as_recovery_time() {
    let mut recovery = UntilServing::new(repeat(Op::new("read", Value::Nil)), 0..200);
    let mut phase = Rate::new(10.0, 200, 1).apply(&mut recovery, 0, Duration::from_secs(1));
    let trace = Simulation::with_clients(200).run(&mut phase, |_, _| Response::ok_after_ms(2));
    drop(phase);
    assert_eq!(trace.timeline().len() / 2, 200);
    assert_eq!(recovery.served_at(), Some(19_902_000_000));
    assert_eq!(recovery.unavailable_for(), 2_000_000);
}
