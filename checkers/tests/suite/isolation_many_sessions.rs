//! Tests histories with many short sessions against a direct implementation of the definitions, which
//! saturates bit matrices.

use checkers::transactions::history::Holds;
use checkers::transactions::isolation::{Isolation, Level};
use checkers::{Budget, Checker, OpStatus, Verdict};

use crate::isolation_text::{Op, Txn, history};
use crate::simulate::Random;

/// For each transaction, a bit set of its predecessors.
type Table = Vec<Vec<u64>>;

fn bit(table: &Table, before: usize, after: usize) -> bool {
    table[after][before / 64] >> (before % 64) & 1 == 1
}

fn put(table: &mut Table, before: usize, after: usize) -> bool {
    let new = !bit(table, before, after);
    table[after][before / 64] |= 1 << (before % 64);
    new
}

fn closed(mut table: Table) -> Table {
    for middle in 0..table.len() {
        let row = table[middle].clone();
        for after in 0..table.len() {
            if bit(&table, middle, after) {
                table[after].iter_mut().zip(&row).for_each(|(a, b)| *a |= b);
            }
        }
    }
    table
}

fn acyclic(closed: &Table) -> bool {
    (0..closed.len()).all(|at| !bit(closed, at, at))
}

/// The committed transactions with their sessions and reads. A read from `None` returned the initial
/// state.
struct Execution {
    count: usize,
    session: Vec<usize>,
    writes: Vec<Vec<u64>>,
    reads: Vec<Vec<(u64, Option<usize>)>>,
    sessions: Table,
    causes: Table,
}

impl Execution {
    fn new(txns: &[Txn]) -> Self {
        let writes = |txn: &Txn| -> Vec<(u64, i64)> {
            let written = |op: &Op| match op {
                Op::W(key, value) => Some((*key, *value)),
                Op::R(..) => None,
            };
            txn.ops.iter().filter_map(written).collect()
        };
        let read = |txn: &Txn, value: i64| {
            txn.status == OpStatus::Ok
                && txn.ops.iter().any(|op| matches!(op, Op::R(_, seen) if seen.contains(&value)))
        };
        // The reads of an indeterminate transaction are unknown, so it matters only if it was read from.
        let happened = |txn: &&Txn| match txn.status {
            OpStatus::Ok => true,
            OpStatus::Info => {
                writes(txn).iter().any(|(_, value)| txns.iter().any(|other| read(other, *value)))
            }
            OpStatus::Fail => false,
        };
        let txns: Vec<&Txn> = txns.iter().filter(happened).collect();
        let count = txns.len();
        let words = count.div_ceil(64);
        let mut sessions: Table = vec![vec![0; words]; count];
        for (at, txn) in txns.iter().enumerate() {
            for (other, before) in txns.iter().enumerate() {
                if before.session == txn.session && before.call < txn.call {
                    put(&mut sessions, other, at);
                }
            }
        }
        let from = |value: i64| txns.iter().position(|txn| writes(txn).iter().any(|(_, v)| *v == value));
        let reads: Vec<Vec<(u64, Option<usize>)>> = txns
            .iter()
            .map(|txn| {
                let seen = |op: &Op| match op {
                    Op::R(key, seen) if txn.status == OpStatus::Ok => {
                        Some((*key, seen.first().map(|v| from(*v).unwrap())))
                    }
                    _ => None,
                };
                txn.ops.iter().filter_map(seen).collect()
            })
            .collect();
        let mut causes = sessions.clone();
        for (at, reads) in reads.iter().enumerate() {
            for (_, from) in reads {
                from.iter().for_each(|from| {
                    put(&mut causes, *from, at);
                });
            }
        }
        Execution {
            count,
            session: txns.iter().map(|txn| txn.session).collect(),
            writes: txns.iter().map(|txn| writes(txn).into_iter().map(|(key, _)| key).collect()).collect(),
            reads,
            sessions,
            causes: closed(causes),
        }
    }

    /// Returns the forced pairs: every writer of a key that precedes a reader also precedes the writer
    /// that was read. Returns `None` if a writer would have to precede the initial state.
    fn forced(&self, before: &Table, readers: &[usize]) -> Option<Vec<(usize, usize)>> {
        let mut pairs = Vec::new();
        for t3 in readers {
            for (key, t1) in &self.reads[*t3] {
                for t2 in (0..self.count).filter(|t2| t2 != t3 && Some(*t2) != *t1) {
                    if bit(before, t2, *t3) && self.writes[t2].contains(key) {
                        pairs.push((t2, (*t1)?));
                    }
                }
            }
        }
        Some(pairs)
    }

