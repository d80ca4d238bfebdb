//! Any node shows the queues, connections and consumers of the whole cluster.

use highwater_net::Tls;
use serde_json::json;

use super::harness::{Wire, until, with_three};
use super::http::http;
use crate::amqp::harness::Client;
use crate::http::each;
use crate::users;

#[test]
fn a_node_without_the_queue_shows_it_and_the_clients_of_other_nodes() {
    with_three(Wire::Memory, async |cluster| {
        let topic = cluster.create_topic("orders", 1, 1).await;
        let leader = cluster.leader(&topic, 0).await;
        let (asked, third) = (leader % 3 + 1, (leader + 1) % 3 + 1);
        users::create(cluster.server(asked).address()).await;
        let api = |user| http(cluster, asked).as_user(user);
        let (admin, stranger) = (api("admin"), api("no-rule"));
        // Every node has the users too once this is answered.
        admin.put("/api/queues/%2F/orders", json!({"durable": true})).await.is(201);
        let connect = async |number, user: &str| {
            let mut client = Client::connect_to(&cluster.server(number), &Tls::default()).await;
            client.log_in("PLAIN", &format!("\0{user}\0{user}")).await;
            client.opened(0, 0, 0).await
        };
        let (mut worker, _idle) = (connect(leader, "admin").await, connect(third, "no-rule").await);
        worker.consume("orders").await;
        worker.publish("orders", b"1").await;
        worker.message().await;

        let queue = "/api/queues/%2F/orders?columns=messages_unacknowledged,consumers";
        assert_eq!(admin.get(queue).await.is(200), json!({"messages_unacknowledged": 1, "consumers": 1}));
        assert_eq!(each(&admin.get("/api/connections?sort=user").await.is(200), "user"), json!(["admin", "no-rule"]));
        assert_eq!(each(&stranger.get("/api/connections").await.is(200), "user"), json!(["no-rule"]));
        stranger.send("DELETE", "/api/connections/username/admin", "").await.is(401);
        for path in ["/api/consumers", "/console/amqp/consumers"] {
            assert!(admin.get(path).await.text.contains("orders") && !stranger.get(path).await.text.contains("orders"));
        }

        cluster.kill(leader).await;
        until("the page says what it lacks", async || {
            admin.get("/console/amqp/connections").await.text.contains("did not answer, so its clients are missing")
        })
        .await;
        admin.get(queue).await.is(503);
        assert_eq!(admin.get("/api/queues?disable_stats=true").await.is(200)[0]["name"], "orders");
    });
}
