//! Runs in which links fail for long while all nodes live, and clients reach every node.
//!
//! Two nodes always reach each other; anything may happen to the links of the third. The clients of `transactions` work
//! meanwhile, and `progress` checks that no client stands still.

mod progress;

use std::rc::Rc;

use highwater_metadata::CreateTopic;
use highwater_proto::v1;
use highwater_service::ApiError;
use highwater_tests::Dice;
use highwater_types::{ErrorCode, TopicName};

use self::progress::{PROBED, Progress};
use crate::host::{self, Entrance};
use crate::network::Machine;
use crate::trace::note;
use crate::transactions::clients::{Clients, located};
use crate::transactions::{Run, STUCK_MS};
use crate::world::World;

/// The pause of each client between its transactions. These runs are long, and are about time instead of load.
const REST_MS: u64 = 700;

/// The links that do not work.
#[derive(Debug, Default)]
struct Shape {
    /// The node outside of the majority.
    odd: Machine,
    /// Pairs of sender and receiver between which no packet travels.
    cuts: Vec<(Machine, Machine)>,
    /// Pairs of which the first cannot open connections to the second.
    blocked: Vec<(Machine, Machine)>,
}

/// Two random shapes, the second of which may follow the first without a healing.
pub fn random(world: &mut World) {
    let mut dice = world.clients.dice();
    live(world, 2, |world| {
        if dice.percent(50) {
            world.heal();
            world.steps(dice.between(0..=3_000));
        }
        random_shape(&mut dice)
    });
}

fn random_shape(dice: &mut Dice) -> Shape {
    let odd = *dice.pick(&[1, 2, 3]);
    let all = links_of(odd);
    let (cut, block) = *dice.pick(&[(100, 0), (40, 0), (0, 60), (20, 40)]);
    let mut some = |percent| all.iter().copied().filter(|_| dice.percent(percent)).collect();
    Shape { odd, cuts: some(cut), blocked: some(block) }
}

/// The leader of a partition loses both links, and keeps its clients' connections.
pub fn isolated_leader(world: &mut World) {
    live(world, 1, |world| {
        let leader = |node: Entrance| node.router.known_leader(located(&node, PROBED)?);
        let odd = world.hosts.iter().find_map(|host| leader(host.entrance()?)).unwrap().get() as Machine;
        Shape { odd, cuts: links_of(odd), ..Shape::default() }
    });
}

/// The link between the two nodes that are not the controller breaks.
pub fn one_broken_link(world: &mut World) {
    live(world, 1, |world| {
        let [odd, other] = others(controller(world));
        Shape { odd, cuts: vec![(odd, other), (other, odd)], ..Shape::default() }
    });
}

/// No node can connect to one that still connects to them, so it gets no metadata.
pub fn node_that_nobody_reaches(world: &mut World) {
    live(world, 1, |world| {
        let [odd, _] = others(controller(world));
        Shape { odd, blocked: others(odd).into_iter().map(|other| (other, odd)).collect(), ..Shape::default() }
    });
}

/// The metadata changes while a node is isolated. The node gets back only a slow link to the other follower.
pub fn return_from_isolation(world: &mut World) {
    if !world.form() {
        return;
    }
    world.steps(1_000);
    let (name, leader) = (TopicName::new("meanwhile").unwrap(), controller(world));
    let [odd, _] = others(leader);
    let [node, leading] = [odd, leader].map(|machine| host::find(&mut world.hosts, machine).entrance().unwrap());
    world.network.state().cuts.extend(links_of(odd));
    world.until("the node refuses clients", |_| node.peers.contact().refuses_clients());
    let topic =
        CreateTopic { name: name.clone(), partitions: 1, replicas: 1, settings: Vec::new(), is_validate_only: false };
    let created = leading.runtime.clone().spawn(async move { leading.controller.create_topic(topic).await });
    world.until("the topic is created", |_| created.is_finished());
    world.network.state().delay_max = 150;
    world.network.state().cuts.retain(|(from, to)| *from == leader || *to == leader);
    world.until("the node serves clients", |_| !node.peers.contact().refuses_clients());
    if let Err(error) = node.router.topic(&name) {
        world.history.object("no_stale_metadata", format!("node {odd} serves clients again, yet: {error}"));
    }
}

