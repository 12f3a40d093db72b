//! How the harness sets a trap, and decides on the call that it has caught.

use glob::Pattern;
use serde::{Deserialize, Serialize};

use super::calls::CallCount;
use super::disk::Disk;
use super::error::DiskError;
use super::layer::Layer;
use super::pending::Cause;
use super::point::FilePoint;
use super::watch::{Trap, Watch};

/// What becomes of a caught call. The other calls go on in every case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    /// It goes on, and the trap is removed.
    Proceed,
    /// It fails with EIO.
    Fail,
    /// It waits for [`Fate::Proceed`].
    Stall,
}

/// What a server did to its files last.
#[derive(Clone, Debug, Serialize)]
pub struct LastCalls {
    /// The oldest first.
    last: Vec<String>,
    /// The trigger that would stop it here again.
    point: Option<FilePoint>,
    /// What a power failure could undo.
    not_durable: Vec<String>,
}

#[doc(hidden)]
impl Disk {
    /// Sets a trap. Returns false if another owner has one.
    ///
    /// # Errors
    /// Fails if the glob is invalid.
    pub fn arm(&self, owner: u64, point: &FilePoint) -> Result<bool, DiskError> {
        let files = Pattern::new(&point.files)
            .map_err(|source| DiskError::Glob { glob: point.files.clone(), source })?;
        let (point, left) = (point.clone(), point.occurrence);
        let new = Trap {
            owner,
            point,
            files,
            left,
            caught: None,
            is_reached: false,
            is_spent: false,
            holds_others: false,
        };
        // Another fault has killed the caught server first.
        if self.device.watch().trap.as_ref().is_some_and(|trap| trap.is_spent) {
            self.resolve(Some(owner), Fate::Proceed);
        }
        Ok(self.device.watch().trap.get_or_insert(new).owner == owner)
    }

    /// Returns whether a trap has caught a call.
    pub fn holds_a_call(&self) -> bool {
        self.device.watch().trap.as_ref().is_some_and(|trap| trap.caught.is_some())
    }

    /// Describes the call that waits in the owner's trap.
    pub fn caught(&self, owner: u64) -> Option<String> {
        let watch = self.device.watch();
        let trap =
            watch.trap.as_ref().filter(|trap| trap.owner == owner && trap.is_reached && !trap.is_spent)?;
        Some(format!("{} {}", if trap.point.is_after { "after" } else { "before" }, trap.caught.as_ref()?))
    }

    /// Decides on the call in the owner's trap, and returns whether there is one. `None` stands for any owner.
    pub fn resolve(&self, owner: Option<u64>, fate: Fate) -> bool {
        let resolve = move |layer: &Layer| {
            let Watch { trap: slot, fails, .. } = &mut *layer.device.watch();
            let Some(trap) = slot.as_mut().filter(|trap| owner.is_none_or(|owner| trap.owner == owner))
            else {
                return false;
            };
            let is_caught = trap.is_reached && !trap.is_spent;
            if is_caught || fate == Fate::Proceed {
                (trap.holds_others, *fails) = (false, *fails || fate == Fate::Fail);
                layer.pending.release(Cause::Behind);
                if fate != Fate::Stall {
                    layer.pending.release(Cause::Caught);
                    *slot = None;
                }
            }
            is_caught
        };
        self.execute(move |mounted| resolve(&mounted.layer)).unwrap_or(false)
    }

    /// Notes that a new server starts.
    pub fn note_start(&self) {
        let mut watch = self.device.watch();
        watch.calls.note_start();
        watch.trap.iter_mut().for_each(|trap| trap.holds_others = false);
    }

    /// Notes that the server is ready.
    pub fn note_ready(&self) {
        self.device.watch().calls.note_ready();
    }

    /// Returns how often the server has made each kind of call, and counts from zero again.
    pub fn take_call_counts(&self) -> Vec<CallCount> {
        self.device.watch().calls.take_counts()
    }

    /// Returns the last calls, and the changes that are not durable yet.
    ///
    /// # Errors
    /// Fails if the disk is gone.
    pub fn last_calls(&self) -> Result<LastCalls, DiskError> {
        let not_durable = self.execute(|mounted| mounted.layer.not_durable())?;
        let calls = &self.device.watch().calls;
        Ok(LastCalls { last: calls.recent(), point: calls.last_point(), not_durable })
    }
}
