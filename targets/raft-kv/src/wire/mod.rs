//! The binary encoding, specified in `PROTOCOL.md`.
//!
//! `codec` encodes basic values, `peer` the messages between servers, and `client` requests and
//! responses. [`serving::wire`] provides the framing.

mod client;
mod peer;

use serving::wire::{Encodable, Malformed};

use crate::api::{Request, Response};
use crate::core::Message;

/// The encoding of basic values, which the network and the disk share.
pub mod codec {
    pub use crate::codec::{MAX_DEPTH, Reader, Wire, WireError, decode, encode};
}

/// Implements [`Encodable`] with this crate's codec, which limits the nesting depth.
macro_rules! impl_encodable {
    ($($type:ty),+) => {$(
        impl Encodable for $type {
            fn put(&self, out: &mut Vec<u8>) {
                codec::Wire::put(self, out);
            }

            fn take(bytes: &[u8]) -> Result<Self, Malformed> {
                codec::decode(bytes).map_err(|error| Malformed(error.to_string()))
            }
        }
    )+};
}

impl_encodable!(Request, Response, Message);
