//! Missing or wrong search hints must not turn a violation into `unknown`.

use checkers::fast_linearizability::SpecialResult;
use checkers::linearizability::{Answer, check_operations};
use checkers::model::{Call, DeadStates, DecodeError, Decoded, Model, Recorded, SearchHints};
use checkers::models::{Register, RegisterInput, RegisterOutput};
use checkers::sequential::Scope;
use checkers::{Budget, Checker, History, Linearizability, Sequential, Value, Verdict};

use crate::models::{linearizable, sequential, small};
use crate::plain::UNIQUE_REGISTER;
use crate::simulate::Random;
use crate::text::{history, lines};

type RegisterCall = Call<RegisterInput, RegisterOutput>;

/// A register with one wrong or unhelpful hint and no `requirement`.
#[derive(Clone, Copy, Debug, PartialEq)]
enum BadHint {
    Observes,
    LastNeeds,
    OnlyFrom,
    DeadStates,
    Special,
    AnyOther,
}

impl Model for BadHint {
    type State = Value;
    type Input = RegisterInput;
    type Output = RegisterOutput;
    type Next = Option<Value>;

    fn initial(&self) -> Value {
        Register.initial()
    }

    fn step(&self, state: &Value, input: &RegisterInput, output: Option<&RegisterOutput>) -> Option<Value> {
        Register.step(state, input, output)
    }

    fn decode(&self, operation: &Recorded<'_>) -> Result<Option<Decoded<Self>>, DecodeError> {
        Ok(Register.decode(operation)?.map(|inner| Decoded {
            key: inner.key,
            input: inner.input,
            output: inner.output,
        }))
    }

    fn observes(&self, _: &[RegisterCall]) -> bool {
        *self != Self::Observes
    }

    fn foresight(&self, calls: &[RegisterCall]) -> SearchHints<Value> {
        SearchHints {
            last_needs: Vec::from_iter((*self == Self::LastNeeds).then_some((Value::Nil, usize::MAX))),
            blindness: Vec::new(),
            only_from: vec![(*self == Self::OnlyFrom).then_some(Value::Int(-1)); calls.len()],
            hopeless: (*self == Self::DeadStates).then(|| DeadStates::new(|_| true)),
        }
    }

    fn special(&self, _: &[RegisterCall], _: &History) -> Option<(&'static str, SpecialResult)> {
        (*self == Self::Special).then_some(("declines", SpecialResult::NotMine("always")))
    }

    fn any_other(&self) -> Option<Value> {
        (*self == Self::AnyOther).then_some(Value::Nil)
    }
}

#[test]
fn bad_hints_do_not_hide_violations() {
    use BadHint::*;
    let mut violations = [0; 2];
    for seed in 0..1_000 {
        let history = small(&mut Random(seed), &UNIQUE_REGISTER, 7);
        let expected = [!linearizable(&UNIQUE_REGISTER, &history), !sequential(&UNIQUE_REGISTER, &history)];
        for hint in [Observes, LastNeeds, OnlyFrom, DeadStates, Special, AnyOther] {
            let checkers: [&dyn Checker; 2] =
                [&Linearizability::new(hint), &Sequential::new(hint, Scope::Whole)];
            let found = checkers.map(|c| c.check(&history, &Budget::default()).verdict == Verdict::Invalid);
            assert_eq!(found, expected, "{hint:?}\n{}", lines(&history));
        }
        violations = [0, 1].map(|at| violations[at] + usize::from(expected[at]));
    }
    assert!(violations.iter().all(|count| *count > 10), "{violations:?}");
}

#[test]
fn disagreeing_searches_are_unknown() {
    let history = history("0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read 1");
    let result = Linearizability::new(BadHint::LastNeeds).check(&history, &Budget::default());
    assert_eq!(result.verdict, Verdict::Unknown, "{}", result.reason);
    assert_eq!(
        result.reason,
        "the searches with and without hints disagree; this is a bug in the model's hints or in the \
         checker, please report it; 0 of 1 objects are linearizable"
    );
    let calls = Linearizability::new(BadHint::LastNeeds).objects(&history).unwrap().remove(0).calls;
    let answer = check_operations(&BadHint::LastNeeds, calls, &Budget::default());
    assert!(matches!(answer, Answer::Unknown { out_of_steps: false, .. }), "{answer:?}");
}
