//! Shows the bytes of TCP connections to a watch of calls, and holds the segments that it asks for.
//!
//! Each packet is forwarded, replaced or dropped, because a kernel's packet queue can do no more. If only its first
//! bytes may pass, it is shortened, and its sender transmits the rest again.

use std::collections::{BTreeMap, BTreeSet};

use calls::{Ends, Fate, Gate, Opening, Side, Tap, Verdict, Watch};

use super::segment::{End, Segment};

/// Beyond this, connections are forgotten. Those that are still open are recognized again.
const MAX_FLOWS: usize = 10_000;
/// Further packets of a held connection are dropped, and TCP sends them again.
const MAX_HELD_PACKETS: usize = 1000;

/// What becomes of a packet that [`Flows`] has taken. `P` identifies the packet.
pub(crate) struct Release<P> {
    pub(crate) packet: P,
    /// The frame for its receiver, unless it is dropped.
    pub(crate) onward: Option<Vec<u8>>,
    /// A reset for its sender. Without it, the sender's next packet draws one from the other end.
    pub(crate) back: Option<Vec<u8>>,
}

impl<P> Release<P> {
    fn of(packet: P, onward: Option<Vec<u8>>) -> Self {
        Release { packet, onward, back: None }
    }
}

#[derive(Default)]
struct Stream {
    /// The sequence number of the first byte that the tap has not seen.
    next: Option<u32>,
    is_closed: bool,
}

struct Held<P> {
    side: Side,
    /// The sequence number of the first byte that waits.
    from: u32,
    gate: Gate,
    packets: Vec<(P, Vec<u8>)>,
}

struct Flow<P> {
    caller: End,
    /// `None` once it has ended, so that a repeated request is no new call.
    tap: Option<Tap>,
    streams: [Stream; 2],
    held: Option<Held<P>>,
}

pub(crate) struct Flows<P> {
    watch: Watch,
    all: BTreeMap<(End, End), Flow<P>>,
    /// The connections that have packets waiting.
    holding: BTreeSet<(End, End)>,
    due: Vec<Release<P>>,
}

/// Returns how far `later` is ahead of `earlier`, or `None` if it is behind. Sequence numbers wrap around.
fn distance(earlier: u32, later: u32) -> Option<usize> {
    usize::try_from(later.wrapping_sub(earlier) as i32).ok()
}

impl<P> Flows<P> {
    pub(crate) fn new(watch: Watch) -> Self {
        Flows { watch, all: BTreeMap::new(), holding: BTreeSet::new(), due: Vec::new() }
    }

    /// Returns whether it takes the packet. Given the side of the sender, `ends` names a connection to watch.
    pub(crate) fn intercept(
        &mut self,
        packet: P,
        frame: &[u8],
        ends: impl FnOnce(Side) -> Option<Ends>,
    ) -> bool {
        let Some(segment) = Segment::parse(frame) else { return false };
        let key = segment.connection();
        let is_new = segment.requests_connection() || segment.has_payload && !self.all.contains_key(&key);
        if is_new && !self.holding.contains(&key) {
            self.follow(&segment, ends);
        }
        let Some(flow) = self.all.get_mut(&key) else { return false };
        let side = if segment.sender == flow.caller { Side::Caller } else { Side::Callee };
        // The tap may be about to hold another call. An end waits, or a retransmission would overtake its reset.
        if flow.held.as_ref().is_some_and(|held| held.gate.fate() == Some(Fate::Pass)) {
            flow.settle(&mut self.due);
        }
        flow.show(side, &segment, frame);
        if let Some(tap) = flow.tap.as_mut().filter(|_| side == Side::Callee && segment.closes()) {
            tap.end_answers();
        }
        let Some(held) = &mut flow.held else {
            if segment.resets() || flow.streams.iter().all(|stream| stream.is_closed) {
                flow.tap = None;
            }
            return false;
        };
        let passing = distance(segment.sequence, held.from).unwrap_or(0);
        if held.side != side || passing >= segment.payload(frame).len() && !segment.closes() {
            return false;
        }
        if passing > 0 {
            self.due.push(Release::of(packet, Some(segment.shortened(frame, passing))));
        } else if held.packets.len() < MAX_HELD_PACKETS {
            held.packets.push((packet, frame.to_vec()));
            self.holding.insert(key);
        } else {
            self.due.push(Release::of(packet, None));
        }
        true
    }

