//! A compare-and-set register with unique written values.
//!
//! This is the *zones* test of Gibbons and Korach ("Testing shared memories", 1997, §4), extended to
//! compare-and-set and indeterminate operations.
//!
//! **Clusters and blocks.** A *cluster* is the writer of a value together with its reads. The register
//! holds each value for one interval, so a cluster is contiguous in any execution, with the writer
//! first. A cas from `a` to `b` puts the cluster of `b` directly after the cluster of `a`. Clusters
//! chained in this way form a *block*. The order within a block is fixed, except among reads of one
//! value, and is checked directly against real time.
//!
//! **Ordering blocks.** Let `f` be a block's first return and `s` its last invocation. Block X must
//! precede Y if and only if `f(X) < s(Y)`, and an execution exists if and only if this relation is
//! acyclic.
//!
//! If there is no cycle of two blocks, sorting by `min(f, s)` gives an execution. Proof: let X sort
//! before Y and assume `f(Y) < s(X)`. If X's minimum is `f(X)`, then `f(X) < s(Y)`, which is a cycle of
//! two. If it is `s(X)`, then `s(X) <= f(Y)`, which contradicts the assumption. It is therefore enough
//! to sort and compare each `f` with the largest earlier `s`. By the same argument, sorting by
//! `max(f, s)` also gives an execution.
//!
//! **Indeterminate operations.** An indeterminate write or cas is dropped if no read or effective cas
//! observed its value, since no execution needs it. Otherwise it took effect and has no return.
//!
//! **Failed cas.** A failed cas that counts as an observation ("the value was not `from`") only adds
//! constraints, so a history that is invalid without them stays invalid. A valid history is confirmed if
//! they all fit into one of the two executions above. Other cases may need the general search.

use super::id_table::IdTable;
use super::register_order::place_failed;
use super::register_proof as proof;
use super::{NEVER, Span, SpecialResult};

#[doc(hidden)]
pub use crate::compat::models::register::*;

/// The ID of a register's initial value.
pub const INITIAL: u64 = 0;

/// Marks a missing operation.
pub(super) const NONE: u32 = u32::MAX;

/// The kind of a register operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Observed `value`.
    Read,
    /// Writes `value`.
    Write,
    /// Observed `from` and writes `value`.
    Cas,
    /// Observed a value other than `from`.
    FailedCas,
}

/// An operation on a register. Equal values have equal IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegisterOp {
    /// The invocation and completion positions.
    pub span: Span,
    /// The kind of operation.
    pub act: Action,
    /// The ID of the value read or written.
    pub value: u64,
    /// The ID of the value that a cas expected.
    pub from: u64,
}

impl RegisterOp {
    /// Returns whether the operation changes the register if it takes effect.
    pub(super) fn writes(&self) -> bool {
        match self.act {
            Action::Write => true,
            Action::Cas => self.from != self.value,
            Action::Read | Action::FailedCas => false,
        }
    }

    /// Returns the value that a completed read-only operation observed.
    pub(super) fn reads(&self) -> Option<u64> {
        match self.act {
            Action::Read | Action::Cas if self.span.answered() && !self.writes() => Some(self.value),
            _ => None,
        }
    }
}

/// A value's writer and a summary of its reads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cluster {
    /// [`NONE`] for the initial value.
    pub(super) writer: u32,
    /// The cas that took effect and replaced it, or [`NONE`].
    pub(super) next: u32,
    /// The first return among its reads, or [`NEVER`].
    pub(super) first_ret: u32,
    /// The last invocation among its reads, or 0, which adds no constraint.
    pub(super) last_call: u32,
    /// Whether the register definitely held the value.
    pub(super) used: bool,
}

/// A chain of clusters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Block {
    /// Its first return.
    pub(super) f: u32,
    /// Its last invocation.
    pub(super) s: u32,
    /// Its first cluster.
    pub(super) head: u32,
}

/// The clusters of a history. Cluster 0 is the initial value.
pub(super) struct Clusters<'o> {
    pub(super) ops: &'o [RegisterOp],
    pub(super) all: Vec<Cluster>,
    ids: IdTable,
}

