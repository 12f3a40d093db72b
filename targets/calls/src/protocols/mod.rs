//! Finds where each call begins and each answer ends.
//!
//! `httparse` reads the heads of HTTP/1, `loona-hpack` those of HTTP/2, and `squawk-lexer` reads SQL. The crates that
//! decode the other protocols need each message whole, so the lengths are followed here, and a large body takes no
//! memory.
//!
//! | module | contents |
//! |---|---|
//! | `call` | **start here**: what a reader finds |
//! | `redis`, `postgres`, `mysql`, `mongodb`, `amqp`, `http`, `http2` | one protocol each |
//! | `sql` | the statements of one connection |
//! | `statement`, `route` | the name of a statement or a path, without its values |
//! | `errors` | the error that a server of each protocol can answer |
//! | `reading` | whether a call only reads |
//! | `input`, `frames` | lines, fields and messages that arrive in pieces |
//!
//! A new protocol needs a file here, a case in `recognize`, its reads in `reading.rs`, its error in `errors.rs`,
//! and rows in `ci/calls`.

mod amqp;
pub(crate) mod call;
pub(crate) mod errors;
mod frames;
mod http;
mod http2;
mod input;
mod mongodb;
mod mysql;
mod postgres;
pub(crate) mod reading;
mod redis;
pub(crate) mod route;
mod sql;
mod statement;

use call::{Call, Due, Piece};
use errors::ErrorAnswer;

/// The first word in the name of a call that cannot be read.
pub(crate) const EXCHANGE: &str = "exchange";
/// The exchanges of a connection have their own names up to this one, which covers a login and a subscription.
const NUMBERED_EXCHANGES: u32 = 12;
/// A connection with more calls under way gets the numbers of its exchanges.
const MAX_UNANSWERED: usize = 10_000;

/// Whether a tap has seen its connection from the first byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opening {
    /// It has.
    Seen,
    /// The connection is older.
    Missed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Family {
    Redis,
    Postgres,
    Http,
    /// Version 0.5.0 had no names for it, so the points of that version count its exchanges.
    Later,
}

/// `None` stands for bytes that are not of this protocol.
trait Protocol: Send {
    fn requests(&mut self, bytes: &[u8]) -> Option<Vec<Call>>;

    fn answers(&mut self, bytes: &[u8]) -> Option<Vec<Piece>>;

    fn family(&self) -> Family {
        Family::Later
    }

    /// Returns an error for one of the latest calls, unless its caller could take that for another call's answer.
    fn error_answer(&self, _call: &Call) -> Option<ErrorAnswer> {
        None
    }

    /// Returns whether no request is under way in part. Only a protocol whose error keeps its connection must know.
    fn is_between_requests(&self) -> bool {
        false
    }

    /// Returns the most bytes that `during:` takes from an answer.
    fn longest_tail(&self) -> usize {
        usize::MAX
    }

    /// Returns whether the callee's latest answer has left a transaction open.
    fn is_in_transaction(&self) -> bool {
        false
    }
}

/// The calls in some bytes.
pub(crate) struct Requests {
    pub(crate) calls: Vec<Call>,
    /// The same bytes as an exchange, if they begin one and their family is [`Family::Later`].
    pub(crate) exchange: Option<Call>,
}

/// Reads one connection. Without a known protocol, a call is all that the caller sends between two answers.
pub(crate) struct Reader {
    opening: Opening,
    protocol: Option<Box<dyn Protocol>>,
    exchanges: u32,
    is_answered: bool,
}

impl Reader {
    pub(crate) fn new(opening: Opening) -> Self {
        let exchanges = if opening == Opening::Seen { 0 } else { NUMBERED_EXCHANGES };
        Reader { opening, protocol: None, exchanges, is_answered: true }
    }

    pub(crate) fn requests(&mut self, bytes: &[u8]) -> Requests {
        let begins_exchange = std::mem::take(&mut self.is_answered);
        // Later in a stream, the payload of another protocol could look like a call, and become a name.
        let may_recognize = self.exchanges == 0 || self.opening == Opening::Missed;
        if begins_exchange && may_recognize && self.protocol.is_none() {
            self.protocol = recognize(bytes, self.opening);
        }
        self.exchanges = self.exchanges.saturating_add(u32::from(begins_exchange));
        let was_between = self.protocol.as_ref().is_some_and(|protocol| protocol.is_between_requests());
        if let Some(protocol) = &mut self.protocol
            && let Some(mut calls) = protocol.requests(bytes)
        {
            // A connection can go on without a call only if these bytes are exactly that call.
            let is_alone = was_between && calls.len() == 1 && protocol.is_between_requests();
            for call in &mut calls {
                call.error =
                    protocol.error_answer(call).filter(|error| is_alone || !error.keeps_connection());
            }
            let has_exchange = begins_exchange && self.family() == Some(Family::Later);
            return Requests { calls, exchange: has_exchange.then(|| self.exchange(bytes)) };
        }
        self.protocol = None;
        Requests { calls: Vec::from_iter(begins_exchange.then(|| self.exchange(bytes))), exchange: None }
    }

    pub(crate) fn answers(&mut self, bytes: &[u8]) -> Vec<Piece> {
        self.is_answered = true;
        if self.exchanges == 0 && mysql::is_greeting(bytes) {
            self.protocol = Some(Box::<mysql::Mysql>::default());
        }
        let pieces = self.protocol.as_mut().and_then(|protocol| protocol.answers(bytes));
        if pieces.is_none() {
            self.protocol = None;
        }
        pieces.unwrap_or_default()
    }

    /// Returns `None` if it cannot tell where an answer ends.
    pub(crate) fn family(&self) -> Option<Family> {
        self.protocol.as_ref().map(|protocol| protocol.family())
    }

    pub(crate) fn longest_tail(&self) -> usize {
        self.protocol.as_ref().map_or(usize::MAX, |protocol| protocol.longest_tail())
    }

    pub(crate) fn is_in_transaction(&self) -> bool {
        self.protocol.as_ref().is_some_and(|protocol| protocol.is_in_transaction())
    }

    fn exchange(&self, bytes: &[u8]) -> Call {
        let name = match self.exchanges {
            number @ ..=NUMBERED_EXCHANGES => format!("{EXCHANGE} {number}"),
            _ => format!("{EXCHANGE} {}+", NUMBERED_EXCHANGES + 1),
        };
        // The later messages of a TLS handshake can share their exchange with a request.
        let is_client_hello = matches!(bytes, [0x16, 3, _, _, _, 1, ..]);
        Call { is_preparation: is_client_hello, ..Call::new(name, 0, Due::NextBytes) }
    }
}

fn recognize(bytes: &[u8], opening: Opening) -> Option<Box<dyn Protocol>> {
    Some(if redis::begins(bytes) {
        Box::<redis::Redis>::default()
    } else if http::begins(bytes) {
        Box::<http::Http>::default()
    } else if http2::begins(bytes) {
        Box::<http2::Http2>::default()
    } else if mongodb::begins(bytes) {
        Box::<mongodb::Mongodb>::default()
    } else if amqp::begins(bytes) {
        Box::<amqp::Amqp>::default()
    } else if opening == Opening::Missed && mysql::is_statement(bytes) {
        Box::new(mysql::Mysql::after_login())
    } else {
        Box::new(postgres::Postgres::recognize(bytes, opening)?)
    })
}
