//! Reads the memory and the memory map of another process.

use std::io::IoSliceMut;

use nix::errno::Errno;
use nix::sys::uio::{RemoteIoVec, process_vm_readv};
use nix::unistd::Pid;

use super::prologue::REACH;

/// A mapped address range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Region {
    pub start: u64,
    pub end: u64,
    /// A file path or a pseudo-path such as `[stack]` or `[vdso]`.
    pub name: String,
}

/// The smallest page size.
const PAGE: u64 = 4096;
/// The end of the user address space.
const TOP: u64 = if cfg!(target_arch = "aarch64") { 0xffff_ffff_0000 } else { 0x7fff_ffff_f000 };
/// The default lowest mappable address.
const BOTTOM: u64 = 0x1_0000;
/// The space left free for the stack to grow into. On arm64, the gap between the libraries and the stack is
/// often below 1 GiB, and it may be the only one within reach.
const STACK_RESERVE: u64 = if cfg!(target_arch = "aarch64") { 1 << 24 } else { 1 << 30 };

/// Returns the mapped regions in address order.
pub fn map(pid: i32) -> Result<Vec<Region>, Errno> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/maps"))
        .map_err(|error| error.raw_os_error().map_or(Errno::EIO, Errno::from_raw))?;
    Ok(text.lines().filter_map(region).collect())
}

/// `7f0c95a1e000-7f0c95a20000 r-xp 00000000 00:00 0    [vdso]`
fn region(line: &str) -> Option<Region> {
    let (range, rest) = line.split_once(' ')?;
    let (start, end) = range.split_once('-')?;
    let address = |digits| u64::from_str_radix(digits, 16).ok();
    let name = rest.split_whitespace().nth(4).unwrap_or_default();
    Some(Region { start: address(start)?, end: address(end)?, name: name.to_owned() })
}

/// Finds the free range of `size` bytes closest to `address`, within reach of a relative jump.
pub fn gap_near(map: &[Region], address: u64, size: u64) -> Option<u64> {
    let starts = map.iter().map(|next| match next.name.as_str() {
        "[stack]" => next.start.saturating_sub(STACK_RESERVE),
        _ => next.start,
    });
    let starts = starts.map(|start| start.min(TOP)).chain([TOP]);
    let ends = [BOTTOM].into_iter().chain(map.iter().map(|before| before.end));
    let gaps = ends.zip(starts).filter(|(from, to)| from.saturating_add(size) <= *to);
    let locations = gaps.map(|(from, to)| address.clamp(from, to - size));
    locations
        .min_by_key(|location| location.abs_diff(address))
        .filter(|location| location.abs_diff(address) < REACH)
}

/// Reads exactly `length` bytes.
pub fn read(pid: i32, address: u64, length: usize) -> Result<Vec<u8>, Errno> {
    let mut bytes = vec![0; length];
    let from = [RemoteIoVec { base: address as usize, len: length }];
    match process_vm_readv(Pid::from_raw(pid), &mut [IoSliceMut::new(&mut bytes)], &from)? {
        read if read == length => Ok(bytes),
        _ => Err(Errno::EFAULT),
    }
}

/// Reads up to `length` bytes as 64-bit words, stopping at the first unreadable page.
pub fn read_words(pid: i32, address: u64, length: usize) -> Vec<u64> {
    let mut bytes = vec![0; length];
    // Use one iovec per page, because a partial read stops at an iovec boundary.
    let end = address + length as u64;
    let pages =
        (address / PAGE..=end / PAGE).map(|page| (page * PAGE).max(address)..((page + 1) * PAGE).min(end));
    let pages = pages.filter(|page| !page.is_empty());
    let from: Vec<RemoteIoVec> = pages
        .map(|page| RemoteIoVec { base: page.start as usize, len: (page.end - page.start) as usize })
        .collect();
    let read = process_vm_readv(Pid::from_raw(pid), &mut [IoSliceMut::new(&mut bytes)], &from).unwrap_or(0);
    bytes[..read].as_chunks().0.iter().copied().map(u64::from_ne_bytes).collect()
}

