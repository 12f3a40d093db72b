//! Finds the answers of a register that may be wrong.
//!
//! A proof shows that some operations contradict each other, but not which of them is wrong. This module corrects
//! one answer at a time, near the first violation, and checks the history again. The suspects are the answers whose
//! correction explains the most of what follows. They never affect the verdict.

use super::explain::Answer;
use super::interned_register::InternedRegister;
use super::registers::Registers;
use super::rounds::{WhenHard, solve_all};
use crate::basics::budget::Budget;
use crate::basics::cold;
use crate::objects::fast_linearizability::register::{self, Action, RegisterOp};
use crate::objects::fast_linearizability::{NEVER, SpecialResult};

/// The number of answers after the first violation that help to tell the suspects apart.
const LOOKAHEAD: usize = 32;
/// The number of changes before the first violation that are tried.
const MAX_CHANGES: usize = 16;
/// The number of values whose reads are tried.
const MAX_VALUES: usize = 6;
/// The operations and search steps that all checks of one history may take together.
const MAX_WORK: u64 = 20_000_000;
/// The steps of one search, in addition to a few for each operation.
const SEARCH_STEPS: u64 = 20_000;
/// An explanation is dropped if it needs more than this many times the wrong answers of the best one.
const MAX_RATIO: usize = 3;

/// What the first violation of a register says about its operations.
pub(super) struct Suspects {
    /// The answers of which one is wrong, the likeliest first. Never empty.
    pub(super) wrong: Vec<RegisterOp>,
    /// If reads are blamed, the changes that would explain them all.
    pub(super) rivals: Vec<RegisterOp>,
    /// The other answers without which the violation would not show, the latest first.
    pub(super) witnesses: Vec<RegisterOp>,
    /// Whether the wrong answers are of reads, and would have been right earlier.
    pub(super) is_stale: bool,
}

/// A correction that gets past the first violation.
struct Correction {
    op: RegisterOp,
    /// The number of later answers that it explains.
    reach: usize,
    /// The number of answers that it calls wrong.
    cost: usize,
}

/// Checks variants of registers under one allowance. Its methods return `None` when that is used up.
pub(super) struct Inquiry<'a, 'h> {
    registers: &'a Registers<'h>,
    budget: &'a Budget<'a>,
    work: u64,
}

impl<'a, 'h> Inquiry<'a, 'h> {
    pub(super) fn new(registers: &'a Registers<'h>, budget: &'a Budget<'a>) -> Self {
        Inquiry { registers, budget, work: MAX_WORK }
    }

    /// Also returns `None` if `ops` are linearizable.
    pub(super) fn suspects(&mut self, ops: &[RegisterOp]) -> Option<Suspects> {
        let mut answers: Vec<u32> = ops.iter().map(|op| op.span.ret).filter(|ret| *ret != NEVER).collect();
        answers.sort_unstable();
        let first = self.reach(ops, &answers)?;
        let ends = &answers[first..answers.len().min(first + LOOKAHEAD + 1)];
        let (&end, &horizon) = ends.first().zip(ends.last())?;
        let ops = until(ops, horizon);

        let reads = self.of_reads(&ops, ends)?;
        let changes = self.of_changes(&ops, ends)?;
        let without_reads: Vec<RegisterOp> = ops.iter().copied().filter(|op| !is_read(op)).collect();
        // If the changes contradict each other only later, and none of them explains more, that is a second defect.
        let reach_of = |all: &[Correction]| all.iter().map(|it| it.reach).max();
        let explains_as_much = reach_of(&reads) >= reach_of(&changes);
        let judged_until = if explains_as_much { end } else { horizon };
        let blames_reads = !reads.is_empty() && self.holds(&without_reads, judged_until)?;
        let wrong = likeliest(if blames_reads || changes.is_empty() { &reads } else { &changes });
        let best = wrong.first()?;
        // One wrong change is as plausible as several wrong reads, or as a read that leaves more to explain.
        let is_rival = |it: &&Correction| it.reach > best.reach || it.reach == best.reach && best.cost > 1;
        let rivals = likeliest(&changes).into_iter().filter(|it| blames_reads && is_rival(it));
        let rivals: Vec<RegisterOp> = rivals.map(|it| it.op).collect();
        let wrong: Vec<RegisterOp> = wrong.iter().map(|it| it.op).collect();
        let mut witnesses: Vec<RegisterOp> = reads.iter().chain(&changes).map(|it| it.op).collect();
        witnesses.retain(|op| op.span.ret <= end && !wrong.contains(op));
        cold::sort_by_key(&mut witnesses, |op| end - op.span.ret);
        let mut is_stale = blames_reads;
        let changes_until_then = until(&without_reads, judged_until);
        for read in &wrong {
            is_stale = is_stale && self.was_right_earlier(&changes_until_then, *read)?;
        }
        Some(Suspects { wrong, rivals, witnesses, is_stale })
    }

