//! The register model: `read` returns the value of the last `write`.

use crate::checking::model::{
    Call, DecodeError, Decoded, Footprint, Model, Recorded, RegisterFamily, StateDependence,
};
use crate::objects::models::footprints;
use crate::objects::models::{register_hints, shape};
use crate::record::encoding::ValueRef;
use crate::record::history::OpStatus;
use crate::record::value::Value;

pub(crate) use super::register_ops::{RegisterInput, RegisterOutput, is_read_only};

/// A register with `read` and `write v`. It holds [`Value::Nil`] until it is written.
///
/// `get` means `read`, and `set` and `put` mean `write`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Register;

impl Model for Register {
    type State = Value;
    type Input = RegisterInput;
    type Output = RegisterOutput;
    type Next = Option<Value>;

    fn name(&self) -> &str {
        "register"
    }

    fn initial(&self) -> Value {
        Value::Nil
    }

    fn step(&self, state: &Value, input: &RegisterInput, output: Option<&RegisterOutput>) -> Option<Value> {
        step(state, input, output)
    }

    fn accepts(&self, state: &Value, input: &RegisterInput, output: Option<&RegisterOutput>) -> bool {
        accepts(state, input, output)
    }

    fn is_read_only(&self, input: &RegisterInput, output: Option<&RegisterOutput>) -> bool {
        is_read_only(input, output)
    }

    fn decode(&self, operation: &Recorded<'_>) -> Result<Option<Decoded<Self>>, DecodeError> {
        match (operation.f, operation.fate) {
            ("read" | "get", _) => read(operation, "per-key-register"),
            ("write" | "set" | "put", OpStatus::Fail) => Ok(None),
            ("write" | "set" | "put", _) => write(operation).map(Some),
            (f, _) => Err(operation.bad_call(format!(
                "the model `register` supports `read` and `write`, not `{f}`; choose another model"
            ))),
        }
    }

    fn settle(&self, calls: &mut Vec<Call<RegisterInput, RegisterOutput>>) {
        register_hints::settle(&self.initial(), calls);
    }

    fn last_needs(&self, calls: &[Call<RegisterInput, RegisterOutput>]) -> Vec<(Value, usize)> {
        register_hints::last_needs(&self.initial(), calls)
    }

    fn blind_and_idle(&self, calls: &[Call<RegisterInput, RegisterOutput>]) -> Vec<StateDependence> {
        register_hints::blind_and_idle(calls)
    }

    fn register_family(&self) -> Option<RegisterFamily> {
        Some(RegisterFamily { keyed: false, cas: None })
    }

    fn describe(&self, input: &RegisterInput, output: Option<&RegisterOutput>) -> String {
        describe(input, output)
    }

    fn describe_state(&self, state: &Value) -> String {
        state.to_string()
    }

    fn footprint(&self, input: &Self::Input, output: Option<&Self::Output>) -> Option<Footprint> {
        Some(footprints::register(input, output))
    }

    fn object(&self) -> &str {
        "the register"
    }

    fn requirement(&self, input: &RegisterInput, output: Option<&RegisterOutput>) -> Option<String> {
        requirement(input, output)
    }
}

