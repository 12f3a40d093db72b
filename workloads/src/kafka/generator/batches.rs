//! Generates transactions, and lets the members of a consumer group consume and commit.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use checkers::{Event, EventType, Process, Value};
use rand::Rng;

use super::{Ends, Logs, SharedLogs, key_name, lock, name};
use crate::action::{lacks_offset, map};
use crate::client::Op;
use crate::common::FINAL_READ_PAUSE;
use crate::generator::{Context, Generator, Next, Thread, earlier, nanoseconds};
use crate::kafka::Kafka;
use crate::kafka::batch::{COMMIT, CONSUME, TRANSACT};

const MAX_SENDS: usize = 3;
/// One in this many transactions is aborted.
const ABORTS: u32 = 8;

/// The messages, by key, that the group still owes.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// A member can commit a message before its sender gets the answer.
    committed: HashSet<(usize, i64)>,
    awaited: HashSet<(usize, i64)>,
}

/// What the generator knows about one client.
#[derive(Default)]
struct Member {
    asked: Option<Op>,
    /// What a process has consumed and must commit next.
    batch: Option<(Process, Value)>,
    /// Whether it has committed everything that it may have received.
    is_in_place: bool,
    not_before: u64,
}

/// The final phase, in which the members consume until the backlog is empty.
struct Drain {
    settle: u64,
    /// It is renewed whenever the backlog shrinks.
    deadline: u64,
    backlog: usize,
}

/// The main phase, or the start of the final one.
pub(in crate::kafka) struct Batches {
    logs: SharedLogs,
    is_transactional: bool,
    has_group: bool,
    shares_messages: bool,
    /// The number of sends to each key. No key is retired, because a group keeps its partitions.
    sends: Vec<i64>,
    last_message: i64,
    members: HashMap<Thread, Member>,
    drain: Option<Drain>,
}

impl Batches {
    pub(in crate::kafka) fn load(workload: &Kafka) -> Self {
        *lock(&workload.logs) =
            Logs { ends: vec![Ends::default(); workload.keys as usize], ..Logs::default() };
        Batches { drain: None, ..Batches::drain(workload) }
    }

    pub(in crate::kafka) fn drain(workload: &Kafka) -> Self {
        Batches {
            logs: Arc::clone(&workload.logs),
            is_transactional: workload.is_transactional(),
            has_group: workload.group.is_some(),
            shares_messages: workload.shares_messages,
            sends: vec![0; workload.keys as usize],
            last_message: 0,
            members: HashMap::new(),
            drain: Some(Drain { settle: nanoseconds(workload.settle), deadline: 0, backlog: usize::MAX }),
        }
    }

    fn message(&mut self, ctx: &mut Context<'_>) -> (usize, i64) {
        let key = ctx.rng.random_range(0..self.sends.len());
        self.sends[key] += 1;
        self.last_message += 1;
        (key, if self.shares_messages { key as i64 + self.sends[key] } else { self.last_message })
    }

    /// In the load, a transaction always sends, so that a reader can reveal an outcome that its client missed.
    fn transaction(&mut self, ctx: &mut Context<'_>, consumed: Value) -> Op {
        let is_load = self.drain.is_none();
        let count = if is_load { ctx.rng.random_range(1..=MAX_SENDS) } else { 0 };
        let messages = (0..count).map(|_| self.message(ctx));
        let sends = Value::list(messages.map(|(key, message)| Value::pair(key_name(key), message)));
        let is_abort = is_load && ctx.rng.random_ratio(1, ABORTS);
        Op::new(TRANSACT, map([("sends", sends), ("consumed", consumed), ("abort", is_abort.into())]))
    }

    fn choose(&mut self, ctx: &mut Context<'_>, thread: Thread) -> Op {
        let member = self.members.entry(thread).or_default();
        let batch = member.batch.take().filter(|(process, _)| *process == (ctx.process_of)(thread));
        let reads = self.drain.is_some() || ctx.rng.random_bool(0.5);
        match batch {
            Some((_, batch)) if self.is_transactional => self.transaction(ctx, batch),
            Some((_, batch)) => Op::new(COMMIT, map([("consumed", batch)])),
            None if reads && self.has_group => {
                let rewind = !std::mem::take(&mut member.is_in_place);
                let keys = Value::list((0..self.sends.len()).map(|key| key_name(key).into()));
                Op::new(CONSUME, map([("keys", keys), ("rewind", rewind.into())]))
            }
            None if reads => {
                let key = ctx.rng.random_range(0..self.sends.len());
                let logs = lock(&self.logs);
                logs.poll(key, logs.positions.get(&(thread, key)).copied().unwrap_or(0), None)
            }
            None if self.is_transactional => self.transaction(ctx, Value::Map(Default::default())),
            None => {
                let (key, message) = self.message(ctx);
                Op::new("send", map([name(key), ("message", message.into())]))
            }
        }
    }