/// A topic is created while a node is frozen, which may be the controller. A client's request waits at that node meanwhile.
pub fn return_from_a_freeze(world: &mut World) {
    if !world.form() {
        return;
    }
    for (round, machine) in [1, 2, 3, 1, 2, 3, 1, 2, 3].into_iter().enumerate() {
        world.steps(3_000);
        let name = format!("meanwhile-{round}");
        let frozen = host::find(&mut world.hosts, machine).entrance().unwrap();
        let other = host::find(&mut world.hosts, others(machine)[0]).entrance().unwrap();
        host::find(&mut world.hosts, machine).hold(world.now);
        let request = v1::CreateTopicRequest { name: name.clone(), partitions: 1, replicas: 1, ..Default::default() };
        let knows_it = || other.client.readable_topic(&name).is_ok();
        while !knows_it() {
            let client = other.client.clone();
            let request = request.clone();
            let created = other.runtime.spawn(async move { client.create_topic(request).await });
            assert!(world.until("the creation is answered", |_| created.is_finished()));
        }
        let answered = frozen.runtime.clone().spawn(async move {
            if round < 3 {
                return frozen.client.describe_topic(v1::DescribeTopicRequest { name }).await.map(drop);
            }
            if round < 6 {
                return frozen.client.identify_readable_topic(&name, "").await.map(drop);
            }
            if frozen.client.stream_named(name)?.exists().await? {
                return Ok(());
            }
            Err(ApiError::new(ErrorCode::UnknownTopic, "there is no such stream"))
        });
        host::find(&mut world.hosts, machine).release(world.now);
        assert!(world.until("the request is answered", |_| answered.is_finished()));
        let refusal = futures_util::FutureExt::now_or_never(answered).unwrap().unwrap().err();
        if let Some(refusal) = refusal.filter(|error| !error.code.is_retryable()) {
            world.history.object("no_stale_metadata", format!("node {machine} was frozen, and says: {refusal}"));
        }
    }
}

/// A node forwards a change to the controller, which carries it out. The answer is lost with the link.
pub fn lost_answer(world: &mut World) {
    if !world.form() {
        return;
    }
    world.steps(1_000);
    let (name, leader) = (TopicName::new("forwarded").unwrap(), controller(world));
    let [via, _] = others(leader);
    let [node, leading] = [via, leader].map(|machine| host::find(&mut world.hosts, machine).entrance().unwrap());
    world.network.state().cuts.insert((leader, via));
    let topic =
        CreateTopic { name: name.clone(), partitions: 1, replicas: 1, settings: Vec::new(), is_validate_only: false };
    let created = node.runtime.clone().spawn(async move { node.controller.create_topic(topic).await });
    world.until("the request is answered", |_| created.is_finished());
    let refusal = futures_util::FutureExt::now_or_never(created).unwrap().unwrap().err();
    assert!(leading.router.topic(&name).is_ok(), "the request did not arrive");
    if let Some(refusal) = refusal.filter(|error| error.code() != ErrorCode::OutcomeUnknown) {
        world.history.object("definite_errors_are_definite", format!("the topic was created, yet: {refusal}"));
    }
}

fn others(machine: Machine) -> [Machine; 2] {
    [machine % 3 + 1, (machine + 1) % 3 + 1]
}

fn links_of(machine: Machine) -> Vec<(Machine, Machine)> {
    others(machine).into_iter().flat_map(|other| [(machine, other), (other, machine)]).collect()
}

fn controller(world: &World) -> Machine {
    world.hosts.iter().find(|host| host.controller().is_some_and(|led| led.is_leader)).unwrap().machine
}

fn live(world: &mut World, rounds: u32, mut next_shape: impl FnMut(&mut World) -> Shape) {
    let Some(run) = Run::begin(world) else { return };
    let clients: Rc<Clients> = Rc::clone(&run.clients);
    clients.rest_ms.set(REST_MS);
    let prepared = world.local.spawn_local(progress::prepare(Rc::clone(&clients)));
    assert!(clients.within(world, STUCK_MS, &|_| prepared.is_finished()), "the topic was not created");
    clients.within(world, 1_500, &|_| false);
    for round in 0..rounds {
        let shape = next_shape(world);
        note!("{shape:?}");
        {
            let mut network = world.network.state();
            network.connect_all();
            network.cuts.extend(shape.cuts);
            network.blocked.extend(shape.blocked);
        }
        Progress::begin(world, &clients, others(shape.odd), round).judge(world);
    }
    if !world.history.is_violated() {
        clients.rest_ms.set(0);
        run.end(world);
    }
}
