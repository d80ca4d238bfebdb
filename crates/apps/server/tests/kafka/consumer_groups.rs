//! Groups of the consumer protocol (KIP-848): its error codes, regular expressions, permissions, and classic members.

use highwater_client::{AccessRule, Operation, ResourceKind};
use highwater_kafka::api::Api;
use kafka_protocol::messages::consumer_group_describe_response::DescribedGroup;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest as Beat, ConsumerGroupHeartbeatResponse as Answer,
    ConsumerProtocolAssignment, DescribeGroupsRequest, JoinGroupResponse, ListGroupsRequest, OffsetFetchRequest,
    SyncGroupRequest,
};
use kafka_protocol::protocol::Decodable;
use uuid::Uuid;

use super::groups::{commit, group, joined};
use super::harness::{Client, Fixture, text, until_some, with_client};
use super::permissions::log_in;
use super::requests::name;
use crate::users::{self, GROUP, TOPIC};

pub(super) fn beat(id: &str, member: &str, epoch: i32) -> Beat {
    Beat::default().with_group_id(group(id)).with_member_id(text(member)).with_member_epoch(epoch)
}

fn join(id: &str, member: &str, topics: &[&str]) -> Beat {
    beat(id, member, 0)
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(topics.iter().copied().map(name).collect()))
        .with_topic_partitions(Some(Vec::new()))
}

fn join_by_pattern(id: &str, pattern: &str) -> Beat {
    join(id, "a", &[]).with_subscribed_topic_regex(Some(text(pattern)))
}

/// Sends a heartbeat until the coordinator is ready.
fn send(client: &mut Client, request: &Beat) -> Answer {
    until_some("the coordinator answers", || {
        Some(client.call(1, request)).filter(|it| !matches!(it.error_code, 15 | 16))
    })
}

/// Returns the topics of the assignment in an answer.
fn topics(answer: &Answer) -> Vec<Uuid> {
    assert_eq!(answer.error_code, 0, "{answer:?}");
    answer.assignment.as_ref().unwrap().topic_partitions.iter().map(|topic| topic.topic_id).collect()
}

pub(super) fn describe(client: &mut Client, version: i16, id: &str) -> DescribedGroup {
    client.call(version, &ConsumerGroupDescribeRequest::default().with_group_ids(vec![group(id)])).groups.remove(0)
}

/// Calls both APIs in one version.
pub(super) fn ask(client: &mut Client, api: Api, version: i16) {
    let id = format!("{}-{version}", api.name());
    assert_eq!(send(client, &beat(&id, "a", 1)).error_code, 69);
    let request = join(&id, if version == 0 { "" } else { "a" }, &[TOPIC]).with_rack_id(Some(text("east")));
    let answer = client.call(version, &request.with_server_assignor(Some(text("range"))));
    assert_eq!((topics(&answer).len(), answer.heartbeat_interval_ms), (1, 5_000));
    let found = describe(client, version, &id);
    assert_eq!(
        (&*found.group_state, &*found.assignor_name, found.group_epoch),
        ("Stable", "range", answer.member_epoch)
    );
    let member = &found.members[0];
    assert_eq!((Some(&member.member_id), member.rack_id.as_deref()), (answer.member_id.as_ref(), Some("east")));
    assert_eq!(member.assignment, member.target_assignment);
    assert_eq!(member.assignment.topic_partitions[0].topic_name, name(TOPIC));
}

#[test]
fn a_wrong_heartbeat_gets_kafkas_error_and_changes_nothing() {
    with_client(|mut client| {
        let (good, one) = (|| join("g", "b", &[TOPIC]), || Some(text("one")));
        let epoch = send(&mut client, &join("g", "a", &[TOPIC]).with_instance_id(one())).member_epoch;
        let before = describe(&mut client, 1, "g");
        let many = (0..2_000).map(|number| name(&format!("{number:0200}"))).collect();
        let cases = [
            (join("", "b", &[]), 42),
            (join("g", "", &[]), 42),
            (good().with_instance_id(Some(text(""))), 42),
            (good().with_rack_id(Some(text(""))), 42),
            (good().with_rebalance_timeout_ms(-1), 42),
            (good().with_topic_partitions(None), 42),
            (good().with_subscribed_topic_names(None), 42),
            (good().with_subscribed_topic_names(Some(many)), 42),
            (beat("g", "a", -2), 42),
            (beat("g", "a", -3), 42),
            (beat("g", "b", epoch), 25),
            (beat("g", "b", epoch).with_instance_id(one()), 82),
            (beat("g", "a", epoch + 1), 110),
            (good().with_instance_id(one()), 111),
            (good().with_server_assignor(Some(text("sticky"))), 112),
        ];
        let patterns = ["[", "a)|(b", "(?=a)", "a\\", "(a{999}){999}", &"a".repeat(4_097)];
        for (request, code) in cases.into_iter().chain(patterns.map(|it| (join_by_pattern("g", it), 128))) {
            assert_eq!(client.call(1, &request).error_code, code, "{request:?}");
        }
        assert_eq!(describe(&mut client, 1, "g"), before);
    });
}

