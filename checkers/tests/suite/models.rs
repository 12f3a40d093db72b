//! Compares every model with a brute-force search over its reference implementation: all orders, all
//! subsets of indeterminate operations and all outcomes.

use checkers::registry::linearizable_by_name;
use checkers::{Budget, Event, EventType, History, OpStatus, Process, Value, Verdict};

use crate::model_evidence::evidence_holds;
use crate::plain::*;
use crate::plain_stores::*;
use crate::simulate::Random;
use crate::text::lines;
use crate::untested::by_definition;

/// Returns the number of random cases to run, which is higher in nightly runs.
pub fn cases(ordinary: u64) -> u64 {
    if std::env::var_os("STORMGLASS_NIGHTLY").is_some() { ordinary.max(100_000) } else { ordinary }
}

struct Running {
    process: u64,
    f: &'static str,
    argument: Value,
    answer: Option<Value>,
}

/// Generates up to `most` operations on a correct object, sometimes substituting a result from another
/// state.
pub fn small(random: &mut Random, plain: &Plain, most: u64) -> History {
    let count = 1 + random.below(most);
    let mut states: Vec<State> =
        vec![(plain.initial)().swap_remove(random.below(4) as usize % (plain.initial)().len())];
    let mut events: Vec<Event> = Vec::new();
    let mut free: Vec<u64> = (0..1 + random.below(4)).collect();
    let mut next_process = 10;
    let mut busy: Vec<Running> = Vec::new();
    let mut gone: Vec<Running> = Vec::new();
    let error_percent = if random.percent(50) { 40 } else { 0 };
    let mut begun = 0;
    while begun < count || !busy.is_empty() {
        let time = events.len() as u64;
        // An abandoned operation may take effect late.
        if !gone.is_empty() && random.percent(20) {
            let late = gone.swap_remove(random.below(gone.len() as u64) as usize);
            act(random, plain, &mut states, &late);
        }
        if begun < count && !free.is_empty() && (busy.is_empty() || random.percent(50)) {
            let process = free.swap_remove(random.below(free.len() as u64) as usize);
            begun += 1;
            let (f, argument) = (plain.propose)(random);
            let who = Process::client(process).unwrap();
            events.push(Event::new(time, who, EventType::Invoke, f, argument.clone()));
            busy.push(Running { process, f, argument, answer: None });
            continue;
        }
        if busy.is_empty() {
            break;
        }
        let at = random.below(busy.len() as u64) as usize;
        if busy[at].answer.is_none() && random.percent(50) {
            busy[at].answer = act(random, plain, &mut states, &busy[at]);
            continue;
        }
        let mut running = busy.swap_remove(at);
        let process = running.process;
        let lost = random.percent(20);
        if running.answer.is_none() && !lost {
            running.answer = act(random, plain, &mut states, &running);
        }
        let (kind, value) = match &running.answer {
            _ if lost && random.percent(30) => {
                // Record no completion.
                free.push(next_process);
                next_process += 1;
                gone.push(running);
                continue;
            }
            _ if lost => (EventType::Info, running.argument.clone()),
            None => (EventType::Fail, running.argument.clone()),
            Some(answer) => {
                let silent = plain.silent.contains(&running.f);
                let mut answer = if silent && random.percent(40) { NIL } else { answer.clone() };
                if random.percent(error_percent) && !answer.is_nil() {
                    answer = another_answer(random, plain, &states, &running, answer);
                }
                (EventType::Ok, answer)
            }
        };
        events.push(Event::new(time, Process::client(process).unwrap(), kind, running.f, value));
        free.push(if lost { next_process } else { process });
        next_process += u64::from(lost);
        if lost && running.answer.is_none() && random.percent(50) {
            gone.push(running);
        }
    }
    // An operation without a result can be wrong only by succeeding when it should fail.
    if error_percent > 0 && random.percent(50) {
        return fails_turned_ok(random, plain, events);
    }
    History::new(events).unwrap()
}

