//! The operator of a group: creates the coordinators, checks the group's offsets, sometimes moves them back, and checks
//! in the end that everything is read.

use highwater_groups::consumer::command::SeekOffsets;
use highwater_groups::consumer::{Answer, Command};
use highwater_metadata::GROUPS_TOPIC;
use highwater_tests::Dice;
use highwater_types::{ErrorCode, Offset, TopicName, TopicPartition};

use super::KnownGroup;
use crate::front::{Request, Response};
use crate::history::{self, Call, Kind, named};
use crate::workload::{Busy, Clients, Leaders, pause};

/// The number of coordinators. The product has more, which would only slow the simulation down.
const COORDINATORS: u32 = 2;

pub(super) async fn run(clients: Clients, group: KnownGroup, _busy: Busy) {
    let mut dice = clients.dice();
    make_coordinators(&clients, &mut dice).await;
    let mut leaders = Leaders::new(&clients);
    while !clients.is_draining.get() {
        pause(&mut dice, 300..=1_500).await;
        let topics = clients.topics.borrow().clone();
        let partitions = topics.iter().flat_map(|topic| (0..topic.partitions).map(|number| topic.partition(number)));
        let partitions: Vec<TopicPartition> = partitions.collect();
        let Some(offsets) = group.fetch(&mut leaders, &partitions, true).await else { continue };
        if dice.percent(15) && !clients.is_ending.get() {
            set_back(&group, &mut leaders, &mut dice, &offsets).await;
        }
    }
    drain(&clients, &group, &mut leaders, &mut dice).await;
    group.is_over.set(true);
}

/// Creates the topic of the coordinators, as the first use of a group does.
async fn make_coordinators(clients: &Clients, dice: &mut Dice) {
    let name = TopicName::new(GROUPS_TOPIC).unwrap();
    let create = Request::Create { topic: name.clone(), partitions: COORDINATORS, replicas: 0 };
    match clients.insist(clients.number(), dice, create).await {
        Response::Topic { id } => clients.history.created(&name, id),
        Response::Refused { code: ErrorCode::TopicExists, .. } => {}
        other => clients.history.object("topics_can_be_made", format!("creating {name}: {other:?}")),
    }
}

/// Moves one partition back, although the group has members.
async fn set_back(
    group: &KnownGroup,
    leaders: &mut Leaders,
    dice: &mut Dice,
    offsets: &[(TopicPartition, Option<u64>)],
) {
    let committed: Vec<_> = offsets.iter().filter_map(|(at, offset)| Some((*at, (*offset)?))).collect();
    if committed.is_empty() {
        return;
    }
    let (partition, committed) = *dice.pick(&committed);
    let to = dice.between(0..=committed);
    let call = Call::Commit { group: group.number, by: None, offsets: vec![(named(partition), to)] };
    let op = leaders.clients.history.invoke(call);
    let offsets = vec![(partition, Offset::new(to).unwrap())];
    let seek = SeekOffsets { group: group.id.clone(), offsets, is_forced: true };
    let reply = group.ask(leaders, Command::SeekOffsets(seek), false).await;
    let is_accepted = |answer: &Answer| matches!(answer, Answer::Seek(Ok(())));
    leaders.clients.history.replied(op, &reply, |answer| is_accepted(answer).then_some(history::Answer::Plain));
}

/// Waits until the group's offsets are at the ends of all partitions.
async fn drain(clients: &Clients, group: &KnownGroup, leaders: &mut Leaders, dice: &mut Dice) {
    let client = clients.number();
    loop {
        let mut ends = Vec::new();
        let topics = clients.topics.borrow().clone();
        for topic in &topics {
            for number in 0..topic.partitions {
                let request = Request::End { topic: topic.name.clone(), partition: number };
                let Response::End(end) = clients.insist(client, dice, request).await else { continue };
                ends.push((topic.partition(number), end));
            }
        }
        let partitions: Vec<TopicPartition> = ends.iter().map(|(at, _)| *at).collect();
        if let Some(offsets) = group.fetch(leaders, &partitions, true).await {
            let is_at = |(at, end): &(TopicPartition, u64)| {
                let committed = offsets.iter().find(|(other, _)| other == at).and_then(|(_, offset)| *offset);
                committed.unwrap_or(0) == *end
            };
            if ends.iter().all(is_at) {
                let offsets = offsets.iter().map(|(at, offset)| (named(*at), *offset)).collect();
                return clients.history.note(Kind::Drained { group: group.number, offsets });
            }
        }
        pause(dice, 50..=300).await;
    }
}
