//! Nodes join, fail for good, return late and are decommissioned, in a random order and under load. Nobody orders a balance
//! or a repair. Most partitions sleep meanwhile, and are written to only at the end.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use highwater_metadata::{Command, MetadataImage, NodeState, Standing};
use highwater_storage::disk::sim::CrashMode;
use highwater_tests::Dice;
use highwater_types::{NodeId, TopicName};

use crate::host;
use crate::network::Machine;
use crate::trace::note;
use crate::workload::{KnownTopic, admin};
use crate::world::World;

pub const MACHINES: usize = 7;
const CHANGES: usize = 5;
const IDLE_PARTITIONS: u32 = 6;
/// Longer than a partition needs to fall asleep.
const IDLE_MS: u64 = 7_000;

struct Run<'a> {
    world: &'a mut World,
    dice: Dice,
    /// The machines whose nodes run and stay in the cluster.
    live: Vec<Machine>,
    started: usize,
}

pub fn random(world: &mut World) {
    world.first_voters = 3;
    let dice = world.clients.dice();
    Run { world, dice, live: vec![1, 2, 3], started: 3 }.live();
}

fn node(machine: Machine) -> NodeId {
    NodeId::new(machine as u64)
}

impl Run<'_> {
    fn live(&mut self) -> Option<()> {
        self.world.form().then_some(())?;
        let idle = self.create_idle_topic()?;
        self.world.local.spawn_local(admin::run(self.world.clients.clone()));
        self.world.steps(IDLE_MS);
        for _ in 0..CHANGES {
            self.change()?;
        }
        self.until("the cluster has balanced and repaired itself", Self::is_settled)?;
        let clients = self.world.clients.clone();
        self.world.local.spawn_local(async move {
            (0..IDLE_PARTITIONS).for_each(|number| admin::populate(&clients, &idle, number));
        });
        self.world.steps(1_000);
        self.world.clients.is_ending.set(true);
        self.world.until("every producer gets its answers", |world| world.clients.busy.get() == 0).then_some(())?;
        self.world.finish();
        Some(())
    }

    fn create_idle_topic(&mut self) -> Option<KnownTopic> {
        let created = Rc::new(RefCell::new(None));
        let place = Rc::clone(&created);
        let clients = self.world.clients.clone();
        self.world.local.spawn_local(async move {
            let name = TopicName::new("idle").unwrap();
            let mut dice = clients.dice();
            place.replace(admin::create_unused(&clients, clients.number(), &mut dice, name, IDLE_PARTITIONS).await);
        });
        self.world.until("the idle topic is created", |_| created.borrow().is_some());
        created.take()
    }

    fn change(&mut self) -> Option<()> {
        if self.live.len() == 3 || self.started < MACHINES && self.dice.percent(35) {
            return self.join();
        }
        let machine = *self.dice.pick(&self.live);
        self.live.retain(|other| *other != machine);
        if self.dice.percent(40) {
            return self.decommission(machine);
        }
        self.lose(machine)?;
        if self.dice.percent(40) {
            self.start(machine)?;
        }
        Some(())
    }

    /// The next change may meet the balance that follows.
    fn join(&mut self) -> Option<()> {
        self.started += 1;
        self.start(self.started)?;
        self.world.steps(self.dice.between(0..=5_000));
        Some(())
    }

    fn start(&mut self, machine: Machine) -> Option<()> {
        self.world.start(machine);
        self.live.push(machine);
        self.until("the node is active", |_, image| image.member(node(machine)).is_some_and(|it| it.is_ready()))
    }

    /// If the node's vote has not moved too, the cluster loses its majority with the next voter.
    fn lose(&mut self, machine: Machine) -> Option<()> {
        host::find(&mut self.world.hosts, machine).crash(CrashMode::LosePending);
        self.until("the replicas of the lost node are rebuilt", |_, image| {
            image.replica_count(node(machine)) == 0
                && image.member(node(machine)).is_some_and(|member| member.standing == Standing::Lost)
        })?;
        self.world.steps(2_000);
        Some(())
    }

    fn decommission(&mut self, machine: Machine) -> Option<()> {
        note!("machine {machine} is decommissioned");
        host::find(&mut self.world.hosts, machine).is_leaving = true;
        let operator = host::find(&mut self.world.hosts, self.live[0]);
        let controller = operator.entrance()?.controller;
        let command = Command::SetNodeState { node: node(machine), state: NodeState::Decommissioning };
        operator.spawn(async move {
            while controller.submit(command.clone()).await.is_err() {
                tokio::time::sleep(std::time::Duration::from_millis(200)).await;
            }
        });
        self.until("the node has left", |world, image| {
            image.member(node(machine)).is_none() && !world.hosts[machine - 1].is_up()
        })
    }

    /// Returns whether no node waits for its share, and every partition has three replicas on nodes that run.
    fn is_settled(world: &World, image: &MetadataImage) -> bool {
        let runs = |node: &NodeId| world.hosts[node.get() as usize - 1].is_up();
        let mut assignments = image.partitions().map(|(_, _, held)| held);
        !image.is_balancing()
            && image.members().all(|member| member.standing != Standing::New)
            && assignments.all(|held| !held.is_moving() && held.replicas.len() == 3 && held.replicas.iter().all(runs))
    }

    /// Waits until the metadata of every live node has a property.
    fn until(&mut self, what: &'static str, holds: impl Fn(&World, &MetadataImage) -> bool) -> Option<()> {
        let all_agree = |world: &mut World| {
            let image = |machine: &Machine| Some(Arc::clone(&world.hosts[machine - 1].router()?.image()));
            self.live.iter().all(|machine| image(machine).is_some_and(|image| holds(world, &image)))
        };
        self.world.until(what, all_agree).then_some(())
    }
}
