//! Parses the requests of the workloads for register transactions, accounts, rows, ids and logs, and
//! defines their effect and the shape of their answers. Built-in clients only have to read and write keys atomically.

use std::collections::BTreeMap;

use checkers::Value;

use crate::capability::Capability;
use crate::client::Op;

/// The error of a transfer that would overdraw an account.
pub const INSUFFICIENT_FUNDS: &str = "insufficient funds";
/// The error of an insert that finds a row.
#[doc(hidden)]
pub const ROW_EXISTS: &str = "conflict: the key already has a row";
/// The register that holds the last id.
pub const LAST_ID: &str = "id";

/// A parsed request. `targets/helpers/README.md` specifies each one.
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
                    return Err(ROW_EXISTS);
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

    /// Returns the value to record for a client program's `answer` to this request, which is that of `op`. A checker
    /// must not blame the system for an answer of the wrong shape, so the error describes a valid one.
    pub(crate) fn recorded(self, op: &Op, answer: Option<&Value>) -> Result<Value, &'static str> {
        let is_number = |value: &Value| matches!(value, Value::Nil | Value::Int(_));
        let is_offset = |value: &Value| value.as_int().is_some_and(|offset| (0..i64::MAX).contains(&offset));
        match self {
            Action::Transact(steps) => {
                let reads = steps.iter().filter_map(Value::as_triple).any(|(f, ..)| *f == "r");
                if !reads && answer.is_none_or(Value::is_nil) {
                    return Ok(op.value.clone());
                }
                let completes = |(asked, done): (&Value, &Value)| match (asked.as_triple(), done.as_triple())
                {
                    (Some((f, key, _)), Some((same_f, same_key, found))) if *f == "r" => {
                        (f, key) == (same_f, same_key) && is_number(found)
                    }
                    _ => asked == done,
                };
                let fits =
                    |done: &[Value]| done.len() == steps.len() && steps.iter().zip(done).all(completes);
                let expected =
                    "every step of the request in order, with an integer or null as the result of each read";
                require(answer, |done| done.as_list().is_some_and(fits), expected)
            }
            Action::Balances(accounts) => {
                let fits = |found: &Value| {
                    let has =
                        |name: &Value| name.as_str().and_then(|name| found.get(name)).is_some_and(is_number);
                    found.as_map().is_some_and(|all| all.len() == accounts.len())
                        && accounts.iter().all(|(name, _)| has(name))
                };
                require(
                    answer,
                    fits,
                    "the accounts of the request, each with an integer, or null if it does not exist",
                )
            }
            Action::Generate => {
                // A number with a fraction may have been rounded.
                let is_id = |id: &Value| matches!(id, Value::Int(_) | Value::Str(_));
                require(
                    answer,
                    |id| is_id(id) || is_list_of(id, is_id),
                    "an integer, a string or a list of them",
                )
            }
            Action::AddRow => {
                let value = answer.and_then(|row| row.as_int().or(row["val"].as_int()));
                value.map(Value::Int).ok_or("the value of the new row, an integer")
            }
            Action::Rows => answer
                .and_then(|rows| sorted_rows(rows.as_list()?))
                .ok_or(r#"a list of integers, or of {"val": integer, "sts": integer or decimal string}"#),
            Action::Send { .. } if answer.is_none_or(lacks_offset) => Ok(Value::Nil),
            Action::Send { .. } => require(
                answer,
                is_offset,
                "the offset of the message, an integer from 0, or null if there is none",
            ),
            Action::Poll { .. } => {
                let is_entry = |entry: &Value| {
                    entry
                        .as_pair()
                        .is_some_and(|(offset, message)| is_offset(offset) && message.as_int().is_some())
                };
                require(answer, |all| is_list_of(all, is_entry), "a list of [offset, message], both integers")
            }
            Action::Open(_) | Action::Transfer { .. } | Action::Insert { .. } => {
                match answer.and_then(Value::as_bool) {
                    Some(false) => Err("the type `fail` if nothing was changed"),
                    _ => Ok(op.value.clone()),
                }
            }
        }
    }
}

/// Kafka confirms a repeated send without an offset, which its drivers give as -1 or as nothing.
pub(crate) fn lacks_offset(answer: &Value) -> bool {
    answer.is_nil() || answer.as_int() == Some(-1)
}

fn require(
    answer: Option<&Value>,
    fits: impl Fn(&Value) -> bool,
    expected: &'static str,
) -> Result<Value, &'static str> {
    answer.filter(|value| fits(value)).cloned().ok_or(expected)
}

fn is_list_of(value: &Value, fits: impl Fn(&Value) -> bool) -> bool {
    value.as_list().is_some_and(|items| items.iter().all(fits))
}

/// Sorts rows that have timestamps, so that a missing `ORDER BY` or a tie is not blamed on the system.
fn sorted_rows(rows: &[Value]) -> Option<Value> {
    if rows.iter().all(|row| row.as_int().is_some()) {
        return Some(rows.to_vec().into());
    }
    let rank = |row: &Value| {
        let stamp =
            row["sts"].as_str().map(str::to_owned).or_else(|| Some(row["sts"].as_int()?.to_string()))?;
        let (whole, fraction) = stamp.split_once('.').unwrap_or((&stamp, ""));
        let is_decimal = whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit());
        let whole = whole.parse::<u128>().ok().filter(|_| is_decimal)?;
        Some((whole, fraction.trim_end_matches('0').to_owned(), row["val"].as_int()?))
    };
    let mut ranked: Vec<_> = rows.iter().map(|row| Some((rank(row)?, row.clone()))).collect::<Option<_>>()?;
    ranked.sort_unstable();
    Some(Value::list(ranked.into_iter().map(|(_, row)| row)))
}

/// Returns a map with sorted keys, as a reader of the history would.
pub(crate) fn map<K: Into<Value>>(entries: impl IntoIterator<Item = (K, Value)>) -> Value {
    // Inserting needs no copy of a sort for each caller.
    let mut sorted: BTreeMap<Value, Value> = BTreeMap::new();
    sorted.extend(entries.into_iter().map(|(key, value)| (key.into(), value)));
    Value::Map(sorted.into_iter().collect())
}
