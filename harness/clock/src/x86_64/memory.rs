//! The memory of another process, as far as one may look at it from outside.

use std::io::IoSliceMut;

use nix::errno::Errno;
use nix::sys::uio::{RemoteIoVec, process_vm_readv};
use nix::unistd::Pid;

/// A mapped part of a process' addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Region {
    pub start: u64,
    pub end: u64,
    /// A file, or what it serves for: `[stack]`, `[vdso]`.
    pub name: String,
}

/// Memory is mapped in pieces of this size, bytes.
const PAGE: u64 = 4096;
/// Where programs end and the kernel begins.
const TOP: u64 = 0x7fff_ffff_f000;
/// Nothing is mapped below by default.
const BOTTOM: u64 = 0x1_0000;
/// Jumps reach 2 GiB; this is a little less.
const REACH: u64 = (1 << 31) - (1 << 24);
/// Room below a stack that is left to it.
const STACK_RESERVE: u64 = 1 << 30;

/// What is mapped, in order.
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

/// The free place of `size` bytes closest to an address, within reach of a jump.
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

/// So many bytes from there.
pub fn read(pid: i32, address: u64, length: usize) -> Result<Vec<u8>, Errno> {
    let mut bytes = vec![0; length];
    let from = [RemoteIoVec { base: address as usize, len: length }];
    match process_vm_readv(Pid::from_raw(pid), &mut [IoSliceMut::new(&mut bytes)], &from)? {
        read if read == length => Ok(bytes),
        _ => Err(Errno::EFAULT),
    }
}

/// The numbers of 64 bits from there, in so many bytes or as far as anything is mapped.
pub fn read_words(pid: i32, address: u64, length: usize) -> Vec<u64> {
    let mut bytes = vec![0; length];
    // Page by page: a read ends before the first part that it cannot read as a whole.
    let end = address + length as u64;
    let pages =
        (address / PAGE..=end / PAGE).map(|page| (page * PAGE).max(address)..((page + 1) * PAGE).min(end));
    let pages = pages.filter(|page| !page.is_empty());
    let from: Vec<RemoteIoVec> = pages
        .map(|page| RemoteIoVec { base: page.start as usize, len: (page.end - page.start) as usize })
        .collect();
    let read = process_vm_readv(Pid::from_raw(pid), &mut [IoSliceMut::new(&mut bytes)], &from).unwrap_or(0);
    bytes[..read].chunks_exact(8).filter_map(|word| Some(u64::from_ne_bytes(word.try_into().ok()?))).collect()
}

/// A number of 64 bits there.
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
    fn the_closest_room_is_taken_and_the_stack_left_alone() {
        // As older kernels arrange it: the vDSO above the stack.
        let above = regions(
            "400000-500000 r-xp 00000000 fe:00 12 /bin/redis server\n\
             7ffc00000000-7ffc00021000 rw-p 00000000 00:00 0    [stack]\n\
             7ffc00021000-7ffc00025000 r--p 00000000 00:00 0    [vvar]\n\
             7ffc00025000-7ffc00027000 r-xp 00000000 00:00 0    [vdso]\n\
             ffffffffff600000-ffffffffff601000 --xp 00000000 00:00 0    [vsyscall]",
        );
        assert_eq!(above[3].name, "[vdso]");
        assert_eq!(gap_near(&above, above[3].start, 0x2000), Some(0x7ffc_0002_7000));
        // The top of the addresses: only the room far below the stack is left.
        let top = regions(
            "7ffffffde000-7ffffffff000 rw-p 00000000 00:00 0    [stack]\n\
             7ffffffff000-7fffffffffff r-xp 00000000 00:00 0    [vdso]",
        );
        let location = gap_near(&top, top[1].start, 0x2000);
        assert_eq!(location, Some(0x7fff_fffd_e000 - STACK_RESERVE - 0x2000));
        // As newer ones do: among the libraries.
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
    fn nothing_is_out_of_reach() {
        let full = regions("10000-7fffffffe000 r-xp 00000000 00:00 0    [vdso]");
        assert_eq!(gap_near(&full, 0x10000, 0x2000), None);
        let far = regions("10000-7fff00000000 r-xp 00000000 00:00 0    [vdso]");
        assert_eq!(gap_near(&far, 0x10000, 0x2000), None);
    }

    #[test]
    fn memory_that_is_not_there_is_an_error() {
        let pid = i32::try_from(std::process::id()).expect("a pid");
        let known = 0x1234_5678_9abc_def0_u64;
        assert_eq!(read_word(pid, (&raw const known).addr() as u64), Ok(known));
        assert!(read(pid, 8, 8).is_err());
        assert!(read_words(pid, 8, 16).is_empty());
    }

    #[test]
    fn words_are_read_as_far_as_there_are_any() {
        use nix::sys::mman::{MapFlags, ProtFlags, mmap_anonymous, munmap};
        let pid = i32::try_from(std::process::id()).expect("a pid");
        let size = |pages: usize| std::num::NonZeroUsize::new(pages * PAGE as usize).expect("a size");
        let protection = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: new memory that only this test knows, and whose last page nobody needs.
        let start = unsafe {
            let start = mmap_anonymous(None, size(3), protection, MapFlags::MAP_PRIVATE).expect("memory");
            munmap(start.byte_add(2 * PAGE as usize), PAGE as usize).expect("our memory");
            start.cast::<u64>().add(1).write(7);
            start
        };
        let words = read_words(pid, start.addr().get() as u64 + 8, 4 * PAGE as usize);
        assert_eq!((words.len(), words[0]), (2 * PAGE as usize / 8 - 1, 7));
        // SAFETY: as above.
        unsafe { munmap(start, 2 * PAGE as usize) }.expect("our memory");
    }
}
