//! One request of a target file, for the rules of the `http` protocol and for scenarios.
//! `docs/own/target-files.md` documents each field.
//!
//! | module | contents |
//! |---|---|
//! | `read`, `check` | its fields; the names in its templates |
//! | `sender` | **start here**: sends it, with its login, its redirects and its pages |
//! | `render` | fills in its templates, so that kept values stay data |
//! | `reply`, `hidden_errors` | an answer, and what it means |
//! | `shapes` | whether an answer seems meant for another request |
//! | `pages`, `links` | whether an answer is whole; where a link may lead |
//! | `session`, `cookies` | what the requests of a run share |

mod check;
mod cookies;
mod hidden_errors;
mod links;
mod logged_out;
mod pages;
mod read;
pub(super) mod render;
pub(super) mod reply;
pub(super) mod sender;
pub(super) mod session;
pub(super) mod shapes;

use workloads::internal::{Field, Location, Text};

/// A request whose templates have not been rendered yet.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) location: Location,
    pub(super) purpose: Purpose,
    pub(super) way: Way,
    /// The requests that come first each time, such as the read of an ETag.
    pub(super) before: Vec<Request>,
    /// The expression of each value that later requests get.
    pub(super) keep: Vec<(String, Text)>,
    /// Whether it goes without the login and the shared headers.
    pub(super) is_anonymous: bool,
    pub(super) outcomes: Outcomes,
    /// An expression that extracts the value read. The default is the whole body.
    pub(super) value: Option<Text>,
    /// An expression for the link to the next page, or for its cursor.
    pub(super) next: Option<Text>,
    /// The parameter that takes that cursor.
    pub(super) cursor: Option<Text>,
}

/// What a request is for. It decides on its fields, and on what an unlisted status means.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Purpose {
    /// `read` or `elements`.
    StoreRead,
    /// `write`, `cas` or `add`, with its default method.
    StoreChange(&'static str),
    /// A step of `setup`, `once` or `login`.
    Setup,
    Before,
    Action,
    Look,
}

impl Purpose {
    fn is_read(self) -> bool {
        matches!(self, Purpose::StoreRead | Purpose::Look)
    }

    fn is_of_store(self) -> bool {
        matches!(self, Purpose::StoreRead | Purpose::StoreChange(_))
    }
}

#[derive(Debug)]
pub(super) enum Way {
    Http(Http),
    Command {
        words: Vec<Text>,
        env: Vec<(String, Text)>,
    },
    /// An operation of the client program.
    Call {
        function: String,
        argument: Option<Field>,
    },
}

#[derive(Debug)]
pub(super) struct Http {
    pub(super) method: String,
    pub(super) path: Text,
    pub(super) headers: Vec<(String, Text)>,
    pub(super) body: Body,
}

#[derive(Debug)]
pub(super) enum Body {
    None,
    Text(Text),
    Json(Field),
    Form(Field),
}

/// What the file says about the answers. For a command, the numbers are exit codes.
#[derive(Debug)]
pub(super) struct Outcomes {
    /// The statuses of success, in place of the usual ones.
    pub(super) ok: Vec<u16>,
    /// The request had no effect and never will.
    pub(super) fail: Vec<u16>,
    /// The request had no effect, but another node may serve it.
    elsewhere: Vec<u16>,
    /// The key does not exist.
    absent: Vec<u16>,
    /// An expression that is true if the outcome is unknown, whatever the status.
    pub(super) unknown: Option<Text>,
    /// An expression that is false if the request was rejected despite a success status.
    pub(super) done: Option<Text>,
    /// An expression that is true if a rejected request has lost against another client.
    pub(super) contention: Option<Text>,
}

#[cfg(test)]
mod tests;
