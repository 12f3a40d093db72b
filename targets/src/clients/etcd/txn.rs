//! Read-modify-write operations as optimistic etcd transactions that compare revisions.
//!
//! <https://etcd.io/docs/v3.4/learning/api/#transaction>

use std::collections::BTreeMap;

use checkers::Value;
use workloads::Action;

use super::api::{Compare, RANGE, Range, RequestOp, TXN, Txn, WRITE_TXN};
use super::errors::unexpected;
use super::session::Session;
use super::value_of;
use crate::clients::error::ClientError;
use crate::clients::store::{Step, with_read_results};

/// The maximum number of attempts. Each conflict means that another client made progress.
const ATTEMPTS: usize = 20;

const ROW_PREFIX: &str = "rows/";
/// The key that holds the largest value of a row.
const LAST_ROW: &str = "last-row";

#[derive(Default)]
struct VersionedValue {
    /// The key's `mod_revision`, or 0 if it does not exist.
    revision: i64,
    value: Value,
}

pub(super) async fn increment(session: &mut Session, key: &str, by: i64) -> Result<Value, ClientError> {
    for _ in 0..ATTEMPTS {
        let found = read(session, &[key], false).await?;
        let sum = found[key].value.as_int().unwrap_or(0) + by;
        if replace(session, &found, &[(key, Value::Int(sum))]).await? {
            return Ok(Value::Nil);
        }
    }
    Err(too_many_conflicts())
}

/// Runs a list-append transaction.
pub(super) async fn transact(session: &mut Session, steps: &[Value]) -> Result<Value, ClientError> {
    let all: Vec<Step<'_>> = steps.iter().filter_map(Step::of).collect();
    let mut keys: Vec<&str> = all.iter().map(Step::key).collect();
    keys.sort_unstable();
    keys.dedup();
    let changes = all.iter().any(|step| matches!(step, Step::Append { .. }));
    let serializable = !changes && session.client.0.settings.serializable_reads;
    for _ in 0..ATTEMPTS {
        let found = read(session, &keys, serializable).await?;
        let mut lists: BTreeMap<&str, Vec<Value>> = found
            .iter()
            .map(|(key, found)| (*key, found.value.as_list().unwrap_or_default().to_vec()))
            .collect();
        let mut reads = Vec::new();
        for step in &all {
            let list = lists.entry(step.key()).or_default();
            match step {
                Step::Read { .. } => reads.push(Value::from(list.clone())),
                Step::Append { element, .. } => list.push((*element).clone()),
            }
        }
        let changed = all.iter().filter(|step| matches!(step, Step::Append { .. })).map(Step::key);
        let changed: std::collections::BTreeSet<&str> = changed.collect();
        let puts: Vec<(&str, Value)> =
            changed.into_iter().map(|key| (key, Value::from(lists[key].clone()))).collect();
        // A read-only transaction needs no validation, because it read a single snapshot.
        if puts.is_empty() || replace(session, &found, &puts).await? {
            return Ok(with_read_results(steps, reads));
        }
    }
    Err(too_many_conflicts())
}

/// Applies an action to its registers, and returns its answer if it has one.
pub(super) async fn update(session: &mut Session, action: Action<'_>) -> Result<Option<Value>, ClientError> {
    let names = action.registers();
    let keys: Vec<&str> = names.iter().map(String::as_str).collect();
    let serializable = action.is_read_only() && session.client.0.settings.serializable_reads;
    for _ in 0..ATTEMPTS {
        let found = read(session, &keys, serializable).await?;
        let effect = action.apply(&|key| found[key].value.clone()).map_err(ClientError::refused)?;
        let puts: Vec<_> = effect.writes.iter().map(|(key, value)| (key.as_str(), value.clone())).collect();
        if puts.is_empty() || replace(session, &found, &puts).await? {
            return Ok(effect.answer);
        }
    }
    Err(too_many_conflicts())
}

pub(super) async fn add_row(session: &mut Session) -> Result<Value, ClientError> {
    for _ in 0..ATTEMPTS {
        let found = read(session, &[LAST_ROW], false).await?;
        let value = Value::Int(found[LAST_ROW].value.as_int().unwrap_or(0).saturating_add(1));
        let row = format!("{ROW_PREFIX}{value}");
        if replace(session, &found, &[(LAST_ROW, value.clone()), (row.as_str(), value.clone())]).await? {
            return Ok(value);
        }
    }
    Err(too_many_conflicts())
}

/// Returns the values of all rows in the order of their revisions.
pub(super) async fn rows(session: &mut Session) -> Result<Value, ClientError> {
    let serializable = session.client.0.settings.serializable_reads;
    let range = Range { serializable, ..Range::with_prefix(session.client.key(ROW_PREFIX)) };
    let mut rows = session.call(RANGE, &range).await?.kvs;
    rows.sort_by_key(|row| row.mod_revision);
    Ok(Value::list(rows.iter().map(value_of)))
}

fn too_many_conflicts() -> ClientError {
    ClientError::contention("every attempt conflicted with another client")
}

/// Reads all keys from one snapshot.
async fn read<'k>(
    session: &mut Session,
    keys: &[&'k str],
    serializable: bool,
) -> Result<BTreeMap<&'k str, VersionedValue>, ClientError> {
    let step = |key: &&str| RequestOp {
        request_range: Some(Range { serializable, ..Range::of(session.client.key(key)) }),
        ..RequestOp::default()
    };
    let txn = Txn { success: keys.iter().map(step).collect(), ..Txn::default() };
    let mut responses = session.call(TXN, &txn).await?.responses.into_iter();
    let found = keys.iter().map(|key| {
        let range = responses.next().and_then(|response| response.response_range);
        let pair = range.ok_or_else(|| unexpected("a transaction without the result of a read"))?.kvs.pop();
        let found = pair.map(|pair| VersionedValue { revision: pair.mod_revision, value: value_of(&pair) });
        Ok((*key, found.unwrap_or_default()))
    });
    found.collect()
}

/// Writes `puts` if no key in `found` has changed. Returns whether it did.
async fn replace(
    session: &mut Session,
    found: &BTreeMap<&str, VersionedValue>,
    puts: &[(&str, Value)],
) -> Result<bool, ClientError> {
    let client = &session.client;
    let txn = Txn::put_if(
        found.iter().map(|(key, found)| Compare::modified_at(client.key(key), found.revision)).collect(),
        puts.iter().map(|(key, value)| client.put(key, value)).collect(),
    );
    Ok(session.call(WRITE_TXN, &txn).await?.succeeded)
}
