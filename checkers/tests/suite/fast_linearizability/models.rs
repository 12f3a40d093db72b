//! Tests that the specialized checkers and the general search reach the same verdict.

use checkers::fast_linearizability::fifo_queue::QueueAction;
use checkers::fast_linearizability::set::SetAction;
use checkers::model::Model;
use checkers::models::{AnyModel, Counter, FencedLock, FifoQueue, Mutex, Set, UnorderedQueue};
use checkers::{Budget, Checker, Event, EventType, History, Linearizability, Process, Value, Verdict};

use super::sets::Grow;
use super::{Op, cases, counters, locks, queues, sets};
use crate::text::lines;

/// An operation's function, argument and result, and its process if the model needs one.
type Recorded = (&'static str, Value, Value, Option<u32>);

fn history<O>(ops: &[Op<O>], record: impl Fn(&O) -> Recorded) -> History {
    let mut events: Vec<(u32, Event)> = Vec::new();
    for (number, (span, op)) in ops.iter().enumerate() {
        let (f, argument, result, client) = record(op);
        let process = Process::client(u64::from(client.unwrap_or(number as u32))).unwrap();
        let event = |at: u32, kind, value| (at, Event::new(u64::from(at), process, kind, f, value));
        events.push(event(span.call, EventType::Invoke, argument));
        if span.answered() {
            events.push(event(span.ret, EventType::Ok, result));
        }
    }
    events.sort_by_key(|(at, _)| *at);
    History::new(events.into_iter().map(|(_, event)| event)).unwrap()
}

/// Asserts that the verdicts agree, that both occur, and that the specialized checker decides most
/// histories.
fn agree(model: impl Model + 'static, histories: impl Iterator<Item = History>) {
    // As in the registry. A search for each type of model would take ten seconds to compile.
    let model = AnyModel::new(model);
    let (mut special, mut valid, mut invalid) = (0, 0, 0);
    for history in histories {
        let checker = Linearizability::new(model.clone());
        let budget = Budget { max_steps: 20_000, ..Budget::default() };
        let fast = checker.check(&history, &budget);
        let search = checker.general_only().check(&history, &budget);
        if search.verdict == Verdict::Unknown {
            continue;
        }
        assert_eq!(fast.verdict, search.verdict, "{}\n{}\n{}", fast.reason, search.reason, lines(&history));
        special += u64::from(fast.algorithm != search.algorithm);
        valid += u64::from(fast.verdict == Verdict::Valid);
        invalid += u64::from(fast.verdict == Verdict::Invalid);
    }
    println!("{}: {special} by the special checker, {valid} valid, {invalid} invalid", model.name());
    assert!(special > (valid + invalid) / 2 && valid > 0 && invalid > 0, "{special} {valid} {invalid}");
}

/// Returns seeds and sizes: mostly small histories, and a few with up to a thousand operations.
fn sizes() -> impl Iterator<Item = (u64, u64)> {
    (0..cases() / 5).map(|seed| (seed, 9)).chain((0..cases() / 600).map(|seed| (seed + 1_000_000, 1_000)))
}

#[test]
fn queue_checkers_agree_with_search() {
    let record = |(act, element): &queues::TestOp| match act {
        QueueAction::Enqueue => ("enqueue", Value::from(*element as i64), Value::Nil, None),
        QueueAction::Dequeue => ("dequeue", Value::Nil, Value::from(*element as i64), None),
        QueueAction::Empty | QueueAction::Unknown => ("dequeue", Value::Nil, Value::from("empty"), None),
    };
    for ordered in [true, false] {
        let histories = sizes().map(|(seed, most)| history(&queues::history(seed, ordered, 3, most), record));
        if ordered {
            agree(FifoQueue, histories);
        } else {
            agree(UnorderedQueue, histories);
        }
    }
}

#[test]
fn lock_checkers_agree_with_search() {
    let record = |(process, acquires, token): &locks::TestOp| {
        let f = if *acquires { "acquire" } else { "release" };
        (f, Value::Nil, token.map_or(Value::Nil, Value::from), Some(*process))
    };
    let without_token = |op: &locks::TestOp| (record(op).0, Value::Nil, Value::Nil, record(op).3);
    let ops = |(seed, most)| locks::history(seed, if seed % 4 == 0 { 10 } else { 0 }, most);
    agree(Mutex { owned: false }, sizes().map(|size| history(&ops(size), without_token)));
    agree(Mutex { owned: true }, sizes().map(|size| history(&ops(size), without_token)));
    agree(FencedLock, sizes().map(|size| history(&ops(size), record)));
}

#[test]
fn set_checkers_agree_with_search() {
    let record = |(act, element): &(SetAction, u64)| {
        let element = Value::from(*element as i64);
        match act {
            SetAction::Add => ("add", element, Value::Nil, None),
            SetAction::Remove => ("remove", element, Value::Nil, None),
            SetAction::Found => ("contains", element, Value::from(true), None),
            SetAction::Missed => ("contains", element, Value::from(false), None),
        }
    };
    agree(Set, sizes().map(|(seed, most)| history(&sets::history(seed, most), record)));
    let record = |op: &Grow| match op {
        Grow::Add(element) => ("add", Value::from(*element as i64), Value::Nil, None),
        Grow::Read(seen) => {
            ("read", Value::Nil, Value::list(seen.iter().map(|e| Value::from(*e as i64))), None)
        }
    };
    agree(Set, sizes().map(|(seed, most)| history(&sets::growing(seed, most), record)));
}

#[test]
fn counter_checkers_agree_with_search() {
    for answers in [false, true] {
        let record = move |(reads, returned): &counters::TestOp| {
            let f = match (reads, answers) {
                (true, _) => "read",
                (false, true) => "add-and-fetch",
                (false, false) => "add",
            };
            let argument = if *reads { Value::Nil } else { Value::from(2) };
            (f, argument, returned.map_or(Value::Nil, Value::from), None)
        };
        agree(
            Counter,
            sizes().map(|(seed, most)| history(&counters::history(seed, 2, answers, most), record)),
        );
    }
}
