//! Publishing, reading and following.

use std::io::Write as _;

use flate2::write::GzEncoder;
use futures_util::future::join_all;
use highwater_tests::http::Http;
use highwater_tests::wait::until;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;

use super::{BATCH, Fixture, PUBLISH, each, event_lines};

const READ: &str = "/v1/topics/orders/0/messages";

#[tokio::test(flavor = "multi_thread")]
async fn a_value_comes_back_as_what_it_was_sent_as() {
    let fixture = Fixture::new().await;
    let (http, untyped) = (fixture.http(), "application/x-www-form-urlencoded");
    let sent: [(&str, &[u8], &str); 10] = [
        (
            "application/json",
            br#"{"z":1,"a":12345678901234567890.10}"#,
            r#""value":{"z":1,"a":12345678901234567890.10}"#,
        ),
        ("Application/LD+JSON; charset=utf-8", b"\xef\xbb\xbf42", r#""value":42"#),
        ("text/plain", b"[1]", r#""value":"[1]""#),
        ("text/plain", b"", r#""value":"""#),
        ("text/plain", b"\xff", r#""value_base64":"/w==""#),
        ("application/octet-stream", b"abc", r#""value_base64":"YWJj""#),
        (untyped, b"[1]", r#""value":[1]"#),
        (untyped, b"42", r#""value":"42""#),
        (untyped, b"{oops", r#""value":"{oops""#),
        (untyped, b"\x08\x01", r#""value_base64":"CAE=""#),
    ];
    for (content_type, body, field) in sent {
        let offset = &http.with("content-type", content_type).send("POST", PUBLISH, body).await.is(201)["offset"];
        let read = http.get(&format!("{READ}?from={offset}")).await.text;
        assert!(read.contains(&format!("\"key\":null,{field},\"headers\"")), "{read}");
    }
    let values = json!(["42", 42, "[1]", [1], "a\n\"ü\"\u{0}", true, null]);
    let messages: Vec<_> =
        values.as_array().unwrap().iter().map(|value| json!({"partition": 1, "value": value})).collect();
    http.post(BATCH, json!({ "messages": messages })).await.is(201);
    assert_eq!(each(&http.get("/v1/topics/orders/1/messages?from=-1h").await.is(200)["messages"], "value"), values);
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compressed_body_is_decoded_within_the_limit_or_refused() {
    let fixture = Fixture::new().await;
    let (http, long) = (fixture.http().with("content-encoding", "GZIP"), "x".repeat(300_000));
    http.send("POST", PUBLISH, [gzip(b"\""), gzip(long.as_bytes()), gzip(b"\"")].concat()).await.is(201);
    http.send("POST", BATCH, gzip(br#"{"messages":[{"partition":0,"value":7}]}"#)).await.is(201);
    http.send("POST", "/v1/queues/orders/g/receive", gzip(b"{}")).await.is(200);
    let whole = gzip(b"[1]");
    for (coding, body, status, words) in [
        ("gzip", gzip(&[b' '; 1 << 16]).repeat(300), 413, "allows 1048588 for a message (setting max.message.bytes)"),
        ("gzip", whole[..whole.len() - 1].to_vec(), 400, "not valid gzip"),
        ("gzip", [&whole[..], b"more"].concat(), 400, "not valid gzip"),
        ("gzip", b"[1]".to_vec(), 400, "not valid gzip"),
        ("br", whole.clone(), 415, "'br'"),
        ("gzip, gzip", gzip(&whole), 415, "'gzip, gzip'"),
        ("identity", whole.clone(), 400, "add 'Content-Encoding: gzip'"),
    ] {
        let problem = http.with("content-encoding", coding).send("POST", PUBLISH, body).await.is(status);
        assert!(problem["detail"].as_str().unwrap().contains(words), "{problem}");
    }
    assert_eq!(each(&http.get(READ).await.is(200)["messages"], "value"), json!([long, 7]));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_read_returns_is_published_again_as_it_was() {
    let fixture = Fixture::with_topic(&[("retention.ms", "-1")]).await;
    let (http, json_type) = (fixture.http(), json!({"content-type": "application/json"}));
    let deep = "[".repeat(200) + &"]".repeat(200);
    let odd = json!({"a": ["1", {"base64": "/w=="}], "b": null, "Delay": "soon"});
    let exported = [
        (json!({"base64": "/wA="}), json!({"base64": "/w=="}), &odd),
        (json!("ben"), Value::Null, &json_type),
        (json!(""), json!(""), &json!({})),
        (Value::Null, json!(r#"{"base64":"/w=="}"#), &json!({})),
        (Value::Null, json!("\u{1}"), &json!({})),
        (Value::Null, json!("null"), &json_type),
        (Value::Null, json!("\"tea\""), &json_type),
        (Value::Null, json!("tea"), &json_type),
        (Value::Null, json!(deep), &json_type),
    ];
    let lines = exported.each_ref().map(|(key, value, headers)| {
        let place = r#""topic":"t","partition":0,"offset":7,"time":"2023-11-14T22:13:20.123Z""#;
        format!("{{{place},\"key\":{key},\"value\":{value},\"headers\":{headers}}}\r\n")
    });
    http.post(BATCH, lines.concat()).await.is(201);
    let read = http.get(READ).await.is(200)["messages"].clone();
    assert_eq!((&read[0]["key"], &read[0]["headers"]), (&exported[0].0, &odd));
    assert_eq!((&read[0]["time"], &read[0]["value_base64"]), (&json!("2023-11-14T22:13:20.123Z"), &json!("/w==")));
    assert_eq!((read[1].get("value"), &read[3]["value"]["base64"]), (None, &json!("/w==")));
    http.post(BATCH, json!({ "messages": read })).await.is(201);
    let as_lines: String = read.as_array().unwrap().iter().map(|message| format!("{message}\n")).collect();
    http.with("content-type", "application/x-ndjson").post(BATCH, as_lines).await.is(201);

    let mut exact = http.get(&format!("{READ}?base64=true")).await.is(200)["messages"].as_array().unwrap().clone();
    exact.iter_mut().for_each(|message| message["offset"] = Value::Null);
    let copies: Vec<_> = exact.chunks(exported.len()).collect();
    assert_eq!(copies, [copies[0]; 3]);
    assert_eq!(exact[6]["value_base64"], "InRlYSI=");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_message_of_a_batch_has_its_own_result() {
    let fixture = Fixture::with_topic(&[("max.message.bytes", "1024")]).await;
    let http = fixture.http().with("idempotency-key", "one batch");
    let sizes = [(0, 600), (1, 1), (0, 2_000), (9, 1), (0, 601), (0, 1)];
    let messages = sizes.map(|(partition, bytes)| json!({"partition": partition, "value": "x".repeat(bytes)}));
    for is_repeat in [false, true] {
        let results = &http.post(BATCH, json!({ "messages": messages })).await.is(207)["results"];
        assert_eq!(each(results, "offset"), json!([0, 0, null, null, 1, 2]));
        assert_eq!(each(&each(results, "error"), "status"), json!([null, null, 413, 404, null, null]));
        assert_eq!(results[5]["duplicate"] == true, is_repeat);
    }
    fixture.http().post(BATCH, json!({"messages": [messages[2]]})).await.is(413);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_stores_once_at_the_same_time_and_after_a_restart() {
    let fixture = Fixture::new().await;
    let publish = async |fixture: &Fixture, value| {
        fixture.http().with("idempotency-key", "k").post("/v1/topics/orders/messages", value).await
    };
    let answers: Vec<Value> = join_all((0..20).map(async |_| publish(&fixture, 1).await.is(201))).await;
    assert_eq!(answers.iter().filter(|answer| answer["duplicate"] != true).count(), 1);
    let fixture = fixture.again().await;
    assert_eq!(
        publish(&fixture, 1).await.is(201),
        json!({"partition": answers[0]["partition"], "offset": 0, "duplicate": true})
    );
    assert_eq!(publish(&fixture, 2).await.is(400)["outcome"], "refused");
    assert_eq!(fixture.http().get("/v1/topics").await.is(200)["topics"][0]["messages"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_is_refused_by_name_and_stores_nothing() {
    let fixture = Fixture::new().await;
    let (http, many) = (fixture.http(), json!({"messages": vec![json!({}); 20_001]}).to_string());
    let deep = "[".repeat(101) + &"]".repeat(101);
    for (request, body, status, word) in [
        ("POST topics/orders/messages", "{oops", 400, "declared as JSON"),
        ("POST topics/orders/messages?kye=a", "1", 400, "kye"),
        ("POST topics/orders/messages?delay=soon", "1", 400, "90s"),
        ("POST topics/orders/messages?partition=x", "1", 400, "partition"),
        ("POST topics/orders/messages?key=%FF", "1", 400, "key is not percent-encoded UTF-8"),
        ("POST topics/orders/messages?header=a=%E4", "1", 400, "header is not percent-encoded UTF-8"),
        ("POST topics/orders/messages", "{\0}\0", 400, "UTF-16"),
        ("POST topics/orders/messages", &deep, 400, "101 levels of nesting exceeds the limit of 100"),
        ("POST topics/orders/batch", &format!(r#"{{"messages":[{{"value":{deep}}}]}}"#), 400, "101 levels"),
        ("POST topics/absent/messages", "1", 404, "absent"),
        ("POST topics/orders/batch", r#"{"messages":[{},{"value_base64":"!"}]}"#, 400, "messages[1]"),
        ("POST topics/orders/batch", &many, 400, "exceeds the limit of 20000"),
        ("GET topics/orders/0/messages?from=yesterday", "", 400, "not a valid position"),
        ("GET topics/orders/0/messages?from=7", "", 404, "out of range"),
        ("GET topics/orders/0/messages?wait=1h", "", 400, "30s"),
        ("GET topics/orders/x/messages", "", 400, "x"),
        ("GET topics/orders/events?partition=5", "", 404, "partition 5"),
        ("POST queues/orders/g/receive", r#"{"wait":20}"#, 400, "20s"),
        ("POST queues/orders/g/settle", r#"{"ack":["x"]}"#, 400, "not a valid lease"),
        ("POST queues/orders/g/settle", r#"{"fail":[{"lease":"x","result":1}]}"#, 400, "takes no 'result'"),
        ("POST queues/orders/g/dead/drop?dry_run=true", "", 400, "JSON body"),
        ("DELETE topics/orders?dry_run=true", "", 400, "dry_run"),
        ("GET jobs/orders/g/0/0", "", 404, "no message"),
        ("PATCH topics", "", 405, "PATCH"),
        ("GET topic", "", 404, "openapi.json"),
    ] {
        let (method, path) = request.split_once(' ').unwrap();
        let answer = http.send(method, &format!("/v1/{path}"), body.to_owned()).await;
        let problem = answer.is(status);
        assert!(problem["detail"].as_str().unwrap().contains(word), "{request}: {problem}");
        assert!(problem["retryable"] == false && problem["outcome"] == "refused");
        assert_eq!(answer.headers["content-type"], "application/problem+json");
    }
    assert_eq!(http.get("/v1/topics").await.is(200)["topics"][0]["messages"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_that_does_not_arrive_gives_its_memory_back() {
    let fixture = Fixture::with(&[("limits.message_timeout", "1s")]).await;
    let (address, budget) = (fixture.server.address_of("http").unwrap(), fixture.server.produce_budget());
    let head = format!("POST {PUBLISH} HTTP/1.1\r\nHost: node\r\nConnection: close\r\n");
    for (rest, status) in [
        ("Content-Length: 9000\r\n\r\nab", 408),
        ("Content-Length: 19000000\r\n\r\n", 413),
        ("Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n1\r\nb\r\n0\r\n\r\n", 201),
    ] {
        assert_eq!(super::monitoring::ask(address, &format!("{head}{rest}")).await.status, status);
        assert_eq!(budget.available(), budget.total());
    }
    assert_eq!(each(&fixture.http().get(READ).await.is(200)["messages"], "value"), json!(["ab"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_does_not_read_is_cut_off() {
    let fixture = Fixture::new().await;
    fixture.http().post(PUBLISH, json!("x".repeat(1_000_000))).await.is(201);
    let mut stream = tokio::net::TcpStream::connect(fixture.server.address_of("http").unwrap()).await.unwrap();
    stream.write_all(format!("GET {READ} HTTP/1.1\r\nHost: node\r\n\r\n").repeat(100).as_bytes()).await.unwrap();
    until("the node closes the connection", async || stream.write_all(b"\r\n").await.is_err()).await;
    let budget = fixture.server.reader_budget();
    until("its memory is free", async || budget.available() == budget.total()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_resume_without_a_gap_and_end_with_their_topic() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    http.post(PUBLISH, 0).await.is(201);
    let waiting = http.open("GET", "/v1/topics/orders/events?max=2", ().into()).await;
    for number in 1..=5 {
        http.post("/v1/topics/orders/messages", format!("[\r\n{number}\n]")).await.is(201);
    }
    let first = Http::finish(waiting).await.text;
    let rest = http
        .with("last-event-id", event_lines(&first, "id").pop().unwrap())
        .get("/v1/topics/orders/events?max=3")
        .await
        .text;
    let number = |data| serde_json::from_str::<Value>(data).unwrap()["value"][0].as_u64().unwrap();
    let mut numbers: Vec<_> =
        [&first, &rest].into_iter().flat_map(|events| event_lines(events, "data")).map(number).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, [1, 2, 3, 4, 5]);
    let endless = http.open("GET", "/v1/topics/orders/events", ().into()).await;
    http.send("DELETE", "/v1/topics/orders", ()).await.is(204);
    assert_eq!(event_lines(&Http::finish(endless).await.text, "event"), ["problem"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_with_the_id_of_its_topic_does_not_resume_in_another() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    http.post(PUBLISH, 0).await.is(201);
    let id = http.get(READ).await.is(200)["topic_id"].as_str().unwrap().to_owned();
    assert_eq!(http.get("/v1/topics/orders").await.is(200)["id"], id);
    let paths = [READ, "/v1/topics/orders/events"].map(|path| format!("{path}?from=start&max=1&topic_id={id}"));
    for path in &paths {
        assert_eq!(http.get(path).await.status, 200, "{path}");
        http.get(&path.replace(&id, "")).await.is(400);
    }
    http.send("DELETE", "/v1/topics/orders", ()).await.is(204);
    http.post("/v1/topics", json!({"name": "orders"})).await.is(201);
    http.post(PUBLISH, 0).await.is(201);
    for path in &paths {
        let refused = http.get(path).await;
        assert!(refused.status == 404 && refused.text.contains("was deleted"), "{path}: {refused:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_that_arrive_together_each_get_their_own_answer() {
    let fixture = Fixture::with_topic(&[("cleanup.policy", "compact")]).await;
    let http = &fixture.http();
    join_all((0..80).map(|number| async move {
        if number % 10 == 5 {
            http.post(PUBLISH, json!("without a key")).await.is(400);
            return;
        }
        let stored = http.post(&format!("{PUBLISH}&key={number}"), json!(number)).await.is(201);
        assert_eq!(
            http.get(&format!("{READ}?from={}", stored["offset"])).await.is(200)["messages"][0]["value"],
            number
        );
    }))
    .await;
    assert_eq!(http.get(&format!("{READ}?from=0")).await.is(200)["next_offset"], 72);
}
