//! Parses the requests of the workloads for register transactions, accounts, rows, ids and logs, and
//! defines their effect. Built-in clients only have to read and write keys atomically.

use std::collections::BTreeMap;

use checkers::Value;

use crate::client::Op;
use crate::workload::Capability;

/// The error of a transfer that would overdraw an account.
pub const INSUFFICIENT_FUNDS: &str = "insufficient funds";
/// The register that holds the last id.
pub const LAST_ID: &str = "id";

/// A parsed request. `docs/own/clients.md` specifies each one.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Action<'a> {
    /// Reads and writes registers. The keys of the steps are integers, unlike those of lists.
    Transact(&'a [Value]),
    /// Creates those of the accounts that do not exist, with these balances.
    Open(&'a [(Value, Value)]),
    /// Reads the balances of these accounts.
    Balances(&'a [(Value, Value)]),
    /// Moves money between two accounts.
    Transfer {
        /// The account to debit.
        from: &'a str,
        /// The account to credit.
        to: &'a str,
        /// The amount to move.
        amount: i64,
        /// Whether `from` may become negative.
        overdraft: bool,
    },
    /// Inserts a row into one of two tables if neither has a row for the key.
    Insert {
        /// The key that the rows compete for.
        key: i64,
        /// The table, 0 or 1.
        table: usize,
        /// The id of the row.
        id: i64,
    },
    /// Returns a new id.
    Generate,
    /// Adds a row with the largest value plus one.
    AddRow,
    /// Reads all rows.
    Rows,
    /// Appends a message to a log.
    Send {
        /// The log.
        key: &'a str,
        /// The message.
        message: i64,
    },
    /// Reads messages from a log.
    Poll {
        /// The log.
        key: &'a str,
        /// The smallest offset to return.
        from: i64,
    },
}

/// The result of applying an [`Action`] to its registers.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Effect {
    /// The new values of the registers that change.
    pub writes: BTreeMap<String, Value>,
    /// The value to record, or `None` to repeat the request.
    pub answer: Option<Value>,
}

/// Returns the register of a step, and the value if the step is a write.
fn step(step: &Value) -> Option<(String, Option<&Value>)> {
    let (f, key, value) = step.as_triple()?;
    let register = format!("t{}", key.as_int()?);
    match f.as_str()? {
        "r" => Some((register, None)),
        "w" if !value.is_nil() => Some((register, Some(value))),
        _ => None,
    }
}

fn row(table: usize, key: i64) -> String {
    format!("table{table}-{key}")
}

impl<'a> Action<'a> {
    /// Parses a request, or returns `None` if it is none of these.
    pub fn of(op: &'a Op) -> Option<Self> {
        let value = &op.value;
        let accounts = |fits: fn(&Value) -> bool| {
            let all = value.as_map().filter(|all| !all.is_empty())?;
            all.iter().all(|(name, balance)| name.as_str().is_some() && fits(balance)).then_some(all)
        };
        Some(match op.f.as_str() {
            "txn" => Action::Transact(
                value
                    .as_list()
                    .filter(|steps| !steps.is_empty() && steps.iter().all(|it| step(it).is_some()))?,
            ),
            "open" => Action::Open(accounts(|balance| balance.as_int().is_some())?),
            "read" if *value == "rows" => Action::Rows,
            "read" => Action::Balances(accounts(Value::is_nil)?),
            "transfer" => Action::Transfer {
                from: value["from"].as_str()?,
                to: value["to"].as_str()?,
                amount: value["amount"].as_int()?,
                overdraft: value["overdraft"].as_bool().unwrap_or(false),
            },
            "insert" => {
                let (key, ids) = value.as_pair()?;
                let (first, second) = ids.as_pair()?;
                let id = first.as_int().xor(second.as_int())?;
                Action::Insert { key: key.as_int()?, table: usize::from(first.is_nil()), id }
            }
            "generate" if value.is_nil() => Action::Generate,
            "add" if value.is_nil() => Action::AddRow,
            "send" => Action::Send { key: value["key"].as_str()?, message: value["message"].as_int()? },
            "poll" => Action::Poll { key: value["key"].as_str()?, from: value["from"].as_int()?.max(0) },
            _ => return None,
        })
    }

    /// Returns the capability that has this request.
    pub fn capability(&self) -> Capability {
        match self {
            Action::Transact(_) => Capability::RegisterTransactions,
            Action::Open(_) | Action::Balances(_) | Action::Transfer { .. } => Capability::Accounts,
            Action::Insert { .. } => Capability::ConditionalInserts,
            Action::Generate => Capability::Ids,
            Action::AddRow | Action::Rows => Capability::Rows,
            Action::Send { .. } | Action::Poll { .. } => Capability::Logs,
        }
    }

    /// Returns whether the request changes nothing.
    pub fn is_read_only(&self) -> bool {
        match self {
            Action::Transact(steps) => steps.iter().filter_map(step).all(|(_, write)| write.is_none()),
            other => matches!(other, Action::Balances(_) | Action::Rows | Action::Poll { .. }),
        }
    }

    /// Returns the distinct registers that the request may read or write. Rows and logs have none.
    pub fn registers(&self) -> Vec<String> {
        let mut names: Vec<String> = match *self {
            Action::Transact(steps) => steps.iter().filter_map(step).map(|(register, _)| register).collect(),
            Action::Open(all) | Action::Balances(all) => {
                all.iter().filter_map(|(name, _)| name.as_str()).map(str::to_owned).collect()
            }
            Action::Transfer { from, to, .. } => vec![from.to_owned(), to.to_owned()],
            Action::Insert { key, .. } => vec![row(0, key), row(1, key)],
            Action::Generate => vec![LAST_ID.to_owned()],
            Action::AddRow | Action::Rows | Action::Send { .. } | Action::Poll { .. } => Vec::new(),
        };
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Computes the effect. `read` returns the value that one of the [`registers`](Self::registers) had
    /// before, or nil.
    ///
    /// # Errors
    /// Returns the reason if the request must fail without any effect.
    pub fn apply(&self, read: &dyn Fn(&str) -> Value) -> Result<Effect, &'static str> {
        let mut effect = Effect::default();
        let current =
            |effect: &Effect, name: &str| effect.writes.get(name).cloned().unwrap_or_else(|| read(name));
        match *self {
            Action::Transact(steps) => {
                let mut done = Vec::new();
                for ((f, key, _), (name, write)) in steps.iter().filter_map(|it| it.as_triple().zip(step(it)))
                {
                    effect.writes.extend(write.map(|value| (name.clone(), value.clone())));
                    done.push(Value::list([f.clone(), key.clone(), current(&effect, &name)]));
                }
                effect.answer = Some(done.into());
            }
            Action::Open(all) => {
                let all = all
                    .iter()
                    .filter_map(|(name, balance)| Some((name.as_str()?.to_owned(), balance.clone())));
                effect.writes.extend(all.filter(|(name, _)| read(name).is_nil()));
            }
            Action::Balances(all) => {
                let found = all.iter().filter_map(|(name, _)| Some((name.clone(), read(name.as_str()?))));
                effect.answer = Some(Value::Map(found.collect()));
            }
            Action::Transfer { from, to, amount, overdraft } => {
                for (name, change) in [(from, amount.saturating_neg()), (to, amount)] {
                    let old = current(&effect, name).as_int().ok_or("the account does not exist")?;
                    let new = old.checked_add(change).ok_or("the balance is out of range")?;
                    if new < 0 && change < 0 && !overdraft {
                        return Err(INSUFFICIENT_FUNDS);
                    }
                    effect.writes.insert(name.to_owned(), new.into());
                }
            }
            Action::Insert { key, table, id } => {
                if self.registers().iter().any(|name| !read(name).is_nil()) {
                    return Err("conflict: the key already has a row");
                }
                effect.writes.insert(row(table, key), id.into());
            }
            Action::Generate => {
                let id = read(LAST_ID).as_int().unwrap_or(0).checked_add(1).ok_or("the ids are used up")?;
                effect.writes.insert(LAST_ID.to_owned(), id.into());
                effect.answer = Some(id.into());
            }
            Action::AddRow | Action::Rows | Action::Send { .. } | Action::Poll { .. } => {
                return Err("this store does not support the operation");
            }
        }
        Ok(effect)
    }
}

/// Returns a map with sorted keys, as a reader of the history would.
pub(crate) fn map<K: Into<Value>>(entries: impl IntoIterator<Item = (K, Value)>) -> Value {
    let sorted: BTreeMap<Value, Value> =
        entries.into_iter().map(|(key, value)| (key.into(), value)).collect();
    Value::Map(sorted.into_iter().collect())
}
