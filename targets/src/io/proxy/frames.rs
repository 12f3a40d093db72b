//! Splits a RESP2 or RESP3 stream into frames. Unlike the client's parser, this keeps every byte.

use std::io;
use std::ops::Range;

const MAX_FRAME: usize = 64 << 20;
const MAX_TOKENS: usize = 4 << 20;
/// Redis has the same limit for inline commands.
const MAX_LINE: usize = 64 << 10;

/// A value, or the header of a list or map.
struct Token {
    whole: Range<usize>,
    content: Range<usize>,
}

/// One request or reply, as a flat list of tokens.
pub(super) struct Frame<'a> {
    bytes: &'a [u8],
    tokens: &'a [Token],
}

impl Frame<'_> {
    pub(super) fn len(&self) -> usize {
        self.tokens.len()
    }

    /// Returns a token's type byte, or 0 past the end.
    pub(super) fn kind(&self, index: usize) -> u8 {
        self.tokens.get(index).map_or(0, |token| self.bytes[token.whole.start])
    }

    pub(super) fn is_header(&self, index: usize) -> bool {
        b"*~>%|".contains(&self.kind(index))
    }

    /// Returns a token's content. It is empty for nil, for binary data and past the end.
    pub(super) fn text(&self, index: usize) -> &str {
        let content = self.tokens.get(index).map(|token| &self.bytes[token.content.clone()]);
        str::from_utf8(content.unwrap_or_default()).unwrap_or_default()
    }

    /// Appends the frame to `out`, with new contents for some tokens.
    pub(super) fn write(&self, mut edits: Vec<(usize, String)>, out: &mut Vec<u8>) {
        edits.sort();
        edits.dedup_by_key(|(index, _)| *index);
        let mut copied = 0;
        for (index, text) in edits {
            let Some(token) = self.tokens.get(index) else { break };
            let encoded = match char::from(self.kind(index)) {
                kind @ ('+' | '-' | ':') => format!("{kind}{text}\r\n"),
                kind @ ('=' | '!') => format!("{kind}{}\r\n{text}\r\n", text.len()),
                _ => format!("${}\r\n{text}\r\n", text.len()),
            };
            out.extend_from_slice(&self.bytes[copied..token.whole.start]);
            out.extend_from_slice(encoded.as_bytes());
            copied = token.whole.end;
        }
        out.extend_from_slice(&self.bytes[copied..]);
    }
}

#[derive(Default)]
pub(super) struct Frames {
    bytes: Vec<u8>,
    /// The tokens of the incomplete frame, with positions relative to its start.
    tokens: Vec<Token>,
    /// The number of elements that the headers among `tokens` declare.
    declared: usize,
}

impl Frames {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Returns the bytes of the frame that is not complete.
    pub(super) fn incomplete(&self) -> &[u8] {
        &self.bytes
    }

    /// If the incomplete frame is one string, moves its beginning to `out`, and returns how many bytes are missing.
    pub(super) fn pass_string(&mut self, out: &mut Vec<u8>) -> Option<usize> {
        let header = self.bytes.strip_prefix(b"$")?.split_inclusive(|byte| *byte == b'\n').next()?;
        let length: usize = str::from_utf8(header.strip_suffix(b"\r\n")?).ok()?.parse().ok()?;
        let missing = length.checked_add(header.len() + "$\r\n".len())?.checked_sub(self.bytes.len())?;
        out.append(&mut self.bytes);
        Some(missing)
    }

    /// Passes each complete frame to `handle` and removes it.
    pub(super) fn drain(&mut self, mut handle: impl FnMut(&Frame<'_>) -> io::Result<()>) -> io::Result<()> {
        let mut rest = self.bytes.as_slice();
        while let Some((token, elements)) = token(rest, self.tokens.last().map_or(0, |last| last.whole.end))?
        {
            let end = token.whole.end;
            self.tokens.push(token);
            self.declared += elements;
            if end > MAX_FRAME || self.declared > MAX_TOKENS {
                return Err(invalid());
            }
            if self.tokens.len() > self.declared {
                handle(&Frame { bytes: &rest[..end], tokens: &self.tokens })?;
                rest = &rest[end..];
                self.tokens.clear();
                self.declared = 0;
            }
        }
        self.bytes.drain(..self.bytes.len() - rest.len());
        Ok(())
    }
}

fn invalid() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "a Redis message is malformed or too large")
}

/// Reads the token at `start`, if it is complete, and the number of elements that it declares.
fn token(bytes: &[u8], start: usize) -> io::Result<Option<(Token, usize)>> {
    let Some(newline) = bytes[start..].iter().take(MAX_LINE).position(|byte| *byte == b'\n') else {
        return if bytes.len() - start >= MAX_LINE { Err(invalid()) } else { Ok(None) };
    };
    let next = start + newline + 1;
    let line = &bytes[start..next - 1];
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    let length = || {
        let length = str::from_utf8(&line[1..]).ok().and_then(|digits| digits.parse::<usize>().ok());
        length.filter(|length| *length <= MAX_FRAME).ok_or_else(invalid)
    };
    let (content, end, elements) = match line {
        b"$-1" | b"*-1" => (next..next, next, 0),
        [b'$' | b'=' | b'!', ..] => length().map(|length| (next..next + length, next + length + 2, 0))?,
        [b'*' | b'~' | b'>', ..] => (next..next, next, length()?),
        [b'%', ..] => (next..next, next, 2 * length()?),
        // Attributes precede the value that they describe.
        [b'|', ..] => (next..next, next, 2 * length()? + 1),
        [b'+' | b'-' | b':' | b'_' | b',' | b'#' | b'(', ..] => (start + 1..start + line.len(), next, 0),
        // An inline command.
        _ => (start..start + line.len(), next, 0),
    };
    Ok((end <= bytes.len()).then_some((Token { whole: start..end, content }, elements)))
}
