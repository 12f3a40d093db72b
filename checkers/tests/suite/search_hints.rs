//! Missing or wrong search hints must not hide a violation or invent one.

use checkers::linearizability::{Answer, check_operations};
use checkers::model::{Call, DecodeError, Decoded, Model, Recorded};
use checkers::models::{Register, RegisterInput, RegisterOutput};
use checkers::{Budget, Checker, Linearizability, Value, Verdict};

use crate::text::history;

/// A register that wrongly claims that its initial state is always needed.
#[derive(Debug)]
struct WrongHint;

impl Model for WrongHint {
    type State = Value;
    type Input = RegisterInput;
    type Output = RegisterOutput;
    type Next = Option<Value>;

    fn name(&self) -> &str {
        "wrong-hint"
    }
    fn initial(&self) -> Value {
        Register.initial()
    }
    fn step(&self, state: &Value, input: &RegisterInput, output: Option<&RegisterOutput>) -> Option<Value> {
        Register.step(state, input, output)
    }
    fn is_read_only(&self, input: &RegisterInput, output: Option<&RegisterOutput>) -> bool {
        Register.is_read_only(input, output)
    }
    fn decode(&self, operation: &Recorded<'_>) -> Result<Option<Decoded<Self>>, DecodeError> {
        let Some(Decoded { key, input, output }) = Register.decode(operation)? else { return Ok(None) };
        Ok(Some(Decoded { key, input, output }))
    }
    fn last_needs(&self, _calls: &[Call<RegisterInput, RegisterOutput>]) -> Vec<(Value, usize)> {
        vec![(Value::Nil, usize::MAX)]
    }
    fn describe(&self, input: &RegisterInput, output: Option<&RegisterOutput>) -> String {
        Register.describe(input, output)
    }
    fn describe_state(&self, state: &Value) -> String {
        Register.describe_state(state)
    }
    fn object(&self) -> &str {
        Register.object()
    }
    fn requirement(&self, input: &RegisterInput, output: Option<&RegisterOutput>) -> Option<String> {
        Register.requirement(input, output)
    }
}

#[test]
fn disagreeing_searches_are_unknown() {
    let history = history("0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read 1");
    let result = Linearizability::new(WrongHint).check(&history, &Budget::default());
    assert_eq!(result.verdict, Verdict::Unknown, "{}", result.reason);
    assert_eq!(
        result.reason,
        "the searches with and without hints disagree; this is a bug in the model's hints or in the \
         checker, please report it; 0 of 1 objects are linearizable"
    );
    let calls = Linearizability::new(WrongHint).objects(&history).unwrap().remove(0).calls;
    let answer = check_operations(&WrongHint, calls, &Budget::default());
    assert!(matches!(answer, Answer::Unknown { out_of_steps: false, .. }), "{answer:?}");
}
