//! A topic that does not exist is reported at once, with the most similar name, instead of being waited for.

use highwater_client::{Client, ConsumeError, ErrorCode, NewTopic, ReadError, Record, RequestError};
use highwater_proto::v1::session_request::Kind as Request;

use crate::scripted::{Server, TIMEOUT, consumer};

const SIMILAR: &str = "the most similar name is 'orders'";

async fn start() -> (Server, Client) {
    let server = Server::start(1).await;
    server.state.lock().unwrap().created.push("orders".to_owned());
    let client = server.connect().await;
    (server, client)
}

#[tokio::test]
async fn producers_readers_and_broadcasts_name_the_topic_that_was_meant() {
    let (_server, client) = start().await;
    let sent = client.producer().build().send("ordesr", Record::new("x")).await.unwrap_err();
    assert!(sent.to_string().contains(SIMILAR) && !sent.is_retryable(), "{sent}");
    let read = client.reader().topic("ordesr").build().await.unwrap_err();
    assert!(read.to_string().contains(SIMILAR) && read.code() == Some(ErrorCode::UnknownTopic), "{read}");
    let followed = client.broadcast().topics(["t", "ordesr"]).build().await.unwrap_err();
    assert!(matches!(&followed, ReadError::Topic { topic, .. } if topic == "ordesr"), "{followed}");
    assert!(followed.to_string().contains(SIMILAR), "{followed}");
}

#[tokio::test]
async fn a_consumer_does_not_wait_for_a_mistyped_topic() {
    // The server never accepts this member, as if the group were busy.
    let (_server, client) = start().await;
    let refused = client.consumer("g").topics(["t", "ordesr"]).build().await.unwrap_err();
    assert!(matches!(&refused, ConsumeError::UnknownTopic { topic, .. } if topic == "ordesr"), "{refused}");
    assert!(refused.to_string().contains(SIMILAR) && !refused.is_retryable(), "{refused}");
}

#[tokio::test]
async fn a_consumer_reports_a_mistyped_subscription_and_continues() {
    let (_server, mut consumer, mut session) = consumer::join(1, 3, |builder| builder).await;
    consumer.subscribe(["t", "tt"], ["later.*"]).unwrap();
    let Request::Subscribe(subscription) = session.request().await else { panic!("the subscription comes next") };
    assert_eq!((subscription.topics.len(), subscription.patterns), (2, vec!["later.*".to_owned()]));
    let reported = tokio::time::timeout(TIMEOUT, consumer.next_record()).await.expect("at once").unwrap();
    assert!(matches!(reported, Err(ConsumeError::UnknownTopic { topic, .. }) if topic == "tt"));
    session.assigned(&[(0, 0)]).await;
    session.records(0, 0..3).await;
    consumer::take(&mut consumer, 0, 0..3).await;
}

#[tokio::test]
async fn a_topic_that_a_node_hears_of_a_moment_later_exists() {
    let (server, client) = start().await;
    server.state.lock().unwrap().descriptions_missing = 1;
    client.producer().build().send_and_wait("orders", Record::new("x")).await.unwrap();
    server.state.lock().unwrap().descriptions_missing = 1;
    let mut reader = client.reader().topic("orders").stop_at_end().build().await.unwrap();
    assert!(reader.next_record().await.unwrap().is_ok());
}

#[tokio::test]
async fn a_topic_is_created_only_if_it_is_missing() {
    let (server, client) = start().await;
    let admin = client.admin();
    let orders = || NewTopic::new("orders").partitions(7);
    assert_eq!(admin.create_topic_if_missing(orders()).await.unwrap().partitions.len(), 1, "it stays as it is");
    assert_eq!(admin.create_topic_if_missing(NewTopic::new("returns")).await.unwrap().name, "returns");
    assert_eq!(server.state.lock().unwrap().created, ["orders", "returns"]);
    // Another program creates it between the two requests.
    server.state.lock().unwrap().descriptions_missing = 1;
    assert_eq!(admin.create_topic_if_missing(orders()).await.unwrap().name, "orders");
    let invalid = admin.create_topic_if_missing(NewTopic::new("a/b")).await;
    assert!(matches!(invalid, Err(RequestError::InvalidTopicName { .. })), "{invalid:?}");
}
