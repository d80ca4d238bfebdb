//! The front for AMQP 0-9-1, the protocol of RabbitMQ's clients.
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
//! Reading, writing and each channel have a task of their own, so a slow call delays only its channel.

mod assembly;
mod backlog;
mod channel;
mod connection;
mod dispatch;
mod front;
mod handshake;
mod input;
mod limits;
mod link;
mod login;
mod outbox;

pub use front::front;
