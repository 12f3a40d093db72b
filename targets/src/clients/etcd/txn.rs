//! Read-modify-write operations as optimistic etcd transactions that compare revisions.
//!
//! <https://etcd.io/docs/v3.4/learning/api/#transaction>

use std::collections::BTreeMap;

use base64::Engine;
use checkers::Value;
use serde_json::{Value as Json, json};

use super::{BASE64, Etcd, call, unexpected, value_of};
use crate::clients::definite::ClientError;
use crate::clients::store::{Step, to_text, with_read_results};
use crate::clients::web::WebConnection;

/// The maximum number of attempts. Each conflict means that another client made progress.
const ATTEMPTS: usize = 20;

struct VersionedValue {
    /// The key's `mod_revision`, or 0 if it does not exist.
    revision: String,
    value: Value,
}

pub(super) async fn increment(
    web: &mut WebConnection,
    config: &Etcd,
    key: &str,
    by: i64,
) -> Result<Value, ClientError> {
    for _ in 0..ATTEMPTS {
        let found = read(web, config, &[key], false).await?;
        let sum = found[key].value.as_int().unwrap_or(0) + by;
        if replace(web, config, &found, &[(key, Value::Int(sum))]).await? {
            return Ok(Value::Nil);
        }
    }
    Err(too_many_conflicts())
}

/// Runs a list-append transaction.
pub(super) async fn transact(
    web: &mut WebConnection,
    config: &Etcd,
    steps: &[Value],
) -> Result<Value, ClientError> {
    let all: Vec<Step<'_>> = steps.iter().filter_map(Step::of).collect();
    let mut keys: Vec<&str> = all.iter().map(Step::key).collect();
    keys.sort_unstable();
    keys.dedup();
    let changes = all.iter().any(|step| matches!(step, Step::Append { .. }));
    for _ in 0..ATTEMPTS {
        let found = read(web, config, &keys, !changes && config.serializable_reads).await?;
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
        if puts.is_empty() || replace(web, config, &found, &puts).await? {
            return Ok(with_read_results(steps, reads));
        }
    }
    Err(too_many_conflicts())
}

fn too_many_conflicts() -> ClientError {
    ClientError::refused("every attempt conflicted with another client")
}

/// Reads all keys from one snapshot.
async fn read<'k>(
    web: &mut WebConnection,
    config: &Etcd,
    keys: &[&'k str],
    serializable: bool,
) -> Result<BTreeMap<&'k str, VersionedValue>, ClientError> {
    let range = |key: &&str| json!({"request_range": {"key": config.key(key), "serializable": serializable}});
    let ranges: Vec<Json> = keys.iter().map(range).collect();
    // This transaction only reads, so it has no effect if it goes unanswered.
    let done = call(web, "kv/txn", &json!({"success": ranges})).await?;
    let answers = done["responses"].as_array().filter(|answers| answers.len() == keys.len());
    let answers = answers.ok_or_else(|| unexpected(&done.to_string()))?;
    let found = keys.iter().zip(answers).map(|(key, answer)| {
        let pair = &answer["response_range"]["kvs"][0];
        if pair.is_null() {
            return Ok((*key, VersionedValue { revision: "0".to_owned(), value: Value::Nil }));
        }
        let revision = pair["mod_revision"].as_str().ok_or_else(|| unexpected(&answer.to_string()))?;
        Ok((*key, VersionedValue { revision: revision.to_owned(), value: value_of(pair)? }))
    });
    found.collect()
}

/// Writes `puts` if no key in `found` has changed. Returns whether it did.
async fn replace(
    web: &mut WebConnection,
    config: &Etcd,
    found: &BTreeMap<&str, VersionedValue>,
    puts: &[(&str, Value)],
) -> Result<bool, ClientError> {
    let same = |(key, found): (&&str, &VersionedValue)| json!({"key": config.key(key), "target": "MOD", "result": "EQUAL", "mod_revision": found.revision});
    let put = |(key, value): &(&str, Value)| json!({"request_put": {"key": config.key(key), "value": BASE64.encode(to_text(value))}});
    let compare: Vec<Json> = found.iter().map(same).collect();
    let success: Vec<Json> = puts.iter().map(put).collect();
    let done = call(web, "kv/txn", &json!({"compare": compare, "success": success})).await?;
    // The gateway omits fields that are false.
    Ok(done["succeeded"] == true)
}
