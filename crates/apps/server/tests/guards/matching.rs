//! Costly matching waits for a place of its own user, and has the same result as any other.

use highwater_amqp_wire::Method;
use highwater_routing::message::Message;
use highwater_routing::table::{Table, Value};
use highwater_runtime::admission::Holder;
use highwater_service::Budget;
use highwater_tests::resp;

use super::budgets::after_waiting;
use super::harness::{GREEDY, Node, OTHER, publish};
use crate::amqp::harness::declare;

/// Subscribes to 200 costly patterns, and returns a channel that matches one of them.
async fn subscribe(client: &mut resp::Client) -> String {
    for number in 0..200 {
        client.call(&["PSUBSCRIBE", &format!("team.a*{}b{number}.*", "a".repeat(200))]).await.unwrap();
    }
    format!("team.{}b99.", "a".repeat(900))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn patterns_cost_only_the_publishers_of_their_channels() {
    let node = Node::start(&[]).await;
    let mut subscriber = node.redis(GREEDY).await;
    let channel = subscribe(&mut subscriber).await;
    let mut greedy = node.redis(GREEDY).await;
    for command in [&["PUBLISH", &channel, "news"][..], &["KEYS", "*"], &["SCAN", "0"], &["PUBSUB", "CHANNELS"]] {
        after_waiting(&node, Budget::Matching, greedy.call(command)).await.unwrap();
    }
    assert_eq!(subscriber.next().await.unwrap().items()[3].text(), "news");

    let share = node.fixture.server.budgets().share(Budget::Matching, Some(&Holder::User(GREEDY.into())));
    let _taken = share.acquire(share.total()).await.unwrap();
    assert_eq!(greedy.call(&["PUBLISH", &channel.replace(".a", ".b"), ""]).await.unwrap().number(), 0);
    assert_eq!(node.redis(OTHER).await.call(&["PUBLISH", &channel, ""]).await.unwrap().number(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn publications_and_dead_letters_pass_costly_bindings_on_another_thread() {
    let node = Node::start(&[]).await;
    let mut client = node.amqp(GREEDY).await;
    let exchange = serde_json::json!({"type": "topic"});
    assert!(node.http("admin").put("/api/exchanges/%2F/team.x", exchange).await.status < 300);
    client.declare("team.q").await;
    let binding = serde_json::json!({"routing_key": "#.*.".repeat(60)});
    assert!(node.http("admin").post("/api/bindings/%2F/e/team.x/q/team.q", binding).await.status < 300);
    let key = ".".repeat(200);
    let arguments = Table::from([
        ("x-message-ttl", Value::I32(1)),
        ("x-dead-letter-exchange", "team.x".into()),
        ("x-dead-letter-routing-key", key.as_str().into()),
    ]);
    assert!(matches!(client.call(declare("team.dying", arguments)).await, Method::QueueDeclareOk { .. }));
    client.consume("team.q").await;
    for (exchange, key) in [("team.x", key.as_str()), ("", "team.dying")] {
        let message =
            Message { exchange: exchange.into(), routing_key: key.into(), body: "job".into(), ..Message::default() };
        let pass = async {
            publish(&mut client, &message).await;
            client.message().await
        };
        assert_eq!(after_waiting(&node, Budget::Matching, pass).await, b"job");
    }
}
