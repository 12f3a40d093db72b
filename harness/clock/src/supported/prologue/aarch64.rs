//! The instructions of arm64.
//!
//! Source: *Arm Architecture Reference Manual for A-profile*, "A64 instruction set encoding".
//!
//! With branch target identification (BTI), an indirect call faults unless it lands on `bti c` or on an
//! instruction that signs the return address. A function that starts with one is therefore diverted by
//! `bti c; b hook`. The signing moves to the trampoline, where the return address is the hook's.

const INSTRUCTION: usize = 4;
/// The largest [`diversion_size`].
pub const MAX_DIVERSION: usize = 2 * INSTRUCTION;
/// Slightly less than the 128 MiB range of `b`.
pub const REACH: u64 = (1 << 27) - (1 << 20);
/// `svc 0`
pub const SYSTEM_CALL: &[u8] = &SVC.to_le_bytes();
pub const ALIGNMENT: usize = INSTRUCTION;

const B: u32 = 0x1400_0000;
const BTI_C: u32 = 0xd503_245f;
const BTI_JC: u32 = 0xd503_24df;
const PACIASP: u32 = 0xd503_233f;
const PACIBSP: u32 = 0xd503_237f;
const RET: u32 = 0xd65f_03c0;
const SVC: u32 = 0xd400_0001;
/// `ldr x0, .+8`
const LOAD_LITERAL: u32 = 0x5800_0040;
/// `mov x8, SYS_clock_gettime`
const SELECT_CLOCK_GETTIME: u32 = 0xd280_0e28;

/// Returns how many bytes of `function` its [`diversion`] overwrites.
pub fn diversion_size(function: &[u8]) -> usize {
    match words(function).next() {
        Some(BTI_C | BTI_JC | PACIASP | PACIBSP) => MAX_DIVERSION,
        _ => INSTRUCTION,
    }
}

/// Returns the code that diverts `function`, at `entry`, to `hook`, or `None` if that is out of range.
pub fn diversion(entry: u64, function: &[u8], hook: u64) -> Option<Vec<u8>> {
    Some(match diversion_size(function) {
        INSTRUCTION => bytes(&[jump(entry, hook)?]),
        _ => bytes(&[BTI_C, jump(after(entry, 1), hook)?]),
    })
}

/// Returns the target if `code`, located at `from`, starts with a [`diversion`].
pub fn destination(from: u64, code: &[u8]) -> Option<u64> {
    let (index, word) = words(code).enumerate().take(2).find(|(_, word)| *word != BTI_C)?;
    is_jump(word).then(|| after(from, index).wrapping_add_signed(4 * signed_field(word, 0, 26)))
}

/// Builds a trampoline, to be loaded at `location`, that calls the original `clock_gettime`. `function`
/// is the unpatched code at `entry`.
///
/// If the prologue cannot be relocated, the trampoline makes a system call, which is slower.
pub fn clock_gettime_trampoline(location: u64, entry: u64, function: &[u8]) -> Vec<u8> {
    let moved = || {
        let count = diversion_size(function) / INSTRUCTION;
        let mut code = Vec::new();
        for (index, word) in words(function.get(..count * INSTRUCTION)?).enumerate() {
            code.extend(relocate(word, after(entry, index), after(location, code.len()))?);
        }
        code.push(jump(after(location, code.len()), after(entry, count))?);
        Some(code)
    };
    bytes(&moved().unwrap_or_else(|| vec![SELECT_CLOCK_GETTIME, SVC, RET]))
}

/// Returns instructions that do at `to` what `word` does at `from`.
fn relocate(word: u32, from: u64, to: u64) -> Option<Vec<u32>> {
    let target = |low, width| from.wrapping_add_signed(4 * signed_field(word, low, width));
    // A conditional branch has a short range, so it only selects between two jumps.
    let conditional = |width: u32| {
        let distance = ((1 << width) - 1) << 5;
        let skip_one = (word & !distance) | (2 << 5);
        Some(vec![skip_one, B | 2, jump(after(to, 2), target(5, width))?])
    };
    let load = |address: u64| {
        let register = word & 0x1f;
        Some(vec![LOAD_LITERAL | register, B | 3, address as u32, (address >> 32) as u32])
    };
    let address_distance = (signed_field(word, 5, 19) << 2) | i64::from((word >> 29) & 3);
    let is = |mask: u32, pattern: u32| word & mask == pattern;
    match word {
        _ if is_jump(word) => Some(vec![jump(to, target(0, 26))?]),
        _ if is(0xff00_0000, 0x5400_0000) => conditional(19), // b.cond
        _ if is(0x7e00_0000, 0x3400_0000) => conditional(19), // cbz, cbnz
        _ if is(0x7e00_0000, 0x3600_0000) => conditional(14), // tbz, tbnz
        _ if is(0x9f00_0000, 0x1000_0000) => load(from.wrapping_add_signed(address_distance)), // adr
        _ if is(0x9f00_0000, 0x9000_0000) => {
            load((from & !0xfff).wrapping_add_signed(address_distance << 12))
        } // adrp
        _ if is(0xffff_f01f, 0xd503_201f) => Some(vec![word]), // hints, with bti and paciasp
        _ if is(0x1c00_0000, 0x1400_0000) => None,            // other branches and system instructions
        _ if is(0x3b00_0000, 0x1800_0000) => None,            // loads of literals
        _ => Some(vec![word]),
    }
}

