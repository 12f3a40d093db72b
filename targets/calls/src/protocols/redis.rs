//! Follows RESP2 and RESP3. A call is named by its command.

use std::collections::VecDeque;

use sha1::{Digest, Sha1};

use super::call::{Call, Due, Meaning, Piece, Text, Turns};
use super::errors::ErrorAnswer;
use super::input::{Input, keep};
use super::reading::{is_among, verb_of};
use super::{Family, MAX_UNANSWERED, Protocol};

/// Enough for a length, a command or a usual key.
const KEPT_BYTES: usize = 128;
const KEPT_WORDS: usize = 4;
const MAX_WORD: usize = 32;
/// The digits of a script's digest that tell it from the others.
const DIGEST_DIGITS: usize = 8;
/// The first argument of these is a subcommand or the name of a function, and never a key.
const WITH_SUBCOMMAND: [&str; 15] = [
    "ACL", "CLIENT", "CLUSTER", "COMMAND", "CONFIG", "FCALL", "FCALL_RO", "FUNCTION", "MEMORY", "OBJECT",
    "PUBSUB", "SCRIPT", "SENTINEL", "XGROUP", "XINFO",
];
/// Clients send these by themselves.
const PREPARATIONS: [&str; 17] = [
    "HELLO", "AUTH", "CLIENT", "SELECT", "PING", "INFO", "ROLE", "READONLY", "ASKING", "CLUSTER", "COMMAND",
    "SENTINEL", "SCRIPT", "MULTI", "UNWATCH", "RESET", "QUIT",
];
/// In a point, it stands for every command that runs a script. A driver may send one whole or by its digest.
const ANY_SCRIPT: &str = "EVAL*";
const WITH_WHOLE_SCRIPT: &str = "EVAL EVAL_RO";
/// Neither a replica nor a server that is loading refuses these.
const ALWAYS_SERVED: &str = "EXEC DISCARD WATCH PUBLISH SPUBLISH PUBSUB ECHO TIME CONFIG WAIT";
const SEND_AGAIN: [&str; 4] = ["NOSCRIPT", "MOVED ", "ASK ", "TRYAGAIN"];

pub(super) fn begins(bytes: &[u8]) -> bool {
    matches!(bytes, [b'*', b'1'..=b'9', b'0'..=b'9' | b'\r', ..])
}

/// One direction of the stream.
#[derive(Default)]
struct Frames {
    /// The beginning of the current line or string.
    kept: Vec<u8>,
    /// The bytes that the current string still lacks, with its line end.
    string_left: usize,
    /// The values that the current frame still lacks.
    values_left: usize,
    /// The type of the current frame.
    kind: u8,
    /// The beginnings of its first strings, or of its error.
    words: Vec<Vec<u8>>,
    /// Has read the script of the current command, if that sends one whole.
    script: Option<Sha1>,
}

impl Frames {
    /// Consumes one line or string, and returns whether that ends a frame.
    fn advance(&mut self, input: &mut Input<'_>) -> Option<bool> {
        let has_value = if self.string_left > 0 { self.read_string(input) } else { self.read_line(input)? };
        self.values_left -= usize::from(has_value);
        Some(has_value && self.values_left == 0)
    }

    fn read_string(&mut self, input: &mut Input<'_>) -> bool {
        let piece = input.take(self.string_left);
        if let [command] = &self.words[..]
            && is_among(&String::from_utf8_lossy(command), WITH_WHOLE_SCRIPT)
        {
            let without_line_end = piece.len().min(self.string_left.saturating_sub(2));
            self.script.get_or_insert_default().update(&piece[..without_line_end]);
        }
        self.string_left -= piece.len();
        keep(&mut self.kept, piece, KEPT_BYTES);
        if self.string_left > 0 {
            return false;
        }
        if self.words.len() < KEPT_WORDS {
            self.words.push(self.kept.trim_ascii_end().to_vec());
        }
        self.kept.clear();
        true
    }

    fn read_line(&mut self, input: &mut Input<'_>) -> Option<bool> {
        let piece = input.take_line();
        keep(&mut self.kept, piece, KEPT_BYTES);
        if !piece.ends_with(b"\n") {
            return Some(false);
        }
        let (kind, text) = self.kept.trim_ascii_end().split_first()?;
        if self.values_left == 0 {
            self.values_left = 1;
            self.kind = *kind;
            self.words.clear();
            self.script = None;
            self.words.extend((*kind == b'-').then(|| text.to_vec()));
        }
        let length = || Some(str::from_utf8(text).ok()?.parse::<u32>().ok()? as usize);
        let elements = match kind {
            b'$' | b'*' if text == b"-1" => 0,
            b'$' | b'=' | b'!' => {
                self.string_left = length()? + 2;
                0
            }
            b'*' | b'~' | b'>' => length()?,
            b'%' => 2 * length()?,
            // Attributes precede the value that they describe.
            b'|' => 2 * length()? + 1,
            b'+' | b'-' | b':' | b'_' | b',' | b'#' | b'(' => 0,
            _ => return None,
        };
        self.values_left = self.values_left.checked_add(elements)?;
        self.kept.clear();
        Some(self.string_left == 0)
    }

    fn meaning(&self) -> Meaning {
        let error = self.words.first().filter(|_| self.kind == b'-');
        let is_sent_back =
            error.is_some_and(|text| SEND_AGAIN.iter().any(|it| text.starts_with(it.as_bytes())));
        if is_sent_back { Meaning::Again } else { Meaning::End }
    }

