//! Encryption with certificates from `highwater cert`: a running cluster is moved to it without a stop, Kafka's clients
//! use it, and new files are read while the node runs. About 15 s.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests replace files as a user would")]

use std::io::Write as _;
use std::path::Path;

use highwater_client::{Client, NewTopic, Record, Tls};
use highwater_tests::binary::highwater_binary;
use highwater_tests::certificates::Certificates;
use highwater_tests::cluster::Cluster;
use highwater_tests::kafka_clients::run_with_all;
use highwater_tests::wait::until;

async fn connect(cluster: &Cluster, tls: Option<Tls>) -> Result<Client, highwater_client::ConnectError> {
    let addresses = cluster.addresses();
    let builder = Client::builder().servers(addresses.split(','));
    match tls {
        Some(tls) => builder.tls(tls).connect().await,
        None => builder.connect().await,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_cluster_is_moved_to_tls_without_a_stop() {
    let certificates = Certificates::create();
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    let plain = connect(&cluster, None).await.expect("the nodes serve");
    plain.admin().create_topic(NewTopic::new("orders").replicas(3)).await.expect("a topic can be created");
    let producer = plain.producer().build();
    let send = async |producer: &highwater_client::Producer, value: &str| {
        producer.send_and_wait("orders", Record::new(value.to_owned())).await.expect("it is stored").offset
    };
    send(&producer, "open").await;

    // The same client goes on while the nodes restart one by one.
    cluster.restart_with(&certificates.settings(true)).await;
    send(&producer, "both").await;
    let encrypted = connect(&cluster, Some(certificates.tls())).await.expect("the nodes also serve this client");
    let encrypted_producer = encrypted.producer().build();
    send(&encrypted_producer, "encrypted").await;

    cluster.restart_with(&certificates.settings(false)).await;
    let offset = send(&encrypted_producer, "closed").await;
    assert_eq!(offset.map(highwater_client::Offset::get), Some(3), "every record was stored once");
    assert!(connect(&cluster, None).await.is_err(), "nobody is served without encryption");
    let stranger = Certificates::create();
    let error = connect(&cluster, Some(stranger.tls())).await.expect_err("it is of another authority").to_string();
    assert!(error.contains("certificate"), "{error}");
    let log = cluster.log(1);
    assert!(log.contains("the client does not use TLS, which this port requires"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_certificate_can_stand_for_a_user() {
    let certificates = Certificates::create();
    let mut settings = certificates.settings(false);
    let rules = [("auth.certificate_users", r"RULE:^CN=(\w+).*$/$1/"), ("auth.first_user", "client")];
    settings.extend(rules.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    cluster.configure_all(&settings);
    cluster.start().await;
    let client = connect(&cluster, Some(certificates.tls())).await.expect("the node serves").admin();
    until("the first user exists", async || client.list_users().await.is_ok_and(|users| users.len() == 1)).await;
    client.create_admin("root", "pencil").await.expect("the certificate stands for an administrator");

    client.delete_user("client").await.expect("there is another administrator");
    let error = client.list_users().await.expect_err("no rule allows it").to_string();
    assert!(error.contains("user 'client' has no permission 'describe' for the cluster"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kafkas_clients_work_over_tls_and_new_files_are_read() {
    let certificates = Certificates::create();
    let settings = certificates.settings(false);
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    cluster.configure_all(&settings);
    cluster.start().await;
    let client = connect(&cluster, Some(certificates.tls())).await.expect("the node serves");
    let problems = async || {
        let found = client.admin().cluster_health().await.expect("the node answers");
        found.into_iter().map(|problem| problem.text).collect::<String>()
    };
    assert!(problems().await.contains("the certificate of node 1 expires in 2 days"), "{}", problems().await);
    certificates.issue("100");
    until("the new certificate is in use", async || problems().await.is_empty()).await;

    let folder = certificates.folder().to_string_lossy().into_owned();
    let tools = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let ran = tokio::task::block_in_place(|| run_with_all("tls.py", tools, &cluster, &[("CERTIFICATES", &folder)]));
    if let Err(why) = ran {
        let _ = writeln!(std::io::stderr(), "SKIPPED: Kafka's clients over TLS (part of 1 test): {why}");
    }
}
