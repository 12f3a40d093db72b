//! Typed recording, async tasks, clocks and the merging of per-thread logs.

use std::task::{Context, Waker};
use std::time::Duration;

use checkers::linearizability::{Answer, check_operations};
use checkers::model::Call;
use checkers::models::{AnyModel, LockModel, Register};
use checkers::{
    Budget, Checker, Event, EventType, History, HistoryProblem, Linearizability, OpStatus, Process, Recorder,
    TypedRecorder, Verdict,
};

use crate::library::RegisterSpec;
use crate::models::cases;
use crate::simulate::Random;

fn event(time: u64, process: u64, event_type: EventType, value: usize) -> Event {
    Event::new(time, Process::client(process).unwrap(), event_type, "write", value)
}

#[test]
fn cancelled_task_records_info() {
    let (plain, typed) = (Recorder::new(), TypedRecorder::new());
    let (shared, mut typed_client) = (plain.clone(), typed.client());
    // These are the bounds of a multi-threaded runtime's `spawn`.
    let mut task: std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'static>> = Box::pin(async move {
        let mut client = shared.client();
        let (operation, call) = (client.invoke("write", 1), typed_client.invoke(1));
        std::future::pending::<()>().await;
        operation.ok(());
        call.ok(());
    });
    assert!(task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    drop(task);
    for history in [plain.history(), typed.history()] {
        assert_eq!(history.unwrap().event(1).event_type, EventType::Info);
    }
}

#[test]
fn stopped_clock_keeps_the_recorded_order() {
    let recorder = Recorder::with_clock(|| Duration::from_micros(7));
    recorder.client().invoke("write", 1).ok(());
    recorder.client().invoke("read", ()).ok(());
    let history = recorder.history().unwrap();
    assert!(history.events().all(|event| event.time == 7_000));
    assert_eq!(Linearizability::new(Register).check(&history, &Budget::default()).verdict, Verdict::Invalid);
}

#[test]
fn typed_calls_distinguish_the_three_outcomes() {
    let (checker, budget) = (Linearizability::new(RegisterSpec), Budget::default());
    let recorder = TypedRecorder::new();
    assert_eq!(checker.check_calls(&recorder, &budget).verdict, Verdict::Unknown);
    assert_eq!(checker.check_calls_by_key(&recorder, |_| 0, &budget).verdict, Verdict::Unknown);
    let mut client = recorder.client();
    client.invoke(Some(1)).fail();
    drop(client.invoke(Some(2)));
    client.call(Some(3), |value| value);
    assert_eq!(checker.check_calls(&recorder, &budget).verdict, Verdict::Unknown);
    client.invoke(None).ok(Some(2));
    checker.check_calls(&recorder, &budget).assert_valid();
    client.invoke(None).ok(Some(1));
    let result = checker.check_calls_by_key(&recorder, |_| "x", &budget);
    assert_eq!(result.verdict, Verdict::Invalid);
    assert!(
        result.reason.starts_with(r#"key "x": process 1's call "None -> Some(1)" (events 8-9)"#),
        "{result}"
    );
}

type RegisterCall = Call<Option<i64>, Option<i64>>;

fn has_order(state: Option<i64>, calls: &[RegisterCall]) -> bool {
    calls.iter().all(|call| call.ret.is_none())
        || (0..calls.len()).any(|at| {
            let mut rest = calls.to_vec();
            let first = rest.remove(at);
            let state = first.input.or(state);
            rest.iter().all(|other| other.ret.is_none_or(|ret| ret >= first.call))
                && first.output.is_none_or(|output| output == state)
                && has_order(state, &rest)
        })
}

#[test]
fn calls_with_equal_times_agree_with_brute_force() {
    for seed in 0..cases(2_000) {
        let mut random = Random(seed);
        let calls: Vec<RegisterCall> = (0..2 + seed % 5)
            .map(|_| {
                let (call, value) = (100 + random.below(5) as usize, Some(random.below(2) as i64));
                let ret = random.percent(85).then(|| call + random.below(2) as usize);
                Call { call, ret, input: value.filter(|_| random.percent(50)), output: ret.map(|_| value) }
            })
            .collect();
        let answer = check_operations(&RegisterSpec, calls.clone(), &Budget::default());
        if let Answer::NotLinearizable(proof) = &answer {
            assert!(calls.iter().any(|call| call.call == proof.blocked), "{answer}");
        }
        let expected = if has_order(None, &calls) { "valid" } else { "invalid" };
        assert!(answer.to_string().starts_with(expected), "{answer}\n{calls:?}");
    }
}

#[test]
fn merge_orders_threads_exactly_where_their_times_differ() {
    let mut renumbered = 0;
    for seed in 0..cases(1_000) {
        let (mut random, mut events) = (Random(seed), Vec::new());
        for thread in 0..3 {
            let mut time = thread;
            for _ in 0..4 {
                let completion = [EventType::Ok, EventType::Fail, EventType::Info][random.below(3) as usize];
                for event_type in [EventType::Invoke, completion] {
                    events.push(event(time, thread, event_type, events.len()));
                    time += random.below(2);
                }
            }
        }
        let history = History::merge(events.clone(), &Linearizability::new(Register)).unwrap();
        assert_eq!(history.len(), events.len());
        let is_exact = history.warnings().is_empty();
        let source = |position| history.event(position).value.as_int().unwrap() as usize;
        for first in history.operations().filter(|operation| operation.status() != OpStatus::Info) {
            let ret = first.ret().unwrap();
            assert_eq!(source(ret), source(first.call) + 1);
            for second in history.operations() {
                let (end, start) = (&events[source(ret)], &events[source(second.call)]);
                let in_thread_order = end.process == start.process && source(ret) < source(second.call);
                if in_thread_order && first.process() == second.process() {
                    assert!(ret < second.call, "seed {seed}");
                } else {
                    assert_eq!(ret < second.call, end.time < start.time, "seed {seed}");
                }
            }
        }
        let for_lock =
            History::merge(events, &Linearizability::new(AnyModel::new(LockModel { owned: true })));
        assert_eq!(for_lock.is_ok(), is_exact, "seed {seed}");
        renumbered += usize::from(!is_exact);
    }
    assert!(renumbered > 100, "{renumbered}");
}

#[test]
fn merge_rejects_malformed_logs_and_a_stopped_clock() {
    use EventType::{Invoke, Ok};
    let merge = |events: &[Event]| History::merge(events.to_vec(), &Linearizability::new(Register));
    assert!(merge(&[]).unwrap().is_empty());
    let error = merge(&[event(5, 0, Invoke, 1), event(4, 0, Ok, 1)]).unwrap_err();
    assert_eq!((error.position, error.problem), (1, HistoryProblem::TimeDecreases { time: 4, previous: 5 }));
    assert!(matches!(merge(&[event(4, 0, Ok, 1)]).unwrap_err().problem, HistoryProblem::NotInvoked { .. }));
    let stopped = [0, 1].map(|thread| [Invoke, Ok, Invoke, Ok].map(|kind| event(0, thread, kind, 1)));
    assert_eq!(merge(&stopped.concat()).unwrap_err().problem, HistoryProblem::CoarseTimes { time: 0 });
}
