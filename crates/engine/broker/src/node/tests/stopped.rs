//! A committed entry that the logic of its partition does not understand.

use highwater_storage::EntryKind;

use super::restore::until;
use super::*;

async fn until_stopped(node: &Node) {
    let partition = || node.router().partition(&name("broken"), PartitionId::new(0));
    until(async || matches!(partition(), Err(RouteError::Stopped { .. }))).await;
}

#[test]
fn an_entry_that_cannot_be_applied_stops_its_partition_at_each_start_and_never_the_node() {
    let dir = TempDir::new().unwrap();
    live(&dir, async |node| {
        create(node, topic("broken", 1)).await;
        create(node, topic("sound", 1)).await;
        append(node, "broken", b"first").await.unwrap();
        let handle = node.router().partition(&name("broken"), PartitionId::new(0)).unwrap();
        handle.replica().propose(EntryKind::GroupDelta, Bytes::from_static(&[0xFF; 8])).await.unwrap_err();
        until_stopped(node).await;
        append(node, "sound", b"one").await.unwrap();
    });
    live(&dir, async |node| {
        until_stopped(node).await;
        append(node, "sound", b"two").await.unwrap();
        node.controller().delete_topic(name("broken")).await.unwrap();
        create(node, topic("broken", 1)).await;
        assert_eq!(append(node, "broken", b"anew").await, Ok(Offset::ZERO));
    });
}
