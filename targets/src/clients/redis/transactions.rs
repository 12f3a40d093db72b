//! Operations that read and write atomically: in one request, or optimistically with `WATCH`.

use std::collections::{BTreeMap, BTreeSet};

use checkers::Value;

use super::data::{RedisConnection, value, values};
use super::usage::Transactions;
use super::{keys, unexpected};
use crate::clients::error::ClientError;
use crate::clients::resp::Reply;
use crate::clients::store::{Step, to_text, with_read_results};

/// Nothing in this script can fail after its only write. Error classification depends on that.
const COMPARE_AND_SET: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then \
                                redis.call('SET', KEYS[1], ARGV[2]) return 1 end return 0";

pub(super) type Command = Vec<String>;

pub(super) fn command(words: &[&str]) -> Command {
    words.iter().map(|&word| word.to_owned()).collect()
}

impl RedisConnection {
    pub(super) async fn compare_and_set(
        &mut self,
        key: &str,
        from: &Value,
        to: &Value,
    ) -> Result<(), ClientError> {
        if self.usage.transactions != Transactions::Server {
            let change =
                |found| if found == *from { Ok(to.clone()) } else { Err(ClientError::cas_mismatch()) };
            return self.update(key, change).await;
        }
        match self.connection.call(&["EVAL", COMPARE_AND_SET, "1", key, &to_text(from), &to_text(to)]).await?
        {
            Reply::Int(1) => Ok(()),
            Reply::Int(0) => Err(ClientError::cas_mismatch()),
            other => Err(unexpected(&other)),
        }
    }

    pub(super) async fn increment(&mut self, key: &str, by: i64) -> Result<(), ClientError> {
        if self.usage.transactions == Transactions::Server {
            return self.number(&["INCRBY", key, &by.to_string()]).await.map(drop);
        }
        let change = |found: Value| {
            let sum =
                if found.is_nil() { Some(by) } else { found.as_int().and_then(|old| old.checked_add(by)) };
            sum.map(Value::Int)
                .ok_or_else(|| ClientError::refused("the counter is not an integer or out of range"))
        };
        self.update(key, change).await
    }

    pub(super) async fn transact(&mut self, steps: &[Value]) -> Result<Value, ClientError> {
        let parsed: Vec<_> = steps.iter().filter_map(Step::of).collect();
        let reads = match self.usage.transactions {
            Transactions::Server => self.transact_on_server(&parsed).await?,
            // The `ASK` was for one key, and the others may not have migrated yet. The importing node
            // would read them as empty, unless a single request names all keys.
            _ if self.connection.is_asking() => self.transact_on_server(&parsed).await?,
            Transactions::Watch | Transactions::Unwatched => self.transact_on_client(&parsed).await?,
        };
        Ok(with_read_results(steps, reads))
    }