/// Checks whether the operations on one register are linearizable. `ops` must be in invocation order.
///
/// Declines if a value is written twice or the initial value is written, even by an indeterminate
/// operation. Also declines if a failed cas can be neither placed nor refuted.
pub fn check(ops: &[RegisterOp]) -> SpecialResult {
    match decide(ops) {
        Ok(()) => SpecialResult::Valid,
        Err(answer) => answer,
    }
}

/// Like [`check`], but returns a valid order as indices into `ops`. The order omits failed cas
/// operations and unobserved indeterminate ones.
pub fn explain(ops: &[RegisterOp]) -> Result<Vec<u32>, SpecialResult> {
    decide(ops)?;
    let clusters = Clusters::of(ops)?;
    let blocks = clusters.blocks()?;
    Ok(clusters.order(&blocks, |block| block.f.min(block.s)))
}

fn decide(ops: &[RegisterOp]) -> Result<(), SpecialResult> {
    let clusters = Clusters::of(ops)?;
    let blocks = clusters.blocks()?;
    clusters.compare(&blocks)?;
    if ops.iter().any(|op| op.act == Action::FailedCas) {
        return place_failed(&clusters, &blocks);
    }
    Ok(())
}

impl<'o> Clusters<'o> {
    fn of(ops: &'o [RegisterOp]) -> Result<Self, SpecialResult> {
        let first = Cluster { writer: NONE, next: NONE, first_ret: NEVER, last_call: 0, used: true };
        let mut ids = IdTable::of(ops.iter().filter(|op| op.writes()).map(|op| op.value));
        let mut all = Vec::with_capacity(ops.len() / 2 + 1);
        all.push(first);
        for (at, op) in ops.iter().enumerate().filter(|(_, op)| op.writes()) {
            if op.value == INITIAL {
                return Err(SpecialResult::NotMine("the initial value is written again"));
            }
            if !ids.add(op.value, all.len() as u32) {
                return Err(SpecialResult::NotMine("a value is written twice"));
            }
            all.push(Cluster { writer: at as u32, used: op.span.answered(), ..first });
        }
        let mut clusters = Clusters { ops, all, ids };
        clusters.add_reads()?;
        clusters.link()?;
        Ok(clusters)
    }

    pub(super) fn cluster_of(&self, value: u64) -> Option<u32> {
        if value == INITIAL { Some(0) } else { self.ids.get(value) }
    }

    fn add_reads(&mut self) -> Result<(), SpecialResult> {
        for (at, op) in self.ops.iter().enumerate() {
            let Some(value) = op.reads() else { continue };
            let Some(cluster) = self.cluster_of(value) else {
                return Err(SpecialResult::Invalid(proof::unwritten_value(self, at as u32)));
            };
            let cluster = &mut self.all[cluster as usize];
            cluster.used = true;
            cluster.first_ret = cluster.first_ret.min(op.span.ret);
            cluster.last_call = cluster.last_call.max(op.span.call);
        }
        Ok(())
    }

    /// Links each effective cas to the cluster of the value that it replaced, and marks that cluster as
    /// used.
    fn link(&mut self) -> Result<(), SpecialResult> {
        let is_cas = |op: &RegisterOp| op.act == Action::Cas && op.writes();
        if !self.ops.iter().any(is_cas) {
            return Ok(());
        }
        for start in 1..self.all.len() {
            let mut at = start;
            // Walk back through the chain, linking each cluster that becomes used.
            while self.all[at].used {
                let writer = self.all[at].writer;
                let op = &self.ops[writer as usize];
                if !is_cas(op) {
                    break;
                }
                let Some(before) = self.cluster_of(op.from) else {
                    return Err(SpecialResult::Invalid(proof::unwritten_value(self, writer)));
                };
                let before = before as usize;
                if self.all[before].next == writer {
                    break;
                }
                if self.all[before].next != NONE {
                    return Err(SpecialResult::Invalid(proof::lost_update(
                        self,
                        self.all[before].next,
                        writer,
                    )));
                }
                self.all[before].next = writer;
                if self.all[before].used {
                    break;
                }
                self.all[before].used = true;
                at = before;
            }
        }
        Ok(())
    }

    /// Returns the cluster that directly follows `cluster`.
    pub(super) fn next(&self, cluster: u32) -> Option<u32> {
        let next = self.all[cluster as usize].next;
        (next != NONE).then(|| self.ids.get(self.ops[next as usize].value)).flatten()
    }

