//! Consumer groups with the classic protocol: each API in every version, and the whole life of a group.

use std::thread;

use bytes::Bytes;
use highwater_kafka::api::Api;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, FindCoordinatorRequest, GroupId, HeartbeatRequest, JoinGroupRequest,
    JoinGroupResponse, LeaveGroupRequest, ListGroupsRequest, OffsetCommitRequest, OffsetDeleteRequest,
    OffsetFetchRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::harness::{Client, text, with_client};
use super::requests::name as topic_name;

pub(super) fn group(name: &str) -> GroupId {
    GroupId(text(name))
}

/// Returns the join request of a consumer that reads `orders`.
fn join(name: &str, member: &StrBytes) -> JoinGroupRequest {
    let metadata = [&[0, 1][..], &[0, 0, 0, 1], &[0, 6], b"orders", &[0xff; 4], &[0; 4]].concat();
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(Bytes::from(metadata));
    JoinGroupRequest::default()
        .with_group_id(group(name))
        .with_member_id(member.clone())
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(10_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
}

/// Joins, with a second attempt if the member id is required first.
pub(super) fn joined(client: &mut Client, version: i16, name: &str) -> JoinGroupResponse {
    let first = client.call(version, &join(name, &StrBytes::default()));
    if version < 4 {
        assert_eq!(first.error_code, 0, "version {version}");
        return first;
    }
    assert_eq!(first.error_code, 79, "version {version}");
    client.call(version, &join(name, &first.member_id))
}

/// Leaves a group, by the list of members that newer versions have; returns the error code.
fn leave(client: &mut Client, version: i16, name: &str, member: &JoinGroupResponse) -> i16 {
    let leave = LeaveGroupRequest::default().with_group_id(group(name));
    let gone = MemberIdentity::default().with_member_id(member.member_id.clone());
    let leave = match version >= 3 {
        true => leave.with_members(vec![gone]),
        false => leave.with_member_id(gone.member_id),
    };
    client.call(version, &leave).error_code
}

pub(super) fn commit(name: &str, member: &JoinGroupResponse, partition: i32, offset: i64) -> OffsetCommitRequest {
    let one = OffsetCommitRequestPartition::default().with_partition_index(partition).with_committed_offset(offset);
    let one = one.with_committed_metadata(Some(text("note"))).with_committed_leader_epoch(0);
    let topic = OffsetCommitRequestTopic::default().with_name(topic_name("orders")).with_partitions(vec![one]);
    OffsetCommitRequest::default()
        .with_group_id(group(name))
        .with_generation_id_or_member_epoch(member.generation_id)
        .with_member_id(member.member_id.clone())
        .with_topics(vec![topic])
}

/// Returns the committed offset of a partition, and the error code.
fn offset(client: &mut Client, version: i16, name: &str, partition: i32) -> (i64, i16) {
    let orders = topic_name("orders");
    let request = match version >= 8 {
        true => {
            let topic = OffsetFetchRequestTopics::default().with_name(orders).with_partition_indexes(vec![partition]);
            let asked = OffsetFetchRequestGroup::default().with_group_id(group(name)).with_topics(Some(vec![topic]));
            OffsetFetchRequest::default().with_groups(vec![asked])
        }
        false => {
            let topic = OffsetFetchRequestTopic::default().with_name(orders).with_partition_indexes(vec![partition]);
            OffsetFetchRequest::default().with_group_id(group(name)).with_topics(Some(vec![topic]))
        }
    };
    let answer = client.call(version, &request);
    if version >= 8 {
        let found = &answer.groups[0].topics[0].partitions[0];
        return (found.committed_offset, found.error_code + answer.groups[0].error_code);
    }
    let found = &answer.topics[0].partitions[0];
    (found.committed_offset, found.error_code + answer.error_code)
}

/// Deletes offsets; returns the error code of the request and of each partition.
fn forget(client: &mut Client, name: &str, partitions: &[i32]) -> (i16, Vec<i16>) {
    let one = |number: &i32| OffsetDeleteRequestPartition::default().with_partition_index(*number);
    let topic = OffsetDeleteRequestTopic::default().with_name(topic_name("orders"));
    let topic = topic.with_partitions(partitions.iter().map(one).collect());
    let answer = client.call(0, &OffsetDeleteRequest::default().with_group_id(group(name)).with_topics(vec![topic]));
    let codes = answer.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code);
    (answer.error_code, codes.collect())
}

