//! Checks partitioned logs such as Kafka: sent messages are polled once, in one order and without gaps.
//!
//! Based on Jepsen's `tests/kafka`. The value of a `send`, `poll` or `txn` is a list of
//! micro-operations, which form a transaction. `["send", key, message]` returns
//! `["send", key, [offset, message]]`, and `["poll"]` returns `["poll", {key: [[offset, message], …]}]`.
//! `assign` and `subscribe` take a list of keys. `crash` and `debug-topic-partitions` are ignored.
//! Messages are unique within a key.
//!
//! A message *definitely committed* if its send is `ok`, or if an `ok` poll returned any message of its
//! transaction. The log of a key consists of those messages and of all polled messages: a poll only
//! returns committed data, even if its own transaction aborts. Transaction markers consume offsets, so
//! gaps are normal and distances are measured in known offsets.
//!
//! | anomaly | meaning |
//! |---|---|
//! | `inconsistent-offsets` | one offset has two messages |
//! | `duplicate` | one message has two offsets |
//! | `lost-write` | a message definitely committed and was never polled, although a later one was |
//! | `unseen` | a message definitely committed, and neither it nor a later one was polled (only with [`Kafka::complete`]) |
//! | `G1a` | a poll returns a message whose send failed or was aborted |
//! | `never-sent` | a poll returns a message that was never sent |
//! | `precommitted-read` | a transaction polls its own message |
//! | `int-poll-skip`, `int-nonmonotonic-poll` | within one operation, a poll skips a message or does not advance |
//! | `poll-skip`, `nonmonotonic-poll` | the same between two operations of a process that stays assigned to the key |
//! | `int-send-skip`, `int-nonmonotonic-send` | within one operation, two sends to a key are not adjacent or do not advance |
//! | `nonmonotonic-send` | a process sends to a key at a smaller offset than before |
//! | `G1c`, `G1c-process`, `G1c-realtime` | a cycle of reads alone, with process order, or with real-time order |
//!
//! As in Jepsen, `int-send-skip` is reported but allowed, because transactions interleave. So are
//! `poll-skip` and `nonmonotonic-poll` if consumers `subscribe`, because the system rebalances
//! partitions among them. G0 is not checked, because Kafka does not isolate writes.
//!
//! Unlike in Jepsen, unseen messages give `unknown` unless the history is declared complete. If
//! consumers subscribe and a poll is indeterminate, that poll may have consumed the missing messages, so
//! `lost-write` also becomes `unknown`.

use super::findings::{Findings, MAX_REPORTED, valid_unless};
use super::shape::{Undecided, or_unknown, require_invocations, validate_operations};
use crate::checking::answers::Mismatch;
use crate::checking::checker::{Budget, Checker};
use crate::checking::initial::{HINT, State};
use crate::checking::model::DecodeError;
use crate::record::abbreviate::shorten;
use crate::record::encoding::ValueRef;
use crate::record::history::History;
use crate::verdicts::verdict::CheckResult;

mod cycles;
mod log;
mod order;

use log::{Log, Operations};

const ALGORITHM: &str = "kafka";
const FUNCTIONS: &[&str] = &["send", "poll", "txn", "assign", "subscribe", "crash", "debug-topic-partitions"];

/// Checks a partitioned log for lost, duplicated, reordered and skipped messages.
#[derive(Clone, Copy, Debug, Default)]
pub struct Kafka {
    /// How consumers get their partitions. Defaults to `Subscribe` if the history contains a
    /// `subscribe`.
    pub subscription: Option<Subscription>,
    /// Whether the history ends by polling everything, so that an unpolled message is a violation.
    pub complete: bool,
}

/// How consumers get their partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subscription {
    /// Each consumer chooses its partitions.
    Assign,
    /// The system assigns the partitions and may rebalance them at any time.
    Subscribe,
}

impl Checker for Kafka {
    fn name(&self) -> &str {
        "kafka"
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        validate_operations(self, history, "a log", FUNCTIONS)
    }

    fn state(&self) -> Option<State> {
        Some(State::Partitions)
    }

    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        super::answers::kafka(f, request, answer)
    }

    fn needs_the_end(&self) -> bool {
        // A message counts as lost or unseen only until a poll returns it.
        true
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        or_unknown(ALGORITHM, self.try_check(history, budget))
    }
}

impl Kafka {
    fn try_check(&self, history: &History, budget: &Budget<'_>) -> Result<CheckResult, Undecided> {
        self.understands(history)?;
        require_invocations(history)?;
        let operations = Operations::read(history, budget)?;
        let subscribes = match self.subscription {
            Some(subscription) => subscription == Subscription::Subscribe,
            None => history.operations().any(|operation| operation.invocation.f == "subscribe"),
        };
        let mut findings = Findings::new(history);
        let log = Log::build(history, &operations, &mut findings);
        let missing = self.missing(history, &operations, &log, subscribes, &mut findings);
        reads(history, &operations, &mut findings);
        order::within(history, &operations, &log, &mut findings);
        order::between(history, &operations, &log, &mut findings);
        cycles::find(history, &operations, &mut findings);
        let mut allowed = vec!["int-send-skip"];
        if subscribes {
            allowed.extend(["poll-skip", "nonmonotonic-poll"]);
        }
        let polled = operations.polls.len();
        let result = findings.conclude_allowing(ALGORITHM, &allowed, || {
            let reason = if operations.messages.is_empty() {
                Some("nothing was sent or polled".to_owned())
            } else if polled == 0 {
                Some("nothing was polled, so the logs were never observed".to_owned())
            } else {
                missing.reason
            };
            valid_unless(ALGORITHM, reason)
        });
        let result = result.with("message_count", operations.messages.len()).with("polled_count", polled);
        let result = result.with("key_count", operations.keys.len());
        Ok(result.with("unseen_count", missing.unseen).with("maybe_lost_count", missing.maybe_lost))
    }