/// Decodes a read, or returns `None` unless it is `ok`. A read with an argument is rejected: the
/// argument is probably a key, and treating several keys as one register would cause false violations.
pub(super) fn read<M>(operation: &Recorded<'_>, per_key: &str) -> Result<Option<Decoded<M>>, DecodeError>
where
    M: Model<Input = RegisterInput, Output = RegisterOutput>,
{
    match (operation.argument, operation.key) {
        (argument, _) if argument.is_nil() => {}
        // Knossos's "completed" histories copy the result into the invocation.
        (argument, _) if operation.result == Some(argument) && argument.as_list().is_none() => {}
        (argument, None) => {
            return Err(operation.bad_call(format!(
                "a `read` of one register has the value null, not {argument}; with several keys, choose `{per_key}`"
            )));
        }
        (argument, Some(key)) => {
            return Err(operation.bad_call(format!(
                "a `read` of key {key} has the value [{key}, null], not [{key}, {argument}]; correct the history"
            )));
        }
    }
    if operation.fate != OpStatus::Ok {
        return Ok(None);
    }
    let value = shape::answer(operation)?.map(ValueRef::to_value).unwrap_or_default();
    let output = Some(RegisterOutput::Holds(value));
    Ok(Some(Decoded { key: None, input: RegisterInput::Read, output }))
}

/// Decodes a completed or indeterminate write.
pub(super) fn write<M>(operation: &Recorded<'_>) -> Result<Decoded<M>, DecodeError>
where
    M: Model<Input = RegisterInput, Output = RegisterOutput>,
{
    let f = operation.f;
    // Other objects also have a `set`, such as a latch, whose answer says who was first.
    if f != "write" && operation.argument.is_nil() && operation.result.is_some_and(|it| !it.is_nil()) {
        return Err(operation.bad_call(format!(
            "this `{f}` has an answer but no value to write; record the value in the invocation, or choose \
             another model"
        )));
    }
    repeats_argument(operation)?;
    let output = (operation.fate == OpStatus::Ok).then_some(RegisterOutput::Done);
    Ok(Decoded { key: None, input: RegisterInput::Write(operation.argument.to_value()), output })
}

/// Rejects an `ok` that differs from its request, because the written value would be ambiguous. Null is
/// accepted as an acknowledgement.
pub(super) fn repeats_argument(operation: &Recorded<'_>) -> Result<(), DecodeError> {
    let (f, argument) = (operation.f, operation.argument);
    let place = || operation.if_recorded(&format!(" at event {}", operation.call)).to_owned();
    match operation.result {
        Some(result) if f == "cas" && result.as_bool() == Some(false) => {
            Err(operation.bad_completion(format!(
                "`cas` was invoked with {argument}{}, and its `ok` has false; an `ok` must repeat \
                 the value or have null, so record a failed comparison as `fail`",
                place()
            )))
        }
        Some(result) if !result.is_nil() && result != argument => Err(operation.bad_completion(format!(
            "`{f}` was invoked with {argument}{}, and its `ok` has {result}; \
             an `ok` must repeat the value or have null{}",
            place(),
            operation.if_recorded(", correct the history")
        ))),
        _ => Ok(()),
    }
}

pub(crate) fn step<V: Clone + Eq>(
    state: &V,
    input: &RegisterInput<V>,
    output: Option<&RegisterOutput<V>>,
) -> Option<V> {
    if !accepts(state, input, output) {
        return None;
    }
    Some(match (input, output) {
        (RegisterInput::Write(value), _) => value.clone(),
        (RegisterInput::Cas { to, .. }, None | Some(RegisterOutput::Done)) => to.clone(),
        _ => state.clone(),
    })
}

pub(crate) fn accepts<V: Eq>(
    state: &V,
    input: &RegisterInput<V>,
    output: Option<&RegisterOutput<V>>,
) -> bool {
    match (input, output) {
        (RegisterInput::Read, Some(RegisterOutput::Holds(value))) => value == state,
        (RegisterInput::Cas { from, .. }, Some(RegisterOutput::Mismatch)) => from != state,
        // An indeterminate cas also takes effect only if the comparison holds.
        (RegisterInput::Cas { from, .. }, _) => from == state,
        (RegisterInput::Read | RegisterInput::Write(_), _) => true,
    }
}

pub(crate) fn describe(input: &RegisterInput, output: Option<&RegisterOutput>) -> String {
    match (input, output) {
        (RegisterInput::Read, Some(RegisterOutput::Holds(value))) => format!("read {value}"),
        (RegisterInput::Read, _) => "read".to_owned(),
        (RegisterInput::Write(value), _) => format!("write {value}"),
        (RegisterInput::Cas { from, to }, Some(RegisterOutput::Mismatch)) => {
            format!("failed cas from {from} to {to}")
        }
        (RegisterInput::Cas { from, to }, _) => format!("cas from {from} to {to}"),
    }
}

pub(crate) fn requirement(input: &RegisterInput, output: Option<&RegisterOutput>) -> Option<String> {
    match (input, output) {
        (RegisterInput::Read, Some(RegisterOutput::Holds(value))) => {
            Some(format!("reading {value} needs the register to be {value}"))
        }
        (RegisterInput::Cas { from, to }, Some(RegisterOutput::Mismatch)) => {
            Some(format!("a failed cas from {from} to {to} needs the register not to be {from}"))
        }
        (RegisterInput::Cas { from, to }, _) => {
            Some(format!("a cas from {from} to {to} needs the register to be {from}"))
        }
        _ => None,
    }
}
