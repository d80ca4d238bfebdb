//! The stages of mirrored topics, what a standby refuses, and the encodings of feature levels 19 and 23.

use highwater_metadata::mirror::{
    Action, CopyEnd, Mirror, MirrorCommand, MirrorConfig, Patterns, SourceLogin, SourceTopic, Stage, Steering,
    TakenGroup,
};
use highwater_metadata::{Command, GroupConfigChange, MetadataImage, MetadataRecord, SqsCommand, SqsQueue};
use highwater_routing::topology::Change;
use highwater_types::{AccessRule, FeatureLevel, Offset, Operation, ResourceKind, Timestamp, TopicId};

use crate::topology::Cluster;

fn of_mirror(command: MirrorCommand) -> Command {
    Command::Mirror { name: "old".into(), command }
}

fn config() -> MirrorConfig {
    let [authorities, certificate, key, mechanism, user, password] =
        ["ca", "certificate", "key", "PLAIN", "ann", "secret"].map(str::to_owned);
    let login = SourceLogin {
        uses_tls: true,
        authorities,
        certificate,
        key,
        skips_name_check: true,
        mechanism,
        user,
        password,
    };
    let topics = Patterns { included: vec!["*".into()], excluded: vec!["tmp-*".into()] };
    MirrorConfig {
        addresses: vec!["a:1".into()],
        login,
        groups: topics.clone(),
        topics,
        rate: 4_096,
        skips_rules: true,
    }
}

fn create(is_standby: bool) -> Command {
    let (name, source_cluster, own_users) = ("old".into(), "source".into(), vec!["admin".into()]);
    let mirror = Mirror { name, config: config(), source_cluster, is_standby, own_users, ..Mirror::default() };
    of_mirror(MirrorCommand::Create(mirror.into()))
}

fn follow(name: &str, id: TopicId) -> Command {
    let settings = [("retention.ms".into(), "5000".into())].into();
    of_mirror(MirrorCommand::Follow(SourceTopic {
        name: name.parse().unwrap(),
        id: Some(id),
        partitions: 1,
        settings,
        starts: Vec::new(),
    }))
}

fn steer(action: Action, accepts_loss: bool) -> Command {
    of_mirror(MirrorCommand::Steer(Steering { action, topics: Vec::new(), accepts_loss }))
}

fn fail(topic: TopicId) -> Command {
    of_mirror(MirrorCommand::Fail { topic, reason: "lost".into(), is_skippable: true })
}

/// Returns a cluster that copies the topics `a` and `b`, and their ids.
fn copying(is_standby: bool) -> (Cluster, [TopicId; 2]) {
    let mut cluster = Cluster::at(FeatureLevel::NINETEEN);
    cluster.run(create(is_standby)).unwrap();
    let ids = [("a", 0xa0), ("b", 0xb0)].map(|(name, id)| {
        cluster.run(follow(name, TopicId::from_bytes([id; 16]))).unwrap();
        cluster.image.topic(&name.parse().unwrap()).unwrap().id
    });
    (cluster, ids)
}

fn stages(cluster: &Cluster) -> Vec<Stage> {
    cluster.image.mirrored_topics("old").map(|(_, copy)| copy.stage).collect()
}

#[test]
fn a_mirror_needs_all_nodes_to_be_upgraded() {
    Cluster::at(FeatureLevel::EIGHTEEN).refuses(create(false), "needs feature level 19");
}

#[test]
fn a_pause_ends_the_time_in_which_lost_records_are_skipped() {
    let (mut cluster, _) = copying(false);
    let skips_until = |cluster: &Cluster| cluster.image.mirrored_topics("old").next().unwrap().1.skips_until;
    cluster.run(steer(Action::Resume, true)).unwrap();
    let accepted = skips_until(&cluster);
    cluster.run(steer(Action::Pause, false)).unwrap();
    cluster.run(steer(Action::Resume, false)).unwrap();
    assert!(skips_until(&cluster).plus_ms(60_000) <= accepted);
}

#[test]
fn a_failure_cancels_a_promotion_and_a_closed_topic_is_never_copied_again() {
    let (mut cluster, [a, b]) = copying(false);
    let close = || of_mirror(MirrorCommand::Close { topics: vec![a, b] });
    [steer(Action::Promote, false), fail(a), close()].into_iter().for_each(|it| cluster.run(it).unwrap());
    assert_eq!(stages(&cluster), [Stage::Failed, Stage::Copying]);
    for accepts_loss in [false, true] {
        cluster.refuses(steer(Action::Promote, accepts_loss), "--accept-loss`, so that the later ones are copied");
    }
    for command in [steer(Action::Resume, true), steer(Action::Promote, false), close(), fail(a)] {
        cluster.run(command).unwrap();
    }
    cluster.run(steer(Action::Cancel, false)).unwrap();
    cluster.refuses(steer(Action::Resume, false), "copies nothing any more");
    assert_eq!(stages(&cluster), [Stage::Closing; 2]);
}

