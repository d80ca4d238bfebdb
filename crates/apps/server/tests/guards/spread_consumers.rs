//! A consumer has a link to every partition of its queue, so it counts against its user's share once for each.

use highwater_amqp_wire::Method;
use highwater_routing::table::{Table, Value};
use highwater_runtime::admission::Holder;
use highwater_service::Budget;
use highwater_tests::wait::until;

use super::harness::{GREEDY, Node};
use crate::amqp::harness::declare;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_needs_a_place_for_each_partition() {
    let node = Node::start(&[]).await;
    let share = node.fixture.server.budgets().share(Budget::Channels, Some(&Holder::User(GREEDY.into())));
    let mut client = node.amqp(GREEDY).await;
    let declared = client.call(declare("team.wide", Table::from([("x-initial-partitions", Value::I32(4))]))).await;
    assert!(matches!(declared, Method::QueueDeclareOk { .. }), "{declared:?}");
    client.consume("team.wide").await;
    until("the channel and four partitions are counted", async || share.held() == 5).await;
    client.call(Method::BasicCancel { consumer: "c".into(), no_wait: false }).await;
    assert_eq!(share.held(), 1);

    let _others = share.try_acquire(share.available() - 2).unwrap();
    client.consume("team.wide").await;
    client.expect_error(530, "channels and consumers").await;
}
