//! The producer tables of a node share a budget.

use highwater_types::batch::{NO_HEADERS, ProducerStamp};
use highwater_types::{ProducerEpoch, ProducerId, Sequence};

use super::restore::until;
use super::*;
use crate::partition::PartitionHandle;

async fn with_producers(node: &Node, named: &str, count: i64) -> PartitionHandle {
    create(node, topic(named, 1)).await;
    let handle = node.router().partition(&name(named), PartitionId::new(0)).unwrap();
    for id in (0..count).map(ProducerId::new) {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.set_producer(ProducerStamp { id, epoch: ProducerEpoch::new(0), first_sequence: Sequence::new(0) });
        builder.append(Clock::system().now(), None, None, NO_HEADERS).unwrap();
        let batch = ValidBatch::check(builder.finish().unwrap(), 1 << 20).unwrap();
        let permit = ByteBudget::new(1 << 20).acquire(1).await.unwrap();
        handle.append(batch, Acks::Quorum, permit).await.unwrap().await.unwrap();
    }
    handle
}

#[test]
fn the_partition_with_the_most_producers_forgets_its_oldest() {
    let dir = TempDir::new().unwrap();
    let mut options = options(&dir);
    // A quarter of it holds 20 producers.
    options.state_memory_bytes = 4 * 20 * 320;
    runtime().block_on(async {
        let node = Node::start(options).await.unwrap();
        let few = with_producers(&node, "few", 5).await;
        let many = with_producers(&node, "many", 40).await;
        until(async || many.producers().len() <= 15).await;
        assert_eq!(many.producers().last().unwrap().id, ProducerId::new(39));
        assert_eq!(few.producers().len(), 5);
        node.shutdown().await.unwrap();
    });
}
