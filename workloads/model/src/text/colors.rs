//! Removes the colour codes of a terminal from a log.

/// Any other escape sequence stays, so that the reader sees it.
pub fn without_colors(text: &str) -> String {
    const START: &str = "\x1b[";
    let mut pieces = text.split(START);
    let mut plain = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        match piece.trim_start_matches(|c: char| c.is_ascii_digit() || ";:".contains(c)).strip_prefix('m') {
            Some(rest) => plain.push_str(rest),
            None => plain.extend([START, piece]),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_colours_are_removed() {
        let line = "\x1b[2m2026\x1b[0m \x1b[1;31mERROR\x1b[m \x1b[2Jm \x1b[3";
        assert_eq!(super::without_colors(line), "2026 ERROR \x1b[2Jm \x1b[3");
    }
}
