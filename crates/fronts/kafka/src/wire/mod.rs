//! Kafka's encoding, as far as a broker needs it: reads requests and writes answers.
//!
//! Owns: integers, texts, arrays and tags in both encodings, the old and the flexible one (KIP-482).
//!
//! Never: knows an API. Each API reads and writes its own fields, in order, by version.

mod reader;
mod writer;

pub(super) use reader::{Malformed, Omitted, Reader};
pub(super) use writer::Writer;

/// The partitions of a request or an answer by the names of their topics, in the order of the request.
pub(super) type ByTopic<P> = Vec<(String, Vec<P>)>;

#[cfg(test)]
mod tests;
