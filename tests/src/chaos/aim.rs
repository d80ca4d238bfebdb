//! Chooses the nodes whose links fail, by the roles that they have at the moment.

use std::io;
use std::time::Duration;

use highwater_client::NodeId;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::scene::Scene;
use super::{finish, fronts};
use crate::Dice;

/// What a node does for the cluster.
#[derive(Clone, Copy, Debug)]
pub(super) enum Role {
    Controller,
    /// The leader of a random partition of this topic.
    Leader(fronts::Topic),
    /// The coordinator of this consumer group.
    GroupCoordinator(&'static str),
    /// The coordinator of this transactional id.
    TransactionCoordinator(&'static str),
}

const CONTROLLER: Role = Role::Controller;
const TRANSACTIONS: Role = Role::TransactionCoordinator(fronts::LIBRDKAFKA);

/// Pairs of roles that need each other.
const PAIRS: [[Role; 2]; 6] = [
    [CONTROLLER, Role::Leader(fronts::PERMANENT)],
    [CONTROLLER, TRANSACTIONS],
    [TRANSACTIONS, Role::Leader(fronts::TRANSACTIONS)],
    [Role::GroupCoordinator(fronts::LIBRDKAFKA), Role::Leader(fronts::TRANSACTIONS)],
    [Role::GroupCoordinator(fronts::LIBRARY), Role::Leader(fronts::RESULTS)],
    [Role::Leader(fronts::JOBS), Role::Leader(fronts::RESULTS)],
];

/// Returns two different nodes, with roles that need each other if there are such. Records the roles.
pub(super) async fn two_nodes(scene: &Scene, dice: &mut Dice) -> [u64; 2] {
    let mut roles = *dice.pick(&PAIRS);
    dice.shuffle(&mut roles);
    // The seed chooses the faults, however many rolls the roles take.
    let dice = &mut dice.part();
    let [first, second] = roles;
    let one = match holder(first, scene, dice).await {
        Some(node) => node,
        None => scene.leader(dice).await,
    };
    let mut other = None;
    for _ in 0..3 {
        other = holder(second, scene, dice).await.filter(|node| *node != one);
        if other.is_some() {
            break;
        }
    }
    scene.history.remark(format!("{first:?} is node {one}; {second:?} on another node is {other:?}"));
    [one, other.unwrap_or_else(|| scene.other_than(one, dice))]
}

/// Returns the node that has a role, if a random node knows it.
async fn holder(role: Role, scene: &Scene, dice: &mut Dice) -> Option<u64> {
    let asked = *dice.pick(&scene.cluster.ids());
    let coordinator = async |key: &str, key_type: u8| {
        let found = find_coordinator(scene.cluster.kafka_address(asked), key, key_type);
        tokio::time::timeout(Duration::from_secs(5), found).await.ok()?.ok().flatten()
    };
    let node = match role {
        Role::Controller => scene.describe_cluster().await.controller.map(NodeId::get),
        Role::Leader(topic) => {
            let described = finish::describe_at(&topic.setting(&scene.setting), asked).await.ok()?;
            dice.choose(&described.partitions)?.leader.map(NodeId::get)
        }
        Role::GroupCoordinator(group) => coordinator(group, 0).await,
        Role::TransactionCoordinator(id) => coordinator(id, 1).await,
    };
    node.filter(|node| scene.cluster.ids().contains(node))
}

/// Sends Kafka's `FindCoordinator`, version 1: no other API names the coordinator of a transactional id.
async fn find_coordinator(address: &str, key: &str, key_type: u8) -> io::Result<Option<u64>> {
    // The API key, the version, the correlation id, and an empty client id.
    let header = [0, 10, 0, 1, 0, 0, 0, 1, 0, 0];
    let key_length = u16::try_from(key.len()).map_err(io::Error::other)?.to_be_bytes();
    let request = [&header[..], &key_length, key.as_bytes(), &[key_type]].concat();
    let mut stream = TcpStream::connect(address).await?;
    stream.write_u32(u32::try_from(request.len()).map_err(io::Error::other)?).await?;
    stream.write_all(&request).await?;
    // The size, the correlation id, and the throttle time.
    stream.read_exact(&mut [0; 12]).await?;
    let error = stream.read_i16().await?;
    let message_length = usize::try_from(stream.read_i16().await?).unwrap_or(0);
    stream.read_exact(&mut vec![0; message_length]).await?;
    Ok(u64::try_from(stream.read_i32().await?).ok().filter(|_| error == 0))
}
