//! Tokens of a provider that runs in the test.
#![allow(clippy::disallowed_methods, reason = "the tests write files as an operator would")]

use highwater_tests::issuer::{AUDIENCE, Issuer, SigningKey};
use serde_json::json;

use super::*;

const NOW: &[Timestamp] = &[Timestamp::from_ms(1_800_000_000_000)];

pub(crate) fn options(issuer: &str) -> ProviderOptions {
    ProviderOptions {
        issuer: issuer.to_owned(),
        audience: AUDIENCE.to_owned(),
        audience_claim: "aud".to_owned(),
        user_claim: "sub".to_owned(),
        authority: None,
        keys: KeySource::Discovery,
        token_file: None,
        proxy: None,
    }
}

fn provider(issuer: &Issuer) -> Provider {
    Provider::new(options(&issuer.address)).unwrap()
}

#[tokio::test]
async fn only_a_token_of_the_provider_for_this_audience_names_a_user() {
    let issuer = Issuer::start();
    let provider = provider(&issuer);
    let right = issuer.token(&json!({}));
    let identity = Identity { user: "ann".to_owned(), expires_at_seconds: 4_000_000_000 };
    assert_eq!(provider.check(&right, NOW).await.unwrap(), identity);

    for changes in [
        json!({"iss": "http://other"}),
        json!({"aud": "payments"}),
        json!({"aud": null, "client_id": AUDIENCE}),
        json!({"exp": 1_000_000_000}),
        json!({"nbf": 4_000_000_000_u64}),
        json!({"nbf": "tomorrow"}),
        json!({"sub": null}),
        json!({"sub": ""}),
        json!({"exp": null}),
    ] {
        assert!(provider.check(&issuer.token(&changes), NOW).await.is_err(), "{changes}");
    }
    let header = json!({"alg": "ES256", "kid": "one"});
    let forged = issuer.token_of(&SigningKey::create(), &header, &json!({}));
    assert!(provider.check(&forged, NOW).await.is_err(), "another signature");
    for header in [json!({"alg": "none"}), json!({"alg": "HS256", "kid": "one"}), json!({"alg": "RS256", "kid": "one"})]
    {
        let wrong = issuer.token_of(&issuer.key, &header, &json!({}));
        assert!(provider.check(&wrong, NOW).await.is_err(), "{header}");
    }
    for text in ["", "a.b.c", "a", &right[..right.len() - 2]] {
        assert!(provider.check(text, NOW).await.is_err(), "{text}");
    }
}

#[tokio::test]
async fn unknown_keys_are_looked_up_once_in_a_while() {
    let issuer = Issuer::start();
    let provider = provider(&issuer);
    for number in 0..5 {
        let token = issuer.token_of(&issuer.key, &json!({"alg": "ES256", "kid": format!("{number}")}), &json!({}));
        assert!(matches!(provider.check(&token, NOW).await, Err(TokenError::UnknownKey { .. })));
    }
    assert_eq!(issuer.asked(), 2, "the description and the keys");
    let without_id = issuer.token_of(&issuer.key, &json!({"alg": "ES256"}), &json!({}));
    assert!(provider.check(&without_id, NOW).await.is_ok(), "the provider has one key");
}

#[tokio::test]
async fn the_audience_may_be_in_another_claim() {
    let issuer = Issuer::start();
    let provider =
        Provider::new(ProviderOptions { audience_claim: "client_id".to_owned(), ..options(&issuer.address) }).unwrap();
    assert!(provider.check(&issuer.token(&json!({"aud": null, "client_id": AUDIENCE})), NOW).await.is_ok());
    let refused = provider.check(&issuer.token(&json!({"client_id": "payments"})), NOW).await.unwrap_err();
    assert!(refused.to_string().starts_with("the token's claim 'client_id' does not contain 'orders'"), "{refused}");
}

