//! Tests of credentials and of the errors of S3, with a server on this machine that gives prepared answers.

use std::sync::atomic::{AtomicU32, Ordering};

use object_store::PutMode;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::*;

const KEY: [(&str, &str); 3] = [
    ("AWS_ACCESS_KEY_ID", "dummy-id\n"),
    ("AWS_SECRET_ACCESS_KEY", "dummy-secret"),
    ("AWS_SESSION_TOKEN", "dummy-token"),
];

/// The claim of [`CLUSTER`].
const CLAIM: &str = "cluster 01010101-0101-0101-0101-010101010101 bucket 03030303-0303-0303-0303-030303030303 8fade85c";

/// Returns the URL of a server, and the head of its last request. Like Amazon, it repeats that head in an error.
async fn serve(status: u16, body: String) -> (String, watch::Receiver<String>) {
    serve_with(move |head| (status, "", body.replace("HEAD", head))).await
}

/// `answer` returns the status, further headers and the body for the head of a request.
async fn serve_with(
    answer: impl Fn(&str) -> (u16, &'static str, String) + Send + 'static,
) -> (String, watch::Receiver<String>) {
    let (listener, (heads, last)) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), watch::channel(String::new()));
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (mut stream, mut head) = (BufReader::new(stream), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            stream.read_exact(&mut vec![0; length.unwrap_or(0)]).await.unwrap();
            let (status, headers, body) = answer(&head);
            heads.send_replace(head);
            let answer = format!(
                "HTTP/1.1 {status} X\r\n{headers}connection: close\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    (url, last)
}

fn error(code: &str) -> String {
    format!("<Error><Code>{code}</Code><CanonicalRequest>HEAD</CanonicalRequest></Error>")
}

fn open(endpoint: &str, variables: &[(&str, &str)]) -> Result<Bucket> {
    open_as(S3Options::default(), endpoint, variables)
}

fn open_as(options: S3Options, endpoint: &str, variables: &[(&str, &str)]) -> Result<Bucket> {
    let options = S3Options { endpoint: Some(endpoint.to_owned()), ..options };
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
        (404, "NoSuchKey", "remove the name of the bucket"),
        (400, "InvalidRequest", "Object Lock"),
        (403, "SecondLevelDomainForbidden", "bucket.virtual_hosted"),
    ] {
        let bucket = open(&serve(status, error(code)).await.0, &KEY).unwrap();
        let texts = [says(bucket.owner().await, words), says(bucket.list("t").await, words), format!("{bucket:?}")];
        assert!(!texts.concat().contains("dummy"), "{texts:?}");
        assert_eq!(bucket.failures(), texts[..1]);
    }
}

#[tokio::test]
async fn a_server_without_tls_is_recognized() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let bucket = open(&format!("https://{}", listener.local_addr().unwrap()), &KEY).unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
            let _until_closed = stream.read_to_end(&mut Vec::new()).await;
        }
    });
    says(bucket.owner().await, "begin bucket.endpoint with http://");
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
    assert!(open(&url, &variables).unwrap().get("a").await.unwrap_err().is_missing());
    assert!(asked.borrow().contains("WebIdentityToken=identity") && head.borrow().contains("Credential=lent/"));
}

async fn upload(bucket: &Bucket) -> Result<()> {
    bucket.write_unchecked("a", "123456789".into(), PutMode::Overwrite).await
}

#[tokio::test]
async fn uploads_have_a_signed_checksum_unless_it_is_turned_off() {
    let (url, head) = serve_with(|_| (200, "etag: 1\r\n", String::new())).await;
    for (checksum, expected) in [
        (Checksum::default(), Some("sha256: FeKw08M4keuw8e9gnsQZQgwg4yDOlMZfvIwzEkSOsiU=")),
        (Checksum::Crc64Nvme, Some("crc64nvme: rosUhgp5mIg=")),
        (Checksum::None, None),
    ] {
        upload(&open_as(S3Options { checksum, ..S3Options::default() }, &url, &KEY).unwrap()).await.unwrap();
        let head = head.borrow();
        assert_eq!(head.lines().find_map(|line| line.strip_prefix("x-amz-checksum-")), expected);
        assert_eq!(head.contains(";x-amz-checksum-"), expected.is_some(), "{}", *head);
    }
}

#[tokio::test]
async fn versions_are_reported_until_the_operator_confirms_that_they_expire() {
    for (headers, versions_expire, is_reported) in [
        ("etag: 1\r\nx-amz-version-id: 3HL4\r\n", false, true),
        ("etag: 1\r\nx-amz-version-id: 3HL4\r\n", true, false),
        ("etag: 1\r\nx-amz-version-id: null\r\n", false, false),
        ("etag: 1\r\n", false, false),
    ] {
        let (url, _) = serve_with(move |_| (200, headers, String::new())).await;
        let bucket = open_as(S3Options { versions_expire, ..S3Options::default() }, &url, &KEY).unwrap();
        upload(&bucket).await.unwrap();
        assert_eq!(bucket.problems().concat().contains("frees no space"), is_reported, "{headers}");
    }
}

#[tokio::test]
async fn every_kind_of_request_outlasts_an_overload() {
    let overloaded = async |body: &'static str| {
        let requests = AtomicU32::new(0);
        let (url, _) = serve_with(move |head| match head {
            _ if head.contains("/owners/1 ") => (200, "", format!("{CLAIM}\n")),
            _ if head.contains("/owners/2 ") => (404, "", error("NoSuchKey")),
            // More than the immediate retries of one attempt.
            _ if requests.fetch_add(1, Ordering::Relaxed) < 4 => (503, "", error("SlowDown")),
            _ => (200, "etag: 1\r\n", body.to_owned()),
        })
        .await;
        owned(open(&url, &KEY).unwrap()).await
    };
    let list = "<ListBucketResult></ListBucketResult>";
    let calls = tokio::join!(
        async { overloaded("").await.put("a", parts("a")).await },
        async { overloaded("a").await.get("a").await.map(drop) },
        async { overloaded("").await.delete("a").await },
        async { overloaded(list).await.list("t").await.map(drop) },
        async { overloaded(list).await.directories("t").await.map(drop) },
    );
    <[_; 5]>::from(calls).into_iter().for_each(Result::unwrap);
}

#[test]
fn a_virtual_hosted_bucket_needs_a_host_name() {
    let options = || S3Options { is_virtual_hosted: true, ..S3Options::default() };
    says(open_as(options(), "http://127.0.0.1:9", &KEY), "needs an endpoint with a host name");
    open_as(options(), "http://localhost:9", &KEY).unwrap();
}
