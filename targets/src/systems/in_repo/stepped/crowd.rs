//! Keeps one client free to find a new leader while all others wait at an isolated one.

use std::cell::RefCell;
use std::net::SocketAddrV4;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use crate::clients::definite::{ClientError, ErrorClass};

/// The number of clients that wait at each node.
type Counts = [AtomicUsize; 256];

thread_local! {
    /// A thread performs one simulation at a time, whereas a target serves many.
    static CURRENT: RefCell<Weak<Counts>> = const { RefCell::new(Weak::new()) };
}

/// One client's view of the clients of its simulation.
pub(crate) struct Crowd(Arc<Counts>);

/// Counts a client as waiting until it is dropped.
pub(super) struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

/// Each client has an address of its own for a simulated node. They share the last byte.
pub(super) fn node_at(address: &str) -> u8 {
    address.parse::<SocketAddrV4>().map_or(0, |address| address.ip().octets()[3])
}

impl Crowd {
    pub(crate) fn join() -> Self {
        let counts = CURRENT.with_borrow(Weak::upgrade);
        let counts = counts.unwrap_or_else(|| Arc::new(std::array::from_fn(|_| AtomicUsize::new(0))));
        CURRENT.set(Arc::downgrade(&counts));
        Crowd(counts)
    }

    /// Sends the client on to another node if all others wait at this one.
    pub(super) fn wait_at(&self, node: u8) -> Result<Waiting<'_>, ClientError> {
        let waiting = &self.0[usize::from(node)];
        let others = Arc::strong_count(&self.0) - 1;
        // Two requests must always be able to race at one node.
        if waiting.load(Relaxed) >= others.max(2) {
            let reason = "not sent, because all other clients wait for this node".to_owned();
            return Err(ClientError { meaning: ErrorClass::NotHere, reason });
        }
        waiting.fetch_add(1, Relaxed);
        Ok(Waiting(waiting))
    }
}
