//! RESP2, the protocol of Redis: requests are lists of words, replies are parsed from what came.
//!
//! <https://redis.io/docs/latest/develop/reference/protocol-spec/>

/// Longest text and longest list that is believed.
const MAX_LENGTH: usize = 64 << 20;
/// How deep lists may be nested.
const MAX_DEPTH: usize = 8;

/// What a server answered.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// Nothing there.
    Nil,
    /// A number.
    Int(i64),
    /// Text, short or long.
    Text(String),
    /// An error, its code first.
    Error(String),
    /// Several.
    List(Vec<Reply>),
}

/// The bytes of a request.
pub fn request(args: &[&str]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", args.len()).into_bytes();
    for word in args {
        bytes.extend_from_slice(format!("${}\r\n{word}\r\n", word.len()).as_bytes());
    }
    bytes
}

/// The reply that `bytes` begins with and its length; `None` if it is not all there.
///
/// # Errors
/// What is not this protocol.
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
        let (kind, rest) = line.split_at_checked(1).ok_or("an empty line where a reply should be")?;
        Ok(Some(match kind {
            "+" => Reply::Text(rest.to_owned()),
            "-" => Reply::Error(rest.to_owned()),
            ":" => Reply::Int(rest.parse().map_err(|_| format!("`{rest}` is no number"))?),
            "$" => match length(rest)? {
                None => Reply::Nil,
                Some(length) => match self.text(length)? {
                    Some(text) => Reply::Text(text),
                    None => return Ok(None),
                },
            },
            "*" => match length(rest)? {
                None => Reply::Nil,
                Some(_) if depth == 0 => return Err("lists are nested too deep".to_owned()),
                Some(length) => {
                    // No memory is set aside for what was only announced.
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
            _ => return Err(format!("`{}` is no reply of Redis", shortened(&line))),
        }))
    }

    /// Up to the next line end.
    fn line(&mut self) -> Result<Option<String>, String> {
        let rest = &self.bytes[self.at..];
        let Some(end) = rest.windows(2).position(|pair| pair == b"\r\n") else {
            // Whoever sends no line end for so long does not speak this protocol.
            return if rest.len() > 64 << 10 { Err("a line without an end".to_owned()) } else { Ok(None) };
        };
        self.at += end + 2;
        Ok(Some(String::from_utf8_lossy(&rest[..end]).into_owned()))
    }

    fn text(&mut self, length: usize) -> Result<Option<String>, String> {
        let Some(text) = self.bytes.get(self.at..self.at + length + 2) else { return Ok(None) };
        let Some(text) = text.strip_suffix(b"\r\n") else {
            return Err("text that is longer than announced".to_owned());
        };
        self.at += length + 2;
        Ok(Some(String::from_utf8_lossy(text).into_owned()))
    }
}

/// A length; `None` stands for nothing there.
fn length(digits: &str) -> Result<Option<usize>, String> {
    match digits.parse::<i64>() {
        Ok(-1) => Ok(None),
        Ok(length) if length >= 0 && length <= MAX_LENGTH as i64 => Ok(Some(length as usize)),
        _ => Err(format!("`{}` is no length", shortened(digits))),
    }
}

fn shortened(text: &str) -> String {
    text.chars().take(40).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_read_whole_or_not_at_all() {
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
            assert_eq!(reply(&text[..cut]), Ok(None), "{cut} bytes of it");
        }
    }

    #[test]
    fn what_is_not_redis_is_an_error_and_costs_no_memory() {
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
    fn a_request_is_a_list_of_words() {
        assert_eq!(request(&["SET", "k", "ü"]), "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\nü\r\n".as_bytes());
    }
}
