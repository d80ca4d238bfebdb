//! Tokens of the cluster, and the topic that records who did what.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use highwater_client::{AccessRule, Client, ErrorCode, Operation, ResourceKind};
use highwater_tests::wait::until;
use serde_json::Value;

use super::harness::Fixture;

async fn client(fixture: &Fixture, login: Option<(&str, &str)>) -> Client {
    let builder = Client::builder().servers([fixture.server.address().to_string()]);
    let builder = if let Some((user, password)) = login { builder.login(user, password) } else { builder };
    builder.connect().await.unwrap()
}

/// Returns the status of the metrics page for somebody who shows a token.
fn status(http: SocketAddr, token: &str) -> String {
    let mut stream = TcpStream::connect(http).unwrap();
    write!(stream, "GET /metrics HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n\r\n").unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    String::from_utf8_lossy(&answer[9..12]).into_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_logs_in_until_it_is_withdrawn() {
    let fixture = Fixture::new().await;
    client(&fixture, None).await.admin().create_user("admin", "pencil").await.unwrap();
    let admin = client(&fixture, Some(("admin", "pencil"))).await.admin();
    admin.create_user("billing", "pencil").await.unwrap();
    let see = AccessRule::allow("billing", Operation::Describe, ResourceKind::Cluster, "kafka-cluster");
    admin.add_rules(vec![see]).await.unwrap();
    let token = admin.create_token("ci", "billing", None).await.unwrap();
    let short = std::time::Duration::from_millis(1);
    let expired = admin.create_token("short", "billing", Some(short)).await.unwrap();
    assert_eq!(admin.list_tokens().await.unwrap().len(), 2);

    let billing = client(&fixture, Some(("billing", &token))).await.admin();
    let code = async || billing.cluster_health().await.err().and_then(|error| error.code());
    assert_eq!(code().await, None, "it is as good as the password");
    client(&fixture, Some(("", &token))).await.admin().cluster_health().await.expect("it needs no name");
    for (user, password) in
        [("", "pencil"), ("admin", token.as_str()), ("billing", &expired), ("billing", "hw_invented")]
    {
        let found = client(&fixture, Some((user, password))).await.admin().list_topics().await.unwrap_err();
        assert_eq!(found.code(), Some(ErrorCode::Unauthenticated), "{user}");
    }
    let http = fixture.server.address_of("http").unwrap();
    let status_of = async |token: &str| {
        let token = token.to_owned();
        tokio::task::spawn_blocking(move || status(http, &token)).await.unwrap()
    };
    assert_eq!((status_of(&token).await.as_str(), status_of(&expired).await.as_str()), ("200", "401"));
    admin.delete_token("ci").await.unwrap();
    assert_eq!((code().await, status_of(&token).await.as_str()), (Some(ErrorCode::Unauthenticated), "401"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_and_refusals_are_recorded_in_a_topic() {
    let fixture = Fixture::with(&[("auth.audit_topic", "audit")]).await;
    client(&fixture, None).await.admin().create_user("admin", "pencil").await.unwrap();
    let admin = client(&fixture, Some(("admin", "pencil"))).await;
    admin.admin().create_user("billing", "pencil").await.unwrap();
    let billing = client(&fixture, Some(("billing", "pencil"))).await.admin();
    billing.delete_topic("orders").await.unwrap_err();
    client(&fixture, Some(("billing", "wrong"))).await.admin().list_topics().await.unwrap_err();
    admin.admin().set_roles("nobody", ["reader"]).await.unwrap_err();
    admin.admin().delete_topic("orders").await.unwrap();

    until("the audit has its topic", async || admin.admin().describe_topic("audit").await.is_ok()).await;
    let mut reader = admin.reader().topic("audit").build().await.unwrap();
    let mut events: Vec<String> = Vec::new();
    while events.last().is_none_or(|last| !last.starts_with("'admin' delete")) {
        let record = reader.next_record().await.unwrap().unwrap();
        let event: Value = serde_json::from_slice(record.value.as_deref().unwrap()).unwrap();
        assert_eq!(event["address"], "127.0.0.1");
        let [user, operation, resource] = ["user", "operation", "resource"].map(|key| event[key].as_str().unwrap());
        let [action, outcome] = ["action", "outcome"].map(|key| event[key].as_str().unwrap());
        let about = event["about"].as_str().unwrap_or_default();
        events.push(format!("'{user}' {operation} {resource} {about} {} {action} {outcome}", event["allowed"]));
        assert_eq!(event["error"].is_string(), outcome == "failed", "{event}");
    }
    let expected = [
        "'' create topic:orders  true create_topic ok",
        "'' alter cluster user:admin true create_user ok",
        "'admin' alter cluster user:billing true create_user ok",
        "'billing' delete topic:orders  false delete_topic denied",
        "'' login user:billing  false login denied",
        "'admin' alter cluster user:nobody true set_roles failed",
        "'admin' delete topic:orders  true delete_topic ok",
    ];
    // A client may try to log in more than once, and the pause after a failure delays the later attempts.
    let mut seen = std::collections::HashSet::new();
    events.retain(|event| !event.ends_with("login denied") || seen.insert(event.clone()));
    assert_eq!(events, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_oldest_connection_without_a_login_makes_room() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    let fixture = Fixture::with(&[("limits.replicas", "16")]).await;
    crate::users::create(fixture.server.address()).await;
    let http = highwater_tests::http::Http::new(fixture.server.address_of("http").unwrap()).as_user("admin");
    let events = http.open("GET", "/v1/topics/orders/events?max=1", ().into()).await;
    let mut strangers = Vec::new();
    for _ in 0..=1_000 {
        let mut stream = tokio::net::TcpStream::connect(fixture.server.address()).await.unwrap();
        stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
        stream.read_u8().await.unwrap();
        strangers.push(stream);
    }
    let mut rest = Vec::new();
    let closed = tokio::time::timeout(std::time::Duration::from_secs(5), strangers[0].read_to_end(&mut rest)).await;
    assert!(closed.is_ok(), "the oldest is closed");
    http.post("/v1/topics/orders/messages", 1).await.is(201);
    assert!(highwater_tests::http::Http::finish(events).await.text.contains("data: "), "users stay, and get in");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_connections_of_all_fronts_share_one_count() {
    use tokio::io::AsyncReadExt as _;

    let fixture = Fixture::with(&[("limits.replicas", "16")]).await;
    let admin = crate::users::create(fixture.server.address()).await;
    let kafka = fixture.server.address_of("kafka").unwrap();
    let mut strangers = Vec::new();
    for _ in 0..=1_000 {
        strangers.push(tokio::net::TcpStream::connect(kafka).await.unwrap());
    }
    // Sooner than the ten seconds that a connection has for its login.
    let closed = tokio::time::timeout(std::time::Duration::from_secs(8), strangers[0].read(&mut [0])).await;
    assert!(closed.is_ok(), "the oldest is closed, although it has not sent a byte");
    admin.list_topics().await.unwrap();
}
