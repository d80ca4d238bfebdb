//! The remains of deleted topics, and the placement of restored ones.

use highwater_metadata::{BucketFound, Command, CreateTopic, Origin, RemainsCommand, record};
use highwater_types::{BucketId, ClusterId, FeatureLevel, NodeId, Offset, PartitionId, TopicId};

use crate::formats::{check_list, registration};
use crate::topology::Cluster;

/// Returns a cluster in which the tiered topic `t` was deleted, and its id.
fn after_deletion() -> (Cluster, TopicId) {
    let mut cluster = Cluster::at(FeatureLevel::TWELVE);
    cluster.policy.has_bucket = true;
    let found = BucketFound { node: registration(1).uuid, id: BucketId::from_bytes([9; 16]), replaces: None };
    cluster.run(Command::NoteBucket(found)).unwrap();
    for is_tiered in ["false", "true"] {
        let settings =
            vec![("remote.storage.enable".into(), is_tiered.into()), ("min.insync.replicas".into(), "2".into())];
        let create =
            CreateTopic { name: "t".parse().unwrap(), partitions: 1, replicas: 3, settings, is_validate_only: false };
        cluster.run(Command::CreateTopic(create)).unwrap();
        cluster.records.clear();
        cluster.run(Command::DeleteTopic { name: "t".parse().unwrap() }).unwrap();
    }
    let [id] = cluster.image.remains().map(|remains| remains.topic.id).collect::<Vec<_>>().try_into().unwrap();
    cluster.commands.clear();
    (cluster, id)
}

fn restore(topic: TopicId) -> Command {
    let origin =
        Origin { home: topic, attempt: 7, term: 8, continued_at: Offset::new(9).unwrap(), partitions: Vec::new() };
    Command::Remains { topic, command: RemainsCommand::Restore { name: "t".parse().unwrap(), origin } }
}

#[test]
fn a_topic_is_either_restored_or_given_up() {
    let (mut cluster, topic) = after_deletion();
    let [expire, forget] =
        [RemainsCommand::Expire, RemainsCommand::Forget].map(|command| Command::Remains { topic, command });
    cluster.run(expire.clone()).unwrap();
    cluster.refuses(restore(topic), "cannot be restored");
    cluster.run(forget.clone()).unwrap();
    assert_eq!(cluster.image.remains().len(), 0);

    let (mut cluster, _) = after_deletion();
    [forget, restore(topic), expire].into_iter().for_each(|command| cluster.run(command).unwrap());
    assert_eq!((cluster.image.remains().len(), cluster.image.topics().next().unwrap().home()), (0, topic));
    let parts =
        Vec::from_iter(cluster.commands.iter().map(Command::to_bytes).chain([record::encode(&cluster.records)]));
    let fixture = ("level12/restore", include_str!("fixtures/level12/restore.hex"));
    check_list(fixture, &parts, Clone::clone, |bytes| Ok(bytes.to_vec().into()));
}

#[test]
fn a_smaller_cluster_gets_the_topics_with_fewer_replicas() {
    let (mut cluster, topic) = after_deletion();
    cluster.run(restore(topic)).unwrap();
    cluster.image = cluster.image.unformed();
    let (nodes, feature_level) = (vec![registration(1)], FeatureLevel::TWELVE);
    cluster.run(Command::FormCluster { cluster: ClusterId::from_bytes([2; 16]), nodes, feature_level }).unwrap();
    let (topic, only) = (cluster.image.topics().next().unwrap(), &[NodeId::new(1)][..]);
    assert_eq!((topic.replicas, &topic.partitions[0].replicas[..]), (1, only));
    assert_eq!(topic.origin.as_ref().unwrap().voters(PartitionId::new(0)), Some(only));
    assert_eq!((cluster.settings("t").as_str(), cluster.image.node_id_next().get()), ("remote.storage.enable=true", 2));
}
