//! The front for AMQP 0-9-1 and 1.0, which share a port. The first bytes of a connection tell them apart.
//!
//! Owns: the handshake, heartbeats, the order of frames, and the limits on what a connection holds in memory.
//!
//! Never: decides what happens to a message, or what a user may do. The service does that.
//!
//! ```text
//!   socket ─► input ─► dispatch ─┬─► channel ─┬─► outbox ─► socket
//!                    (assembly)  └─► channel ─┘
//!                                       ▲▼
//!                                     service
//! ```
//!
//! Reading, writing and each channel have a task of their own, so a slow call delays only its channel. In AMQP 1.0, a
//! session takes the place of a channel.

mod amqp10;
mod assembly;
mod backlog;
mod channel;
mod connection;
mod dispatch;
mod front;
mod handshake;
mod incomplete;
mod input;
mod limits;
mod login;
mod outbox;
mod shared;

pub use front::front;
