//! The client that creates and deletes topics, and adds partitions.

use std::cell::Cell;
use std::rc::Rc;

use highwater_tests::Dice;
use highwater_types::{ErrorCode, TopicId, TopicName};
use tokio::task::spawn_local;

use super::{Busy, Clients, KnownTopic, pause, producer, reader};
use crate::front::{Request, Response};
use crate::history::{self, Answer, Call, named};
use crate::trace::note;

const TOPICS_MAX: usize = 3;
const PARTITIONS_MAX: u32 = 3;

/// Creates a first topic with its clients, then makes changes now and then. No name is used twice.
pub async fn run(clients: Clients) {
    let _busy = Busy::new(&clients.busy);
    let (client, mut dice) = (clients.number(), clients.dice());
    let mut names = 0;
    while !clients.is_ending.get() {
        let live: Vec<KnownTopic> = clients.topics.borrow().clone();
        if live.is_empty() || (live.len() < TOPICS_MAX && dice.percent(30)) {
            names += 1;
            let name = TopicName::new(&format!("topic-{names}")).unwrap();
            create(&clients, client, &mut dice, name).await;
        } else {
            let one = dice.pick(&live).clone();
            if live.len() > 1 && dice.percent(20) {
                delete(&clients, client, &mut dice, one).await;
            } else if one.partitions < PARTITIONS_MAX && dice.percent(20) {
                grow(&clients, client, &mut dice, one).await;
            }
        }
        pause(&mut dice, 300..=4_000).await;
    }
}

async fn create(clients: &Clients, client: u32, dice: &mut Dice, name: TopicName) {
    let partitions = u32::try_from(dice.between(1..=2)).unwrap();
    let Some(topic) = create_unused(clients, client, dice, name, partitions).await else { return };
    for number in 0..partitions {
        populate(clients, &topic, number);
    }
    clients.topics.borrow_mut().push(topic);
}

/// Creates a topic without clients.
pub async fn create_unused(
    clients: &Clients,
    client: u32,
    dice: &mut Dice,
    name: TopicName,
    partitions: u32,
) -> Option<KnownTopic> {
    let replicas = u32::try_from(clients.nodes.len().min(3)).unwrap();
    let request = Request::Create { topic: name.clone(), partitions, replicas };
    let id = match clients.insist(client, dice, request).await {
        Response::Topic { id, .. } => id,
        // An earlier attempt has created the topic.
        Response::Refused { code: ErrorCode::TopicExists, .. } => describe(clients, client, dice, &name).await,
        other => {
            clients.history.object("topics_can_be_made", format!("creating {name}: {other:?}"));
            return None;
        }
    };
    let topic = KnownTopic { name, id, partitions, is_going: Rc::new(Cell::new(false)) };
    note!("topic {} has {partitions} partitions: {}", topic.name, named(topic.partition(0)));
    clients.history.created(&topic.name, id);
    Some(topic)
}

async fn describe(clients: &Clients, client: u32, dice: &mut Dice, name: &TopicName) -> TopicId {
    loop {
        // A node with old metadata does not know the topic yet.
        match clients.insist(client, dice, Request::Describe { topic: name.clone() }).await {
            Response::Topic { id, .. } => return id,
            _ => pause(dice, 10..=100).await,
        }
    }
}

async fn delete(clients: &Clients, client: u32, dice: &mut Dice, topic: KnownTopic) {
    topic.is_going.set(true);
    let name = history::topic(&topic.name, topic.id);
    let call = Call::DeleteTopic { name, topic: named(topic.partition(0)).topic };
    let op = clients.history.invoke(call);
    clients.topics.borrow_mut().retain(|other| other.id != topic.id);
    match clients.insist(client, dice, Request::Delete { topic: topic.name.clone() }).await {
        Response::Done | Response::Refused { code: ErrorCode::UnknownTopic, .. } => {
            clients.history.done(op, Answer::Plain);
        }
        other => clients.history.object("topics_can_be_deleted", format!("deleting {}: {other:?}", topic.name)),
    }
}

async fn grow(clients: &Clients, client: u32, dice: &mut Dice, topic: KnownTopic) {
    let wanted = topic.partitions + 1;
    let request = Request::AddPartitions { topic: topic.name.clone(), partitions: wanted };
    match clients.insist(client, dice, request).await {
        Response::Topic { .. } => {
            note!("topic {} has {wanted} partitions", topic.name);
            populate(clients, &topic, topic.partitions);
            let mut topics = clients.topics.borrow_mut();
            if let Some(known) = topics.iter_mut().find(|other| other.id == topic.id) {
                known.partitions = wanted;
            }
        }
        other => clients.history.object("partitions_can_be_added", format!("{}: {other:?}", topic.name)),
    }
}

/// Starts the clients of one partition.
pub fn populate(clients: &Clients, topic: &KnownTopic, number: u32) {
    spawn_local(producer::idempotent(clients.clone(), topic.clone(), number));
    spawn_local(producer::idempotent(clients.clone(), topic.clone(), number));
    spawn_local(producer::plain(clients.clone(), topic.clone(), number));
    spawn_local(reader::follow(clients.clone(), topic.clone(), number));
    spawn_local(reader::ends(clients.clone(), topic.clone(), number));
}
