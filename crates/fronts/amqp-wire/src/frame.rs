//! Frames: a type, a channel, a length, the payload, and a byte that marks the end.

use highwater_routing::message::Properties;
use highwater_routing::table::encoding::{Field, Malformed};

use crate::{Code, Exception, MethodId};

/// The bytes with which a client begins. A server answers any others with these.
pub const PROTOCOL_HEADER: &[u8; 8] = b"AMQP\x00\x00\x09\x01";

/// The lowest limit on the size of frames that two peers may agree on.
pub const FRAME_BYTES_MIN: u32 = 4_096;

/// The bytes of a frame besides its payload.
pub(crate) const OVERHEAD_BYTES: usize = 8;
pub(crate) const END: u8 = 0xCE;
/// The only class whose methods have content.
pub(crate) const BASIC: u16 = MethodId::PUBLISH.0;

/// The type of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameKind {
    /// A [`Method`](crate::Method).
    Method = 1,
    /// A [`ContentHeader`].
    Header = 2,
    /// A part of a message's body.
    Body = 3,
    /// A sign of life.
    Heartbeat = 8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The type.
    pub kind: FrameKind,
    /// The channel, or 0 for the connection itself.
    pub channel: u16,
    /// The content.
    pub payload: &'a [u8],
}

impl<'a> Frame<'a> {
    /// Takes the frame at the start of `rest`, or returns `None` if it is incomplete.
    ///
    /// Some clients apply `frame_max` to the payload instead of the whole frame, so that much is accepted.
    ///
    /// # Errors
    /// When the frame is malformed or too large. The bytes after it cannot be interpreted then.
    pub fn take(rest: &mut &'a [u8], frame_max: u32) -> Result<Option<Self>, Exception> {
        let Some((&[number, high, low, length @ ..], after)) = rest.split_first_chunk::<7>() else { return Ok(None) };
        let invalid = |problem: &str| Err(Exception::new(Code::FrameError, format!("type {number}, {problem}")));
        let kind = match number {
            1 => FrameKind::Method,
            2 => FrameKind::Header,
            3 => FrameKind::Body,
            8 => FrameKind::Heartbeat,
            _ => return invalid("unknown_frame"),
        };
        let length = u32::from_be_bytes(length);
        if length > frame_max {
            return invalid(&format!("frame_too_large: it has {length} bytes, and frame_max is {frame_max}"));
        }
        match after.split_at_checked(length as usize) {
            Some((payload, [END, after @ ..])) => {
                *rest = after;
                Ok(Some(Self { kind, channel: u16::from_be_bytes([high, low]), payload }))
            }
            Some((_, [other, ..])) => invalid(&format!("invalid_frame_end_marker {other}")),
            _ => Ok(None),
        }
    }
}

/// The frame between the method and the body of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContentHeader {
    /// The size of the body.
    pub body_bytes: u64,
    /// The properties of the message.
    pub properties: Properties,
}

impl ContentHeader {
    /// Decodes the payload of a header frame.
    ///
    /// # Errors
    /// When it is malformed, or belongs to a class without content.
    pub fn decode(mut payload: &[u8]) -> Result<Self, Exception> {
        let malformed =
            |error: Malformed| Exception::new(Code::FrameError, format!("cannot decode the content header: {error}"));
        let class = u16::take(&mut payload).map_err(malformed)?;
        if class != BASIC {
            let text = format!("expected content header for class {BASIC}, got one for class {class} instead");
            return Err(Exception::new(Code::UnexpectedFrame, text));
        }
        let _weight = u16::take(&mut payload).map_err(malformed)?;
        let body_bytes = u64::take(&mut payload).map_err(malformed)?;
        Ok(Self { body_bytes, properties: Properties::from_all(payload).map_err(malformed)? })
    }
}
