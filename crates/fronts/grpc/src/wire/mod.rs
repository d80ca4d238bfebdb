//! gRPC framing: takes messages in under a memory budget, and sends answers without copying.
//!
//! Owns: the five-byte frame of a gRPC message, in both directions, and the trailers that end a call.
//!
//! Why not the generated servers: they buffer a whole message of up to 16 MiB before any check for free memory, and
//! they copy every answer into one buffer. This code acquires memory before it gathers bytes, uses a message that
//! arrived in one piece in place, and sends the batches of an answer from the memory-mapped segment to the socket.

mod encode;
mod message;
mod reply;
mod unsent;

pub(crate) use encode::{Encoded, encode, encode_acks, encode_read, encode_session, encode_work};
pub(crate) use message::{Message, MessageLimits, one_message, requests};
pub(crate) use reply::{answered_by, failed, not_a_call, single, unknown_method};
pub(crate) use unsent::encoding;

/// The bytes before each message: a flag for compression, and the length.
const FRAME_HEADER_BYTES: usize = 5;
