//! A minimal ELF parser that locates the vDSO's functions.
//!
//! Source: *Tool Interface Standard, ELF Specification 1.2* and the *System V Application Binary
//! Interface*. The image is untrusted, so any offset outside it is an error.

use super::prologue::{ALIGNMENT, SYSTEM_CALL};

/// A parsed in-memory vDSO image.
pub struct Vdso<'a> {
    image: &'a [u8],
    /// The virtual address of the image's first byte.
    base: usize,
    symbols: usize,
    names: usize,
    count: usize,
}

/// A function of the vDSO.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Function {
    /// The byte offset from the start of the image.
    pub offset: usize,
    /// The size in bytes.
    pub size: usize,
}

const PROGRAM_HEADER: usize = 56;
const SYMBOL: usize = 24;
const PT_LOAD: u32 = 1;
const PT_DYNAMIC: u32 = 2;
const DT_NULL: u64 = 0;
const DT_HASH: u64 = 4;
const DT_STRTAB: u64 = 5;
const DT_SYMTAB: u64 = 6;
const DT_GNU_HASH: u64 = 0x6fff_fef5;
/// A limit on table sizes, which a corrupt image could overstate.
const MAX_ENTRIES: usize = 4096;

impl<'a> Vdso<'a> {
    /// # Errors
    /// Returns the reason if the image is not a valid 64-bit ELF file.
    pub fn read(image: &'a [u8]) -> Result<Vdso<'a>, &'static str> {
        match image {
            [0x7f, b'E', b'L', b'F', 2, 1, ..] => {}
            [0x7f, b'E', b'L', b'F', 1, ..] => return Err("the process is 32-bit"),
            _ => return Err("it is not an ELF image"),
        }
        Self::read_headers(image).ok_or("its ELF headers are invalid")
    }

    fn read_headers(image: &'a [u8]) -> Option<Vdso<'a>> {
        let headers = offset_at(image, 32)?;
        let number = usize::from(u16::from_le_bytes(bytes(image, 56)?));
        let (mut base, mut dynamic) = (None, None);
        for header in (0..number).map(|n| headers + n * PROGRAM_HEADER) {
            match u32_at(image, header)? {
                PT_LOAD if base.is_none() => {
                    base = Some(usize_at(image, header + 16)?.checked_sub(usize_at(image, header + 8)?)?);
                }
                PT_DYNAMIC => dynamic = Some(offset_at(image, header + 8)?),
                _ => {}
            }
        }
        let (base, dynamic) = (base?, dynamic?);
        let table = |tag: u64| {
            let entries = (0..MAX_ENTRIES).map(|n| dynamic + n * 16);
            let entries =
                entries.map_while(|at| Some((usize_at(image, at)? as u64, usize_at(image, at + 8)?)));
            let (_, address) =
                entries.take_while(|(found, _)| *found != DT_NULL).find(|(found, _)| *found == tag)?;
            address.checked_sub(base).filter(|at| *at < image.len())
        };
        let count = match (table(DT_HASH), table(DT_GNU_HASH)) {
            // Its second word is the number of chains, one per symbol.
            (Some(hash), _) => u32_at(image, hash + 4)? as usize,
            (None, hash) => count_hashed(image, hash?)?,
        };
        let (symbols, names) = (table(DT_SYMTAB)?, table(DT_STRTAB)?);
        Some(Vdso { image, base, symbols, names, count: count.min(MAX_ENTRIES) })
    }

    /// Looks up a function by name.
    pub fn function(&self, name: &str) -> Option<Function> {
        (1..self.count).map(|n| self.symbols + n * SYMBOL).find_map(|symbol| {
            let called = self.image.get(self.names + u32_at(self.image, symbol)? as usize..)?;
            if called.strip_prefix(name.as_bytes())?.first() != Some(&0) {
                return None;
            }
            let offset = usize_at(self.image, symbol + 8)?.checked_sub(self.base)?;
            let size = usize_at(self.image, symbol + 16)?;
            (offset.checked_add(size)? <= self.image.len()).then_some(Function { offset, size })
        })
    }

    /// Returns the offset of a system call instruction in the image.
    pub fn system_call(&self) -> Option<usize> {
        (0..self.image.len()).step_by(ALIGNMENT).find(|at| self.image[*at..].starts_with(SYSTEM_CALL))
    }
}

/// Counts the symbols in a GNU hash table by finding the end of its last chain.
fn count_hashed(image: &[u8], hash: usize) -> Option<usize> {
    let [buckets, first, bloom] = [0, 4, 8].map(|at| u32_at(image, hash + at).unwrap_or(0) as usize);
    if buckets.max(first).max(bloom) > MAX_ENTRIES {
        return None;
    }
    let bucket = |n: usize| hash + 16 + bloom * 8 + n * 4;
    let last = (0..buckets).filter_map(|n| u32_at(image, bucket(n))).max()? as usize;
    // The lowest bit marks the end of a chain.
    let is_end =
        |n: &usize| u32_at(image, bucket(buckets) + (n - first) * 4).is_none_or(|link| link & 1 == 1);
    (last.max(first)..MAX_ENTRIES).find(is_end).map(|end| end + 1)
}

fn bytes<const N: usize>(image: &[u8], at: usize) -> Option<[u8; N]> {
    image.get(at..at + N)?.try_into().ok()
}

fn u32_at(image: &[u8], at: usize) -> Option<u32> {
    bytes(image, at).map(u32::from_le_bytes)
}

fn usize_at(image: &[u8], at: usize) -> Option<usize> {
    bytes(image, at).map(usize::from_le_bytes)
}

/// Reads an offset and checks that it is inside the image.
fn offset_at(image: &[u8], at: usize) -> Option<usize> {
    usize_at(image, at).filter(|offset_at| *offset_at < image.len())
}

#[cfg(test)]
mod tests {
    use super::super::code::CODE;
    use super::*;

