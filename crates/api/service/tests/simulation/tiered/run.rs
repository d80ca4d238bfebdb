//! A cluster with a bucket and two tiered topics, a producer for each, and the checks at the end.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use highwater_broker::partition::PartitionHandle;
use highwater_tier::Folder;
use highwater_types::{Offset, TopicName};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::check::{self, Ack};
use crate::bucket::{SimBucket, Step};
use crate::host::{Entrance, Host};
use crate::network::Machine;
use crate::power_loss::{partition, produce};
use crate::trace::now;
use crate::transactions::STUCK_MS;
use crate::transactions::clients::{Clients, Place, located};
use crate::world::World;

/// Keeps all its records.
pub const KEPT: Place = ("kept", 0);
/// Keeps a few objects, so that deletions follow the uploads.
const SHORT: Place = ("short", 0);
const PLACES: [Place; 2] = [KEPT, SHORT];
pub const SETTINGS: [(&str, &str); 3] =
    [("remote.storage.enable", "true"), ("local.retention.bytes", "1"), ("segment.ms", "300")];
/// Longer than the interval, and the longest rest after failures.
const IDLE_MS: u64 = 3_500;

pub struct Run<'a> {
    pub world: &'a mut World,
    pub clients: Rc<Clients>,
    pub bucket: SimBucket,
    /// In the order of `PLACES`.
    acks: [Rc<RefCell<Vec<Ack>>>; 2],
    watcher: Option<JoinHandle<()>>,
}

/// Returns whether every replica reads the first record from the bucket.
pub fn has_left_the_disks(clients: &Clients, place: Place) -> bool {
    clients
        .nodes
        .borrow()
        .iter()
        .all(|node| partition(node, place).is_some_and(|replica| replica.is_remote(Offset::ZERO)))
}

pub fn replicas(world: &World, place: Place) -> impl Iterator<Item = PartitionHandle> {
    world.hosts.iter().filter_map(move |host| partition(&host.entrance()?, place))
}

impl<'a> Run<'a> {
    pub fn begin(world: &'a mut World) -> Self {
        let bucket = world.add_bucket();
        assert!(world.form());
        let mut run = Self { world, clients: Rc::default(), bucket, acks: Default::default(), watcher: None };
        for ((place, bytes), acks) in PLACES.into_iter().zip(["-1", "3000"]).zip(run.acks.clone()) {
            let (clients, nodes) = (run.clients.clone(), run.world.hosts.len());
            run.world.local.spawn_local(async move {
                clients
                    .create_topic(place.0, 1, nodes as u32, &[&SETTINGS[..], &[("retention.bytes", bytes)]].concat())
                    .await;
                for number in (0..).take_while(|_| !clients.is_ending.get()) {
                    let offset = clients.ask(nodes, |node| produce(node, place, number)).await;
                    acks.borrow_mut().extend(offset.map(|offset| Ack { offset, number, at: now() }));
                    sleep(Duration::from_millis(40)).await;
                }
            });
        }
        assert!(
            run.clients.within(run.world, STUCK_MS, &|_| has_left_the_disks(&run.clients, KEPT)),
            "{:?}",
            run.world.history.findings()
        );
        let watch = check::watch_manifests(
            run.bucket.clone(),
            PLACES.map(|place| run.folder(place)),
            run.world.history.clone(),
        );
        run.watcher = Some(run.world.local.spawn_local(watch));
        run
    }

    fn folder(&self, place: Place) -> Folder {
        self.bucket.direct().folder(located(&self.clients.nodes.borrow()[0], place).unwrap())
    }

    /// Starts a reader that asks any replica for any acknowledged record.
    pub fn read_at_random(&mut self) {
        let (clients, acks) = (self.clients.clone(), self.acks[0].clone());
        let (history, mut dice) = (self.world.history.clone(), self.world.clients.dice());
        self.world.local.spawn_local(async move {
            while !clients.is_ending.get() {
                let ack = *dice.pick(&acks.borrow());
                if let Some(text) = clients.ask(1, |node| check::objection_to(node, ack)).await {
                    history.object("acked_is_kept", text);
                }
                sleep(dice.millis(10, 100)).await;
            }
        });
    }

    /// Starts a reader at one node for each acknowledged record at these offsets.
    pub fn read_steadily(&mut self, node: Entrance, offsets: Range<Offset>) {
        for ack in self.acks[0].borrow().iter().copied().filter(|ack| offsets.contains(&ack.offset)) {
            let (node, history) = (node.clone(), self.world.history.clone());
            self.world.local.spawn_local(async move {
                while let Ok(objection) = node.runtime.spawn(check::objection_to(node.clone(), ack)).await {
                    objection.into_iter().for_each(|text| history.object("acked_is_kept", text));
                }
            });
        }
    }

