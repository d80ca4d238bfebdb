//! `DescribeProducers`: lists the idempotent producers that partitions remember.

use std::collections::HashSet;

use highwater_service::KnownProducer;
use highwater_types::{Offset, ProducerEpoch};

use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::wire::{Malformed, Reader, Writer};

/// The maximum number of producers in an answer: a partition remembers thousands, and a request may name thousands of
/// partitions.
const PRODUCERS_MAX: usize = 65_536;

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let topics = call.body.array(Reader::topic_partitions)?;
    call.body.tags()?;
    let mut answer = Answer::default();
    let mut results = Vec::with_capacity(topics.len());
    for (topic, partitions) in topics {
        let mut of_topic = Vec::with_capacity(partitions.len());
        for partition in partitions {
            of_topic.push((partition, answer.find(&topic, partition, context).await));
        }
        results.push((topic, of_topic));
    }
    let mut body = call.writer();
    body.i32(0);
    body.topics(results, |body, (partition, found)| {
        body.i32(partition);
        body.i16(code_of(&found));
        body.nullable_text(message_of(&found));
        body.structs(found.unwrap_or_default(), write);
    });
    body.tags();
    Ok(body)
}

/// The content of the answer so far.
#[derive(Default)]
struct Answer {
    partitions: HashSet<(String, i32)>,
    producers: usize,
}

impl Answer {
    async fn find(&mut self, topic: &str, partition: i32, context: &Context) -> Result<Vec<KnownProducer>, Refusal> {
        let at = (topic.to_owned(), partition);
        if self.partitions.contains(&at) {
            return Err(Refusal::new(KafkaCode::INVALID_REQUEST, "the partition is named more than once"));
        }
        let producers = context.client.describe_producers(topic, partition).await?;
        self.partitions.insert(at);
        self.producers += producers.len();
        if self.producers > PRODUCERS_MAX {
            let message =
                format!("the response would exceed the limit of {PRODUCERS_MAX} producers; request fewer partitions");
            return Err(Refusal::new(KafkaCode::INVALID_REQUEST, message));
        }
        Ok(producers)
    }
}

fn write(body: &mut Writer, producer: KnownProducer) {
    body.i64(producer.id.get());
    body.i32(ProducerEpoch::get(producer.epoch).into());
    body.i32(producer.last_sequence.get());
    body.i64(producer.last_seen.as_ms());
    // The coordinator's epoch, which markers do not need here.
    body.i32(-1);
    body.i64(producer.open_since.map_or(-1, Offset::to_wire));
}
