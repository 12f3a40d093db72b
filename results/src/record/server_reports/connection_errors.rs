//! Tells an error about an unavailable peer from a mistake in the code, by its type, its place and its words.
//!
//! A bug that a fault provokes often mentions a connection or a timeout too, so single words do not count.

/// What stands between the thread and the place of a panic.
pub(super) const RUST: &str = " panicked at ";
/// Python's exceptions that show a mistake in the code, caught or not.
pub(super) const MISTAKES: [&str; 9] = [
    "AssertionError",
    "AttributeError",
    "IndexError",
    "KeyError",
    "NameError",
    "RecursionError",
    "TypeError",
    "UnboundLocalError",
    "ZeroDivisionError",
];
/// Errors that show a mistake in the code, beside those of Python.
const MISTAKES_OF_OTHERS: [&str; 15] = [
    "runtime error: ",
    "fatal error: ",
    "nil map",
    "interface conversion",
    "on a `None` value",
    "index out of bounds",
    "assertion failed",
    "assertion `",
    "NullPointerException",
    "OutOfBoundsException",
    "ClassCastException",
    "NullReferenceException",
    "NoMethodError",
    "() on null",
    "ReferenceError",
];
/// The `fetch` of Node.js reports a lost connection with these.
const NO_MISTAKES: [&str; 2] = ["TypeError: fetch failed", "TypeError: terminated"];
/// The type of a connection error has one of these in its name.
const TYPES: [&str; 8] =
    ["Connection", "Disconnect", "Heartbeat", "Network", "Socket", "Timeout", "Transport", "Unavailable"];
/// One of these, followed by one of [`ENDINGS`], is a connection error.
const LINKS: [&str; 4] = ["connection", "connect", "socket", "stream"];
const ENDINGS: &str = "refused,reset,aborted,closed,lost,broken,dropped,terminated,ended,failed,failure,error,exception,\
    bad,timeout,hang up,attempt failed";
/// These may stand between the two.
const FILLERS: [&str; 7] = ["is", "was", "has", "been", "already", "unexpectedly", "forcibly"];
/// How else runtimes and common client libraries say that a peer is unavailable, stopping or starting.
const PHRASES: &str = "econnrefused,econnreset,econnaborted,enotconn,etimedout,ehostunreach,enetunreach,enotfound,\
    eai again,epipe,broken pipe,\
    not connect,t connect,cannot connect,failed to connect,unable to connect,error connecting,not connected,\
    disconnected,dial tcp,dial unix,\
    bad connection,lost connection,no connection,closed connection,closed the connection,closed network connection,\
    terminating connection,error on connection,establish a new connection,connection to server,\
    other side closed,closed by server,server closed,gone away,went away,communications link,\
    timed out,i o timeout,timeout error,timeout exception,timeout exceeded,timeout expired,read timeout,\
    write timeout,open timeout,pool timeout,timeout reading,timeout writing,timeout connecting,deadline exceeded,\
    deadline has elapsed,\
    host unreachable,network unreachable,no route to host,no such host,unknown host,gaierror,name resolution,\
    name or service not known,failed to lookup address,\
    service unavailable,server unavailable,code unavailable,unavailable exception,unavailable error,\
    unexpected end of file,unexpected end of stream,eof,eoferror,eofexception,incomplete read,\
    no brokers,no servers,max retries per request,server selection,master not found,\
    loading the dataset,system shutting down,server shutting down,system starting up";

/// Returns whether the line that names an error shows a mistake in the code.
pub(super) fn names_mistake(message: &str) -> bool {
    let has_any = |texts: &[&str]| texts.iter().any(|text| message.contains(text));
    (has_any(&MISTAKES) || has_any(&MISTAKES_OF_OTHERS)) && !has_any(&NO_MISTAKES)
}

/// Returns whether the name of an exception's type, as in `AMQPHeartbeatTimeout: …`, says that a peer was unavailable.
pub(super) fn has_type_of_connection_error(message: &str) -> bool {
    let name = message.split(": ").next().unwrap_or_default();
    let name = name.rsplit(['.', ':', ' ']).next().unwrap_or_default();
    let is_type = ["Error", "Exception", "Timeout"].iter().any(|end| name.ends_with(end));
    is_type && TYPES.iter().any(|word| name.contains(word))
}

