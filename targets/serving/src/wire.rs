//! Frames: `length (u32, little endian) | version (u8) | body`. The length counts version and body.
//!
//! What is in a body is a [`Encodable`]'s own matter; what serde knows is encoded by
//! [postcard](https://postcard.jamesmunns.com/).

use std::fmt::Debug;

use bytes::{Buf, Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

#[doc(hidden)]
pub use crate::compat::wire::*;

/// What can travel between processes.
pub trait Encodable: Clone + Debug + Send + 'static {
    /// Appends it as bytes, which say themselves where they end.
    fn put(&self, out: &mut Vec<u8>);

    /// What these bytes are, all of them.
    ///
    /// # Errors
    /// They are none, or more than one.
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

/// Bytes that make no sense, and why.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub String);

/// The version of the protocol. A frame of another version is refused.
pub const FRAME_VERSION: u8 = 1;

/// Longest frame between a client and a server, in bytes.
pub const MAX_CLIENT_FRAME: usize = 16 << 20;

/// Longest frame between two servers, in bytes.
pub const MAX_PEER_FRAME: usize = 32 << 20;

/// A stream that cannot be followed any further.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FrameError {
    /// The frame is longer than allowed.
    #[error("a frame of {length} bytes, where {limit} are allowed")]
    TooLong {
        /// The announced length.
        length: usize,
        /// The limit.
        limit: usize,
    },
    /// The frame is empty.
    #[error("a frame without a version")]
    Empty,
    /// The frame is of a version that this build does not speak.
    #[error("protocol version {found}, where only {FRAME_VERSION} is spoken")]
    Version {
        /// The version found.
        found: u8,
    },
    /// The frame's body is not what it should be.
    #[error("a frame that makes no sense: {0}")]
    Body(#[from] Malformed),
}

/// A value as bytes.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    // Only a type that does not know how long it is cannot be encoded, and we have none.
    postcard::to_stdvec(value).unwrap_or_default()
}

/// The value that these bytes are.
///
/// # Errors
/// They are none, or more than one.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Malformed> {
    match decode_prefix(bytes)? {
        (value, []) => Ok(value),
        _ => Err(Malformed("something follows that does not belong to it".to_owned())),
    }
}

/// What these bytes begin with, and what follows.
///
/// # Errors
/// They begin with something else.
pub fn decode_prefix<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), Malformed> {
    postcard::take_from_bytes(bytes).map_err(|error| Malformed(error.to_string()))
}

/// Appends one frame to `out`, whose body `put_body` appends.
pub fn put_frame(out: &mut Vec<u8>, put_body: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0, 0, 0, 0, FRAME_VERSION]);
    put_body(out);
    // Bodies are bounded far below 4 GiB by what a server puts into one message.
    let length = (out.len() - start - 4) as u32;
    out[start..start + 4].copy_from_slice(&length.to_le_bytes());
}

/// Takes the first frame's body off `buffer`, or `None` while it is incomplete.
///
/// Reserves nothing for a frame that was only announced: `buffer` grows with what arrives.
///
/// # Errors
/// The frame is too long, empty, or of another version.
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
    // The version is checked as soon as it is there: another protocol is refused at once.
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
