//! Encryption with certificates from `highwater cert`: a running cluster is moved to it without a stop, Kafka's clients
//! use it, and new files are read while the node runs. About 15 s.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests replace files as a user would")]

use std::path::Path;
use std::process::Command;

use highwater_client::{Client, NewTopic, Record, Tls};
use highwater_tests::binary::highwater_binary;
use highwater_tests::certificates::Certificates;
use highwater_tests::cluster::Cluster;
use highwater_tests::kafka_clients::run_with_all;
use highwater_tests::skip;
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
        skip("Kafka's clients over TLS", why);
    }
}

/// Runs `openssl` in the folder of the certificates.
fn openssl(certificates: &Certificates, line: &str) {
    let ran =
        Command::new("openssl").args(line.split(' ')).current_dir(certificates.folder()).output().expect("it starts");
    assert!(ran.status.success(), "{line}: {}", String::from_utf8_lossy(&ran.stderr));
}

/// Creates `NAME.key` and `NAME.crt` as the guides for Kafka do. Without extensions, OpenSSL before 3.2 writes version 1.
fn issue(certificates: &Certificates, name: &str, key: &str, authority: &str, extensions: &str) {
    openssl(certificates, &format!("genpkey -algorithm EC -pkeyopt ec_paramgen_curve:{key} -out {name}.key"));
    openssl(certificates, &format!("req -new -key {name}.key -passin pass:test -subj /CN={name} -out {name}.csr"));
    std::fs::write(certificates.file("extensions"), extensions).expect("a file can be written");
    let extensions = if extensions.is_empty() { "" } else { " -extfile extensions" };
    let signer = format!("-CA {authority}.crt -CAkey {authority}.key -CAcreateserial");
    openssl(certificates, &format!("x509 -req -in {name}.csr {signer} -days 90 -out {name}.crt{extensions}"));
}

/// Returns the settings of a node whose ports for clients show another certificate.
fn showing(certificates: &Certificates, name: &str) -> Vec<(String, String)> {
    let file = |kind: &str| certificates.file(&format!("{name}.{kind}")).display().to_string();
    let mut settings = certificates.settings(false);
    settings.extend([("tls.certificate".to_owned(), file("crt")), ("tls.key".to_owned(), file("key"))]);
    settings
}

const FOR_SERVERS: &str = "subjectAltName=IP:127.0.0.1,DNS:highwater-node\nextendedKeyUsage=serverAuth";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_certificate_that_cannot_work_stops_the_node_with_its_cause() {
    let certificates = Certificates::create();
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    for (key, extensions, advice) in [
        ("P-256 -aes256 -pass pass:test", FOR_SERVERS, "is encrypted, and a node cannot ask for its passphrase"),
        ("P-521", FOR_SERVERS, "such as P-521; use RSA"),
        ("P-256", FOR_SERVERS, "does not allow client authentication"),
        ("P-256", "subjectAltName=IP:127.0.0.1", "none of these names is in tls.node_names"),
    ] {
        issue(&certificates, "own", key, "authority", extensions);
        cluster.configure_all(&showing(&certificates, "own"));
        cluster.spawn(1);
        assert!(cluster.try_ready(1).await.is_err() && cluster.log(1).contains(advice), "{}", cluster.log(1));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_see_a_public_certificate_and_only_their_own_ca_lets_them_in() {
    let certificates = Certificates::create();
    let file = |name: &str| certificates.file(name).display().to_string();
    openssl(&certificates, "req -x509 -newkey ed25519 -nodes -keyout public.key -out public.crt -subj /CN=public");
    issue(&certificates, "own", "P-384", "public", FOR_SERVERS);
    let mut settings = showing(&certificates, "own");
    settings.extend([
        ("tls.cluster_certificate".to_owned(), file("localhost.crt")),
        ("tls.cluster_key".to_owned(), file("localhost.key")),
    ]);
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.configure_all(&settings);
    cluster.start().await;
    let post = |client: &str, version: &str, path: &str, body: &str| {
        let (certificate, key) = (file(&format!("{client}.crt")), file(&format!("{client}.key")));
        let mut curl = Command::new("curl");
        curl.args(["-sf", "--noproxy", "*", "--cacert", &file("public.crt"), "--cert", &certificate, "--key", &key]);
        curl.args(["--tls-max", version, "--json", body, &format!("https://{}/v1/{path}", cluster.http_address(1))]);
        tokio::task::block_in_place(|| curl.output().expect("it starts").status.success())
    };
    assert!(post("client", "1.3", "topics", r#"{"name": "orders", "partitions": 3}"#));
    issue(&certificates, "old", "P-256", "client-authority", "");
    // Two of these are forwarded.
    for (partition, version) in [(0, "1.2"), (1, "1.3"), (2, "1.3")] {
        assert!(
            post("old", version, &format!("topics/orders/messages?partition={partition}"), "1"),
            "{}",
            cluster.log(1)
        );
    }
    assert!(cluster.ids().into_iter().all(|node| !cluster.log(node).contains("refused a connection")));

    let forger = Certificates::create();
    issue(&certificates, "forged", "P-256", &forger.file("client-authority").display().to_string(), "");
    issue(&certificates, "neighbour", "P-256", "authority", "subjectAltName=DNS:shop.example");
    openssl(
        &certificates,
        "x509 -req -in old.csr -CA client-authority.crt -CAkey client-authority.key -days -1 -out old.crt",
    );
    for client in ["neighbour", "forged", "old"] {
        assert!(!post(client, "1.3", "topics/orders/messages", "1"), "{client}");
    }
    assert!(cluster.log(1).contains(r#"is for ["shop.example"], and none of these names"#), "{}", cluster.log(1));
}
