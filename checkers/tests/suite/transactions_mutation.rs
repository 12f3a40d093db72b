//! Mutates one read in a large valid history. The checker must find it and quote it.

use std::collections::BTreeMap;

use checkers::transactions::{ListAppend, RwRegister};
use checkers::{Budget, CheckResult, Checker, Event, EventType, History, Process, Value, Verdict};

struct Random(u64);

impl Random {
    fn below(&mut self, n: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % n
    }
}

/// Simulates ten clients on a database with atomic transactions. A key is retired after about thirty
/// writes.
fn simulate(random: &mut Random, txns: usize, lists: bool) -> Vec<Event> {
    let mut events = Vec::new();
    let mut held: BTreeMap<i64, Vec<Value>> = BTreeMap::new();
    let mut pending: Vec<Option<(Value, Option<Value>)>> = vec![None; 10];
    let (mut begun, mut writes) = (0, 0);
    while begun < txns || pending.iter().any(Option::is_some) {
        let client = random.below(10);
        let process = Process::client(client as u64).unwrap();
        let time = events.len() as u64 * 1000;
        match pending[client].take() {
            None if begun == txns => {}
            None => {
                let mops: Vec<Value> = (0..1 + random.below(4))
                    .map(|_| {
                        let key = Value::Int(writes / 90 * 3 + random.below(3) as i64);
                        if random.below(2) == 0 {
                            return Value::list(["r".into(), key, Value::Nil]);
                        }
                        writes += 1;
                        Value::list([if lists { "append" } else { "w" }.into(), key, Value::Int(writes)])
                    })
                    .collect();
                begun += 1;
                let mops = Value::list(mops);
                events.push(Event::new(time, process, EventType::Invoke, "txn", mops.clone()));
                pending[client] = Some((mops, None));
            }
            Some((mops, None)) => {
                let answers = mops.as_list().unwrap().iter().map(|mop| {
                    let mop = mop.as_list().unwrap();
                    let state = held.entry(mop[1].as_int().unwrap()).or_default();
                    if mop[0].as_str() == Some("r") {
                        let answer = if lists {
                            Value::list(state.clone())
                        } else {
                            state.last().cloned().unwrap_or_default()
                        };
                        return Value::list([mop[0].clone(), mop[1].clone(), answer]);
                    }
                    state.push(mop[2].clone());
                    Value::list(mop.to_vec())
                });
                let answers = Value::list(answers.collect::<Vec<_>>());
                pending[client] = Some((mops, Some(answers)));
            }
            Some((_, Some(answers))) => events.push(Event::new(time, process, EventType::Ok, "txn", answers)),
        }
    }
    events
}

/// Changes the result of the first read for which `mutate` returns a value. Returns the position of its
/// invocation.
fn mutate(events: &mut [Event], from: usize, mutate: impl Fn(&Value) -> Option<Value>) -> Option<usize> {
    for at in from..events.len() {
        if events[at].event_type != EventType::Ok {
            continue;
        }
        let mut mops = events[at].value.as_list().unwrap().to_vec();
        // Use a transaction with a single read, so that nothing else in it is affected.
        let [mop] = &mut mops[..] else { continue };
        let parts = mop.as_list().unwrap().to_vec();
        if parts[0].as_str() != Some("r") {
            continue;
        }
        let Some(wrong) = mutate(&parts[2]) else { continue };
        *mop = Value::list([parts[0].clone(), parts[1].clone(), wrong]);
        events[at].value = Value::list(mops);
        let process = events[at].process;
        return (0..at).rev().find(|before| events[*before].process == process);
    }
    None
}

fn names(result: &CheckResult, call: usize) -> bool {
    result.evidence.iter().any(|evidence| evidence.positions().contains(&call))
}

#[test]
fn mutated_list_read_is_invalid_and_quoted() {
    type Mutation = fn(&Value) -> Option<Value>;
    let ways: [(&str, Mutation); 5] = [
        ("empty list", |list| list.as_list().filter(|list| list.len() >= 15).map(|_| Value::list([]))),
        ("stale prefix", |list| {
            list.as_list().filter(|list| list.len() >= 20).map(|list| Value::list(list[..4].to_vec()))
        }),
        ("swapped elements", |list| {
            let mut list = list.as_list().filter(|list| list.len() >= 8)?.to_vec();
            list.swap(2, 5);
            Some(Value::list(list))
        }),
        ("unwritten element", |list| {
            let mut list = list.as_list().filter(|list| list.len() >= 8)?.to_vec();
            list[3] = Value::Int(1 << 40);
            Some(Value::list(list))
        }),
        ("duplicate element", |list| {
            let mut list = list.as_list().filter(|list| list.len() >= 8)?.to_vec();
            list.push(list[7].clone());
            Some(Value::list(list))
        }),
    ];
    let mut random = Random(3);
    for round in 0..10 {
        let events = simulate(&mut random, 3000, true);
        let check = |events: &[Event]| {
            ListAppend::default().check(&History::new(events.iter().cloned()).unwrap(), &Budget::default())
        };
        let result = check(&events);
        assert_eq!(result.verdict, Verdict::Valid, "round {round}: {}", result.reason);
        for (what, way) in ways {
            let mut events = events.clone();
            let call = mutate(&mut events, 500 + random.below(3000), way).unwrap();
            let result = check(&events);
            assert_eq!(result.verdict, Verdict::Invalid, "round {round}, {what}");
            assert!(names(&result, call), "round {round}, {what}: {call} is not in {:?}", result.evidence);
        }
    }
}

#[test]
fn mutated_register_read_is_invalid() {
    let mut random = Random(4);
    for round in 0..10 {
        let events = simulate(&mut random, 3000, false);
        let check = |events: &[Event]| {
            let checker = RwRegister { wfr_keys: true, linearizable_keys: true, ..RwRegister::default() };
            checker.check(&History::new(events.iter().cloned()).unwrap(), &Budget::default())
        };
        let result = check(&events);
        assert_eq!(result.verdict, Verdict::Valid, "round {round}: {}", result.reason);
        type Mutation = fn(&Value) -> Option<Value>;
        let ways: [(&str, Mutation); 2] = [
            ("unwritten value", |held| held.as_int().map(|_| Value::Int(1 << 40))),
            ("initial state", |held| held.as_int().filter(|n| n % 90 > 40).map(|_| Value::Nil)),
        ];
        for (what, way) in ways {
            let mut events = events.clone();
            let call = mutate(&mut events, 500 + random.below(3000), way).unwrap();
            let result = check(&events);
            assert_eq!(result.verdict, Verdict::Invalid, "round {round}, {what}");
            let quoted = names(&result, call) || what != "unwritten value";
            assert!(quoted, "round {round}, {what}: {call} is not in {:?}", result.evidence);
        }
    }
}
