//! Sends requests to the presumed owner of their key, and reads the set range by range.

use std::collections::BTreeMap;
use std::time::Duration;

use serving::internal::CollectTree;
use serving::simple::{Caller, Request, RequestId, Response};

use super::owner::{Range, place, row_of};
use super::{GOSSIP_INTERVAL, Io, Message, SCANS_BY_OLD_MAP};

const REQUEST_LIMIT: Duration = Duration::from_millis(700);

struct Routed {
    caller: Caller,
    request: Request,
    /// The position of the key, or that up to which the set is read.
    position: u64,
    elements: Vec<i64>,
    began: Duration,
    resend_at: Duration,
}

pub(super) struct Router {
    /// The newest known version of each range, by its start. Ranges split and never merge.
    table: BTreeMap<u64, Range>,
    routed: BTreeMap<RequestId, Routed>,
}

impl Router {
    pub(super) fn new(initial: &[Range]) -> Self {
        Router {
            table: initial.iter().map(|range| (range.start, *range)).collect_map(),
            routed: BTreeMap::new(),
        }
    }

    pub(super) fn learn(&mut self, ranges: impl IntoIterator<Item = Range>) {
        for range in ranges {
            let known = self.table.entry(range.start).or_insert(range);
            if known.version < range.version {
                *known = range;
            }
        }
    }

    fn lookup(&self, position: u64) -> Option<Range> {
        self.table.range(..=position).next_back().map(|(_, range)| *range)
    }

    pub(super) fn begin(&mut self, io: &mut Io<'_>, caller: Caller, request: Request) {
        let (position, now) = (row_of(io, &request).map_or(0, |(position, _)| position), io.now());
        self.routed.insert(
            caller.id,
            Routed { caller, request, position, elements: Vec::new(), began: now, resend_at: now },
        );
        self.send(io, caller.id);
    }

    fn send(&mut self, io: &mut Io<'_>, id: RequestId) {
        let Some(range) = self.routed.get(&id).and_then(|routed| self.lookup(routed.position)) else {
            return;
        };
        let Some(routed) = self.routed.get_mut(&id) else { return };
        routed.resend_at = io.now() + GOSSIP_INTERVAL;
        match &routed.request {
            Request::Elements => io.send(range.owner, &Message::Scan(id, routed.position)),
            request => io.send(range.owner, &Message::Forward(id, request.clone())),
        }
    }

    pub(super) fn answered(&mut self, io: &mut Io<'_>, id: RequestId, response: Option<Response>) {
        match response {
            Some(response) => {
                self.routed.remove(&id).into_iter().for_each(|it| io.respond(it.caller, response.clone()))
            }
            // The table may be right by the next tick.
            None => self.routed.get_mut(&id).into_iter().for_each(|routed| routed.resend_at = io.now()),
        }
    }

    pub(super) fn scanned(
        &mut self,
        io: &mut Io<'_>,
        id: RequestId,
        position: u64,
        found: Option<(Vec<i64>, u64)>,
    ) {
        let presumed_end = self.lookup(position).map_or(u64::MAX, |range| range.end);
        let Some(routed) = self.routed.get_mut(&id).filter(|routed| routed.position == position) else {
            return;
        };
        let Some((elements, end)) = found else { return self.answered(io, id, None) };
        routed.elements.extend(elements);
        // BUG shards.scans-by-old-map: the range may have been split since the table was updated.
        routed.position = if io.has_bug(SCANS_BY_OLD_MAP) { end.max(presumed_end) } else { end };
        if routed.position != end {
            tracing::info!(
                "continues a scan at {}, by its own table, and not at {}",
                place(routed.position),
                place(end)
            );
        }
        if routed.position < u64::MAX {
            return self.send(io, id);
        }
        let elements = std::mem::take(&mut routed.elements);
        self.answered(io, id, Some(Response::Elements(elements)));
    }

    pub(super) fn tick(&mut self, io: &mut Io<'_>) {
        let now = io.now();
        for (_, routed) in self.routed.extract_if(.., |_, routed| now >= routed.began + REQUEST_LIMIT) {
            io.respond(routed.caller, Response::Unknown("the owner did not answer in time".to_owned()));
        }
        let due: Vec<RequestId> =
            self.routed.iter().filter(|(_, routed)| now >= routed.resend_at).map(|(id, _)| *id).collect();
        due.into_iter().for_each(|id| self.send(io, id));
    }
}