    fn follow(&mut self, segment: &Segment, ends: impl FnOnce(Side) -> Option<Ends>) {
        let (caller, opening) = match segment.requests_connection() {
            true => (segment.sender, Opening::Seen),
            false => (segment.connection().0, Opening::Missed),
        };
        let side = if segment.sender == caller { Side::Caller } else { Side::Callee };
        let Some(ends) = ends(side) else { return };
        if self.all.len() >= MAX_FLOWS {
            self.forget();
        }
        let tap = Some(Tap::new(&self.watch, ends, opening));
        self.all.insert(segment.connection(), Flow { caller, tap, streams: Default::default(), held: None });
    }

    /// Frees at least half of the places, those of ended connections first.
    fn forget(&mut self) {
        self.all.retain(|_, flow| flow.tap.is_some());
        if self.all.len() > MAX_FLOWS / 2 {
            self.all.retain(|key, _| self.holding.contains(key));
        }
    }

    /// Returns whether packets can become due although none arrives.
    pub(crate) fn is_holding(&self) -> bool {
        !self.holding.is_empty()
    }

    /// Closes each connection in place of its held answer. Returns whether there was one.
    pub(crate) fn close_held_answers(&mut self) -> bool {
        let mut has_closed = false;
        for flow in self.all.values_mut() {
            if flow.held.as_ref().is_some_and(|held| held.side == Side::Callee && held.gate.fate().is_none())
            {
                flow.carry_out(Fate::Close, &mut self.due);
                has_closed = true;
            }
        }
        has_closed
    }

    pub(crate) fn take_due(&mut self) -> Vec<Release<P>> {
        self.holding.retain(|key| {
            let Some(flow) = self.all.get_mut(key) else { return false };
            flow.settle(&mut self.due);
            flow.held.is_some()
        });
        std::mem::take(&mut self.due)
    }
}

impl<P> Flow<P> {
    /// Gives the tap the bytes of the segment that are new.
    fn show(&mut self, side: Side, segment: &Segment, frame: &[u8]) {
        let stream = &mut self.streams[side as usize];
        stream.is_closed |= segment.closes();
        let Some(tap) = self.tap.as_mut().filter(|_| segment.has_payload) else { return };
        let payload = segment.payload(frame);
        let repeated = distance(segment.sequence, stream.next.unwrap_or(segment.sequence));
        if repeated.is_none() {
            tap.lose_track();
        }
        let repeated = repeated.unwrap_or(0);
        if repeated >= payload.len() {
            return;
        }
        stream.next = Some(segment.sequence.wrapping_add(payload.len() as u32));
        if let Verdict::Hold { from, gate } = tap.inspect(side, &payload[repeated..]) {
            let from = segment.sequence.wrapping_add((repeated + from) as u32);
            self.held = Some(Held { side, from, gate, packets: Vec::new() });
        }
    }

    /// Carries out the decision on the held packets, if there is one.
    fn settle(&mut self, due: &mut Vec<Release<P>>) {
        if let Some(fate) = self.held.as_ref().and_then(|held| held.gate.fate()) {
            self.carry_out(fate, due);
        }
    }

    /// An end needs a packet to replace.
    fn carry_out(&mut self, fate: Fate, due: &mut Vec<Release<P>>) {
        let Some(held) = self.held.take_if(|held| fate == Fate::Pass || !held.packets.is_empty()) else {
            return;
        };
        if fate == Fate::Pass {
            return due
                .extend(held.packets.into_iter().map(|(packet, frame)| Release::of(packet, Some(frame))));
        }
        self.tap = None;
        for (packet, frame) in held.packets {
            due.push(match Segment::parse(&frame) {
                Some(segment) if fate == Fate::Close && !segment.resets() => {
                    Release::of(packet, Some(segment.end_of_stream_at(&frame, held.from)))
                }
                Some(segment) => {
                    let mut onward = segment.reset_for_receiver_at(held.from);
                    let mut back = segment.reset_for_sender();
                    match (held.gate.answer(), held.side) {
                        (Some(answer), Side::Caller) => back = segment.answered_with(&answer),
                        (Some(answer), Side::Callee) => onward = segment.ending_in(&answer, held.from),
                        (None, _) => {}
                    }
                    Release { packet, onward: Some(onward), back: Some(back) }
                }
                None => Release::of(packet, None),
            });
        }
    }
}
