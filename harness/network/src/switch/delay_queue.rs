//! The queue of delayed frames.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use super::links::Link;
use super::outcome::Nanos;

/// The memory limit for delayed frames on all links, including overhead.
const MAX_BYTES: usize = 64 << 20;
const OVERHEAD: usize = 128;

#[derive(Debug)]
pub(super) struct DelayedFrame {
    pub(super) due: Nanos,
    pub(crate) link: Link,
    /// The generation of the link conditions that delayed the frame.
    pub(super) generation: u64,
    pub(crate) frame: Box<[u8]>,
    /// Frames due at the same time keep the order in which they were sent.
    sequence: u64,
}

/// All delayed frames, ordered by due time.
#[derive(Debug, Default)]
pub(super) struct DelayQueue {
    frames: BinaryHeap<DelayedFrame>,
    bytes: usize,
    sequence: u64,
}

impl DelayQueue {
    /// Queues a copy of `frame`. Returns `false` if that would exceed the memory limit.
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

    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub(super) fn next_due(&self) -> Option<Nanos> {
        self.frames.peek().map(|delayed| delayed.due)
    }

    /// Removes and returns the next frame if it is due.
    pub(super) fn pop_due(&mut self, now: Nanos) -> Option<DelayedFrame> {
        if self.next_due()? > now {
            return None;
        }
        let delayed = self.frames.pop()?;
        self.bytes -= delayed.frame.len() + OVERHEAD;
        Some(delayed)
    }

    /// Removes all frames that match the predicate and returns them in delivery order.
    pub(super) fn release(&mut self, is_gone: impl Fn(&DelayedFrame) -> bool) -> Vec<DelayedFrame> {
        let frames = std::mem::take(&mut self.frames).into_sorted_vec().into_iter().rev();
        let (gone, staying): (Vec<_>, Vec<_>) = frames.partition(is_gone);
        self.bytes -= gone.iter().map(|delayed| delayed.frame.len() + OVERHEAD).sum::<usize>();
        self.frames = staying.into();
        gone
    }
}

// Reversed, because `BinaryHeap` is a max-heap and the earliest frame must come first.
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
    fn frames_are_delivered_in_order_when_due() {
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
    fn queue_size_is_bounded_in_bytes() {
        let mut delay_queue = DelayQueue::default();
        let large = vec![0; 1 << 20];
        let queued = (0..100).filter(|_| delay_queue.push(5, link(1), 0, &large)).count();
        assert_eq!(queued, 63);
        assert!(delay_queue.pop_due(5).is_some());
        assert!(delay_queue.push(5, link(1), 0, &large));
    }

    #[test]
    fn released_frames_keep_delivery_order() {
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
