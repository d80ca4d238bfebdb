//! The operator's calls for consumer groups: requests reach the server complete, refusals are returned, and changes are
//! not repeated.

use std::time::Duration;

use crate::scripted::{Server, error, status};
use highwater_client::{
    Admin, CommitOffset, ErrorCode, GroupState, Offset, Outcome, PartitionId, Position, RequestError, SeekGroup,
    SeekTo, TopicName, TopicPartitionName,
};

async fn start() -> (Server, Admin) {
    let server = Server::start(1).await;
    let admin = server.connect().await.admin();
    (server, admin)
}

#[tokio::test]
async fn a_seek_is_only_retried_if_it_changes_nothing() {
    let (server, admin) = start().await;
    let seek = SeekGroup::new("g").topic("t", Position::Start).partition("u", PartitionId::new(2), SeekTo::Shift(-5));
    server.cut_call();
    let changes = admin.seek_group(seek.clone().validate_only(true)).await.unwrap();
    assert_eq!((changes[0].from, changes[0].to), (None, Offset::new(7).unwrap()));
    assert_eq!(server.calls().len(), 2);
    server.cut_call();
    let failed = admin.seek_group(seek.clone()).await.unwrap_err();
    assert_eq!(failed.outcome(), Outcome::Unknown, "{failed}");
    let seeks = server.calls();
    assert_eq!(seeks.len(), 1, "the change is not repeated");
    for part in ["group: \"g\"", "partition: None", "partition: Some(2)", "force: false, validate_only: false"] {
        assert!(seeks[0].contains(part), "{part} is missing in {}", seeks[0]);
    }
}

#[tokio::test]
async fn refusals_are_returned_with_their_codes() {
    let (server, admin) = start().await;
    let refusal = status(&error(ErrorCode::GroupNotEmpty, "group 'g' has members"));
    server.fail_call(refusal.clone());
    let failed = admin.seek_group(SeekGroup::new("g").topic("t", Position::End)).await.unwrap_err();
    assert_eq!((failed.code(), failed.outcome()), (Some(ErrorCode::GroupNotEmpty), Outcome::NotDone));
    server.fail_call(refusal);
    let failed = admin.delete_group("g").await.unwrap_err();
    assert_eq!(failed.code(), Some(ErrorCode::GroupNotEmpty));
    server.fail_call(status(&error(ErrorCode::UnknownMember, "no member 'm'")));
    let failed = admin.fence_member("g", "m").await.unwrap_err();
    assert!(failed.to_string().contains("'m'") && !failed.is_retryable(), "{failed}");
    let failed = admin.seek_group(SeekGroup::new("g").topic("a/b", Position::End)).await.unwrap_err();
    assert!(matches!(failed, RequestError::InvalidTopicName { .. }), "{failed}");
}

#[tokio::test]
async fn groups_are_listed_and_described() {
    let (_server, admin) = start().await;
    let listed = admin.list_groups(&[GroupState::Empty, GroupState::Stable]).await.unwrap();
    assert_eq!(
        listed.iter().map(|group| group.state).collect::<Vec<_>>(),
        [Some(GroupState::Empty), Some(GroupState::Stable)]
    );
    let shown = admin.describe_group("g").await.unwrap();
    assert_eq!((shown.group.as_str(), shown.generation.get()), ("g", 7));
    assert_eq!(shown.members[0].partitions[0].to_string(), "t-3");
    assert_eq!(shown.offsets[0].lag, Some(Duration::from_millis(1_500)));
    assert_eq!((shown.offsets[0].offset, shown.offsets[0].lag_records), (None, Some(4)));
}

#[tokio::test]
async fn refused_offsets_are_returned_one_by_one() {
    let (_server, admin) = start().await;
    let topic = TopicName::new("t").unwrap();
    let commit =
        |partition| CommitOffset::new(topic.clone(), PartitionId::new(partition), Offset::ZERO).metadata("run 7");
    let refused = admin.commit_group_offsets("g", vec![commit(0), commit(9)]).await.unwrap();
    assert_eq!(refused.iter().map(|refused| refused.partition.to_string()).collect::<Vec<_>>(), ["t-9"]);
    assert_eq!(refused[0].error.code, ErrorCode::UnknownPartition);
    let refused =
        admin.delete_group_offsets("g", &[TopicPartitionName::new(topic.clone(), PartitionId::new(1))]).await.unwrap();
    assert!(refused.is_empty());
    admin.delete_group("g").await.unwrap();
    admin.fence_member("g", "m").await.unwrap();
}
