//! Frames in flight: what links with conditions deliver later.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use super::fate::Nanos;
use super::links::Link;

/// The most that is in flight over all links, with what holding a frame costs.
const MOST_BYTES: usize = 64 << 20;
const OVERHEAD: usize = 128;

/// A frame on its way.
#[derive(Debug)]
pub(super) struct Flying {
    pub(super) due: Nanos,
    pub(crate) link: Link,
    /// Which edition of conditions it was sent under.
    pub(super) edition: u64,
    pub(crate) frame: Box<[u8]>,
    /// Frames due at the same time keep the order in which they were sent.
    sequence: u64,
}

/// All frames on their way, by when they are due.
#[derive(Debug, Default)]
pub(super) struct Flight {
    frames: BinaryHeap<Flying>,
    bytes: usize,
    sequence: u64,
}

impl Flight {
    /// Sends a copy of `frame` on its way; false if there is no room for it.
    pub(super) fn launch(&mut self, due: Nanos, link: Link, edition: u64, frame: &[u8]) -> bool {
        let room = frame.len() + OVERHEAD;
        if self.bytes + room > MOST_BYTES {
            return false;
        }
        self.bytes += room;
        self.sequence += 1;
        let sequence = self.sequence;
        self.frames.push(Flying { due, link, edition, frame: frame.into(), sequence });
        true
    }

    /// Whether nothing is on its way.
    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    /// When the next is due.
    pub(super) fn next_due(&self) -> Option<Nanos> {
        self.frames.peek().map(|flying| flying.due)
    }

    /// The next frame, if it is due.
    pub(super) fn land(&mut self, now: Nanos) -> Option<Flying> {
        if self.next_due()? > now {
            return None;
        }
        let flying = self.frames.pop()?;
        self.bytes -= flying.frame.len() + OVERHEAD;
        Some(flying)
    }

    /// Takes out all frames whose conditions are gone, in the order in which they
    /// would have landed.
    pub(super) fn release(&mut self, is_gone: impl Fn(&Flying) -> bool) -> Vec<Flying> {
        let frames = std::mem::take(&mut self.frames).into_sorted_vec().into_iter().rev();
        let (gone, staying): (Vec<_>, Vec<_>) = frames.partition(is_gone);
        self.bytes -= gone.iter().map(|flying| flying.frame.len() + OVERHEAD).sum::<usize>();
        self.frames = staying.into();
        gone
    }
}

// The greatest of a heap comes first: that is whoever is due first.
impl Ord for Flying {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.due, other.sequence).cmp(&(self.due, self.sequence))
    }
}

impl PartialOrd for Flying {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Flying {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Flying {}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(destination: usize) -> Link {
        Link { source: 0, destination, at: destination }
    }

    fn landed(flight: &mut Flight, now: Nanos) -> Vec<u8> {
        std::iter::from_fn(|| flight.land(now)).map(|flying| flying.frame[0]).collect()
    }

    #[test]
    fn frames_land_when_they_are_due_and_in_order() {
        let mut flight = Flight::default();
        for (due, name) in [(30, 3), (10, 1), (20, 20), (20, 21), (20, 22)] {
            assert!(flight.launch(due, link(1), 0, &[name]));
        }
        assert_eq!(flight.next_due(), Some(10));
        assert_eq!(landed(&mut flight, 9), [0; 0]);
        assert_eq!(landed(&mut flight, 20), [1, 20, 21, 22]);
        assert_eq!(landed(&mut flight, 1000), [3]);
        assert_eq!((flight.next_due(), flight.bytes), (None, 0));
    }

    #[test]
    fn what_is_in_flight_is_bounded_in_bytes() {
        let mut flight = Flight::default();
        let large = vec![0; 1 << 20];
        let launched = (0..100).filter(|_| flight.launch(5, link(1), 0, &large)).count();
        assert_eq!(launched, 63);
        assert!(flight.land(5).is_some());
        assert!(flight.launch(5, link(1), 0, &large));
    }

    #[test]
    fn released_frames_keep_the_order_in_which_they_would_have_landed() {
        let mut flight = Flight::default();
        for (due, destination, name) in [(300, 1, 4), (100, 1, 1), (200, 2, 9), (200, 1, 2), (200, 1, 3)] {
            flight.launch(due, link(destination), 0, &[name]);
        }
        let released = flight.release(|flying| flying.link.destination == 1);
        assert_eq!(released.iter().map(|flying| flying.frame[0]).collect::<Vec<_>>(), [1, 2, 3, 4]);
        assert_eq!(landed(&mut flight, 200), [9]);
        assert_eq!(flight.bytes, 0);
    }
}
