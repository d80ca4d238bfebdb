//! Descriptions of groups: each front shows the members that use the other front, with their partitions.

use bytes::{Buf, Bytes};
use highwater_client::Client as OurClient;
use highwater_proto::v1;
use highwater_proto::v1::group_service_client::GroupServiceClient;
use kafka_protocol::messages::describe_groups_response::DescribedGroup;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{DescribeGroupsRequest, GroupId, JoinGroupRequest, ListGroupsRequest, SyncGroupRequest};

use super::harness::{Client, Fixture, text, until_some};

fn describe(client: &mut Client, group: &str) -> DescribedGroup {
    let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(text(group))]);
    client.call(6, &request).groups.remove(0)
}

/// Returns the listed groups with their types, states and protocol types.
fn list(client: &mut Client, states: &[&str], types: &[&str]) -> Vec<[String; 4]> {
    let texts = |words: &[&str]| words.iter().map(|word| text(word)).collect();
    let request = ListGroupsRequest::default().with_states_filter(texts(states)).with_types_filter(texts(types));
    let listed = client.call(5, &request).groups.into_iter();
    let words = listed.map(|one| [one.group_id.0, one.protocol_type, one.group_state, one.group_type]);
    words.map(|words| words.map(|word| word.to_string())).collect()
}

/// Returns the assignment of a Kafka consumer: partitions 0 and 2 of `orders`, and one of a deleted topic.
fn assignment() -> Bytes {
    let orders = [&[0, 6][..], b"orders", &[0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 2]].concat();
    let gone = [&[0, 4][..], b"gone", &[0, 0, 0, 1, 0, 0, 0, 0]].concat();
    [&[0, 1, 0, 0, 0, 2][..], &orders, &gone, &[0xff; 4]].concat().into()
}

/// Joins a group alone, with this protocol type, and takes that assignment.
fn join_alone(client: &mut Client, group: &str, kind: &str) {
    let metadata = [&[0, 1, 0, 0, 0, 1, 0, 6][..], b"orders", &[0xff; 4]].concat();
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(metadata.into());
    let request = JoinGroupRequest::default().with_group_id(GroupId(text(group))).with_session_timeout_ms(30_000);
    let request = request.with_rebalance_timeout_ms(10_000).with_protocol_type(text(kind));
    let joined = client.call(3, &request.with_protocols(vec![protocol]));
    assert_eq!(joined.error_code, 0);
    let given = SyncGroupRequestAssignment::default().with_member_id(joined.member_id.clone());
    let request = SyncGroupRequest::default().with_group_id(GroupId(text(group)));
    let request = request.with_generation_id(joined.generation_id).with_member_id(joined.member_id);
    let request = request.with_assignments(vec![given.with_assignment(assignment())]);
    assert_eq!(client.call(3, &request).error_code, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_of_kafkas_protocol_are_shown_with_their_partitions() {
    let fixture = Fixture::new().await;
    let run = |mut client: Client| {
        client.create("orders", 3);
        join_alone(&mut client, "readers", "consumer");
        join_alone(&mut client, "workers", "connect");
    };
    fixture.client(run).await;
    let url = format!("http://{}", fixture.server.address());
    let mut groups = GroupServiceClient::connect(url).await.unwrap();
    let mut described = async |group: &str| {
        let request = v1::DescribeGroupRequest { group: group.to_owned() };
        groups.describe_group(request).await.unwrap().into_inner().group.unwrap()
    };
    let readers = described("readers").await;
    let member = &readers.members[0];
    let held: Vec<_> = member.partitions.iter().map(|at| (at.topic.as_str(), at.partition)).collect();
    assert_eq!(held, [("orders", 0), ("orders", 2)]);
    let read: Vec<_> = readers.offsets.iter().map(|of| (of.partition, of.member_id == member.member_id)).collect();
    assert_eq!(read, [(0, true), (2, true)], "although nothing is committed");
    assert!(described("workers").await.members[0].partitions.is_empty(), "the assignment of others is opaque");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kafkas_tools_see_our_members_as_consumers() {
    let fixture = Fixture::new().await;
    fixture.client(|mut client| client.create("orders", 3)).await;
    let ours = OurClient::connect(&fixture.server.address().to_string()).await.unwrap();
    let consumer = ours.consumer("ours").topics(["orders"]).build().await.unwrap();
    let run = |mut client: Client| {
        let found = until_some("the group is stable", || {
            Some(describe(&mut client, "ours")).filter(|found| found.group_state.as_str() == "Stable")
        });
        assert_eq!((found.protocol_type.as_str(), found.members.len()), ("consumer", 1));
        let mut given = found.members[0].member_assignment.clone();
        assert_eq!((given.get_i16(), given.get_i32(), given.get_i16()), (0, 1, 6));
        assert_eq!(given.split_to(6), "orders");
        let partitions: Vec<i32> = (0..given.get_i32()).map(|_| given.get_i32()).collect();
        assert_eq!((partitions, given.get_i32()), (vec![0, 1, 2], -1));
        let mut read = found.members[0].member_metadata.clone();
        assert_eq!((read.get_i16(), read.get_i32(), read.get_i16()), (0, 1, 6));
        assert_eq!(read, [&b"orders"[..], &[0xff; 4]].concat());
        join_alone(&mut client, "theirs", "connect");
        let ours = ["ours", "consumer", "Stable", "classic"].map(str::to_owned);
        let theirs = ["theirs", "connect", "Stable", "classic"].map(str::to_owned);
        assert_eq!(list(&mut client, &[], &[]), [ours.clone(), theirs.clone()]);
        assert_eq!(list(&mut client, &["stable", "Dead"], &["Classic"]), [ours, theirs]);
        assert!(list(&mut client, &["Empty"], &[]).is_empty() && list(&mut client, &[], &["share"]).is_empty());
    };
    fixture.client(run).await;
    drop(consumer);
}
