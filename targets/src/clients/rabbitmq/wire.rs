//! The frames of AMQP 0-9-1 that one channel needs to publish and get messages.

use bytes::{Buf, BufMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};

use super::definite::ERRORS;
use crate::clients::error::ClientError;
use crate::clients::socket::Socket;
use crate::clients::standing::Rebuff;
use crate::clients::web::MAX_BODY;

/// A class and one of its methods.
pub(super) type Method = (u16, u16);

const START: Method = (10, 10);
const START_OK: Method = (10, 11);
const TUNE: Method = (10, 30);
const TUNE_OK: Method = (10, 31);
const OPEN: Method = (10, 40);
const CLOSE: Method = (10, 50);
const CHANNEL_OPEN: Method = (20, 10);
const CHANNEL_CLOSE: Method = (20, 40);

const METHOD_FRAME: u8 = 1;
const HEADER_FRAME: u8 = 2;
const BODY_FRAME: u8 = 3;
const HEARTBEAT_FRAME: u8 = 8;
const FRAME_END: u8 = 0xCE;
const MAX_FRAME_BYTES: u32 = 128 << 10;
/// The smallest limit that the protocol allows.
const MIN_FRAME_BYTES: u32 = 4096;
/// The bytes of a frame around its payload.
const FRAME_OVERHEAD: u32 = 8;
/// After two or three of these intervals without a frame, the server ends a connection and delivers its
/// messages again. Otherwise it would have to learn from TCP that the client is gone, which can take for ever.
const HEARTBEAT_SECONDS: u16 = 3;
/// The properties of a message: only `delivery-mode` is present, and it means persistent.
const PERSISTENT: [u8; 3] = [0x10, 0, 2];

/// The reply codes for a wrong password, and for a virtual host that is missing or forbidden.
const LOGIN_CODES: [u16; 2] = [403, 530];

pub(super) struct Login {
    pub(super) user: String,
    pub(super) password: String,
    pub(super) virtual_host: String,
}

/// The arguments of a method.
#[derive(Default)]
pub(super) struct Arguments(Vec<u8>);

impl Arguments {
    pub(super) fn raw(mut self, bytes: &[u8]) -> Self {
        self.0.put_slice(bytes);
        self
    }

    /// Appends a short string, or its first 255 bytes.
    pub(super) fn short(self, text: &str) -> Self {
        let bytes = &text.as_bytes()[..text.len().min(u8::MAX.into())];
        self.raw(&[bytes.len() as u8]).raw(bytes)
    }

    pub(super) fn long(self, bytes: &[u8]) -> Self {
        self.raw(&(bytes.len() as u32).to_be_bytes()).raw(bytes)
    }

    pub(super) fn table(self, entries: Arguments) -> Self {
        self.long(&entries.0)
    }
}

fn frame(kind: u8, channel: u16, payload: &[u8]) -> Vec<u8> {
    Arguments(vec![kind]).raw(&channel.to_be_bytes()).long(payload).raw(&[FRAME_END]).0
}

fn method_frame((class, method): Method, arguments: &Arguments) -> Vec<u8> {
    let payload = [&class.to_be_bytes()[..], &method.to_be_bytes(), &arguments.0].concat();
    frame(METHOD_FRAME, u16::from(class != OPEN.0), &payload)
}

fn malformed() -> ClientError {
    ClientError::unanswered("the server sent an unexpected AMQP frame")
}

/// Returns the kind and the payload of the next frame.
async fn read_frame(input: &mut (impl AsyncRead + Unpin)) -> Result<(u8, Vec<u8>), ClientError> {
    let mut head = [0; 7];
    input.read_exact(&mut head).await.map_err(ClientError::unanswered)?;
    let size = (&head[3..]).get_u32();
    if size > MAX_FRAME_BYTES {
        return Err(malformed());
    }
    let mut payload = vec![0; size as usize + 1];
    input.read_exact(&mut payload).await.map_err(ClientError::unanswered)?;
    if payload.pop() == Some(FRAME_END) { Ok((head[0], payload)) } else { Err(malformed()) }
}

