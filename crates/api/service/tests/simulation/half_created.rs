//! A node is killed while it creates a topic, and starts again on a disk without a free byte.

use std::rc::Rc;

use highwater_storage::disk::sim::CrashMode;
use highwater_types::TopicName;

use crate::power_loss::produce;
use crate::transactions::clients::Clients;
use crate::world::World;

/// The node serves all the same, and the topic takes records once there is space.
pub fn on_a_full_disk(world: &mut World) {
    assert!(world.form());
    let (mut dice, clients) = (world.clients.dice(), Rc::<Clients>::default());
    clients.within(world, 1_000, &|_| true);
    let creator = clients.clone();
    world.local.spawn_local(async move { creator.create_topic("new", 2, 1, &[]).await });
    let name = TopicName::new("new").unwrap();
    assert!((0..5_000).any(|_| {
        world.steps(1);
        world.hosts[0].partition(&name).is_some()
    }));
    world.steps(dice.between(0..=3));
    world.hosts[0].crash(*dice.pick(&CrashMode::ALL));
    world.start(1);
    for _ in 0..3_000 {
        world.hosts[0].disk.fill();
        clients.within(world, 1, &|_| false);
    }
    if world.hosts[0].entrance().is_none() {
        return world.history.object("nodes_start", "the node does not serve on a full disk".to_owned());
    }
    world.hosts[0].disk.set_capacity(None);
    let producer = clients.clone();
    let stored = world.local.spawn_local(async move {
        for place in [("new", 0), ("new", 1)] {
            while producer.ask(1, |node| produce(node, place, 0)).await.is_none() {}
        }
    });
    world.until("the topic takes records", |_| stored.is_finished());
}
