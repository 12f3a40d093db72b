//! A subset of the ZooKeeper wire protocol: big-endian integers and length-prefixed strings.
//!
//! Follows `zookeeper.jute` and `ZooDefs.OpCode` in ZooKeeper 3.8.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::clients::definite::ErrorClass;
use crate::clients::error::ClientError;
use crate::io::transport::{Transport, connect_tcp};

/// The version that matches every znode.
pub(super) const ANY_VERSION: i32 = -1;
const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// The permission bits granted to `world:anyone`.
const ALL_PERMISSIONS: i32 = 31;

#[derive(Clone, Copy)]
enum OpCode {
    Create = 1,
    Delete = 2,
    GetData = 4,
    SetData = 5,
    GetChildren = 8,
    Sync = 9,
    CloseSession = -11,
}

/// The flags of `create`.
#[derive(Clone, Copy)]
pub(super) enum CreateMode {
    Persistent = 0,
    /// The znode is deleted when the session ends.
    Ephemeral = 1,
    /// The znode is ephemeral, and its name gets an increasing suffix.
    EphemeralSequential = 3,
}

/// The error codes that callers handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Code {
    NoNode = -101,
    BadVersion = -103,
    NodeExists = -110,
}

impl Code {
    /// Returns whether `error` was caused by this code.
    pub(super) fn is(self, error: &ClientError) -> bool {
        error.meaning == ErrorClass::Refused && error.reason == classify(self as i32).reason
    }
}

/// Classifies an error code. Errors raised while the server prepares a request are definite.
fn classify(code: i32) -> ClientError {
    let (meaning, text) = match code {
        -101 => (ErrorClass::Refused, "the znode does not exist"),
        -102 => (ErrorClass::Refused, "permission denied"),
        -103 => (ErrorClass::Refused, "the znode has a different version"),
        -108 => (ErrorClass::Refused, "an ephemeral znode cannot have children"),
        -110 => (ErrorClass::Refused, "the znode already exists"),
        -111 => (ErrorClass::Refused, "the znode has children"),
        -112 => (ErrorClass::Refused, "the session has expired"),
        -115 => (ErrorClass::Refused, "authentication failed"),
        -118 => (ErrorClass::Refused, "the session has moved"),
        -4 => (ErrorClass::Doubtful, "the connection was lost"),
        -7 => (ErrorClass::Doubtful, "the operation timed out"),
        _ => return ClientError::unanswered(format!("unclassified: ZooKeeper error {code}")),
    };
    ClientError::new(meaning, format!("{text} ({code})")).contention_if(code == Code::BadVersion as i32)
}

/// A znode.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) data: Vec<u8>,
    pub(super) version: i32,
    /// The zxid of the znode's creation. Zxids increase with every change.
    pub(super) created: i64,
}

/// A session and its connection. The server expires the session after `lease` without contact.
pub(super) struct Session {
    stream: TcpStream,
    /// The znode at which all paths start, or empty.
    root: String,
    last_request: i32,
    /// The negotiated session timeout.
    pub(super) lease: Duration,
    /// When the most recent answered request was sent.
    pub(super) last_contact: Instant,
}

impl Session {
    /// Opens a session. The server may grant a different timeout than requested.
    pub(super) async fn open(address: &str, root: &str, timeout_ms: i32) -> Result<Self, ClientError> {
        let address = crate::clients::socket::address_for_driver(address).await?;
        let stream = connect_tcp(&address).await.map_err(ClientError::unsent)?;
        let mut session = Session {
            stream,
            root: root.to_owned(),
            last_request: 0,
            lease: Duration::default(),
            last_contact: Instant::now(),
        };
        let hello = Writer::default().int(0).long(0).int(timeout_ms).long(0).bytes(&[0; 16]).flag(false);
        let begun = async {
            session.send(&hello.0).await?;
            let answer = session.receive().await?;
            let mut answer = Reader(&answer);
            answer.int()?;
            answer.int()
        };
        // The operation has not been sent yet, so any error here is definite.
        let timeout: Result<i32, ClientError> = begun.await;
        let timeout = timeout.map_err(ClientError::unsent)?;
        session.lease = Duration::from_millis(u64::try_from(timeout).unwrap_or(0));
        if session.lease.is_zero() {
            return Err(ClientError::unsent("the server rejected the session"));
        }
        Ok(session)
    }

