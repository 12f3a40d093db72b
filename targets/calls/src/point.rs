//! The syntax of a point at a network call.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

const MAX_BYTES: usize = 1000;
const ARROW: &str = "->";

/// A moment in a call at which a fault begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct CallPoint {
    /// How far the call has come.
    pub stage: Stage,
    /// The role or node that makes the call, or `clients`. It is empty if any will do.
    pub caller: String,
    /// The same for the one that gets the call.
    pub callee: String,
    /// The first words of the call's name.
    pub name: String,
    /// Counts the matching calls, from 1.
    pub occurrence: u32,
    /// Whether it says `#1`. With any number, handshakes count too.
    pub has_number: bool,
    /// What brings the call about.
    pub prelude: Prelude,
}

/// How far a call has come. The caller never has its whole answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The callee does not have the request.
    Before,
    /// The callee has given its final answer.
    After,
    /// The caller has only the beginning of the answer.
    During,
}

impl Stage {
    /// In the order of time.
    pub const ALL: [Stage; 3] = [Stage::Before, Stage::After, Stage::During];

    fn word(self) -> &'static str {
        match self {
            Stage::Before => "before",
            Stage::After => "after",
            Stage::During => "during",
        }
    }
}

/// What a step does to the caller before it waits for the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prelude {
    /// Nothing.
    None,
    /// It resets the connections.
    Reconnect,
    /// It kills the caller, and starts it again.
    Restart,
}

/// Why a text is no point.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum PointError {
    /// It exceeds the limit.
    #[error("a trigger has at most {MAX_BYTES} bytes; the first words of a call's name are enough")]
    TooLong,
    /// It has another beginning.
    #[error(
        "a network call begins with `before:call`, `after:call` or `during:call`, as in `after:call(EXEC)`"
    )]
    Beginning,
    /// Its parenthesis is not closed.
    #[error("`)` is missing; write, for example, `after:call(worker->broker: BLPOP)`")]
    Unclosed,
    /// Something else follows the parentheses.
    #[error(
        "only `#` with a number from 1, and then `@reconnect` or `@restart`, may follow the call; write, for \
         example, `after:call(EXEC)#2`"
    )]
    Ending,
}

impl Prelude {
    fn suffix(self) -> &'static str {
        match self {
            Prelude::None => "",
            Prelude::Reconnect => "@reconnect",
            Prelude::Restart => "@restart",
        }
    }
}

impl CallPoint {
    /// Returns the point before the next call of any kind.
    pub fn any() -> Self {
        CallPoint {
            stage: Stage::Before,
            caller: String::new(),
            callee: String::new(),
            name: String::new(),
            occurrence: 1,
            has_number: false,
            prelude: Prelude::None,
        }
    }
}

/// Returns the caller, the callee and the name. A statement can have an arrow too, but not after its first word.
fn split_ends(text: &str) -> Option<(&str, &str, &str)> {
    let (ends, name) = text.split_once(':').unwrap_or((text, ""));
    let (caller, callee) = ends.split_once(ARROW)?;
    let is_name = |end: &str| end.trim().chars().all(|it| it.is_alphanumeric() || "-_.".contains(it));
    (is_name(caller) && is_name(callee)).then_some((caller.trim(), callee.trim(), name))
}

fn parse_ending(text: &str) -> Option<(u32, Prelude)> {
    let preludes = [Prelude::Reconnect, Prelude::Restart, Prelude::None];
    let (number, prelude) =
        preludes.into_iter().find_map(|it| Some((text.strip_suffix(it.suffix())?, it)))?;
    let occurrence = match number.trim() {
        "" => 1,
        number => number.strip_prefix('#')?.parse().ok()?,
    };
    (occurrence > 0).then_some((occurrence, prelude))
}

impl FromStr for CallPoint {
    type Err = PointError;

    fn from_str(text: &str) -> Result<Self, PointError> {
        if text.len() > MAX_BYTES {
            return Err(PointError::TooLong);
        }
        let (word, rest) = text.trim().split_once(':').ok_or(PointError::Beginning)?;
        let stage = Stage::ALL.into_iter().find(|it| it.word() == word).ok_or(PointError::Beginning)?;
        let rest = rest.trim().strip_prefix("call").ok_or(PointError::Beginning)?.trim();
        let (inside, ending) = match rest.strip_prefix('(') {
            Some(rest) => rest.rsplit_once(')').ok_or(PointError::Unclosed)?,
            None => ("", rest),
        };
        let (caller, callee, name) = split_ends(inside).unwrap_or(("", "", inside));
        let (occurrence, prelude) = parse_ending(ending).ok_or(PointError::Ending)?;
        Ok(CallPoint {
            stage,
            caller: caller.to_owned(),
            callee: callee.to_owned(),
            name: name.trim().to_owned(),
            occurrence,
            has_number: occurrence == 1 && ending.contains('#'),
            prelude,
        })
    }
}

impl fmt::Display for CallPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CallPoint { caller, callee, name, .. } = self;
        write!(f, "{}:call", self.stage.word())?;
        let has_ends = !caller.is_empty() || !callee.is_empty() || split_ends(name).is_some();
        match (has_ends, name.is_empty()) {
            (true, true) => write!(f, "({caller}{ARROW}{callee})")?,
            (true, false) => write!(f, "({caller}{ARROW}{callee}: {name})")?,
            (false, false) => write!(f, "({name})")?,
            (false, true) => {}
        }
        if self.occurrence > 1 || self.has_number {
            write!(f, "#{}", self.occurrence)?;
        }
        f.write_str(self.prelude.suffix())
    }
}

impl TryFrom<String> for CallPoint {
    type Error = PointError;

    fn try_from(text: String) -> Result<Self, PointError> {
        text.parse()
    }
}

impl From<CallPoint> for String {
    fn from(point: CallPoint) -> Self {
        point.to_string()
    }
}
