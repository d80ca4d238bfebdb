//! Generated code of Highwater's gRPC API.
//!
//! Owns: only what the files under `proto/` define. They contain the documentation of each message.
//!
//! Never: contains logic. The broker and the client convert the messages themselves.

#[doc(hidden)]
pub mod untyped;

use std::marker::PhantomData;

use tonic_prost::ProstCodec;

/// The public API, `highwater.v1`.
pub mod v1 {
    #![allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, unused_qualifications)]
    include!("../generated/highwater.v1.rs");
}

/// The API between nodes, except for the messages of Raft, which the broker encodes by hand.
pub mod internal {
    use prost::bytes::Bytes;

    /// The stream, on the port for clients, that carries the links of a node's channels to named queues on another node.
    pub const LINK_QUEUES: crate::Method<Bytes, Bytes> = crate::Method::new("/highwater.internal.v1.NamedQueues/Link");

    /// Stores messages at the leader of an SQS queue.
    pub const SQS_STORE: crate::Method<Bytes, Bytes> = crate::Method::new("/highwater.internal.v1.Sqs/Store");
    /// Any other call to that leader. All of them may be repeated, which the name tells [`crate::is_read_only`].
    pub const SQS_RECEIVE: crate::Method<Bytes, Bytes> = crate::Method::new("/highwater.internal.v1.Sqs/Receive");

    /// Version 1 of the internal API.
    pub mod v1 {
        #![allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
        #![allow(clippy::unwrap_used, clippy::indexing_slicing, unused_qualifications)]
        include!("../generated/highwater.internal.v1.rs");
    }
}

/// The methods of the public API.
pub mod methods {
    #![allow(missing_docs)]
    use super::{Method, v1};
    include!("../generated/methods.rs");
}

// Two macros that hand a table to another macro. A row is
//
//     "PATH" name(Request) -> Answer = operation, "comment";
//
// `with_simple_calls` has the calls with one request and one answer that carry no batches. `with_usual_operations` has
// those of them whose operation needs no code of its own in the service's `Client`; its rows begin with the name of
// the gRPC service instead of the path.
include!("../generated/tables.rs");

/// A method of the API, with the types of its request and its answer.
#[derive(Debug)]
pub struct Method<Q, A> {
    path: &'static str,
    messages: PhantomData<fn(Q) -> A>,
}

impl<Q, A> Clone for Method<Q, A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Q, A> Copy for Method<Q, A> {}

impl<Q, A> Method<Q, A> {
    const fn new(path: &'static str) -> Self {
        Self { path, messages: PhantomData }
    }

    /// Returns the path of a call in HTTP/2.
    #[must_use]
    pub const fn path(self) -> &'static str {
        self.path
    }

    /// Returns the codec for the requests and answers of a client.
    #[must_use]
    pub fn codec(self) -> ProstCodec<Q, A> {
        ProstCodec::new()
    }
}

/// Returns whether the method with this path changes nothing that lasts. A method that is not listed counts as a change.
#[doc(hidden)]
#[must_use]
pub fn is_read_only(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    ["Describe", "Export", "List", "Locate", "Lookup", "Peek", "Read"].iter().any(|verb| name.starts_with(verb))
        || ["ClusterHealth", "InitProducer", "NodeUsage", "Receive"].contains(&name)
}

/// The compiled descriptors of the API, for gRPC server reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("../generated/highwater.bin");

/// Name of the trailing metadata in which a failed unary call carries an encoded [`v1::Error`].
pub const ERROR_METADATA_KEY: &str = "highwater-error-bin";

/// Metadata with which a client announces that it connects to leaders itself. A node that is not the leader then
/// answers `NOT_LEADER` with the leader's address. Without this metadata, the node forwards the call.
pub const REDIRECT_METADATA_KEY: &str = "highwater-redirect";

/// Metadata of a call that another node has forwarded. Such a call is not forwarded again.
pub const PROXIED_METADATA_KEY: &str = "highwater-proxied";

/// Metadata of a forwarded call with the user against whose shares it counts. Only nodes are believed.
pub const USER_METADATA_KEY: &str = "highwater-user-bin";
