//! Where frames leave the switch.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;

use nix::errno::Errno;
use nix::unistd::{read, write};

use super::capture::{self, Capture, FrameComment};
use super::links::{Decisions, Link};

/// The ports of the switch, node by node, and who watches them.
pub(super) struct PortSet {
    ports: Vec<OwnedFd>,
    capture: Option<Arc<Capture>>,
    /// What happened to the frame that is being carried; for the capture alone.
    comments: Vec<FrameComment>,
}

impl PortSet {
    pub(crate) fn new(ports: Vec<OwnedFd>, capture: Option<Arc<Capture>>) -> Self {
        Self { ports, capture, comments: Vec::new() }
    }

    pub(crate) fn port(&self, node: usize) -> BorrowedFd<'_> {
        self.ports[node].as_fd()
    }

    /// Takes a frame that `node` has sent, and says how long it is.
    pub(crate) fn take(&self, node: usize, buffer: &mut [u8]) -> Result<usize, Errno> {
        read(&self.ports[node], buffer)
    }

    /// Hands a frame to the node at the end of a link.
    pub(super) fn deliver(&self, link: Link, frame: &[u8], decisions: &Decisions<'_>) {
        let taken = write(&self.ports[link.destination], frame).is_ok();
        decisions.count_delivery(link, frame, taken);
        if let Some(capture) = &self.capture
            && taken
        {
            capture.received(link.destination, capture::now(), frame);
        }
    }

    /// When the frame that is now carried was sent, if anybody wants to know.
    pub(super) fn time_for_capture(&self) -> Option<u64> {
        self.capture.as_ref().map(|_| capture::now())
    }

    /// Says what happened to the frame that is being carried.
    pub(super) fn comment(&mut self, link: Link, what: &'static str) {
        if self.capture.is_some() {
            self.comments.push(FrameComment { destination: link.destination, what });
        }
    }

    /// Notes in the capture that `node` has sent a frame, with all remarks on it.
    pub(super) fn capture_sent(&mut self, node: usize, sent_at: Option<u64>, frame: &[u8]) {
        if let (Some(capture), Some(sent_at)) = (&self.capture, sent_at) {
            capture.sent(node, sent_at, frame, &self.comments);
            self.comments.clear();
        }
    }
}
