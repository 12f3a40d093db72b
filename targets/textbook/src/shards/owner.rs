//! The ranges that one server owns.
//!
//! A move has no moment with two owners: the old one stores that it has given the range up, and only then sends
//! the rows, again and again until the new one has stored them.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::internal::{RecentKeys, describe_request, field, listed, server, shown};
use serving::simple::{Request, RequestId, Response};
use serving::simulator::Digest;
use tracing::info;

use super::{Io, Message, SCANS_PAST_END, TRUSTS_ROUTING, WRITES_DURING_MOVE};
use crate::registers;

const RANGES_PER_SERVER: u64 = 2;
/// The width of a fixed range of ordered keys.
const FIXED_WIDTH: u64 = 10;
/// A range with more rows splits, unless its server already has [`MAX_RANGES`].
const SPLIT_ROWS: usize = 16;
const MAX_RANGES: usize = 6;
const MAX_SEARCHED: usize = 200;
/// The key of a row that is an element of the set.
const ELEMENT: &str = "";

/// The positions from `start` up to `end`, which is excluded.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Range {
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) owner: usize,
    /// It grows with every move and split.
    pub(super) version: u64,
}

/// Shortens a position. Hashes are shown in thousandths of all hashes.
pub(super) fn place(position: u64) -> String {
    match position {
        u64::MAX => "the end".to_owned(),
        _ if position > u64::from(u32::MAX) => (position / (u64::MAX / 1000)).to_string(),
        _ => position.to_string(),
    }
}

/// A range is named after its start.
impl std::fmt::Display for Range {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "range {}", place(self.start))
    }
}

/// The position and the key of a row.
type RowId = (u64, String);

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Transfer {
    range: Range,
    rows: Vec<(RowId, i64)>,
    /// The new owner must not execute a forwarded request that the old one has executed.
    sessions: BTreeMap<u32, u64>,
}

impl Transfer {
    pub(super) fn describe(&self) -> String {
        let row = |((_, key), value): &(RowId, i64)| {
            if key == ELEMENT { format!("element {value}") } else { format!("{key} = {value}") }
        };
        format!("Move {} with {}", self.range, listed(&self.rows, row))
    }
}

pub(super) fn initial_ranges(io: &Io<'_>) -> Vec<Range> {
    let count = if io.setting("ranges") == "fixed" { RANGES_PER_SERVER * io.servers() as u64 } else { 1 };
    let width = if io.setting("partitioning") == "hash" { u64::MAX / count } else { FIXED_WIDTH };
    let range = |n: u64| {
        let end = if n + 1 == count { u64::MAX } else { (n + 1) * width };
        Range { start: n * width, end, owner: n as usize % io.servers(), version: 1 }
    };
    (0..count).map(range).collect()
}

/// Returns the row of a request. Keys are ordered by the number at their end.
pub(super) fn row_of(io: &Io<'_>, request: &Request) -> Option<RowId> {
    let (number, key) = match (request, registers::key(request)) {
        (Request::Add { element }, _) => (element.cast_unsigned(), ELEMENT),
        (_, key) => (key?.trim_start_matches(|c: char| !c.is_ascii_digit()).parse().unwrap_or(0), key?),
    };
    let position = if io.setting("partitioning") == "hash" { Digest::of((number, key)) } else { number };
    Some((position.min(u64::MAX - 1), key.to_owned()))
}

pub(super) struct Owner {
    /// The owned ranges by their start.
    ranges: BTreeMap<u64, Range>,
    rows: BTreeMap<RowId, i64>,
    /// The number of each client's last change.
    sessions: BTreeMap<u32, u64>,
    /// The moves that the new owner has not acknowledged, and those that this server has received.
    outgoing: BTreeMap<(u64, u64), Transfer>,
    received: BTreeMap<(u64, u64), ()>,
    /// The ranges that this server serves although it has given them up. Only seeded bugs have any.
    former: Vec<Range>,
    move_at: Duration,
    recent: RecentKeys,
}

