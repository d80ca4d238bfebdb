//! Frames: a size, the offset of the body, a type, a channel, and the body.

use bytes::{Buf, Bytes};
use highwater_routing::amqp10::Payload;

use super::fields::code;
use super::{Performative, Transfer};
use crate::{Code, Exception, Output};

/// The bytes with which a peer begins its login.
pub const SASL_HEADER: &[u8; 8] = b"AMQP\x03\x01\x00\x00";
/// The bytes with which it begins the connection itself.
pub const PLAIN_HEADER: &[u8; 8] = b"AMQP\x00\x01\x00\x00";
/// The lowest limit on the size of frames that a peer may have.
pub const FRAME_BYTES_MIN: u32 = 512;

const HEADER_BYTES: usize = 8;
/// The most bytes of a transfer that has no state, with the header of its frame.
const TRANSFER_BYTES_MAX: usize = 48;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame<'a> {
    pub channel: u16,
    /// Empty for a sign of life.
    pub body: &'a [u8],
}

impl<'a> Frame<'a> {
    /// Takes the frame at the start of `rest`, or returns `None` if it is incomplete.
    ///
    /// # Errors
    /// When the frame is malformed or too large. The bytes after it cannot be interpreted then.
    pub fn take(rest: &mut &'a [u8], frame_max: u32) -> Result<Option<Self>, Exception> {
        let Some(&[size @ .., offset, kind, high, low]) = rest.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
        let size = u32::from_be_bytes(size);
        if size > frame_max {
            let text = format!("a frame has {size} bytes, and max-frame-size is {frame_max}");
            return Err(Exception::new(Code::FrameError, text));
        }
        let start = usize::from(offset) * 4;
        if kind > 1 || !(HEADER_BYTES..=size as usize).contains(&start) {
            return Err(Exception::new(Code::FrameError, "the header of a frame is malformed"));
        }
        let body = rest.split_off(..size as usize).and_then(|frame| frame.get(start..));
        Ok(body.map(|body| Self { channel: u16::from_be_bytes([high, low]), body }))
    }

    /// Returns the performative with the bytes that follow it; `None` for a sign of life.
    ///
    /// # Errors
    /// When it is malformed.
    pub fn performative(mut self) -> Result<Option<(Performative, &'a [u8])>, Exception> {
        if self.body.is_empty() {
            return Ok(None);
        }
        match Performative::take(&mut self.body) {
            Ok(performative) => Ok(Some((performative, self.body))),
            Err(invalid) => Err(Exception::new(Code::FrameError, format!("cannot decode a frame: {invalid}"))),
        }
    }
}

/// The part of a message that is in no frame yet.
#[derive(Debug)]
pub struct Unsent([Bytes; 3]);

impl Unsent {
    pub fn len(&self) -> usize {
        self.0.iter().map(Bytes::len).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl From<Payload> for Unsent {
    fn from(Payload { head, body, footer }: Payload) -> Self {
        Self([head.into(), body, footer.into()])
    }
}

impl Output {
    /// Appends one of the two protocol headers.
    pub fn header(&mut self, header: &[u8; 8]) {
        self.buffer().extend_from_slice(header);
    }

    /// Appends a sign of life.
    pub fn empty_frame(&mut self) {
        self.buffer().extend_from_slice(&[0, 0, 0, 8, 2, 0, 0, 0]);
    }

    pub fn performative(&mut self, channel: u16, performative: &Performative) {
        self.begin_frame(channel, performative, 0);
    }

    /// Appends a transfer with as much of a message as fits into a frame.
    pub fn transfer(&mut self, channel: u16, transfer: &Transfer, message: &mut Unsent, frame_max: u32) {
        let state_bytes = if transfer.state.is_some() { FRAME_BYTES_MIN as usize / 2 } else { 0 };
        let mut left = message.len().min(frame_max.max(FRAME_BYTES_MIN) as usize - TRANSFER_BYTES_MAX - state_bytes);
        let transfer = Transfer { has_more: transfer.has_more || left < message.len(), ..transfer.clone() };
        self.begin_frame(channel, &Performative::Transfer(transfer), left);
        for part in &mut message.0 {
            let (taken, _) = part.split_at(left.min(part.len()));
            self.add_part(part, taken);
            left -= taken.len();
            part.advance(taken.len());
        }
    }

    fn begin_frame(&mut self, channel: u16, performative: &Performative, payload_bytes: usize) {
        let out = self.buffer();
        let start = out.len();
        let is_sasl = performative.code() >= code::SASL_MECHANISMS;
        out.extend_from_slice(&[0, 0, 0, 0, 2, is_sasl.into()]);
        out.extend_from_slice(&channel.to_be_bytes());
        performative.put(out);
        let size = u32::try_from(out.len() - start + payload_bytes).unwrap_or(u32::MAX);
        if let Some(gap) = out.get_mut(start..start + 4) {
            gap.copy_from_slice(&size.to_be_bytes());
        }
    }
}
