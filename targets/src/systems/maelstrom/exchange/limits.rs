//! Ends a run whose program floods the network or its log, stops reading, never ends a line, or never replies.

use super::{Exchange, Party, Record, Stage};
use crate::systems::maelstrom::line::{begins_with_object, quoted};
use crate::systems::maelstrom::mistake::Mistake;

const MAX_LINE_BYTES: usize = 16 << 20;
/// The limit for the messages on their way, and for those that wait for one node.
const MAX_QUEUED_BYTES: usize = 64 << 20;
const MAX_STORED_BYTES: usize = 256 << 20;
/// A node's log may have this size, and this much more for each request of the run.
const MAX_LOG_BYTES: u64 = 256 << 20;
const LOG_BYTES_PER_REQUEST: u64 = 100 << 10;
/// What a message on its way needs beside its body.
const OVERHEAD_BYTES: usize = 400;
/// A whole message that waits this long for its newline will not get one.
const NEWLINE_US: u64 = 2_000_000;
/// A reply with a wrong `in_reply_to` is harmless if the right one follows within this time.
const CORRECTION_US: u64 = 500_000;
const UNREAD_US: u64 = 15_000_000;
/// Without faults, some client must get its first reply within this time and this many latencies. An election is faster.
const SILENT_US: u64 = 12_000_000;
const SILENT_LATENCIES: f64 = 20.0;
/// A run at `--rate 0` sends fewer requests, and is meant to continue.
const MIN_UNANSWERED: u64 = 3;
/// The timed checks run at this interval.
const INTERVAL_US: u64 = 500_000;
/// A storm has at least this many messages in all, and this many in the last interval. Heartbeats have fewer.
const STORM_TOTAL: u64 = 100_000;
const STORM_RECENT: u64 = 2_500;

pub(super) fn size(body: &str) -> usize {
    body.len() + OVERHEAD_BYTES
}

/// A reading that has not changed since a time.
#[derive(Default)]
struct Still(Option<(u64, u64)>);

impl Still {
    fn lasts(&mut self, reading: Option<u64>, now: u64, limit: u64) -> bool {
        self.0 =
            reading.map(|reading| self.0.filter(|(known, _)| *known == reading).unwrap_or((reading, now)));
        self.0.is_some_and(|(_, since)| now - since >= limit)
    }
}

#[derive(Default)]
pub(super) struct Watch {
    partial: Still,
    unread: Still,
    /// The mistake to report unless the node sends a reply that its client recognizes.
    pub(super) stray_reply: Option<Mistake>,
    uncorrected: Still,
}

#[derive(Default)]
pub(super) struct Limits {
    pub(super) requests: u64,
    pub(super) has_reply: bool,
    /// The node and the type of the clients' first request, and the number of their requests.
    calls: Option<(usize, String, u64)>,
    silent: Still,
    checked_at: u64,
    sent_then: u64,
    /// The sender and type of most messages, by the majority vote of Boyer and Moore, and its lead.
    busiest: (usize, String, u64),
}

impl Limits {
    pub(super) fn note_call(&mut self, node: usize, request_type: &str) {
        self.calls.get_or_insert_with(|| (node, request_type.to_owned(), 0)).2 += 1;
    }

    pub(super) fn note(&mut self, record: &Record) {
        let Party::Node(node) = record.from else { return };
        let (known, message_type, lead) = &mut self.busiest;
        if *lead == 0 {
            *known = node;
            message_type.clone_from(&record.message_type);
        }
        *lead = if *message_type == record.message_type { (*lead + 1).min(1000) } else { *lead - 1 };
    }
}