impl Owner {
    pub(super) fn start(io: &mut Io<'_>, initial: &[Range]) -> Self {
        let mut owner = Owner {
            ranges: io.load("ranges"),
            rows: io.load("rows"),
            sessions: io.load("sessions"),
            outgoing: io.load("outgoing"),
            received: io.load("received"),
            former: Vec::new(),
            recent: RecentKeys::default(),
            move_at: io.duration("rebalance-interval"),
        };
        if !io.load_one::<bool>("has-started") {
            io.put("has-started", &(), &true);
            let me = io.me();
            initial.iter().filter(|range| range.owner == me).for_each(|range| owner.own(io, *range));
        }
        owner
    }

    pub(super) fn state(&self) -> Vec<(String, String)> {
        let mut state = vec![
            field("owns", &listed(self.ranges.values(), Range::to_string)),
            field(
                "is moving",
                &listed(self.outgoing.values(), |it| format!("{} to {}", it.range, server(it.range.owner))),
            ),
        ];
        state.extend(
            (!self.former.is_empty()).then(|| field("also serves", &listed(&self.former, Range::to_string))),
        );
        // The rows are ordered by position, so a large table is not searched for a key.
        let value = |key: &str| self.rows.iter().find(|((_, it), _)| it == key).map(|(_, value)| value);
        if self.rows.len() <= MAX_SEARCHED {
            state.extend(self.recent.fields(&|key| shown(value(key))));
        }
        state
    }

    fn own(&mut self, io: &mut Io<'_>, range: Range) {
        io.put("ranges", &range.start, &range);
        self.ranges.insert(range.start, range);
    }

    fn range_at(&self, position: u64) -> Option<&Range> {
        self.ranges.values().chain(&self.former).find(|range| (range.start..range.end).contains(&position))
    }

    fn rows_in(&self, start: u64, end: u64) -> impl Iterator<Item = (&RowId, &i64)> {
        self.rows.range((start, String::new())..(end, String::new()))
    }

    /// Returns `None` if this server does not own the key.
    pub(super) fn serve(&mut self, io: &mut Io<'_>, id: RequestId, request: &Request) -> Option<Response> {
        let Some(row) = row_of(io, request) else { return Some(Response::unsupported()) };
        let range = *self.range_at(row.0)?;
        if self.ranges.get(&range.start) != Some(&range) {
            info!(
                "served \"{}\" from its old copy of {range}, which it has given away",
                describe_request(request)
            );
        }
        let mut value = self.rows.get(&row).copied();
        let response = match request {
            Request::Read { .. } => return Some(Response::Value(value)),
            _ if self.sessions.get(&id.client).is_some_and(|last| *last >= id.number) => {
                return Some(Response::Unknown("the request was delivered before".to_owned()));
            }
            Request::Add { element } => {
                value = Some(*element);
                Response::Done
            }
            _ => registers::apply(&mut value, request),
        };
        self.note_session(io, id.client, id.number);
        self.write(io, row, value);
        Some(response)
    }

    fn note_session(&mut self, io: &mut Io<'_>, client: u32, number: u64) {
        let last = self.sessions.entry(client).or_default();
        if number > *last {
            *last = number;
            io.put("sessions", &client, &number);
        }
    }

    fn write(&mut self, io: &mut Io<'_>, row: RowId, value: Option<i64>) {
        if row.1 != ELEMENT {
            self.recent.touch(&row.1);
        }
        if let Some(value) = value {
            io.put("rows", &row, &value);
            self.rows.insert(row, value);
        } else if self.rows.remove(&row).is_some() {
            io.delete("rows", &row);
        }
    }

    pub(super) fn scan(&self, io: &Io<'_>, position: u64) -> Option<(Vec<i64>, u64)> {
        let end = self.range_at(position)?.end;
        // BUG shards.scans-past-the-end: the reader continues at `end`, and gets the later rows again.
        let rows = self.rows_in(position, if io.has_bug(SCANS_PAST_END) { u64::MAX } else { end });
        Some((rows.filter(|((_, key), _)| key == ELEMENT).map(|(_, value)| *value).collect(), end))
    }

