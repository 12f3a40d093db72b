//! The shared memory page that controls a process's clock.
//!
//! The hooks read the page on every call, without locking. It holds two [`Skew`]s and a sequence counter
//! that selects the active one. A reader retries if the counter changed during its calculation, like the
//! latch in the kernel's `include/linux/seqlock.h`.
//!
//! A fault also has an expiry time that the controller keeps extending. If the controller is killed, the
//! clock heals itself.

use std::fs::File;
use std::mem::offset_of;
use std::num::NonZeroUsize;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Acquire, Ordering::Relaxed, Ordering::Release};

use nix::errno::Errno;
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};

use super::skew::Skew;

/// The architecture's largest page size. The process gets two such pages: the hook code, then the control
/// page.
pub const PAGE: usize = if cfg!(target_arch = "aarch64") { 64 << 10 } else { 4 << 10 };

/// Each measurement reads the true time, the faulty time, and the true time again.
pub const READS: usize = 3;

/// The layout of the page. The hook code depends on these offsets.
#[repr(C, align(64))]
pub struct Layout {
    /// When the fault expires, in nanoseconds since the Unix epoch.
    until_ns: AtomicI64,
    /// Incremented on each update. The lowest bit selects the active skew.
    sequence: AtomicU64,
    /// A random ID of the controller that owns the page.
    owner: AtomicU64,
    /// The address of `clock_gettime` in the process's vDSO.
    entry: AtomicU64,
    /// Two [`Skew`]s, stored as words.
    skews: [[AtomicU64; 8]; 2],
    /// The last measurement, as seconds and nanoseconds: first the wall clock, then the monotonic clock.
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

// The hooks assume that skews are 64 bytes apart, and use the rest of the page as a stack.
const _: () = assert!(size_of::<[AtomicU64; 8]>() == 1 << 6 && size_of::<Skew>() <= 1 << 6);
const _: () = assert!(size_of::<Layout>() <= PAGE / 4);

/// The controller's mapping of the page.
pub struct Control {
    page: NonNull<Layout>,
}

// SAFETY: the page is read and written through atomics only, and stays mapped as long as `self`.
unsafe impl Send for Control {}
// SAFETY: as above.
unsafe impl Sync for Control {}

impl Control {
    /// Initializes the page in an empty file that the process also maps.
    pub fn make(file: &File, entry: u64) -> Result<Control, Errno> {
        nix::unistd::ftruncate(file, PAGE as i64)?;
        let length = NonZeroUsize::new(PAGE).ok_or(Errno::EINVAL)?;
        // SAFETY: the kernel chooses the address, so no existing mapping is affected.
        let page = unsafe {
            mmap(None, length, ProtFlags::PROT_READ | ProtFlags::PROT_WRITE, MapFlags::MAP_SHARED, file, 0)
        }?;
        let control = Control { page: page.cast() };
        control.layout().entry.store(entry, Relaxed);
        control.layout().owner.store(rand::random(), Relaxed);
        // Start at a random value, so that a thread still reading the previous owner's page retries.
        control.layout().sequence.store(rand::random::<u64>() << 1, Release);
        Ok(control)
    }

    /// Returns the page's unique ID.
    pub fn owner(&self) -> u64 {
        self.layout().owner.load(Relaxed)
    }

    /// Returns the address of `clock_gettime` in the process's vDSO.
    pub fn entry(&self) -> u64 {
        self.layout().entry.load(Relaxed)
    }

    /// Activates `skew` until `until_ns`. Calls must not be concurrent.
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
            // A reader that sees this word must also see that the previous update retired the slot.
            slot.store(word, Release);
        }
        layout.sequence.store(sequence, Release);
        layout.until_ns.store(until_ns, Release);
    }

    /// Sets the fault's expiry time.
    pub fn extend(&self, until_ns: i64) {
        self.layout().until_ns.store(until_ns, Release);
    }

    /// Expires the fault immediately.
    pub fn heal(&self) {
        self.layout().until_ns.store(0, Release);
    }

    /// Returns the time that the process sees at `true_ns`.
    pub fn shown_ns(&self, true_ns: i64) -> i64 {
        if true_ns >= self.layout().until_ns.load(Acquire) {
            return true_ns;
        }
        self.skew().shown_ns(true_ns)
    }

    /// Returns the most recent skew, even if it has expired.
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

    /// Returns the last measurement of the wall clock and the monotonic clock, in nanoseconds.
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
        // SAFETY: `self` owns the mapping, and no reference into it outlives `self`.
        let _ = unsafe { munmap(self.page.cast(), PAGE) };
    }
}