    /// Returns the vDSO of the test process.
    fn own_image() -> Vec<u8> {
        let pid = i32::try_from(std::process::id()).expect("a pid");
        let map = super::super::memory::map(pid).expect("the memory map");
        let region = map.into_iter().find(|region| region.name == "[vdso]").expect("a vDSO");
        super::super::memory::read(pid, region.start, (region.end - region.start) as usize).expect("readable")
    }

    #[test]
    fn finds_functions_by_exact_name() {
        let image = own_image();
        let vdso = Vdso::read(&image).expect("a vDSO");
        let mut found = Vec::new();
        for (name, _) in CODE.hooks() {
            let function = vdso.function(name).expect(name);
            assert!(!found.contains(&function), "{name}");
            found.push(function);
            assert_eq!(vdso.function(&name[..name.len() - 1]), None, "{name}");
            assert_eq!(vdso.function(&format!("{name}_")), None, "{name}");
        }
        assert_eq!(vdso.function(""), None);
    }

    #[test]
    fn both_hash_tables_count_the_same_symbols() {
        let mut image = own_image();
        let count = Vdso::read(&image).expect("a vDSO").count;
        let old_table = image.windows(16).position(|entry| entry[..8] == DT_HASH.to_le_bytes());
        let Some(old_table) = old_table.filter(|at| at % 8 == 0) else { return };
        image[old_table] = 0x7f;
        assert_eq!(Vdso::read(&image).map(|vdso| vdso.count), Ok(count));
    }

    #[test]
    fn corrupt_image_does_not_panic() {
        let image = own_image();
        let (name, _) = CODE.hooks().next().expect("a function");
        for length in (0..image.len()).step_by(7) {
            let _ = Vdso::read(&image[..length]).map(|vdso| vdso.function(name));
        }
        for at in 4..2048 {
            for byte in [0, 0x7f, 0xff] {
                let mut damaged = image.clone();
                damaged[at..at + 4].fill(byte);
                let _ = Vdso::read(&damaged).map(|vdso| vdso.function(name));
            }
        }
        assert!(Vdso::read(b"\x7fELF\x01\x01").is_err_and(|reason| reason.contains("32-bit")));
    }
}
