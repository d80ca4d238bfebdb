//! Avro and Protobuf as JSON, with the schemas of files and of a registry.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use serde_json::json;

use super::operating::page;
use super::{Fixture, refused, silent_address};

const AVRO: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "who", "type": "string"}, {"name": "total", "type": "long"}]}"#;
const PROTO: &str = r#"syntax = "proto3"; import "money.proto"; message Refund { Money sum = 1; }"#;
const MONEY: &str = r#"syntax = "proto3"; message Money { int32 cents = 1; }"#;

/// Two orders with schema 1, a refund with schema 2, a record of an unknown schema, and one that is cut short.
const RECORDS: &[u8] =
    b"\0\0\0\0\x01\x08anna\x0e;\0\0\0\0\x01\x04bo\x7e;\0\0\0\0\x02\0\x0a\x02\x08\x05;\0\0\0\0\x09odd;\0\0\0\0\x01\x08an;";

/// Serves these schemas as a registry does, until the tests end. Returns its URL.
fn registry() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let head: Vec<_> =
                BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let references = json!([{"name": "money.proto", "subject": "money", "version": 3}]);
            let (status, body) = match head.first().and_then(|line| line.split([' ', '?']).nth(1)) {
                Some("/schemas/ids/1") => (200, json!({"schema": AVRO})),
                Some("/schemas/ids/2") => {
                    (200, json!({"schema": PROTO, "schemaType": "PROTOBUF", "references": references}))
                }
                Some("/subjects/money/versions/3") => (200, json!({"schema": MONEY, "schemaType": "PROTOBUF"})),
                _ => (404, json!({"error_code": 40403})),
            };
            let _ = write!(stream, "HTTP/1.0 {status} X\r\n\r\n{body}");
        }
    });
    url
}

fn with_records(arguments: &[&str]) -> Fixture {
    let fixture = Fixture::with(arguments);
    fixture.topic("orders");
    fixture.run_with(&["produce", "orders", "--delimiter", ";"], RECORDS).ok();
    fixture
}

#[test]
fn a_registry_makes_records_readable_and_searchable() {
    let url = registry();
    let fixture = with_records(&["--set", &format!("schemas.registry={url}")]);
    let consume = |more: &[&str]| {
        fixture.run(&[&["consume", "orders", "--exit-at-end", "--schema-registry", &url], more].concat()).ok()
    };
    let all = consume(&[]);
    let decoded = "{\"who\":\"anna\",\"total\":7}\n{\"who\":\"bo\",\"total\":63}\n{\"sum\":{\"cents\":5}}\n";
    assert_eq!(all.text(), format!("{decoded}\0\0\0\0\x09odd\n\0\0\0\0\x01\x08an\n"));
    assert!(all.stderr.contains("schema 9") && all.stderr.contains("does not fit"), "{}", all.stderr);
    assert_eq!(consume(&["--where", ".total>10"]).text(), "{\"who\":\"bo\",\"total\":63}\n");

    let found = page(&fixture, "/console/messages?topic=orders&search=.who%3Danna");
    assert!(found.contains("total") && !found.contains("cents") && !found.contains(":63"), "{found}");
    assert!(page(&fixture, "/console/message?topic=orders&partition=0&offset=2").contains("cents"));
}

#[test]
fn files_do_the_same_and_a_registry_that_is_down_leaves_bytes() {
    let (fixture, folder) = (with_records(&[]), tempfile::tempdir().unwrap());
    let consume = |more: &[&str]| fixture.run(&[&["consume", "orders", "--until", "3"], more].concat());
    let files = ["--schemas", folder.path().to_str().unwrap()];
    for (name, text) in [("orders-value.avsc", AVRO), ("2.proto", PROTO), ("money.proto", MONEY)] {
        std::fs::write(folder.path().join(name), format!("\u{feff}{text}\r\n")).unwrap();
    }
    let decoded = consume(&files).ok().text().to_owned();
    assert!(decoded.contains(r#""who":"bo""#) && decoded.contains(r#""cents":5"#), "{decoded}");

    let down = consume(&["--schema-registry", &format!("http://{}", silent_address())]).ok();
    assert_eq!(down.stdout, consume(&[]).ok().stdout);
    assert!(down.stderr.contains("the registry cannot be used"), "{}", down.stderr);

    std::fs::write(folder.path().join("3.avsc"), "{").unwrap();
    refused(&consume(&files), 2, &["3.avsc"]);
}
