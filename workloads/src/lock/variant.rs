//! The settings of the `lock` workload that `LockOptions` lacks. Most of them need a client program.

use std::num::NonZeroU16;
use std::time::Duration;

use checkers::Value;

/// The kind of lock, and how its clients stall and keep it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Variant {
    pub(super) reentrant: bool,
    pub(super) permits: NonZeroU16,
    pub(super) read_write: bool,
    /// Whether a stall stops the client's process.
    pub(super) stops: bool,
    /// One in this many holders keeps the lock for many leases. Zero disables that.
    pub(super) keep_one_in: u32,
    /// How long every holder keeps the lock before it works and releases.
    pub(super) hold: Duration,
}

impl Default for Variant {
    fn default() -> Self {
        Variant {
            reentrant: false,
            permits: NonZeroU16::MIN,
            read_write: false,
            stops: false,
            keep_one_in: 0,
            hold: Duration::ZERO,
        }
    }
}

impl Variant {
    /// Returns whether a client thread is a reader. Roles are fixed, so that a starving writer shows in
    /// the grants per client.
    pub(super) fn is_reader(self, thread: u32) -> bool {
        self.read_write && !thread.is_multiple_of(3)
    }

    /// Returns the `mode` field of an acquire.
    pub(super) fn mode(self, is_reader: bool) -> (&'static str, Option<Value>) {
        ("mode", self.read_write.then(|| Value::from(if is_reader { "read" } else { "write" })))
    }

    pub(super) fn validate(self, concurrency: u32, has_programs: bool) -> Result<(), String> {
        let permits = u32::from(self.permits.get());
        // Each setting with the number of clients that can show all of its anomalies.
        let settings = [
            (permits > 1, format!("permits={permits}"), permits + 1),
            (self.read_write, "read-write=true".to_owned(), 4),
            (self.reentrant, "reentrant=true".to_owned(), 1),
            (self.stops, "stalls=stop".to_owned(), 1),
        ];
        if permits > 1 && self.read_write {
            return Err(format!(
                "permits={permits} cannot be combined with read-write=true; remove one of them"
            ));
        }
        for (_, setting, clients) in settings.into_iter().filter(|(is_set, ..)| *is_set) {
            if !has_programs {
                return Err(format!("{setting} needs a client program; name one with --client"));
            }
            if concurrency < clients {
                return Err(format!("{setting} needs at least {clients} clients; raise --concurrency"));
            }
        }
        Ok(())
    }
}
