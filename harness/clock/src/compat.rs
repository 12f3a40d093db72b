//! Names that earlier releases exported from `harness::clock`. See `docs/about/compatibility.md`.
#![allow(deprecated, missing_docs)]

use crate::{ClockError, ClockFault};

#[deprecated(note = "use `ProcessClock`")]
pub type Clock = crate::ProcessClock;

#[doc(hidden)]
impl Clock {
    #[deprecated(note = "use `inject`")]
    pub fn go_wrong(&self, fault: ClockFault) -> Result<(), ClockError> {
        self.inject(fault)
    }

    #[deprecated(note = "use `heal`")]
    pub fn mend(&self) -> Result<(), ClockError> {
        self.heal()
    }

    #[deprecated(note = "use `is_attached`")]
    pub fn is_held(&self) -> bool {
        self.is_attached()
    }

    #[deprecated(note = "use `applies_to`")]
    pub fn is_shown_to(&self, pid: i32) -> bool {
        self.applies_to(pid)
    }
}

#[doc(hidden)]
impl crate::Reading {
    #[deprecated(note = "use `proves_fault`")]
    pub fn tells_from_right(&self) -> bool {
        self.proves_fault()
    }
}
