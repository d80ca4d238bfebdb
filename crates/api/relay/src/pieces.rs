//! Cuts the requests or notices of a relay into gRPC messages of a limited size, and joins them again. Each item has its
//! length (4 bytes) and its link (8 bytes) in front, both big-endian.

use std::collections::VecDeque;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use highwater_api_core::{ApiError, Result};
use highwater_types::limits::MESSAGE_BYTES_MAX;
use highwater_types::wire::{self, Value};

use crate::protocol::LinkId;

const FORMAT: u8 = 1;
const HEAD_BYTES: usize = 12;
/// Half of the limit for gRPC messages that take nothing from the budget of producers. Publications hold their permits on
/// the calling node; if they waited for more here, two nodes could wait for each other.
const PIECE_BYTES: usize = 128 << 10;

/// Encodes items only when the stream has room, because the copies of a message for many queues share their body until then.
pub(crate) struct Writer<T> {
    waiting: VecDeque<(LinkId, T)>,
    encoded: BytesMut,
}

impl<T> Default for Writer<T> {
    fn default() -> Self {
        Self { waiting: VecDeque::new(), encoded: BytesMut::new() }
    }
}

impl<T: Value> Writer<T> {
    pub(crate) fn extend(&mut self, items: impl IntoIterator<Item = (LinkId, T)>) {
        self.waiting.extend(items);
    }

    pub(crate) fn has_more(&self) -> bool {
        !self.waiting.is_empty() || !self.encoded.is_empty()
    }

    pub(crate) fn next_piece(&mut self) -> Bytes {
        while self.encoded.len() < PIECE_BYTES
            && let Some((link, item)) = self.waiting.pop_front()
        {
            let bytes = wire::encode(FORMAT, &item);
            self.encoded.put_u32(u32::try_from(bytes.len()).unwrap_or(u32::MAX));
            self.encoded.put_u64(link);
            self.encoded.put_slice(&bytes);
        }
        self.encoded.split_to(self.encoded.len().min(PIECE_BYTES)).freeze()
    }
}

#[derive(Default)]
pub(crate) struct Reader(BytesMut);

impl Reader {
    /// Returns the items that a piece completes.
    pub(crate) fn read<T: Value>(&mut self, piece: &[u8]) -> Result<Vec<(LinkId, T)>> {
        let invalid = |reason: &dyn std::fmt::Display| ApiError::invalid(format!("invalid item on a link: {reason}"));
        self.0.put_slice(piece);
        let mut items = Vec::new();
        while let Some((mut head, rest)) = self.0.split_at_checked(HEAD_BYTES) {
            let length = head.get_u32() as usize;
            let link = head.get_u64();
            if length > 2 * MESSAGE_BYTES_MAX {
                return Err(invalid(&"it is too large"));
            }
            let Some(bytes) = rest.get(..length) else { break };
            items.push((link, wire::decode(FORMAT, bytes).map_err(|error| invalid(&error))?));
            self.0.advance(HEAD_BYTES + length);
        }
        Ok(items)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_of_any_size_arrive_whole_in_small_pieces() {
        let sizes = [1, PIECE_BYTES - 20, 3, 5 * PIECE_BYTES, 7];
        let sent: Vec<(LinkId, String)> = (0..).zip(sizes.map(|size| "x".repeat(size))).collect();
        let (mut writer, mut reader, mut got) = (Writer::default(), Reader::default(), Vec::new());
        writer.extend(sent.clone());
        while writer.has_more() {
            let piece = writer.next_piece();
            assert!(piece.len() <= PIECE_BYTES);
            got.extend(reader.read::<String>(&piece).unwrap());
        }
        assert!(got == sent);
    }

    #[test]
    fn an_absurd_length_is_refused_before_its_bytes_arrive() {
        assert!(Reader::default().read::<String>(&[0xff; HEAD_BYTES]).is_err());
    }
}
