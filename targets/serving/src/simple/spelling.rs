//! Spells a value of which only [`Hash`] is known, as the numbers and texts that it feeds to a hasher.

use std::hash::{Hash, Hasher};

/// What `str` writes after its bytes.
const END_OF_TEXT: u8 = 0xff;

pub(super) fn spell(value: &impl Hash) -> String {
    let mut parts = Parts::default();
    value.hash(&mut parts);
    match &parts.0[..] {
        [only] => only.clone(),
        all => format!("({})", all.join(", ")),
    }
}

#[derive(Default)]
struct Parts(Vec<String>);

macro_rules! numbers {
    ($($method:ident: $kind:ty),*) => {$(
        fn $method(&mut self, number: $kind) {
            self.0.push(number.to_string());
        }
    )*};
}

impl Hasher for Parts {
    fn finish(&self) -> u64 {
        0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0.push(format!("\"{}\"", bytes.escape_ascii()));
    }

    fn write_u8(&mut self, number: u8) {
        let ends_text = number == END_OF_TEXT && self.0.last().is_some_and(|part| part.ends_with('"'));
        if !ends_text {
            self.0.push(number.to_string());
        }
    }

    numbers!(write_u16: u16, write_u32: u32, write_u64: u64, write_u128: u128, write_usize: usize);
    numbers!(write_i8: i8, write_i16: i16, write_i32: i32, write_i64: i64, write_i128: i128, write_isize: isize);
}

#[cfg(test)]
mod tests {
    use super::spell;

    #[test]
    fn numbers_and_texts_are_readable() {
        assert_eq!(spell(&7u64), "7");
        assert_eq!(spell(&(255u8, "x = 1", -2)), r#"(255, "x = 1", -2)"#);
    }
}
