//! The frames and methods of AMQP 0-9-1, those of [AMQP 1.0](amqp10), and their encoding in both directions.
//!
//! Never: touches a socket, keeps the state of a connection, or allocates memory because a length field asks for it.

pub mod amqp10;
mod arguments;
mod exception;
mod frame;
mod method;
mod output;

pub use exception::{Code, Exception};
pub use frame::{ContentHeader, FRAME_BYTES_MIN, Frame, FrameKind, PROTOCOL_HEADER};
pub use method::{Method, MethodId};
pub use output::Output;
