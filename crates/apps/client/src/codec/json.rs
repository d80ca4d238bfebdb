//! The codec for JSON, and the shorthand methods that use it.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{CodecError, Decoder, Encoder};
use crate::{JobResult, MessageOutcome, QueueMessage, ReadRecord, Record};

/// The codec that stores serde's types as JSON. It requires the feature `json`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Json;

impl<T: Serialize + ?Sized> Encoder<T> for Json {
    type Error = serde_json::Error;

    fn encode(&self, value: &T) -> Result<Bytes, Self::Error> {
        serde_json::to_vec(value).map(Bytes::from)
    }

    fn content_type(&self) -> Option<&str> {
        Some("application/json")
    }
}

impl<T: DeserializeOwned> Decoder<T> for Json {
    type Error = serde_json::Error;

    fn decode(&self, bytes: &[u8]) -> Result<T, Self::Error> {
        serde_json::from_slice(bytes)
    }
}

impl Record {
    /// Creates a record with a value in JSON, and the header `content-type: application/json`.
    ///
    /// # Errors
    /// Fails if JSON cannot represent the value, such as a map whose keys are tuples.
    pub fn json<T: Serialize + ?Sized>(value: &T) -> Result<Self, CodecError> {
        Self::encode(&Json, value)
    }
}

impl MessageOutcome {
    /// Creates a [reply](Self::reply) in JSON, or a failure if JSON cannot represent the value.
    pub fn reply_json<T: Serialize + ?Sized>(value: &T) -> Self {
        Self::reply_encoded(&Json, value)
    }
}

impl ReadRecord {
    /// Decodes the record's value from JSON.
    ///
    /// # Errors
    /// Fails if the record's value is missing, or is not a `T`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, CodecError> {
        self.decode(&Json)
    }
}

impl QueueMessage {
    /// Decodes the message's value from JSON.
    ///
    /// # Errors
    /// Fails if the message's value is missing, or is not a `T`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, CodecError> {
        self.decode(&Json)
    }
}

impl JobResult {
    /// Decodes the result from JSON.
    ///
    /// # Errors
    /// Fails if the result is missing, or is not a `T`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, CodecError> {
        self.decode(&Json)
    }
}
