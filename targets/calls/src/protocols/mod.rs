//! Finds where each call begins and each answer ends.
//!
//! `httparse` reads the heads of HTTP, and `squawk-lexer` reads SQL. The crates that decode Redis and PostgreSQL
//! messages need each message whole, so the lengths are followed here, and a large body takes no memory.
//!
//! | module | contents |
//! |---|---|
//! | `redis`, `postgres`, `http` | one protocol each |
//! | `statement`, `route` | the name of a statement or a path, without its values |
//! | `input` | lines and fields that arrive in pieces |
//!
//! A new protocol needs a file here, a case in `recognize`, and its reads and preparations in `nature.rs`.

mod http;
mod input;
mod postgres;
mod redis;
pub(crate) mod route;
mod statement;

/// The first word in the name of a call that cannot be read.
pub(crate) const EXCHANGE: &str = "exchange";
/// The exchanges of a connection have their own names up to this one, which covers a login and a subscription.
const NUMBERED_EXCHANGES: u32 = 12;

/// Whether a tap has seen its connection from the first byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opening {
    /// It has.
    Seen,
    /// The connection is older.
    Missed,
}

/// A call, at the moment when its name is known. That is before the callee has all of it.
pub(crate) struct Call {
    pub(crate) name: String,
    /// Where it begins in the latest bytes, or 0 if it began earlier.
    pub(crate) start: usize,
    /// The number of answers that end before its own begins.
    pub(crate) answers_ahead: usize,
}

/// `None` stands for bytes that are not of this protocol.
trait Protocol: Send {
    fn requests(&mut self, bytes: &[u8]) -> Option<Vec<Call>>;

    /// Returns the offsets at which answers end.
    fn answers(&mut self, bytes: &[u8]) -> Option<Vec<usize>>;

    /// Returns the most bytes that `during:` takes from an answer.
    fn longest_tail(&self) -> usize {
        usize::MAX
    }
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

    pub(crate) fn requests(&mut self, bytes: &[u8]) -> Vec<Call> {
        let begins_exchange = std::mem::take(&mut self.is_answered);
        // Later in a stream, the payload of another protocol could look like a call, and become a name.
        let may_recognize = self.exchanges == 0 || self.opening == Opening::Missed;
        if begins_exchange && may_recognize && self.protocol.is_none() {
            self.protocol = recognize(bytes, self.opening);
        }
        self.exchanges = self.exchanges.saturating_add(u32::from(begins_exchange));
        if let Some(calls) = self.protocol.as_mut().and_then(|protocol| protocol.requests(bytes)) {
            return calls;
        }
        self.protocol = None;
        Vec::from_iter(begins_exchange.then(|| Call { name: self.exchange(), start: 0, answers_ahead: 0 }))
    }

    pub(crate) fn answers(&mut self, bytes: &[u8]) -> Vec<usize> {
        self.is_answered = true;
        let ends = self.protocol.as_mut().and_then(|protocol| protocol.answers(bytes));
        if ends.is_none() {
            self.protocol = None;
        }
        ends.unwrap_or_default()
    }

    /// Returns whether it can tell where an answer ends.
    pub(crate) fn knows_protocol(&self) -> bool {
        self.protocol.is_some()
    }

    pub(crate) fn longest_tail(&self) -> usize {
        self.protocol.as_ref().map_or(usize::MAX, |protocol| protocol.longest_tail())
    }

    fn exchange(&self) -> String {
        match self.exchanges {
            number @ ..=NUMBERED_EXCHANGES => format!("{EXCHANGE} {number}"),
            _ => format!("{EXCHANGE} {}+", NUMBERED_EXCHANGES + 1),
        }
    }
}

fn recognize(bytes: &[u8], opening: Opening) -> Option<Box<dyn Protocol>> {
    if redis::begins(bytes) {
        return Some(Box::<redis::Redis>::default());
    }
    if http::begins(bytes) {
        return Some(Box::<http::Http>::default());
    }
    Some(Box::new(postgres::Postgres::recognize(bytes, opening)?))
}
