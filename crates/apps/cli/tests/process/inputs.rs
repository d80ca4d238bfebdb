//! User input on the command line: separators, values, files, times, and the terms of other tools.

use serde_json::Value;

use crate::{BINARY, Fixture, assert_same, refused, refused_start};

#[test]
fn separators_may_be_hard_to_type() {
    let fixture = Fixture::new();
    fixture.topic("t");
    fixture.run_with(&["produce", "t", "-K", r"\t"], b"anna\ttea\nben\tblack\tcoffee\n").ok();
    fixture.run_with(&["produce", "t", "-K", r"\x1f"], b"carl\x1fmilk\n").ok();
    fixture.run_with(&["produce", "t", "-D", r"\0"], b"two\nlines\0one").ok();
    fixture.run_with(&["produce", "t", "--delimiter", ";;", "-K", "="], b"a=1;;b=2;;").ok();
    let printed = fixture.text(&["consume", "t", "--exit-at-end", "-f", "[%k|%s]"]);
    assert_eq!(printed, "[anna|tea][ben|black\tcoffee][carl|milk][|two\nlines][|one][a|1][b|2]");
}

#[test]
fn values_and_whole_files_are_records() {
    let fixture = Fixture::new();
    fixture.topic("t");
    fixture.run(&["produce", "t", "hello", "two words", "-k", "k"]).ok();
    let file = fixture.path().join("letter.txt");
    std::fs::write(&file, "dear anna,\n\nben\n").unwrap();
    let file = file.to_str().unwrap();
    fixture.run_with(&["produce", "t", "--file", file, "--file", "-"], b"from\nthe pipe").ok();
    let printed = fixture.text(&["consume", "t", "--exit-at-end", "-f", "%k[%s]"]);
    assert_eq!(printed, "k[hello]k[two words][dear anna,\n\nben\n][from\nthe pipe]");
    let absent = fixture.run(&["produce", "t", "--file", "/nowhere/at/all"]);
    refused(&absent, 1, &["/nowhere/at/all could not be read"]);
}

#[test]
fn a_line_that_is_too_large_is_refused_by_its_number() {
    let fixture = Fixture::new();
    fixture.run(&["topic", "create", "t", "-c", "max.message.bytes=2000"]).ok();
    let input = format!("one\ntwo\n{}\nfour\n", "x".repeat(3_000));
    let produced = fixture.run_with(&["produce", "t"], input.as_bytes());
    refused(&produced, 1, &["line 3", "max.message.bytes", "2000", "2 records acknowledged"]);
    let large = tempfile::NamedTempFile::new().unwrap();
    large.as_file().set_len(100 << 20).unwrap();
    let produced = fixture.run(&["produce", "t", "--file", large.path().to_str().unwrap()]);
    refused(&produced, 1, &["has 104857600 bytes", "allows 2000", "max.message.bytes"]);
    assert_eq!(fixture.read("t"), b"one\ntwo\n");
    let small = highwater_tests::text(5_000);
    fixture.produce("t", &small);
    assert_same(&fixture.read("t")[8..], &small);
}

#[test]
fn records_are_read_as_json() {
    let fixture = Fixture::new();
    fixture.topic("t");
    fixture.run_with(&["produce", "t", "-K", ":", "-H", "trace=abc"], b"anna:tea\n").ok();
    fixture.produce("t", b"\xff\x00\n");
    let lines = fixture.text(&["consume", "t", "--exit-at-end", "-o", "json"]);
    let rows: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(rows.len(), 2);
    let first = &rows[0];
    assert_eq!((&first["key"], &first["value"]), (&Value::from("anna"), &Value::from("tea")));
    assert_eq!((&first["partition"], &first["offset"]), (&Value::from(0), &Value::from(0)));
    assert_eq!(first["headers"]["trace"], "abc");
    assert!(first["time"].as_str().unwrap().starts_with("20"), "{first}");
    assert_eq!((&rows[1]["key"], &rows[1]["value"]["base64"]), (&Value::Null, &Value::from("/wA=")));
}