pub fn read_word(pid: i32, address: u64) -> Result<u64, Errno> {
    let bytes = read(pid, address, 8)?;
    bytes.try_into().map(u64::from_ne_bytes).map_err(|_| Errno::EFAULT)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn regions(lines: &str) -> Vec<Region> {
        lines.lines().filter_map(region).collect()
    }

    #[test]
    #[cfg(target_arch = "aarch64")]
    fn uses_the_gap_below_the_stack_if_no_other_is_in_reach() {
        let crowded = regions(
            "ffff80000000-ffffbf000000 rw-p 00000000 00:00 0\n\
             ffffbf000000-ffffbf002000 r-xp 00000000 00:00 0    [vdso]\n\
             ffffbf002000-ffffbf006000 rw-p 00000000 fe:00 8    /lib/ld.so\n\
             ffffc5000000-ffffc5021000 rw-p 00000000 00:00 0    [stack]",
        );
        assert_eq!(gap_near(&crowded, crowded[1].start, 0x2_0000), Some(0xffff_bf00_6000));
    }

    #[test]
    #[cfg(target_arch = "x86_64")]
    fn picks_closest_gap_and_avoids_the_stack() {
        // Older kernels map the vDSO above the stack.
        let above = regions(
            "400000-500000 r-xp 00000000 fe:00 12 /bin/redis server\n\
             7ffc00000000-7ffc00021000 rw-p 00000000 00:00 0    [stack]\n\
             7ffc00021000-7ffc00025000 r--p 00000000 00:00 0    [vvar]\n\
             7ffc00025000-7ffc00027000 r-xp 00000000 00:00 0    [vdso]\n\
             ffffffffff600000-ffffffffff601000 --xp 00000000 00:00 0    [vsyscall]",
        );
        assert_eq!(above[3].name, "[vdso]");
        assert_eq!(gap_near(&above, above[3].start, 0x2000), Some(0x7ffc_0002_7000));
        // At the top of the address space, the only gap is far below the stack.
        let top = regions(
            "7ffffffde000-7ffffffff000 rw-p 00000000 00:00 0    [stack]\n\
             7ffffffff000-7fffffffffff r-xp 00000000 00:00 0    [vdso]",
        );
        let location = gap_near(&top, top[1].start, 0x2000);
        assert_eq!(location, Some(0x7fff_fffd_e000 - STACK_RESERVE - 0x2000));
        // Newer kernels map the vDSO among the libraries.
        let among = regions(
            "7f0c95a00000-7f0c95a18000 r-xp 00000000 fe:00 7    /lib/libc.so\n\
             7f0c95a1a000-7f0c95a1e000 r--p 00000000 00:00 0    [vvar]\n\
             7f0c95a1e000-7f0c95a20000 r-xp 00000000 00:00 0    [vdso]\n\
             7f0c95a20000-7f0c95a50000 r-xp 00000000 fe:00 8    /lib/ld.so",
        );
        assert_eq!(gap_near(&among, among[2].start, 0x2000), Some(0x7f0c_95a1_8000));
        assert_eq!(gap_near(&among, among[2].start, 0x3000), Some(0x7f0c_959f_d000));
    }

    #[test]
    fn rejects_gaps_beyond_jump_range() {
        let full = regions("10000-7fffffffe000 r-xp 00000000 00:00 0    [vdso]");
        assert_eq!(gap_near(&full, 0x10000, 0x2000), None);
        let far = regions("10000-7fff00000000 r-xp 00000000 00:00 0    [vdso]");
        assert_eq!(gap_near(&far, 0x10000, 0x2000), None);
    }

    #[test]
    fn reading_unmapped_memory_fails() {
        let pid = i32::try_from(std::process::id()).expect("a pid");
        let known = 0x1234_5678_9abc_def0_u64;
        assert_eq!(read_word(pid, (&raw const known).addr() as u64), Ok(known));
        assert!(read(pid, 8, 8).is_err());
        assert!(read_words(pid, 8, 16).is_empty());
    }

    #[test]
    fn read_words_stops_at_unreadable_page() {
        use nix::sys::mman::{MapFlags, ProtFlags, mmap_anonymous, mprotect, munmap};

        use super::super::control::PAGE;
        let pid = i32::try_from(std::process::id()).expect("a pid");
        let size = |pages: usize| std::num::NonZeroUsize::new(pages * PAGE).expect("a size");
        let protection = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: the mapping is private to this test, and nothing refers to its last page.
        let start = unsafe {
            let start = mmap_anonymous(None, size(3), protection, MapFlags::MAP_PRIVATE).expect("memory");
            // The page stays mapped, because another thread could map a hole.
            mprotect(start.byte_add(2 * PAGE), PAGE, ProtFlags::PROT_NONE).expect("mprotect");
            start.cast::<u64>().add(1).write(7);
            start
        };
        let words = read_words(pid, start.addr().get() as u64 + 8, 4 * PAGE);
        assert_eq!((words.len(), words[0]), (2 * PAGE / 8 - 1, 7));
        // SAFETY: as above.
        unsafe { munmap(start, 3 * PAGE) }.expect("munmap");
    }
}
