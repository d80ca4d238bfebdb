//! The commands of the autopilot, and feature level 26.

use highwater_metadata::{Command, NodeRegistration, Standing};
use highwater_types::{FeatureLevel, NodeId};

use crate::topology::{Cluster, topic};

#[test]
fn a_new_cluster_has_the_autopilot_and_an_older_one_cannot() {
    assert!(Cluster::at(FeatureLevel::AUTOPILOT).image.has_autopilot());
    let mut older = Cluster::at(FeatureLevel::SHARED_QUEUES);
    assert!(!older.image.has_autopilot());
    older.refuses(Command::SetAutopilot { is_on: true }, "needs feature level 26");
}

#[test]
fn the_autopilot_has_the_bytes_of_level_26() {
    let mut cluster = Cluster::at(FeatureLevel::AUTOPILOT);
    let node = NodeId::new(3);
    let known = cluster.image.node(node).unwrap().clone();
    let commands = [
        Command::RegisterNode(NodeRegistration { replicas_max: Some(500), ..known }),
        Command::SetAutopilot { is_on: false },
        Command::SetAutopilot { is_on: true },
        topic("orders", 1),
        Command::FenceNode { node },
        Command::SetStanding { node, standing: Standing::Lost },
    ];
    commands.into_iter().for_each(|command| cluster.run(command).unwrap());
    let topic = cluster.image.topic_named("orders").unwrap().id;
    cluster.run(Command::GrowReplicas { topic }).unwrap();
    assert_eq!(cluster.image.member(node).unwrap().standing, Standing::Lost);
    let image = cluster.image.to_bytes();
    cluster.check_formats(image, ("level26/autopilot", include_str!("fixtures/level26/autopilot.hex")));
}
