//! Carries all queue work from one node to another over one gRPC stream: the links of channels, and the calls of workers.
//!
//! Owns: the encoding of calls, and the table of their [`Handlers`]; links, which hide where the host of a queue is; the
//! hosts to which a message is routed.
//!
//! Never: knows what a call means. The subjects register their handlers, and their [`Hosts`].
//!
//! Invariants:
//! - Nothing on the stream waits for memory, so no client can hold up another.
//! - When the stream ends, both sides detach every link that used it.

pub mod blocking;
mod calls;
pub mod links;
pub mod mailbox;
mod originals;
mod pieces;
mod proto;
pub mod protocol;
pub mod router;
mod send;
mod serve;
mod service;

pub use self::calls::{Handlers, NodeCall, decode_reply, encode_call};
pub use self::proto::Proto;
pub use self::service::{Hosts, RelayService};
