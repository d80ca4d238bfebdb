//! Schedules in which a client of a FIFO queue repeats a request whose answer it has not got.

use std::time::Duration;

use highwater_proto::v1;
use highwater_service::ApiError;
use highwater_service::queues::AckToken;
use highwater_service::sqs::{NewRecord, SqsQueue};
use highwater_storage::disk::sim::CrashMode;
use highwater_types::TopicName;

use super::clocks::{at_leader, run_prepared};
use crate::world::World;

const QUEUE: &str = "jobs.fifo";

fn run(schedule: impl Fn(&mut World) -> Option<()>) {
    run_prepared(prepare, schedule);
}

fn prepare(world: &mut World) -> Option<()> {
    world.form().then_some(())?;
    world.create(&TopicName::new(QUEUE).unwrap(), 3)?;
    at_leader(world, "the queue is created", |node| async move {
        let new = || SqsQueue { is_fifo: true, ..SqsQueue::new(QUEUE.parse().unwrap(), node.client.clock().now()) };
        node.client.sqs().create::<ApiError>(QUEUE, &|existing| Ok(existing.is_none().then(new))).await.ok()
    })
}

/// Sends the same message at each call, and returns its offset.
fn send(world: &mut World) -> Option<u64> {
    at_leader(world, "the message is sent", |node| async move {
        let record = v1::Record { key: Some("group".into()), value: Some("job".into()), ..Default::default() };
        let new = NewRecord { record, key: Some((String::new(), "id".to_owned())) };
        node.client.sqs().send(QUEUE, vec![new]).await.ok()?.pop().map(|position| position.offset)
    })
}

fn receive(world: &mut World, id: &'static str) -> Option<Vec<AckToken>> {
    at_leader(world, "a receive is answered", |node| async move {
        let (_, mut worker) = node.client.sqs().worker("receive_message", QUEUE).ok()?;
        (worker.terms.lease_ms, worker.repeat_id) = (Some(600_000), Some(id.to_owned()));
        let received = worker.receive(10, Duration::from_secs(1)).await.ok()?;
        Some(received.messages.iter().map(|message| message.token).collect())
    })
}

#[test]
fn a_repeated_receive_gets_its_message_from_the_same_leader_and_from_the_next() {
    run(|world| {
        let offset = send(world)?;
        let first = receive(world, "a")?;
        assert_eq!((first.len(), receive(world, "b")?), (1, Vec::new()));
        assert_eq!(receive(world, "a")?, first);
        let leader = world.leader()?;
        world.crash(leader, CrashMode::LosePending);
        let next = receive(world, "a")?;
        assert_eq!(next.iter().map(|token| token.offset.get()).collect::<Vec<_>>(), [offset]);
        assert_eq!(receive(world, "a")?, next);
        Some(())
    });
}

#[test]
fn a_deposed_leader_does_not_repeat_a_message_that_its_successor_has_deleted() {
    run(|world| {
        send(world)?;
        let (frozen, tokens) = (world.leader()?, receive(world, "a")?);
        let now = world.now;
        world.host(frozen).hold(now);
        world.until("another node leads", |world| world.leader().is_some_and(|it| it != frozen)).then_some(())?;
        at_leader(world, "the message is deleted", |node| {
            let tokens = tokens.iter().map(|token| (highwater_types::PartitionId::new(0), *token)).collect();
            async move { node.client.sqs().worker("delete_message", QUEUE).ok()?.1.remove(tokens).await.ok() }
        })?;
        let now = world.now;
        world.host(frozen).release(now);
        let repeated = world.begin_call(frozen, |node| async move {
            let (_, mut worker) = node.client.sqs().worker("receive_message", QUEUE).ok()?;
            (worker.terms.lease_ms, worker.repeat_id) = (Some(600_000), Some("a".to_owned()));
            Some(worker.receive(10, Duration::ZERO).await.ok()?.messages.len())
        })?;
        assert_eq!(world.end_call(repeated).flatten().unwrap_or(0), 0);
        Some(())
    });
}

#[test]
fn the_next_leader_has_forgotten_the_ids_from_before_a_purge_and_only_those() {
    run(|world| {
        let first = send(world)?;
        at_leader(world, "the queue is purged", |node| async move { node.client.sqs().purge(QUEUE).await.ok() })?;
        let second = send(world)?;
        let leader = world.leader()?;
        world.crash(leader, CrashMode::LosePending);
        assert!(second > first);
        assert_eq!(send(world)?, second);
        Some(())
    });
}