/// Calls one API in one version, after the calls that it needs.
pub(crate) fn ask(client: &mut Client, api: Api, version: i16) {
    let name = format!("{}-{version}", api.name());
    match api {
        Api::FindCoordinator => {
            let request = match version >= 4 {
                true => FindCoordinatorRequest::default().with_coordinator_keys(vec![text(&name)]),
                false => FindCoordinatorRequest::default().with_key(text(&name)),
            };
            let answer = client.call(version, &request);
            let (code, node) = match version >= 4 {
                true => (answer.coordinators[0].error_code, answer.coordinators[0].node_id),
                false => (answer.error_code, answer.node_id),
            };
            assert_eq!((code, node.0), (0, 1), "version {version}");
        }
        Api::JoinGroup => {
            let joined = joined(client, version, &name);
            assert_eq!((joined.error_code, joined.generation_id, joined.members.len()), (0, 1, 1), "version {version}");
            assert_eq!(joined.leader, joined.member_id);
        }
        Api::SyncGroup | Api::Heartbeat | Api::LeaveGroup | Api::OffsetCommit => of_member(client, api, version, &name),
        Api::OffsetFetch => {
            assert_eq!(offset(client, version, &name, 1), (-1, 0), "a missing offset is not an error")
        }
        Api::ListGroups => {
            joined(client, 9, &name);
            let answer = client.call(version, &ListGroupsRequest::default());
            assert_eq!(answer.error_code, 0);
            assert!(answer.groups.iter().any(|listed| listed.group_id.0.as_str() == name), "version {version}");
        }
        Api::DescribeGroups => {
            joined(client, 9, &name);
            let request = DescribeGroupsRequest::default().with_groups(vec![group(&name), group("absent")]);
            let answer = client.call(version, &request);
            assert_eq!((answer.groups[0].error_code, answer.groups[0].members.len()), (0, 1), "version {version}");
            let absent = &answer.groups[1];
            assert_eq!((absent.error_code, absent.group_state.as_str()), (if version >= 6 { 69 } else { 0 }, "Dead"));
        }
        Api::DeleteGroups => {
            let request = DeleteGroupsRequest::default().with_groups_names(vec![group("absent")]);
            assert_eq!(client.call(version, &request).results[0].error_code, 69);
        }
        Api::OffsetDelete => {
            let nobody = JoinGroupResponse::default().with_generation_id(-1);
            client.call(8, &commit(&name, &nobody, 1, 5));
            assert_eq!(forget(client, &name, &[1, 9]), (0, vec![0, 3]));
            assert_eq!(offset(client, 8, &name, 1), (-1, 0));
        }
        other => panic!("{} is not about groups", other.name()),
    }
}

/// Calls an API that only members may use.
fn of_member(client: &mut Client, api: Api, version: i16, name: &str) {
    let me = joined(client, 9, name);
    let sync = |generation| {
        let given = SyncGroupRequestAssignment::default().with_member_id(me.member_id.clone());
        SyncGroupRequest::default()
            .with_group_id(group(name))
            .with_generation_id(generation)
            .with_member_id(me.member_id.clone())
            .with_protocol_type(Some(text("consumer")))
            .with_protocol_name(Some(text("range")))
            .with_assignments(vec![given.with_assignment(Bytes::from_static(b"all"))])
    };
    match api {
        Api::SyncGroup => {
            assert_eq!(client.call(version, &sync(7)).error_code, 22, "another generation");
            let synced = client.call(version, &sync(me.generation_id));
            assert_eq!((synced.error_code, &synced.assignment[..]), (0, &b"all"[..]), "version {version}");
        }
        Api::Heartbeat => {
            client.call(5, &sync(me.generation_id));
            let beat = HeartbeatRequest::default().with_group_id(group(name)).with_generation_id(me.generation_id);
            assert_eq!(client.call(version, &beat.clone().with_member_id(me.member_id.clone())).error_code, 0);
            assert_eq!(client.call(version, &beat.with_member_id(text("other"))).error_code, 25);
        }
        Api::LeaveGroup => assert_eq!(leave(client, version, name, &me), 0, "version {version}"),
        _ => {
            client.call(5, &sync(me.generation_id));
            let answer = client.call(version, &commit(name, &me, 1, 5));
            assert_eq!(answer.topics[0].partitions[0].error_code, 0, "version {version}");
            let absent = client.call(version, &commit(name, &me, 9, 5));
            assert_eq!(absent.topics[0].partitions[0].error_code, 3);
            assert_eq!(offset(client, 8, name, 1), (5, 0));
        }
    }
}