/// Tries a few earlier states to find a different result.
fn another_answer(
    random: &mut Random,
    plain: &Plain,
    states: &[State],
    running: &Running,
    truth: Value,
) -> Value {
    for _ in 0..4 {
        let state = &states[random.below(states.len() as u64) as usize];
        let others = (plain.apply)(state, running.process, running.f, &running.argument);
        if !others.is_empty() {
            let other = others[random.below(others.len() as u64) as usize].1.clone();
            // Avoid tokens near the lower end of the reference model's finite range.
            if other != truth && other.as_int().is_none_or(|n| n > -5) {
                return other;
            }
        }
    }
    truth
}

/// Changes one failed acquire, release or cas to `ok`.
fn fails_turned_ok(random: &mut Random, plain: &Plain, mut events: Vec<Event>) -> History {
    let failed: Vec<usize> =
        (0..events.len()).filter(|&at| events[at].event_type == EventType::Fail).collect();
    if !failed.is_empty() {
        let event = &mut events[failed[random.below(failed.len() as u64) as usize]];
        if ["acquire", "release", "cas"].contains(&event.f.as_str()) && plain.model != "fenced-lock" {
            event.event_type = EventType::Ok;
            event.value = NIL;
        }
    }
    History::new(events).unwrap()
}

fn act(random: &mut Random, plain: &Plain, states: &mut Vec<State>, pending: &Running) -> Option<Value> {
    let outcomes = (plain.apply)(states.last()?, pending.process, pending.f, &pending.argument);
    if outcomes.is_empty() {
        return None;
    }
    // Choose among the first outcomes to keep numbers small.
    let (state, answer) = outcomes[random.below(outcomes.len().min(3) as u64) as usize].clone();
    let hidden = plain.model == "fenced-lock" && pending.f == "acquire";
    let (state, answer) = if hidden && states.len() == 1 {
        outcomes[20 + random.below(3) as usize].clone()
    } else {
        (state, answer)
    };
    states.push(state);
    Some(answer)
}

#[derive(Clone)]
pub struct Op {
    pub call: usize,
    pub ret: Option<usize>,
    pub process: u64,
    pub f: String,
    pub argument: Value,
    /// `None` for an indeterminate operation.
    pub answer: Option<Value>,
}

/// The operations that may have taken effect.
pub fn ops(history: &History) -> Vec<Op> {
    let counts = history.operations().filter(|op| op.status() != OpStatus::Fail);
    counts
        .map(|op| Op {
            call: op.call,
            ret: op.ret(),
            process: u64::from(op.process().number().unwrap()),
            f: op.invocation.f.to_string(),
            argument: op.invocation.value.to_value(),
            answer: op.completion_event().filter(|_| op.status() == OpStatus::Ok).map(|e| e.value.to_value()),
        })
        .collect()
}

/// Returns whether some order of `left` that respects `before` is possible from `state`. Indeterminate
/// operations are optional.
fn possible(plain: &Plain, state: &State, left: &[Op], before: &dyn Fn(&Op, &Op) -> bool) -> bool {
    if left.iter().all(|op| op.answer.is_none()) {
        return true;
    }
    (0..left.len()).any(|at| {
        let op = &left[at];
        if left.iter().any(|other| before(other, op)) {
            return false;
        }
        let mut rest = left.to_vec();
        rest.remove(at);
        let outcomes = (plain.apply)(state, op.process, &op.f, &op.argument);
        outcomes.iter().any(|(after, truth)| {
            let matches = match &op.answer {
                None => true,
                Some(Value::Nil) if plain.silent.contains(&op.f.as_str()) => true,
                Some(answer) => alike(&op.f, answer, truth),
            };
            matches && possible(plain, after, &rest, before)
        })
    })
}

/// Compares results, ignoring the order of elements in a read.
fn alike(f: &str, answer: &Value, truth: &Value) -> bool {
    let bag = |value: &Value| {
        value.as_list().map(|list| {
            let mut list = list.to_vec();
            list.sort();
            list
        })
    };
    answer == truth || f == "read" && answer.as_list().is_some() && bag(answer) == bag(truth)
}

/// Decides linearizability by brute force.
pub fn linearizable(plain: &Plain, history: &History) -> bool {
    let ops = ops(history);
    let before = |one: &Op, other: &Op| one.ret.is_some_and(|ret| ret < other.call);
    (plain.initial)().iter().any(|state| possible(plain, state, &ops, &before))
}