    /// For each value that was read last, removes as few of its latest reads as possible. A node that returned a
    /// wrong value may return it again, so its later reads are removed too.
    fn of_reads(&mut self, ops: &[RegisterOp], ends: &[u32]) -> Option<Vec<Correction>> {
        let mut latest: Vec<RegisterOp> = ops.iter().copied().filter(is_read).collect();
        latest.retain(|op| op.span.ret <= ends[0]);
        cold::sort_by_key(&mut latest, |op| ends[0] - op.span.ret);
        let mut values: Vec<u64> = Vec::new();
        for read in &latest {
            if values.len() < MAX_VALUES && !values.contains(&read.value) {
                values.push(read.value);
            }
        }
        let mut found = Vec::new();
        for value in values {
            let has_value = |op: &RegisterOp| is_read(op) && op.value == value;
            let reads: Vec<RegisterOp> = latest.iter().copied().filter(has_value).collect();
            let without = |from: usize| -> Vec<RegisterOp> {
                let is_kept = |op: &RegisterOp| !has_value(op) || op.span.ret < reads[from].span.ret;
                ops.iter().copied().filter(is_kept).collect()
            };
            let from = bisect(reads.len(), &mut |from| Some(!self.holds(&without(from), ends[0])?))?;
            let Some(&op) = reads.get(from) else { continue };
            let rest = without(from);
            let reach = self.reach(&rest, ends)?;
            // A later write of the value explains the reads after it.
            let is_rewrite = |it: &&RegisterOp| !is_read(it) && it.value == value && it.span.call > ends[0];
            let rewritten = ops.iter().find(is_rewrite).map_or(NEVER, |write| write.span.call);
            let is_wrong =
                |it: &&RegisterOp| has_value(it) && (op.span.ret..rewritten).contains(&it.span.ret);
            found.push(Correction { op, reach, cost: ops.iter().filter(is_wrong).count() });
        }
        Some(found)
    }

    /// Tries each of the last changes as lost, and each cas as if it had not compared.
    fn of_changes(&mut self, ops: &[RegisterOp], ends: &[u32]) -> Option<Vec<Correction>> {
        let end = ends[0];
        let mut latest: Vec<RegisterOp> = ops.iter().copied().filter(|op| !is_read(op)).collect();
        latest.retain(|op| op.span.call < end && (op.act == Action::Cas || op.span.ret <= end));
        cold::sort_by_key(&mut latest, |op| {
            end - if op.span.ret <= end { op.span.ret } else { op.span.call }
        });
        let mut found = Vec::new();
        for &op in latest.iter().take(MAX_CHANGES) {
            let lost = (op.span.ret <= end).then_some(None);
            let blind = (op.act == Action::Cas).then_some(Some(RegisterOp { act: Action::Write, ..op }));
            let mut reach = 0;
            for corrected in lost.into_iter().chain(blind) {
                let correct = |other: &RegisterOp| if *other == op { corrected } else { Some(*other) };
                let changed: Vec<RegisterOp> = ops.iter().filter_map(correct).collect();
                if self.holds(&changed, end)? {
                    reach = reach.max(self.reach(&changed, ends)?);
                }
            }
            if reach > 0 {
                found.push(Correction { op, reach, cost: 1 });
            }
        }
        Some(found)
    }