#[test]
fn two_members_share_a_group_and_one_leaves() {
    with_client(|mut first| {
        first.create("orders", 2);
        let one = joined(&mut first, 9, "shared");
        assert_eq!(one.generation_id, 1);
        // The second member waits until the first has joined again.
        let mut second = first.another();
        let second = thread::spawn(move || {
            let two = joined(&mut second, 9, "shared");
            (second, two)
        });
        let beat = HeartbeatRequest::default().with_group_id(group("shared")).with_generation_id(1);
        let beat = beat.with_member_id(one.member_id.clone());
        while first.call(4, &beat).error_code != 27 {
            thread::sleep(std::time::Duration::from_millis(20));
        }
        let one = first.call(9, &join("shared", &one.member_id));
        let (mut second, two) = second.join().unwrap();
        assert_eq!((one.generation_id, two.generation_id, one.leader == two.leader), (2, 2, true));
        assert_eq!(one.members.len() + two.members.len(), 2, "only the leader of the group gets the list of members");
        assert_eq!(leave(&mut second, 5, "shared", &two), 0);
        let busy = DeleteGroupsRequest::default().with_groups_names(vec![group("shared")]);
        assert_eq!(first.call(2, &busy).results[0].error_code, 68, "one is left");
    });
}

#[test]
fn offsets_are_forgotten_where_no_member_reads() {
    with_client(|mut client| {
        client.create("orders", 2);
        assert_eq!(forget(&mut client, "absent", &[0]), (69, vec![]));
        assert_eq!(forget(&mut client, "", &[0]), (24, vec![]));
        let me = joined(&mut client, 9, "readers");
        assert_eq!(forget(&mut client, "readers", &[1, 9]), (0, vec![86, 3]), "a member reads it");
        assert_eq!(leave(&mut client, 5, "readers", &me), 0);
        let nobody = JoinGroupResponse::default().with_generation_id(-1);
        for partition in [0, 1] {
            client.call(8, &commit("readers", &nobody, partition, 5));
        }
        assert_eq!(forget(&mut client, "readers", &[1]), (0, vec![0]));
        assert_eq!((offset(&mut client, 8, "readers", 0), offset(&mut client, 8, "readers", 1)), ((5, 0), (-1, 0)));
        assert_eq!(forget(&mut client, "readers", &[1]), (0, vec![0]), "a missing offset counts as deleted");
        // The subscriptions of members with other protocol types are not known.
        let other = |member: &StrBytes| join("others", member).with_protocol_type(text("connect"));
        let first = client.call(9, &other(&StrBytes::default()));
        assert_eq!(client.call(9, &other(&first.member_id)).error_code, 0);
        assert_eq!(forget(&mut client, "others", &[0]), (68, vec![]));
    });
}

#[test]
fn only_members_commit_while_there_are_any() {
    with_client(|mut client| {
        client.create("orders", 1);
        let commit = |client: &mut Client, member: &str| {
            let by = JoinGroupResponse::default().with_generation_id(-1).with_member_id(text(member));
            client.call(8, &commit("readers", &by, 0, 5)).topics[0].partitions[0].error_code
        };
        assert_eq!(commit(&mut client, ""), 0);
        assert_eq!(commit(&mut client, "gone"), 0, "a commit without a generation is not made as a member");
        let me = joined(&mut client, 9, "readers");
        assert_eq!((commit(&mut client, ""), commit(&mut client, "gone")), (25, 25));
        assert_eq!(leave(&mut client, 5, "readers", &me), 0);
        assert_eq!(commit(&mut client, ""), 0);
    });
}

#[test]
fn what_is_wrong_with_a_join_is_said_in_kafkas_order() {
    with_client(|mut client| {
        let good = join("g", &StrBytes::default());
        let timeout = good.clone().with_session_timeout_ms(0);
        let bare = good.clone().with_protocols(vec![]);
        let cases = [
            ("nothing is valid", JoinGroupRequest::default(), 24),
            ("all but the group", timeout.clone().with_protocol_type(text("")).with_protocols(vec![]), 26),
            ("the time-out", timeout, 26),
            ("no type", good.clone().with_protocol_type(text("")), 23),
            ("no protocol", bare, 23),
            ("an unknown member", good.with_member_id(text("gone")), 25),
        ];
        for (what, request, code) in cases {
            assert_eq!(client.call(3, &request).error_code, code, "{what}");
        }
    });
}
