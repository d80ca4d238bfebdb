//! Compact encodings of lists. Consecutive partitions of a topic share its id, and their offsets are stored in columns,
//! so a commit of many partitions is a few packed arrays.

use highwater_types::wire::{DecodeError, Field, Fields, malformed};
use highwater_types::{LeaderEpoch, Offset, PartitionId, Timestamp, TopicId, TopicPartition, message};

use super::offsets::CommittedOffset;

type Offsets = Vec<(TopicPartition, CommittedOffset)>;

/// The offsets of one topic in columns of equal length. Texts and expiries, which few offsets have, refer to an offset
/// by its place in the columns.
struct TopicOffsets {
    topic: TopicId,
    partitions: Vec<PartitionId>,
    offsets: Vec<Offset>,
    /// -1 when unknown, and -2 for an offset that a mirror has committed.
    leader_epochs: Vec<LeaderEpoch>,
    /// Empty when all offsets of the record have the same time.
    committed_at: Vec<Timestamp>,
    texts: Vec<(u32, String)>,
    expiries: Vec<(u32, Timestamp)>,
}

message! {
    TopicOffsets {
        topic = 1, partitions = 2, offsets = 3, leader_epochs = 4, committed_at = 5, texts = 6, expiries = 7,
    }
}

impl TopicOffsets {
    fn new(topic: TopicId, offsets: &[(TopicPartition, CommittedOffset)], has_times: bool) -> Self {
        let committed = || offsets.iter().map(|(_, committed)| committed);
        // A place fits: the partitions of a topic are counted in 32 bits.
        let places = || (0_u32..).zip(committed());
        let unknown = LeaderEpoch::new(-1);
        Self {
            topic,
            partitions: offsets.iter().map(|(at, _)| at.partition).collect(),
            offsets: committed().map(|committed| committed.offset).collect(),
            leader_epochs: committed().map(|committed| committed.leader_epoch.unwrap_or(unknown)).collect(),
            committed_at: committed().filter(|_| has_times).map(|committed| committed.committed_at).collect(),
            texts: places()
                .filter(|(_, committed)| !committed.metadata.is_empty())
                .map(|(place, committed)| (place, committed.metadata.clone()))
                .collect(),
            expiries: places().filter_map(|(place, committed)| Some((place, committed.expires_at?))).collect(),
        }
    }

    fn append_to(self, found: &mut Offsets, time_of_all: Option<Timestamp>) -> Result<(), DecodeError> {
        let (count, first) = (self.partitions.len(), found.len());
        let times = time_of_all.map_or(self.committed_at, |time| vec![time; count]);
        if [self.offsets.len(), self.leader_epochs.len(), times.len()] != [count; 3] {
            return Err(malformed("the columns of a topic's offsets differ in length"));
        }
        let columns = self.partitions.into_iter().zip(self.offsets).zip(self.leader_epochs).zip(times);
        found.extend(columns.map(|(((partition, offset), leader_epoch), committed_at)| {
            let leader_epoch = CommittedOffset::stored_epoch(leader_epoch.get());
            let committed = CommittedOffset { offset, leader_epoch, committed_at, ..CommittedOffset::default() };
            (TopicPartition { topic: self.topic, partition }, committed)
        }));
        let of_topic = found.get_mut(first..).unwrap_or_default();
        for (place, text) in self.texts {
            at_place(of_topic, place)?.metadata = text;
        }
        for (place, expires_at) in self.expiries {
            at_place(of_topic, place)?.expires_at = Some(expires_at);
        }
        Ok(())
    }
}

fn at_place(
    of_topic: &mut [(TopicPartition, CommittedOffset)],
    place: u32,
) -> Result<&mut CommittedOffset, DecodeError> {
    let found = usize::try_from(place).ok().and_then(|place| of_topic.get_mut(place));
    found.map(|(_, committed)| committed).ok_or_else(|| malformed("a text or an expiry refers to a missing offset"))
}