    /// Finds messages that definitely committed but were never polled.
    fn missing(
        &self,
        history: &History,
        operations: &Operations<'_>,
        log: &Log,
        subscribes: bool,
        findings: &mut Findings<'_>,
    ) -> Missing {
        // The highest rank polled for each key, and the operation that polled it.
        let mut furthest: Vec<Option<(u32, u32)>> = vec![None; operations.keys.len()];
        for operation in &operations.all {
            for poll in &operations.polls[operation.polls.clone()] {
                let rank = log.of[poll.message as usize].first;
                let bound = &mut furthest[poll.key as usize];
                if rank != super::shape::NONE && bound.is_none_or(|(furthest, _)| rank > furthest) {
                    *bound = Some((rank, operation.call));
                }
            }
        }
        let unknown_poll = subscribes && operations.all.iter().any(|operation| operation.unknown_poll);
        let (mut unseen, mut maybe_lost) = (0, 0);
        for (number, message) in operations.messages.iter().enumerate() {
            if message.polled || !log.committed[number] {
                continue;
            }
            let Some(writer) = message.writer else { continue };
            let shown = || shorten(&message.value);
            let key = || operations.keys[message.key as usize].to_string();
            let position = &log.of[number];
            let passed = furthest[message.key as usize]
                .filter(|(bound, _)| position.last != super::shape::NONE && position.last <= *bound);
            let shows = operations.shown(writer);
            let writer = operations.all[writer as usize].call as usize;
            let Some((_, reader)) = passed else {
                unseen += 1;
                if self.complete {
                    findings.add("unseen", &[writer], || {
                        let sent = history.origin(writer);
                        let sentence = format!(
                            "{} was sent to key {} by the operation at event {sent}, but was never polled",
                            shown(),
                            key()
                        );
                        (sentence, operations.at(message.key, &[]))
                    });
                }
                continue;
            };
            if unknown_poll {
                maybe_lost += 1;
                continue;
            }
            let reported = findings.count("lost-write") < MAX_REPORTED;
            let calls: Vec<usize> =
                shows.take(if reported { 2 } else { 0 }).chain([reader as usize]).collect();
            findings.add_about("lost-write", &calls, &[message.value], || {
                let sentence = format!(
                    "{} was sent to key {} by the operation at event {}, at offset {}, but was never \
                     polled, although the operation at event {} polled a later offset",
                    shown(),
                    key(),
                    history.origin(writer),
                    position.offset,
                    history.origin(reader as usize)
                );
                (sentence, operations.at(message.key, &[position.offset]))
            });
        }
        let reason = if maybe_lost > 0 {
            Some(format!(
                "all consumers skipped {maybe_lost} messages, but polls with an unknown outcome may \
                 have consumed them"
            ))
        } else if unseen > 0 && !self.complete {
            Some(format!(
                "{unseen} acknowledged messages were never polled, because no consumer reached their \
                 offsets"
            ))
        } else {
            None
        };
        Missing { unseen, maybe_lost, reason }
    }
}

struct Missing {
    unseen: usize,
    maybe_lost: usize,
    /// The reason the verdict cannot be `valid`.
    reason: Option<String>,
}

/// Finds polls of messages that were aborted, uncommitted or never sent.
fn reads(history: &History, operations: &Operations<'_>, findings: &mut Findings<'_>) {
    let any_send = operations.messages.iter().any(|message| message.writer.is_some());
    // The consumer has received a message even if its own transaction has aborted afterwards.
    for operation in &operations.all {
        let call = operation.call as usize;
        let shown = history.origin(call);
        for poll in &operations.polls[operation.polls.clone()] {
            let message = &operations.messages[poll.message as usize];
            let describe = |why: &str| {
                let key = operations.keys[poll.key as usize];
                let value = shorten(&message.value);
                let sentence = format!("the operation at event {shown} polls {value} from key {key}, {why}");
                (sentence, operations.at(poll.key, &[]))
            };
            match (message.writer, message.failed) {
                (Some(writer), _) => {
                    if operations.all[writer as usize].call == operation.call {
                        findings.add("precommitted-read", &[call], || describe("which it sent itself"));
                    }
                }
                (None, Some(failed)) => {
                    let failed = operations.all[failed as usize].call as usize;
                    findings.add_about("G1a", &[failed, call], &[message.value], || {
                        describe("whose send failed or was aborted")
                    });
                }
                // A history without sends may be an excerpt, so it proves nothing about senders.
                (None, None) if any_send => {
                    findings.add_about("never-sent", &[call], &[message.value], || {
                        describe(&format!("which no client sent{HINT}"))
                    });
                }
                (None, None) => {}
            }
        }
    }
}
