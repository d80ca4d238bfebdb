//! Tests of both sides of a connection: who is let in, who is not, and what the log and the errors say.
#![allow(clippy::disallowed_methods, reason = "the tests write certificates as an operator would")]

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{CipherSuite, ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;

use crate::{ConnectError, KeyFiles, Port, Stream, Tls, TlsFiles};

const HTTP: Port = Port { name: "http", alpn: Some("http/1.1"), trust: crate::Trust::ClientsOrNobody };
const KAFKA: Port = Port { name: "kafka", alpn: None, trust: crate::Trust::Clients };

const PATIENCE: Duration = Duration::from_secs(20);

/// An authority that writes the certificates of nodes into a folder.
struct Authority(Issuer<'static, KeyPair>);

impl Authority {
    fn create(path: &Path) -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        std::fs::write(path, params.self_signed(&key).unwrap().pem()).unwrap();
        Self(Issuer::new(params, key))
    }

    fn issue(&self, dir: &Path, name: &str, expires: (i32, u8, u8)) {
        let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(expires.0, expires.1, expires.2);
        let key = KeyPair::generate().unwrap();
        std::fs::write(dir.join("node.crt"), params.signed_by(&key, &self.0).unwrap().pem()).unwrap();
        std::fs::write(dir.join("node.key"), key.serialize_pem()).unwrap();
    }
}

const LATER: (i32, u8, u8) = (2099, 1, 1);

fn files(dir: &Path) -> TlsFiles {
    TlsFiles {
        own: KeyFiles { certificate: dir.join("node.crt"), key: dir.join("node.key") },
        cluster: None,
        node_names: Vec::new(),
        has_peers: true,
        authority: dir.join("authority.crt"),
        client_authority: None,
    }
}

/// Returns the certificates of a new authority, for a node with this name.
fn node(name: &str, plain: Vec<Port>) -> (tempfile::TempDir, Authority, Tls) {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::create(&dir.path().join("authority.crt"));
    authority.issue(dir.path(), name, LATER);
    let tls = Tls::load(files(dir.path()), plain.iter().map(|port| port.name.to_owned()).collect()).unwrap();
    (dir, authority, tls)
}

/// Connects with one side's certificates to a port with the other's.
async fn connect(from: &Tls, to: &Tls) -> (Result<Stream, ConnectError>, Option<Stream>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let acceptor = to.acceptor(Port::NODES);
    let accept = tokio::spawn(async move {
        loop {
            let (stream, from) = listener.accept().await.unwrap();
            // A second connection follows where the first one had the wrong kind.
            if let Some(stream) = acceptor.accept(stream, from, PATIENCE).await {
                return stream;
            }
        }
    });
    let opened = async {
        let mut stream = from.connector(Port::NODES).connect(&address).await?;
        // The other side checks the certificate after the handshake of this one has ended.
        stream.write_all(b"ping").await?;
        let mut answer = [0; 4];
        match tokio::time::timeout(Duration::from_secs(5), stream.read_exact(&mut answer)).await {
            Ok(Err(error)) => Err(error.into()),
            _ => Ok(stream),
        }
    };
    let answer = async {
        let mut stream = accept.await.unwrap();
        let mut asked = [0; 4];
        stream.read_exact(&mut asked).await.unwrap();
        stream.write_all(&asked).await.unwrap();
        stream.flush().await.unwrap();
        stream
    };
    tokio::pin!(answer);
    tokio::pin!(opened);
    tokio::select! {
        accepted = &mut answer => (opened.await, Some(accepted)),
        opened = &mut opened => match opened {
            Ok(stream) => (Ok(stream), Some(answer.await)),
            refused => (refused, None),
        },
    }
}

#[tokio::test]
async fn nodes_of_one_authority_reach_each_other_and_others_do_not() {
    let (_dir, _, tls) = node("127.0.0.1", Vec::new());
    let (opened, accepted) = connect(&tls, &tls).await;
    let accepted = accepted.unwrap();
    assert!(opened.unwrap().is_encrypted() && accepted.is_encrypted() && accepted.has_certificate());

    let (_dir, _, stranger) = node("127.0.0.1", Vec::new());
    let error = connect(&stranger, &tls).await.0.unwrap_err().to_string();
    assert!(error.contains("its certificate was signed by a CA that this node does not trust"), "{error}");

    let (_dir, _, elsewhere) = node("node-1.example", Vec::new());
    let error = connect(&elsewhere, &elsewhere).await.0.unwrap_err().to_string();
    assert!(error.contains("its certificate is for") && error.contains("node-1.example"), "{error}");
}

#[tokio::test]
async fn only_a_certificate_with_a_name_of_the_nodes_is_that_of_a_node() {
    let (dir, authority, _) = node("127.0.0.1", Vec::new());
    let named = |names: &[&str]| {
        Tls::load(TlsFiles { node_names: names.iter().map(|&name| name.into()).collect(), ..files(dir.path()) }, vec![])
    };
    let strict = named(&["127.0.0.1", "*.nodes.example"]).unwrap();
    let error = named(&["node-1"]).unwrap_err().to_string();
    assert!(
        error.ends_with(r#"node.crt is for ["127.0.0.1"], and none of these names is in tls.node_names"#),
        "{error}"
    );
    for (name, is_node) in [
        ("A.nodes.example", true),
        ("*.nodes.example", true),
        ("shop.example", false),
        ("*.example", false),
        ("a.b.nodes.example", false),
    ] {
        authority.issue(dir.path(), name, LATER);
        assert_eq!(connect(&named(&[]).unwrap(), &strict).await.0.is_ok(), is_node, "{name}");
    }
}

#[tokio::test]
async fn a_port_without_encryption_is_reached_only_while_a_cluster_is_moved() {
    let (_dir, _, strict) = node("127.0.0.1", Vec::new());
    let (_dir, _, moving) = node("127.0.0.1", vec![Port::NODES]);
    let plain = Tls::default();
    for (from, to) in [(&moving, &plain), (&plain, &moving)] {
        let (opened, accepted) = connect(from, to).await;
        assert!(!opened.unwrap().is_encrypted() && !accepted.unwrap().is_encrypted());
    }
    assert!(connect(&moving, &moving).await.0.unwrap().is_encrypted());
    for (from, to) in [(&strict, &plain), (&plain, &strict)] {
        let (opened, accepted) = connect(from, to).await;
        assert!(opened.is_err() && accepted.is_none());
    }
}

#[tokio::test]
async fn new_files_are_used_and_bad_ones_are_not() {
    let (dir, authority, tls) = node("127.0.0.1", Vec::new());
    let left = || tls.seconds_left(0).unwrap();
    let first = left();
    assert!(!tls.reload().unwrap(), "nothing changed");
    authority.issue(dir.path(), "127.0.0.1", (2098, 1, 1));
    assert!(tls.reload().unwrap() && left() < first);
    let second = left();
    for (file, text, expected) in [
        ("node.key", "nonsense", "node.key has no private key"),
        ("node.key", &KeyPair::generate().unwrap().serialize_pem(), "cannot be used with the key"),
        ("node.crt", "", "node.crt has no certificate"),
    ] {
        std::fs::write(dir.path().join(file), text).unwrap();
        let error = tls.reload().unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    assert_eq!(left(), second);
    assert!(connect(&tls, &tls).await.0.is_ok(), "the earlier certificate stays in use");
}

#[tokio::test]
async fn an_expired_certificate_is_named() {
    let (dir, authority, tls) = node("127.0.0.1", Vec::new());
    authority.issue(dir.path(), "127.0.0.1", (2020, 1, 1));
    tls.reload().unwrap();
    let error = connect(&tls, &tls).await.0.unwrap_err().to_string();
    assert!(error.contains("its certificate has expired"), "{error}");
}

#[tokio::test]
async fn a_browser_without_encryption_is_told() {
    let (_dir, _, tls) = node("127.0.0.1", Vec::new());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut browser = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    browser.write_all(b"GET /metrics HTTP/1.1\r\n\r\n").await.unwrap();
    let (stream, from) = listener.accept().await.unwrap();
    let accept = async { tls.acceptor(HTTP).accept(stream, from, PATIENCE).await.is_none() };
    let read = async {
        let mut text = String::new();
        browser.read_to_string(&mut text).await.unwrap();
        text
    };
    let (refused, text) = tokio::join!(accept, read);
    assert!(refused && text.contains("use https://"), "{text}");
}

#[tokio::test]
#[allow(deprecated, reason = "the provider of clients without CMake")]
async fn a_client_that_prefers_a_slower_cipher_gets_the_quickest() {
    let (dir, _, tls) = node("127.0.0.1", Vec::new());
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(files(dir.path()).authority).unwrap()).unwrap();
    let provider = rustls::crypto::ring::default_provider();
    assert_eq!(provider.cipher_suites[0].suite(), CipherSuite::TLS13_AES_256_GCM_SHA384);
    let config = ClientConfig::builder_with_provider(Arc::new(provider)).with_safe_default_protocol_versions().unwrap();
    let connector = TlsConnector::from(Arc::new(config.with_root_certificates(roots).with_no_client_auth()));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let ((stream, from), acceptor) = (listener.accept().await.unwrap(), tls.acceptor(KAFKA));
    let (opened, _accepted) = tokio::join!(
        connector.connect("127.0.0.1".try_into().unwrap(), client),
        acceptor.accept(stream, from, PATIENCE)
    );
    let chosen = opened.unwrap().get_ref().1.negotiated_cipher_suite().unwrap();
    assert_eq!(chosen.suite(), CipherSuite::TLS13_AES_128_GCM_SHA256);
}

#[tokio::test]
async fn a_certificate_may_be_valid_at_the_time_of_the_node_instead_of_the_system_clock() {
    let (dir, authority, _) = node("127.0.0.1", Vec::new());
    authority.issue(dir.path(), "127.0.0.1", (2001, 1, 1));
    let in_year = |year: i64| {
        let tls = Tls::load(files(dir.path()), Vec::new()).unwrap();
        tls.set_node_time(move || Some(highwater_types::Timestamp::from_ms((year - 1970) * 365 * 86_400_000)));
        tls
    };
    assert!(connect(&in_year(2000), &in_year(2000)).await.0.is_ok());
    assert!(connect(&in_year(2002), &in_year(2000)).await.0.is_err());
    assert!(connect(&in_year(2000), &in_year(2002)).await.0.is_err());
}

#[test]
fn a_bundle_is_read_as_windows_saves_it_and_needs_one_intact_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("bundle.crt");
    Authority::create(&path);
    let pem = std::fs::read_to_string(&path).unwrap();
    let read = |bytes: Vec<u8>| {
        std::fs::write(&path, bytes).unwrap();
        crate::read_authorities(Some(&path)).map(|roots| roots.len())
    };
    let saved = format!("\u{feff}{pem}{pem}").replace('\n', "\r\n");
    assert_eq!(read(saved.encode_utf16().flat_map(u16::to_le_bytes).collect()), Ok(2));
    assert_eq!(read(saved.into()), Ok(2));
    let (cut, garbled) = (&pem[..100], pem.replacen("MII", "!!!", 1));
    assert_eq!(read(format!("{garbled}{pem}{cut}").into()), Ok(1));
    for unusable in [cut, ""] {
        assert!(read(unusable.into()).unwrap_err().contains("no intact PEM certificate"));
    }
}
