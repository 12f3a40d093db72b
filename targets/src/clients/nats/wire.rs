//! Requests and replies in the NATS client protocol, without reconnection or retries.

use std::time::Duration;

use serde_json::{Value as Json, json};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use crate::clients::error::ClientError;
use crate::clients::socket::{self, Socket};
use crate::clients::standing::Rebuff;
use crate::clients::stream::TlsConfig;
use crate::clients::web::MAX_BODY;

const MAX_LINE_BYTES: u64 = 1 << 20;
const LOGIN_ERROR: &str = "Authorization Violation";

#[derive(Debug, Default, PartialEq)]
pub(super) struct Message {
    pub(super) subject: String,
    /// The subject for an answer, which for a message of a stream has its position.
    pub(super) reply: String,
    headers: String,
    pub(super) body: Vec<u8>,
}

impl Message {
    pub(super) fn status(&self) -> Option<u16> {
        self.headers.lines().next()?.split(' ').nth(1)?.parse().ok()
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim()))
    }
}

#[derive(Debug, PartialEq)]
enum Frame {
    Info(Json),
    Message(Message),
    Ping,
    Pong,
}

async fn read_frame(input: &mut (impl AsyncBufRead + Unpin)) -> Result<Frame, ClientError> {
    let mut line = String::new();
    input.take(MAX_LINE_BYTES).read_line(&mut line).await.map_err(ClientError::unanswered)?;
    if !line.ends_with('\n') {
        return Err(ClientError::unanswered("the server closed the connection"));
    }
    let unexpected = || ClientError::unanswered(line.trim_end().chars().take(200).collect::<String>());
    let size = |word: &str| word.parse().ok().filter(|size| *size <= MAX_BODY).ok_or_else(unexpected);
    let (subject, reply, headers, total): (_, _, usize, usize) = match line
        .split_whitespace()
        .collect::<Vec<_>>()[..]
    {
        ["PING"] => return Ok(Frame::Ping),
        ["PONG"] => return Ok(Frame::Pong),
        ["INFO", ..] => return serde_json::from_str(&line[4..]).map(Frame::Info).map_err(|_| unexpected()),
        ["MSG", subject, _, ref reply @ .., total] => (subject, reply.concat(), 0, size(total)?),
        ["HMSG", subject, _, ref reply @ .., headers, total] => {
            (subject, reply.concat(), size(headers)?, size(total)?)
        }
        _ => return Err(unexpected()),
    };
    let mut bytes = vec![0; total + "\r\n".len()];
    input.read_exact(&mut bytes).await.map_err(ClientError::unanswered)?;
    let (headers, body) = bytes[..total].split_at_checked(headers).ok_or_else(unexpected)?;
    let headers = String::from_utf8_lossy(headers).into_owned();
    Ok(Frame::Message(Message { subject: subject.to_owned(), reply, headers, body: body.to_vec() }))
}

pub(super) struct Wire {
    socket: BufReader<Socket>,
    /// What the server said about itself.
    pub(super) info: Json,
    inbox: String,
    requests: u64,
}

impl Wire {
    /// `hello` has the fields of the login.
    pub(super) async fn open(
        address: &str,
        mut hello: Json,
        tls: Option<&TlsConfig>,
    ) -> Result<Self, Rebuff> {
        let mut socket = BufReader::new(socket::connect(address, None).await?);
        let Frame::Info(info) = read_frame(&mut socket).await? else {
            return Err(Rebuff::Starting(format!("{address} is not a NATS server")));
        };
        if info["tls_required"] == true && tls.is_none() {
            return Err(Rebuff::Login("the server requires TLS".to_owned()));
        }
        // The server sends nothing more until the client has spoken.
        let socket = BufReader::new(socket::secure(address, socket.into_inner(), tls).await?);
        // A server draws a new id at each start, so a late reply never reaches another connection.
        let inbox = format!("_INBOX.{}.{}", info["server_id"].as_str().unwrap_or("_"), info["client_id"]);
        hello["verbose"] = json!(false);
        hello["headers"] = json!(true);
        hello["no_responders"] = json!(true);
        hello["name"] = json!("stormglass");
        let greeting = format!("CONNECT {hello}\r\nSUB {inbox}.* 1\r\nPING\r\n");
        let mut wire = Wire { socket, info, inbox, requests: 0 };
        match wire.exchange(&greeting, |frame| *frame == Frame::Pong).await {
            Ok(_) => Ok(wire),
            Err(error) if error.reason.contains(LOGIN_ERROR) => Err(Rebuff::Login(error.reason)),
            Err(error) => Err(error.into()),
        }
    }