    /// Advances until a condition holds; the invariant is violated if it does not in time.
    #[track_caller]
    pub fn until(&mut self, invariant: &'static str, holds: impl Fn(&mut World) -> bool) -> bool {
        let held = self.clients.within(self.world, STUCK_MS, &holds);
        if !held && !self.world.history.is_violated() {
            let (place, keys) = (std::panic::Location::caller(), self.bucket.keys("topics/"));
            self.world.history.object(invariant, format!("the wait at {place} does not end; the bucket has {keys:?}"));
        }
        held
    }

    /// Repeats a call at the nodes until it succeeds.
    #[track_caller]
    pub fn call<F: Future<Output = Option<()>> + Send + 'static>(
        &mut self,
        invariant: &'static str,
        call: impl Fn(Entrance) -> F + 'static,
    ) {
        let clients = self.clients.clone();
        let task = self.world.local.spawn_local(async move {
            while clients.ask(3, &call).await.is_none() {
                sleep(Duration::from_millis(500)).await;
            }
        });
        self.until(invariant, |_| task.is_finished());
    }

    /// Advances until both topics have uploaded a record that is not acknowledged yet.
    pub fn await_upload(&mut self) {
        let ends = self.acks.each_ref().map(|acks| acks.borrow().last().map(|ack| ack.offset.saturating_add(1)));
        for (place, end) in PLACES.into_iter().zip(ends) {
            let is_past = |replica: PartitionHandle| Some(replica.remote_part().offsets.end) > end;
            self.until("uploads_resume", |world| replicas(world, place).any(is_past));
        }
    }

    /// Advances to the millisecond in which a machine reaches a step.
    pub fn await_step(&mut self, step: Step) -> Option<Machine> {
        self.bucket.state().awaited = Some(step);
        let reached = (0..STUCK_MS).find_map(|_| {
            self.clients.within(self.world, 1, &|_| false);
            self.bucket.state().reached_by.take()
        });
        assert!(reached.is_some() || self.world.history.is_violated(), "no leader reaches {step:?}");
        reached
    }

    /// Returns the longest time for which a producer had no acknowledgement.
    pub fn longest_pause_ms(&self) -> u64 {
        let longest = |acks: &Rc<RefCell<Vec<Ack>>>| {
            let times: Vec<u64> = acks.borrow().iter().map(|ack| ack.at).chain([now()]).collect();
            times.windows(2).map(|pair| pair[1] - pair[0]).max()
        };
        self.acks.iter().filter_map(longest).max().unwrap()
    }

    /// Compares the replicas and the bucket with what was acknowledged, and then deletes all records.
    pub fn finish(&mut self) {
        self.await_upload();
        self.clients.is_ending.set(true);
        let bucket = self.bucket.clone();
        let is_idle = |_: &mut World| {
            let state = bucket.state();
            state.late.is_empty() && now() > state.used_at + IDLE_MS
        };
        if !(self.until("idle_is_free", is_idle) && self.until("it_heals", World::have_caught_up)) {
            return;
        }
        for (place, acks) in PLACES.into_iter().zip(self.acks.clone()) {
            let nodes = self.world.hosts.iter().filter_map(Host::entrance).collect();
            let compared =
                self.world.local.spawn_local(check::compare(nodes, self.folder(place), place, acks.borrow().clone()));
            self.until("it_heals", |_| compared.is_finished());
            if let Some(Ok(Err((invariant, text)))) = compared.now_or_never() {
                self.world.history.object(invariant, format!("{}: {text}", place.0));
            }
            self.call("it_heals", move |node| async move {
                let replica = partition(&node, place)?;
                replica.delete_below(replica.watermarks().committed).await.ok().map(drop)
            });
        }
        // A manifest of each partition stays.
        self.until("nothing_is_left_behind", |_| bucket.keys("topics/").len() == PLACES.len());
    }

    pub fn delete_topics(mut self) {
        self.watcher.iter().for_each(JoinHandle::abort);
        for (name, _) in PLACES {
            self.call("it_heals", move |node| async move {
                node.controller.delete_topic(TopicName::new(name).unwrap()).await.ok().map(drop)
            });
        }
        let bucket = self.bucket.clone();
        self.until("nothing_is_left_behind", |_| bucket.keys("topics/").is_empty());
    }
}
