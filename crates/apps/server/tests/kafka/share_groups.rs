//! The members and the offsets of share groups.

use base64::prelude::{BASE64_STANDARD, Engine};
use highwater_client::{AccessRule, Operation, QueueSettings, QueueStart, ResourceKind};
use highwater_kafka::api::Api;
use highwater_proto::v1::queue_service_client::QueueServiceClient;
use highwater_proto::{PROXIED_METADATA_KEY, v1};
use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition as Start, AlterShareGroupOffsetsRequestTopic as Starts,
};
use kafka_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use kafka_protocol::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup as OfGroup, DescribeShareGroupOffsetsRequestTopic as OfTopic,
};
use kafka_protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteGroupsRequest, DeleteShareGroupOffsetsRequest, DescribeGroupsRequest,
    DescribeShareGroupOffsetsRequest, FindCoordinatorRequest, GroupId, JoinGroupRequest, ListGroupsRequest,
    ShareGroupDescribeRequest, ShareGroupHeartbeatRequest,
};
use kafka_protocol::protocol::Encodable;

use super::harness::{Client, Fixture, text, until_some, with_client};
use super::permissions::log_in;
use super::requests::name;
use super::transcripts::error_codes;
use crate::batches::batch;
use crate::users::{self, GROUP, TOPIC};

/// The codes of a node that is not the coordinator, or of a coordinator that moves.
const ELSEWHERE: [i16; 2] = [15, 16];

/// The requests of a share group about one topic.
#[derive(Clone, Copy)]
pub(super) struct Share<'a> {
    group: &'a str,
    topic: &'a str,
}

pub(super) const SHARE: Share<'static> = Share { group: GROUP, topic: TOPIC };

impl Share<'_> {
    fn id(self) -> GroupId {
        GroupId(text(self.group))
    }

    fn heartbeat(self, member: &str, epoch: i32) -> ShareGroupHeartbeatRequest {
        let request = ShareGroupHeartbeatRequest::default().with_group_id(self.id()).with_member_id(text(member));
        request.with_member_epoch(epoch).with_subscribed_topic_names((epoch == 0).then(|| vec![name(self.topic)]))
    }

    fn describe(self) -> ShareGroupDescribeRequest {
        ShareGroupDescribeRequest::default().with_group_ids(vec![self.id()])
    }

    fn offsets(self, partitions: Option<Vec<i32>>) -> DescribeShareGroupOffsetsRequest {
        let topics =
            partitions.map(|all| vec![OfTopic::default().with_topic_name(name(self.topic)).with_partitions(all)]);
        let group = OfGroup::default().with_group_id(self.id()).with_topics(topics);
        DescribeShareGroupOffsetsRequest::default().with_groups(vec![group])
    }

    /// Returns the start offsets in these partitions, or in all of the group.
    fn starts(self, client: &mut Client, partitions: Option<Vec<i32>>) -> Vec<i64> {
        let answer = client.call(0, &self.offsets(partitions));
        answer.groups[0].topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.start_offset).collect()
    }

    /// Sets the offsets of the first partitions; returns all error codes.
    fn alter(self, client: &mut Client, starts: &[i64]) -> Vec<i16> {
        let starts =
            (0..).zip(starts).map(|(at, start)| Start::default().with_partition_index(at).with_start_offset(*start));
        let topic = Starts::default().with_topic_name(name(self.topic)).with_partitions(starts.collect());
        let answer =
            client.call(0, &AlterShareGroupOffsetsRequest::default().with_group_id(self.id()).with_topics(vec![topic]));
        let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
        [answer.error_code].into_iter().chain(partitions.map(|one| one.error_code)).collect()
    }

    /// Calls an API, and returns the error codes other than 0.
    pub(super) fn errors(self, client: &mut Client, api: Api) -> Vec<i16> {
        let mut codes = match api {
            Api::ShareGroupHeartbeat => error_codes(&client.call(1, &self.heartbeat("a", 0))),
            Api::ShareGroupDescribe => error_codes(&client.call(1, &self.describe())),
            Api::DescribeShareGroupOffsets => error_codes(&client.call(0, &self.offsets(Some(vec![0])))),
            Api::AlterShareGroupOffsets => self.alter(client, &[0]),
            Api::DeleteShareGroupOffsets => {
                let topic = DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(name(self.topic));
                let request = DeleteShareGroupOffsetsRequest::default().with_group_id(self.id());
                error_codes(&client.call(0, &request.with_topics(vec![topic])))
            }
            Api::DeleteGroups => {
                error_codes(&client.call(2, &DeleteGroupsRequest::default().with_groups_names(vec![self.id()])))
            }
            other => panic!("{other:?} is not about share groups"),
        };
        codes.retain(|code| *code != 0);
        codes
    }

    fn is_coordinated_by(self, client: &mut Client) -> bool {
        client.call(3, &FindCoordinatorRequest::default().with_key(text(self.group)));
        !ELSEWHERE.contains(&client.call(1, &self.describe()).groups[0].error_code)
    }

    /// Creates the topic with three records in the first of two partitions, and waits for the coordinator.
    fn prepare(self, client: &mut Client) {
        client.create(self.topic, 2);
        assert_eq!(client.produce(self.topic, 0, batch(&[b"a", b"b", b"c"])), (0, 0));
        until_some("the group has a coordinator", || self.is_coordinated_by(client).then_some(()));
    }
}

