//! Costly matching waits for a place of its own user, and has the same result as any other.

use highwater_amqp_wire::Method;
use highwater_routing::message::Message;
use highwater_routing::table::{Table, Value};
use highwater_runtime::admission::Holder;
use highwater_service::Budget;
use highwater_tests::resp;
use highwater_tests::wait::until;

use super::budgets::after_waiting;
use super::harness::{GREEDY, JOBS, Node, OTHER, publish};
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_with_many_subscriptions_pauses_and_a_refused_one_leaves_none() {
    let node = Node::start(&[]).await;
    let mut client = node.redis(GREEDY).await;
    let names: Vec<_> = (0..300).map(|number| format!("team.{number}")).collect();
    for (name, last) in [("SUBSCRIBE", 300), ("PSUBSCRIBE", 600), ("UNSUBSCRIBE", 300), ("PUNSUBSCRIBE", 0)] {
        let command: Vec<_> = std::iter::once(name).chain(names.iter().map(String::as_str)).collect();
        let mut answer = after_waiting(&node, Budget::Matching, client.call(&command)).await.unwrap();
        for _ in 1..names.len() {
            answer = client.next().await.unwrap();
        }
        assert_eq!(answer.items()[2].number(), last);
    }
    let command: Vec<_> =
        std::iter::once("SUBSCRIBE").chain(names.iter().map(String::as_str)).chain(["secret"]).collect();
    let _refusal = client.call(&command).await;
    assert_eq!(client.call(&["PUBLISH", "team.0", ""]).await.unwrap().number(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_messages_of_another_node_disconnect_costly_subscribers_and_leave_no_gap() {
    let node = Node::of_three().await;
    let mut costly = node.redis(GREEDY).await;
    let channel = subscribe(&mut costly).await;
    let mut plain = node.redis(OTHER).await;
    plain.call(&["SUBSCRIBE", &channel]).await.unwrap();
    let mut modest = node.redis(OTHER).await;
    modest.call(&["PSUBSCRIBE", "team.*"]).await.unwrap();
    let router = node.others[0].server.node().router();
    until("the other node knows the rules", async || router.topic(&JOBS.parse().unwrap()).is_ok()).await;
    let mut publisher = Node::redis_at(&node.others[0], OTHER).await;
    until("the nodes are connected", async || {
        Node::redis_at(&node.others[0], OTHER).await.call(&["PUBSUB", "NUMPAT"]).await.unwrap().number() > 0
    })
    .await;

    let holder = Holder::User(OTHER.into()).part("forwarded");
    let share = node.fixture.server.budgets().share(Budget::Matching, Some(&holder));
    let taken = share.acquire(share.total()).await.unwrap();
    // Each returns when its node gives up waiting for this one.
    for body in ["first", "second"] {
        publisher.call(&["PUBLISH", &channel, body]).await.unwrap();
    }
    drop(taken);
    for body in ["first", "second"] {
        assert_eq!(plain.next().await.unwrap().items()[2].text(), body);
        assert_eq!(modest.next().await.unwrap().items()[3].text(), body);
    }
    let subscriptions = node.fixture.server.budgets().whole(Budget::Channels);
    until("the costly subscriber is disconnected", async || subscriptions.held() == 2).await;

    let _taken = share.acquire(share.total()).await.unwrap();
    publisher.call(&["PUBLISH", &channel, "lost"]).await.unwrap();
    until("those who miss a message are disconnected", async || subscriptions.held() == 0).await;
}