    fn holds(&self, level: Level) -> bool {
        let all_txns: Vec<usize> = (0..self.count).collect();
        let own = |session: usize| -> Vec<usize> {
            all_txns.iter().copied().filter(|at| self.session[*at] == session).collect()
        };
        match level {
            Level::WeakCausal => {
                acyclic(&self.causes)
                    && self
                        .forced(&self.causes, &all_txns)
                        .is_some_and(|pairs| pairs.iter().all(|(t2, t1)| !bit(&self.causes, *t1, *t2)))
            }
            Level::Causal => {
                let Some(pairs) = self.forced(&self.causes, &all_txns) else { return false };
                let mut all = self.causes.clone();
                pairs.into_iter().for_each(|(t2, t1)| {
                    put(&mut all, t2, t1);
                });
                acyclic(&closed(all))
            }
            _ => {
                let mut sessions = self.session.clone();
                sessions.sort_unstable();
                sessions.dedup();
                sessions.into_iter().all(|session| self.session_holds(level, &own(session)))
            }
        }
    }

    /// Returns whether the session's `hb` relation (Bouajjani et al.) is acyclic. PRAM starts from fewer
    /// edges.
    fn session_holds(&self, level: Level, own: &[usize]) -> bool {
        let mut before = match level {
            Level::CausalMemory => self.causes.clone(),
            _ => {
                let mut sessions = self.sessions.clone();
                for at in own {
                    for (_, from) in &self.reads[*at] {
                        from.iter().for_each(|from| {
                            put(&mut sessions, *from, *at);
                        });
                    }
                }
                closed(sessions)
            }
        };
        loop {
            if !acyclic(&before) {
                return false;
            }
            let Some(pairs) = self.forced(&before, own) else { return false };
            let mut more = false;
            for (t2, t1) in pairs {
                more |= put(&mut before, t2, t1);
            }
            if !more {
                return true;
            }
            before = closed(before);
        }
    }
}

/// Simulates concurrent sessions on a few replicas that exchange whole transactions in causal order.
/// `wrong` is the rate of injected bugs per thousand.
fn replicas(random: &mut Random, sessions: usize, txns: usize, keys: u64, wrong: u64) -> Vec<Txn> {
    let count = 1 + random.below(3) as usize;
    // The values and applied transactions of each replica.
    let mut held: Vec<std::collections::BTreeMap<u64, (i64, usize)>> = vec![Default::default(); count];
    let mut has: Vec<Vec<usize>> = vec![Vec::new(); count];
    let mut all: Vec<(Txn, Vec<(u64, i64)>)> = Vec::new();
    let mut names: Vec<(usize, usize)> = (0..sessions).map(|at| (at, at % count)).collect();
    let mut next = sessions;
    let per_session = 1 + random.below(4);
    let mut value = 0;
    while all.len() < txns {
        if random.below(3) == 0 {
            // One replica pulls from another. The global commit order resolves conflicts.
            let (to, from) = (random.below(count as u64) as usize, random.below(count as u64) as usize);
            let mut news: Vec<usize> = has[from].iter().copied().filter(|at| !has[to].contains(at)).collect();
            if random.below(1000) < wrong {
                news.truncate(1);
                news.reverse();
            }
            for at in news {
                has[to].push(at);
                for (key, value) in &all[at].1 {
                    let entry = held[to].entry(*key).or_insert((*value, at));
                    if entry.1 < at {
                        *entry = (*value, at);
                    }
                }
            }
            continue;
        }
        let at = random.below(names.len() as u64) as usize;
        let (session, replica) = names[at];
        let mut ops = Vec::new();
        let mut written = Vec::new();
        for key in 0..keys {
            match random.below(4) {
                0 => {
                    let seen = held[replica].get(&key).map(|(value, _)| *value);
                    let old = random.below(1000) < wrong;
                    let seen = if old { None } else { seen };
                    ops.push(Op::R(key, seen.into_iter().collect()));
                }
                1 => {
                    value += 1;
                    written.push((key, value));
                }
                _ => {}
            }
        }
        if ops.is_empty() && written.is_empty() {
            continue;
        }
        ops.extend(written.iter().map(|(key, value)| Op::W(*key, *value)));
        let status = match random.below(40) {
            0 => OpStatus::Fail,
            1 | 2 => OpStatus::Info,
            _ => OpStatus::Ok,
        };
        let number = all.len();
        if status != OpStatus::Fail {
            has[replica].push(number);
            for (key, value) in &written {
                held[replica].insert(*key, (*value, number));
            }
        }
        let txn = Txn { session, status, ops, call: 2 * number, ret: 2 * number + 1 };
        all.push((txn, written));
        if status == OpStatus::Info || random.below(per_session) == 0 {
            names[at] = (next, next % count);
            next += 1;
        }
    }
    all.into_iter().map(|(txn, _)| txn).collect()
}

