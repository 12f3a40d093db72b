//! Reads and writes frames on the switch's ports.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;

use nix::errno::Errno;
use nix::unistd::{read, write};

use super::capture::{self, Capture, FrameComment};
use super::links::{Decisions, Link};

/// The port of each node, and the packet capture if enabled.
pub(super) struct PortSet {
    ports: Vec<OwnedFd>,
    capture: Option<Arc<Capture>>,
    /// Capture comments for the frame being forwarded.
    comments: Vec<FrameComment>,
}

impl PortSet {
    pub(crate) fn new(ports: Vec<OwnedFd>, capture: Option<Arc<Capture>>) -> Self {
        Self { ports, capture, comments: Vec::new() }
    }

    pub(crate) fn port(&self, node: usize) -> BorrowedFd<'_> {
        self.ports[node].as_fd()
    }

    /// Reads a frame sent by `node` and returns its length.
    pub(crate) fn take(&self, node: usize, buffer: &mut [u8]) -> Result<usize, Errno> {
        read(&self.ports[node], buffer)
    }

    /// Delivers a frame to the link's destination.
    pub(super) fn deliver(&self, link: Link, frame: &[u8], decisions: &Decisions<'_>) {
        let taken = write(&self.ports[link.destination], frame).is_ok();
        decisions.count_delivery(link, frame, taken);
        if let Some(capture) = &self.capture
            && taken
        {
            capture.received(link.destination, capture::now(), frame);
        }
    }

    /// Returns a timestamp if packet capture is enabled.
    pub(super) fn time_for_capture(&self) -> Option<u64> {
        self.capture.as_ref().map(|_| capture::now())
    }

    /// Adds a capture comment to the frame being forwarded.
    pub(super) fn comment(&mut self, link: Link, what: &'static str) {
        if self.capture.is_some() {
            self.comments.push(FrameComment { destination: link.destination, what });
        }
    }

    /// Captures a frame sent by `node`, together with its comments.
    pub(super) fn capture_sent(&mut self, node: usize, sent_at: Option<u64>, frame: &[u8]) {
        if let (Some(capture), Some(sent_at)) = (&self.capture, sent_at) {
            capture.sent(node, sent_at, frame, &self.comments);
            self.comments.clear();
        }
    }
}