/// Returns the size limit for frames, given the server's offer in the arguments of `tune`.
fn frame_limit(tune: &[u8]) -> Option<u32> {
    Some(match tune.get(2..6)?.get_u32() {
        0 => MAX_FRAME_BYTES,
        offered => offered.clamp(MIN_FRAME_BYTES, MAX_FRAME_BYTES),
    })
}

/// Finds a string among the server's properties.
fn property(properties: &[u8], name: &str) -> Option<String> {
    let key = Arguments::default().short(name).raw(b"S").0;
    let at = properties.windows(key.len()).position(|window| window == key)?;
    let mut rest = &properties[at + key.len()..];
    let size = rest.try_get_u32().ok()?;
    Some(String::from_utf8_lossy(rest.get(..size as usize)?).into_owned())
}

/// Converts the arguments of a method that closes the channel or the connection.
fn closed(mut arguments: &[u8]) -> Option<ClientError> {
    let (code, size) = (arguments.try_get_u16().ok()?, arguments.try_get_u8().ok()?);
    Some(ClientError::numbered(ERRORS, code.into(), &String::from_utf8_lossy(arguments.get(..size.into())?)))
}

/// A connection with one open channel. It answers heartbeats only during a request. A heartbeat at another
/// time ends [`is_idle`](Channel::is_idle), so the client reconnects before the server gives up on it.
pub(super) struct Channel {
    socket: BufReader<Socket>,
    server: Vec<u8>,
    frame_limit: u32,
    /// The reply code with which the server has closed it.
    closed_with: Option<u16>,
}