#[test]
fn the_setting_of_a_group_follows_each_change_at_the_source_and_a_kept_queue_is_stored() {
    let limit = |value: &str| ("share.delivery.count.limit".to_owned(), value.to_owned());
    let at_source = |value: Option<&str>| {
        let group = TakenGroup { is_share: true, settings: value.map(limit).into_iter().collect() };
        of_mirror(MirrorCommand::SetGroups { groups: [("mail".to_owned(), group)].into() })
    };
    copying(false).0.refuses(at_source(None), "feature level 23");
    let mut cluster = Cluster::at(FeatureLevel::MIRRORED_CONSUMERS);
    cluster.run(create(false)).unwrap();
    let change = GroupConfigChange { set: vec![limit("7")], unset: Vec::new() };
    let steps = [
        (at_source(Some("3")), Some(3)),
        (Command::ConfigureGroup { group: "mail".to_owned(), change }, Some(7)),
        (at_source(Some("3")), Some(7)),
        (at_source(None), None),
        (at_source(Some("4")), Some(4)),
    ];
    for (command, expected) in steps {
        cluster.run(command).unwrap();
        assert_eq!(cluster.image.group_config("mail").share_delivery_limit, expected);
    }
    let starts = vec![Offset::new(5).unwrap()];
    let source = SourceTopic { name: "a".parse().unwrap(), id: None, partitions: 1, settings: [].into(), starts };
    cluster.run(of_mirror(MirrorCommand::Follow(source))).unwrap();
    let topic = cluster.image.topic(&"a".parse().unwrap()).unwrap().id;
    cluster.run(of_mirror(MirrorCommand::KeepQueue { topic, group: "mail".to_owned(), is_kept: true })).unwrap();
    let stored = MetadataImage::from_bytes(&cluster.image.to_bytes()).unwrap();
    assert_eq!(stored.mirror("old"), cluster.image.mirror("old"));
    assert_eq!(stored.mirrored_topics("old").next().unwrap().1.kept_queues, ["mail"]);
    cluster.check_formats(stored.to_bytes(), ("level23/all", include_str!("fixtures/level23/all.hex")));
}

#[test]
fn a_standby_deletes_only_a_copy_that_has_failed() {
    let (mut cluster, [a, _]) = copying(true);
    let delete = || Command::DeleteTopic { name: "a".parse().unwrap() };
    cluster.refuses(delete(), "is a standby");
    cluster.run(fail(a)).unwrap();
    cluster.run(delete()).unwrap();
}

#[test]
fn a_standby_that_is_removed_with_its_topics_can_be_set_up_again() {
    let (mut cluster, _) = copying(true);
    let records = vec![MetadataRecord::Topology(Change::VhostCreated("shop".into()))];
    cluster.run(of_mirror(MirrorCommand::Define { records })).unwrap();
    cluster.run(of_mirror(MirrorCommand::Remove { deletes_topics: true })).unwrap();
    cluster.run(create(true)).unwrap();
}

#[test]
fn the_metadata_has_the_bytes_of_level_19() {
    let (mut source, queue) = (Cluster::at(FeatureLevel::NINETEEN), "jobs".parse().unwrap());
    source.run(Command::Sqs(SqsCommand::Create(SqsQueue::new(queue, Timestamp::from_ms(5)).into()))).unwrap();
    let (mut cluster, [a, b]) = copying(true);
    cluster.run(follow("jobs", source.image.sqs_queue("jobs").unwrap().topic)).unwrap();
    let records = cluster.image.mirror("old").unwrap().definition_changes(&cluster.image, &source.image);
    assert_eq!(records.len(), 1);
    let (user, name, host) = ("ann".into(), "a".into(), "*".into());
    let (resource, operation) = (ResourceKind::Topic, Operation::Read);
    let rule = AccessRule { user, resource, name, is_prefix: false, operation, host, is_denied: false };
    let end = CopyEnd { copied: Offset::new(5).unwrap(), next: Offset::new(7).unwrap() };
    let commands = [
        of_mirror(MirrorCommand::Configure(config().into())),
        of_mirror(MirrorCommand::Define { records }),
        of_mirror(MirrorCommand::SetRules { rules: vec![rule] }),
        of_mirror(MirrorCommand::NoteMissedTombstones { topic: a }),
        fail(a),
        steer(Action::Resume, true),
        of_mirror(MirrorCommand::Discard { topic: b }),
        of_mirror(MirrorCommand::Close { topics: vec![a] }),
        steer(Action::FailOver, false),
        of_mirror(MirrorCommand::Open { ends: [(a, vec![end])].into() }),
    ];
    commands.into_iter().for_each(|command| cluster.run(command).unwrap());
    let image = cluster.image.to_bytes();
    cluster.run(of_mirror(MirrorCommand::Remove { deletes_topics: true })).unwrap();
    cluster.check_formats(image, ("level19/all", include_str!("fixtures/level19/all.hex")));
}
