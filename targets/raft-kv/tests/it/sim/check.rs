//! Checks Raft's safety properties (figure 3) and the guarantees visible to clients.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use raft_kv::api::RoleName;
use raft_kv::core::{Durable, Persist, Raft};
use raft_kv::machine::Value;
use raft_kv::types::{Entry, Index, NodeId, Term};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Invariant {
    ElectionSafety,
    LogMatching,
    LeaderCompleteness,
    StateMachineSafety,
    StaleRead,
    LostWrite,
    Duplicate,
    Liveness,
}

impl Invariant {
    /// Returns whether clients can observe a violation of this invariant.
    pub fn is_visible(self) -> bool {
        matches!(self, Invariant::StaleRead | Invariant::LostWrite | Invariant::Duplicate)
    }
}

#[derive(Debug)]
pub struct Violation {
    pub invariant: Invariant,
    pub message: String,
}

pub fn violation<T>(invariant: Invariant, message: String) -> Result<T, Violation> {
    Err(Violation { invariant, message })
}

/// Checks the internal state of the servers.
#[derive(Default)]
pub struct ServerChecker {
    leaders: BTreeMap<Term, NodeId>,
    /// Every entry ever written, with the term of its predecessor. By induction, two logs that share an
    /// entry share all earlier entries.
    entries: HashMap<(Index, Term), (Entry, Option<Term>)>,
    /// Each applied entry, with the highest term in the cluster at that time.
    applied: BTreeMap<Index, (Entry, Term)>,
    highest_term: Term,
}

impl ServerChecker {
    /// Checks election safety and leader completeness.
    pub fn leads(&mut self, id: NodeId, raft: &Raft) -> Result<(), Violation> {
        let term = raft.term();
        self.highest_term = self.highest_term.max(term);
        if raft.role_name() != RoleName::Leader {
            return Ok(());
        }
        match self.leaders.insert(term, id) {
            Some(other) if other == id => return Ok(()),
            Some(other) => {
                let message = format!("{other} and {id} both lead term {term}");
                return violation(Invariant::ElectionSafety, message);
            }
            None => {}
        }
        for (index, (entry, commit_term)) in &self.applied {
            let has = raft.log().term(*index);
            if *commit_term < term && *index > raft.log().base().0 && has != Some(entry.term) {
                let message = format!(
                    "{id} leads term {term} without entry {index} of term {}, committed in {commit_term}",
                    entry.term
                );
                return violation(Invariant::LeaderCompleteness, message);
            }
        }
        Ok(())
    }

    /// Checks log matching before `ops` are written to `disk`.
    pub fn writes(&mut self, id: NodeId, disk: &Durable, ops: &[Persist]) -> Result<(), Violation> {
        // The terms that `ops` have written so far. Other indexes come from `disk`.
        let mut placed: BTreeMap<Index, Term> = BTreeMap::new();
        for op in ops {
            let entries = match op {
                Persist::HardState(_) => continue,
                Persist::Snapshot { base, tail, .. } => {
                    placed = tail.iter().map(|e| (e.index, e.term)).collect();
                    placed.insert(base.0, base.1);
                    continue;
                }
                Persist::Entries(entries) => entries,
            };
            for entry in entries {
                let before = entry.index - 1;
                let before = placed.get(&before).copied().or_else(|| disk.log.term(before));
                placed.insert(entry.index, entry.term);
                let key = (entry.index, entry.term);
                let known = self.entries.entry(key).or_insert((entry.clone(), before));
                if known.0 != *entry || known.1 != before {
                    let message = format!("{id} writes {entry:?} after {before:?}, but {known:?}");
                    return violation(Invariant::LogMatching, message);
                }
            }
        }
        Ok(())
    }

    /// Checks state machine safety.
    pub fn applies(&mut self, id: NodeId, entries: &[Entry]) -> Result<(), Violation> {
        for entry in entries {
            let highest = self.highest_term;
            let known = self.applied.entry(entry.index).or_insert((entry.clone(), highest));
            if known.0 != *entry {
                let message = format!("{id} applies {entry:?}, another applied {:?}", known.0);
                return violation(Invariant::StateMachineSafety, message);
            }
        }
        Ok(())
    }
}

/// Checks client results on lists of unique numbers.
#[derive(Default)]
pub struct ClientChecker {
    /// The longest list of each key that a finished read has returned.
    seen: BTreeMap<String, Vec<i64>>,
    /// Appends that were acknowledged.
    acked: BTreeMap<String, BTreeSet<i64>>,
}

/// The minimum that a read must return, given the operations that finished before it began.
pub struct ReadBound {
    key: String,
    length: usize,
    acked: BTreeSet<i64>,
}

impl ClientChecker {
    pub fn appended(&mut self, key: &str, value: i64) {
        self.acked.entry(key.to_owned()).or_default().insert(value);
    }

    pub fn read_bound(&self, key: &str) -> ReadBound {
        ReadBound {
            key: key.to_owned(),
            length: self.seen.get(key).map_or(0, Vec::len),
            acked: self.acked.get(key).cloned().unwrap_or_default(),
        }
    }

    /// Checks a completed read.
    pub fn read(&mut self, read_bound: &ReadBound, value: &Value) -> Result<(), Violation> {
        let list = numbers(value);
        let key = &read_bound.key;
        let distinct: BTreeSet<i64> = list.iter().copied().collect();
        if distinct.len() < list.len() {
            return violation(Invariant::Duplicate, format!("{key}: {list:?}"));
        }
        let seen = self.seen.entry(key.clone()).or_default();
        let shared = seen.len().min(list.len());
        if seen[..shared] != list[..shared] {
            let message = format!("{key}: {list:?} contradicts {seen:?}");
            return violation(Invariant::LostWrite, message);
        }
        if let Some(lost) = read_bound.acked.iter().find(|v| !distinct.contains(v)) {
            // The write may be lost or merely invisible to this read. Both are violations.
            let message = format!("{key}: acknowledged {lost} is not in {list:?}");
            return violation(Invariant::StaleRead, message);
        }
        if list.len() < read_bound.length {
            let message = format!("{key}: {list:?} after {seen:?}");
            return violation(Invariant::StaleRead, message);
        }
        if list.len() > seen.len() {
            *seen = list;
        }
        Ok(())
    }
}

fn numbers(value: &Value) -> Vec<i64> {
    let number = |item: &Value| match item {
        Value::Int(n) => *n,
        other => panic!("{other:?} in a list of numbers"),
    };
    match value {
        Value::Nil => Vec::new(),
        Value::List(items) => items.iter().map(number).collect(),
        other => panic!("{other:?} is not a list"),
    }
}
