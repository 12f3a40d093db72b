//! The page of memory that a process shares with us, and from which its clock is steered.
//!
//! The instructions in the process read it at each call, without a lock and without waiting: there
//! are two courses, the number of turns says which one holds, and whoever finds that number
//! changed after the calculation does it again (the latch of the kernel's
//! `include/linux/seqlock.h`). A clock is wrong only until a moment that we put off again and
//! again. If nobody does that any more, because the controller was killed, it is right by itself.

use std::fs::File;
use std::mem::offset_of;
use std::num::NonZeroUsize;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Acquire, Ordering::Relaxed, Ordering::Release};

use nix::errno::Errno;
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};

use super::skew::Skew;

/// Bytes of a page, of which there are two in the process: the instructions, and this one after them.
pub const PAGE: usize = 4096;

/// Readings of a clock: the original's, the shown one, the original's again.
pub const READS: usize = 3;

/// What the page holds. The instructions know these places.
#[repr(C, align(64))]
pub struct Layout {
    /// Until then the clock may be wrong, ns since 1970.
    until_ns: AtomicI64,
    /// How often it was given another course; the last bit says which of the two holds.
    sequence: AtomicU64,
    /// Who holds the clock.
    owner: AtomicU64,
    /// Where the process enters `clock_gettime`.
    entry: AtomicU64,
    /// [`Skew`]s, word by word.
    skews: [[AtomicU64; 8]; 2],
    /// What a reading found: seconds and nanoseconds of the wall clock, then of the monotonic one.
    seen: [[[AtomicI64; 2]; READS]; 2],
}

impl Layout {
    pub const UNTIL: usize = offset_of!(Layout, until_ns);
    pub const SEQUENCE: usize = offset_of!(Layout, sequence);
    pub const OWNER: usize = offset_of!(Layout, owner);
    pub const ENTRY: usize = offset_of!(Layout, entry);
    pub const SKEWS: usize = offset_of!(Layout, skews);
    pub const SEEN: usize = offset_of!(Layout, seen);
}

// From one course to the next the instructions shift by 6 bits, and the rest of the page is a stack.
const _: () = assert!(size_of::<[AtomicU64; 8]>() == 1 << 6 && size_of::<Skew>() <= 1 << 6);
const _: () = assert!(size_of::<Layout>() <= PAGE / 4);

/// Our side of the page.
pub struct Control {
    page: NonNull<Layout>,
}

// SAFETY: the page is read and written through atomics only, and stays mapped as long as `self`.
unsafe impl Send for Control {}
// SAFETY: as above.
unsafe impl Sync for Control {}

impl Control {
    /// Makes the page in an empty file that the process maps as well.
    pub fn make(file: &File, entry: u64) -> Result<Control, Errno> {
        nix::unistd::ftruncate(file, PAGE as i64)?;
        let length = NonZeroUsize::new(PAGE).ok_or(Errno::EINVAL)?;
        // SAFETY: a new mapping at a place that the kernel chooses touches nothing of ours.
        let page = unsafe {
            mmap(None, length, ProtFlags::PROT_READ | ProtFlags::PROT_WRITE, MapFlags::MAP_SHARED, file, 0)
        }?;
        let control = Control { page: page.cast() };
        control.layout().entry.store(entry, Relaxed);
        control.layout().owner.store(rand::random(), Relaxed);
        // Not 0, so that whoever was reading the page of a former owner notices the change.
        control.layout().sequence.store(rand::random::<u64>() << 1, Release);
        Ok(control)
    }

    /// Tells this page from all others.
    pub fn owner(&self) -> u64 {
        self.layout().owner.load(Relaxed)
    }

    /// Where the process enters `clock_gettime`.
    pub fn entry(&self) -> u64 {
        self.layout().entry.load(Relaxed)
    }

    /// Gives the clock another course. One at a time, please.
    pub fn set_skew(&self, skew: &Skew, until_ns: i64) {
        let layout = self.layout();
        let sequence = layout.sequence.load(Relaxed).wrapping_add(1);
        let words = [
            skew.since_ns as u64,
            skew.rate as u64,
            skew.periods_per_ns,
            skew.steps_mask,
            skew.max_steps,
            skew.step_ns as u64,
        ];
        for (slot, word) in layout.skews[(sequence & 1) as usize].iter().zip(words) {
            slot.store(word, Relaxed);
        }
        layout.sequence.store(sequence, Release);
        layout.until_ns.store(until_ns, Release);
    }

    /// Lets the clock be wrong until then.
    pub fn extend(&self, until_ns: i64) {
        self.layout().until_ns.store(until_ns, Release);
    }

    /// Makes the clock right.
    pub fn heal(&self) {
        self.layout().until_ns.store(0, Release);
    }

    /// What is shown at a moment.
    pub fn shown_ns(&self, true_ns: i64) -> i64 {
        if true_ns >= self.layout().until_ns.load(Acquire) {
            return true_ns;
        }
        self.skew().shown_ns(true_ns)
    }

    /// The course that it follows, or followed last.
    pub fn skew(&self) -> Skew {
        let layout = self.layout();
        loop {
            let sequence = layout.sequence.load(Acquire);
            let words = layout.skews[(sequence & 1) as usize].each_ref().map(|word| word.load(Acquire));
            if layout.sequence.load(Acquire) == sequence {
                let [since, rate, periods_per_ns, steps_mask, max_steps, step, ..] = words;
                return Skew {
                    since_ns: since as i64,
                    rate: rate as i64,
                    periods_per_ns,
                    steps_mask,
                    max_steps,
                    step_ns: step as i64,
                };
            }
        }
    }

    /// What the last reading found, ns: of the wall clock, and of the monotonic one.
    pub fn seen(&self) -> [[i64; READS]; 2] {
        let ns = |[seconds, rest]: &[AtomicI64; 2]| {
            seconds.load(Acquire).wrapping_mul(1_000_000_000).wrapping_add(rest.load(Acquire))
        };
        self.layout().seen.each_ref().map(|clock| clock.each_ref().map(ns))
    }

    fn layout(&self) -> &Layout {
        // SAFETY: mapped until `self` is dropped, large enough, aligned to a page, and only atomics.
        unsafe { self.page.as_ref() }
    }
}

impl Drop for Control {
    fn drop(&mut self) {
        // SAFETY: the mapping is ours, and no reference into it outlives `self`.
        let _ = unsafe { munmap(self.page.cast(), PAGE) };
    }
}