/// Returns whether the line that names an exception reports an unavailable peer, and no mistake.
pub(super) fn is_lost_connection(message: &str) -> bool {
    !names_mistake(message) && (has_type_of_connection_error(message) || names_lost_connection(message))
}

/// Returns whether a frame is in the part of a library that keeps its connections.
pub(super) fn names_link_module(frame: &str) -> bool {
    let file = frame.rsplit('/').next().unwrap_or_default().to_ascii_lowercase();
    LINKS.iter().chain(&["heartbeat", "transport", "node:net"]).any(|name| file.contains(name))
}

/// Returns whether an error or one of its causes says that a peer was unavailable.
pub(crate) fn names_lost_connection(text: &str) -> bool {
    text.lines().any(|line| {
        // Rust names the thread first, which may be `connection-3`.
        let message = line.split_once(RUST).map_or(line, |(_, message)| message);
        let words = format!(" {} ", words(message).join(" "));
        let has = |phrase: &str| words.contains(&format!(" {phrase} "));
        let has_ending = |link: &&str| ENDINGS.split(',').any(|ending| has(&format!("{link} {ending}")));
        LINKS.iter().any(has_ending) || PHRASES.split(',').any(has)
    })
}

/// Returns the words in lower case, without fillers and source files. `ConnectionRefused` is two words.
fn words(text: &str) -> Vec<String> {
    let mut spaced = String::new();
    for piece in text.split_whitespace().filter(|piece| !piece.contains(".rs:")) {
        let mut previous = ' ';
        for c in piece.chars() {
            if previous.is_ascii_lowercase() && c.is_ascii_uppercase() {
                spaced.push(' ');
            }
            spaced.push(if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { ' ' });
            previous = c;
        }
        spaced.push(' ');
    }
    spaced.split_whitespace().filter(|word| !FILLERS.contains(word)).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_errors_of_common_libraries_name_a_lost_connection() {
        for text in [
            "redis.exceptions.ConnectionError: Error 111 connecting to db:6379.",
            "redis.exceptions.BusyLoadingError: Redis is loading the dataset in memory",
            "psycopg2.OperationalError: server closed the connection unexpectedly",
            "psycopg.errors.AdminShutdown: terminating connection due to administrator command",
            "psycopg2.InterfaceError: connection already closed",
            "FATAL:  the database system is starting up",
            "pymysql.err.OperationalError: (2006, 'MySQL server has gone away')",
            "pika.exceptions.StreamLostError: Transport indicated EOF",
            "socket.timeout: timed out",
            "Error: Connection is closed.",
            "Error: socket hang up",
            "Error: getaddrinfo EAI_AGAIN db",
            "SocketClosedUnexpectedlyError: Socket closed unexpectedly",
            "MaxRetriesPerRequestError: Reached the max retries per request limit",
            "redis.clients.jedis.exceptions.JedisConnectionException: Unexpected end of stream.",
            "java.io.EOFException",
            "panic: read tcp 10.0.0.3:4242->10.0.0.2:6379: i/o timeout",
            "panic: driver: bad connection",
            "panic: rpc error: code = Unavailable desc = transport is closing",
            "panic: context deadline exceeded",
            "called `Result::unwrap()` on an `Err` value: Os { code: 32, kind: BrokenPipe }",
            "called `Result::unwrap()` on an `Err` value: Network is unreachable (os error 101)",
            "RedisException: read error on connection to db:6379",
            "RedisClient::CannotConnectError",
        ] {
            assert!(names_lost_connection(text), "{text}");
        }
    }

    #[test]
    fn a_bug_that_only_shares_a_word_or_some_letters_names_none() {
        for text in [
            "internal error: entered unreachable code",
            "FileNotFoundError: [Errno 2] No such file or directory: '/x/snap-17'",
            "panic: node not found",
            "panic: bad state in the pipeline",
            "panic: timeout must be positive",
            "thread 'connection-closed' panicked at src/socket/error.rs:1:2:\nattempt to subtract with overflow",
            "Error: lease already released for connection 7",
            "ValueError: connection 7 has no session",
            "RuntimeError: slot 3 is unavailable",
        ] {
            assert!(!names_lost_connection(text), "{text}");
        }
    }
}
