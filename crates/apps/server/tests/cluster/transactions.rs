//! Our own clients with transactions and compaction, on three nodes.

use std::time::Duration;

use highwater_client::{Client, ErrorCode, MessageOutcome, NewTopic, QueueMessage, Record, Settled};

use super::harness::{Wire, until, with_three};
use super::queues::{GROUP, counts};

pub(super) async fn values(client: &Client, topic: &str) -> Vec<String> {
    let (mut reader, mut values) = (client.reader().topic(topic).stop_at_end().build().await.unwrap(), Vec::new());
    while let Some(record) = reader.next_record().await {
        values.push(String::from_utf8(record.unwrap().value.unwrap_or_default().into()).unwrap());
    }
    values.sort();
    values
}

async fn receive(queue: &highwater_client::Queue) -> QueueMessage {
    queue.receive(1, Duration::from_secs(20)).await.unwrap().remove(0)
}

#[test]
fn each_message_has_its_results_published_once_while_nodes_are_killed() {
    with_three(Wire::Grpc, async |cluster| {
        let orders = cluster.create_topic("orders", 3, 3).await;
        cluster.create_topic("invoices", 3, 3).await;
        cluster.create_topic("mails", 1, 3).await;
        // A message on its way through a killed node comes back only when its lease has expired.
        let settings = serde_json::json!({"lease": "8s", "max_attempts": 100});
        super::http::http(cluster, 1).put(&format!("/v1/queues/orders/{GROUP}"), settings).await.is(201);
        let client = cluster.client().await;
        let worker = client.worker("orders", GROUP).concurrency(8).build();
        let task = tokio::spawn(worker.run(|message: QueueMessage| async move {
            let result = |topic: &str| (topic.to_owned(), Record::new(message.record.value.clone().unwrap()));
            MessageOutcome::AckAndPublish(vec![result("invoices"), result("mails")])
        }));
        let producer = client.producer().build();
        for number in 0..120 {
            producer.send_and_wait("orders", Record::new(number.to_string()).key(number.to_string())).await.unwrap();
            if number == 50 {
                until("results arrive", async || !values(&client, "mails").await.is_empty()).await;
            } else if number == 60 || number == 90 {
                let leader = cluster.leader(&orders, number / 45).await;
                cluster.kill(leader).await;
                cluster.start_one(leader).await.unwrap();
            }
        }
        until("all are done", async || counts(&client).await == Some((120, 0))).await;
        for topic in ["invoices", "mails"] {
            assert_eq!(values(&client, topic).await, values(&client, "orders").await);
        }
        task.abort();
    });
}

#[test]
fn an_ack_that_is_refused_or_repeated_publishes_nothing() {
    with_three(Wire::Grpc, async |cluster| {
        cluster.create_topic("orders", 1, 1).await;
        cluster.create_topic("invoices", 1, 1).await;
        let client = cluster.client().await;
        client.producer().build().send_and_wait("orders", Record::new("tea")).await.unwrap();
        let queue = client.queue("orders", GROUP);
        let publish = async |message: &QueueMessage, topic, value: &'static str| {
            let outcome = message.settle(MessageOutcome::ack_and_publish(topic, [Record::new(value)]));
            queue.settle([outcome]).await.unwrap().remove(0).map_err(|error| error.code)
        };
        let released = receive(&queue).await;
        queue.settle([released.release()]).await.unwrap();
        let message = receive(&queue).await;
        assert_eq!(publish(&released, "invoices", "late").await, Err(ErrorCode::LeaseLost));
        assert_eq!(publish(&message, "absent", "lost").await, Err(ErrorCode::UnknownTopic));
        let both = tokio::join!(publish(&message, "invoices", "once"), publish(&message, "invoices", "once"));
        assert!(
            [Settled::Acked, Settled::AlreadyDone].iter().all(|due| [&both.0, &both.1].contains(&&Ok(*due))),
            "{both:?}"
        );
        assert_eq!(values(&client, "invoices").await, ["once"]);
    });
}

#[test]
fn the_result_of_a_repetition_after_a_failover_is_a_repetition_too() {
    with_three(Wire::Grpc, async |cluster| {
        cluster.create_topic("orders", 1, 1).await;
        cluster.create_topic("invoices", 1, 1).await;
        let client = cluster.client().await;
        let orders = client.queue("orders", GROUP);
        let invoices = client.queue("invoices", GROUP);
        let repeated = Record::new("tea").header("highwater-redelivered", "true");
        for (order, attempt) in [(repeated, 2), (Record::new("coffee"), 1)] {
            client.producer().build().send_and_wait("orders", order).await.unwrap();
            let outcome = MessageOutcome::ack_and_publish("invoices", [Record::new("4 EUR")]);
            orders.settle([receive(&orders).await.settle(outcome)]).await.unwrap();
            let invoice = receive(&invoices).await;
            assert_eq!(invoice.attempt, attempt);
            invoices.settle([invoice.ack()]).await.unwrap();
        }
    });
}

#[test]
fn a_worker_whose_ack_is_refused_fails_the_message_with_the_cause() {
    with_three(Wire::Grpc, async |cluster| {
        cluster.create_topic("orders", 1, 1).await;
        let client = cluster.client().await;
        client.producer().build().send_and_wait("orders", Record::new("tea")).await.unwrap();
        let http = super::http::http(cluster, 1);
        let queue = format!("/v1/queues/orders/{GROUP}");
        http.put(&queue, serde_json::json!({"max_attempts": 1})).await.is(201);
        let worker = client.worker("orders", GROUP).exit_when_empty(true).build();
        worker.run(async |_| MessageOutcome::ack_and_publish("absent", [Record::new("4 EUR")])).await.unwrap();
        let dead = http.get(&format!("{queue}/dead")).await.is(200);
        assert!(dead["dead"][0]["attempts"][0]["reason"].as_str().unwrap().contains("absent"), "{dead}");
    });
}

#[test]
fn a_table_follows_a_compacted_topic_and_a_queue_skips_what_is_gone() {
    with_three(Wire::Grpc, async |cluster| {
        let client = cluster.client().await;
        let topic = NewTopic::new("orders").config("cleanup.policy", "compact").config("max.compaction.lag.ms", "1");
        client.admin().create_topic(topic).await.unwrap();
        let (producer, queue) = (client.producer().build(), client.queue("orders", GROUP));
        let set = async |key: &'static str, value: &'static str| {
            producer.send_and_wait("orders", Record::new(value).key(key)).await.unwrap()
        };
        set("a", "first").await;
        set("b", "old").await;
        let mut table = client.table("orders").await.unwrap();
        assert_eq!(table.get("b").unwrap().unwrap(), "old");
        // The queue has seen the second message before compaction removes it.
        queue.settle([receive(&queue).await.ack()]).await.unwrap();
        set("b", "new").await;
        producer.send_and_wait("orders", Record::tombstone("a")).await.unwrap();
        while table.get("a").unwrap().is_some() {
            table.changed().await;
        }
        assert_eq!(table.entries().unwrap(), [("b".into(), "new".into())].into());

        until("the topic is compacted", async || values(&client, "orders").await == ["", "new"]).await;
        assert_eq!(receive(&queue).await.record.value.unwrap(), "new");
        assert_eq!(counts(&client).await, Some((1, 0)), "no worker has acked the record that is gone");
        let refused = producer.send_and_wait("orders", Record::new("no key")).await.unwrap_err();
        assert!(format!("{refused:?}").contains("has no key"), "{refused:?}");
    });
}