    /// Returns whether the connection appears open, without sending anything.
    pub(super) fn is_open(&self) -> bool {
        self.stream.is_idle()
    }

    /// Begins a request with the full path of a znode.
    fn at(&self, path: &str) -> Writer {
        let below = if path == "/" && !self.root.is_empty() { "" } else { path };
        Writer::default().text(&format!("{}{below}", self.root))
    }

    /// Creates a znode and returns its path. The root is created on first use, also after a loss of all data.
    pub(super) async fn create(
        &mut self,
        path: &str,
        data: &[u8],
        kind: CreateMode,
    ) -> Result<String, ClientError> {
        match self.create_once(path, data, kind).await {
            Err(error) if Code::NoNode.is(&error) && !self.root.is_empty() => {}
            done => return done,
        }
        match self.create_once("/", b"", CreateMode::Persistent).await {
            Err(error) if !Code::NodeExists.is(&error) => Err(error),
            _ => self.create_once(path, data, kind).await,
        }
    }

    async fn create_once(
        &mut self,
        path: &str,
        data: &[u8],
        kind: CreateMode,
    ) -> Result<String, ClientError> {
        let acl = |writer: Writer| writer.int(1).int(ALL_PERMISSIONS).text("world").text("anyone");
        let body = acl(self.at(path).bytes(data)).int(kind as i32);
        let answer = self.call(OpCode::Create, body).await?;
        let created = Reader(&answer).text()?;
        Ok(created.strip_prefix(&self.root).unwrap_or(&created).to_owned())
    }

    /// Creates an empty znode unless it exists.
    pub(super) async fn create_if_absent(&mut self, path: &str) -> Result<(), ClientError> {
        match self.create(path, b"", CreateMode::Persistent).await {
            Err(error) if !Code::NodeExists.is(&error) => Err(error),
            _ => Ok(()),
        }
    }

    pub(super) async fn delete(&mut self, path: &str) -> Result<(), ClientError> {
        self.call(OpCode::Delete, self.at(path).int(ANY_VERSION)).await.map(drop)
    }

    /// Deletes a znode with its descendants, if it exists.
    pub(super) async fn delete_tree(&mut self, path: &str) -> Result<(), ClientError> {
        let mut pending = vec![path.to_owned()];
        while let Some(path) = pending.pop() {
            let done = match self.children(&path).await {
                Ok(children) if children.is_empty() => self.delete(&path).await,
                Ok(children) => {
                    pending.push(path.clone());
                    pending.extend(children.iter().map(|child| format!("{path}/{child}")));
                    Ok(())
                }
                Err(error) => Err(error),
            };
            done.or_else(|error| if Code::NoNode.is(&error) { Ok(()) } else { Err(error) })?;
        }
        Ok(())
    }

    pub(super) async fn get(&mut self, path: &str) -> Result<Node, ClientError> {
        let answer = self.call(OpCode::GetData, self.at(path).flag(false)).await?;
        let mut answer = Reader(&answer);
        let data = answer.bytes()?.to_vec();
        // czxid, mzxid, ctime, mtime, version, …
        let created = answer.long()?;
        for _ in 0..3 {
            answer.long()?;
        }
        Ok(Node { data, created, version: answer.int()? })
    }

    /// Sets the data of a znode if its version matches.
    pub(super) async fn set(&mut self, path: &str, data: &[u8], version: i32) -> Result<(), ClientError> {
        let body = self.at(path).bytes(data).int(version);
        self.call(OpCode::SetData, body).await.map(drop)
    }

    /// Returns the names of a znode's children.
    pub(super) async fn children(&mut self, path: &str) -> Result<Vec<String>, ClientError> {
        let answer = self.call(OpCode::GetChildren, self.at(path).flag(false)).await?;
        let mut answer = Reader(&answer);
        (0..answer.int()?).map(|_| answer.text()).collect()
    }

    /// Waits until the server has caught up with the leader's state at the time of the call.
    pub(super) async fn sync(&mut self, path: &str) -> Result<(), ClientError> {
        self.call(OpCode::Sync, self.at(path)).await.map(drop)
    }

    /// Closes the session, which deletes its ephemeral znodes.
    pub(super) async fn close(mut self) -> Result<(), ClientError> {
        self.call(OpCode::CloseSession, Writer::default()).await.map(drop)
    }