/// Decides sequential consistency by brute force.
pub fn sequential(plain: &Plain, history: &History) -> bool {
    let ops = ops(history);
    // An indeterminate operation is the last of its process, so it precedes nothing.
    let before =
        |one: &Op, other: &Op| one.answer.is_some() && one.process == other.process && one.call < other.call;
    (plain.initial)().iter().any(|state| possible(plain, state, &ops, &before))
}

fn agrees(plain: &Plain) {
    let checker = linearizable_by_name(plain.model).unwrap();
    let lifted = linearizable_by_name(&format!("per-key-{}", plain.model)).unwrap();
    let mut tally = [0; 3];
    let cases = cases(5_000);
    for seed in 0..cases {
        let mut random = Random(seed.wrapping_mul(0x5851_f42d_4c95_7f2d) + 1);
        let history = small(&mut random, plain, 7);
        let truth = linearizable(plain, &history);
        let result = checker.check(&history, &Budget::default());
        let expected = match (&result.verdict, truth) {
            (Verdict::Unknown, _) => {
                let nothing = ["nothing was observed", "no client operation completed"];
                let nothing = nothing.iter().any(|reason| result.reason.starts_with(reason));
                assert!(
                    (nothing || by_definition(&result) == Verdict::Valid) && truth,
                    "{}\n{}",
                    result.reason,
                    lines(&history)
                );
                Verdict::Unknown
            }
            (_, true) => Verdict::Valid,
            (_, false) => Verdict::Invalid,
        };
        assert_eq!(result.verdict, expected, "{seed}: {}\n{}", result.reason, lines(&history));
        tally[expected as usize] += 1;
        if expected == Verdict::Invalid {
            evidence_holds(plain, &history, &result);
        }
        if seed % 8 == 0 {
            let result = lifted.check(&with_key(&history), &Budget::default());
            assert_eq!(result.verdict, expected, "{}\n{}", result.reason, lines(&history));
        }
    }
    println!("{}: valid, unknown, invalid: {tally:?}", plain.model);
    // The comparison is meaningful only if both verdicts are common.
    assert!(tally[0] > cases as usize / 10 && tally[2] > cases as usize / 50, "{tally:?}");
}

/// Wraps every value as `["key", value]`.
fn with_key(history: &History) -> History {
    let events = history.events().map(|event| {
        let mut event = event.to_event();
        event.value = Value::pair("key", event.value);
        event
    });
    History::new(events.collect::<Vec<_>>()).unwrap()
}

macro_rules! agree_with_brute_force {
    ($($name:ident: $plain:ident,)*) => {
        $(#[test]
        fn $name() {
            agrees(&$plain);
        })*
    };
}

agree_with_brute_force! {
    counters_agree_with_brute_force: COUNTER,
    mutexes_agree_with_brute_force: MUTEX,
    owned_mutexes_agree_with_brute_force: OWNED_MUTEX,
    semaphores_agree_with_brute_force: SEMAPHORE,
    fenced_locks_agree_with_brute_force: FENCED_LOCK,
    sets_agree_with_brute_force: SET,
    multisets_agree_with_brute_force: MULTISET,
    fifo_queues_agree_with_brute_force: FIFO_QUEUE,
    stacks_agree_with_brute_force: STACK,
    unordered_queues_agree_with_brute_force: UNORDERED_QUEUE,
    priority_queues_agree_with_brute_force: PRIORITY_QUEUE,
    logs_agree_with_brute_force: LOG,
    kvs_agree_with_brute_force: KV,
    kvs_of_unique_words_agree_with_brute_force: UNIQUE_KV,
    kvs_of_unique_appends_agree_with_brute_force: UNIQUE_APPENDS,
    multi_registers_agree_with_brute_force: MULTI_REGISTER,
    versioned_kvs_agree_with_brute_force: VERSIONED_KV,
    registers_of_unique_values_agree_with_brute_force: UNIQUE_REGISTER,
    semaphores_of_one_permit_agree_with_brute_force: SEMAPHORE_1,
}
