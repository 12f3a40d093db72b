//! Performs a `poll` as Maelstrom's consumer does: it asks for several logs at once, and commits what it got.
//!
//! An operation is about one log, and only that part of a reply is recorded. Every log takes its turn, in
//! every place of the request, so a program that confuses logs gives a wrong answer that is recorded.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use super::{Error, NO_KEY, RoutedClient, is_list, log_name, or_empty};

/// During the load, one in this many polls names several logs. Every final poll does.
const SEVERAL_ONE_IN: u64 = 3;

/// An offset for each log.
type Offsets = BTreeMap<String, i64>;

#[derive(Default)]
pub(super) struct Consumer {
    /// Where each log that this client has polled continues.
    positions: Offsets,
    polls: u64,
}

impl Consumer {
    /// Returns the positions of the known logs before and after this one.
    fn beside(&self, log: &String) -> Offsets {
        let before = self.positions.range::<String, _>(..log).next_back();
        let after = self.positions.range::<String, _>(log..).find(|(name, _)| *name != log);
        before.into_iter().chain(after).map(|(name, at)| (name.clone(), *at)).collect()
    }
}

fn last_offset(messages: &Json) -> Option<i64> {
    messages.as_array()?.iter().filter_map(|entry| entry[0].as_i64()).max()
}

impl RoutedClient {
    /// The result lacks the logs for which the program knows of no commit.
    pub(super) async fn committed_offsets(&mut self, logs: &[&str]) -> Result<Json, Error> {
        let is_offsets = |it: &Json| {
            it.is_null()
                || it.as_object().is_some_and(|all| all.values().all(|at| at.is_i64() || at.is_null()))
        };
        let shape = "an object with an integer for each key";
        match self.ask("list_committed_offsets", json!({"keys": logs}), "offsets", shape, is_offsets).await {
            Err(Error { code: Some(NO_KEY), .. }) => Ok(Json::Null),
            offsets => offsets,
        }
    }

    async fn messages(&mut self, offsets: &Offsets) -> Result<Json, Error> {
        let is_messages = |it: &Json| {
            let is_log = |log: &Json| {
                is_list(log, |entry| entry[0].is_i64() && entry.as_array().is_some_and(|it| it.len() == 2))
            };
            it.is_null() || it.as_object().is_some_and(|logs| logs.values().all(is_log))
        };
        let shape = "an object with a list of [offset, message] for each key";
        self.ask("poll", json!({"offsets": offsets}), "msgs", shape, is_messages).await
    }

    /// `"commit": false` leaves the committed offsets to the workload.
    pub(super) async fn poll(&mut self, request: &Json) -> Result<Json, Error> {
        let log = log_name(request);
        let commits = request["commit"] != false;
        let is_final = !request["pass"].is_null();
        self.consumer.polls += 1;
        if self.consumer.polls == 1 && !is_final {
            // Maelstrom's consumer also polls before it has any log.
            self.messages(&Offsets::new()).await?;
        }
        let has_several = is_final || self.consumer.polls.is_multiple_of(SEVERAL_ONE_IN);
        let mut offsets = if has_several { self.consumer.beside(&log) } else { Offsets::new() };
        offsets.insert(log.clone(), request["from"].as_i64().unwrap_or(0));
        if commits && !self.consumer.positions.contains_key(&log) {
            let logs: Vec<&str> = offsets.keys().map(String::as_str).collect();
            self.committed_offsets(&logs).await.map_err(|error| error.of("list_committed_offsets"))?;
        }
        // The deadline of the operation bounds this loop.
        loop {
            let found = self.messages(&offsets).await?;
            let mut reached = Offsets::new();
            let mut has_advanced = false;
            for (name, position) in &mut offsets {
                let Some(last) = last_offset(&found[name]) else { continue };
                reached.insert(name.clone(), last);
                let next = last.saturating_add(1).max(*position);
                has_advanced |= next > *position;
                *position = next;
            }
            self.consumer.positions.extend(offsets.clone());
            if commits && !reached.is_empty() {
                let commit = self.call("commit_offsets", json!({"offsets": reached})).await;
                commit.map_err(|error| error.of("commit_offsets"))?;
            }
            // A program may fill its reply with the other logs, but an empty final poll must mean the end.
            if !is_final || !has_advanced || reached.contains_key(&log) {
                return Ok(or_empty(found[&log].clone()));
            }
        }
    }
}

impl Error {
    /// Names the request that failed, where it is not the operation's own.
    fn of(self, request: &str) -> Self {
        Error { text: format!("{} (in `{request}`)", self.text), ..self }
    }
}