#[test]
fn an_export_is_imported_as_it_was() {
    let fixture = Fixture::new();
    for (topic, partitions) in [("copy", "2"), ("narrow", "1")] {
        fixture.run(&["topic", "create", topic, "-p", partitions, "-c", "retention.ms=-1"]).ok();
    }
    let export = [
        r#"{"topic":"copy","partition":1,"offset":0,"time":"2023-11-14T22:13:20.123Z","key":{"base64":"/wA="},"value":"{\n \"sum\": 5\n}\r\n","headers":{"z":["1",{"base64":"/w=="}],"b":null,"Delay":"soon"}}"#,
        r#"{"topic":"copy","partition":1,"offset":1,"time":"2023-11-14T22:13:21.000Z","key":"ben","value":null,"headers":{}}"#,
        r#"{"topic":"copy","partition":1,"offset":2,"time":"2023-11-14T22:13:22.000Z","key":null,"value":{"base64":"/w=="},"headers":{}}"#,
    ];
    let from_powershell = format!("\u{feff}{}\r\n\r\n", export.join("\r\n"));
    let from_powershell: Vec<u8> = from_powershell.encode_utf16().flat_map(u16::to_le_bytes).collect();
    fixture.run_with(&["produce", "copy", "--from-json"], &from_powershell).ok();
    let again = fixture.text(&["consume", "copy", "--exit-at-end", "-o", "json"]);
    assert_eq!(again.lines().collect::<Vec<_>>(), export);

    let import = |options: &[&str], input: &str| {
        fixture.run_with(&[&["produce", "narrow", "--from-json"], options].concat(), input.as_bytes())
    };
    refused(&import(&[], &again), 1, &["line 1", "no partition 1", "--repartition"]);
    refused(&import(&[], "{}\ntea\n"), 1, &["line 2", "1 record acknowledged"]);
    fixture.run(&["topic", "alter", "narrow", "-c", "retention.ms=86400000"]).ok();
    let said = import(&["--repartition"], &again).ok().stderr;
    assert!(said.matches("older than the retention").count() == 1 && said.contains("3 records"), "{said}");
}

#[test]
fn the_wrong_port_and_needless_tls_are_named() {
    let fixture = Fixture::new();
    let list = |server: &str| highwater_tests::highwater(BINARY, server, &["topic", "list"], b"");
    refused(&list(&fixture.address("HTTP")), 4, &["is an HTTP port", "gRPC port"]);
    refused(&list(&fixture.address("Kafka")), 4, &["port for Kafka clients", "gRPC port"]);
    refused(&list(fixture.node.amqp_address()), 4, &["port for RabbitMQ's clients", "gRPC port"]);
    let folder = tempfile::tempdir().unwrap();
    let made =
        std::process::Command::new(BINARY).args(["cert", "create", "localhost", "--dir"]).arg(folder.path()).output();
    assert!(made.unwrap().status.success());
    let ca = folder.path().join("authority.crt");
    refused(&fixture.run(&["topic", "list", "--ca", ca.to_str().unwrap()]), 4, &["does not use TLS", "--ca"]);
}

#[test]
fn a_missing_client_certificate_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let made =
        std::process::Command::new(BINARY).args(["cert", "create", "localhost", "--dir"]).arg(folder.path()).output();
    assert!(made.unwrap().status.success());
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let settings = [
        format!("tls.certificate={}", path("localhost.crt")),
        format!("tls.key={}", path("localhost.key")),
        format!("tls.authority={}", path("authority.crt")),
        format!("tls.client_authority={}", path("client-authority.crt")),
    ];
    let fixture = Fixture::with(&settings.iter().flat_map(|setting| ["--set", setting]).collect::<Vec<_>>());
    // The alert and the end of the connection race, and the advice must not depend on the winner.
    for _ in 0..5 {
        refused(&fixture.run(&["topic", "list", "--ca", &path("authority.crt")]), 4, &["--cert-key"]);
    }
}

