//! Passwords, tokens and certificates.

use std::time::Duration;

use highwater_amqp_wire::{Method, PROTOCOL_HEADER};
use highwater_net::{KeyFiles, Port, Tls, TlsFiles, Trust};
use highwater_routing::table::Table;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use tokio::time::timeout;

use super::harness::{Client, Fixture, TIMEOUT, declare};
use super::session::Session;
use crate::users::{self, TOPIC};

async fn open(fixture: &Fixture, name: &str, password: &str) -> Client {
    Client::logging_in(fixture, "PLAIN", &format!("\0{name}\0{password}")).await.opened(0, 0, 0).await
}

fn update_secret(secret: &str) -> Method {
    Method::ConnectionUpdateSecret { secret: secret.to_owned().into(), reason: "refresh".into() }
}

#[tokio::test]
async fn any_password_works_until_the_cluster_has_users() {
    let fixture = Fixture::new().await;
    let anybody = open(&fixture, "any", "thing").await;
    let admin = users::create(fixture.server.address()).await;
    anybody.expect_error(320, "CONNECTION_FORCED").await;
    for (mechanism, response) in [
        ("PLAIN", "\0guest\0guest"),
        ("PLAIN", "\0admin\0wrong"),
        ("PLAIN", "\0\0"),
        ("PLAIN", "admin\0allowed\0allowed"),
        ("AMQPLAIN", "admin"),
        ("EXTERNAL", "admin"),
        ("ANONYMOUS", ""),
    ] {
        let text = format!("ACCESS_REFUSED - Login was refused using authentication mechanism {mechanism}.");
        Client::logging_in(&fixture, mechanism, response).await.expect_error(403, &text).await;
    }
    let table = "\x05LOGINS\0\0\0\x05admin\x08PASSWORDS\0\0\0\x05admin";
    assert_eq!(Client::logging_in(&fixture, "AMQPLAIN", table).await.opened(0, 0, 0).await.declare(TOPIC).await, 0);

    let mut client = open(&fixture, "no-rule", "no-rule").await;
    client.send(declare(TOPIC, Table::default())).await;
    client.expect_channel_error(403, "no-rule").await;
    admin.delete_user("no-rule").await.unwrap();
    client.expect_error(320, "CONNECTION_FORCED").await;
}

#[tokio::test]
async fn a_connection_of_amqp_10_that_is_not_opened_yet_ends_with_its_user() {
    let fixture = Fixture::new().await;
    let admin = users::create(fixture.server.address()).await;
    let address = fixture.server.address_of("amqp").unwrap().to_string();
    let connector = Tls::default().connector(Port { name: "amqp", alpn: None, trust: Trust::Clients });
    let stream = connector.connect(&address).await.unwrap();
    let mut unused = Session::log_in(stream, "\0no-rule\0no-rule").await.unwrap();
    admin.delete_user("no-rule").await.unwrap();
    timeout(TIMEOUT, unused.ended()).await.expect("the connection is closed");
}

#[tokio::test]
async fn anonymous_stands_for_guest_and_a_refusal_is_told_only_to_clients_that_expect_it() {
    let fixture = Fixture::new().await;
    Client::logging_in(&fixture, "ANONYMOUS", "").await.opened(0, 0, 0).await;
    users::create(fixture.server.address()).await;
    let mut client = Client::connect(&fixture, &Tls::default()).await;
    client.write(PROTOCOL_HEADER).await;
    client.next().await;
    let (properties, response) = Default::default();
    client
        .send(Method::ConnectionStartOk { properties, mechanism: "ANONYMOUS".into(), response, locale: "en_US".into() })
        .await;
    assert!(client.is_closed().await);
}

#[tokio::test]
async fn a_connection_lasts_as_long_as_its_newest_token() {
    let fixture = Fixture::new().await;
    let admin = users::create(fixture.server.address()).await;
    let token = async |name, user, seconds: Option<u64>| {
        admin.create_token(name, user, seconds.map(Duration::from_secs)).await.unwrap()
    };
    let (new, foreign) = (token("new", "admin", None).await, token("foreign", "allowed", None).await);
    let old = token("old", "admin", Some(6)).await;
    let (mut renewed, expiring) = (open(&fixture, "", &old).await, open(&fixture, "admin", &old).await);
    assert_eq!(renewed.call(update_secret(&new)).await, Method::ConnectionUpdateSecretOk);

    let mut changing = open(&fixture, "", &foreign).await;
    changing.send(update_secret(&new)).await;
    changing.expect_error(530, "New secret was refused").await;

    expiring.expect_error(320, "CONNECTION_FORCED").await;
    renewed.declare(TOPIC).await;
    renewed.publish(TOPIC, b"later").await;
    assert_eq!(renewed.declare(TOPIC).await, 1);
    admin.delete_token("new").await.unwrap();
    renewed.expect_error(320, "CONNECTION_FORCED").await;
}

#[tokio::test]
async fn a_certificate_stands_for_a_user_on_an_encrypted_port() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: String| {
        std::fs::write(folder.path().join(name), text).unwrap();
        folder.path().join(name).to_str().unwrap().to_owned()
    };
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = file("authority", params.self_signed(&key).unwrap().pem());
    let issuer = Issuer::new(params, key);
    let (mut params, key) = (CertificateParams::new(["127.0.0.1".to_owned()]).unwrap(), KeyPair::generate().unwrap());
    params.distinguished_name.push(DnType::CommonName, "billing");
    let (certificate, key) =
        (file("certificate", params.signed_by(&key, &issuer).unwrap().pem()), file("key", key.serialize_pem()));
    let fixture = Fixture::with(&[
        ("tls.certificate", &certificate),
        ("tls.key", &key),
        ("tls.authority", &authority),
        ("tls.client_authority", &authority),
        ("tls.node_names", "127.0.0.1"),
        ("auth.certificate_users", "RULE:^CN=(.*)$/$1/"),
    ])
    .await;

    let mut plain = Client::connect(&fixture, &Tls::default()).await;
    plain.write(PROTOCOL_HEADER).await;
    assert!(plain.is_closed().await);

    let own = KeyFiles { certificate: certificate.into(), key: key.into() };
    let files = TlsFiles {
        own,
        cluster: None,
        authority: authority.into(),
        node_names: Vec::new(),
        client_authority: None,
        has_peers: true,
    };
    let mut client = Client::connect(&fixture, &Tls::load(files, Vec::new()).unwrap()).await;
    assert_eq!(client.log_in("EXTERNAL", "").await, "PLAIN AMQPLAIN EXTERNAL ANONYMOUS");
    let mut client = client.opened(0, 0, 0).await;
    client.publish(TOPIC, &vec![7; 300_000]).await;
    client.expect_channel_error(403, "billing").await;
}
