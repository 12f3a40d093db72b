//! Registers whose values are written once each, as numbers: who did what, and who found whose value.

use std::collections::HashMap;

use super::program::Entries;
use crate::event::Process;
use crate::hash::FastHash;
use crate::linearizability::special::register::{Act, INITIAL, RegisterOp};
use crate::linearizability::special::{NEVER, Span};
use crate::models::{RegisterInput, RegisterOutput};
use crate::value::Value;

/// It looks at nothing.
pub(super) const NOTHING: u32 = u32::MAX;
/// It found the first value.
pub(super) const INITIAL_VALUE: u32 = u32::MAX - 1;
/// It found what nobody wrote.
const UNWRITTEN: u32 = u32::MAX - 2;

/// What an operation of a register did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// It found this.
    Read(Value),
    /// It left this.
    Write(Value),
    /// It found the one and left the other.
    Swap(Value, Value),
    /// Something of which nothing follows here: a failed cas.
    Other,
}

/// How to know what an operation did.
pub(super) type EffectFn<I, O> = fn(&I, Option<&O>) -> Effect;

impl Effect {
    pub(super) fn of(input: &RegisterInput, output: Option<&RegisterOutput>) -> Self {
        match (input, output) {
            (RegisterInput::Read, Some(RegisterOutput::Holds(value))) => Effect::Read(value.clone()),
            (RegisterInput::Write(value), _) => Effect::Write(value.clone()),
            (RegisterInput::Cas { .. }, Some(RegisterOutput::Mismatch)) => Effect::Other,
            (RegisterInput::Cas { from, to }, _) if from == to => Effect::Read(from.clone()),
            (RegisterInput::Cas { from, to }, _) => Effect::Swap(from.clone(), to.clone()),
            _ => Effect::Other,
        }
    }

    fn value_read(&self) -> Option<&Value> {
        match self {
            Effect::Read(value) | Effect::Swap(value, _) => Some(value),
            _ => None,
        }
    }

    fn value_written(&self) -> Option<&Value> {
        match self {
            Effect::Write(value) | Effect::Swap(_, value) => Some(value),
            _ => None,
        }
    }
}

/// An operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    pub(super) object: u32,
    /// A number for its process.
    pub(super) process: u32,
    /// The row that left what it found; or [`INITIAL_VALUE`], [`NOTHING`].
    pub(super) reads_from: u32,
    /// Whether it leaves a value of its own.
    pub(super) is_write: bool,
    /// Whether it was answered: what its process does next comes after it.
    pub(super) answered: bool,
    /// Whether it took effect: it was answered, or one that took effect found what it left. Of the
    /// others nothing is found by anybody, so that an order with them is one without them.
    pub(super) certain: bool,
    pub(super) span: Span,
}

/// The operations in the order of their invocations.
#[derive(Clone, Debug)]
pub(super) struct Rows {
    pub(super) all: Vec<Row>,
    /// How many registers there are.
    pub(super) objects: usize,
}

/// What keeps a history from being made of rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RowsError {
    /// Two operations leave the same value in one register, or one leaves the first value, or a failed
    /// cas says what a register was not.
    NotUnique,
    /// This operation, which took effect, found what nobody wrote.
    Unwritten(u32),
}

impl Rows {
    pub(super) fn new<I, O>(part: &Entries<I, O>, effect_of: EffectFn<I, O>) -> Result<Self, RowsError> {
        let effects: Vec<Effect> =
            part.entries.iter().map(|entry| effect_of(&entry.op.input, entry.op.output.as_ref())).collect();
        let mut first = vec![Value::Nil; part.keys.len()];
        for op in &part.setup {
            first[op.object as usize] =
                effect_of(&op.input, op.output.as_ref()).value_written().cloned().unwrap_or_default();
        }
        let mut writers: HashMap<(u32, &Value), u32, FastHash> = HashMap::default();
        let mut processes: HashMap<Process, u32, FastHash> = HashMap::default();
        for (at, (entry, effect)) in part.entries.iter().zip(&effects).enumerate() {
            if *effect == Effect::Other {
                return Err(RowsError::NotUnique);
            }
            if let Some(value) = effect.value_written()
                && (*value == first[entry.op.object as usize]
                    || writers.insert((entry.op.object, value), at as u32).is_some())
            {
                return Err(RowsError::NotUnique);
            }
        }
        let rows = part.entries.iter().zip(&effects).map(|(entry, effect)| {
            let op = &entry.op;
            let new = processes.len() as u32;
            Row {
                object: op.object,
                process: *processes.entry(entry.process).or_insert(new),
                reads_from: match effect.value_read() {
                    None => NOTHING,
                    Some(value) if *value == first[op.object as usize] => INITIAL_VALUE,
                    Some(value) => writers.get(&(op.object, value)).copied().unwrap_or(UNWRITTEN),
                },
                is_write: effect.value_written().is_some(),
                answered: entry.certain,
                certain: entry.certain,
                span: Span { call: op.call as u32, ret: op.ret.map_or(NEVER, |ret| ret as u32) },
            }
        });
        let mut rows = Rows { all: rows.collect(), objects: part.keys.len() };
        rows.took_effect();
        match rows.all.iter().position(|row| row.certain && row.reads_from == UNWRITTEN) {
            Some(row) => Err(RowsError::Unwritten(row as u32)),
            None => Ok(rows),
        }
    }

    fn took_effect(&mut self) {
        for at in 0..self.all.len() {
            let mut row = self.all[at];
            // What it found was left by one that took effect, and so on.
            while row.certain && row.reads_from < UNWRITTEN && !self.all[row.reads_from as usize].certain {
                let source = row.reads_from as usize;
                self.all[source].certain = true;
                row = self.all[source];
            }
        }
    }

    /// The numbers of those that took effect.
    pub(super) fn certain(&self) -> impl Iterator<Item = u32> {
        (0..self.all.len() as u32).filter(|&row| self.all[row as usize].certain)
    }

    /// The row whose value this one found, if it is a row.
    pub(super) fn source(&self, row: u32) -> Option<u32> {
        Some(self.all[row as usize].reads_from).filter(|&reads_from| reads_from < UNWRITTEN)
    }

    /// Of each register its operations, for the test whether they are linearizable. Makers name values.
    pub(super) fn registers(&self) -> Vec<Vec<RegisterOp>> {
        let mut registers: Vec<Vec<RegisterOp>> = vec![Vec::new(); self.objects];
        let name = |writer: u32| if writer < UNWRITTEN { u64::from(writer) + 1 } else { INITIAL };
        for (at, row) in self.all.iter().enumerate().filter(|(_, row)| row.certain) {
            let (act, value) = match (row.is_write, row.reads_from) {
                (true, NOTHING) => (Act::Write, name(at as u32)),
                (true, _) => (Act::Cas, name(at as u32)),
                (false, reads_from) => (Act::Read, name(reads_from)),
            };
            let op = RegisterOp { span: row.span, act, value, from: name(row.reads_from) };
            registers[row.object as usize].push(op);
        }
        registers
    }
}
