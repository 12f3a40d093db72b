//! State machine commands and their results.

use crate::codec::{Reader, Wire, WireError};
use crate::machine::Value;

/// The ID of a client session. It is the log index of the entry that opened the session, which makes it
/// unique.
pub type SessionId = u64;

/// The session ID for commands without deduplication. Each retry executes such a command again.
pub const NO_SESSION: SessionId = 0;

/// A write. Reads do not go through the log.
#[derive(Debug, Clone, PartialEq)]
pub enum Command {
    /// Sets a key. Returns `Nil`.
    Put {
        /// The key to write.
        key: String,
        /// The new value. `Nil` deletes the key.
        value: Value,
    },
    /// Sets a key if its value is `from`, where `Nil` means absent. Returns `Nil`.
    Cas {
        /// The key to write.
        key: String,
        /// The expected current value.
        from: Value,
        /// The new value.
        to: Value,
    },
    /// Appends to a list, creating it if necessary. Returns the new length.
    Append {
        /// The key of the list.
        key: String,
        /// The new last element.
        value: Value,
    },
    /// Removes a key. Returns `Nil`.
    Delete {
        /// The key to delete.
        key: String,
    },
    /// Adds to a number, treating an absent key as 0. Returns the new number.
    Incr {
        /// The key of the number.
        key: String,
        /// The amount to add, which may be negative.
        delta: i64,
    },
}

/// A command with the session data that makes retries idempotent (thesis §6.3).
#[derive(Debug, Clone, PartialEq)]
pub struct SessionCommand {
    /// The session, or [`NO_SESSION`].
    pub session: SessionId,
    /// The sequence number within the session, starting at 1. A retry reuses the original number.
    pub seq: u64,
    /// The write to execute.
    pub command: Command,
}

/// The reason why the state machine rejected a command. A rejected command has no effect.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum Rejection {
    /// `cas` found a different value.
    // The message omits the value so that reports can group these errors.
    #[error("the key has a different value")]
    CasMismatch {
        /// The current value of the key.
        actual: Value,
    },
    /// The key to delete does not exist.
    #[error("no such key")]
    NoSuchKey,
    /// The value is not a list (`append`) or not a number (`incr`).
    #[error("the value has the wrong type")]
    WrongType,
    /// The result of `incr` does not fit in 64 bits.
    #[error("the number would overflow")]
    Overflow,
}

/// The result of applying an entry.
#[derive(Debug, Clone, PartialEq)]
pub enum Applied {
    /// The command succeeded with this result.
    Value(Value),
    /// The state machine rejected the command without changing anything.
    Rejected(Rejection),
    /// A session was opened.
    Registered(SessionId),
    /// The session is unknown or was evicted. This attempt had no effect, but an earlier attempt of the
    /// same command may have.
    SessionExpired,
    /// The session has already executed a later command, so the outcome of this one is unknown.
    StaleSequence,
}

impl Wire for Command {
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Command::Put { key, value } => {
                out.push(1);
                key.put(out);
                value.put(out);
            }
            Command::Cas { key, from, to } => {
                out.push(2);
                key.put(out);
                from.put(out);
                to.put(out);
            }
            Command::Append { key, value } => {
                out.push(3);
                key.put(out);
                value.put(out);
            }
            Command::Delete { key } => {
                out.push(4);
                key.put(out);
            }
            Command::Incr { key, delta } => {
                out.push(5);
                key.put(out);
                delta.put(out);
            }
        }
    }

    fn take(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        let tag = reader.byte("command")?;
        let key = String::take(reader)?;
        Ok(match tag {
            1 => Command::Put { key, value: Wire::take(reader)? },
            2 => Command::Cas { key, from: Wire::take(reader)?, to: Wire::take(reader)? },
            3 => Command::Append { key, value: Wire::take(reader)? },
            4 => Command::Delete { key },
            5 => Command::Incr { key, delta: Wire::take(reader)? },
            tag => {
                return Err(WireError::Tag { what: "command", tag });
            }
        })
    }
}

impl Wire for SessionCommand {
    fn put(&self, out: &mut Vec<u8>) {
        self.session.put(out);
        self.seq.put(out);
        self.command.put(out);
    }

    fn take(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(SessionCommand {
            session: Wire::take(reader)?,
            seq: Wire::take(reader)?,
            command: Wire::take(reader)?,
        })
    }
}

impl Wire for Rejection {
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Rejection::CasMismatch { actual } => {
                out.push(1);
                actual.put(out);
            }
            Rejection::NoSuchKey => out.push(2),
            Rejection::WrongType => out.push(3),
            Rejection::Overflow => out.push(4),
        }
    }

    fn take(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match reader.byte("rejection")? {
            1 => Rejection::CasMismatch { actual: Wire::take(reader)? },
            2 => Rejection::NoSuchKey,
            3 => Rejection::WrongType,
            4 => Rejection::Overflow,
            tag => {
                return Err(WireError::Tag { what: "rejection", tag });
            }
        })
    }
}
