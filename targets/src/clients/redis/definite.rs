//! Which errors of Redis prove that a request had no effect.

use crate::clients::definite::ErrorClass::{NotHere, Refused};
use crate::clients::definite::ErrorTable;
use crate::clients::error::ClientError;

/// Redis returns these errors before it executes a command (`processCommand` in `server.c`). Inside a
/// script they come from the rejected command, and the script's earlier writes remain. The table is
/// therefore correct only for scripts with a single write after which nothing can fail.
const ERRORS: ErrorTable = ErrorTable::new(&[
    ("READONLY", NotHere),
    ("MOVED", NotHere),
    ("ASK", NotHere),
    ("TRYAGAIN", NotHere),
    ("CLUSTERDOWN", NotHere),
    ("MASTERDOWN", NotHere),
    ("LOADING", NotHere),
    ("BUSY", NotHere),
    ("NOREPLICAS", NotHere),
    ("MISCONF", NotHere),
    ("ERR max number of clients", NotHere),
    ("OOM", Refused),
    ("NOAUTH", Refused),
    ("WRONGPASS", Refused),
    ("NOPERM", Refused),
    ("WRONGTYPE", Refused),
    ("ERR unknown command", Refused),
    ("ERR wrong number of arguments", Refused),
    ("ERR invalid password", Refused),
    ("ERR AUTH", Refused),
    ("EXECABORT", Refused),
    ("CROSSSLOT", Refused),
    ("NOGROUP", Refused),
    ("DENIED", NotHere),
    ("ERR value is not an integer", Refused),
    ("ERR increment or decrement would overflow", Refused),
    // A forbidden command inside a script, in Redis 6, 7.0 and later.
    ("The user executing the script can't", Refused),
    ("ERR The user executing the script can't", Refused),
    ("ERR ACL failure in script", Refused),
]);

/// Returns the error of a command inside a script, which Redis 6 wraps in a generic error.
fn script_error(text: &str) -> Option<&str> {
    let (_, located) = text.strip_prefix("ERR Error running script")?.rsplit_once("@user_script:")?;
    Some(located.split_once(": ")?.1.trim_start_matches('-').trim_end())
}

impl ClientError {
    /// Classifies a Redis error reply, including its leading error code.
    pub(crate) fn redis(text: &str) -> Self {
        let text = script_error(text).unwrap_or(text);
        let code = text.split(' ').next().unwrap_or_default();
        Self::classify(ERRORS, text, text.to_owned()).with_code(code)
    }
}
