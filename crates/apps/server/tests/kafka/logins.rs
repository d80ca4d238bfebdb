//! Logins by token: those of the cluster as a password, and those of an identity provider (`OAUTHBEARER`), whose end is
//! the end of the login unless the client logs in again. Users that Kafka's tools make.

use highwater_client::{AccessRule, NewTopic, Operation, ResourceKind};
use highwater_runtime::clock::Clock;
use highwater_tests::http::Http;
use highwater_tests::issuer::{AUDIENCE, Issuer};
use highwater_tests::wait::until;
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, DescribeAclsRequest, ListGroupsRequest, SaslAuthenticateRequest,
    SaslAuthenticateResponse, SaslHandshakeRequest,
};
use serde_json::json;

use super::harness::{Client, Fixture, text};

fn log_in(client: &mut Client, mechanism: &str, message: String) -> SaslAuthenticateResponse {
    let chosen = client.call(1, &SaslHandshakeRequest::default().with_mechanism(text(mechanism)));
    assert_eq!(chosen.error_code, 0, "{:?}", chosen.mechanisms);
    client.call(2, &SaslAuthenticateRequest::default().with_auth_bytes(message.into()))
}

fn bearer(client: &mut Client, token: &str) -> SaslAuthenticateResponse {
    log_in(client, "OAUTHBEARER", format!("n,,\u{1}auth=Bearer {token}\u{1}\u{1}"))
}

