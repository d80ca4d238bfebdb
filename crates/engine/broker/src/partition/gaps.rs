//! The offsets that a partition skipped after it lost records, which may have been acknowledged with them.

use bytes::{Buf, BufMut, BytesMut};
use highwater_types::{Offset, OffsetRange};

use crate::decisions::SharedImage;

/// The most gaps that are remembered.
const GAPS_MAX: u8 = 16;

pub(super) type SharedGaps = SharedImage<Gaps>;

/// The latest gaps, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gaps(Vec<OffsetRange>);

impl Gaps {
    /// Adds a gap, and joins it with those that it touches: a long one takes several batches.
    pub(super) fn add(&mut self, gap: OffsetRange) {
        let first = self.0.partition_point(|other| other.end < gap.start);
        let touched = self.0.drain(first..self.0.partition_point(|other| other.start <= gap.end));
        let joined =
            touched.fold(gap, |all, other| OffsetRange::new(all.start.min(other.start), all.end.max(other.end)));
        self.0.insert(first, joined);
        self.0.drain(..self.0.len().saturating_sub(GAPS_MAX.into()));
    }

    pub(super) fn all(&self) -> &[OffsetRange] {
        &self.0
    }

    /// Writes their number in one byte, then the start and the end of each.
    pub(super) fn encode(&self, out: &mut BytesMut) {
        out.put_u8(u8::try_from(self.0.len()).unwrap_or(GAPS_MAX));
        self.0.iter().flat_map(|gap| [gap.start, gap.end]).for_each(|offset| out.put_u64_le(offset.get()));
    }

    pub(super) fn decode(bytes: &mut &[u8]) -> Option<Self> {
        let count = bytes.try_get_u8().ok()?;
        let mut offset = || Offset::new(bytes.try_get_u64_le().ok()?);
        (0..count).map(|_| Some(OffsetRange { start: offset()?, end: offset()? })).collect::<Option<_>>().map(Self)
    }
}
