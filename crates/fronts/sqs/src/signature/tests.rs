//! Forms of requests that SDKs rarely send. The tests in `tests/sqs_clients` check the signatures of real SDKs.

use std::net::Ipv4Addr;

use highwater_service::Proxied;

use super::*;
use crate::operations::ErrorKind::{IncompleteSignature, SignatureDoesNotMatch};

const HEADER: &str = "AWS4-HMAC-SHA256 Credential=ID/20260102/eu-west-1/sqs/aws4_request, \
                      SignedHeaders=host;x-amz-target,Signature=0aff";
const URL: &str = "/?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Date=20260102T030405Z&X-Amz-Expires=90\
                   &X-Amz-Credential=ID%2F20260102%2Feu-west-1%2Fsqs%2Faws4_request\
                   &X-Amz-SignedHeaders=host%3Bx-amz-target&X-Amz-Signature=0aff";

fn head(uri: &str, headers: &[(&str, &str)]) -> Parts {
    let request = headers.iter().fold(http::Request::post(uri), |request, (name, value)| request.header(*name, *value));
    request.body(()).unwrap().into_parts().0
}

fn signed(authorization: &str) -> Parts {
    head("/", &[("authorization", authorization), ("x-amz-date", "20260102T030405Z"), ("x-amz-target", "T")])
}

#[test]
fn the_header_and_the_url_carry_the_same_claim() {
    let dated = head("/", &[("authorization", HEADER), ("date", "Fri, 02 Jan 2026 03:04:05 GMT")]);
    for (head, seconds) in [(signed(HEADER), 900), (dated, 900), (head(URL, &[]), 90)] {
        let claim = Claim::of(&head).unwrap().unwrap();
        assert_eq!([claim.key_id, claim.scope], ["ID", "20260102/eu-west-1/sqs/aws4_request"]);
        assert_eq!((claim.signed_at, claim.lifetime.as_secs()), ("2026-01-02T03:04:05Z".parse().unwrap(), seconds));
        assert_eq!((claim.signed_headers.as_str(), claim.signature), ("host;x-amz-target", vec![10, 255]));
        assert_eq!(region_of(&head), Some("eu-west-1"));
    }
    assert!(Claim::of(&signed("Bearer token")).unwrap().is_none());
    assert_eq!(region_of(&signed("Bearer token")), None);
}

#[test]
fn a_malformed_signature_is_refused_with_its_fault() {
    let header = |from: &str, to| signed(&HEADER.replace(from, to));
    let url = |from: &str, to| head(&URL.replace(from, to), &[]);
    for (head, kind, text) in [
        (header("HMAC", "ECDSA-P256"), IncompleteSignature, "algorithm"),
        (header(",Signature=0aff", ""), IncompleteSignature, "'Signature'"),
        (header("ID/", ""), IncompleteSignature, "5 slash"),
        (header("host;", "host;host;"), IncompleteSignature, "distinct"),
        (header("host;", "Host;host;"), IncompleteSignature, "lower case"),
        (header("0102", "0101"), SignatureDoesNotMatch, "'20260101' != '20260102'"),
        (header("sqs", "s3"), SignatureDoesNotMatch, "service"),
        (header("_request", ""), SignatureDoesNotMatch, "terminator"),
        (header("host;", ""), SignatureDoesNotMatch, "'Host'"),
        (header(";x-amz-target", ""), SignatureDoesNotMatch, "'X-Amz-Target'"),
        (head("/", &[("authorization", HEADER)]), IncompleteSignature, "'X-Amz-Date'"),
        (url("Algorithm", "A"), IncompleteSignature, "'X-Amz-Algorithm'"),
        (url("T03", "T25"), IncompleteSignature, "ISO-8601"),
        (url("20260102T", "99991231T"), IncompleteSignature, "ISO-8601"),
        (url("=90", "=604801"), IncompleteSignature, "X-Amz-Expires"),
    ] {
        let error = Claim::of(&head).err().unwrap();
        assert!(error.kind == kind && error.text.contains(text), "{text}: {error:?}");
    }
}

#[test]
fn the_canonical_request_is_the_one_that_the_client_sent() {
    let uri = "http://node:7480/x/..//a%20b/./?b=%7e+%2b&a.1=2&a&X-Amz-Signature=0";
    let head = head(uri, &[("list", " one   two "), ("list", "three"), ("other", "unsigned")]);
    let text = |proxied| String::from_utf8(canonical::requests("host;list", &head, proxied, b"").concat()).unwrap();
    let direct = "POST\n/a%2520b/\na=&a.1=2&b=~%20%2B\nhost:node:7480\nlist:one two,three\n\nhost;list\n\
                  e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    assert_eq!(text(None), direct);
    let proxied =
        Proxied { client: Ipv4Addr::LOCALHOST.into(), is_https: true, host: Some("proxy"), prefix: Some("/p") };
    assert_eq!(text(Some(proxied)), direct.replace("node:7480", "proxy").replace("/a", "/p/a"));
}

#[test]
fn a_refusal_for_the_time_names_the_clock_of_the_node() {
    let claim = Claim::of(&signed(HEADER)).unwrap().unwrap();
    let after = |hours: i64| Timestamp::from_ms(claim.signed_at.as_millisecond() + hours * 3_600_000);
    assert_eq!(
        refusal(SignatureError::Expired(after(1)), &claim).text,
        "Signature expired: 20260102T030405Z is now earlier than 20260102T034905Z (20260102T040405Z - 15 min.)"
    );
    assert_eq!(
        refusal(SignatureError::Early(after(-1)), &claim).text,
        "Signature not yet current: 20260102T030405Z is still later than 20260102T021905Z (20260102T020405Z + 15 min.)"
    );
}
