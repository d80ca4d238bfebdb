//! The producers of a partition: idempotent with several batches in flight, or plain without retries.

use bytes::Bytes;
use futures_util::future::join_all;
use highwater_tests::Dice;
use highwater_types::batch::{BatchBuilder, Compression, ProducerStamp};
use highwater_types::{ErrorCode, ProducerEpoch, ProducerId, Sequence, Timestamp};

use super::{Busy, Clients, KnownTopic, next_guess, pause};
use crate::front::{Request, Response};
use crate::history::{Answer, Call, Fate, OpId, Value, named};
use crate::trace::now;

/// The maximum number of batches in flight: as many as the broker remembers of a producer.
const IN_FLIGHT_MAX: u64 = 5;

/// The delay of delayed messages, in milliseconds.
const DELAY_MS: &[u8] = b"700";

struct Entry {
    op: OpId,
    values: Vec<Value>,
    batch: Bytes,
}

/// Sends until the run ends or the topic is deleted, and retries every batch until it is stored.
pub async fn idempotent(clients: Clients, topic: KnownTopic, number: u32) {
    let _busy = Busy::new(&clients.busy);
    let (client, mut dice, partition) = (clients.number(), clients.dice(), named(topic.partition(number)));
    let Response::Producer { id, epoch } = clients.insist(client, &mut dice, Request::ProducerId).await else {
        return clients.history.object("producer_ids", format!("producer {client} was refused an id for good"));
    };
    let mut sequence = Sequence::new(0);
    let mut to = *dice.pick(&clients.nodes);
    while !clients.is_ending.get() && !topic.is_going.get() {
        let mut window = Vec::new();
        for _ in 0..dice.between(1..=IN_FLIGHT_MAX) {
            let values: Vec<Value> = (0..dice.between(1..=3)).map(|_| clients.value(Some(client))).collect();
            let stamp =
                ProducerStamp { id: ProducerId::new(id), epoch: ProducerEpoch::new(epoch), first_sequence: sequence };
            sequence = sequence.wrapping_add(u32::try_from(values.len()).unwrap());
            let batch = batch(&values, Some(stamp), &mut dice);
            let op = clients.history.invoke(Call::Produce { partition, values: values.clone() });
            window.push(Entry { op, values, batch });
        }
        while !window.is_empty() {
            let calls = window.iter().map(|entry| {
                let (topic, batch) = (topic.name.clone(), entry.batch.clone());
                clients.network.call(client, to, Request::Produce { topic, partition: number, batch })
            });
            let answers = join_all(calls.collect::<Vec<_>>()).await;
            let mut left = Vec::new();
            let mut refusal = None;
            for (entry, answer) in window.into_iter().zip(answers) {
                if let Some(Response::Stored { base }) = answer {
                    clients.history.stored(entry.op, base, entry.values.len());
                    continue;
                }
                if left.is_empty() {
                    if let Some(words) = is_lost(answer.as_ref()) {
                        // All earlier batches are stored, so this one is either next or already stored.
                        let words = format!("{partition}: producer {client}, values {:?}: {words}", entry.values);
                        return clients.history.object("producers_are_not_forgotten", words);
                    }
                    refusal = answer;
                }
                left.push(entry);
            }
            window = left;
            if topic.is_going.get() {
                return;
            }
            if !window.is_empty() {
                to = next_guess(refusal.as_ref(), &clients.nodes, &mut dice);
                pause(&mut dice, 5..=100).await;
            }
        }
        pause(&mut dice, 1..=400).await;
    }
}

/// Returns the error if the server no longer knows what this producer has stored.
fn is_lost(answer: Option<&Response>) -> Option<String> {
    use ErrorCode::{DuplicateSequence, OutOfOrderSequence, ProducerFenced, UnknownProducer};
    match answer {
        Some(Response::Refused {
            code: code @ (UnknownProducer | OutOfOrderSequence | ProducerFenced | DuplicateSequence),
            words,
            ..
        }) => Some(format!("{code}: {words}")),
        _ => None,
    }
}

/// Sends each batch once.
pub async fn plain(clients: Clients, topic: KnownTopic, number: u32) {
    let _busy = Busy::new(&clients.busy);
    let (client, mut dice, partition) = (clients.number(), clients.dice(), named(topic.partition(number)));
    let mut to = *dice.pick(&clients.nodes);
    while !clients.is_ending.get() && !topic.is_going.get() {
        let values = vec![clients.value(None)];
        let batch = batch(&values, None, &mut dice);
        let op = clients.history.invoke(Call::Produce { partition, values });
        let request = Request::Produce { topic: topic.name.clone(), partition: number, batch };
        let answer = clients.network.call(client, to, request).await;
        let fate = match &answer {
            Some(Response::Stored { base }) => Fate::At(*base),
            Some(Response::Refused { code, .. }) => Fate::of_error(Some(*code)),
            _ => Fate::Unknown,
        };
        clients.history.done(op, Answer::Produced { fates: vec![fate] });
        if !matches!(fate, Fate::At(_)) {
            to = next_guess(answer.as_ref(), &clients.nodes, &mut dice);
        }
        pause(&mut dice, 10..=200).await;
    }
}

pub fn batch(values: &[Value], stamp: Option<ProducerStamp>, dice: &mut Dice) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    if let Some(stamp) = stamp {
        builder.set_producer(stamp);
    }
    let time = Timestamp::from_ms(1_700_000_000_000 + i64::try_from(now()).unwrap());
    for value in values {
        let padding = if dice.percent(5) { dice.between(2_000..=9_000) } else { dice.between(0..=200) };
        let bytes = value.bytes(8 + usize::try_from(padding).unwrap());
        let key = value.key().map(u64::to_be_bytes);
        // Most messages have no tenant, so that the others are scanned ahead of them.
        let tenant = [b"a", b"b"].get(bytes.len() % 5).map(|name| ("tenant", Some(name.as_slice())));
        let delay = value.is_delayed().then_some(("delay", Some(DELAY_MS)));
        let headers: &Vec<_> = &tenant.into_iter().chain(delay).collect();
        builder.append(time, key.as_ref().map(<[u8; 8]>::as_slice), Some(&bytes), headers).unwrap();
    }
    builder.finish().unwrap()
}
