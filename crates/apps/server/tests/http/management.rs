//! The routes of RabbitMQ's management API. Statuses and texts are those of RabbitMQ 4.2.

use highwater_client::{AccessRule, Operation, ResourceKind};
use highwater_tests::http::{Answer, Http};
use highwater_tests::wait::until;
use serde_json::{Value, json};

use super::{Fixture, each};
use crate::users;

const DEFINITIONS: &str = "/api/definitions";

async fn delete(http: &Http, path: &str) -> Answer {
    http.send("DELETE", path, "").await
}

#[track_caller]
fn refused(answer: &Answer, status: u16, words: &str) {
    assert!(answer.is(status)["reason"].as_str().unwrap().contains(words), "{}", answer.text);
}

/// Returns definitions in the form of RabbitMQ's export.
fn definitions() -> Value {
    let to = |queue| json!({"vhost": "shop", "source": "events", "destination": queue, "destination_type": "queue", "routing_key": "order.#", "arguments": {}});
    json!({
        "rabbit_version": "4.2.5",
        "users": [{"name": "ann", "password_hash": "secret", "tags": ["administrator"]}],
        "vhosts": [{"name": "/", "description": "Default virtual host"}, {"name": "shop", "metadata": {"default_queue_type": "quorum"}}],
        "permissions": [{"user": "ann", "vhost": "shop", "configure": ".*", "write": ".*", "read": ".*"}],
        "parameters": [{"vhost": "shop", "component": "shovel", "name": "old", "value": {"src-uri": "amqp://ann:secret@localhost"}}],
        "global_parameters": [{"name": "cluster_tags", "value": []}, {"name": "internal_cluster_id", "value": "id"}],
        "policies": [{"vhost": "shop", "name": "ttl", "pattern": "", "definition": {"message-ttl": 1}}],
        "exchanges": [{"vhost": "shop", "name": "events", "type": "topic", "durable": true, "arguments": []}],
        "queues": [
            {"vhost": "shop", "name": "mail", "durable": true, "type": "stream", "autoDelete": true, "arguments": {"x-queue-type": "quorum", "x-message-ttl": 60_000}},
            {"vhost": "shop", "name": "amq.gen-1", "durable": false},
        ],
        "bindings": [to("mail"), to("amq.gen-1")],
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn things_with_any_name_are_declared_found_and_deleted() {
    let fixture = Fixture::new().await;
    let http = fixture.http().as_user("guest");
    let (name, x) = ("<i>/ü %2F\u{1b}", "%3Ci%3E%2F%C3%BC%20%252F%1B");
    let things = [format!("/api/vhosts/{x}"), format!("/api/exchanges/{x}/{x}"), format!("/api/queues/{x}/{x}")];
    for path in &things {
        http.get(path).await.is(404);
        for status in [201, 204] {
            http.put(path, json!({"durable": "true"})).await.is(status);
        }
        assert_eq!(http.get(path).await.is(200)["name"], name);
    }
    refused(&http.put(&things[2], "").await, 400, "inequivalent arg 'durable'");
    for body in ["{", "[]", r#"{"durable": 1}"#, r#"{"arguments": 1}"#, r#"{"exclusive": true}"#] {
        http.put("/api/queues/%2F/bad", body).await.is(400);
    }

    let between = format!("/api/bindings/{x}/e/{x}/q");
    let mut bindings = Vec::new();
    for body in [json!({}), json!({"routing_key": "a.#/~ _"}), json!({"arguments": {"b": [1.5, null], "a": name}})] {
        let answer = http.post(&format!("{between}/{x}"), body).await;
        answer.is(201);
        bindings.push(format!("{between}/{}", answer.headers["location"].to_str().unwrap()));
    }
    assert_eq!(http.get(&bindings[1]).await.is(200)["properties_key"], "a.%23%2F%7E+_");
    assert_eq!(
        each(&http.get(&format!("{}/bindings", things[2])).await.is(200), "source"),
        json!(["", name, name, name])
    );
    for page in ["vhosts", "exchanges", "bindings", "queues", &format!("exchange?vhost={x}&name={x}&route=true")] {
        let page = http.get(&format!("/console/amqp/{page}")).await;
        assert!(page.status == 200 && page.text.contains("&lt;i&gt;") && !page.text.contains("<i>"), "{}", page.text);
    }
    refused(&delete(&http, &format!("{}?if-unused=true", things[1])).await, 400, "in use");
    for path in bindings.iter().chain(things.iter().rev()) {
        delete(&http, path).await.is(204);
        delete(&http, path).await.is(404);
    }
    assert_eq!(http.post("/api/overview", "").await.headers["allow"], "GET");
    refused(&http.put("/api/parameters/shovel/%2F/old", "").await, 501, "run a shovel in RabbitMQ");
    for check in
        ["health/checks/alarms", "health/checks/ready-to-serve-clients", "aliveness-test/%2F", "healthchecks/node"]
    {
        assert_eq!(http.get(&format!("/api/{check}")).await.is(200), json!({"status": "ok"}));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_and_short_lists_of_queues_have_the_same_counts() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    let queues: Value =
        (0..510).map(|number| json!({"name": format!("job-{number:03}"), "durable": number == 7})).collect();
    http.post("/api/definitions/%2F", json!({"queues": queues})).await.is(204);
    for value in 0..3 {
        http.post("/v1/topics/job-007/messages", value).await.is(201);
    }
    let (one, list) =
        ("/api/queues/%2F/job-007", async |query: &str| http.get(&format!("/api/queues/%2F?{query}")).await);
    until("the messages are counted", async || http.get(one).await.is(200)["messages_ready"] == 3).await;
    let page = list("page=2&page_size=2&use_regex=true&pagination=false&name=%5EJOB-00%5B5-9%5D").await.is(200);
    assert_eq!([&page["page_count"], &page["filtered_count"], &page["total_count"]], [3, 5, 510]);
    assert_eq!(each(&page["items"], "messages"), json!([3, 0]));
    assert!(page["items"][0]["message_stats"]["publish_details"]["rate"].is_f64());
    let longest = list("page=1&page_size=1&sort=messages&sort_reverse=true&columns=name,messages").await.is(200);
    assert_eq!(longest["items"], json!([{"name": "job-007", "messages": 3}]));
    assert_eq!(list("page=1&name=job.").await.is(200)["page_count"], 0);
    for query in
        ["page=0", "page=7", "page=18446744073709551615", "page=1&page_size=501", "page=1&use_regex=true&name=("]
    {
        list(query).await.is(400);
    }
    for condition in ["true", "yes"] {
        delete(&http, &format!("{one}?if-empty={condition}")).await.is(400);
    }
    assert_eq!(http.get("/api/overview").await.is(200)["queue_totals"]["messages"], 3);
    delete(&http, &format!("{one}/contents")).await.is(204);
    assert_eq!(list("").await.is(200)[7]["messages"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_is_checked_whole_and_names_what_it_leaves_out() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    let before = http.get(DEFINITIONS).await.is(200);
    for (place, value, words) in [
        ("/bindings/0/destination", json!("absent"), "bindings[0]: no queue 'absent'"),
        ("/bindings/0/destination_type", json!("topic"), "'mail'"),
        ("/exchanges/0/type", json!("x-random"), "unknown exchange type"),
        ("/queues/0/arguments/x-message-ttl", json!("long"), "invalid arg 'x-message-ttl'"),
        ("/queues/1/name", json!("mail"), "queues[1]: inequivalent arg"),
        ("/queues/0/vhost", json!(null), "--vhost"),
        ("/queues", json!("mail"), "list of objects"),
    ] {
        let mut file = definitions();
        *file.pointer_mut(place).unwrap() = value;
        refused(&http.post(DEFINITIONS, file).await, 400, words);
    }
    let expected = http.post("/api/definitions?dry_run=true", definitions()).await.text;
    assert_eq!(http.get(DEFINITIONS).await.is(200), before);

    let answer = http.post(DEFINITIONS, format!("\u{feff}{:#}", definitions()).replace('\n', "\r\n")).await;
    assert!(answer.text == expected && !answer.text.contains("secret"), "{}", answer.text);
    let left_out = [
        "user 'ann'",
        "permissions of user 'ann'",
        "shovel parameter 'old'",
        "type of queue 'mail'",
        "field 'autoDelete' of queues[0]",
        "queue 'amq.gen-1'",
        "binding",
    ];
    assert_eq!(answer.is(200)["skipped"].as_array().unwrap().len(), left_out.len(), "{}", answer.text);
    assert!(left_out.iter().all(|what| answer.text.contains(&format!("\"what\":\"{what}"))), "{}", answer.text);

    let shop = http.get("/api/definitions/shop").await.is(200);
    assert_eq!(shop["queues"][0]["arguments"], definitions()["queues"][0]["arguments"]);
    assert_eq!(each(&shop["bindings"], "routing_key"), json!(["order.#"]));
    http.post("/api/definitions/%2F", &shop).await.is(204);
    assert_eq!(http.get("/api/definitions/%2F").await.is(200), shop);
    http.post(DEFINITIONS, http.get(DEFINITIONS).await.text).await.is(204);
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_and_other_sites_see_and_change_nothing() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    http.with("origin", "http://other.example").post(DEFINITIONS, definitions()).await.is(403);
    http.with("host", "rebound.example").get("/api/queues").await.is(421);
    http.post("/api/definitions/%2F", definitions()).await.is(200);
    let before = http.get(DEFINITIONS).await.is(200);
    let admin = users::create(fixture.server.address()).await;
    assert!(http.get("/api/overview").await.headers.contains_key("www-authenticate"));
    assert_eq!(http.as_user("guest").get("/api/overview").await.is(401)["error"], "not_authorized");

    let stranger = http.as_user("no-rule");
    for path in ["/api/", "/console/amqp/"]
        .iter()
        .flat_map(|area| ["queues", "exchanges", "bindings"].map(|list| format!("{area}{list}")))
    {
        let Answer { status, text, .. } = stranger.get(&path).await;
        assert!(status == 200 && !text.contains("mail") && !text.contains("events"), "{path}: {text}");
    }
    for (method, path) in [
        ("PUT", "vhosts/new"),
        ("PUT", "queues/%2F/new"),
        ("PUT", "exchanges/%2F/new"),
        ("DELETE", "queues/%2F/mail"),
        ("DELETE", "queues/%2F/absent"),
        ("DELETE", "queues/%2F/mail/contents"),
        ("DELETE", "exchanges/%2F/events"),
        ("DELETE", "exchanges/%2F/absent"),
        ("POST", "bindings/%2F/e/events/q/mail"),
        ("POST", "definitions"),
        ("GET", "definitions"),
    ] {
        assert_eq!(
            stranger.send(method, &format!("/api/{path}"), "").await.is(401)["error"],
            "not_authorised",
            "{path}"
        );
    }
    // This user may alter the cluster, and create only the first of the queues.
    let denial = AccessRule::allow("prefix", Operation::Create, ResourceKind::Cluster, "kafka-cluster").denied();
    admin.add_rules(vec![denial]).await.unwrap();
    let file = json!({"queues": [{"name": "ordered", "durable": true}, {"name": "other", "durable": true}]});
    refused(&http.as_user("prefix").post("/api/definitions/%2F", file).await, 401, "queues[1]");
    assert_eq!(http.as_user("admin").get(DEFINITIONS).await.is(200), before);

    stranger.get("/api/queues/%2F/mail").await.is(404);
    admin
        .add_rules(vec![AccessRule::allow("no-rule", Operation::Describe, ResourceKind::Topic, "mail")])
        .await
        .unwrap();
    assert_eq!(stranger.get("/api/queues/%2F/mail").await.is(200)["messages"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_permission_is_checked_before_the_body_is_parsed() {
    let fixture = Fixture::new().await;
    users::create(fixture.server.address()).await;
    let put = "users/a permissions/%2F/a topic-permissions/%2F/a user-limits/a/b vhost-limits/%2F/b vhosts/a \
               policies/%2F/a operator-policies/%2F/a queues/%2F/a exchanges/%2F/a";
    let post = "definitions exchanges/%2F/amq.default/publish exchanges/%2F/amq.topic/publish queues/%2F/a/get \
                bindings/%2F/e/a/q/b bindings/%2F/e/a/e/b";
    for (method, paths) in [("PUT", put), ("POST", post)] {
        for path in paths.split(' ') {
            for (user, status) in [("no-rule", 401), ("admin", 400)] {
                let answer = fixture.http().as_user(user).send(method, &format!("/api/{path}"), "{").await;
                assert_eq!(answer.status, status, "{user} at {path}: {}", answer.text);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tags_decide_about_each_route_unless_the_user_has_rules() {
    const TAGS: [&str; 3] = ["management", "policymaker", "monitoring"];
    let fixture = Fixture::new().await;
    let rules = users::create(fixture.server.address()).await;
    let admin = fixture.http().as_user("admin");
    admin.post(DEFINITIONS, definitions()).await.is(200);
    admin.put("/api/queues/%2F/other", json!({"durable": true})).await.is(201);
    for tag in TAGS {
        admin.put(&format!("/api/users/{tag}"), json!({"password": tag, "tags": tag})).await.is(201);
        let nothing = json!({"configure": "", "write": "", "read": ""});
        admin.put(&format!("/api/permissions/shop/{tag}"), nothing).await.is(201);
    }
    let users = TAGS.map(|tag| fixture.http().as_user(tag));
    for (paths, statuses) in [
        ("overview connections user-limits policies/shop operator-policies queues/shop/mail", [200, 200, 200]),
        ("policies/shop/ttl parameters global-parameters", [401, 200, 401]),
        ("nodes vhost-limits/%2F queues/%2F exchanges/%2F vhosts/%2F/connections", [401, 401, 200]),
        ("users permissions topic-permissions definitions/shop vhosts/shop operator-policies/shop/a", [401, 401, 401]),
    ] {
        for path in paths.split(' ') {
            for (user, status) in users.iter().zip(statuses) {
                assert_eq!(user.get(&format!("/api/{path}")).await.status, status, "{path}");
            }
        }
    }
    let [manager, _, monitor] = &users;
    assert_eq!(each(&manager.get("/api/vhosts").await.is(200), "name"), json!(["shop"]));
    assert_eq!(each(&monitor.get("/api/vhosts").await.is(200), "name"), json!(["/", "shop"]));
    assert_eq!(each(&manager.get("/api/queues").await.is(200), "name"), json!(["mail"]));
    assert_eq!(each(&monitor.get("/api/queues").await.is(200), "name"), json!(["other", "mail"]));
    assert_eq!(monitor.get("/console/users").await.status, 403);

    let seeing = AccessRule::allow("monitoring", Operation::Describe, ResourceKind::Cluster, "kafka-cluster");
    rules.add_rules(vec![seeing]).await.unwrap();
    for path in ["/api/users", DEFINITIONS] {
        monitor.get(path).await.is(200);
    }
    fixture.http().as_user("no-rule").get("/api/nodes").await.is(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_takes_the_subject_of_a_certificate_as_a_name_and_says_why_it_leaves_users_out() {
    const SUBJECT: &str = "CN=Ann Lee,O=shop";
    let fixture = Fixture::new().await;
    let users = json!([
        {"name": SUBJECT, "password": SUBJECT, "tags": "administrator"},
        {"name": "role:a", "password": "a"},
        {"name": "old", "password_hash": "AAAA", "hashing_algorithm": "rabbit_password_hashing_md5"},
    ]);
    let answer = fixture.http().post(DEFINITIONS, json!({"users": users})).await;
    assert!(answer.text.contains("login over HTTP") && answer.text.contains("only SHA-256"), "{}", answer.text);
    assert_eq!(each(&fixture.http().as_user(SUBJECT).get("/api/users").await.is(200), "name"), json!([SUBJECT]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_permission_of_an_earlier_release_is_read_back_with_the_name_of_its_queue() {
    const QUEUE: &str = "/api/queues/%2F/a:b%2Bc";
    let fixture = Fixture::new().await;
    let rules = users::create(fixture.server.address()).await;
    let admin = fixture.http().as_user("admin");
    admin.put(QUEUE, json!({"durable": true})).await.is(201);
    let queue = admin.get(QUEUE).await.is(200);
    let topic = queue["topic"].as_str().unwrap();
    let exchange = format!("{topic}:exchange");
    let stored = [(Operation::Describe, "amq.."), (Operation::Read, topic), (Operation::Read, exchange.as_str())];
    let stored = stored.map(|(operation, name)| AccessRule::allow("no-rule", operation, ResourceKind::Topic, name));
    rules.add_rules(stored.to_vec()).await.unwrap();
    assert_eq!(admin.get("/api/permissions/%2F/no-rule").await.is(200)["read"], r"^a:b\+c$");
}
