//! Tests of credentials and of the errors of S3, with a server on this machine that gives one answer.

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::*;

const KEY: [(&str, &str); 3] = [
    ("AWS_ACCESS_KEY_ID", "dummy-id\n"),
    ("AWS_SECRET_ACCESS_KEY", "dummy-secret"),
    ("AWS_SESSION_TOKEN", "dummy-token"),
];

/// Returns the URL of a server, and the head of its last request. Like Amazon, it repeats that head in an error.
async fn serve(status: u16, body: String) -> (String, watch::Receiver<String>) {
    let (listener, (heads, last)) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), watch::channel(String::new()));
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (mut stream, mut head) = (BufReader::new(stream), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let body = body.replace("HEAD", &head);
            heads.send_replace(head);
            let answer =
                format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    (url, last)
}

fn error(code: &str) -> String {
    format!("<Error><Code>{code}</Code><CanonicalRequest>HEAD</CanonicalRequest></Error>")
}

fn open(endpoint: &str, variables: &[(&str, &str)]) -> Result<Bucket> {
    let options = S3Options { endpoint: Some(endpoint.to_owned()), ..S3Options::default() };
    let value = |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
    Bucket::open_with(&Location::parse("s3://b/p", options).unwrap(), BucketOptions::default(), &value)
}

#[tokio::test]
async fn errors_say_what_to_do_and_contain_no_credentials() {
    for (status, code, words) in [
        (403, "SignatureDoesNotMatch", "refuses the key"),
        (400, "ExpiredToken", "refuses the key"),
        (403, "RequestTimeTooSkewed", "clock"),
        (507, "XMinioStorageFull", "is full"),
        (301, "PermanentRedirect", "bucket.region"),
        (404, "NoSuchBucket", "does not exist"),
        (404, "", "does not exist"),
    ] {
        let bucket = open(&serve(status, error(code)).await.0, &KEY).unwrap();
        let texts = [says(bucket.owner().await, words), says(bucket.list("t").await, words), format!("{bucket:?}")];
        assert!(!texts.concat().contains("dummy"), "{texts:?}");
        assert_eq!(bucket.failures(), texts[..1]);
    }
}

#[tokio::test]
async fn credentials_come_from_variables_or_from_a_profile_that_may_change() {
    let ((url, head), home) = (serve(404, error("NoSuchKey")).await, tempfile::tempdir().unwrap());
    let sends = async |bucket: &Bucket, words: [&str; 2]| {
        assert!(bucket.get("a").await.unwrap_err().is_missing());
        assert!(words.iter().all(|word| head.borrow().contains(word)), "{}", *head.borrow());
    };
    let variables = [("HOME", home.path().to_str().unwrap()), ("AWS_PROFILE", "shop")];
    says(open(&url, &variables), "there are no credentials");
    says(open(&url, &KEY[..1]), "AWS_SECRET_ACCESS_KEY is not");

    std::fs::create_dir(home.path().join(".aws")).unwrap();
    std::fs::write(home.path().join(".aws/config"), "[profile shop]\r\nregion = eu-north-1\r\n").unwrap();
    let set_key = |id: &str| {
        let text =
            format!("[shop]\naws_access_key_id={id}\naws_secret_access_key = s\n[default]\naws_access_key_id=no");
        std::fs::write(home.path().join(".aws/credentials"), text).unwrap();
    };
    set_key("first");
    let bucket = open(&url, &variables).unwrap();
    sends(&bucket, ["Credential=first/", "/eu-north-1/s3/"]).await;
    set_key("second");
    sends(&bucket, ["Credential=second/", "GET /b/p/a "]).await;
    sends(&open(&url, &[&variables[..], &KEY].concat()).unwrap(), ["Credential=dummy-id/", "dummy-token"]).await;
}

#[tokio::test]
async fn a_web_identity_is_exchanged_for_a_key() {
    let key = "<R><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>lent</AccessKeyId>\
               <SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
               <Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></R>";
    let ((sts, asked), (url, head)) = (serve(200, key.to_owned()).await, serve(404, error("NoSuchKey")).await);
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "identity").unwrap();
    let path = token.path().to_str().unwrap();
    let variables = [("AWS_WEB_IDENTITY_TOKEN_FILE", path), ("AWS_ROLE_ARN", "role"), ("AWS_ENDPOINT_URL_STS", &sts)];
    assert_eq!(open(&url, &variables).unwrap().owner().await.unwrap(), None);
    assert!(asked.borrow().contains("WebIdentityToken=identity") && head.borrow().contains("Credential=lent/"));
}
