//! Logins: the first user closes a cluster, Kafka's clients log in by each mechanism that they have, and what a user has
//! open ends with the user and with the permission. About 15 s.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests write files as a user would")]

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use highwater_client::{
    AccessRule, Admin, Client, ErrorCode, NewTopic, Offset, Operation, Producer, Reader, Record, RequestError,
    ResourceKind,
};
use highwater_tests::binary::highwater_binary;
use highwater_tests::certificates::Certificates;
use highwater_tests::cluster::Cluster;
use highwater_tests::examples::{self, Kit};
use highwater_tests::issuer::{AUDIENCE, Issuer};
use highwater_tests::kafka_clients::{self, Tool, run_with_all};
use highwater_tests::skip;
use highwater_tests::wait::until;
use serde_json::json;

const PASSWORD: &str = "correct horse: battery";

fn settings(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

async fn client(cluster: &Cluster, login: Option<(&str, &str)>) -> Client {
    let addresses = cluster.addresses();
    let builder = Client::builder().servers(addresses.split(','));
    let builder = match login {
        Some((user, password)) => builder.login(user, password),
        None => builder,
    };
    builder.connect().await.expect("health checks need no login")
}

fn code(result: Result<impl Sized, RequestError>) -> Option<ErrorCode> {
    result.err().and_then(|error| error.code())
}

fn may_read() -> AccessRule {
    AccessRule::allow("billing", Operation::Read, ResourceKind::Topic, "ord*")
}

/// Lets a user read, and opens a reader as soon as every node knows the rule.
async fn reader_after_its_rule(admin: &Client, user: &Client) -> Reader {
    let topics = async || user.admin().list_topics().await.expect("everybody may ask");
    until("the user sees nothing", async || topics().await.is_empty()).await;
    assert_eq!(code(user.admin().describe_topic("orders").await), Some(ErrorCode::PermissionDenied));
    admin.admin().add_rules(vec![may_read()]).await.expect("the rule is valid");
    until("the user may read", async || {
        let read = async || user.reader().topic("orders").build().await.ok()?.next_record().await?.ok();
        read().await.is_some()
    })
    .await;
    user.reader().topic("orders").build().await.expect("the topic exists")
}

/// Waits until a reader fails, for at most five seconds.
async fn ends(reader: &mut Reader, why: &str) {
    let ended = async { while reader.next_record().await.is_some_and(|read| read.is_ok()) {} };
    assert!(tokio::time::timeout(Duration::from_secs(5), ended).await.is_ok(), "a stream goes on {why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_user_closes_a_running_cluster() {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    let open = client(&cluster, None).await;
    open.admin().create_topic(NewTopic::new("orders").replicas(3)).await.expect("everybody may do everything");
    let mut reader = open.reader().topic("orders").build().await.expect("it can read");

    open.admin().create_user("admin", PASSWORD).await.expect("the first user can be created by everybody");
    // The nodes learn of the user one after the other.
    until("nobody is served without a login", async || {
        code(open.admin().list_topics().await) == Some(ErrorCode::Unauthenticated)
    })
    .await;
    assert!(reader.next_record().await.is_some_and(|read| read.is_err()), "what was open has ended");
    for (user, password) in [("admin", "wrong"), ("nobody", PASSWORD)] {
        let error =
            client(&cluster, Some((user, password))).await.admin().list_topics().await.expect_err("it is wrong");
        assert_eq!(error.to_string(), "invalid user name or password (UNAUTHENTICATED)");
    }

    let admin = client(&cluster, Some(("admin", PASSWORD))).await;
    let producer = admin.producer().build();
    producer.send_and_wait("orders", Record::new("a")).await.expect("it is stored, whichever node leads");
    admin.admin().create_user("billing", "short").await.expect("a second user");
    let billing = client(&cluster, Some(("billing", "short"))).await;
    let mut reader = reader_after_its_rule(&admin, &billing).await;
    reader.next_record().await.expect("it goes on").expect("the record is there");
    let refused = billing.producer().build().send_and_wait("orders", Record::new("b")).await;
    let refused = refused.expect_err("it may only read").to_string();
    assert!(refused.contains("user 'billing' may not write to any topic"), "{refused}");
    admin.admin().remove_rules(vec![may_read()]).await.expect("it exists");
    ends(&mut reader, "without its permission").await;

    let mut reader = reader_after_its_rule(&admin, &billing).await;
    admin.admin().delete_user("billing").await.expect("it is no administrator");
    ends(&mut reader, "without its user").await;
    assert_eq!(code(admin.admin().delete_user("admin").await), Some(ErrorCode::InvalidRequest), "the last user stays");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_cluster_is_moved_to_users_without_a_stop() {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    let open = client(&cluster, None).await;
    open.admin().create_topic(NewTopic::new("orders").replicas(3)).await.expect("everybody may do everything");
    let producer = open.producer().build();
    let send = async |producer: &Producer, value: &'static str| {
        producer.send_and_wait("orders", Record::new(value)).await.expect("it is stored").offset
    };
    send(&producer, "open").await;

    // The same client goes on while the nodes restart one by one, and while others log in already.
    cluster.restart_with(&settings(&[("auth.allow_anonymous", "true")])).await;
    open.admin().create_user("admin", PASSWORD).await.expect("the first user can be created by everybody");
    send(&producer, "both").await;
    let admin = client(&cluster, Some(("admin", PASSWORD))).await;
    let known = admin.producer().build();
    send(&known, "logged in").await;

    cluster.restart_with(&settings(&[("auth.allow_anonymous", "false")])).await;
    assert_eq!(send(&known, "closed").await.map(Offset::get), Some(3), "every record was stored once");
    assert_eq!(code(open.admin().list_topics().await), Some(ErrorCode::Unauthenticated), "the others need a login now");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_setting_makes_the_first_user() {
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    let file = cluster.data(1).with_extension("password");
    std::fs::write(&file, format!("{PASSWORD}\n")).expect("a file can be written");
    let file = file.to_string_lossy().into_owned();
    cluster.configure_all(&settings(&[("auth.first_user", "admin"), ("auth.first_password_file", &file)]));
    cluster.start().await;
    let open = client(&cluster, None).await;
    assert_eq!(code(open.admin().list_topics().await), Some(ErrorCode::Unauthenticated), "from the first moment");
    let admin = client(&cluster, Some(("admin", PASSWORD))).await;
    until("the first user exists", async || admin.admin().list_users().await.is_ok_and(|users| users.len() == 1)).await;
    let socket = format!("unix:{}", cluster.data(1).join("local.sock").display());
    let local = Client::connect(&socket).await.expect("the node has a socket in its data directory");
    local.admin().set_password("admin", "other").await.expect("who may use the directory needs no login");
    assert_eq!(code(admin.admin().list_topics().await), Some(ErrorCode::Unauthenticated), "the password was replaced");
    local.admin().set_password("admin", PASSWORD).await.expect("it can be replaced again");
    cluster.stop(1).await;
    cluster.configure_all(&settings(&[("auth.first_user", "root")]));
    cluster.start_one(1).await;
    until("the setting that came too late is named", async || cluster.log(1).contains("root is ignored")).await;
}

/// Returns a JVM for a short run, which the optimizing compiler would only slow down.
fn java() -> Command {
    let mut java = Command::new("java");
    java.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]);
    java
}

/// Runs a program that has to succeed.
fn run(command: &mut Command, variables: &[(&str, &str)], cluster: &Cluster) {
    let ran = command.arg(cluster.kafka_addresses()).envs(variables.iter().copied()).output().expect("it starts");
    let said = [ran.stdout, ran.stderr].map(|said| String::from_utf8_lossy(&said).into_owned()).join("\n");
    assert!(ran.status.success(), "{command:?}\n{said}\n{}", cluster.log_tail(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kafkas_clients_log_in_over_tls_by_each_mechanism() {
    let (certificates, issuer) = (Certificates::create(), Issuer::start());
    let (ca, token) = (certificates.file("authority.crt"), certificates.file("token"));
    // Its default user is "ann", who needs no password here.
    std::fs::write(&token, issuer.token(&json!({"iat": 1_700_000_000, "scope": []}))).expect("a file can be written");
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    let password = cluster.data(1).with_extension("password");
    std::fs::write(&password, PASSWORD).expect("a file can be written");
    let mut settings = certificates.settings(false);
    settings.retain(|(key, _)| key != "tls.client_authority");
    let password = password.to_string_lossy();
    let own = [
        ("auth.first_user", "admin"),
        ("auth.first_password_file", &password),
        ("auth.oidc_issuer", &issuer.address),
        ("auth.oidc_audience", AUDIENCE),
    ];
    settings.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
    cluster.configure_all(&settings);
    cluster.start().await;
    let local = Client::connect(&format!("unix:{}", cluster.data(1).join("local.sock").display())).await;
    let things = [(ResourceKind::Topic, "*"), (ResourceKind::Group, "*"), (ResourceKind::Cluster, "kafka-cluster")];
    let rules = things.map(|(kind, name)| AccessRule::allow("ann", Operation::All, kind, name)).to_vec();
    local.expect("the node has a socket").admin().add_rules(rules).await.expect("the rules are valid");

    let (ca, token) = (ca.to_string_lossy(), token.to_string_lossy());
    let variables = [("LOGIN_PASSWORD", PASSWORD), ("LOGIN_CA", &*ca), ("LOGIN_TOKEN", &*token)];
    let tools = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("kafka_clients");
    tokio::task::block_in_place(|| {
        if let Err(why) = run_with_all("login.py", tools, &cluster, &variables) {
            skip("Kafka's clients for Python, and kcat", &why);
        }
        match kafka_clients::installed(Tool::Java, tools) {
            Ok(jars) => {
                let classes = format!("{}/*", jars.display());
                run(java().args(["-cp", &classes]).arg(scripts.join("java/Login.java")), &variables, &cluster);
                let login = format!(
                    "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={ca}\n\
                     sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=org.apache.kafka.common.security.scram.\
                     ScramLoginModule required username=\"admin\" password=\"{PASSWORD}\";\n"
                );
                let file = certificates.file("login.properties");
                std::fs::write(&file, login).expect("a file can be written");
                let mut tool = java();
                tool.args(["-cp", &classes, "org.apache.kafka.tools.TopicCommand", "--list", "--command-config"]);
                run(tool.arg(file).arg("--bootstrap-server"), &[], &cluster);
            }
            Err(why) => skip("Kafka's client for Java", &why),
        }
        // The folder with both clients, or else the one with kafkajs alone.
        let confluent =
            examples::installed(Kit::Confluent, tools).inspect_err(|why| skip("Confluent's client for Node.js", why));
        match confluent.or_else(|_| examples::installed(Kit::Node, tools)) {
            Ok(packages) => {
                let mut node = Command::new("node");
                run(node.arg(scripts.join("login.js")).current_dir(packages), &variables, &cluster);
            }
            Err(why) => skip("Kafka's clients for Node.js", &why),
        }
    });
}

async fn renew(admin: &Admin, cluster: &Cluster, number: u32) {
    let token = admin.create_token(&format!("token-{number}"), "admin", None).await.expect("it may");
    std::fs::write(cluster.data(1).with_extension("token"), token).expect("a file can be written");
}

/// Starts a cluster with the topic `orders`. Returns its administrator, and a client with the file that [`renew`] writes.
async fn with_token_file(cluster: &mut Cluster) -> (Admin, Client) {
    cluster.start().await;
    client(cluster, None).await.admin().create_user("admin", PASSWORD).await.expect("the first user");
    let admin = client(cluster, Some(("admin", PASSWORD))).await.admin();
    admin.create_topic(NewTopic::new("orders")).await.expect("it may");
    renew(&admin, cluster, 0).await;
    let user = Client::builder().server(cluster.address(1)).token_file(cluster.data(1).with_extension("token"));
    (admin, user.connect().await.expect("it serves"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_continue_with_the_next_token_of_a_file() {
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    let (admin, user) = with_token_file(&mut cluster).await;
    let producer = user.producer().build();
    let mut reader = user.reader().topic("orders").build().await.expect("it may read");
    let mut consumer = user.consumer("invoice").topics(["orders"]).build().await.expect("it may join");
    let (handled, mut messages) = tokio::sync::mpsc::channel(8);
    let worker = user.worker("orders", "mail").run(move |message| {
        let handled = handled.clone();
        async move { handled.send(message.record.value.clone()).await }
    });
    let rounds = async {
        for round in 0..3 {
            let value = Some(round.to_string().into());
            producer.send_and_wait("orders", Record::new(round.to_string())).await.expect("it is stored");
            assert_eq!(reader.next_record().await.expect("it goes on").expect("a record").value, value);
            while consumer.next_record().await.expect("it goes on").expect("a record").value != value {}
            while messages.recv().await.expect("it goes on") != value {}
            renew(&admin, &cluster, round + 1).await;
            admin.delete_token(&format!("token-{round}")).await.expect("it exists");
        }
    };
    tokio::select! {
        ended = worker => panic!("the worker has ended: {ended:?}"),
        () = rounds => {}
    }
    admin.delete_token("token-3").await.expect("it exists");
    ends(&mut reader, "without a valid token").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_job_outlasts_the_token_of_its_worker() {
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    let (admin, user) = with_token_file(&mut cluster).await;
    user.producer().build().send_and_wait("orders", Record::new("job")).await.expect("it is stored");
    let (handled, mut messages) = tokio::sync::mpsc::channel(8);
    let worker = user.worker("orders", "mail").concurrency(2).run(move |message| {
        let (handled, (finish, finished)) = (handled.clone(), tokio::sync::oneshot::channel::<()>());
        async move {
            let _test_over = handled.send((message, finish)).await;
            finished.await
        }
    });
    let test = async {
        let _running = messages.recv().await.expect("it gets the job");
        renew(&admin, &cluster, 1).await;
        admin.delete_token("token-0").await.expect("it exists");
        user.producer().build().send_and_wait("orders", Record::new("next")).await.expect("it is stored");
        assert_eq!(messages.recv().await.expect("it goes on").0.value(), b"next");
        let queue = admin.describe_queue("orders", "mail").await.expect("it exists");
        assert_eq!(queue.partitions.iter().map(|it| it.leased).sum::<u64>(), 2, "the first lease has lasted");
    };
    tokio::select! {
        ended = worker => panic!("the worker has ended: {ended:?}"),
        () = test => {}
    }
}
