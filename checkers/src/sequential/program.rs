//! The operations of each process, in process order.

use std::collections::HashMap;
use std::hash::Hash;

use super::rows::{INITIAL_VALUE, Rows};
use super::saturate::Forced;
use crate::event::Process;
use crate::hash::FastHash;
use crate::history::{History, OpStatus};
use crate::initial::is_setup;
use crate::model::{Call, DecodeError, Decoded, Model, Recorded};
use crate::value::Value;

#[derive(Clone, Debug)]
pub(super) struct Op<I, O> {
    pub(super) call: usize,
    pub(super) ret: Option<usize>,
    /// The index of the object in [`Entries::keys`].
    pub(super) object: u32,
    pub(super) input: I,
    pub(super) output: Option<O>,
    pub(super) read_only: bool,
}

/// A prerequisite: the first `count` operations of `chain` must have been placed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct After {
    pub(super) chain: u32,
    pub(super) count: u32,
}

/// An operation that may or may not take effect.
#[derive(Clone, Copy, Debug)]
pub(super) struct OptionalOp {
    pub(super) op: u32,
    pub(super) after: Option<After>,
    /// An earlier optional operation with the same object, input and prerequisite. The two are
    /// interchangeable, so the search takes the earlier one first.
    pub(super) same_before: Option<u32>,
}

/// The input of the search.
#[derive(Clone, Debug)]
pub(super) struct Program<I, O> {
    pub(super) ops: Vec<Op<I, O>>,
    /// See [`Entries::setup`].
    pub(super) setup: Vec<Op<I, O>>,
    /// For each process, the operations that definitely took effect, in order.
    pub(super) chains: Vec<Vec<u32>>,
    pub(super) optional_ops: Vec<OptionalOp>,
    /// The number of objects.
    pub(super) objects: usize,
    /// For each operation, its prerequisites in other chains.
    pub(super) after: Vec<Vec<After>>,
    /// For each write, the operations that read its value. They must be placed before the next write to
    /// the object. This is known only for registers with unique values.
    pub(super) readers: Vec<Vec<u32>>,
    /// For each object, the operations that read its initial value.
    pub(super) initial_readers: Vec<Vec<u32>>,
}

pub(super) type ProgramOf<M> = Program<<M as Model>::Input, <M as Model>::Output>;

/// An operation with its process and whether it definitely took effect.
#[derive(Clone, Debug)]
pub(super) struct Entry<I, O> {
    pub(super) process: Process,
    pub(super) certain: bool,
    pub(super) op: Op<I, O>,
}

/// The decoded operations of a history and the keys of its objects.
#[derive(Clone, Debug)]
pub(super) struct Entries<I, O> {
    pub(super) entries: Vec<Entry<I, O>>,
    /// The operations that set up the initial state. They precede all others.
    pub(super) setup: Vec<Op<I, O>>,
    pub(super) keys: Vec<Option<Value>>,
}

pub(super) type EntriesOf<M> = Entries<<M as Model>::Input, <M as Model>::Output>;

impl<I: Clone + Eq + Hash, O: Clone> Entries<I, O> {
    pub(super) fn new<M: Model<Input = I, Output = O>>(
        model: &M,
        history: &History,
    ) -> Result<Self, DecodeError> {
        let mut all = Entries { entries: Vec::new(), setup: Vec::new(), keys: Vec::new() };
        let mut object_of: HashMap<Option<Value>, u32, FastHash> = HashMap::default();
        for operation in history.operations() {
            let Some(Decoded { key, input, output }) = model.decode(&Recorded::new(&operation))? else {
                continue;
            };
            let read_only = model.is_read_only(&input, output.as_ref());
            let certain = operation.status() != OpStatus::Info;
            // An indeterminate read-only operation constrains nothing.
            if !certain && read_only {
                continue;
            }
            let object = *object_of.entry(key.clone()).or_insert_with(|| {
                all.keys.push(key);
                all.keys.len() as u32 - 1
            });
            let op = Op { call: operation.call, ret: operation.ret(), object, input, output, read_only };
            if is_setup(history, op.call) {
                all.setup.push(op);
            } else {
                all.entries.push(Entry { process: operation.process(), certain, op });
            }
        }
        Ok(all)
    }