    /// Returns whether a cas wrote the cluster's value.
    pub(super) fn is_linked(&self, cluster: u32) -> bool {
        let writer = self.all[cluster as usize].writer;
        writer != NONE && self.ops[writer as usize].act == Action::Cas
    }

    /// Builds the blocks and checks the order within each.
    fn blocks(&self) -> Result<Vec<Block>, SpecialResult> {
        let mut blocks = Vec::with_capacity(self.all.len());
        let mut seen = 0;
        for head in 0..self.all.len() as u32 {
            if !self.all[head as usize].used || self.is_linked(head) {
                continue;
            }
            // The initial value precedes every return.
            let mut block = Block { f: if head == 0 { 0 } else { NEVER }, s: 0, head };
            let mut next = Some(head);
            while let Some(at) = next {
                seen += 1;
                let cluster = &self.all[at as usize];
                if cluster.writer != NONE {
                    let span = self.ops[cluster.writer as usize].span;
                    if span.ret < block.s {
                        return Err(SpecialResult::Invalid(proof::block(self, head, at)));
                    }
                    block.f = block.f.min(span.ret);
                    block.s = block.s.max(span.call);
                }
                if cluster.first_ret < block.s {
                    return Err(SpecialResult::Invalid(proof::block(self, head, at)));
                }
                block.f = block.f.min(cluster.first_ret);
                block.s = block.s.max(cluster.last_call);
                next = self.next(at);
            }
            blocks.push(block);
        }
        if seen < self.all.iter().filter(|cluster| cluster.used).count() {
            return Err(SpecialResult::Invalid(proof::cas_cycle(self, &blocks)));
        }
        Ok(blocks)
    }

    /// Checks that no two blocks must each precede the other.
    fn compare(&self, blocks: &[Block]) -> Result<(), SpecialResult> {
        let mut latest: Option<&Block> = None;
        for at in sorted(blocks, |block| block.f.min(block.s)) {
            let block = &blocks[at as usize];
            if let Some(latest) = latest
                && block.f < latest.s
            {
                return Err(SpecialResult::Invalid(proof::two_blocks(self, latest, block)));
            }
            if latest.is_none_or(|latest| latest.s < block.s) {
                latest = Some(block);
            }
        }
        Ok(())
    }

    /// Returns all operations, with the blocks sorted by `key`.
    pub(super) fn order(&self, blocks: &[Block], key: impl Fn(&Block) -> u32) -> Vec<u32> {
        // Group the reads by cluster with a counting sort.
        let mut begin = vec![0_u32; self.all.len() + 1];
        let reads = || {
            let all = self.ops.iter().enumerate();
            all.filter_map(|(at, op)| Some((at as u32, self.cluster_of(op.reads()?)? as usize)))
        };
        for (_, cluster) in reads() {
            begin[cluster + 1] += 1;
        }
        for cluster in 0..self.all.len() {
            begin[cluster + 1] += begin[cluster];
        }
        let mut sorted_reads = vec![0; begin.last().copied().unwrap_or(0) as usize];
        let mut fill = begin.clone();
        for (read, cluster) in reads() {
            sorted_reads[fill[cluster] as usize] = read;
            fill[cluster] += 1;
        }
        let mut order = Vec::with_capacity(self.ops.len());
        for block in sorted(blocks, key) {
            let mut next = Some(blocks[block as usize].head);
            while let Some(at) = next {
                let writer = self.all[at as usize].writer;
                if writer != NONE {
                    order.push(writer);
                }
                let reads = begin[at as usize] as usize..begin[at as usize + 1] as usize;
                order.extend_from_slice(&sorted_reads[reads]);
                next = self.next(at);
            }
        }
        order
    }
}

/// Returns the block indices sorted by `key`.
fn sorted(blocks: &[Block], key: impl Fn(&Block) -> u32) -> impl Iterator<Item = u32> {
    let keyed = blocks.iter().enumerate();
    let mut keys: Vec<u64> = keyed.map(|(at, block)| u64::from(key(block)) << 32 | at as u64).collect();
    // The initial value's block comes first regardless of its key.
    if let Some(first) = keys.first_mut()
        && blocks[0].head == 0
    {
        *first = 0;
    }
    keys.sort_unstable();
    keys.into_iter().map(|key| key as u32)
}