fn cases() -> u64 {
    if std::env::var_os("STORMGLASS_NIGHTLY").is_some() { 4_000 } else { 150 }
}

const LEVELS: [Level; 4] = [Level::Pram, Level::WeakCausal, Level::CausalMemory, Level::Causal];

#[test]
fn many_sessions_agree_with_bit_matrix_oracle() {
    let mut seen = [[0u64; 2]; LEVELS.len()];
    for seed in 0..cases() {
        let mut random = Random(seed);
        let sessions = [3, 10, 40, 90][seed as usize % 4];
        let keys = 1 + random.below(4);
        let wrong = [0, 0, 2, 20][random.below(4) as usize];
        let txns = replicas(&mut random, sessions, 40 + 20 * (seed as usize % 8), keys, wrong);
        let execution = Execution::new(&txns);
        let history = history(&txns, Holds::Registers);
        for (at, level) in LEVELS.into_iter().enumerate() {
            let result = Isolation::new(level, Holds::Registers).check(&history, &Budget::default());
            let expected = execution.holds(level);
            let found = if expected { Verdict::Valid } else { Verdict::Invalid };
            assert_eq!(
                result.verdict, found,
                "seed {seed}, {level:?}: {} {:#?}",
                result.reason, result.evidence
            );
            seen[at][usize::from(expected)] += 1;
        }
    }
    for (level, [broken, kept]) in LEVELS.iter().zip(&seen) {
        let few = cases() / 20;
        assert!(*broken > few && *kept > few, "{level:?}: {broken} invalid, {kept} valid");
    }
}

/// Checks 30,000 sessions with one concurrent append each, and 100,000 sessions with two transactions
/// each, in a tenth of the default memory budget.
#[test]
fn many_sessions_fit_in_a_small_budget() {
    let budget = Budget { max_bytes: 200 << 20, max_steps: 100_000_000, ..Budget::default() };
    let mut txns: Vec<Txn> = (0..30_000)
        .map(|at| Txn {
            session: at,
            status: OpStatus::Ok,
            ops: vec![Op::W(1, at as i64)],
            call: at,
            ret: at + 30_000,
        })
        .collect();
    for reader in 0..3 {
        let (session, call) = (30_000 + reader, 60_000 + 2 * reader);
        let ops = vec![Op::R(1, (0..30_000).collect())];
        txns.push(Txn { session, status: OpStatus::Ok, ops, call, ret: call + 1 });
    }
    let one_list = history(&txns, Holds::Lists);
    let sessions = 100_000;
    let twice = (0..2 * sessions).map(|at| {
        let (session, second) = (at % sessions, at / sessions);
        let key = (session / 8) as u64;
        let ops = match second {
            0 => vec![Op::W(key, session as i64 + 1)],
            _ => vec![Op::R(key, vec![(session / 8 * 8) as i64 + 1])],
        };
        // All sessions write concurrently. Then each reads its key's last write, made by the first of
        // the eight sessions that share the key.
        let call = 2 * sessions * second + if second == 0 { sessions - 1 - session } else { session };
        Txn { session, status: OpStatus::Ok, ops, call, ret: call + sessions }
    });
    let many_sessions = history(&twice.collect::<Vec<_>>(), Holds::Registers);
    for level in Level::all().filter(|level| level.is_polynomial()) {
        for (what, history, holds) in
            [("one list", &one_list, Holds::Lists), ("two each", &many_sessions, Holds::Registers)]
        {
            let result = Isolation::new(level, holds).check(history, &budget);
            assert_eq!(result.verdict, Verdict::Valid, "{what}, {level:?}: {}", result.reason);
        }
    }
}
