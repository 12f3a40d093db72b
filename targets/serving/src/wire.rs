//! Frames: `length (u32, little endian) | version (u8) | body`. The length counts version and body.
//!
//! [`Encodable`] defines the body. Serde types use [postcard](https://postcard.jamesmunns.com/).

use std::fmt::Debug;

use bytes::{Buf, Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

#[doc(hidden)]
pub use crate::compat::wire::*;

/// A value that can be sent between processes.
pub trait Encodable: Clone + Debug + Send + 'static {
    /// Appends a self-delimiting encoding to `out`.
    fn put(&self, out: &mut Vec<u8>);

    /// Decodes a value that fills `bytes` exactly.
    ///
    /// # Errors
    /// Fails if the input is malformed or has trailing bytes.
    fn take(bytes: &[u8]) -> Result<Self, Malformed>;
}

impl<T: Serialize + DeserializeOwned + Clone + Debug + Send + 'static> Encodable for T {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&encode(self));
    }

    fn take(bytes: &[u8]) -> Result<Self, Malformed> {
        decode(bytes)
    }
}

/// A decoding error with its message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub String);

/// The protocol version. Frames of any other version are rejected.
pub const FRAME_VERSION: u8 = 1;

/// The maximum size of a frame between a client and a server, in bytes.
pub const MAX_CLIENT_FRAME: usize = 16 << 20;

/// The maximum size of a frame between two servers, in bytes.
pub const MAX_PEER_FRAME: usize = 32 << 20;

/// A framing error. The stream cannot be read any further.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FrameError {
    /// The frame is longer than allowed.
    #[error("a frame of {length} bytes exceeds the limit of {limit} bytes")]
    TooLong {
        /// The length in the frame header.
        length: usize,
        /// The maximum length in bytes.
        limit: usize,
    },
    /// The frame is empty.
    #[error("empty frame")]
    Empty,
    /// The frame has an unsupported version.
    #[error("unsupported protocol version {found}; expected {FRAME_VERSION}")]
    Version {
        /// The version in the frame header.
        found: u8,
    },
    /// The body cannot be decoded.
    #[error("malformed frame: {0}")]
    Body(#[from] Malformed),
}

/// Encodes a value with postcard.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    // Encoding fails only for sequences of unknown length, which the servers do not use.
    postcard::to_vec(value).unwrap_or_default()
}

/// Decodes a value that fills `bytes` exactly.
///
/// # Errors
/// Fails if the input is malformed or has trailing bytes.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Malformed> {
    match decode_prefix(bytes)? {
        (value, []) => Ok(value),
        _ => Err(Malformed("trailing bytes after the value".to_owned())),
    }
}

/// Decodes a value from the start of `bytes` and also returns the remaining bytes.
///
/// # Errors
/// Fails if the input does not start with a valid value.
pub fn decode_prefix<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), Malformed> {
    postcard::take_from_bytes(bytes).map_err(|error| Malformed(error.to_string()))
}

/// Appends one frame to `out`. `put_body` writes the body.
pub fn put_frame(out: &mut Vec<u8>, put_body: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0, 0, 0, 0, FRAME_VERSION]);
    put_body(out);
    // Message size limits keep a body far below 4 GiB.
    let length = (out.len() - start - 4) as u32;
    out[start..start + 4].copy_from_slice(&length.to_le_bytes());
}

/// Removes the first frame from `buffer` and returns its body, or returns `None` if it is incomplete.
///
/// The declared length causes no allocation. `buffer` grows only as data arrives.
///
/// # Errors
/// Fails if the frame is too long, is empty or has an unsupported version.
pub fn next_frame(buffer: &mut BytesMut, limit: usize) -> Result<Option<Bytes>, FrameError> {
    let Some(prefix) = buffer.first_chunk::<4>() else {
        return Ok(None);
    };
    let length = u32::from_le_bytes(*prefix) as usize;
    if length > limit {
        return Err(FrameError::TooLong { length, limit });
    }
    if length == 0 {
        return Err(FrameError::Empty);
    }
    // Check the version without waiting for the body, to reject other protocols early.
    match buffer.get(4) {
        Some(&FRAME_VERSION) | None => {}
        Some(&found) => return Err(FrameError::Version { found }),
    }
    if buffer.len() < 4 + length {
        return Ok(None);
    }
    buffer.advance(5);
    Ok(Some(buffer.split_to(length - 1).freeze()))
}

/// Appends a request or response frame. Both carry the client's request number, because responses may
/// arrive in any order.
pub(crate) fn put_numbered(number: u64, body: &impl Encodable, out: &mut Vec<u8>) {
    put_frame(out, |out| {
        number.put(out);
        body.put(out);
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reassembles_a_fragmented_frame() {
        let mut bytes = Vec::new();
        put_frame(&mut bytes, |out| "hello".to_owned().put(out));
        let mut buffer = BytesMut::new();
        for byte in &bytes[..bytes.len() - 1] {
            buffer.extend_from_slice(&[*byte]);
            assert_eq!(next_frame(&mut buffer, 100), Ok(None));
        }
        buffer.extend_from_slice(&bytes[bytes.len() - 1..]);
        let body = next_frame(&mut buffer, 100).ok().flatten().expect("a frame");
        assert_eq!(decode::<String>(&body), Ok("hello".to_owned()));
        assert!(buffer.is_empty());
    }

    #[test]
    fn rejects_invalid_frame_headers() {
        let check = |bytes: &[u8]| next_frame(&mut BytesMut::from(bytes), 100);
        let (length, limit) = (u32::MAX as usize, 100);
        let too_long = Err(FrameError::TooLong { length, limit });
        assert_eq!(check(&[255, 255, 255, 255]), too_long);
        assert_eq!(check(&[0, 0, 0, 0]), Err(FrameError::Empty));
        assert_eq!(check(b"\x10\0\0\0G"), Err(FrameError::Version { found: b'G' }));
    }

    #[test]
    fn rejects_trailing_bytes() {
        let mut bytes = encode(&7u32);
        assert_eq!(decode::<u32>(&bytes), Ok(7));
        bytes.push(0);
        assert!(decode::<u32>(&bytes).is_err());
    }
}
