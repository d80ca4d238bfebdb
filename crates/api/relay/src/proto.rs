//! Lets the messages of `highwater.v1` travel in the calls between nodes.

use highwater_types::wire::{self, DecodeError, Raw, malformed};

/// A message of `highwater.v1` as a field of a call.
#[derive(Clone, Debug)]
pub struct Proto<T>(pub T);

impl<T: prost::Message + Default> wire::Value for Proto<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode_raw(out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        T::decode(raw.bytes()?).map(Self).map_err(malformed)
    }
}
