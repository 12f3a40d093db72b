//! The instructions of x86-64. Only position-independent ones are relocated, and compilers start functions
//! with those.

/// The size of `jmp rel32`.
const JUMP: usize = 5;
/// The largest [`diversion_size`].
pub const MAX_DIVERSION: usize = JUMP;
/// Slightly less than the 2 GiB range of a jump.
pub const REACH: u64 = (1 << 31) - (1 << 24);
/// `syscall`
pub const SYSTEM_CALL: &[u8] = &[0x0f, 0x05];
/// An instruction can start at any address.
pub const ALIGNMENT: usize = 1;

/// Returns how many bytes of a function its [`diversion`] overwrites.
pub fn diversion_size(_function: &[u8]) -> usize {
    JUMP
}

/// Returns the code that diverts the function at `entry` to `hook`, or `None` if that is out of range.
pub fn diversion(entry: u64, _function: &[u8], hook: u64) -> Option<Vec<u8>> {
    jump(entry, hook).map(Vec::from)
}

/// Encodes a jump. Returns `None` if the target is out of range.
fn jump(from: u64, to: u64) -> Option<[u8; JUMP]> {
    let distance = to.wrapping_sub(from.wrapping_add(JUMP as u64)).cast_signed();
    let [a, b, c, d] = i32::try_from(distance).ok()?.to_le_bytes();
    Some([0xe9, a, b, c, d])
}

/// Returns the target if `code`, located at `from`, starts with a jump.
pub fn destination(from: u64, code: &[u8]) -> Option<u64> {
    let &[0xe9, a, b, c, d, ..] = code else { return None };
    let distance = i32::from_le_bytes([a, b, c, d]);
    Some(from.wrapping_add(JUMP as u64).wrapping_add_signed(distance.into()))
}

/// Builds a trampoline, to be loaded at `location`, that calls the original `clock_gettime`. `function`
/// is the unpatched code at `entry`.
///
/// If the prologue cannot be relocated, the trampoline makes a system call, which is ten times slower.
pub fn clock_gettime_trampoline(location: u64, entry: u64, function: &[u8]) -> Vec<u8> {
    let moved = movable(function).and_then(|length| {
        let back = jump(location + length as u64, entry + length as u64)?;
        Some([&function[..length], &back].concat())
    });
    // mov eax, SYS_clock_gettime; syscall; ret
    moved.unwrap_or_else(|| vec![0xb8, 0xe4, 0, 0, 0, 0x0f, 0x05, 0xc3])
}

/// Returns the length of the shortest run of relocatable instructions that can hold a jump.
fn movable(function: &[u8]) -> Option<usize> {
    let mut length = 0;
    while length < JUMP {
        length += instruction(&function[length..])?;
    }
    Some(length)
}

/// Returns the length of the first instruction if it is known to be position-independent.
fn instruction(code: &[u8]) -> Option<usize> {
    // Both operands are registers.
    let registers = |operands: &u8| *operands >= 0xc0;
    match code {
        [0xf3, 0x0f, 0x1e, 0xfa, ..] => Some(4), // endbr64
        [0x50..=0x57, ..] => Some(1),            // push
        [0x41, 0x50..=0x57, ..] => Some(2),      // push r8 to r15
        [0x89 | 0x8b | 0x31 | 0x85, operands, ..] if registers(operands) => Some(2), // mov, xor, test
        // The same and movsxd, with a prefix for 64 bits or for r8 to r15.
        [0x40..=0x4f, 0x89 | 0x8b | 0x31 | 0x85 | 0x63, operands, ..] if registers(operands) => Some(3),
        [0x83, operands, _, ..] if registers(operands) => Some(3), // cmp, sub, and
        [0x40..=0x4f, 0x83, operands, _, ..] if registers(operands) => Some(4), // the same, with a prefix
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relocates_prologues_of_known_kernels() {
        // From Linux 5.10, 6.1, 6.12 and 6.18, as built by Debian and others.
        let plain = [0x55, 0x48, 0x89, 0xe5, 0x41, 0x57, 0x41, 0x56];
        assert_eq!(movable(&plain), Some(6));
        let branch_protected = [0xf3, 0x0f, 0x1e, 0xfa, 0x55, 0x48, 0x89, 0xe5];
        assert_eq!(movable(&branch_protected), Some(5));
        let argument_in_r10d = [0x55, 0x41, 0x89, 0xfa, 0x48, 0x89, 0xe5, 0x41];
        assert_eq!(movable(&argument_in_r10d), Some(7));
    }

    #[test]
    fn position_dependent_prologue_falls_back_to_syscall() {
        let relative_load = [0x48, 0x8d, 0x05, 0x49, 0xe7, 0xff, 0xff];
        let branch = [0x83, 0xff, 0x17, 0x0f, 0x87, 1, 2, 3, 4];
        let relative_load_into_r10d = [0x44, 0x8b, 0x15, 0x49, 0xe7, 0xff, 0xff];
        for code in [&relative_load[..], &relative_load_into_r10d, &branch, &[0x55], &[]] {
            assert_eq!(movable(code), None, "{code:x?}");
            let through_the_kernel = clock_gettime_trampoline(0x1000, 0x2000, code);
            assert_eq!(&through_the_kernel[5..7], SYSTEM_CALL);
        }
    }

    #[test]
    fn jump_encoding_round_trips() {
        for (from, to) in [(0x7fff_0000_1000, 0x7fff_0000_0ff0), (5, 0x7fff_0000)] {
            let code = diversion(from, &[], to).expect("near enough");
            assert_eq!(destination(from, &code), Some(to));
        }
        assert_eq!(jump(0, 0x8000_0005), None);
        assert_eq!(destination(0, &[0x55, 0x48]), None);
    }
}
