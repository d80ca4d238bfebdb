//! What newcomers type: each command either works, or its error names the remedy.

use highwater_tests::Outcome;

use crate::{Fixture, refused};

fn run(fixture: &Fixture, line: &str) -> Outcome {
    fixture.run(&line.split(' ').collect::<Vec<_>>())
}

/// Starts a node with a topic whose partition 1 has one record, and whose partition 0 is empty.
fn with_one_order() -> Fixture {
    let fixture = Fixture::new();
    run(&fixture, "topic create orders -p 2").ok();
    run(&fixture, "produce orders tea --partition 1").ok();
    fixture
}

#[test]
fn a_file_of_json_belongs_on_standard_input() {
    let fixture = with_one_order();
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    refused(&fixture.run(&["produce", "orders", "--from-json", path]), 2, &["is a file", "orders --from-json < "]);
    run(&fixture, r#"produce orders --from-json {"value":"coffee"}"#).ok();
    fixture.run(&["produce", "orders", path]).ok();
}

#[test]
fn a_star_inside_the_name_of_a_group_is_no_wildcard() {
    let fixture = Fixture::new();
    assert!(run(&fixture, "acl deny * all group:*.dlq").stderr.contains("'group:*.dlq' matches only names that have"));
    assert!(!run(&fixture, "acl deny * all group:dlq.* group:*").stderr.contains("wildcard"));
}

#[test]
fn an_offset_belongs_to_one_partition() {
    let fixture = with_one_order();
    refused(&run(&fixture, "consume orders --offset 1 --exit-at-end"), 3, &["orders-0", "select one with --partition"]);
    let selected = run(&fixture, "consume orders --offset 1 --partition 0 --exit-at-end");
    refused(&selected, 3, &["topic describe orders"]);
    assert!(!selected.stderr.contains("select one with --partition"), "{}", selected.stderr);
}

#[test]
fn a_consumer_group_is_replayed_with_seek() {
    let fixture = with_one_order();
    run(&fixture, "consume orders --group analytics --exit-at-end").ok();
    refused(&run(&fixture, "queue replay analytics --from start"), 3, &["group seek analytics --topic TOPIC"]);
    let with_topic = run(&fixture, "queue replay orders --group analytics --from start");
    refused(&with_topic, 3, &["group seek analytics --topic orders"]);
}

#[test]
fn a_relative_time_is_written_as_in_the_console() {
    let fixture = with_one_order();
    assert_eq!(run(&fixture, "consume orders --offset -1h --exit-at-end").ok().text(), "tea\n");
    assert_eq!(run(&fixture, "consume orders --offset -2h --until -1h").ok().text(), "");
}

#[test]
fn one_failed_attempt_is_reported_in_the_singular() {
    let fixture = with_one_order();
    run(&fixture, "queue set orders --group billing --max-attempts 2 --backoff none").ok();
    let worked = run(&fixture, "queue work orders --group billing --exit-when-empty -- false");
    assert!(worked.stderr.contains("0 messages done, 1 failed attempt, 1 dead"), "{}", worked.stderr);
}