#[test]
fn offsets_need_the_epoch_of_the_member() {
    with_client(|mut client| {
        client.create(TOPIC, 1);
        let epoch = send(&mut client, &join("g", "a", &[TOPIC])).member_epoch;
        for (member, epoch, codes) in [("a", epoch, [0; 3]), ("a", epoch + 1, [22, 113, 113]), ("b", epoch, [25; 3])] {
            let by = JoinGroupResponse::default().with_member_id(text(member)).with_generation_id(epoch);
            let [old, new] =
                [8, 9].map(|version| client.call(version, &commit("g", &by, 0, 5)).topics[0].partitions[0].error_code);
            let asked = OffsetFetchRequestGroup::default().with_group_id(group("g")).with_member_epoch(epoch);
            let fetch = OffsetFetchRequest::default().with_groups(vec![asked.with_member_id(Some(by.member_id))]);
            assert_eq!([old, new, client.call(9, &fetch).groups[0].error_code], codes, "{member} in {epoch}");
        }
    });
}

#[test]
fn a_classic_member_shares_the_group_and_keeps_it() {
    with_client(|mut client| {
        client.create(TOPIC, 2);
        send(&mut client, &join("g", "a", &[]));
        let classic = joined(&mut client, 9, "g");
        let sync = SyncGroupRequest::default().with_group_id(group("g")).with_member_id(classic.member_id);
        let given = client.call(3, &sync.with_generation_id(classic.generation_id)).assignment;
        let given = ConsumerProtocolAssignment::decode(&mut given.slice(2..), 0).unwrap();
        assert_eq!(given.assigned_partitions[0].partitions, [0, 1]);
        let found = describe(&mut client, 1, "g");
        assert_eq!(
            (&*found.group_state, found.members[0].member_type, found.members[1].member_type),
            ("Reconciling", 1, 0)
        );
        let old = client.call(5, &DescribeGroupsRequest::default().with_groups(vec![group("g")])).groups.remove(0);
        assert_eq!((&*old.group_state, &*old.protocol_type, old.members.len()), ("CompletingRebalance", "consumer", 2));
        let counts = |client: &mut Client| {
            let list = |kind| ListGroupsRequest::default().with_types_filter(vec![text(kind)]);
            ["Consumer", "classic"].map(|kind| client.call(5, &list(kind)).groups.len())
        };
        assert_eq!(counts(&mut client), [1, 0]);
        assert_eq!(send(&mut client, &beat("g", "a", -1)).member_epoch, -1);
        assert_eq!((counts(&mut client), describe(&mut client, 1, "g").error_code), ([0, 1], 69));
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_expression_matches_whole_names_and_finds_new_topics_after_a_restart() {
    let fixture = Fixture::new().await;
    let begin = |mut client: Client| {
        let [wanted, ..] = ["a.1", "a-1", "a.12", "ba.1"].map(|topic| client.create(topic, 1));
        let answer = send(&mut client, &join_by_pattern("g", r"\Qa.\E\d|__.*"));
        assert_eq!(topics(&answer), [wanted]);
        beat("g", "a", answer.member_epoch)
    };
    let plain = fixture.client(begin).await;
    let go_on = move |mut client: Client| {
        let answer = send(&mut client, &plain);
        assert_eq!((answer.member_epoch, answer.assignment), (plain.member_epoch, None));
        let new = client.create("a.2", 1);
        assert!(topics(&send(&mut client, &plain)).contains(&new));
    };
    fixture.again().await.client(go_on).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_gets_only_the_topics_that_its_user_may_see() {
    let fixture = Fixture::new().await;
    let admin = users::create(fixture.server.address()).await;
    let begin = |mut reader: Client| {
        let mut owner = reader.another();
        log_in(&mut owner, "admin");
        log_in(&mut reader, "prefix");
        let [seen, secret] = [TOPIC, "secret"].map(|topic| owner.create(topic, 1));
        assert_eq!(send(&mut reader, &join(GROUP, "a", &[TOPIC, "secret"])).error_code, 29);
        let answer = send(&mut reader, &join_by_pattern(GROUP, ".*"));
        assert_eq!((topics(&answer), describe(&mut reader, 1, GROUP).error_code), (vec![seen], 0));
        assert_eq!(topics(&send(&mut owner, &join(GROUP, "b", &["secret"]))), [secret]);
        let refused = describe(&mut reader, 1, GROUP);
        assert!(refused.error_code == 29 && !format!("{refused:?}").contains("secret"), "{refused:?}");
        (reader, beat(GROUP, "a", answer.member_epoch))
    };
    let (mut reader, plain) = fixture.client(begin).await;
    let denial = AccessRule::allow("prefix", Operation::Describe, ResourceKind::Topic, TOPIC).denied();
    admin.add_rules(vec![denial]).await.unwrap();
    assert!(fixture.client(move |_| topics(&send(&mut reader, &plain))).await.is_empty());
}
