//! Applies a topic's timestamp rules to the records that clients send, for every front: keeps plausible timestamps,
//! replaces them if the topic uses the node's time, and rejects implausible ones.

use highwater_api_core::error::{ApiError, BadRecords, Result};
use highwater_api_core::login::Login;
use highwater_broker::partition::decode_batches;
use highwater_metadata::{TimestampRules, TimestampType};
use highwater_types::batch::{ValidBatch, each_record};
use highwater_types::{ErrorCode, Timestamp};

use crate::LogService;

/// A batch whose records have their final timestamps.
pub(crate) struct Timed {
    /// The batch with its final timestamps.
    pub(crate) batch: ValidBatch,
    /// The timestamp that all records got, if the topic uses the node's time.
    pub(crate) stamped_at: Option<Timestamp>,
}

/// Applies the topic's timestamp rules to a batch. Rejects the whole batch if a record is too far in the future or the
/// past; the error names all such records.
pub(crate) async fn timed(batch: ValidBatch, rules: TimestampRules, [now, other]: [Timestamp; 2]) -> Result<Timed> {
    if rules.kind == TimestampType::LogAppendTime {
        return Ok(Timed { batch: batch.stamped(now), stamped_at: Some(now) });
    }
    // The producer's clock may agree with either of the node's times.
    let accepted = *rules.accepted(now.min(other)).start()..=*rules.accepted(now.max(other)).end();
    // The header contains only the latest timestamp; the earliest has to be searched in the records.
    if batch.header().max_timestamp > *accepted.end() || rules.behind_ms_max.is_some() {
        let within = accepted.clone();
        let found = decode_batches(vec![batch.bytes().clone()], move |batches| {
            let records = batches.into_iter().filter_map(|bytes| each_record(bytes).ok()).flatten();
            let times = records.map(|(_, record)| record.ok().map(|record| record.timestamp));
            let outside =
                |(index, time): (u32, Option<Timestamp>)| Some((index, time.filter(|time| !within.contains(time))?));
            let mut bad = (0..).zip(times).filter_map(outside).peekable();
            Some((*bad.peek()?, bad.map(|(index, _)| index).collect::<BadRecords>()))
        });
        if let Some(((index, time), all)) = found.await.map_err(|_| ApiError::shutting_down())? {
            return Err(refusal(index, time, now, time > *accepted.end()).caused_by(all));
        }
    }
    Ok(Timed { batch, stamped_at: None })
}

fn refusal(index: u32, time: Timestamp, now: Timestamp, is_ahead: bool) -> ApiError {
    let (direction, setting) = match is_ahead {
        true => ("ahead of", "message.timestamp.after.max.ms"),
        false => ("behind", "message.timestamp.before.max.ms"),
    };
    let message = format!(
        "record {index} of the batch has timestamp {time}, too far {direction} this node's clock ({now}); send \
         milliseconds since 1970, correct the clocks, or change the topic's {setting}"
    );
    ApiError::new(ErrorCode::InvalidTimestamp, message)
}

/// A timestamp within this distance of the real time is a client's current time, and not a date that it has chosen.
const CURRENT_MS_MAX: u64 = 60_000;

impl LogService {
    /// Moves a client's current timestamps to the node's time. Delays and times to live count from the timestamp, so
    /// they would otherwise be over when the record arrives.
    pub(crate) fn in_node_time(&self, batch: ValidBatch) -> ValidBatch {
        let lead_ms = self.clock.lead_ms();
        // The node's own copies, such as the dead letters of SQS, keep the timestamps of their originals.
        if lead_ms == 0 || matches!(self.login(), Login::Node) {
            return batch;
        }
        let newest = batch.header().max_timestamp;
        if newest.as_ms().abs_diff(self.clock.real().now.as_ms()) > CURRENT_MS_MAX {
            return batch;
        }
        // After a small advance, the batch may be in the node's time already, and must not move into the future.
        batch.later_by(lead_ms.min(self.clock.now().ms_since(newest)))
    }
}

#[cfg(test)]
mod tests {
    use highwater_metadata::{Setting, TopicSettings};
    use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS};

    use super::*;

    const NOW_MS: i64 = 1_800_000_000_000;
    const HOUR_MS: i64 = 3_600_000;

    /// Returns the error and the indexes of the rejected records, for records that are `ahead_ms` in the future.
    async fn refused(
        settings: &TopicSettings,
        compression: Compression,
        ahead_ms: &[i64],
    ) -> Option<(ErrorCode, Vec<u32>)> {
        let mut builder = BatchBuilder::new(compression);
        for ahead_ms in ahead_ms {
            builder.append(Timestamp::from_ms(NOW_MS + ahead_ms), None, Some(b"v"), NO_HEADERS).unwrap();
        }
        let batch = ValidBatch::check(builder.finish().unwrap().to_vec().into(), 1 << 20).unwrap();
        let timed = timed(batch, settings.timestamps(), [Timestamp::from_ms(NOW_MS); 2]).await;
        timed.err().map(|error| (error.code, error.bad_records().to_vec()))
    }

    #[tokio::test]
    async fn records_from_the_future_are_refused_and_named() {
        let mut settings = TopicSettings::default();
        for compression in [Compression::None, Compression::Zstd] {
            assert_eq!(refused(&settings, compression, &[0, HOUR_MS, -9 * NOW_MS / 10]).await, None);
            let second = refused(&settings, compression, &[0, HOUR_MS + 1, 2 * HOUR_MS]).await;
            assert_eq!(second, Some((ErrorCode::InvalidTimestamp, vec![1, 2])));
        }
        settings.set(Setting::MessageTimestampAfterMaxMs, Setting::MessageTimestampAfterMaxMs.parse("-1").unwrap());
        assert_eq!(refused(&settings, Compression::None, &[NOW_MS * 1_000]).await, None);
    }

    #[tokio::test]
    async fn records_of_long_ago_are_refused_only_where_the_topic_says_so() {
        let mut settings = TopicSettings::default();
        settings.set(Setting::MessageTimestampBeforeMaxMs, Setting::MessageTimestampBeforeMaxMs.parse("1d").unwrap());
        assert_eq!(refused(&settings, Compression::None, &[0, -24 * HOUR_MS]).await, None);
        let old = refused(&settings, Compression::Gzip, &[0, 5, -24 * HOUR_MS - 1]).await;
        assert_eq!(old, Some((ErrorCode::InvalidTimestamp, vec![2])));
    }

    #[tokio::test]
    async fn a_topic_of_the_nodes_times_takes_any() {
        let mut settings = TopicSettings::default();
        settings.set(Setting::MessageTimestampType, Setting::MessageTimestampType.parse("LogAppendTime").unwrap());
        assert_eq!(refused(&settings, Compression::None, &[NOW_MS]).await, None);
    }
}
