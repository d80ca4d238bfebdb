//! The transactional producer of the Rust client, on three nodes.

use std::time::Duration;

use highwater_client::{
    Client, Commit, Consumer, ConsumerTransaction, NewTopic, Record, Transaction, TransactionError,
    TransactionalProducer,
};
use highwater_proto::v1;
use highwater_proto::v1::transaction_service_client::TransactionServiceClient;

use super::harness::{Cluster, Wire, until, with_three};
use super::transactions::values;

/// The group and the transactional ID. Equal names have the same coordinator.
const NAME: &str = "billing";

async fn with_orders(cluster: &Cluster, count: usize) -> Client {
    cluster.create_topic("orders", 1, 3).await;
    cluster.create_topic("invoices", 3, 3).await;
    let client = cluster.client().await;
    let producer = client.producer().build();
    for number in 0..count {
        drop(producer.send("orders", Record::new(number.to_string())).await.unwrap());
    }
    producer.close().await.unwrap();
    client
}

async fn new_producer(client: &Client) -> TransactionalProducer {
    client.producer().transactional(NAME).build().await.unwrap()
}

async fn new_consumer(client: &Client) -> Consumer {
    client.consumer(NAME).topics(["orders"]).commit(Commit::Manual).build().await.unwrap()
}

async fn write<'a>(producer: &'a mut TransactionalProducer, value: &'static str) -> Transaction<'a> {
    let mut transaction = producer.begin().await.unwrap();
    transaction.send("invoices", Record::new(value)).await.unwrap();
    transaction
}

/// Copies the next order in a new transaction, and checks its offset.
async fn copy<'a>(
    producer: &'a mut TransactionalProducer,
    consumer: &'a mut Consumer,
    offset: i64,
) -> ConsumerTransaction<'a> {
    let mut transaction = producer.begin_with(consumer).await.unwrap();
    let order = transaction.next_record().await.unwrap().unwrap();
    assert_eq!(order.offset.to_wire(), offset);
    transaction.send("invoices", Record::new(order.value.unwrap())).await.unwrap();
    transaction
}

async fn until_state(client: &Client, state: &str) {
    until(state, async || client.admin().describe_transaction(NAME).await.unwrap().state == state).await;
}

#[test]
fn each_order_is_copied_once_despite_aborts_and_a_killed_coordinator() {
    with_three(Wire::Grpc, async |cluster| {
        let client = with_orders(cluster, 3).await;
        let mut producer = new_producer(&client).await;
        let mut consumer = new_consumer(&client).await;
        producer.begin_with(&mut consumer).await.unwrap().commit().await.unwrap();
        copy(&mut producer, &mut consumer, 0).await.abort().await.unwrap();
        copy(&mut producer, &mut consumer, 0).await.commit().await.unwrap();
        drop(copy(&mut producer, &mut consumer, 1).await);

        let coordinator = client.admin().describe_group(NAME).await.unwrap().coordinator;
        let coordinator = cluster.number_of(coordinator).unwrap();
        let transaction = copy(&mut producer, &mut consumer, 1).await;
        until_state(&client, "Ongoing").await;
        cluster.kill(coordinator).await;
        if let Err(error) = transaction.commit().await {
            assert!(error.is_retryable(), "{error}");
            copy(&mut producer, &mut consumer, 1).await.commit().await.unwrap();
        }

        consumer.close().await.unwrap();
        let mut successor = new_consumer(&client).await;
        copy(&mut producer, &mut successor, 2).await.commit().await.unwrap();
        assert_eq!(values(&client, "invoices").await, ["0", "1", "2"]);
    });
}

#[test]
fn a_transaction_with_a_failed_record_is_not_committed() {
    with_three(Wire::Grpc, async |cluster| {
        let client = with_orders(cluster, 0).await;
        client.admin().create_topic(NewTopic::new("keyed").config("cleanup.policy", "compact")).await.unwrap();
        let mut producer = client.producer().batch_bytes(1).transactional(NAME).build().await.unwrap();
        let mut transaction = write(&mut producer, "beside an unknown topic").await;
        transaction.send("absent", Record::new("lost")).await.unwrap_err();
        assert!(matches!(transaction.commit().await, Err(TransactionError::Send(_))));

        let mut transaction = write(&mut producer, "beside a refused batch").await;
        transaction.send("keyed", Record::new("without a key")).await.unwrap();
        for _ in 0..10 {
            transaction.send("keyed", Record::new("after the gap").key("key")).await.unwrap();
        }
        assert!(matches!(transaction.commit().await, Err(TransactionError::Produce(_))));

        write(&mut producer, "complete").await.commit().await.unwrap();
        assert_eq!(values(&client, "invoices").await, ["complete"]);
        assert!(values(&client, "keyed").await.is_empty());
    });
}

#[test]
fn a_producer_outlives_a_timeout_but_not_a_successor() {
    with_three(Wire::Grpc, async |cluster| {
        let client = with_orders(cluster, 0).await;
        let mut old = client.producer().transactional(NAME).timeout(Duration::from_secs(5)).build().await.unwrap();
        let transaction = write(&mut old, "late").await;
        until_state(&client, "CompleteAbort").await;
        let error = transaction.commit().await.unwrap_err();
        assert!(matches!(error, TransactionError::Aborted { .. }), "{error}");

        let transaction = write(&mut old, "fenced").await;
        until_state(&client, "Ongoing").await;
        let mut new = new_producer(&client).await;
        assert!(matches!(transaction.commit().await, Err(TransactionError::Fenced { .. })));
        assert!(matches!(old.begin().await, Err(TransactionError::Fenced { .. })));
        write(&mut new, "new").await.commit().await.unwrap();
        assert_eq!(values(&client, "invoices").await, ["new"]);
    });
}