    async fn transact_on_server(&mut self, steps: &[Step<'_>]) -> Result<Vec<Value>, ClientError> {
        let replies = self.commit(steps.iter().map(|step| self.command_of(step)).collect()).await?;
        let reads = steps.iter().zip(&replies).filter(|(step, _)| matches!(step, Step::Read { .. }));
        reads.map(|(_, reply)| values(reply).map(Value::from)).collect()
    }

    /// Reads first, and then commits the appends. Even without appends, `EXEC` must confirm that the reads
    /// saw a single state.
    async fn transact_on_client(&mut self, steps: &[Step<'_>]) -> Result<Vec<Value>, ClientError> {
        let names: BTreeSet<_> =
            steps.iter().filter(|step| matches!(step, Step::Read { .. })).map(Step::key).collect();
        let replies = self
            .watch_and_read(names.iter().map(|key| self.command_of(&Step::Read { key })).collect())
            .await?;
        let lists = replies.iter().map(values).collect::<Result<Vec<_>, _>>()?;
        let mut lists: BTreeMap<_, _> = names.into_iter().zip(lists).collect();
        let (mut reads, mut appends) = (Vec::new(), Vec::new());
        for step in steps {
            let list = lists.entry(step.key()).or_default();
            match *step {
                Step::Read { .. } => reads.push(Value::from(list.clone())),
                Step::Append { element, .. } => {
                    list.push(element.clone());
                    appends.push(self.command_of(step));
                }
            }
        }
        self.commit(appends).await.map(|_| reads)
    }

    fn command_of(&self, step: &Step<'_>) -> Command {
        let list = self.key(&keys::transactional(step.key()));
        match step {
            Step::Read { .. } => command(&["LRANGE", &list, "0", "-1"]),
            Step::Append { element, .. } => command(&["RPUSH", &list, &to_text(element)]),
        }
    }

    /// Replaces a string with a value that the client computes from it.
    async fn update(
        &mut self,
        key: &str,
        change: impl FnOnce(Value) -> Result<Value, ClientError>,
    ) -> Result<(), ClientError> {
        let found = self.watch_and_read(vec![command(&["GET", key])]).await?;
        let new = change(value(&found[0])?)?;
        self.commit(vec![command(&["SET", key, &to_text(&new)])]).await.map(drop)
    }

    /// Watches the key of each command in `reads`, then sends the commands and returns their replies.
    pub(super) async fn watch_and_read(&mut self, reads: Vec<Command>) -> Result<Vec<Reply>, ClientError> {
        let mut commands = Vec::new();
        if self.usage.transactions != Transactions::Unwatched {
            // An operation that ended before `EXEC` has left its keys watched.
            commands.push(command(&["UNWATCH"]));
            if !reads.is_empty() {
                commands.push(
                    ["WATCH".to_owned()]
                        .into_iter()
                        .chain(reads.iter().map(|read| read[1].clone()))
                        .collect(),
                );
            }
        }
        let first_read = commands.len();
        commands.extend(reads);
        let mut replies = self.connection.call_all(&commands).await?;
        match replies.iter().find_map(Reply::as_error) {
            Some(text) => Err(ClientError::redis(text)),
            None => Ok(replies.split_off(first_read)),
        }
    }

    /// Runs `commands` between `MULTI` and `EXEC` and returns their replies.
    pub(super) async fn commit(&mut self, commands: Vec<Command>) -> Result<Vec<Reply>, ClientError> {
        let all: Vec<_> =
            [command(&["MULTI"])].into_iter().chain(commands).chain([command(&["EXEC"])]).collect();
        transaction_results(self.connection.call_all(&all).await?)
    }
}

/// Interprets the replies to `MULTI`, the queued commands and `EXEC`.
fn transaction_results(mut replies: Vec<Reply>) -> Result<Vec<Reply>, ClientError> {
    let (Some(end), Some((begin, queued))) = (replies.pop(), replies.split_first()) else {
        return Err(unexpected(&Reply::Nil));
    };
    if let Reply::Error(text) = begin {
        // Without `MULTI`, the server has executed each command that it accepted.
        let refused_all = queued.iter().all(|reply| reply.as_error().is_some());
        return Err(if refused_all { ClientError::redis(text) } else { ClientError::unanswered(text) });
    }
    match end {
        Reply::List(results) if results.len() == queued.len() => {
            match results.iter().find_map(Reply::as_error) {
                // Redis does not roll back the other commands.
                Some(text) => Err(ClientError::unanswered(text)),
                None => Ok(results),
            }
        }
        Reply::Nil => Err(ClientError::contention("conflict: a watched key changed before EXEC")),
        Reply::Error(text) if text.starts_with("EXECABORT") => {
            let cause =
                queued.iter().find_map(Reply::as_error).or_else(|| Some(text.split_once("because of: ")?.1));
            Err(ClientError::redis(cause.unwrap_or(&text)))
        }
        // A cluster node discards a transaction when it redirects `EXEC`.
        Reply::Error(text)
            if ["MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN"].iter().any(|code| text.starts_with(code)) =>
        {
            Err(ClientError::redis(&text))
        }
        // The transaction may still be open, so the connection must not be reused.
        Reply::Error(text) => Err(ClientError::unanswered(text)),
        other => Err(unexpected(&other)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::definite::ErrorClass::{Doubtful, NotHere, Refused};
    use crate::clients::resp;

    #[test]
    fn transaction_fails_only_if_no_command_ran() {
        for (replies, class, cause) in [
            ("+OK|+QUEUED|*-1", Refused, "conflict"),
            ("+OK|-OOM full|-EXECABORT discarded", Refused, "OOM"),
            ("+OK|+QUEUED|-EXECABORT discarded because of: READONLY replica", NotHere, "READONLY"),
            ("+OK|+QUEUED|-MOVED 1 a:1", NotHere, "MOVED"),
            ("-NOAUTH a|-NOAUTH b|-NOAUTH c", Refused, "NOAUTH"),
            ("-NOPERM multi|:1|-EXECABORT discarded because of: NOPERM exec", Doubtful, "NOPERM multi"),
            ("+OK|+QUEUED|-ERR unknown command", Doubtful, "ERR unknown"),
            ("+OK|+QUEUED|+QUEUED|*2\r\n:1\r\n-WRONGTYPE key", Doubtful, "WRONGTYPE"),
            ("+OK|+QUEUED|*0", Doubtful, "unexpected"),
        ] {
            let parse = |text| resp::reply(format!("{text}\r\n").as_bytes()).unwrap().unwrap().0;
            let error = transaction_results(replies.split('|').map(parse).collect()).unwrap_err();
            assert!(error.meaning == class && error.reason.starts_with(cause), "{replies}: {error:?}");
        }
    }
}