impl Channel {
    pub(super) async fn open(socket: Socket, login: &Login) -> Result<Self, Rebuff> {
        let socket = BufReader::new(socket);
        let mut channel =
            Channel { socket, server: Vec::new(), frame_limit: MIN_FRAME_BYTES, closed_with: None };
        match channel.log_in(login).await {
            Ok(()) => Ok(channel),
            Err(error) if channel.closed_with.is_some_and(|code| LOGIN_CODES.contains(&code)) => {
                Err(Rebuff::Login(error.reason))
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn log_in(&mut self, Login { user, password, virtual_host }: &Login) -> Result<(), ClientError> {
        self.write(b"AMQP\0\0\x09\x01").await?;
        self.server = self.expect(START).await?;
        // Without this capability, the server answers a wrong password by closing the socket.
        let capabilities = Arguments::default().short("authentication_failure_close").raw(b"t\x01");
        let client = Arguments::default().short("capabilities").raw(b"F").table(capabilities);
        let login = format!("\0{user}\0{password}");
        let login = Arguments::default().table(client).short("PLAIN").long(login.as_bytes()).short("en_US");
        self.send(START_OK, login).await?;
        self.frame_limit = frame_limit(&self.expect(TUNE).await?).ok_or_else(malformed)?;
        let limits = Arguments::default().raw(&[0, 1]).raw(&self.frame_limit.to_be_bytes());
        self.send(TUNE_OK, limits.raw(&HEARTBEAT_SECONDS.to_be_bytes())).await?;
        self.call(OPEN, Arguments::default().short(virtual_host).short("").raw(&[0])).await?;
        self.call(CHANNEL_OPEN, Arguments::default().short("")).await?;
        Ok(())
    }

    pub(super) fn server_property(&self, name: &str) -> Option<String> {
        property(&self.server, name)
    }

    /// Sends a method and waits for its `-ok`, which has the next number.
    pub(super) async fn call(&mut self, method: Method, arguments: Arguments) -> Result<(), ClientError> {
        self.send(method, arguments).await?;
        self.expect((method.0, method.1 + 1)).await.map(drop)
    }

    pub(super) async fn send(&mut self, method: Method, arguments: Arguments) -> Result<(), ClientError> {
        self.write(&method_frame(method, &arguments)).await
    }

    /// Sends a method with a persistent message.
    pub(super) async fn send_message(
        &mut self,
        method: Method,
        arguments: Arguments,
        body: &[u8],
    ) -> Result<(), ClientError> {
        let size = (body.len() as u64).to_be_bytes();
        let header = [&method.0.to_be_bytes()[..], &[0, 0], &size, &PERSISTENT].concat();
        let mut frames = [method_frame(method, &arguments), frame(HEADER_FRAME, 1, &header)].concat();
        let parts = body.chunks((self.frame_limit - FRAME_OVERHEAD) as usize);
        frames.extend(parts.flat_map(|part| frame(BODY_FRAME, 1, part)));
        self.write(&frames).await
    }

    /// Returns the payload of the next frame that is not a heartbeat.
    async fn payload(&mut self, expected: u8) -> Result<Vec<u8>, ClientError> {
        loop {
            match read_frame(&mut self.socket).await? {
                (HEARTBEAT_FRAME, _) => self.write(&frame(HEARTBEAT_FRAME, 0, &[])).await?,
                (kind, payload) if kind == expected => return Ok(payload),
                _ => return Err(malformed()),
            }
        }
    }

    /// Returns the next method and its arguments.
    pub(super) async fn receive(&mut self) -> Result<(Method, Vec<u8>), ClientError> {
        let payload = self.payload(METHOD_FRAME).await?;
        let (mut numbers, arguments) = payload.split_at_checked(4).ok_or_else(malformed)?;
        let method = (numbers.get_u16(), numbers.get_u16());
        if [CLOSE, CHANNEL_CLOSE].contains(&method) {
            self.closed_with = Some({ arguments }.try_get_u16().unwrap_or_default());
            return Err(closed(arguments).unwrap_or_else(malformed));
        }
        Ok((method, arguments.to_vec()))
    }

    pub(super) async fn expect(&mut self, expected: Method) -> Result<Vec<u8>, ClientError> {
        let (method, arguments) = self.receive().await?;
        if method == expected { Ok(arguments) } else { Err(malformed()) }
    }

    /// Returns the message that follows a method.
    pub(super) async fn receive_message(&mut self) -> Result<Vec<u8>, ClientError> {
        let header = self.payload(HEADER_FRAME).await?;
        let size = header.get(4..12).ok_or_else(malformed)?.get_u64();
        let mut body = Vec::new();
        while (body.len() as u64) < size.min(MAX_BODY as u64) {
            body.extend(self.payload(BODY_FRAME).await?);
        }
        if body.len() as u64 == size { Ok(body) } else { Err(malformed()) }
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), ClientError> {
        self.socket.write_all(bytes).await.map_err(ClientError::unanswered)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.closed_with.is_none() && self.socket.buffer().is_empty() && self.socket.get_ref().is_idle()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn frames_are_never_larger_than_the_server_allows() {
        let limit = |offer: u32| frame_limit(&[&[0, 0][..], &offer.to_be_bytes(), &[0, 60]].concat());
        assert_eq!([8192, 0, u32::MAX].map(limit), [8192, MAX_FRAME_BYTES, MAX_FRAME_BYTES].map(Some));
        assert_eq!(frame_limit(&[0, 0, 1]), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_frame_is_read_whole_and_a_cut_one_is_an_error(payload: Vec<u8>, cut: prop::sample::Index) {
            let parse = |mut bytes: &[u8]| read_frame(&mut bytes).now_or_never().unwrap();
            let bytes = frame(BODY_FRAME, 1, &payload);
            prop_assert_eq!(parse(&bytes), Ok((BODY_FRAME, payload)));
            prop_assert!(parse(&bytes[..cut.index(bytes.len())]).is_err());
        }

        #[test]
        fn strings_are_found_unless_they_are_cut(text in "[ -~]{1,40}", cut: prop::sample::Index) {
            let properties = Arguments::default().short("version").raw(b"S").long(text.as_bytes()).0;
            prop_assert_eq!(property(&properties, "version"), Some(text.clone()));
            prop_assert_eq!(property(&properties[..cut.index(properties.len())], "version"), None);
            let close = Arguments::default().raw(&404_u16.to_be_bytes()).short(&text).0;
            prop_assert!(closed(&close).unwrap().reason.contains(&text));
            prop_assert_eq!(closed(&close[..cut.index(close.len())]), None);
        }
    }
}