    /// Returns whether the frame is one that a server sends without a request.
    fn is_unasked(&self, is_subscribed: bool) -> bool {
        let first = self.words.first().map_or(&[][..], Vec::as_slice);
        match self.kind {
            b'>' => !first.ends_with(b"subscribe"),
            b'*' => is_subscribed && first.ends_with(b"message"),
            _ => false,
        }
    }
}

#[derive(Default)]
pub(super) struct Redis {
    requests: Frames,
    answers: Frames,
    turns: Turns,
    /// The number under which the commands of the open `MULTI` await the answer to its `EXEC`.
    transaction: Option<u64>,
    /// The turn of each `EXEC` under way, with that number.
    commits: VecDeque<(u64, u64)>,
    is_subscribed: bool,
    previous: String,
}

fn word(bytes: &[u8]) -> Option<String> {
    let is_plain = bytes.iter().all(|byte| byte.is_ascii_alphabetic() || b"._-".contains(byte));
    let is_short = (1..=MAX_WORD).contains(&bytes.len());
    (is_plain && is_short).then(|| String::from_utf8_lossy(bytes).to_ascii_uppercase())
}

impl Redis {
    fn name(&mut self) -> Option<String> {
        let command = word(self.requests.words.first()?)?;
        let argument = self.requests.words.get(1).map_or(&[][..], Vec::as_slice);
        let detail = match command.as_str() {
            "EVALSHA" | "EVALSHA_RO" => {
                let digits = argument.get(..DIGEST_DIGITS).filter(|it| it.iter().all(u8::is_ascii_hexdigit));
                digits.map(|digits| String::from_utf8_lossy(digits).into_owned())
            }
            // Every transaction ends alike.
            "EXEC" if !self.previous.is_empty() => Some(format!("after {}", self.previous)),
            command if WITH_SUBCOMMAND.contains(&command) => word(argument),
            _ => None,
        };
        self.is_subscribed |= command.ends_with("SUBSCRIBE");
        self.previous.clone_from(&command);
        Some(detail.map(|detail| format!("{command} {detail}")).unwrap_or(command))
    }

    /// Returns the beginning of the digest of the script that the command with this name runs.
    fn script_digits(&mut self, name: &str) -> Option<String> {
        let Some(whole) = self.requests.script.take() else {
            let (command, digits) = name.split_once(' ')?;
            return command.starts_with("EVALSHA").then(|| digits.to_ascii_lowercase());
        };
        let digest = whole.finalize();
        Some(digest.iter().take(DIGEST_DIGITS / 2).map(|byte| format!("{byte:02x}")).collect())
    }

    fn call(&mut self, start: usize) -> Option<Call> {
        let name = self.name()?;
        let script_name = self.script_digits(&name).map(|digits| format!("{ANY_SCRIPT} {digits}"));
        let turn = self.turns.ask();
        let command = self.previous.as_str();
        if matches!(command, "EXEC" | "DISCARD" | "RESET") {
            self.commits.extend(self.transaction.take().map(|transaction| (turn, transaction)));
        }
        let due = Due::Answer(self.transaction.unwrap_or(turn));
        if command == "MULTI" {
            self.transaction = Some(u64::MAX - turn);
        }
        let text = Text::Words(vec![String::from_utf8_lossy(&self.requests.words.join(&b' ')).into_owned()]);
        let is_preparation = PREPARATIONS.contains(&command);
        let call = Call { text, is_preparation, script_name, ..Call::new(name, start, due) };
        (self.commits.len() < MAX_UNANSWERED).then_some(call)
    }
}

impl Protocol for Redis {
    fn error_answer(&self, call: &Call) -> Option<ErrorAnswer> {
        let is_always_served =
            call.is_preparation || self.is_subscribed || is_among(verb_of(&call.name), ALWAYS_SERVED);
        let error = if call.is_read { ErrorAnswer::RedisRead } else { ErrorAnswer::RedisWrite };
        (self.turns.is_next(call) && !is_always_served).then_some(error)
    }

    fn is_between_requests(&self) -> bool {
        self.requests.values_left == 0 && self.requests.kept.is_empty()
    }

    fn family(&self) -> Family {
        Family::Redis
    }

    fn requests(&mut self, bytes: &[u8]) -> Option<Vec<Call>> {
        let mut input = Input::new(bytes);
        let mut calls = Vec::new();
        let mut start = 0;
        while !input.is_empty() {
            if self.requests.advance(&mut input)? {
                calls.push(self.call(start)?);
                start = input.at;
            }
        }
        Some(calls)
    }

    fn answers(&mut self, bytes: &[u8]) -> Option<Vec<Piece>> {
        let mut input = Input::new(bytes);
        let mut pieces = Vec::new();
        let mut start = 0;
        while !input.is_empty() {
            if !self.answers.advance(&mut input)? {
                continue;
            }
            // A subscription to several channels has more answers than calls.
            if !self.answers.is_unasked(self.is_subscribed)
                && let Some(turn) = self.turns.answer()
            {
                let commit = self.commits.pop_front_if(|(exec, _)| *exec == turn);
                let numbers = commit.map(|(_, transaction)| transaction).into_iter().chain([turn]);
                pieces.extend(
                    numbers.map(|number| Piece::new(number, start..input.at, self.answers.meaning())),
                );
            }
            start = input.at;
        }
        Some(pieces)
    }
}
