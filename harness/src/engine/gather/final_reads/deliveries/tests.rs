use std::collections::VecDeque;

use checkers::Recorder;
use results::internal::Unproven;
use workloads::generator::simulate::{Response, Simulation};
use workloads::{GeneratorExt, Outcome};

use super::*;

const SECOND: u64 = 1_000_000_000;
const QUIET: Duration = Duration::from_secs(20);

/// Returns the wait after a history that enqueued the elements up to `last`, none of them fresh.
fn wait_after(last: i64, dequeued: &[i64], demands: Demands) -> Deliveries {
    let recorder = Recorder::new();
    for element in 1..=last {
        recorder.client().invoke("enqueue", element).ok(element);
    }
    for element in dequeued {
        recorder.client().invoke("dequeue", ()).ok(*element);
    }
    Deliveries::after(&recorder.history().unwrap(), demands)
}

fn answer(element: Option<Value>) -> Response {
    Response::new(Duration::from_millis(1), Outcome::Ok(element.unwrap_or_default()))
}

/// Returns the second in which the wait ends if the broker releases the element 2 in the second `release`.
/// One client always fails, and the other once, in the second `breaks`.
fn last_second(dequeued: &[i64], release: u64, mut breaks: Option<u64>) -> u64 {
    let demands = Demands { every_element: true, one_sent_since: None, quiet_limit: QUIET };
    let mut held = Some(Value::Int(2));
    let trace = Simulation::with_clients(2).run(&mut wait_after(2, dequeued, demands), |call, _| {
        if call.thread == Thread::Client(0) || breaks.take_if(|at| call.time >= *at * SECOND).is_some() {
            return Response::fail_after_ms(1);
        }
        answer(held.take_if(|_| call.time >= release * SECOND))
    });
    assert!(trace.invocations().count() <= 2 * 150);
    trace.time / SECOND
}

#[test]
fn the_drain_continues_only_while_elements_are_missing_and_within_the_limit() {
    assert_eq!(last_second(&[2, 1, 1], 0, None), 0);
    assert_eq!(last_second(&[1, 1], 10, None), 10);
    assert_eq!(last_second(&[1], 30, Some(15)), 30);
    assert_eq!(last_second(&[1], 1000, None), 20);
}

/// Waits for an at-most-once queue whose worker needs `seconds` per element, and which `drops` the first probes.
fn doubt(backlog: i64, seconds: u64, mut drops: u32) -> Option<Unproven> {
    let demands = Demands { every_element: false, one_sent_since: Some(u64::MAX), quiet_limit: QUIET };
    let mut wait = wait_after(1 + backlog, &[1], demands);
    let mut queue: VecDeque<Value> = (2..2 + backlog).map(Value::Int).collect();
    let mut ready_at = seconds * SECOND;
    let trace = Simulation::with_clients(2).run(&mut (&mut wait).time_limit(8 * QUIET), |call, _| {
        if call.op.f == *"enqueue" {
            queue.extend((drops == 0).then(|| call.op.value.clone()));
            drops = drops.saturating_sub(1);
            return answer(Some(call.op.value.clone()));
        }
        if call.time < ready_at {
            return answer(None);
        }
        ready_at = call.time + seconds * SECOND;
        answer(queue.pop_front())
    });
    let (seen, mut event) = wait.outcome(0, trace.time);
    seen.conclude(&mut event);
    (!wait.is_complete()).then(|| event.unproven().unwrap())
}

#[test]
fn a_queue_recovers_when_a_probe_arrives_even_behind_a_backlog_or_after_lost_probes() {
    assert_eq!(doubt(0, 0, 0), None);
    assert_eq!(doubt(0, 0, 6), None);
    assert_eq!(doubt(8, 15, 0), None);
    assert_eq!(doubt(500, 1, 0), Some(Unproven::StillProgressing));
    assert_eq!(doubt(5, 1000, 0), Some(Unproven::DeliveryStopped));
    assert_eq!(doubt(5, 1, 1000), Some(Unproven::DeliveryStopped));
}
