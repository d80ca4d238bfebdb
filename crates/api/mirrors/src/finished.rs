//! Finds the first record that a share group of the source has not finished.
//!
//! A source reports a share group's offset as it was before the last acknowledgement. Its stored state also has the
//! records that were finished since, but not the markers and aborted records between them.

use std::time::Duration;

use futures_util::future::join_all;
use highwater_runtime::blocking;
use highwater_types::{Offset, OffsetRange};

use crate::survey::Survey;
use crate::translate::Stored;
use crate::{FetchLimits, Position, Trouble, translate};

/// A gap is usually one marker, so little is read to find its end.
const GAP_FETCH: FetchLimits = FetchLimits { bytes: 64 << 10, wait: Duration::ZERO };

impl Survey<'_> {
    /// Moves the offsets of a share group past the records that it has finished. Where that fails, the group gets some
    /// records again, and the status says so.
    pub(crate) async fn pass_finished(&self, group: &str, positions: &mut [Position], is_idle: bool) {
        let mut brokers: Vec<_> = self.layout.brokers.values().collect();
        for position in positions.iter_mut().filter(|it| it.unfinished != Some(0)) {
            let finished = self.read_finished(group, position, &mut brokers).await;
            position.offset = passed(position.offset, finished.clone());
            // A group at work nearly always has an unfinished record before finished ones, which no fetch would change.
            if is_idle {
                self.pass_gaps(position, &finished).await;
            }
        }
    }

    /// Asks the brokers for the finished records of a partition, and removes those that cannot tell.
    async fn read_finished(&self, group: &str, position: &Position, brokers: &mut Vec<&String>) -> Vec<OffsetRange> {
        let mut finished = Vec::new();
        let Some(place) = position.state.clone() else { return finished };
        let asked = (group.to_owned(), place);
        let calls: Vec<_> = brokers
            .iter()
            .map(|address| self.link.call(address, &asked, |broker, (group, place)| broker.finished(group, place)))
            .collect();
        let answers = join_all(calls).await;
        for (address, answer) in std::mem::take(brokers).into_iter().zip(answers) {
            match answer {
                Ok(Ok(ranges)) => finished.extend(ranges),
                Ok(Err(error)) if error.kind == Trouble::Moved => {}
                // It would fail for the other partitions too.
                _ => continue,
            }
            brokers.push(address);
        }
        finished
    }

    /// Passes the finished records from which the offset is separated only by offsets without a committed record.
    async fn pass_gaps(&self, position: &mut Position, finished: &[OffsetRange]) {
        let mut reached = position.offset;
        while finished.iter().any(|range| range.start > reached) {
            let Some(mut ranges) = self.read_gaps(position, reached).await else { break };
            ranges.extend(finished);
            let next = passed(reached, ranges);
            if next == reached {
                break;
            }
            reached = next;
        }
        // How much of a gap behind the last record a fetch has shown varies. An offset that varied with it would look
        // like a group at work, and hold up a promotion.
        let passed_ends = finished.iter().map(|range| range.end).filter(|end| *end <= reached);
        position.offset = passed_ends.fold(position.offset, Offset::max);
    }

    /// Returns the first gaps of a partition from `start` on, or `None` if the source's records cannot be read.
    async fn read_gaps(&self, position: &Position, start: Offset) -> Option<Vec<OffsetRange>> {
        let topic_id = position.state.as_ref()?.id;
        let (address, place) = self.layout.locate(&position.topic, topic_id, position.partition).ok()?;
        let from = [(place, start)];
        let mut answer =
            self.link.call(&address, &from[..], |broker, from| broker.fetch(from, GAP_FETCH)).await.ok()?;
        let fetched = answer.pop()?.ok()?;
        let batches = blocking(move || translate::stored(&fetched, start)).await.ok()?.ok()?;
        Some(gaps(start, &batches))
    }
}

/// Returns the offsets from `start` to the end of these batches that are in no batch with committed records.
fn gaps(start: Offset, batches: &[Stored]) -> Vec<OffsetRange> {
    let mut gaps = Vec::new();
    let mut next = start;
    for Stored { header, committed } in batches {
        let gap_end = if committed.is_some() { header.base_offset } else { header.next_offset() };
        if next < gap_end {
            gaps.push(OffsetRange::new(next, gap_end));
        }
        next = header.next_offset();
    }
    gaps
}

/// Returns the offset behind the ranges that follow `offset` without a break.
fn passed(mut offset: Offset, mut ranges: Vec<OffsetRange>) -> Offset {
    ranges.sort_by_key(|range| range.start);
    for range in ranges {
        if range.contains(offset) {
            offset = range.end;
        }
    }
    offset
}
