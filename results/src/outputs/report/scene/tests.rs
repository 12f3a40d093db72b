use checkers::evidence::Finding;
use checkers::{Event, EventType, History, Process, Value};
use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;

/// Simulates three clients of a correct register. Returns the history and the value at each event.
fn simulate(seed: u64) -> (History, Vec<Value>) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let (mut events, mut truth, mut register) = (Vec::new(), Vec::new(), Value::Nil);
    let mut clients: [Option<(&str, Value, bool)>; 3] = Default::default();
    while events.len() < 40 {
        let client = rng.next_u32() as usize % 3;
        let (event_type, f, value) = match clients[client].take() {
            None => {
                let written = Value::Int((rng.next_u64() % (2 + seed % 20)) as i64);
                let (f, value) =
                    if rng.next_u32() & 1 == 0 { ("read", Value::Nil) } else { ("write", written) };
                clients[client] = Some((f, value.clone(), false));
                (EventType::Invoke, f, value)
            }
            Some((f, value, false)) if rng.next_u32() & 7 == 0 => (EventType::Fail, f, value),
            Some((f, value, false)) => {
                if f == "write" {
                    register = value;
                }
                clients[client] = Some((f, register.clone(), true));
                continue;
            }
            Some((f, value, true)) => (EventType::Ok, f, value),
        };
        events.push(Event::new(
            events.len() as u64,
            Process::client(client as u64).unwrap(),
            event_type,
            f,
            value,
        ));
        truth.push(register.clone());
    }
    (History::new(events).unwrap(), truth)
}

#[test]
fn the_possible_values_always_include_the_true_one() {
    for seed in 0..300 {
        let (history, truth) = simulate(seed);
        let call = history.operations().max_by_key(|it| it.ret()).unwrap().call;
        let evidence = Evidence::Finding(Finding::new(&history, "", String::new(), &[call]));
        let addresses = Addresses::default();
        let source = Source::new(&history, &addresses, &[("", &evidence)]);
        let (object, last) = (source.object("", &evidence), &quoted(&evidence)[0]);
        for values in [
            register::values(&object, 0, last, false),
            states::states(&object, "register", 0, last, &mut 100_000),
        ] {
            let steps: Vec<(usize, Vec<String>, usize)> =
                serde_json::from_value(values.unwrap()["steps"].take()).unwrap();
            for (time, value) in truth.iter().enumerate().take(last.ret.unwrap()) {
                let (_, names, count) = steps.iter().rfind(|step| step.0 <= time).unwrap();
                let is_named = names.iter().any(|name| name.parse::<i64>().ok() == value.as_int());
                assert!(
                    is_named || *count > names.len(),
                    "seed {seed}, event {time}: {value} is not in {names:?}"
                );
            }
        }
    }
}
