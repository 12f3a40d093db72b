//! The machine code of the vDSO hooks.
//!
//! The code is position-independent and stored as read-only data. It is copied into one page of the
//! target process, followed by the [`control`](super::control) page. It starts with a table of function
//! offsets.

use std::sync::LazyLock;

#[cfg_attr(target_arch = "aarch64", path = "code/aarch64.rs")]
#[cfg_attr(target_arch = "x86_64", path = "code/x86_64.rs")]
mod assembly;

unsafe extern "C" {
    static stormglass_clock_code: u8;
    static stormglass_clock_code_end: u8;
}

/// The hook code and the byte offsets of its functions.
pub struct Code {
    bytes: &'static [u8],
    pub clock_gettime: usize,
    gettimeofday: usize,
    time: usize,
    /// Maps the true time to the faulty time. Only tests call it directly.
    #[cfg_attr(not(test), allow(dead_code))]
    pub shown: usize,
    /// The start of the routine that reads the clocks inside the process.
    pub observe: usize,
    /// The end of that routine.
    pub observed: usize,
    original: usize,
}

/// The NUL-terminated signature at the start of the code.
pub const SIGNATURE: &[u8] = b"stormglass-clock\0";

pub static CODE: LazyLock<Code> = LazyLock::new(|| {
    let (start, end) = (&raw const stormglass_clock_code, &raw const stormglass_clock_code_end);
    // SAFETY: the two symbols enclose read-only data of this program.
    let bytes = unsafe { std::slice::from_raw_parts(start, end.addr() - start.addr()) };
    let mut table = bytes[SIGNATURE.len().next_multiple_of(8)..].as_chunks().0.iter();
    let mut next = || {
        let location = table.next().copied().map(u32::from_le_bytes);
        location.unwrap_or_default() as usize
    };
    Code {
        bytes,
        clock_gettime: next(),
        gettimeofday: next(),
        time: next(),
        shown: next(),
        observe: next(),
        observed: next(),
        original: next(),
    }
});

impl Code {
    /// Returns the vDSO's wall clock functions and the offsets of their hooks. `clock_gettime` is first.
    pub fn hooks(&self) -> impl Iterator<Item = (&'static str, usize)> {
        assembly::FUNCTIONS.iter().copied().zip([self.clock_gettime, self.gettimeofday, self.time])
    }

    /// Returns the code for loading at `location`. `original` builds the trampoline to the original
    /// `clock_gettime`, given the trampoline's address.
    pub fn at(&self, location: u64, original: impl FnOnce(u64) -> Vec<u8>) -> Vec<u8> {
        let mut code = self.bytes.to_vec();
        let trampoline = original(location + self.original as u64);
        debug_assert!(trampoline.len() <= code.len() - self.original);
        code.splice(self.original..self.original + trampoline.len(), trampoline);
        code
    }

    /// Returns the prefix of the code that is identical in every process.
    pub fn constant(&self) -> &'static [u8] {
        &self.bytes[..self.original]
    }
}

#[cfg(test)]
mod tests;