    /// Returns whether the changes would allow the answer of `read` if it had begun before all of them.
    fn was_right_earlier(&mut self, changes: &[RegisterOp], read: RegisterOp) -> Option<bool> {
        // Position 0 must be free, because a position identifies an operation.
        let shift = |mut op: RegisterOp| {
            op.span.call += 1;
            op.span.ret = op.span.ret.saturating_add(1);
            op
        };
        let mut early = shift(read);
        early.span.call = 0;
        let ops: Vec<RegisterOp> = [early].into_iter().chain(changes.iter().copied().map(shift)).collect();
        self.holds(&ops, NEVER - 1)
    }

    /// Returns how many of the sorted `ends` have a linearizable history up to them.
    fn reach(&mut self, ops: &[RegisterOp], ends: &[u32]) -> Option<usize> {
        bisect(ends.len(), &mut |at| self.holds(ops, ends[at]))
    }

    /// Returns whether the history up to and including position `end` is linearizable.
    fn holds(&mut self, ops: &[RegisterOp], end: u32) -> Option<bool> {
        if self.budget.stop.is_some_and(|stop| stop().is_some()) {
            return None;
        }
        let ops = until(ops, end);
        self.work = self.work.checked_sub(ops.len() as u64)?;
        match register::check(&ops) {
            SpecialResult::Valid => Some(true),
            SpecialResult::Invalid(_) => Some(false),
            SpecialResult::NotMine(_) => self.search(&ops),
        }
    }

    fn search(&mut self, ops: &[RegisterOp]) -> Option<bool> {
        let max_steps = SEARCH_STEPS + 8 * ops.len() as u64;
        self.work = self.work.checked_sub(max_steps)?;
        let model = InternedRegister { registers: self.registers };
        let budget = Budget { max_steps, threads: 1, ..*self.budget };
        let calls = vec![InternedRegister::calls(ops)];
        match solve_all(&model, calls, &budget, WhenHard::KeepSearching).answers.pop()? {
            Answer::Linearizable => Some(true),
            Answer::NotLinearizable(_) => Some(false),
            Answer::Unknown { .. } => None,
        }
    }
}

/// Chooses the corrections that explain the most with the fewest wrong answers.
fn likeliest(all: &[Correction]) -> Vec<&Correction> {
    let reach = all.iter().map(|it| it.reach).max().unwrap_or(0);
    let mut best: Vec<&Correction> = all.iter().filter(|it| it.reach == reach).collect();
    // An operation without an answer is not known to have done anything.
    cold::sort_by_key(&mut best, |it| (it.cost, !it.op.span.answered()));
    let cost = best.first().map_or(0, |it| it.cost);
    best.retain(|it| it.cost <= cost * MAX_RATIO);
    best
}

pub(super) fn is_read(op: &RegisterOp) -> bool {
    op.act == Action::Read
}

/// Returns the operations as they were known at position `end`.
fn until(ops: &[RegisterOp], end: u32) -> Vec<RegisterOp> {
    let begun = ops.iter().copied().take_while(|op| op.span.call <= end);
    let known = |mut op: RegisterOp| {
        if op.span.ret > end {
            op.span.ret = NEVER;
        }
        (op.span.answered() || !is_read(&op)).then_some(op)
    };
    begun.filter_map(known).collect()
}

/// Returns the first index below `count` for which `is_before` is false, or else `count`.
fn bisect(count: usize, is_before: &mut dyn FnMut(usize) -> Option<bool>) -> Option<usize> {
    let (mut low, mut high) = (0, count);
    while low < high {
        let middle = low.midpoint(high);
        if is_before(middle)? { low = middle + 1 } else { high = middle }
    }
    Some(low)
}