fn is_served(client: &mut Client) -> bool {
    client.send(5, 7, &ListGroupsRequest::default());
    client.answer().is_some()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_of_the_provider_is_a_login_until_it_expires() {
    let issuer = Issuer::start();
    let settings = [("auth.oidc_issuer", issuer.address.as_str()), ("auth.oidc_audience", AUDIENCE)];
    let fixture = Fixture::with(&settings).await;
    let now = Clock::system().now().as_ms() / 1_000;
    let [short, long, other, invalid] =
        [json!({"exp": now + 2}), json!({}), json!({"sub": "bob"}), json!({"aud": "payments"})]
            .map(|changes| issuer.token(&changes));
    let test = move |mut client: Client| {
        assert!(!is_served(&mut client.another()), "with a provider, everybody needs a login");
        let mut expires = client.another();
        assert!((1..=2_000).contains(&bearer(&mut expires, &short).session_lifetime_ms));

        assert_eq!(bearer(&mut client, &short).error_code, 0);
        // KIP-368: the client logs in again on the same connection, as the same user.
        assert!(bearer(&mut client, &long).session_lifetime_ms > 2_000);
        assert!(expires.answer().is_none(), "the other connection is closed when its token expires");
        assert!(is_served(&mut client));
        assert_eq!(bearer(&mut client, &other).error_code, 58, "a connection stays with its user");

        let mut refused = client.another();
        let answer = bearer(&mut refused, &invalid);
        assert_eq!((answer.error_code, &answer.auth_bytes[..]), (0, &br#"{"status":"invalid_token"}"#[..]));
        let last = refused.call(2, &SaslAuthenticateRequest::default().with_auth_bytes("\u{1}".into()));
        assert_eq!(last.error_code, 58);
        let message = last.error_message.unwrap();
        assert!(message.contains("claim 'aud' does not contain 'orders'"), "{message:?}");
    };
    fixture.client(test).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_that_cannot_be_checked_closes_the_connection_so_that_the_client_retries() {
    let issuer = Issuer::start();
    let (keys, token) = (format!("{}/private/keys", issuer.address), issuer.token(&json!({})));
    let settings =
        [("auth.oidc_issuer", &*issuer.address), ("auth.oidc_audience", AUDIENCE), ("auth.oidc_jwks", &keys)];
    let test = move |client: Client| {
        let messages =
            [("OAUTHBEARER", format!("n,,\u{1}auth=Bearer {token}\u{1}\u{1}")), ("PLAIN", format!("\0ann\0{token}"))];
        for (mechanism, message) in messages {
            let mut client = client.another();
            client.call(1, &SaslHandshakeRequest::default().with_mechanism(text(mechanism)));
            client.send(2, 1, &SaslAuthenticateRequest::default().with_auth_bytes(message.into()));
            assert!(client.answer().is_none(), "{mechanism}");
        }
    };
    Fixture::with(&settings).await.client(test).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_login_can_have_an_end_of_its_own() {
    let fixture = Fixture::with(&[("auth.login_lifetime", "1s")]).await;
    let admin = highwater_client::Client::connect(&fixture.server.address().to_string()).await.unwrap().admin();
    admin.create_user("ann", "pencil").await.unwrap();
    let test = |mut client: Client| {
        assert_eq!(log_in(&mut client, "PLAIN", "\0ann\0pencil".to_owned()).session_lifetime_ms, 1_000);
        assert!(is_served(&mut client));
        assert!(client.answer().is_none(), "it is closed after a second");
    };
    fixture.client(test).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_of_kafkas_tools_is_no_administrator_and_closes_nothing() {
    let fixture = Fixture::new().await;
    let make_alice = |mut client: Client| {
        let alice = ScramCredentialUpsertion::default().with_name(text("alice")).with_mechanism(1);
        let alice = alice.with_iterations(4_096).with_salt("salt".into()).with_salted_password(vec![7; 32].into());
        let answer = client.call(0, &AlterUserScramCredentialsRequest::default().with_upsertions(vec![alice]));
        assert_eq!(answer.results[0].error_code, 0);
        assert!(is_served(&mut client) && is_served(&mut client.another()));
    };
    fixture.client(make_alice).await;

    let admin = highwater_client::Client::connect(&fixture.server.address().to_string()).await.unwrap().admin();
    assert!(matches!(&admin.list_users().await.unwrap()[..], [alice] if !alice.is_admin));
    admin.create_user("ann", "pencil").await.unwrap();
    fixture.client(|mut client| assert!(!is_served(&mut client), "the first administrator closes the cluster")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_version_0_of_the_handshake_the_messages_are_not_wrapped() {
    let fixture = Fixture::new().await;
    let admin = highwater_client::Client::connect(&fixture.server.address().to_string()).await.unwrap().admin();
    admin.create_user("a", "pen").await.unwrap();
    let test = |mut client: Client| {
        let plain = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
        assert_eq!(client.call(0, &plain).error_code, 0);
        assert_eq!(client.ask(b"\0a\0pen").map(|answer| answer.len()), Some(0));
        assert!(is_served(&mut client));

        let mut refused = client.another();
        assert_eq!(refused.call(0, &plain).error_code, 0);
        assert!(refused.ask(b"\0a\0wrong").is_none(), "the connection is closed");
    };
    fixture.client(test).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_whose_only_users_are_those_of_a_provider_forwards_and_has_rules() {
    let issuer = Issuer::start();
    let nodes = Fixture::three_with(&[("auth.oidc_issuer", &issuer.address), ("auth.oidc_audience", AUDIENCE)]).await;
    let socket = format!("unix:{}/local.sock", nodes[0].data.path().display());
    let admin = highwater_client::Client::connect(&socket).await.unwrap().admin();
    let things = [(ResourceKind::Topic, "t"), (ResourceKind::Cluster, "kafka-cluster")];
    admin
        .add_rules(things.map(|(kind, name)| AccessRule::allow("ann", Operation::All, kind, name)).to_vec())
        .await
        .unwrap();
    admin.create_topic(NewTopic::new("t")).await.unwrap();

    let token = issuer.token(&json!({}));
    for node in &nodes {
        let http = Http::new(node.server.address_of("http").unwrap()).with("authorization", format!("Bearer {token}"));
        until("the node knows the topic", async || http.get("/v1/topics/t").await.status == 200).await;
        http.post("/v1/topics/t/messages?partition=0", 1).await.is(201);
    }
    let test = move |mut client: Client| {
        assert_eq!(bearer(&mut client, &token).error_code, 0);
        let any = DescribeAclsRequest::default().with_resource_type_filter(1).with_pattern_type_filter(1);
        let any = any.with_resource_name_filter(None).with_principal_filter(None).with_host_filter(None);
        let rules = client.call(2, &any.with_operation(1).with_permission_type(1));
        assert_eq!((rules.error_code, rules.resources.len()), (0, 2), "{:?}", rules.error_message);
    };
    nodes[1].client(test).await;
}
