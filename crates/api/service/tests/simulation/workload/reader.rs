//! Readers: one reads a partition record by record, one requests its end.

use highwater_types::ErrorCode;

use super::{Clients, KnownTopic, next_guess, pause};
use crate::front::{Request, Response};
use crate::history::{Answer, Call, Kind, named};

/// Reads from its position on, and sometimes again from the start.
pub async fn follow(clients: Clients, topic: KnownTopic, number: u32) {
    let (reader, mut dice, partition) = (clients.number(), clients.dice(), named(topic.partition(number)));
    let mut to = *dice.pick(&clients.nodes);
    let mut from = 0;
    clients.history.note(Kind::Assigned { reader, partition, from });
    while !topic.is_going.get() {
        let request = Request::Read { topic: topic.name.clone(), partition: number, from };
        match clients.network.call(reader, to, request).await {
            Some(Response::Records(read)) => {
                let next = read.next;
                clients.polled(reader, partition, from, read);
                from = next;
            }
            Some(Response::Refused { code: ErrorCode::OffsetOutOfRange, words, .. }) if !topic.is_going.get() => {
                let words = format!("{partition}: a reader that had read up to {from} got the error: {words}");
                clients.history.object("readers_are_not_sent_away", words);
            }
            other => to = next_guess(other.as_ref(), &clients.nodes, &mut dice),
        }
        if dice.percent(2) {
            from = 0;
            clients.history.note(Kind::Assigned { reader, partition, from });
        }
        pause(&mut dice, 10..=150).await;
    }
}

/// Requests the end of the partition.
pub async fn ends(clients: Clients, topic: KnownTopic, number: u32) {
    let (client, mut dice, partition) = (clients.number(), clients.dice(), named(topic.partition(number)));
    while !topic.is_going.get() {
        // Any node, because the interesting one is a former leader that does not know about its successor.
        let to = *dice.pick(&clients.nodes);
        let op = clients.history.invoke(Call::EndOffset { partition });
        let request = Request::End { topic: topic.name.clone(), partition: number };
        if let Some(Response::End(end)) = clients.network.call(client, to, request).await {
            clients.history.done(op, Answer::Bounds { log_start: 0, end });
        }
        pause(&mut dice, 5..=100).await;
    }
}
