//! What people see on a terminal and programs do not: tables that fit, colours, and remarks.

use std::process::Command;

use highwater_tests::skip;

use crate::fixture::{BINARY, Fixture};

const LONG: &str = "payments-of-the-european-region-with-a-long-name-that-no-terminal-has-room-for";

/// Runs a subcommand on a terminal with 80 columns. Returns what it shows, or `None` where no terminal can be had.
fn on_terminal(fixture: &Fixture, line: &str, variables: &[(&str, &str)]) -> Option<String> {
    let line = format!("stty cols 80 rows 50; exec {BINARY} {line}");
    let mut command = Command::new("script");
    command.args(["-qec", &line, "/dev/null"]).env("HIGHWATER_SERVER", fixture.node.address());
    command.env("TERM", "xterm").env_remove("NO_COLOR").envs(variables.iter().copied());
    let output = command.output().ok()?;
    Some(String::from_utf8(output.stdout).unwrap().replace("\r\n", "\n"))
}

/// Removes the colours.
fn plain(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |plain, part| plain + part.split_once('m').map_or("", |(_, rest)| rest))
}

#[test]
fn a_table_fits_a_terminal_and_a_pipe_gets_everything() {
    let fixture = Fixture::new();
    fixture.topic(LONG);
    fixture.run(&["queue", "set", LONG, "-g", "mail", "--max-attempts", "1"]).ok();
    let reason = "the printer is on fire, and nobody who could put it out has answered the telephone so far";
    fixture.run(&["produce", LONG, "job"]).ok();
    let fail = format!("echo '{reason}' >&2; exit 1");
    fixture.run(&["queue", "work", LONG, "-g", "mail", "--exit-when-empty", "--", "sh", "-c", &fail]).ok();
    for line in [
        "topic list".to_owned(),
        format!("topic describe {LONG}"),
        format!("queue stats {LONG} -g mail"),
        "queue list".to_owned(),
        "dlq list".to_owned(),
        format!("dlq list {LONG} -g mail"),
        format!("dlq show {LONG} -g mail"),
        "cluster status".to_owned(),
        "config".to_owned(),
    ] {
        let Some(shown) = on_terminal(&fixture, &line, &[]) else {
            return skip("tables on a terminal", "there is no 'script'");
        };
        let shown = plain(&shown);
        assert!(shown.lines().count() > 1, "{line}: {shown}");
        for row in shown.lines() {
            assert!(row.chars().count() <= 80, "{line}: {row}");
        }
    }
    let listed = fixture.text(&["dlq", "list", LONG, "-g", "mail"]);
    assert!(listed.contains(reason) && !listed.contains('…'), "{listed}");
    assert!(fixture.text(&["topic", "list"]).contains(LONG));
}

#[test]
fn colours_are_where_they_are_wanted() {
    let fixture = Fixture::new();
    let Some(shown) = on_terminal(&fixture, "topic list", &[]) else {
        return skip("colours on a terminal", "there is no 'script'");
    };
    assert_eq!(shown, "\x1b[1mTOPIC  PARTITIONS  REPLICAS  RECORDS  SIZE  DISK\x1b[0m\n");
    let without = on_terminal(&fixture, "topic list", &[("NO_COLOR", "1")]).unwrap();
    assert_eq!(without, "TOPIC  PARTITIONS  REPLICAS  RECORDS  SIZE  DISK\n");
    assert_eq!(fixture.text(&["topic", "list"]), without, "a pipe has none");
    let mut forced = Command::new(BINARY);
    forced.args(["topic", "list"]).env("HIGHWATER_SERVER", fixture.node.address()).env("CLICOLOR_FORCE", "1");
    assert_eq!(String::from_utf8(forced.output().unwrap().stdout).unwrap(), shown);
}

#[test]
fn a_person_is_told_how_much_was_read_and_a_program_is_not() {
    let fixture = Fixture::new();
    fixture.topic("t");
    fixture.produce("t", b"one\ntwo\n");
    let Some(shown) = on_terminal(&fixture, "consume t --exit-at-end", &[]) else {
        return skip("the summary of a reader", "there is no 'script'");
    };
    assert!(shown.starts_with("one\ntwo\n2 records (6 B) read in "), "{shown}");
    let read = fixture.run(&["consume", "t", "--exit-at-end"]).ok();
    assert_eq!((read.text(), read.stderr.as_str()), ("one\ntwo\n", ""));
}

#[test]
fn a_format_may_control_the_terminal_and_a_record_may_not() {
    let fixture = Fixture::new();
    fixture.topic("t");
    fixture.produce("t", b"\x1b[2J\x9b\n");
    let Some(shown) = on_terminal(&fixture, r"consume t --exit-at-end --format '\x1b[1m%s\n'", &[]) else {
        return skip("records on a terminal", "there is no 'script'");
    };
    assert!(shown.starts_with("\x1b[1m\\u001b[2J\u{fffd}\n"), "{shown:?}");
}
