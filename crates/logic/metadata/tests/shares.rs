//! Each user's share of the replicas and of the settings of groups, and the encodings of feature level 13.

use highwater_metadata::group_config::{CONFIGURED_GROUPS_MAX, GroupConfigChange};
use highwater_metadata::{Command, CreateTopic, MetadataImage, MetadataRecord, OnNodes, record};
use highwater_types::{FeatureLevel, NodeId};

use crate::formats::check_bytes;
use crate::topology::{Cluster, grow, queue, topic};

const REFUSAL: &str = "user 'greedy' would exceed its share of the replicas";

/// Three nodes with room for 100 replicas each.
fn cluster() -> Cluster {
    let mut cluster = Cluster::at(FeatureLevel::THIRTEEN);
    (cluster.policy.replicas_per_node_max, cluster.user) = (100, Some("greedy".into()));
    cluster
}

fn unreplicated(partitions: u32) -> CreateTopic {
    CreateTopic {
        name: "thin".parse().unwrap(),
        partitions,
        replicas: 1,
        settings: Vec::new(),
        is_validate_only: false,
    }
}

fn configure(group: &str) -> Command {
    let set = vec![("share.auto.offset.reset".to_owned(), "earliest".to_owned())];
    Command::ConfigureGroup { group: group.to_owned(), change: GroupConfigChange { set, unset: Vec::new() } }
}

#[test]
fn a_user_leaves_replicas_for_the_others_and_gets_its_own_back() {
    let mut cluster = cluster();
    cluster.run(topic("wide", 94)).unwrap();
    cluster.run(topic("narrow", 1)).unwrap();
    let validation = Command::CreateTopic(CreateTopic { is_validate_only: true, ..unreplicated(1) });
    for command in [topic("more", 1), queue("jobs"), grow("narrow"), validation] {
        cluster.refuses(command, REFUSAL);
    }
    cluster.user = Some("other".into());
    cluster.run(topic("other", 4)).unwrap();
    cluster.user = None;
    cluster.run(topic("last", 1)).unwrap();
    cluster.user = Some("greedy".into());
    cluster.run(Command::DeleteTopic { name: "wide".parse().unwrap() }).unwrap();
    cluster.run(queue("jobs")).unwrap();
}

#[test]
fn a_topic_without_a_creator_gives_no_second_share() {
    let mut cluster = cluster();
    let user = cluster.user.take();
    cluster.run(topic("older", 1)).unwrap();
    cluster.user = user;
    cluster.run(topic("wide", 94)).unwrap();
    cluster.refuses(grow("older"), "would exceed its share");
}

#[test]
fn neither_chosen_nodes_nor_later_replicas_escape_the_share() {
    let mut cluster = cluster();
    let on_one_node = OnNodes { command: unreplicated(96), nodes: vec![vec![NodeId::new(1)]; 96] };
    cluster.refuses(Command::CreateTopicOn(on_one_node), REFUSAL);
    cluster.run(Command::CreateTopic(unreplicated(96))).unwrap();
    cluster.refuses(Command::SetReplicas { name: "thin".parse().unwrap(), replicas: 3 }, REFUSAL);
}

#[test]
fn a_user_leaves_settings_for_the_groups_of_others() {
    let mut cluster = cluster();
    cluster.run(configure("first")).unwrap();
    let mut record = cluster.records[0].clone();
    for number in 1..CONFIGURED_GROUPS_MAX / 20 * 19 {
        let MetadataRecord::GroupConfigured { group, .. } = &mut record else { panic!("{record}") };
        *group = number.to_string();
        cluster.image.replay(&record);
    }
    cluster.refuses(configure("more"), "user 'greedy' has its share");
    cluster.user = Some("other".into());
    cluster.run(configure("more")).unwrap();
}

#[test]
fn creators_keep_their_encoding() {
    let mut cluster = cluster();
    [topic("orders", 1), configure("readers")].into_iter().for_each(|command| cluster.run(command).unwrap());
    let Cluster { image, records, .. } = cluster;
    let (of_records, of_image) = (record::encode(&records), image.to_bytes());
    check_bytes(
        ("level13/records", include_str!("fixtures/level13/records.hex")),
        records,
        &of_records,
        record::decode,
    );
    check_bytes(
        ("level13/image", include_str!("fixtures/level13/image.hex")),
        image,
        &of_image,
        MetadataImage::from_bytes,
    );
}