fn write_offsets(offsets: &[(TopicPartition, CommittedOffset)], has_times: bool, number: u32, out: &mut Vec<u8>) {
    for run in offsets.chunk_by(|(a, _), (b, _)| a.topic == b.topic) {
        if let Some((first, _)) = run.first() {
            vec![TopicOffsets::new(first.topic, run, has_times)].write(number, out);
        }
    }
}

fn read_offsets(fields: &Fields<'_>, number: u32, time_of_all: Option<Timestamp>) -> Result<Offsets, DecodeError> {
    let (columns, mut found) = (Vec::<TopicOffsets>::read(fields, number)?, Vec::new());
    columns.into_iter().try_for_each(|columns| columns.append_to(&mut found, time_of_all))?;
    Ok(found)
}

/// The offsets of a record, whose field 2 is the time of all of them.
pub(super) mod offsets_of_record {
    use super::{DecodeError, Field, Fields, Offsets, read_offsets, write_offsets};

    pub(in crate::consumer) fn write(offsets: &Offsets, number: u32, out: &mut Vec<u8>) {
        write_offsets(offsets, false, number, out);
    }

    pub(in crate::consumer) fn read(fields: &Fields<'_>, number: u32) -> Result<Offsets, DecodeError> {
        read_offsets(fields, number, Some(Field::read(fields, 2)?))
    }
}

/// Offsets that each have a time of their own.
pub(super) mod timed_offsets {
    use super::{DecodeError, Fields, Offsets, read_offsets, write_offsets};

    pub(in crate::consumer) fn write(offsets: &Offsets, number: u32, out: &mut Vec<u8>) {
        write_offsets(offsets, true, number, out);
    }

    pub(in crate::consumer) fn read(fields: &Fields<'_>, number: u32) -> Result<Offsets, DecodeError> {
        read_offsets(fields, number, None)
    }
}

/// Partitions, with the id of a topic once for all its consecutive partitions.
pub(super) mod by_topic {
    use super::{DecodeError, Field, Fields, PartitionId, TopicId, TopicPartition};

    pub(in crate::consumer) fn write(partitions: &[TopicPartition], number: u32, out: &mut Vec<u8>) {
        for run in partitions.chunk_by(|a, b| a.topic == b.topic) {
            let numbers: Vec<PartitionId> = run.iter().map(|at| at.partition).collect();
            let topic = run.first().map(|first| (first.topic, numbers));
            topic.write(number, out);
        }
    }

    pub(in crate::consumer) fn read(fields: &Fields<'_>, number: u32) -> Result<Vec<TopicPartition>, DecodeError> {
        let topics: Vec<(TopicId, Vec<PartitionId>)> = Field::read(fields, number)?;
        let partitions = topics.into_iter().flat_map(|(topic, partitions)| {
            partitions.into_iter().map(move |partition| TopicPartition { topic, partition })
        });
        Ok(partitions.collect())
    }
}

/// The ids of topics without anything between them; a missing field means that they are unknown.
pub(super) mod topic_ids {
    use bytes::Bytes;
    use highwater_types::wire::{Raw, Value};

    use super::{DecodeError, Field, Fields, TopicId};

    pub(in crate::consumer) fn write(topics: &Option<Vec<TopicId>>, number: u32, out: &mut Vec<u8>) {
        let ids = topics.as_ref().map(|topics| topics.iter().flat_map(|topic| topic.to_bytes()).collect::<Bytes>());
        ids.write(number, out);
    }

    pub(in crate::consumer) fn read(fields: &Fields<'_>, number: u32) -> Result<Option<Vec<TopicId>>, DecodeError> {
        let ids: Option<Bytes> = Field::read(fields, number)?;
        ids.map(|ids| ids.chunks(16).map(|id| Value::decode(Raw::Bytes(id))).collect()).transpose()
    }
}