    async fn call(&mut self, op_code: OpCode, body: Writer) -> Result<Vec<u8>, ClientError> {
        self.last_request += 1;
        let number = self.last_request;
        let began = Instant::now();
        let mut bytes = Writer::default().int(number).int(op_code as i32).0;
        bytes.extend(body.0);
        self.send(&bytes).await?;
        let answer = self.receive().await?;
        let mut reader = Reader(&answer);
        let (of, _, code) = (reader.int()?, reader.long()?, reader.int()?);
        if of != number {
            return Err(ClientError::unanswered(format!(
                "expected a response to request {number}, got one to {of}"
            )));
        }
        self.last_contact = began;
        if code != 0 {
            return Err(classify(code));
        }
        Ok(reader.0.to_vec())
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), ClientError> {
        let frame = Writer::default().bytes(bytes).0;
        self.stream.write_all(&frame).await.map_err(ClientError::unanswered)
    }

    async fn receive(&mut self) -> Result<Vec<u8>, ClientError> {
        let length = self.stream.read_i32().await.map_err(ClientError::unanswered)?;
        let length = usize::try_from(length).ok().filter(|length| *length <= MAX_RESPONSE_BYTES);
        let length = length.ok_or_else(|| ClientError::unanswered("the response has an invalid length"))?;
        let mut bytes = vec![0; length];
        self.stream.read_exact(&mut bytes).await.map_err(ClientError::unanswered)?;
        Ok(bytes)
    }
}

/// Writes a request, field by field.
#[derive(Default)]
struct Writer(Vec<u8>);

impl Writer {
    fn int(mut self, n: i32) -> Self {
        self.0.extend(n.to_be_bytes());
        self
    }

    fn long(mut self, n: i64) -> Self {
        self.0.extend(n.to_be_bytes());
        self
    }

    fn flag(mut self, flag: bool) -> Self {
        self.0.push(u8::from(flag));
        self
    }

    fn bytes(self, bytes: &[u8]) -> Self {
        // No request comes close to this limit.
        let mut writer = self.int(i32::try_from(bytes.len()).unwrap_or(i32::MAX));
        writer.0.extend(bytes);
        writer
    }

    fn text(self, text: &str) -> Self {
        self.bytes(text.as_bytes())
    }
}

/// Reads a response, field by field.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8], ClientError> {
        let (taken, rest) = self
            .0
            .split_at_checked(length)
            .ok_or_else(|| ClientError::unanswered("the response is truncated"))?;
        self.0 = rest;
        Ok(taken)
    }

    fn int(&mut self) -> Result<i32, ClientError> {
        Ok(self.take(4)?.iter().fold(0, |n, byte| n << 8 | i32::from(*byte)))
    }

    fn long(&mut self) -> Result<i64, ClientError> {
        Ok(self.take(8)?.iter().fold(0, |n, byte| n << 8 | i64::from(*byte)))
    }

    /// Reads a buffer. A length of -1 encodes null, which is returned as empty.
    fn bytes(&mut self) -> Result<&'a [u8], ClientError> {
        let length = self.int()?;
        self.take(usize::try_from(length).unwrap_or(0))
    }

    fn text(&mut self) -> Result<String, ClientError> {
        Ok(String::from_utf8_lossy(self.bytes()?).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_round_trip_and_truncation_is_an_error() {
        let bytes = Writer::default().int(-7).long(1 << 40).text("znode").bytes(&[]).0;
        let mut reader = Reader(&bytes);
        let read = (reader.int(), reader.long(), reader.text(), reader.bytes());
        assert_eq!(read, (Ok(-7), Ok(1 << 40), Ok("znode".to_owned()), Ok(&[][..])));
        assert!(reader.int().is_err() && Reader(&bytes[..3]).int().is_err());
        assert!(Reader(&[0, 0, 0, 9, 1]).text().is_err());
    }

    #[test]
    fn unknown_error_code_is_indeterminate() {
        assert!(Code::NoNode.is(&classify(-101)) && !Code::NoNode.is(&classify(-110)));
        let unknown = classify(-99);
        assert_eq!(unknown.meaning, ErrorClass::Doubtful);
        assert!(unknown.reason.starts_with("unclassified: "), "{}", unknown.reason);
    }
}