#[test]
fn places_and_servers_go_by_the_names_that_people_know() {
    let fixture = Fixture::new();
    fixture.topic("t");
    fixture.produce("t", b"1\n2\n3\n");
    let read = |from: &str| fixture.text(&["consume", "t", "--exit-at-end", "--offset", from]);
    for from in ["earliest", "beginning", "start", "@1970-01-02"] {
        assert_eq!(read(from), "1\n2\n3\n", "{from}");
    }
    assert_eq!((read("latest"), read("-2"), read("-9")), (String::new(), "2\n3\n".into(), "1\n2\n3\n".into()));
    // The fixture passes `--server` after the subcommand; here it comes before.
    let before = std::process::Command::new(BINARY)
        .args(["--server", fixture.node.address(), "-o", "json", "topic", "list"])
        .env_remove("HIGHWATER_SERVER")
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&before.stdout).contains(r#""topic":"t""#), "{before:?}");
}

#[test]
fn a_group_reads_up_to_the_end_and_begins_where_it_is_told() {
    let fixture = Fixture::new();
    fixture.run(&["topic", "create", "t", "-p", "3"]).ok();
    let input: String = (0..300).map(|number| format!("{number}:{number}\n")).collect();
    fixture.run_with(&["produce", "t", "-K", ":"], input.as_bytes()).ok();
    let read = |options: &[&str]| {
        fixture.text(&[&["consume", "t", "--exit-at-end", "--group"], options].concat()).lines().count()
    };
    assert_eq!(read(&["a"]), 300);
    assert_eq!(read(&["a"]), 0, "the group has read everything, and the command does not wait");
    fixture.produce("t", b"one more\n");
    assert_eq!(read(&["a", "--offset", "earliest"]), 1, "the group continues where it stopped");
    assert_eq!(read(&["b", "--offset", "latest"]), 0);
    fixture.produce("t", b"and another\n");
    assert_eq!(read(&["b"]), 1);
    assert_eq!(read(&["c", "--offset", "@2999-01-01"]), 0, "no record is that new");
    let by_count = fixture.text(&["consume", "t", "--group", "d", "--exit-at-end", "-n", "10"]);
    assert_eq!((by_count.lines().count(), read(&["d"])), (10, 292));
}

#[test]
fn a_level_of_the_log_is_known_by_its_names() {
    let fixture = Fixture::with(&["--log", "warning"]);
    fixture.topic("t");
    let data = tempfile::tempdir().unwrap();
    refused_start(data.path(), &["--log", "warnning"], 2, &["warnning", "error, warn"]);
}

#[test]
fn a_file_of_which_nothing_can_be_used_is_refused() {
    let fixture = Fixture::new();
    fixture.topic("orders");
    let import = |file: &str| fixture.run_with(&["amqp", "import", "-"], file.as_bytes());
    refused(&import(r#"{"Queues":[{"name":"mail"}]}"#), 1, &["nothing was imported", "section 'Queues'"]);
    refused(&import(r#"{"users":[{"name":"ann"}]}"#), 1, &["nothing was imported", "highwater user create"]);
    import(r#"{"queues":[]}"#).ok();

    let folder = tempfile::tempdir().unwrap();
    let blank = folder.path().join("blank.proto");
    std::fs::write(&blank, "\u{feff}\r\n").unwrap();
    let with_blank = |line: &str| fixture.run(&Vec::from_iter(line.split(' ').chain(blank.to_str())));
    refused(&with_blank("consume orders --exit-at-end --schemas"), 2, &["blank.proto", "no message"]);
    let create = "webhook create w --topic orders --url http://127.0.0.1:1 --replace --header-file";
    refused(&with_blank(create), 2, &["blank.proto", "empty"]);
}
