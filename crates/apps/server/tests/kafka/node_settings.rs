//! The settings and the identity of a node, as Kafka's clients see them.

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{DescribeConfigsRequest, InitProducerIdRequest};

use super::harness::{Client, Fixture, text};
use super::transactions::{Producer, quorum_request};

fn reported(client: &mut Client, setting: &str) -> String {
    let node = DescribeConfigsResource::default().with_resource_type(4).with_resource_name(text("1"));
    let node = node.with_configuration_keys(Some(vec![text(setting)]));
    let answer = client.call(4, &DescribeConfigsRequest::default().with_resources(vec![node]));
    answer.results[0].configs[0].value.as_ref().unwrap().to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_limits_of_transactions_and_logins_follow_the_settings() {
    let changed = [("limits.transaction_timeout", "1h"), ("auth.login_lifetime", "10m")];
    for (settings, timeout_ms, lifetime_ms) in [(&[][..], 900_000, "0"), (&changed, 3_600_000, "600000")] {
        let run = move |mut client: Client| {
            assert_eq!(reported(&mut client, "connections.max.reauth.ms"), lifetime_ms);
            assert_eq!(reported(&mut client, "transaction.max.timeout.ms"), timeout_ms.to_string());
            Producer::start(&mut client, timeout_ms);
            let request = InitProducerIdRequest::default().with_transactional_id(Some(text("longer").into()));
            assert_eq!(client.call(5, &request.with_transaction_timeout_ms(timeout_ms + 1)).error_code, 50);
        };
        Fixture::with(settings).await.client(run).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_quorum_has_the_directories_and_addresses_of_its_voters() {
    let fixture = Fixture::new().await;
    let answer = fixture.client(|mut client| client.call(2, &quorum_request())).await;
    let directory = answer.topics[0].partitions[0].current_voters[0].replica_directory_id;
    assert_eq!(directory.into_bytes(), fixture.server.node().identity().uuid.to_bytes());
    let listener = &answer.nodes[0].listeners[0];
    assert_eq!(format!("{}:{}", listener.host, listener.port), fixture.address().to_string());
    let refused = fixture.client(|mut client| client.call(2, &quorum_request().with_topics(Vec::new()))).await;
    assert_eq!((refused.error_code, refused.error_message.is_some(), refused.nodes.len()), (3, true, 0));
}