    /// Splits the entries by object.
    pub(super) fn per_object(self) -> Vec<Self> {
        let mut parts: Vec<Self> = self
            .keys
            .into_iter()
            .map(|key| Entries { entries: Vec::new(), setup: Vec::new(), keys: vec![key] })
            .collect();
        for mut entry in self.entries {
            let object = std::mem::take(&mut entry.op.object);
            parts[object as usize].entries.push(entry);
        }
        for op in self.setup {
            parts[op.object as usize].setup.push(Op { object: 0, ..op });
        }
        parts
    }

    /// Returns the calls on each object, with their invocation and completion positions.
    pub(super) fn calls(&self) -> Vec<Vec<Call<I, O>>> {
        let mut calls: Vec<Vec<Call<I, O>>> = vec![Vec::new(); self.keys.len()];
        for op in self.setup.iter().chain(self.entries.iter().map(|entry| &entry.op)) {
            calls[op.object as usize].push(Call {
                call: op.call,
                ret: op.ret,
                input: op.input.clone(),
                output: op.output.clone(),
            });
        }
        calls
    }
}

impl<I: Clone + Eq + Hash, O: Clone> Program<I, O> {
    pub(super) fn new(all: &Entries<I, O>) -> Self {
        let mut program = Program {
            ops: Vec::with_capacity(all.entries.len()),
            setup: all.setup.clone(),
            chains: Vec::new(),
            optional_ops: Vec::new(),
            objects: all.keys.len(),
            after: Vec::new(),
            readers: Vec::new(),
            initial_readers: Vec::new(),
        };
        let mut chain_of: HashMap<Process, u32, FastHash> = HashMap::default();
        for (op, entry) in all.entries.iter().enumerate() {
            program.ops.push(entry.op.clone());
            let known = chain_of.get(&entry.process).copied();
            if entry.certain {
                let chain = known.unwrap_or_else(|| {
                    program.chains.push(Vec::new());
                    program.chains.len() as u32 - 1
                });
                chain_of.insert(entry.process, chain);
                program.chains[chain as usize].push(op as u32);
            } else {
                let after =
                    known.map(|chain| After { chain, count: program.chains[chain as usize].len() as u32 });
                program.optional_ops.push(OptionalOp { op: op as u32, after, same_before: None });
            }
        }
        program.after = vec![Vec::new(); program.ops.len()];
        program.readers = vec![Vec::new(); program.ops.len()];
        program.initial_readers = vec![Vec::new(); program.objects];
        program.link_identical_ops();
        program
    }

    fn link_identical_ops(&mut self) {
        let mut last: HashMap<(u32, &I, Option<After>), u32, FastHash> = HashMap::default();
        for at in 0..self.optional_ops.len() {
            let optional = self.optional_ops[at];
            let op = &self.ops[optional.op as usize];
            self.optional_ops[at].same_before =
                last.insert((op.object, &op.input, optional.after), at as u32);
        }
    }

    /// Builds a program with a known reads-from relation and forced orders. An indeterminate operation
    /// becomes its own chain if it took effect, and is dropped otherwise.
    pub(super) fn of_rows(all: &Entries<I, O>, rows: &Rows, forced: &Forced) -> Self {
        let mut program = Program::new(all);
        for optional in std::mem::take(&mut program.optional_ops) {
            if rows.all[optional.op as usize].certain {
                program.chains.push(vec![optional.op]);
                program.after[optional.op as usize].extend(optional.after);
            }
        }
        for (row, after) in rows.certain().zip(&forced.after) {
            program.after[row as usize].clone_from(after);
        }
        for row in rows.certain() {
            match rows.source(row) {
                Some(source) => program.readers[source as usize].push(row),
                None if rows.all[row as usize].reads_from == INITIAL_VALUE => {
                    program.initial_readers[rows.all[row as usize].object as usize].push(row);
                }
                None => {}
            }
        }
        program
    }

    /// Returns each operation's chain and index in that chain. Optional operations have chain
    /// `u32::MAX`.
    pub(super) fn positions(&self) -> Vec<(u32, u32)> {
        let mut positions = vec![(u32::MAX, 0); self.ops.len()];
        for (chain, ops) in self.chains.iter().enumerate() {
            for (number, &op) in ops.iter().enumerate() {
                positions[op as usize] = (chain as u32, number as u32);
            }
        }
        positions
    }
}
