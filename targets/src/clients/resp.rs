//! An encoder and parser for RESP2, the Redis wire protocol.
//!
//! <https://redis.io/docs/latest/develop/reference/protocol-spec/>

/// The maximum accepted length of a string or list.
const MAX_LENGTH: usize = 64 << 20;
/// The maximum nesting depth of lists.
const MAX_DEPTH: usize = 8;

#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    Nil,
    Int(i64),
    /// A simple string or a bulk string.
    Text(String),
    /// An error message, starting with its code.
    Error(String),
    List(Vec<Reply>),
}

impl Reply {
    pub fn as_int(&self) -> Option<i64> {
        if let Reply::Int(number) = self { Some(*number) } else { None }
    }

    pub fn as_text(&self) -> Option<&str> {
        if let Reply::Text(text) = self { Some(text) } else { None }
    }

    pub fn as_error(&self) -> Option<&str> {
        if let Reply::Error(text) = self { Some(text) } else { None }
    }

    /// Returns the item at a path of indices into nested lists.
    pub fn at(&self, path: &[usize]) -> Option<&Reply> {
        path.iter().try_fold(self, |reply, &index| match reply {
            Reply::List(items) => items.get(index),
            _ => None,
        })
    }
}

/// Encodes a command.
pub fn request(args: &[&str]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", args.len()).into_bytes();
    for word in args {
        bytes.extend_from_slice(format!("${}\r\n{word}\r\n", word.len()).as_bytes());
    }
    bytes
}

/// Parses the reply at the start of `bytes` and returns it with its length, or `None` if it is
/// incomplete.
///
/// # Errors
/// Fails if the input is not valid RESP2.
pub fn reply(bytes: &[u8]) -> Result<Option<(Reply, usize)>, String> {
    let mut parser = Parser { bytes, at: 0 };
    Ok(parser.reply(MAX_DEPTH)?.map(|reply| (reply, parser.at)))
}

struct Parser<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Parser<'_> {
    fn reply(&mut self, depth: usize) -> Result<Option<Reply>, String> {
        let Some(line) = self.line()? else { return Ok(None) };
        let (kind, rest) = line.split_at_checked(1).ok_or("expected a reply, found an empty line")?;
        Ok(Some(match kind {
            "+" => Reply::Text(rest.to_owned()),
            "-" => Reply::Error(rest.to_owned()),
            ":" => Reply::Int(rest.parse().map_err(|_| format!("`{rest}` is not a number"))?),
            "$" => match length(rest)? {
                None => Reply::Nil,
                Some(length) => match self.text(length)? {
                    Some(text) => Reply::Text(text),
                    None => return Ok(None),
                },
            },
            "*" => match length(rest)? {
                None => Reply::Nil,
                Some(_) if depth == 0 => return Err("lists are nested too deeply".to_owned()),
                Some(length) => {
                    // Do not preallocate: the declared length is untrusted.
                    let mut items = Vec::new();
                    for _ in 0..length {
                        match self.reply(depth - 1)? {
                            Some(item) => items.push(item),
                            None => return Ok(None),
                        }
                    }
                    Reply::List(items)
                }
            },
            _ => return Err(format!("`{}` is not a Redis reply", shortened(&line))),
        }))
    }

    fn line(&mut self) -> Result<Option<String>, String> {
        let rest = &self.bytes[self.at..];
        let Some(end) = rest.windows(2).position(|pair| pair == b"\r\n") else {
            // No valid line is this long.
            return if rest.len() > 64 << 10 {
                Err("a line in the reply is too long".to_owned())
            } else {
                Ok(None)
            };
        };
        self.at += end + 2;
        Ok(Some(String::from_utf8_lossy(&rest[..end]).into_owned()))
    }

    fn text(&mut self, length: usize) -> Result<Option<String>, String> {
        let Some(text) = self.bytes.get(self.at..self.at + length + 2) else { return Ok(None) };
        let Some(text) = text.strip_suffix(b"\r\n") else {
            return Err("a string is longer than its declared length".to_owned());
        };
        self.at += length + 2;
        Ok(Some(String::from_utf8_lossy(text).into_owned()))
    }
}

/// Parses a length. Returns `None` for -1, which encodes nil.
fn length(digits: &str) -> Result<Option<usize>, String> {
    match digits.parse::<i64>() {
        Ok(-1) => Ok(None),
        Ok(length) if length >= 0 && length <= MAX_LENGTH as i64 => Ok(Some(length as usize)),
        _ => Err(format!("`{}` is not a valid length", shortened(digits))),
    }
}

fn shortened(text: &str) -> String {
    text.chars().take(40).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partial_reply_is_incomplete() {
        let text = b"*5\r\n$6\r\nmaster\r\n:42\r\n$-1\r\n+OK\r\n*1\r\n-ERR no\r\n:7\r\n";
        let expected = Reply::List(vec![
            Reply::Text("master".to_owned()),
            Reply::Int(42),
            Reply::Nil,
            Reply::Text("OK".to_owned()),
            Reply::List(vec![Reply::Error("ERR no".to_owned())]),
        ]);
        let whole = text.len() - 4;
        assert_eq!(reply(text), Ok(Some((expected, whole))));
        for cut in 0..whole {
            assert_eq!(reply(&text[..cut]), Ok(None), "first {cut} bytes");
        }
    }

    #[test]
    fn rejects_malformed_replies_without_allocating() {
        for text in
            ["HTTP/1.1 400 Bad Request\r\n", "$-5\r\n", "$99999999999\r\n", ":x\r\n", "\r\n", "$1\r\nabc\r\n"]
        {
            assert!(reply(text.as_bytes()).is_err(), "{text}");
        }
        assert!(reply("*1\r\n".repeat(20).as_bytes()).is_err());
        assert_eq!(reply(b"*60000000\r\n"), Ok(None));
        assert!(reply(&[b'x'; 100_000]).is_err());
    }

    #[test]
    fn encodes_request_as_bulk_strings() {
        assert_eq!(request(&["SET", "k", "ü"]), "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\nü\r\n".as_bytes());
    }
}
