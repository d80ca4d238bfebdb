//! Typed values: the traits of a codec, and the methods that apply one to records, messages and results.
//!
//! Decoding ignores the header `content-type`, because the producers of most protocols do not set it.

#[cfg(feature = "json")]
mod json;

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use crate::jobs::JobResult;
use crate::queue::{MessageOutcome, QueueMessage};
use crate::reader::ReadRecord;
use crate::record::Record;

#[cfg(feature = "json")]
pub use json::Json;

/// The half of a codec that turns values of the type `T` into bytes. [`Decoder`] has an example.
pub trait Encoder<T: ?Sized> {
    /// The reason why a value cannot be encoded.
    type Error: fmt::Display;

    /// Returns the bytes of a value.
    ///
    /// # Errors
    /// Fails if the format cannot represent the value.
    fn encode(&self, value: &T) -> Result<Bytes, Self::Error>;

    /// Returns the media type, which [`Record::encode`] puts into the header `content-type`. Default: no header.
    fn content_type(&self) -> Option<&str> {
        None
    }
}

/// The half of a codec that turns bytes into values of the type `T`.
///
/// The feature `json` provides the codec `Json`. This is a codec for Protocol Buffers:
///
/// ```
/// use highwater_client::{Bytes, Decoder, Encoder, Record, TestMessage};
///
/// struct Protobuf;
///
/// impl<T: prost::Message> Encoder<T> for Protobuf {
///     type Error = std::convert::Infallible;
///
///     fn encode(&self, value: &T) -> Result<Bytes, Self::Error> {
///         Ok(value.encode_to_vec().into())
///     }
/// }
///
/// impl<T: prost::Message + Default> Decoder<T> for Protobuf {
///     type Error = prost::DecodeError;
///
///     fn decode(&self, bytes: &[u8]) -> Result<T, Self::Error> {
///         T::decode(bytes)
///     }
/// }
///
/// let message = TestMessage::new(Record::encode(&Protobuf, &17_u32)?).build();
/// assert_eq!(message.decode::<u32>(&Protobuf)?, 17);
/// # Ok::<(), highwater_client::CodecError>(())
/// ```
pub trait Decoder<T> {
    /// The reason why bytes cannot be decoded.
    type Error: fmt::Display;

    /// Returns the value that the bytes represent.
    ///
    /// # Errors
    /// Fails if the bytes do not represent a `T`.
    fn decode(&self, bytes: &[u8]) -> Result<T, Self::Error>;
}

/// The failure of a codec, with the text of the codec's own error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CodecError {
    /// The format cannot represent the value.
    #[error("the value cannot be encoded: {0}")]
    Encode(Arc<str>),
    /// The bytes do not represent a value of the expected type.
    #[error("the value cannot be decoded: {0}")]
    Decode(Arc<str>),
}

fn encode<T: ?Sized>(codec: &impl Encoder<T>, value: &T) -> Result<Bytes, CodecError> {
    codec.encode(value).map_err(|error| CodecError::Encode(format!("{error:#}").into()))
}

fn decode<T>(codec: &impl Decoder<T>, bytes: &[u8]) -> Result<T, CodecError> {
    codec.decode(bytes).map_err(|error| CodecError::Decode(format!("{error:#}").into()))
}

impl Record {
    /// Creates a record with an encoded value, and with the codec's media type in the header `content-type`.
    ///
    /// # Errors
    /// Fails if the codec cannot encode the value.
    pub fn encode<T: ?Sized>(codec: &impl Encoder<T>, value: &T) -> Result<Self, CodecError> {
        let record = Self::new(encode(codec, value)?);
        Ok(match codec.content_type() {
            Some(media_type) => record.header("content-type", media_type.to_owned()),
            None => record,
        })
    }
}

impl ReadRecord {
    /// Decodes the value. For a tombstone, the codec receives an empty slice.
    ///
    /// # Errors
    /// Fails if the value is not a `T`.
    pub fn decode<T>(&self, codec: &impl Decoder<T>) -> Result<T, CodecError> {
        decode(codec, self.value.as_deref().unwrap_or_default())
    }
}

impl QueueMessage {
    /// Decodes the value. [`typed`](crate::typed) does this for a handler, and rejects the message if it fails.
    ///
    /// # Errors
    /// Fails if the value is not a `T`.
    pub fn decode<T>(&self, codec: &impl Decoder<T>) -> Result<T, CodecError> {
        self.record.decode(codec)
    }
}

impl JobResult {
    /// Decodes the result.
    ///
    /// # Errors
    /// Fails if there is no result, or if it is not a `T`.
    pub fn decode<T>(&self, codec: &impl Decoder<T>) -> Result<T, CodecError> {
        match &self.value {
            Some(value) => decode(codec, value),
            None => Err(CodecError::Decode("the worker left no result, or the result has expired".into())),
        }
    }
}

impl MessageOutcome {
    /// Creates a [reply](Self::reply) with an encoded value, or a failure if the value cannot be encoded.
    pub fn reply_encoded<T: ?Sized>(codec: &impl Encoder<T>, value: &T) -> Self {
        match encode(codec, value) {
            Ok(bytes) => Self::reply(bytes),
            Err(error) => Self::fail(error),
        }
    }
}
