//! Positions and reads, as both the API and the console need them.

use std::collections::BTreeMap;

use highwater_notation::position::{Position, parse_at};
use highwater_notation::text::list;
use highwater_proto::v1::{self, position};

use crate::client::Client;
use crate::problem::{Problem, Result};

impl Client {
    /// Reads a position as the command line does. A time that is not a number needs no `@`.
    pub fn position(&self, text: &str) -> Result<v1::Position> {
        let parsed = parse_at(&as_argument(text), self.clock().now());
        let at = match parsed.map_err(|error| Problem::invalid(format!("{text:?} is not a valid position: {error}")))? {
            Position::Start => position::At::Start(position::Start {}),
            Position::End => position::At::End(position::End {}),
            Position::Offset(offset) => position::At::Offset(offset.to_wire()),
            Position::Timestamp(time) => position::At::TimestampMs(time.as_ms()),
        };
        Ok(v1::Position { at: Some(at) })
    }

    /// Returns the number of partitions of a topic that the client may read.
    pub fn readable_partitions(&self, topic: &str) -> Result<u32> {
        Ok(self.readable_topic(topic)?.partitions)
    }

    /// Finds the offset of a position in each partition.
    pub async fn offsets(&self, topic: &str, positions: Vec<(u32, v1::Position)>) -> Result<Vec<v1::PartitionOffset>> {
        let positions = positions.into_iter().map(|(partition, at)| v1::PartitionPosition {
            partition,
            position: Some(at),
            shift: 0,
        });
        let request = v1::LookupOffsetsRequest { topic: topic.to_owned(), positions: positions.collect() };
        Ok(self.lookup_offsets(request).await?.offsets)
    }
}

pub const fn at_offset(offset: i64) -> v1::Position {
    v1::Position { at: Some(position::At::Offset(offset)) }
}

/// Returns a request for single records that does not wait.
pub fn request(topic: &str, partition: u32, from: v1::Position, bytes_max: u32) -> v1::ReadRequest {
    let form = v1::Form::Records.into();
    v1::ReadRequest { topic: topic.to_owned(), partition, from: Some(from), form, bytes_max, ..Default::default() }
}

/// Returns a position as the command line takes it.
pub fn as_argument(position: &str) -> String {
    let position = position.trim();
    let is_bare_time = position.contains('-') && !position.starts_with('@') && position.parse::<i64>().is_err();
    format!("{}{position}", if is_bare_time { "@" } else { "" })
}

/// Writes an offset for each partition, such as `0:17,1:4`.
pub fn format_offsets(offsets: impl Iterator<Item = (u32, i64)>) -> String {
    list(offsets.map(|(partition, offset)| format!("{partition}:{offset}")))
}

pub fn parse_offsets(text: &str) -> Option<BTreeMap<u32, i64>> {
    let pairs = text.split(',').map(|pair| pair.split_once(':'));
    pairs.map(|pair| pair.and_then(|(partition, offset)| partition.parse().ok().zip(offset.parse().ok()))).collect()
}