/// Calls one API in one version, for a group and a topic of their own.
pub(crate) fn ask(client: &mut Client, api: Api, version: i16) {
    let name = format!("{}-{version}", api.name());
    let share = Share { group: &name, topic: &name };
    share.prepare(client);
    assert_eq!(share.alter(client, &[1]), [0, 0]);
    assert_eq!(share.errors(client, api), [0; 0]);
    if (api, version) == (Api::DescribeShareGroupOffsets, 1) {
        // The generated code lacks this version, whose answer has the lag in front of the error of each partition.
        let [old, new] = [0, 1].map(|version| {
            let mut bytes = vec![0, 90, 0, version, 0, 0, 0, 7, 0xff, 0xff, 0];
            share.offsets(Some(vec![0])).encode(&mut bytes, 0).unwrap();
            client.ask(&bytes).unwrap()
        });
        let (head, errors) = old.split_at(old.len() - 10);
        assert_eq!(new, [head, &2_i64.to_be_bytes(), errors].concat());
    }
}

fn listed(client: &mut Client, kind: &str) -> Vec<String> {
    let request = ListGroupsRequest::default().with_types_filter(vec![text(kind)]);
    let answer = until_some("groups are listed", || Some(client.call(5, &request)).filter(|list| list.error_code == 0));
    answer.groups.iter().map(|one| format!("{} {} {}", one.group_id.0, one.group_type, one.group_state)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_and_its_members_outlive_a_restart() {
    let join = |mut client: Client| {
        SHARE.prepare(&mut client);
        assert_eq!(SHARE.alter(&mut client, &[2]), [0, 0]);
        let joined = client.call(1, &SHARE.heartbeat("a", 0).with_rack_id(Some(text("west"))));
        assert_eq!((joined.error_code, joined.heartbeat_interval_ms), (0, 5_000));
        assert_eq!(joined.assignment.unwrap().topic_partitions[0].partitions, [0, 1]);
        assert_eq!(client.call(1, &SHARE.heartbeat("a", joined.member_epoch)).assignment, None);
        joined.member_epoch
    };
    let fixture = Fixture::new().await;
    let epoch = fixture.client(join).await;
    let leave = move |mut client: Client| {
        until_some("the group has a coordinator", || SHARE.is_coordinated_by(&mut client).then_some(()));
        assert_eq!(client.call(1, &SHARE.heartbeat("a", epoch)).error_code, 0);
        let member = client.call(1, &SHARE.describe()).groups.remove(0).members.remove(0);
        assert_eq!((member.rack_id, member.client_id), (Some(text("west")), text("witness")));
        assert_eq!(member.assignment.topic_partitions[0].topic_name, name(TOPIC));
        assert_eq!(listed(&mut client, "Share"), ["billing share Stable"]);
        assert_eq!(listed(&mut client, "classic"), [""; 0]);
        for api in [Api::AlterShareGroupOffsets, Api::DeleteShareGroupOffsets, Api::DeleteGroups] {
            assert_eq!(SHARE.errors(&mut client, api), [68], "{api:?} with a member");
        }
        assert_eq!(client.call(1, &SHARE.heartbeat("a", -1)).member_epoch, -1);
        assert_eq!(listed(&mut client, "share"), ["billing share Empty"]);
        until_some("the offset is kept", || (SHARE.starts(&mut client, None) == [2, -1]).then_some(()));
        assert_eq!(SHARE.errors(&mut client, Api::DeleteGroups), [0; 0]);
        assert_eq!(SHARE.errors(&mut client, Api::DeleteGroups), [69]);
        assert_eq!(SHARE.starts(&mut client, Some(vec![0])), [-1]);
    };
    fixture.again().await.client(leave).await;
}

#[test]
fn wrong_requests_get_kafkas_errors() {
    with_client(|mut client| {
        SHARE.prepare(&mut client);
        for (request, code) in [
            (SHARE.heartbeat("", 0), 42),
            (SHARE.heartbeat(&"a".repeat(37), 0), 42),
            (SHARE.heartbeat("a", -2), 42),
            (SHARE.heartbeat("a", 0).with_subscribed_topic_names(Some(vec![])), 42),
            (SHARE.heartbeat("a", 0).with_rack_id(Some(text(""))), 42),
            (Share { group: "", ..SHARE }.heartbeat("a", 0), 42),
            (Share { topic: "__groups", ..SHARE }.heartbeat("a", 0), 17),
            (SHARE.heartbeat("a", 1), 69),
            (SHARE.heartbeat("a", 0), 0),
            (SHARE.heartbeat("b", 1), 25),
            (SHARE.heartbeat("a", 99), 110),
        ] {
            assert_eq!(client.call(1, &request).error_code, code, "{request:?}");
        }
        let classic = client.call(6, &DescribeGroupsRequest::default().with_groups(vec![SHARE.id()])).groups.remove(0);
        assert!(classic.error_code == 69 && classic.error_message.unwrap().contains("is a share group"));
        assert_eq!(client.call(9, &JoinGroupRequest::default().with_group_id(SHARE.id())).error_code, 23);
    });
}

#[test]
fn offsets_move_within_the_log_and_are_deleted_by_topic() {
    with_client(|mut client| {
        SHARE.prepare(&mut client);
        assert_eq!(SHARE.errors(&mut client, Api::DeleteShareGroupOffsets), [69]);
        assert_eq!(SHARE.alter(&mut client, &[4, -1, 0]), [0, 1, 1, 3]);
        for start in [3, 0, 2] {
            assert_eq!(SHARE.alter(&mut client, &[start, 0]), [0; 3]);
            assert_eq!(SHARE.starts(&mut client, None), [start, 0]);
        }
        assert_eq!(Share { topic: "absent", ..SHARE }.errors(&mut client, Api::DescribeShareGroupOffsets), [0; 0]);
        assert_eq!(SHARE.errors(&mut client, Api::DeleteShareGroupOffsets), [0; 0]);
        assert_eq!(SHARE.errors(&mut client, Api::DeleteShareGroupOffsets), [3]);
        assert_eq!(SHARE.starts(&mut client, None), [0; 0]);
        assert_eq!(SHARE.starts(&mut client, Some(vec![0, 1])), [-1, -1]);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_coordinator_changes_offsets_on_other_nodes() {
    let nodes = Fixture::three().await;
    let addresses = nodes.each_ref().map(Fixture::address);
    let test = move |mut client: Client| {
        client.create(TOPIC, 6);
        let mut clients = addresses.map(Client::connect);
        // Leaders of a new cluster may still move, so each step is offered to all nodes until one has done it.
        let mut until =
            |what, step: fn(&mut Client) -> bool| until_some(what, || clients.iter_mut().any(step).then_some(()));
        until("a node is not the coordinator", |client| SHARE.errors(client, Api::ShareGroupDescribe) == [16]);
        until("the offsets are set", |client| SHARE.alter(client, &[0; 6]) == [0; 7]);
        until("the offsets are read", |client| SHARE.starts(client, None) == [0; 6]);
        until("the group is deleted", |client| SHARE.errors(client, Api::DeleteGroups) == [69]);
        until("its queues are gone", |client| SHARE.starts(client, Some((0..6).collect())) == [-1; 6]);
    };
    nodes[0].client(test).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rule_for_the_group_does_not_open_its_topics() {
    let fixture = Fixture::new().await;
    let rule = AccessRule::allow("no-rule", Operation::All, ResourceKind::Group, GROUP);
    users::create(fixture.server.address()).await.add_rules(vec![rule]).await.unwrap();
    let test = |mut admin: Client| {
        let mut user = admin.another();
        log_in(&mut admin, "admin");
        log_in(&mut user, "no-rule");
        SHARE.prepare(&mut admin);
        SHARE.alter(&mut admin, &[2]);
        for api in [
            Api::ShareGroupHeartbeat,
            Api::DescribeShareGroupOffsets,
            Api::AlterShareGroupOffsets,
            Api::DeleteShareGroupOffsets,
        ] {
            assert_eq!(SHARE.errors(&mut user, api), [29], "{api:?}");
        }
        assert_eq!((SHARE.starts(&mut user, None), SHARE.starts(&mut admin, None)), (vec![], vec![2, -1]));
        admin.call(1, &SHARE.heartbeat("a", 0));
        let refused = user.call(1, &SHARE.describe());
        assert!(refused.groups[0].error_code == 29 && !format!("{refused:?}").contains(TOPIC), "{refused:?}");
    };
    fixture.client(test).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_queue_group_that_the_share_group_never_used_is_neither_deleted_nor_reset() {
    const OTHER: &str = "other";
    let fixture = Fixture::new().await;
    let prepare = |mut client: Client| {
        client.create(OTHER, 1);
        SHARE.prepare(&mut client);
        assert_eq!(SHARE.alter(&mut client, &[0, 0]), [0; 3]);
    };
    fixture.client(prepare).await;
    let admin = users::create(fixture.server.address()).await;
    admin.set_queue(OTHER, GROUP, QueueSettings::default(), QueueStart::End).await.unwrap();
    let delete = |mut client: Client| {
        log_in(&mut client, "admin");
        assert_eq!(SHARE.errors(&mut client, Api::DeleteGroups), [0; 0]);
    };
    fixture.client(delete).await;
    let left = admin.list_queues(None).await.unwrap();
    assert_eq!(left.iter().map(|queue| queue.topic.as_str()).collect::<Vec<_>>(), [OTHER]);

    // The coordinator's request is not open to clients, and the header of nodes gives a worker no more rights.
    let reads = [(ResourceKind::Group, GROUP), (ResourceKind::Topic, OTHER)];
    admin
        .add_rules(reads.map(|(kind, name)| AccessRule::allow("no-rule", Operation::Read, kind, name)).to_vec())
        .await
        .unwrap();
    let node = tonic::transport::Channel::from_shared(format!("http://{}", fixture.server.address())).unwrap();
    let mut queues = QueueServiceClient::new(node.connect().await.unwrap());
    for (user, is_proxied, words) in
        [("admin", false, "only for nodes"), ("admin", true, "only for nodes"), ("no-rule", true, "no permission")]
    {
        let mut request = tonic::Request::new(v1::SetQueueRequest {
            topic: OTHER.to_owned(),
            group: GROUP.to_owned(),
            partition: Some(0),
            if_missing: true,
            share_start_offset: Some(0),
            ..Default::default()
        });
        let login = format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{user}")));
        request.metadata_mut().insert("authorization", login.parse().unwrap());
        if is_proxied {
            request.metadata_mut().insert(PROXIED_METADATA_KEY, 1.into());
        }
        let refused = queues.set_queue(request).await.unwrap_err();
        assert!(refused.message().contains(words), "{refused:?}");
    }
}
