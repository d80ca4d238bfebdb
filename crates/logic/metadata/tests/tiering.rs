//! The rules for the settings of tiered storage, and the agreement on a bucket.

use highwater_metadata::{
    AlterTopic, BucketFound, Command, CreateTopic, MetadataRecord, Setting, SettingValue, Tiering, record,
};
use highwater_types::{BucketId, FeatureLevel, NodeId};

use crate::formats::{check_list, registration};
use crate::topology::{Cluster, queue};

const ON: &str = "remote.storage.enable=true";

fn with_bucket(level: FeatureLevel) -> Cluster {
    let mut cluster = Cluster::at(level);
    cluster.policy.has_bucket = true;
    cluster
}

fn pairs(text: &str) -> Vec<(String, String)> {
    text.split(' ').filter_map(|pair| pair.split_once('=')).map(|(name, value)| (name.into(), value.into())).collect()
}

fn create(name: &str, settings: &str) -> Command {
    let (name, settings) = (name.parse().unwrap(), pairs(settings));
    Command::CreateTopic(CreateTopic { name, partitions: 1, replicas: 1, settings, is_validate_only: false })
}

fn alter(settings: &str) -> Command {
    Command::AlterTopic(AlterTopic {
        name: "t".parse().unwrap(),
        set: pairs(settings),
        unset: vec![],
        partitions: None,
    })
}

fn tiering(cluster: &Cluster, name: &str) -> Option<Tiering> {
    cluster.image.topic(&name.parse().unwrap()).unwrap().settings.tiering()
}

#[test]
fn the_settings_follow_the_rules_of_kafka() {
    Cluster::at(FeatureLevel::TWELVE).refuses(create("t", ON), "set bucket.url");
    with_bucket(FeatureLevel::ELEVEN).refuses(create("t", ON), "feature level 12");
    let mut cluster = with_bucket(FeatureLevel::TWELVE);
    cluster.refuses(create("__groups", ON), "internal");
    cluster.run(create("t", &format!("{ON} retention.ms=9s local.retention.bytes=1KiB"))).unwrap();
    assert_eq!(
        tiering(&cluster, "t"),
        Some(Tiering { uploads: true, local_ms: Some(9_000), local_bytes: Some(1_024) })
    );
    for (settings, words) in [
        ("cleanup.policy=compact,delete", "compacted topics"),
        ("local.retention.ms=-1", "must not exceed retention.ms"),
        ("local.retention.ms=-3", "not a valid value"),
        ("retention.bytes=5", "must not exceed retention.bytes"),
        ("remote.log.copy.disable=true", "set local.retention.bytes to -2"),
        ("remote.storage.enable=false", "confirm that"),
    ] {
        cluster.refuses(alter(settings), words);
    }
    cluster.policy.has_bucket = false;
    cluster.run(alter("remote.log.copy.disable=TRUE local.retention.bytes=-2")).unwrap();
    assert_eq!(tiering(&cluster, "t"), Some(Tiering { uploads: false, local_ms: Some(9_000), local_bytes: None }));
    for (settings, deletes) in [("remote.log.delete.on.disable=true", false), ("remote.storage.enable=false", true)] {
        cluster.run(alter(settings)).unwrap();
        assert_eq!(cluster.image.topics().any(|topic| topic.settings.deletes_remote()), deletes);
    }
}

#[test]
fn the_default_applies_where_it_can() {
    for (level, expected) in [(FeatureLevel::ELEVEN, vec![]), (FeatureLevel::TWELVE, vec!["jobs", "t"])] {
        let mut cluster = with_bucket(level);
        cluster.policy.tiers_new_topics = true;
        for (name, settings) in
            [("t", ""), ("__groups", ""), ("c", "cleanup.policy=compact"), ("l", "remote.storage.enable=false")]
        {
            cluster.run(create(name, settings)).unwrap();
        }
        cluster.run(queue("jobs")).unwrap();
        let tiered = cluster.image.topics().filter(|topic| topic.settings.tiering().is_some());
        assert_eq!(tiered.map(|topic| topic.name.as_str()).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn any_text_of_an_earlier_release_loads_but_never_takes_effect() {
    let mut cluster = with_bucket(FeatureLevel::TWELVE);
    cluster.run(create("t", "")).unwrap();
    let (topic, mut settings) = cluster.image.topics().map(|topic| (topic.id, topic.settings.clone())).next().unwrap();
    settings.set(Setting::LocalRetentionMs, SettingValue::Text("soon".into()));
    settings.set(Setting::LocalRetentionBytes, SettingValue::Text("7".into()));
    let records = record::decode(&record::encode(&[MetadataRecord::TopicConfigured { topic, settings }])).unwrap();
    cluster.image.replay_entry(cluster.image.revision().unwrap().next(), &records);
    cluster.run(alter("retention.ms=-1")).unwrap();
    cluster.refuses(alter(ON), "'soon' is not a valid value for local.retention.ms");
    cluster.run(alter(&format!("{ON} local.retention.ms=1"))).unwrap();
    assert_eq!(tiering(&cluster, "t").unwrap().local_bytes, Some(7));
}

#[test]
fn uploads_wait_for_every_running_node_and_for_a_majority() {
    let id = |byte| BucketId::from_bytes([byte; 16]);
    let found = |node, bucket, replaces: Option<u8>| {
        Command::NoteBucket(BucketFound { node: registration(node).uuid, id: id(bucket), replaces: replaces.map(id) })
    };
    with_bucket(FeatureLevel::ELEVEN).refuses(found(1, 7, None), "feature level 12");
    let mut cluster = with_bucket(FeatureLevel::TWELVE);
    for (command, bucket, awaited) in [
        (found(1, 7, None), 7, vec![2, 3]),
        (found(2, 8, Some(9)), 7, vec![2, 3]),
        (found(2, 7, None), 7, vec![3]),
        (Command::FenceNode { node: NodeId::new(3) }, 7, vec![]),
        (found(2, 8, Some(7)), 8, vec![1, 3]),
    ] {
        cluster.run(command).unwrap();
        let shared = cluster.image.shared_bucket().unwrap();
        assert_eq!(
            (shared.id, shared.awaited(&cluster.image)),
            (id(bucket), awaited.into_iter().map(NodeId::new).collect())
        );
    }
    let parts = [cluster.image.to_bytes(), record::encode(&cluster.records), found(2, 8, Some(7)).to_bytes()];
    assert_eq!(
        (record::decode(&parts[1]), Command::from_bytes(&parts[2])),
        (Ok(cluster.records), Ok(found(2, 8, Some(7))))
    );
    let fixture = ("level12/bucket", include_str!("fixtures/level12/bucket.hex"));
    check_list(fixture, &parts, Clone::clone, |bytes| Ok(bytes.to_vec().into()));
}
