//! Short-lived topics: created, written, grown, written again, read and deleted, one after another, whatever faults
//! occur.
//!
//! Invariants: in the history, each topic has its own number, so all checks of the permanent topic apply to them, too.
//! A topic is deleted only after all of its records have been read.

use std::time::Duration;

use highwater_client::{NewTopic, Outcome, RequestError, TopicChange};
use tokio::sync::watch;

use super::finish::{reached_end, read_to_end};
use super::thin::partitions_at;
use super::workload::{Setting, fate, send};
use crate::history::{Answer, Call, Kind, OpId, Value};
use crate::wait::Deadline;

/// The first producer and reader numbers for short-lived topics.
const FIRST_CLIENT: u32 = 100_000;
/// The maximum number of topics per maker.
const TOPICS_MAX: u32 = 10_000;
/// The number of partitions after the topic has grown.
const PARTITIONS: u32 = 3;
/// The number of sends before the topic grows, and again afterwards.
const SENDS: u64 = 20;
/// The timeout of a step: longer than any fault, and than several faults in close succession.
const STEP_MAX: Duration = Duration::from_secs(180);
/// The maximum number of further topics after the end of the workload, until one was deleted.
const TRIES_AFTER_THE_END: u32 = 5;

/// Creates and deletes one topic after another until `stopped` is set. On a busy machine, a short run may end before
/// the first topic is deleted; then it continues until one is deleted, within a limit.
pub(super) async fn come_and_go(setting: Setting, maker: u32, stopped: watch::Receiver<bool>) {
    let (mut has_deleted, mut tries_left) = (false, TRIES_AFTER_THE_END);
    for number in maker * TOPICS_MAX.. {
        if *stopped.borrow() {
            if has_deleted || tries_left == 0 {
                return;
            }
            tries_left -= 1;
        }
        let own = Setting { topic: format!("brief-{number}"), partitions: 1, number, ..setting.clone() };
        has_deleted |= live(own).await;
        tokio::time::sleep(50 * setting.pause).await;
    }
}

/// Runs the whole life of a topic. Returns whether it was certainly deleted.
async fn live(mut topic: Setting) -> bool {
    let client = FIRST_CLIENT + topic.number;
    let op = topic.history.invoke(Call::CreateTopic { name: topic.topic.clone() });
    let new = NewTopic::new(&topic.topic).partitions(topic.partitions).replicas(topic.replicas);
    if let Err(error) = topic.client(0).admin().create_topic(new).await {
        failed(&topic, op, &error);
        return false;
    }
    until_known(&topic).await;
    // The creation counts as done only now: a list of topics may be stale until every node knows the topic.
    topic.history.done(op, Answer::Plain);
    write(&topic, client, 0).await;
    grow(&topic, PARTITIONS).await;
    topic.partitions = PARTITIONS;
    until_known(&topic).await;
    write(&topic, client, SENDS).await;
    let deadline = Deadline::after(STEP_MAX);
    while let Err(why) = read_to_end(&topic, client, false).await {
        deadline.retry(format!("{} cannot be read: {why}", topic.topic)).await;
    }
    reached_end(&topic, 0, client, true);
    delete(&topic).await
}

async fn delete(topic: &Setting) -> bool {
    let deadline = Deadline::after(STEP_MAX);
    loop {
        let op = topic.history.invoke(Call::DeleteTopic { name: topic.topic.clone(), topic: topic.number });
        let Err(error) = topic.client(0).admin().delete_topic(&topic.topic).await else {
            topic.history.done(op, Answer::Plain);
            return true;
        };
        failed(topic, op, &error);
        if error.outcome() == Outcome::Unknown {
            return false;
        }
        deadline.retry(format!("{} cannot be deleted: {error}", topic.topic)).await;
    }
}

fn failed(topic: &Setting, op: OpId, error: &RequestError) {
    match error.outcome() {
        Outcome::NotDone => topic.history.failed(op, error),
        Outcome::Unknown => topic.history.unknown(op, error),
    }
}

/// Waits until every node knows all partitions of the topic.
pub(super) async fn until_known(topic: &Setting) {
    let deadline = Deadline::after(STEP_MAX);
    for node in topic.nodes() {
        // A node that leaves meanwhile is not asked for lists of topics any more.
        while topic.nodes().contains(&node) {
            match partitions_at(topic, node).await {
                Ok(partitions) if partitions == topic.partitions as usize => break,
                other => deadline.retry(format!("node {node} does not know {}: {other:?}", topic.topic)).await,
            }
        }
    }
}

async fn grow(topic: &Setting, partitions: u32) {
    let deadline = Deadline::after(STEP_MAX);
    let effect = format!("topic {} has {partitions} partitions", topic.topic);
    loop {
        let admin = topic.client(0).admin();
        let op = topic.history.invoke(Call::Change { effect: effect.clone() });
        let grown = admin.alter_topic(&topic.topic, TopicChange::new().partitions(partitions)).await;
        let Err(error) = grown else { return topic.history.done(op, Answer::Plain) };
        failed(topic, op, &error);
        // The request may have succeeded although its response was lost.
        let described = admin.describe_topic(&topic.topic).await;
        if described.is_ok_and(|described| described.topic.partitions.len() == partitions as usize) {
            return topic.history.note(Kind::EffectSeen { effect });
        }
        deadline.retry(format!("{} does not grow: {error}", topic.topic)).await;
    }
}

async fn write(topic: &Setting, client: u32, first: u64) {
    let producer = topic.client(0).producer().build();
    for number in first..first + SENDS {
        let partition = u32::try_from(number % u64::from(topic.partitions)).unwrap_or(0);
        let values = [Value::new(client, number)];
        let op = topic.history.invoke(Call::Produce { partition: topic.named(partition), values: values.to_vec() });
        let mut fates = Vec::new();
        for delivery in send(topic, &producer, partition, &values).await {
            fates.push(fate(delivery).await);
        }
        topic.history.done(op, Answer::Produced { fates });
    }
}