    pub(super) fn rebalance(&mut self, io: &mut Io<'_>) {
        if io.setting("ranges") == "splitting" && self.ranges.len() < MAX_RANGES {
            self.split(io);
        }
        if io.now() < self.move_at {
            return;
        }
        let interval = io.duration("rebalance-interval");
        self.move_at =
            io.now() + interval / 2 + Duration::from_micros(io.random(interval.as_micros() as u64));
        let chosen = self.ranges.keys().nth(io.random(self.ranges.len() as u64) as usize).copied();
        // An unreachable server must not receive one range after another.
        let Some(range) =
            chosen.filter(|_| self.outgoing.is_empty()).and_then(|start| self.ranges.remove(&start))
        else {
            return;
        };
        let owner = (io.me() + 1 + io.random(io.servers() as u64 - 1) as usize) % io.servers();
        let rows: Vec<_> =
            self.rows_in(range.start, range.end).map(|(row, value)| (row.clone(), *value)).collect();
        // BUG shards.writes-during-move, shards.trusts-stale-routing: the server still serves the range.
        if io.has_bug(WRITES_DURING_MOVE) || io.has_bug(TRUSTS_ROUTING) {
            self.former.push(range);
        } else {
            rows.iter().for_each(|(row, _)| self.write(io, row.clone(), None));
        }
        let range = Range { owner, version: range.version + 1, ..range };
        info!("began to move {range} to {}", server(owner));
        let transfer = Transfer { range, rows, sessions: self.sessions.clone() };
        io.delete("ranges", &range.start);
        io.put("outgoing", &(range.start, range.version), &transfer);
        io.send(owner, &Message::Transfer(transfer.clone()));
        self.outgoing.insert((range.start, range.version), transfer);
    }

    fn split(&mut self, io: &mut Io<'_>) {
        let middle = |range: &Range| {
            self.rows_in(range.start, range.end).nth(SPLIT_ROWS)?;
            let ((middle, _), _) =
                self.rows_in(range.start, range.end).nth(self.rows_in(range.start, range.end).count() / 2)?;
            (*middle > range.start).then_some((Range { version: range.version + 1, ..*range }, *middle))
        };
        if let Some((range, middle)) = self.ranges.values().rev().find_map(middle) {
            info!("split {range} at {}", place(middle));
            self.own(io, Range { end: middle, ..range });
            self.own(io, Range { start: middle, ..range });
        }
    }

    pub(super) fn receive(
        &mut self,
        io: &mut Io<'_>,
        from: usize,
        Transfer { range, rows, sessions }: Transfer,
    ) {
        // The range may have moved on since the first copy of this message.
        if self.received.insert((range.start, range.version), ()).is_none() {
            io.put("received", &(range.start, range.version), &());
            info!("took over {range} from {}", server(from));
            self.own(io, range);
            rows.into_iter().for_each(|(row, value)| self.write(io, row, Some(value)));
            sessions.into_iter().for_each(|(client, number)| self.note_session(io, client, number));
            io.broadcast(&Message::Owns(vec![range]));
        }
        io.send(from, &Message::Received(range));
    }

    pub(super) fn complete_move(&mut self, io: &mut Io<'_>, range: Range) {
        if self.outgoing.remove(&(range.start, range.version)).is_some() {
            info!("finished the move of {range} to {}", server(range.owner));
            io.delete("outgoing", &(range.start, range.version));
        }
        if !io.has_bug(TRUSTS_ROUTING) {
            self.former.retain(|former| former.start != range.start);
        }
    }

    pub(super) fn announce(&self, io: &mut Io<'_>) {
        io.broadcast(&Message::Owns(self.ranges.values().copied().collect()));
        self.outgoing
            .values()
            .for_each(|transfer| io.send(transfer.range.owner, &Message::Transfer(transfer.clone())));
    }
}
