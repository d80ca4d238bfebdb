//! Tests of the AMQP front: a real server, and a client that sends single frames, including wrong ones.

mod bad_input;
mod codec;
pub(crate) mod harness;
mod lifecycle;
mod limits;
mod logins;
mod methods;
pub(crate) mod session;