#[tokio::test]
async fn keys_come_from_an_address_or_a_file_that_is_not_the_issuers() {
    let (issuer, folder) = (Issuer::start(), tempfile::tempdir().unwrap());
    let (file, token_file) = (folder.path().join("keys.json"), folder.path().join("token"));
    let with =
        |keys, token_file| Provider::new(ProviderOptions { keys, token_file, ..options("kubernetes/serviceaccount") });
    let token = issuer.token(&json!({"iss": "kubernetes/serviceaccount"}));
    std::fs::write(&file, "{}").unwrap();
    let refused = with(KeySource::File(file.clone()), None).unwrap_err().to_string();
    assert!(refused.contains("keys.json: it is not a JSON Web Key Set"), "{refused}");
    std::fs::write(&file, issuer.key_set()).unwrap();
    assert!(with(KeySource::File(file), None).unwrap().check(&token, NOW).await.is_ok());

    std::fs::write(&token_file, "service-account\n").unwrap();
    let at = |path: &str| KeySource::Address(format!("{}{path}", issuer.address));
    let elsewhere = issuer.address.replace("127.0.0.1", "localhost");
    for (keys, has_token, is_valid) in [
        (at("/keys"), false, true),
        (at("/redirect?/keys"), false, true),
        (at("/private/keys"), false, false),
        (at("/private/keys"), true, true),
        (at("/redirect?/private/keys"), true, true),
        (at(&format!("/redirect?{elsewhere}/keys")), true, true),
        // The token is not sent to another server.
        (at(&format!("/redirect?{elsewhere}/private/keys")), true, false),
        (at("/loop"), false, false),
        // This address reaches only this machine, but is no loopback address.
        (KeySource::Address(issuer.address.replace("127.0.0.1", "0.0.0.0") + "/keys"), false, false),
    ] {
        let checked = with(keys.clone(), has_token.then(|| token_file.clone())).unwrap().check(&token, NOW).await;
        assert!(
            if is_valid { checked.is_ok() } else { matches!(checked, Err(TokenError::KeysUnavailable)) },
            "{keys:?}: {checked:?}"
        );
    }
}

#[tokio::test]
#[allow(deprecated, reason = "the provider of algorithms is the only one that is compiled in")]
async fn a_provider_with_a_private_ca_is_reached_through_a_proxy() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    let (issuer, folder) = (Issuer::start(), tempfile::tempdir().unwrap());
    let (private, authority) =
        (rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap(), folder.path().join("ca.crt"));
    std::fs::write(&authority, private.cert.pem()).unwrap();
    let key = private.signing_key.serialize_der().try_into().unwrap();
    let tls =
        rustls::ServerConfig::builder().with_no_client_auth().with_single_cert(vec![private.cert.der().clone()], key);
    let (tls, behind) =
        (tokio_rustls::TlsAcceptor::from(Arc::new(tls.unwrap())), issuer.address.replace("http://", ""));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = Proxy::parse(&format!("http://ann:secret@{}", listener.local_addr().unwrap()));
    // Nothing listens at the provider's address, so only this proxy leads to it.
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            let head = String::from_utf8(head).unwrap();
            assert!(head.starts_with("CONNECT localhost:1 ") && head.contains("Basic YW5uOnNlY3JldA=="), "{head}");
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            if let Ok(mut stream) = tls.accept(stream).await {
                let mut provider = tokio::net::TcpStream::connect(&behind).await.unwrap();
                let _closed = tokio::io::copy_bidirectional(&mut stream, &mut provider).await;
            }
        }
    });
    for authority in [None, Some(authority)] {
        let (keys, is_trusted) = (KeySource::Address("https://localhost:1/keys".to_owned()), authority.is_some());
        let provider =
            Provider::new(ProviderOptions { keys, authority, proxy: proxy.clone(), ..options(&issuer.address) });
        assert_eq!(provider.unwrap().check(&issuer.token(&json!({})), NOW).await.is_ok(), is_trusted);
    }
}

#[tokio::test]
async fn a_token_has_to_be_valid_at_one_of_the_times() {
    let issuer = Issuer::start();
    let (provider, token) = (provider(&issuer), issuer.token(&json!({"nbf": 1_000, "exp": 2_000.5})));
    for (now, end) in [(1_999, 2_000), (2_005, 2_031)] {
        assert_eq!(provider.check(&token, &[Timestamp::from_ms(now * 1_000)]).await.unwrap().expires_at_seconds, end);
    }
    for (seconds, is_valid) in [([970, 9_000], true), ([0, 2_030], true), ([969, 2_031], false)] {
        let times = seconds.map(|seconds| Timestamp::from_ms(seconds * 1_000));
        assert_eq!(provider.check(&token, &times).await.is_ok(), is_valid, "{seconds:?}");
    }
}
