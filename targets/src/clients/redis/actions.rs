//! Register transactions, accounts and ids as strings, rows as a list, and logs as streams.

use std::collections::BTreeMap;

use checkers::Value;
use workloads::Op;
use workloads::action::{Action, Effect, LAST_ID};

use super::data::{RedisConnection, value, values};
use super::transactions::{Command, command};
use super::usage::Transactions;
use super::{field, keys, unexpected};
use crate::clients::error::ClientError;
use crate::clients::resp::Reply;
use crate::clients::store::{from_text, to_text};

/// An offset is the milliseconds of a stream ID times this, plus its sequence number.
const IDS_PER_MS: i64 = 1000;
const MESSAGE: &str = "message";

fn offset(id: &Reply) -> Option<Value> {
    let (ms, sequence) = id.as_text()?.split_once('-')?;
    let sequence = sequence.parse::<i64>().ok().filter(|sequence| *sequence < IDS_PER_MS)?;
    Some(ms.parse::<i64>().ok()?.checked_mul(IDS_PER_MS)?.checked_add(sequence)?.into())
}

impl RedisConnection {
    pub(super) async fn act(&mut self, op: &Op, action: Action<'_>) -> Result<Value, ClientError> {
        match action {
            Action::Send { key, message } => {
                let (log, message) = (self.key(&keys::log(key)), message.to_string());
                let id = self.connection.call(&["XADD", &log, "*", MESSAGE, &message]).await?;
                offset(&id).ok_or_else(|| unexpected(&id))
            }
            Action::Poll { key, from } => {
                let (log, first) =
                    (self.key(&keys::log(key)), format!("{}-{}", from / IDS_PER_MS, from % IDS_PER_MS));
                let reply = self.connection.call(&["XRANGE", &log, &first, "+"]).await?;
                let Reply::List(entries) = &reply else { return Err(unexpected(&reply)) };
                let parse = |entry: &Reply| {
                    Some(Value::pair(offset(entry.at(&[0])?)?, from_text(field(entry.at(&[1])?, MESSAGE)?)))
                };
                entries
                    .iter()
                    .map(parse)
                    .collect::<Option<_>>()
                    .map(Value::List)
                    .ok_or_else(|| unexpected(&reply))
            }
            Action::Rows => {
                let rows = self.key(keys::ROWS);
                values(&self.connection.call(&["LRANGE", &rows, "0", "-1"]).await?).map(Value::from)
            }
            Action::AddRow => {
                let rows = self.key(keys::ROWS);
                let last = self.watch_and_read(vec![command(&["LRANGE", &rows, "-1", "-1"])]).await?;
                let next = values(&last[0])?.first().and_then(Value::as_int).unwrap_or(0).saturating_add(1);
                self.commit(vec![command(&["RPUSH", &rows, &next.to_string()])]).await.map(|_| next.into())
            }
            Action::Generate if self.usage.transactions == Transactions::Server => {
                self.number(&["INCRBY", &self.key(&keys::transactional(LAST_ID)), "1"]).await.map(Value::Int)
            }
            _ => Ok(self.update_registers(action).await?.answer.unwrap_or_else(|| op.value.clone())),
        }
    }

    async fn update_registers(&mut self, action: Action<'_>) -> Result<Effect, ClientError> {
        let names = action.registers();
        let mut commands: Vec<_> =
            names.iter().map(|name| command(&["GET", &self.key(&keys::transactional(name))])).collect();
        let apply = |replies: &[Reply]| {
            let found = replies.iter().take(names.len()).map(value).collect::<Result<Vec<_>, _>>()?;
            let found: BTreeMap<_, _> = names.iter().map(String::as_str).zip(found).collect();
            action.apply(&|name| found.get(name).cloned().unwrap_or_default()).map_err(ClientError::refused)
        };
        // The writes of these do not depend on what they read, so one request can do both.
        if self.usage.transactions == Transactions::Server
            && matches!(action, Action::Transact(_) | Action::Balances(_))
        {
            commands.extend(self.writes(&apply(&[])?));
            return apply(&self.commit(commands).await?);
        }
        let effect = apply(&self.watch_and_read(commands).await?);
        // Even without writes, `EXEC` confirms that the reads saw one state, and ends the watch.
        let writes = effect.as_ref().map(|effect| self.writes(effect)).unwrap_or_default();
        self.commit(writes).await?;
        effect
    }

    fn writes(&self, effect: &Effect) -> Vec<Command> {
        let writes = effect.writes.iter();
        writes
            .map(|(name, new)| command(&["SET", &self.key(&keys::transactional(name)), &to_text(new)]))
            .collect()
    }
}
