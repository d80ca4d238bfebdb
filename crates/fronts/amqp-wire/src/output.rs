//! Collects encoded frames, so that one system call sends many.

use bytes::Bytes;
use highwater_routing::message::Message;
use highwater_routing::table::encoding::{Field, put_sized};

use crate::frame::{BASIC, END, OVERHEAD_BYTES};
use crate::{FRAME_BYTES_MIN, FrameKind, Method};

/// Larger bodies are sent from where they are, so that each consumer of a message does not need a copy.
const COPIED_BYTES_MAX: usize = 16 << 10;

/// Encoded frames.
#[derive(Debug, Default)]
pub struct Output {
    buffer: Vec<u8>,
    /// The parts of large bodies, each with the position in the buffer at which it belongs.
    shared: Vec<(usize, Bytes)>,
    shared_bytes: usize,
    /// The size of the previous buffer. The next one is likely as large, but an idle connection should have none.
    expected_bytes: usize,
}

impl Output {
    /// Appends a method.
    pub fn method(&mut self, channel: u16, method: &Method) {
        self.frame(FrameKind::Method, channel, |out| method.put(out));
    }

    /// Appends the properties and the body of a message. The protocol cannot split properties, so only the frames of the
    /// body are kept within `frame_max`.
    pub fn content(&mut self, channel: u16, message: &Message, frame_max: u32) {
        let body = &message.body;
        self.frame(FrameKind::Header, channel, |out| {
            BASIC.put(out);
            0_u16.put(out);
            (body.len() as u64).put(out);
            message.properties.put(out);
        });
        for part in body.chunks(frame_max.max(FRAME_BYTES_MIN) as usize - OVERHEAD_BYTES) {
            self.begin(FrameKind::Body, channel);
            u32::try_from(part.len()).unwrap_or(frame_max).put(&mut self.buffer);
            self.add_part(body, part);
            self.buffer.push(END);
        }
    }

    /// Appends a heartbeat.
    pub fn heartbeat(&mut self) {
        self.frame(FrameKind::Heartbeat, 0, |_| {});
    }

    /// Returns the size of all frames in bytes.
    pub const fn len(&self) -> usize {
        self.buffer.len() + self.shared_bytes
    }

    /// Returns whether there are no frames.
    pub const fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Removes all frames, and returns them.
    #[must_use]
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self { expected_bytes: self.buffer.len(), ..Self::default() })
    }

    /// Returns the bytes of all frames, in pieces.
    pub fn pieces(&self) -> impl Iterator<Item = &[u8]> {
        let ends = self.shared.iter().map(|(end, part)| (*end, &**part)).chain([(self.buffer.len(), &[][..])]);
        let mut start = 0;
        ends.flat_map(move |(end, part)| {
            [self.buffer.get(std::mem::replace(&mut start, end)..end).unwrap_or_default(), part]
        })
        .filter(|piece| !piece.is_empty())
    }

    /// Appends a part of a body.
    pub(crate) fn add_part(&mut self, body: &Bytes, part: &[u8]) {
        if body.len() <= COPIED_BYTES_MAX {
            self.buffer.extend_from_slice(part);
        } else {
            self.shared.push((self.buffer.len(), body.slice_ref(part)));
            self.shared_bytes += part.len();
        }
    }

    pub(crate) fn buffer(&mut self) -> &mut Vec<u8> {
        self.buffer.reserve(std::mem::take(&mut self.expected_bytes));
        &mut self.buffer
    }

    fn begin(&mut self, kind: FrameKind, channel: u16) {
        self.buffer().push(kind as u8);
        channel.put(&mut self.buffer);
    }

    fn frame(&mut self, kind: FrameKind, channel: u16, payload: impl FnOnce(&mut Vec<u8>)) {
        self.begin(kind, channel);
        put_sized(&mut self.buffer, payload);
        self.buffer.push(END);
    }
}