impl Exchange {
    /// Returns the node that has passed a limit, and how.
    pub(in crate::systems::maelstrom) fn excess(&mut self) -> Option<(usize, Mistake)> {
        let (now, sent) = (self.now(), self.of_servers.sent + self.of_clients.sent);
        let is_due = now >= self.limits.checked_at + INTERVAL_US;
        let storm = |limits: &Limits, extent: String| {
            let (node, message_type, _) = &limits.busiest;
            let remedy =
                "forward a message only if it is new, do not answer a reply, and wait between retries";
            let details = format!("{extent}, many of the type {}", quoted(message_type.as_bytes()));
            Some((*node, Mistake::new("caused a message storm", remedy).showing(&details)))
        };
        let is_calm = is_due && !self.links.has_faults();
        if self.travelling_bytes > MAX_QUEUED_BYTES {
            return storm(&self.limits, format!("{} messages are on their way", self.travelling.len()));
        }
        if self.services.bytes > MAX_STORED_BYTES {
            return storm(&self.limits, format!("the services hold over {} MiB", MAX_STORED_BYTES >> 20));
        }
        for (number, node) in self.nodes.iter_mut().enumerate() {
            if node.waiting.len() + node.early.as_ref().map_or(0, |(early, _)| early.len()) > MAX_QUEUED_BYTES
            {
                let name = &self.settings.names[number];
                return storm(
                    &self.limits,
                    format!("{} MiB wait for {name} to read them", MAX_QUEUED_BYTES >> 20),
                );
            }
            let Some(pipes) = &node.pipes else { continue };
            if pipes.partial.len() > MAX_LINE_BYTES {
                let what = format!("wrote a line of over {} MiB", MAX_LINE_BYTES >> 20);
                let mistake = Mistake::new(&what, "end each message with a newline");
                return Some((number, mistake.showing(&quoted(&pipes.partial))));
            }
            if !is_due {
                continue;
            }
            let logged = pipes.log.metadata().map_or(0, |file| file.len());
            if self.settings.storm > 0
                && logged > MAX_LOG_BYTES + LOG_BYTES_PER_REQUEST * self.limits.requests
            {
                let what = format!("wrote {} MiB to its standard error", logged >> 20);
                let remedy = "look in its log for a loop, or allow that with --opt storm=0";
                return Some((number, Mistake::new(&what, remedy)));
            }
            let is_stray = node.watch.stray_reply.is_some() && is_calm && !node.is_hindered;
            if node.watch.uncorrected.lasts(is_stray.then_some(0), now, CORRECTION_US) {
                return node.watch.stray_reply.take().map(|mistake| (number, mistake));
            }
            let is_unended = !node.is_hindered && !pipes.partial.is_empty();
            if node.watch.partial.lasts(
                is_unended.then_some(pipes.finished_bytes).filter(|_| begins_with_object(&pipes.partial)),
                now,
                NEWLINE_US,
            ) {
                let remedy = "end each message with a newline, and flush it";
                let mistake = Mistake::new("wrote a message without a newline", remedy);
                return Some((number, mistake.showing(&quoted(&pipes.partial))));
            }
            // A program that retries in its only thread reads nothing while its peers are cut off.
            if node.watch.unread.lasts(
                pipes.behind_at().filter(|_| is_calm && !node.is_hindered),
                now,
                UNREAD_US,
            ) {
                let what = format!("has not read its standard input for {} s", UNREAD_US / 1_000_000);
                let remedy = "look in its log for a failed thread, and keep reading while a request waits for other nodes";
                return Some((number, Mistake::new(&what, remedy)));
            }
        }
        if !is_due {
            return None;
        }
        self.limits.checked_at = now;
        if let Some(silence) = self.silence(now, is_calm) {
            return Some(silence);
        }
        let (recent, requests) =
            (sent - std::mem::replace(&mut self.limits.sent_then, sent), self.limits.requests);
        let is_storm = self.settings.storm > 0
            && recent >= STORM_RECENT
            && sent > STORM_TOTAL + self.settings.storm * requests;
        storm(
            &self.limits,
            format!("the nodes sent {sent} messages for {requests} requests (--opt storm=0 allows that)"),
        )
        .filter(|_| is_storm)
    }

    fn silence(&mut self, now: u64, is_calm: bool) -> Option<(usize, Mistake)> {
        let Limits { has_reply, calls, silent, .. } = &mut self.limits;
        let (node, request, count) = calls.as_ref().filter(|_| !*has_reply && self.settings.storm > 0)?;
        let can_reply = is_calm && self.nodes.iter().all(|it| it.stage == Stage::Ready && !it.is_hindered);
        let limit = SILENT_US + (SILENT_LATENCIES * self.settings.latency_us) as u64;
        (silent.lasts(can_reply.then_some(0), now, limit) && *count >= MIN_UNANSWERED).then(|| {
            let remedy = format!(
                "send `{request}_ok` to the request's `src`, with its `msg_id` as `in_reply_to`, and flush the line, or allow the wait with --opt storm=0"
            );
            let details = format!("none of {count} requests got a reply in {} s", limit / 1_000_000);
            (*node, Mistake::new(&format!("did not answer `{request}`"), &remedy).showing(&details))
        })
    }
}