#[test]
fn a_removed_member_and_an_automatic_consumer_are_refused() {
    with_three(Wire::Grpc, async |cluster| {
        let client = with_orders(cluster, 1).await;
        let mut producer = new_producer(&client).await;
        let mut automatic = client.consumer("automatic").topics(["orders"]).build().await.unwrap();
        assert!(matches!(producer.begin_with(&mut automatic).await, Err(TransactionError::Consumer(_))));

        let mut consumer = new_consumer(&client).await;
        let member = consumer.member_id().unwrap();
        let transaction = copy(&mut producer, &mut consumer, 0).await;
        client.admin().fence_member(NAME, &member).await.unwrap();
        let error = transaction.commit().await.unwrap_err();
        assert!(matches!(error, TransactionError::PartitionsLost { .. }), "{error}");
        assert!(values(&client, "invoices").await.is_empty());
    });
}

#[test]
fn every_node_forwards_and_a_new_member_waits_for_pending_offsets() {
    with_three(Wire::Grpc, async |cluster| {
        let client = with_orders(cluster, 4).await;
        for number in cluster.running() {
            let address = format!("http://{}", cluster.server(number).address());
            let channel = tonic::transport::Endpoint::from_shared(address).unwrap().connect().await.unwrap();
            let mut service = TransactionServiceClient::new(channel);
            let init = v1::InitTransactionsRequest { transactional_id: NAME.to_owned(), timeout_ms: 60_000 };
            until("the coordinator is ready", async || service.clone().init_transactions(init.clone()).await.is_ok())
                .await;
            let producer = service.init_transactions(init).await.unwrap().into_inner().producer;
            let offset = i64::try_from(number).unwrap();
            let add = v1::AddOffsetsToTransactionRequest {
                transactional_id: NAME.to_owned(),
                producer,
                group: NAME.to_owned(),
                offsets: vec![v1::OffsetCommit { topic: "orders".to_owned(), offset, ..Default::default() }],
                ..Default::default()
            };
            service.add_offsets_to_transaction(add).await.unwrap();

            let mut consumer = new_consumer(&client).await;
            tokio::time::timeout(Duration::from_millis(300), consumer.next_record()).await.unwrap_err();
            let end = v1::EndTransactionRequest { transactional_id: NAME.to_owned(), producer, commit: true };
            service.end_transaction(end).await.unwrap();
            assert_eq!(consumer.next_record().await.unwrap().unwrap().offset.to_wire(), offset);
            consumer.close().await.unwrap();
        }
    });
}

#[test]
fn an_unanswered_commit_ends_the_producer_and_its_consumer() {
    with_three(Wire::Grpc, async |cluster| {
        with_orders(cluster, 0).await;
        let builder = Client::builder().server(cluster.server(1).address().to_string());
        let client = builder.request_timeout(Duration::from_secs(5)).build().unwrap();
        let mut consumer = new_consumer(&cluster.client().await).await;
        let mut producer = new_producer(&client).await;
        let mut transaction = producer.begin_with(&mut consumer).await.unwrap();
        transaction.send("orders", Record::new("in doubt")).await.unwrap();
        // An offset that the plain producer skips shows that the transaction's record is stored.
        let plain = client.producer().build();
        for count in 0_i64.. {
            let stored = plain.send_and_wait("orders", Record::new("probe")).await.unwrap();
            if stored.offset.unwrap().to_wire() > count {
                break;
            }
        }
        cluster.stop_all().await;
        let error = transaction.commit().await.unwrap_err();
        assert!(matches!(error, TransactionError::OutcomeUnknown { .. }), "{error}");
        assert!(matches!(producer.begin().await, Err(TransactionError::OutcomeUnknown { .. })));
        assert!(!matches!(consumer.next_record().await, Some(Ok(_))));
    });
}

/// Copies orders until it is cancelled, and aborts every fifth transaction.
async fn copy_all(client: Client, id: String) {
    let mut producer = client.producer().transactional(id).build().await.unwrap();
    let mut consumer = new_consumer(&client).await;
    for round in 1_u64.. {
        let mut transaction = producer.begin_with(&mut consumer).await.unwrap();
        let order = transaction.next_record().await.unwrap().unwrap();
        transaction.send("invoices", Record::new(order.value.unwrap())).await.unwrap();
        let ended = if round % 5 == 0 { transaction.abort().await } else { transaction.commit().await };
        if let Err(error) = ended {
            assert!(error.is_retryable(), "{error}");
        }
    }
}

#[test]
fn each_order_is_copied_once_while_members_join() {
    with_three(Wire::Grpc, async |cluster| {
        cluster.create_topic("orders", 6, 3).await;
        cluster.create_topic("invoices", 1, 3).await;
        let client = cluster.client().await;
        let producer = client.producer().build();
        let mut members = tokio::task::JoinSet::new();
        for member in 0..3 {
            for number in member * 40..(member + 1) * 40 {
                drop(producer.send("orders", Record::new(number.to_string()).key(number.to_string())).await.unwrap());
            }
            producer.flush().await.unwrap();
            members.spawn(copy_all(client.clone(), format!("copier-{member}")));
            until("the copy proceeds", async || values(&client, "invoices").await.len() > member * 40).await;
        }
        until("all are copied", async || values(&client, "invoices").await.len() >= 120).await;
        assert_eq!(values(&client, "invoices").await, values(&client, "orders").await);
        assert!(members.try_join_next().is_none(), "a member failed");
    });
}
