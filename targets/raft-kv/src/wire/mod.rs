//! How everything looks as bytes. The prose is in `PROTOCOL.md`.
//!
//! `codec` encodes values, `peer` what servers say to each other, `client` what clients say to servers
//! and what they are answered. Frames are those of [`serving::wire`].

mod client;
pub mod codec;
mod peer;

use serving::wire::{Encodable, Malformed};

use crate::api::{Request, Response};
use crate::core::Message;

/// What travels is encoded by our own codec, which lets nobody nest values without end.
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
