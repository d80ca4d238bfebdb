//! Calls with one request and one answer whose types are erased, so that the transport is compiled once and not again for
//! each method.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use prost::Message;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// A request of any method. Cheap to clone.
pub type AnyRequest = Arc<dyn Encodable>;

/// A message whose type is not known.
pub trait Encodable: Send + Sync {
    /// Appends the message to a buffer.
    fn encode_to(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), prost::EncodeError>;
}

impl<M: Message> Encodable for M {
    fn encode_to(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), prost::EncodeError> {
        self.encode(buffer)
    }
}

/// Sends an [`AnyRequest`], and returns the bytes of the answer for [`decode`].
#[derive(Clone, Copy, Debug)]
pub struct UntypedCodec;

/// Decodes an answer. The error is the status of a call whose answer is not valid.
pub fn decode<A: Message + Default>(answer: Bytes) -> Result<A, Status> {
    A::decode(answer).map_err(|error| Status::internal(error.to_string()))
}

impl Codec for UntypedCodec {
    type Encode = AnyRequest;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for UntypedCodec {
    type Item = AnyRequest;
    type Error = Status;

    fn encode(&mut self, request: AnyRequest, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        request.encode_to(buffer).map_err(|error| Status::internal(error.to_string()))
    }
}

impl Decoder for UntypedCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

/// Returns whether a call failed because no connection could be opened, so that nothing was sent.
#[must_use]
pub fn is_unsent(status: &Status) -> bool {
    let mut causes = std::iter::successors(std::error::Error::source(status), |cause| (*cause).source());
    causes.any(<dyn std::error::Error>::is::<tonic::ConnectError>)
}
