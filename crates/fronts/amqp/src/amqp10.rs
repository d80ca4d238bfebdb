//! The part of the front that only AMQP 1.0 needs. A session is a channel of the service: a link on which the client sends
//! publishes to it, and one on which the client receives is a consumer with credit.

mod address;
mod dispatch;
mod filters;
mod handshake;
mod management;
mod session;

use highwater_amqp_wire::amqp10::{Error, Frame, Map, Performative, condition};
use highwater_amqp_wire::{Code, Exception};
use highwater_routing::amqp10::{Value, put_map};

pub(crate) use self::dispatch::Sessions;
use crate::limits::FRAME_BYTES_MAX;

/// Takes a frame, and returns whether it closes the connection.
pub(crate) fn take_close(rest: &mut &[u8]) -> Result<Option<bool>, Exception> {
    let is_close = |frame: Frame<'_>| matches!(frame.performative(), Ok(Some((Performative::Close(_), _))));
    Ok(Frame::take(rest, FRAME_BYTES_MAX)?.map(is_close))
}

/// Returns the performative that closes a connection with an error.
pub(crate) fn close_with(exception: &Exception) -> Performative {
    let mut error = Error::from(exception.clone());
    // All that can be locked for a connection is its container id. Clients of JMS recognize that by this form.
    if exception.code == Code::ResourceLocked {
        error.condition = condition::INVALID_FIELD.to_owned();
        error.info = Map::written(|out| {
            put_map(out, |info| _ = info.add(Value::Symbol("invalid-field")).add(Value::Symbol("container-id")));
        });
    }
    Performative::Close(Some(Box::new(error)))
}
