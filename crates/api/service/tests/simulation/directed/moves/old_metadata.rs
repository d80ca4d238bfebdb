//! Schedules in which a node misses a change of the metadata. It must not act as if nothing had changed.

use highwater_metadata::{AlterTopic, Command};
use highwater_proto::v1;

use super::{Absence, DELETED_KEY, LED_BY_IT, OPERATOR, RETURNING, topic};
use crate::world::World;

/// The age at which the old settings delete a record.
const AGE_MS: u64 = 20_000;

/// The retention of a topic is raised while a replica is away.
pub fn retention_is_raised(world: &mut World) {
    let absence = *world.clients.dice().pick(&[Absence::Down, Absence::CutOff, Absence::Paused]);
    keeps_its_record(world, absence, &[("retention.ms", "20000")], ("retention.ms", "-1"));
}

/// The compaction of a topic is turned off while a replica is away.
pub fn compaction_is_turned_off(world: &mut World) {
    let absence = *world.clients.dice().pick(&[Absence::Down, Absence::CutOff, Absence::Paused]);
    let lags = [("min.compaction.lag.ms", "20000"), ("max.compaction.lag.ms", "20000")];
    keeps_its_record(world, absence, &[lags[0], lags[1], ("cleanup.policy", "compact")], ("cleanup.policy", "delete"));
}

fn keeps_its_record(world: &mut World, absence: Absence, before: &[(&str, &str)], after: (&str, &str)) -> Option<()> {
    let partition = world.create_on(LED_BY_IT, before)?;
    world.write(DELETED_KEY, Some(b"old"))?;
    world.write(DELETED_KEY, Some(b"new"))?;
    // The records must be on its disk.
    world.steps(1_000);
    world.take_away(RETURNING, absence);
    let set = vec![(after.0.to_owned(), after.1.to_owned())];
    let change = AlterTopic { name: topic(), set, unset: Vec::new(), partitions: None };
    world.wait("the setting is changed", |world| {
        let change = change.clone();
        world.on_node(OPERATOR, |node| async move { node.controller.alter_topic(change).await.ok() }).is_some()
    })?;
    world.steps(AGE_MS + 2_000);
    // The node runs for a while before it hears of the change.
    world.cut_off(RETURNING);
    let now = world.now;
    world.host(RETURNING).release(now);
    if !world.host(RETURNING).is_up() {
        world.start(RETURNING);
    }
    world.steps(3_000);
    world.heal();
    world.until_moved(partition, LED_BY_IT)?;
    world.wait("all replicas catch up", World::have_caught_up)?;
    let read = |node| async move { Some(crate::transactions::check::read(node, ("topic", 0)).await.len()) };
    let count = world.on_node(RETURNING, read);
    if count != Some(2) {
        world
            .history
            .object("no_stale_metadata", format!("machine {RETURNING} has {count:?} records after {absence:?}"));
    }
    Some(())
}

/// A node's disk is so full that it applies no metadata, while its links work.
pub fn disk_takes_no_metadata(world: &mut World) {
    if world.create_on(LED_BY_IT, &[]).is_none() {
        return;
    }
    let disk = world.host(RETURNING).disk.clone();
    let stuck = world.host(RETURNING).entrance().unwrap();
    // The node frees its reserve when the disk is full, so the disk is filled again and again.
    for number in 0..300 {
        disk.fill();
        let record = Some(v1::Record { value: Some(vec![7; 15 << 10].into()), ..Default::default() });
        let name = number.to_string();
        let cron = "@yearly".to_owned();
        let request = v1::SetScheduleRequest { topic: topic().to_string(), name, cron, record, ..Default::default() };
        world.on_node(OPERATOR, |node| async move { node.client.set_schedule(request).await.ok() });
    }
    let change = world.begin_call(OPERATOR, |node| async move {
        node.controller.submit(Command::SetAutopilot { is_on: false }).await.unwrap();
        node.controller.until_applied_everywhere().await;
        node.router.image().revision()
    });
    let change = change.unwrap();
    world.until("the change is answered", |_| {
        disk.fill();
        change.is_finished()
    });
    assert!(stuck.router.image().revision() < world.end_call(change).unwrap(), "the disk has taken the change");
    if !stuck.peers.contact().refuses_clients() {
        world.history.object("no_stale_metadata", format!("machine {RETURNING} serves clients by old metadata"));
    }
    disk.set_capacity(None);
    world.until("the node serves clients again", |_| !stuck.peers.contact().refuses_clients());
}
