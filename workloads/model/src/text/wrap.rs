//! Breaks text into lines for a terminal.

use unicode_width::UnicodeWidthChar;

use crate::text::visible;

/// Returns the number of terminal columns that `text` takes.
pub fn columns(text: &str) -> usize {
    text.chars().filter_map(UnicodeWidthChar::width).sum()
}

/// Returns the longest start of `text` that fits.
fn fitting(text: &str, width: usize) -> &str {
    let mut used = 0;
    let end = text.find(|c: char| {
        used += c.width().unwrap_or(0);
        used > width
    });
    &text[..end.unwrap_or(text.len())]
}

/// Escapes text and wraps it to at most `max_lines` lines of `width` columns. An ellipsis marks truncation.
pub fn wrap(text: &str, width: usize, max_lines: usize) -> Vec<String> {
    let width = width.max(2);
    // Avoid wrapping text that will be truncated anyway.
    let head: String = text.chars().take(max_lines.saturating_add(1).saturating_mul(2 * width)).collect();
    let text = visible(&head);
    let mut pieces = Vec::new();
    for mut word in words(&text) {
        while !word.is_empty() {
            let piece = Some(fitting(word, width)).filter(|piece| !piece.is_empty()).unwrap_or(word);
            pieces.push(piece);
            word = &word[piece.len()..];
        }
    }
    let mut lines = fill(pieces, " ", width);
    if lines.len() > max_lines {
        lines.truncate(max_lines);
        if let Some(last) = lines.last_mut() {
            *last = format!("{} …", fitting(last, width - 2));
        }
    }
    lines
}

/// Splits at spaces, except between a number and its unit.
fn words(text: &str) -> Vec<&str> {
    let (mut words, mut start) = (Vec::new(), 0);
    for (at, _) in text.match_indices(' ') {
        let next = text[at + 1..].split([' ', ',', '.', ';', ':', ')']).next();
        if !(text[..at].ends_with(|c: char| c.is_ascii_digit())
            && matches!(next, Some("s" | "ms" | "µs" | "%")))
        {
            words.push(&text[start..at]);
            start = at + 1;
        }
    }
    words.push(&text[start..]);
    words
}

/// Joins pieces with `gap` into one or more lines of `width` columns, without splitting any.
pub fn fill<'a>(pieces: impl IntoIterator<Item = &'a str>, gap: &str, width: usize) -> Vec<String> {
    let (mut lines, mut pieces) = (Vec::new(), pieces.into_iter());
    let mut line = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        if columns(&line) + gap.len() + columns(piece) <= width {
            line.push_str(gap);
        } else {
            lines.push(std::mem::take(&mut line));
        }
        line.push_str(piece);
    }
    lines.push(line);
    lines
}

/// Wraps a command with shell line continuations. A flag stays with its value if both fit on a line.
pub fn wrap_command(command: &str, width: usize) -> Vec<String> {
    if columns(command) <= width {
        return vec![command.to_owned()];
    }
    // A line break inside quotes would change the command.
    let (mut quote, mut is_escaped) = (None, false);
    let ends_word = |c: char| {
        match (quote, c) {
            _ if is_escaped => is_escaped = false,
            (None, ' ') => return true,
            (None | Some('"'), '\\') => is_escaped = true,
            (None, '\'' | '"') => quote = Some(c),
            _ if quote == Some(c) => quote = None,
            _ => {}
        }
        false
    };
    let width = width.saturating_sub("   \\".len());
    let words: Vec<&str> = command.split(ends_word).collect();
    let options = words.chunk_by(|_, next| !next.starts_with('-'));
    let options: Vec<String> = options.flat_map(|words| fill(words.iter().copied(), " ", width)).collect();
    let lines = fill(options.iter().map(String::as_str), " ", width);
    lines.join(" \\\n  ").lines().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::seq::IndexedRandom;

    use super::*;

    #[test]
    fn wrapped_text_fits_and_loses_nothing() {
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        let parts = ["a", " ", "鍵の値", "e\u{301}", "1 s", "ключ"];
        for width in 2..100 {
            let text: String = (0..80).map(|_| *parts.choose(&mut rng).unwrap()).collect();
            let lines = wrap(&text, width, usize::MAX);
            assert!(
                lines.iter().chain(&wrap(&text, width, 2)).all(|line| columns(line) <= width),
                "{lines:?}"
            );
            assert_eq!(lines.concat().replace(' ', ""), text.replace(' ', ""));
        }
        assert_eq!(wrap("read at 3.2 s.", 12, 2), ["read at", "3.2 s."]);
    }

    #[test]
    fn commands_break_between_options_and_outside_quotes() {
        assert_eq!(
            wrap_command("s run t --rate 100 --seed 7", 20),
            ["s run t \\", "  --rate 100 \\", "  --seed 7"]
        );
        assert_eq!(wrap_command(r#"a 'b c' "d\" e""#, 5), ["a \\", "  'b c' \\", r#"  "d\" e""#]);
    }
}