/// Encodes `b`. Returns `None` if the target is out of range.
fn jump(from: u64, to: u64) -> Option<u32> {
    let distance = to.wrapping_sub(from).cast_signed() / 4;
    let word = B | (distance as u32 & 0x03ff_ffff);
    (signed_field(word, 0, 26) == distance).then_some(word)
}

fn is_jump(word: u32) -> bool {
    word & 0xfc00_0000 == B
}

/// Returns the number in the `width` bits that start at bit `low`.
fn signed_field(word: u32, low: u32, width: u32) -> i64 {
    i64::from((word << (32 - low - width)).cast_signed() >> (32 - width))
}

fn after(address: u64, instructions: usize) -> u64 {
    address + (instructions * INSTRUCTION) as u64
}

fn words(code: &[u8]) -> impl Iterator<Item = u32> {
    code.as_chunks().0.iter().copied().map(u32::from_le_bytes)
}

fn bytes(words: &[u32]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_le_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENTRY: u64 = 0xffff_8000_02c0;
    const LOCATION: u64 = ENTRY + 0x20_0000;
    const CMP: u32 = 0x7100_3c1f;

    fn trampoline(function: &[u32]) -> Vec<u32> {
        words(&clock_gettime_trampoline(LOCATION, ENTRY, &bytes(function))).collect()
    }

    #[test]
    fn jump_encoding_round_trips() {
        assert_eq!(jump(0x1000, 0x1010), Some(0x1400_0004));
        assert_eq!(jump(0x1000, 0xffc), Some(0x17ff_ffff));
        for function in [bytes(&[CMP]), bytes(&[BTI_C]), bytes(&[PACIASP])] {
            for hook in [ENTRY - REACH, ENTRY + 16, ENTRY + REACH] {
                let code = diversion(ENTRY, &function, hook).expect("near enough");
                assert_eq!(code.len(), diversion_size(&function));
                assert_eq!(destination(ENTRY, &code), Some(hook));
            }
            assert_eq!(diversion(ENTRY, &function, ENTRY + (1 << 27) + 4), None);
            assert_eq!(diversion(ENTRY, &function, ENTRY - (1 << 27) - 4), None);
            assert_eq!(destination(ENTRY, &function), None);
        }
    }

    #[test]
    fn protected_function_keeps_a_landing_pad() {
        for first in [BTI_C, BTI_JC, PACIASP, PACIBSP] {
            let code = diversion(ENTRY, &bytes(&[first, CMP]), ENTRY + 0x44);
            assert_eq!(code, Some(bytes(&[BTI_C, 0x1400_0010])));
            assert_eq!(trampoline(&[first, CMP, RET]), [first, CMP, 0x17f8_0000]);
        }
    }

    #[test]
    fn relocates_position_independent_instructions_unchanged() {
        // cmp w0, 15; stp x29, x30, [sp, -16]!; sub sp, sp, 32; mov w2, w0
        for first in [CMP, 0xa9bf_7bfd, 0xd100_83ff, 0x2a00_03e2] {
            assert_eq!(trampoline(&[first, RET]), [first, 0x17f8_0000]);
        }
    }

    #[test]
    fn relocated_branches_keep_their_targets() {
        // b .+64
        assert_eq!(trampoline(&[0x1400_0010])[0], 0x17f8_0010);
        // b.hi .+64; cbz x1, .+64; tbnz w0, 31, .+64
        for (branch, skip_one) in
            [(0x5400_0208, 0x5400_0048), (0xb400_0201, 0xb400_0041), (0x37f8_0200, 0x37f8_0040)]
        {
            assert_eq!(trampoline(&[branch]), [skip_one, 0x1400_0002, 0x17f8_000e, 0x17f7_fffe]);
        }
        // tbnz w0, 31, .-64
        assert_eq!(trampoline(&[0x37ff_fe00])[..3], [0x37f8_0040, 0x1400_0002, 0x17f7_ffee]);
    }

    #[test]
    fn relocated_addresses_keep_their_values() {
        // adr x5, .-0x22c0; adrp x5, .-0x2000
        for first in [0x10fe_ea05, 0xd0ff_ffe5] {
            assert_eq!(trampoline(&[first])[..4], [0x5800_0045, 0x1400_0003, 0x7fff_e000, 0xffff]);
        }
    }

    #[test]
    fn other_prologues_fall_back_to_syscall() {
        // bl .+64; ldr x0, .+8
        for function in [&[0x9400_0010][..], &[LOAD_LITERAL], &[BTI_C, RET], &[BTI_C], &[]] {
            assert_eq!(trampoline(function), [SELECT_CLOCK_GETTIME, SVC, RET], "{function:x?}");
        }
    }
}
