//! Frames in flight: what links with conditions deliver later.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use super::links::Link;
use super::outcome::Nanos;

/// The most that is in flight over all links, with what holding a frame costs.
const MAX_BYTES: usize = 64 << 20;
const OVERHEAD: usize = 128;

/// A frame on its way.
#[derive(Debug)]
pub(super) struct DelayedFrame {
    pub(super) due: Nanos,
    pub(crate) link: Link,
    /// Which edition of conditions it was sent under.
    pub(super) generation: u64,
    pub(crate) frame: Box<[u8]>,
    /// Frames due at the same time keep the order in which they were sent.
    sequence: u64,
}

/// All frames on their way, by when they are due.
#[derive(Debug, Default)]
pub(super) struct DelayQueue {
    frames: BinaryHeap<DelayedFrame>,
    bytes: usize,
    sequence: u64,
}

impl DelayQueue {
    /// Sends a copy of `frame` on its way; false if there is no room for it.
    pub(super) fn push(&mut self, due: Nanos, link: Link, generation: u64, frame: &[u8]) -> bool {
        let size = frame.len() + OVERHEAD;
        if self.bytes + size > MAX_BYTES {
            return false;
        }
        self.bytes += size;
        self.sequence += 1;
        let sequence = self.sequence;
        self.frames.push(DelayedFrame { due, link, generation, frame: frame.into(), sequence });
        true
    }

    /// Whether nothing is on its way.
    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    /// When the next is due.
    pub(super) fn next_due(&self) -> Option<Nanos> {
        self.frames.peek().map(|delayed| delayed.due)
    }

    /// The next frame, if it is due.
    pub(super) fn pop_due(&mut self, now: Nanos) -> Option<DelayedFrame> {
        if self.next_due()? > now {
            return None;
        }
        let delayed = self.frames.pop()?;
        self.bytes -= delayed.frame.len() + OVERHEAD;
        Some(delayed)
    }

    /// Takes out all frames whose conditions are gone, in the order in which they
    /// would have landed.
    pub(super) fn release(&mut self, is_gone: impl Fn(&DelayedFrame) -> bool) -> Vec<DelayedFrame> {
        let frames = std::mem::take(&mut self.frames).into_sorted_vec().into_iter().rev();
        let (gone, staying): (Vec<_>, Vec<_>) = frames.partition(is_gone);
        self.bytes -= gone.iter().map(|delayed| delayed.frame.len() + OVERHEAD).sum::<usize>();
        self.frames = staying.into();
        gone
    }
}

// The greatest of a heap comes first: that is whoever is due first.
impl Ord for DelayedFrame {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.due, other.sequence).cmp(&(self.due, self.sequence))
    }
}

impl PartialOrd for DelayedFrame {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for DelayedFrame {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for DelayedFrame {}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(destination: usize) -> Link {
        Link { source: 0, destination, at: destination }
    }

    fn due_frames(delay_queue: &mut DelayQueue, now: Nanos) -> Vec<u8> {
        std::iter::from_fn(|| delay_queue.pop_due(now)).map(|delayed| delayed.frame[0]).collect()
    }

    #[test]
    fn frames_land_when_they_are_due_and_in_order() {
        let mut delay_queue = DelayQueue::default();
        for (due, name) in [(30, 3), (10, 1), (20, 20), (20, 21), (20, 22)] {
            assert!(delay_queue.push(due, link(1), 0, &[name]));
        }
        assert_eq!(delay_queue.next_due(), Some(10));
        assert_eq!(due_frames(&mut delay_queue, 9), [0; 0]);
        assert_eq!(due_frames(&mut delay_queue, 20), [1, 20, 21, 22]);
        assert_eq!(due_frames(&mut delay_queue, 1000), [3]);
        assert_eq!((delay_queue.next_due(), delay_queue.bytes), (None, 0));
    }

    #[test]
    fn what_is_in_flight_is_bounded_in_bytes() {
        let mut delay_queue = DelayQueue::default();
        let large = vec![0; 1 << 20];
        let queued = (0..100).filter(|_| delay_queue.push(5, link(1), 0, &large)).count();
        assert_eq!(queued, 63);
        assert!(delay_queue.pop_due(5).is_some());
        assert!(delay_queue.push(5, link(1), 0, &large));
    }

    #[test]
    fn released_frames_keep_the_order_in_which_they_would_have_landed() {
        let mut delay_queue = DelayQueue::default();
        for (due, destination, name) in [(300, 1, 4), (100, 1, 1), (200, 2, 9), (200, 1, 2), (200, 1, 3)] {
            delay_queue.push(due, link(destination), 0, &[name]);
        }
        let released = delay_queue.release(|delayed| delayed.link.destination == 1);
        assert_eq!(released.iter().map(|delayed| delayed.frame[0]).collect::<Vec<_>>(), [1, 2, 3, 4]);
        assert_eq!(due_frames(&mut delay_queue, 200), [9]);
        assert_eq!(delay_queue.bytes, 0);
    }
}
