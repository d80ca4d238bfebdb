//! An entry of a kind that the state of a partition does not know.

use highwater_storage::EntryKind;

use super::*;
use crate::raft::ProposeError;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_that_the_state_does_not_know_stops_the_replica() {
    let rig = Rig::new();
    let replica = Replica::open(rig.spec(rig.log(), test_state())).await.unwrap();
    replica.initialize(&[NODE]).await.unwrap();
    replica.wait_until_serving().await.unwrap();
    let lost = replica.propose(EntryKind::Metadata, Bytes::from_static(b"?")).await.unwrap_err();
    assert_eq!(lost, ProposeError::OutcomeUnknown);
    let failure = tokio::time::timeout(Duration::from_secs(20), replica.failed()).await.unwrap();
    assert!(failure.to_string().contains("cannot be applied"), "{failure}");
    assert!(!replica.leadership().borrow().serves_writes);
}
