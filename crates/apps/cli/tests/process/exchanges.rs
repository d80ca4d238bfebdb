//! `highwater vhost`, `highwater exchange` and `highwater amqp`.

use serde_json::json;

use super::{Fixture, refused};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn routes_are_built_followed_exported_and_removed() {
    let fixture = Fixture::new();
    let (run, json) = (|line| fixture.run(&words(line)), |line| fixture.json(&words(line)));
    let queues = json!([{"name": "mail", "durable": true}, {"name": "\u{1b}[2J"}]);
    // Larger than other requests may be.
    let file =
        json!({"queues": queues, "policies": [{"name": "\u{1b}[2J", "pattern": "x".repeat(300_000)}]}).to_string();
    refused(&fixture.run_with(&words("amqp import -"), file.as_bytes()), 1, &["nothing was imported", "--vhost"]);
    let said = fixture.run_with(&words("amqp import - --vhost /"), file.as_bytes()).ok().text().to_owned();
    assert!(said.contains("2 queues") && said.contains("not imported: policy"), "{said}");
    assert!(!(said + run("amqp queues").ok().text()).contains('\u{1b}'));
    refused(&run("amqp import absent.json"), 3, &["absent.json"]);

    assert_eq!(json("exchange create events --type topic")["created"], true);
    refused(&run("exchange create events"), 1, &["inequivalent arg 'type'"]);
    refused(&run("exchange bind events --topic archive --key eu.#"), 3, &["archive"]);
    fixture.topic("archive");
    run("exchange bind events --topic archive --key eu.#").ok();
    run("exchange bind events --exchange amq.headers --key *.paid").ok();
    run("exchange bind amq.headers --queue mail --argument size=7").ok();
    let archive = json!({"queue": null, "topic": "archive"});
    assert_eq!(json("exchange route events eu.paid -H size=7"), json!([{"queue": "mail", "topic": "mail"}, archive]));
    assert_eq!(json("exchange route events eu.paid -H size=\"7\""), json!([archive]));
    assert!(run("exchange route events us").ok().text().contains("no queue or topic"));
    refused(&run("exchange route absent"), 3, &["no exchange 'absent'"]);

    run("vhost create copy").ok();
    fixture.run_with(&words("amqp import - --vhost copy"), &run("amqp export --vhost /").ok().stdout).ok();
    assert_eq!(json("amqp export --vhost copy"), json("amqp export --vhost /"));
    assert_eq!(json("vhost list")[1]["bindings"], 3);
    refused(&run("vhost delete copy"), 2, &["--yes"]);
    run("vhost delete copy --yes").ok();
    refused(&run("exchange list --vhost copy"), 3, &["vhost copy not found"]);

    refused(&run("exchange unbind amq.headers --queue mail"), 3, &["no binding"]);
    run("exchange unbind amq.headers --queue mail --argument size=7").ok();
    refused(&run("exchange delete events"), 2, &["--yes"]);
    run("exchange delete events --yes").ok();
    assert_eq!(json("exchange bindings"), json!([]));
}

#[test]
fn dead_letters_that_have_moved_are_not_denied_under_the_name_of_their_source() {
    let fixture = Fixture::new();
    let run = |line: &str| fixture.run(&words(line));
    let arguments = json!({"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead", "x-message-ttl": 1});
    let source = |name| json!({"name": name, "durable": true, "arguments": arguments});
    let file = json!({"queues": [{"name": "dead", "durable": true}, source("mail"), source("other")]});
    fixture.run_with(&words("amqp import - --vhost /"), file.to_string().as_bytes()).ok();
    run("exchange bind amq.fanout --queue mail").ok();
    run("exchange publish amq.fanout hello").ok();
    crate::until("it has moved", || {
        run("dlq list dead").text().contains("mail") && fixture.json(&words("queue list mail"))[0]["dead"] == 0
    });

    assert_eq!(fixture.json(&words("dlq list mail"))["dead"], 1);
    assert_eq!(run("dlq list other -o json").ok().text(), "");
    refused(&run("dlq show mail --partition 0 --offset 0"), 1, &["moved to 'dead'", "died-in=mail"]);
    assert!(run("dlq show dead --offset 0 --where died-in=mail").ok().text().contains("hello"));
    // An imported queue that nobody uses gets its queue group in the background.
    crate::until("it has its queue group", || !run("dlq list other --offset 0").text().is_empty());
    assert!(run("dlq list other --offset 0").ok().text().contains("no dead messages"));
}