    fn is_drained(&mut self, now: u64) -> bool {
        let Some(drain) = &mut self.drain else { return false };
        let backlog = lock(&self.logs).backlog.awaited.len();
        if backlog < drain.backlog {
            (drain.backlog, drain.deadline) = (backlog, now + drain.settle);
        }
        backlog == 0 || now >= drain.deadline
    }
}

fn key_of(name: &Value) -> Option<usize> {
    name.as_str()?.strip_prefix('k')?.parse().ok()
}

/// Returns the keys and messages of `{key: [[offset, message], …]}`.
fn messages(batch: &Value) -> Vec<(usize, i64)> {
    let of_key = |(key, entries): &(Value, Value)| {
        let messages =
            entries.as_list()?.iter().map(|entry| Some((key_of(key)?, entry.as_pair()?.1.as_int()?)));
        messages.collect::<Option<Vec<_>>>()
    };
    batch.as_map().into_iter().flatten().filter_map(of_key).flatten().collect()
}

impl Logs {
    fn note_send(&mut self, thread: Thread, key: &Value, message: &Value, offset: &Value) {
        let Some((key, message)) = key_of(key).zip(message.as_int()) else { return };
        if lacks_offset(offset) {
            self.unplaced.entry(key).or_default().push(message);
        } else {
            self.note(thread, key, offset);
        }
        if !self.backlog.committed.contains(&(key, message)) {
            self.backlog.awaited.insert((key, message));
        }
    }

    fn note_commit(&mut self, batch: &Value) {
        for message in messages(batch) {
            self.backlog.awaited.remove(&message);
            self.backlog.committed.insert(message);
        }
    }
}

impl Generator for Batches {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        if self.is_drained(ctx.time) {
            return Next::Done;
        }
        let mut wake = self.drain.as_ref().map(|drain| drain.deadline);
        for &thread in ctx.free {
            let not_before = self.members.entry(thread).or_default().not_before;
            if not_before <= ctx.time {
                let op = self.choose(ctx, thread);
                self.members.entry(thread).or_default().asked = Some(op.clone());
                return Next::Invoke(thread, op);
            }
            wake = earlier(wake, Some(not_before));
        }
        Next::Pending(wake)
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        let Some(member) = self.members.get_mut(&thread) else { return };
        let Some(Op { f, value: request }) = member.asked.take_if(|_| event.event_type != EventType::Invoke)
        else {
            return;
        };
        let is_ok = event.event_type == EventType::Ok;
        let answer = &event.value;
        let mut logs = lock(&self.logs);
        match f.as_str() {
            CONSUME if is_ok && !messages(answer).is_empty() => {
                member.batch = Some((event.process, answer.clone()))
            }
            CONSUME => {
                member.is_in_place = is_ok;
                member.not_before =
                    self.drain.as_ref().map_or(0, |_| event.time + nanoseconds(FINAL_READ_PAUSE));
            }
            "poll" if is_ok => {
                key_of(&request["key"]).into_iter().for_each(|key| logs.note(thread, key, answer))
            }
            "send" if is_ok => logs.note_send(thread, &request["key"], &request["message"], answer),
            TRANSACT | COMMIT if event.event_type != EventType::Fail && request["abort"] != true => {
                logs.note_commit(&request["consumed"]);
                member.is_in_place |= is_ok && !messages(&request["consumed"]).is_empty();
                let sends = request["sends"].as_list().filter(|_| is_ok).unwrap_or_default();
                for (at, (key, message)) in sends.iter().filter_map(Value::as_pair).enumerate() {
                    let offset = answer.as_list().and_then(|offsets| offsets.get(at));
                    logs.note_send(thread, key, message, offset.unwrap_or(&Value::Nil));
                }
            }
            _ => {}
        }
    }
}