    /// Publishes a message and waits for the reply. `header` is one line, or empty.
    pub(super) async fn request(
        &mut self,
        subject: &str,
        header: &str,
        body: &str,
    ) -> Result<Message, ClientError> {
        self.requests += 1;
        let reply = format!("{}.{}", self.inbox, self.requests);
        let request = if header.is_empty() {
            format!("PUB {subject} {reply} {}\r\n{body}\r\n", body.len())
        } else {
            let headers = format!("NATS/1.0\r\n{header}\r\n\r\n");
            let sizes = format!("{} {}", headers.len(), headers.len() + body.len());
            format!("HPUB {subject} {reply} {sizes}\r\n{headers}{body}\r\n")
        };
        let is_reply = |frame: &Frame| matches!(frame, Frame::Message(message) if message.subject == reply);
        match self.exchange(&request, is_reply).await? {
            Frame::Message(message) if message.status() != Some(503) => Ok(message),
            _ => Err(ClientError::unsent("no responders: the stream has no reachable leader")),
        }
    }

    /// Asks a consumer for at most `batch` messages, and returns those that it delivers within `wait`.
    pub(super) async fn pull(
        &mut self,
        subject: &str,
        batch: usize,
        wait: Duration,
    ) -> Result<Vec<Message>, ClientError> {
        self.requests += 1;
        let reply = format!("{}.{}", self.inbox, self.requests);
        let body = json!({"batch": batch, "expires": wait.as_nanos() as u64}).to_string();
        let mut request = format!("PUB {subject} {reply} {}\r\n{body}\r\n", body.len());
        let mut messages = Vec::new();
        while messages.len() < batch {
            match self
                .exchange(&std::mem::take(&mut request), |frame| matches!(frame, Frame::Message(_)))
                .await?
            {
                // A status ends the batch. The messages of the stream keep their own subjects.
                Frame::Message(message) if message.subject == reply => break,
                Frame::Message(message) if !message.subject.starts_with(&self.inbox) => {
                    messages.push(message)
                }
                _ => {}
            }
        }
        Ok(messages)
    }

    async fn exchange(
        &mut self,
        text: &str,
        is_answer: impl Fn(&Frame) -> bool,
    ) -> Result<Frame, ClientError> {
        self.send(text).await?;
        loop {
            match read_frame(&mut self.socket).await? {
                Frame::Ping => self.send("PONG\r\n").await?,
                frame if is_answer(&frame) => return Ok(frame),
                _ => {}
            }
        }
    }

    async fn send(&mut self, text: &str) -> Result<(), ClientError> {
        self.socket.write_all(text.as_bytes()).await.map_err(ClientError::unanswered)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.socket.get_ref().is_idle()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn parse(mut bytes: &[u8]) -> Result<Frame, ClientError> {
        read_frame(&mut bytes).now_or_never().unwrap()
    }

    #[test]
    fn status_and_headers_are_read() {
        let Ok(Frame::Message(message)) = parse(b"HMSG a 1 28 29\r\nNATS/1.0 404 None\r\nX: 7 \r\n\r\n!\r\n")
        else {
            panic!("expected a message")
        };
        assert_eq!((message.status(), message.header("X")), (Some(404), Some("7")));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_body_is_read_whole_and_a_cut_one_is_an_error(body: Vec<u8>, cut: prop::sample::Index) {
            let bytes = [format!("MSG a 1 {}\r\n", body.len()).as_bytes(), &body, b"\r\n"].concat();
            let message = Message { subject: "a".to_owned(), body, ..Message::default() };
            prop_assert_eq!(parse(&bytes), Ok(Frame::Message(message)));
            prop_assert!(parse(&bytes[..cut.index(bytes.len())]).is_err());
        }

        #[test]
        fn inconsistent_sizes_are_an_error(total in 0..9_usize, excess in 1..usize::MAX / 2) {
            let text = format!("HMSG a 1 {} {total}\r\n0123456789\r\n", total + excess);
            prop_assert!(parse(text.as_bytes()).is_err());
        }
    }
}
